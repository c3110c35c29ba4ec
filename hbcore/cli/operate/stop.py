"""`hbctl stop`: preview the impact, stop hbcored on this node, and report where each group runs afterwards.

`systemctl stop` and system shutdown signal hbcored directly, so they are never refused.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from hbcore.admin import local_daemon
from hbcore.admin.service import UNIT_NAME
from hbcore.api.client.public import ApiClient, ConnectionTarget, ControlError, connect
from hbcore.api.schema import Action, ActionPlan, ClusterStatus, GroupStatus
from hbcore.cli import render
from hbcore.cli.command import Invocation
from hbcore.cli.operate import actions
from hbcore.cli.output import print_json, print_lines
from hbcore.host.process import instance_lock
from hbcore.messages import format_message
from hbcore.tunnel.protocol import node_socket_path

EXIT_POLL_S = 0.05  # interval of checks for hbcored's exit
PEER_POLL_S = 0.2  # interval of requests to another node
PROGRESS_INTERVAL_S = 5.0  # interval of progress messages while resources are stopping
CONNECT_TIMEOUT_S = 30.0  # the tunnel comes up a few seconds after hbcored
IDLE_TIMEOUT_S = 15.0  # stop waiting for the other nodes once no group has been starting or stopping for this long
OUTAGE_TIMEOUT_S = 2.0  # replaces IDLE_TIMEOUT_S once a predicted outage has occurred
SHUTDOWN = Action(verb="shutdown", tool="hbctl")


def run_stop(args: argparse.Namespace) -> int:
    """Stop hbcored on this node and report where its groups run afterwards.

    Returns:
        1 if the user declines or, without --force, if a group is down or its takeover is unconfirmed; otherwise 0.

    Raises:
        ControlError: With the code no-daemon, not-permitted, stop-refused or stop-timed-out.
    """
    runtime = Path(os.environ.get("HBCORE_RUNTIME", "/run/hbcore"))
    if args.dry_run:
        preview = local_daemon.call(lambda client: client.plan_action(SHUTDOWN))
        return actions.print_dry_run(Invocation(json=args.json), preview, local_daemon.get_status().display_names)
    try:
        pid = instance_lock.find_holder(runtime)
    except PermissionError:
        raise ControlError("not-permitted", format_message("root-only")) from None
    if not pid:
        raise ControlError("no-daemon", path=runtime / instance_lock.LOCK_FILE)
    before, plan = _preview_stop(args)
    display_names = before.display_names if before else {}
    if plan is not None and not args.force and Invocation(json=args.json, yes=args.yes).is_interactive:
        if not actions.confirm_plan(plan, SHUTDOWN, display_names):
            return 1
        before, plan = _preview_stop(args)  # the cluster may have changed while the prompt was open
    elif plan is not None and not args.json:
        print_lines(render.format_plan(plan, render.Colorizer(sys.stdout), display_names))
    duration_ms, after = asyncio.run(_stop_and_observe(runtime, before, safe=plan is not None, timeout_s=args.timeout))

    groups_after = {group.name: group for group in after.groups} if after else {}
    groups = {group.name: groups_after.get(group.name) for group in before.groups} if before else {}
    if args.json:
        states = {
            name: {"state": group.state if group else "unknown", "node": group.node if group else None}
            for name, group in groups.items()
        }
        print_json({"pid": pid, "duration_ms": duration_ms, "groups": states})
    else:
        lines = [_describe_group(name, group) for name, group in groups.items()]
        print_lines([format_message("stop-done", duration=round(duration_ms / 1000, 1)), *lines])
    return 0 if args.force or before is None or _groups_survived(before, groups_after) else 1


def _groups_survived(before: ClusterStatus, after: dict[str, GroupStatus]) -> bool:
    """True if the groups that ran on the stopped node now run elsewhere, and no other running group went down."""
    for group in before.groups:
        current = after.get(group.name)
        if group.name not in _list_running_groups(before):
            continue
        moved = current is not None and current.state == "started" and current.node != before.node
        if (group.node == before.node and not moved) or (current is not None and current.is_down):
            return False
    return True


def _preview_stop(args: argparse.Namespace) -> tuple[ClusterStatus | None, ActionPlan | None]:
    """Return the cluster status and the predicted effects of stopping hbcored on this node.

    If --force overrides a refusal or an error, the prediction is None, and so is a status that could not be fetched.

    Raises:
        ControlError: Without --force, a group would go down or hbcored cannot predict the impact (stop-refused).
    """
    status = None
    try:
        status = local_daemon.get_status()
        plan = local_daemon.call(lambda client: client.plan_action(SHUTDOWN))
        if plan.refusal is None:
            return status, plan
        reason = plan.refusal.text
    except ControlError as error:
        reason = format_message("stop-no-preview", error=error)
    if not args.force:
        raise ControlError("stop-refused", text=reason)
    print(format_message("stop-warning", text=reason), file=sys.stderr, flush=True)
    return status, None


async def _stop_and_observe(
    runtime: Path, before: ClusterStatus | None, *, safe: bool, timeout_s: float
) -> tuple[int, ClusterStatus | None]:
    """Stop hbcored, and watch from a peer where its groups go.

    `before` is the status before the stop, and `safe` is True if no outage was predicted.

    Returns:
        The duration of the stop in milliseconds, and the peer's final status, or None if no peer answered.
    """
    async with contextlib.AsyncExitStack() as stack:
        # Connect first: the tunnel accepts no new connections once hbcored has stopped.
        peer = await _connect_peer(stack, runtime, before) if before else None
        started = time.monotonic()
        await _terminate(runtime, timeout_s)
        duration_ms = round((time.monotonic() - started) * 1000)
        if peer is not None and before is not None:
            with contextlib.suppress(ControlError):
                return duration_ms, await _wait_until_settled(peer, before, safe=safe, deadline=started + timeout_s)
        return duration_ms, None


async def _connect_peer(stack: contextlib.AsyncExitStack, runtime: Path, status: ClusterStatus) -> ApiClient | None:
    """Connect to the API of any live peer through hbcored's tunnel, or return None if none answers in time."""
    nodes = [node.name for node in status.nodes if node.contact == "two-way" and node.unreachable is None]
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            while nodes:
                for node in nodes:
                    with contextlib.suppress(ControlError):
                        target = ConnectionTarget(socket=node_socket_path(runtime, node))
                        return await stack.enter_async_context(connect(target, tool="hbctl"))
                await asyncio.sleep(PEER_POLL_S)
    return None


def _is_service(pid: int) -> bool:
    """True if the process is the main process of the systemd unit (systemctl(1), MainPID)."""
    if not pid or not Path("/run/systemd/system").is_dir():
        return False
    argv = ["systemctl", "show", "--property=MainPID", "--value", UNIT_NAME]
    result = subprocess.run(argv, check=False, capture_output=True, text=True, timeout=20)
    return result.stdout.strip() == str(pid)


async def _terminate(runtime: Path, timeout_s: float) -> None:
    """Ask hbcored to stop and wait until it has exited."""
    pid = _request_stop(runtime)
    started = reported = time.monotonic()
    while instance_lock.find_holder(runtime):
        now = time.monotonic()
        if now - started > timeout_s:
            raise ControlError("stop-timed-out", pid=pid, seconds=round(timeout_s))
        if now - reported > PROGRESS_INTERVAL_S:
            reported = now
            print(format_message("stop-in-progress", seconds=round(now - started)), file=sys.stderr, flush=True)
        await asyncio.sleep(EXIT_POLL_S)


def _request_stop(runtime: Path) -> int:
    """Send the stop request and return hbcored's process ID."""
    try:
        pid = instance_lock.find_holder(runtime)
        if not _is_service(pid):
            return instance_lock.signal_holder(runtime, signal.SIGTERM)
        if subprocess.run(["systemctl", "stop", "--no-block", UNIT_NAME], check=False, capture_output=True).returncode:
            raise PermissionError  # signaling it directly would only make systemd restart it
    except PermissionError:
        raise ControlError("not-permitted", format_message("root-only")) from None
    return pid


async def _wait_until_settled(peer: ApiClient, before: ClusterStatus, *, safe: bool, deadline: float) -> ClusterStatus:
    """Poll `peer` until the stopped node's groups run elsewhere, and return its last status.

    Polling also ends at `deadline`, in monotonic seconds, or when no group has been starting or stopping for a while.
    `safe` is True if no outage was predicted.
    """
    last_active = time.monotonic()
    while True:
        status = await peer.get_status()
        now = time.monotonic()
        noticed = all(node.contact != "two-way" for node in status.nodes if node.name == before.node)
        elsewhere = {group.name for group in status.groups if group.state == "started" and group.node != before.node}
        if any(group.state in ("starting", "stopping") for group in status.groups):
            last_active = now
        elif noticed and _list_running_groups(before) <= elsewhere and safe:
            return status
        outage = not safe and noticed and not elsewhere
        if now > min(deadline, last_active + (OUTAGE_TIMEOUT_S if outage else IDLE_TIMEOUT_S)):
            return status
        await asyncio.sleep(PEER_POLL_S)


def _list_running_groups(status: ClusterStatus) -> set[str]:
    """Return the names of the groups that are started or starting on any node."""
    return {group.name for group in status.groups if group.state in ("started", "starting")}


def _describe_group(name: str, group: GroupStatus | None) -> str:
    if group is None or group.state == "unknown":
        return format_message("stop-group-unknown", group=name)
    if group.state == "maintenance":
        return format_message("stop-group-maintenance", group=group.display_name)
    if group.state == "started":
        return format_message("stop-group-running", group=group.display_name, node=group.node)
    return format_message("stop-group-not-running", group=group.display_name, state=group.state)
