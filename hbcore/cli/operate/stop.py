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
from hbcore.api.client.public import ApiClient, ConnectionTarget, ControlError, connect
from hbcore.api.schema import Action, ActionPlan, ClusterStatus, GroupStatus
from hbcore.cli import render
from hbcore.cli.operate import actions
from hbcore.cli.operate.restart import UNIT
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.host.process import instance_lock
from hbcore.messages import format_message
from hbcore.tunnel.protocol import node_socket_path

POLL_S = 0.05  # interval of checks for hbcored's exit
PEER_POLL_S = 0.2  # interval of requests to another node
PROGRESS_S = 5.0  # interval of progress messages while resources are stopping
CONNECT_S = 30.0  # the node channel comes up a few seconds after hbcored
IDLE_S = 15.0  # stop waiting for the other nodes once no group has been starting or stopping for this long
OUTAGE_S = 2.0  # replaces IDLE_S once a predicted outage has occurred
SHUTDOWN = Action(verb="shutdown", tool="hbctl")


def stop(args: argparse.Namespace) -> int:
    """Return 1 if the stop is refused or, without --force, if a group is down or its takeover is unconfirmed.

    Raises ControlError no-daemon, not-permitted, stop-late.
    """
    runtime = Path(os.environ.get("HBCORE_RUNTIME", "/run/hbcore"))
    if args.dry_run:
        return actions.show_plan(args, local_daemon.call(lambda client: client.plan_action(SHUTDOWN)))
    try:
        pid = instance_lock.find_holder(runtime)
    except PermissionError:
        raise ControlError("not-permitted", format_message("root-only")) from None
    if not pid:
        raise ControlError("no-daemon", path=runtime / instance_lock.LOCK_FILE)
    before, plan = _preview(args)
    if plan is not None and not args.force and actions.interactive(args):
        if not actions.confirm(plan, SHUTDOWN):
            return 1
        before, plan = _preview(args)  # the cluster may have changed while the prompt was open
    elif plan is not None and not args.json:
        put_lines(render.plan_lines(plan, render.Paint(sys.stdout)))
    took_ms, after = asyncio.run(_stop_and_observe(runtime, before, safe=plan is not None, timeout_s=args.timeout))

    found = {group.name: group for group in after.groups} if after else {}
    groups = {group.name: found.get(group.name) for group in before.groups} if before else {}
    if args.json:
        states = {
            name: {"state": group.state if group else "unknown", "node": group.node if group else None}
            for name, group in groups.items()
        }
        put_json({"pid": pid, "took_ms": took_ms, "groups": states})
    else:
        lines = [_describe(name, group) for name, group in groups.items()]
        put_lines([format_message("stop-done", took=round(took_ms / 1000, 1)), *lines])
    return 0 if args.force or before is None or _survived(before, found) else 1


def _survived(before: ClusterStatus, after: dict[str, GroupStatus]) -> bool:
    """True if this node's groups are confirmed to run elsewhere, and no other group was found to have gone down."""
    for group in before.groups:
        now = after.get(group.name)
        if group.name not in _running(before):
            continue
        moved = now is not None and now.state == "started" and now.node != before.node
        if (group.node == before.node and not moved) or (now is not None and now.down):
            return False
    return True


def _preview(args: argparse.Namespace) -> tuple[ClusterStatus | None, ActionPlan | None]:
    """Return the status and the plan. The plan is None if --force overrides a refusal.

    Raises ControlError stop-refused if a group would go down or hbcored cannot tell.
    """
    status = None
    try:
        status = local_daemon.get_status()
        plan = local_daemon.call(lambda client: client.plan_action(SHUTDOWN))
        if plan.refused is None:
            return status, plan
        reason = plan.refused.text
    except ControlError as error:
        reason = format_message("stop-no-preview", error=error)
    if not args.force:
        raise ControlError("stop-refused", text=reason)
    print(format_message("stop-warns", text=reason), file=sys.stderr, flush=True)
    return status, None


async def _stop_and_observe(
    runtime: Path, before: ClusterStatus | None, *, safe: bool, timeout_s: float
) -> tuple[int, ClusterStatus | None]:
    """Stop hbcored. Return the milliseconds that took, and another node's status afterwards if one answers."""
    async with contextlib.AsyncExitStack() as stack:
        # Connect first: the node channel accepts no new connections once hbcored has stopped.
        peer = await _connect_peer(stack, runtime, before) if before else None
        begun = time.monotonic()
        await _terminate(runtime, timeout_s)
        took_ms = round((time.monotonic() - begun) * 1000)
        if peer is not None and before is not None:
            with contextlib.suppress(ControlError):
                return took_ms, await _settle(peer, before, safe=safe, deadline=begun + timeout_s)
        return took_ms, None


async def _connect_peer(stack: contextlib.AsyncExitStack, runtime: Path, status: ClusterStatus) -> ApiClient | None:
    """Connect to any other live node through the node channel."""
    nodes = [node.name for node in status.nodes if node.heard == "two-way" and node.unreachable is None]
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(CONNECT_S):
            while nodes:
                for node in nodes:
                    with contextlib.suppress(ControlError):
                        target = ConnectionTarget(socket=node_socket_path(runtime, node))
                        return await stack.enter_async_context(connect(target, tool="hbctl"))
                await asyncio.sleep(PEER_POLL_S)
    return None


def _is_service(pid: int) -> bool:
    """systemd watches this process (systemctl(1), MainPID)."""
    if not pid or not Path("/run/systemd/system").is_dir():
        return False
    argv = ["systemctl", "show", "--property=MainPID", "--value", UNIT]
    done = subprocess.run(argv, check=False, capture_output=True, text=True, timeout=20)
    return done.stdout.strip() == str(pid)


async def _terminate(runtime: Path, timeout_s: float) -> None:
    """Ask hbcored to stop and wait until it has exited."""
    pid = _signal(runtime)
    begun = reported = time.monotonic()
    while instance_lock.find_holder(runtime):
        now = time.monotonic()
        if now - begun > timeout_s:
            raise ControlError("stop-late", pid=pid, seconds=round(timeout_s))
        if now - reported > PROGRESS_S:
            reported = now
            print(format_message("stop-waits", seconds=round(now - begun)), file=sys.stderr, flush=True)
        await asyncio.sleep(POLL_S)


def _signal(runtime: Path) -> int:
    """Send the stop request and return hbcored's process ID."""
    try:
        pid = instance_lock.find_holder(runtime)
        if not _is_service(pid):
            return instance_lock.signal_holder(runtime, signal.SIGTERM)
        if subprocess.run(["systemctl", "stop", "--no-block", UNIT], check=False, capture_output=True).returncode:
            raise PermissionError  # signalling it directly would only make systemd restart it
    except PermissionError:
        raise ControlError("not-permitted", format_message("root-only")) from None
    return pid


async def _settle(peer: ApiClient, before: ClusterStatus, *, safe: bool, deadline: float) -> ClusterStatus:
    """Poll `peer` until the groups have settled, and return its last status. `safe`: no outage was predicted."""
    active = time.monotonic()
    while True:
        status = await peer.get_status()
        now = time.monotonic()
        noticed = all(node.heard != "two-way" for node in status.nodes if node.name == before.node)
        elsewhere = {group.name for group in status.groups if group.state == "started" and group.node != before.node}
        if any(group.state in ("starting", "stopping") for group in status.groups):
            active = now
        elif noticed and _running(before) <= elsewhere and safe:
            return status
        outage = not safe and noticed and not elsewhere
        if now > min(deadline, active + (OUTAGE_S if outage else IDLE_S)):
            return status
        await asyncio.sleep(PEER_POLL_S)


def _running(status: ClusterStatus) -> set[str]:
    """Return the names of the groups that are started or starting on any node."""
    return {group.name for group in status.groups if group.state in ("started", "starting")}


def _describe(name: str, group: GroupStatus | None) -> str:
    if group is None or group.state == "unknown":
        return format_message("stop-group-unknown", group=name)
    if group.state == "started":
        return format_message("stop-group-running", group=group.called, node=group.node)
    return format_message("stop-group-not-running", group=group.called, state=group.state)
