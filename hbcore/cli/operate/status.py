"""The read-only commands status, events, watch and check, and the output helpers of all commands.

With --json, stdout has only JSON values, one per line unless it is a terminal.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec

from hbcore.api.client.public import (
    ClientSession,
    Connected,
    ConnectionTarget,
    ControlError,
    Disconnected,
    EventUpdate,
    StatusUpdate,
    connect,
)
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import ClusterStatus
from hbcore.cli import render
from hbcore.cli.output import print_json, print_lines
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime, parse_timestamp


async def run_status(args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None) -> int:
    """Print the cluster's status and return 0."""
    async with connect(target, tool="hbctl", host_key_prompt=host_key_prompt) as client:
        capabilities = client.hello.capabilities
        checks = await client.get_checks() if capabilities is not None and "checks" in capabilities.queries else []
        status = await client.get_status()
    status = msgspec.structs.replace(status, checks=[*status.checks, *(c for c in checks if c.node != status.node)])
    if args.json:
        print_json(status)
    else:
        age_s = time.time() - status.at if target.is_local and status.at else None
        if age_s is not None and age_s < -1:  # the clock has been set back
            age_s = None
        print_lines(render.format_status(status, render.Colorizer(sys.stdout), age_s))
    return 0


async def run_events(args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None) -> int:
    """Print the latest events, warn about live nodes whose events are unavailable, and return 0."""
    since = parse_time_option(args.since, time.time()) if args.since else None
    async with connect(target, tool="hbctl", host_key_prompt=host_key_prompt) as client:
        events = await client.get_events(since, args.limit)
        status = await client.get_status()
        capabilities = client.hello.capabilities
        if since is not None and capabilities is not None and "history" in capabilities.queries:
            # The stored history also has the events from before the daemons last started.
            from hbcore.admin.report.collect import collect_history

            history = await collect_history(client, status, since, time.time())
            unique = {
                (event.node, event.id, event.text): event for event in (*history.events, *events) if event.at >= since
            }
            events = sorted(unique.values(), key=lambda event: event.at)[-args.limit :]
    width = max((len(event.node) for event in events), default=0)
    for event in events:
        if args.json:
            print_json(event)
        else:
            print_lines([render.format_event(event, width)])
    for node in status.nodes:
        if node.unreachable is not None and node.state != "offline":
            sys.stderr.write(
                f"{args.tool}: {format_message('events-unavailable', node=node.name, reason=node.unreachable.text)}\n"
            )
    return 0


def parse_time_option(text: str, now: float) -> float:
    """Convert the value of --since or --until to Unix seconds.

    Args:
        text: A time in any format that `hbcore.messages.time_format.parse_timestamp` accepts.
        now: The reference for relative times, in Unix seconds.

    Raises:
        ControlError: The text is not a valid time (bad-time).
    """
    timestamp = parse_timestamp(text, now)
    if timestamp is None:
        raise ControlError("bad-time", value=text.strip()[:40])
    return timestamp


async def run_watch(args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None) -> int:
    """Print events and state changes until interrupted, reconnecting if the connection is lost.

    Raises:
        ControlError: The connection failed before the first status arrived, or cannot be retried.
    """
    session = ClientSession(target, tool="hbctl", host_key_prompt=host_key_prompt, backlog_events=10)
    previous: ClusterStatus | None = None
    async for item in session.stream_updates():
        match item:
            case Connected(hello):
                _print_connection_event(
                    args,
                    "connected",
                    time.time(),
                    format_message("watch-connected", node=hello.node, cluster=hello.cluster),
                )
            case Disconnected(code, text, retry_s, _):
                if previous is None or retry_s is None:
                    await session.close()
                    raise ControlError(code, text)
                _print_connection_event(
                    args, "lost", time.time(), f"{text} {format_message('watch-retry', seconds=f'{retry_s:.1f}')}"
                )
            case EventUpdate(event):
                print_json({"event": event}) if args.json else print_lines([render.format_event(event)])
            case StatusUpdate(current, _):
                for kind, name, old, new in diff_statuses(previous, current) if previous is not None else ():
                    if args.json:
                        print_json({"change": {"at": current.at, "kind": kind, "name": name, "old": old, "new": new}})
                    else:
                        text = format_message(
                            "watch-change",
                            kind=render.translate_state(kind),
                            name=name,
                            old=_format_state(old),
                            new=_format_state(new),
                        )
                        print_lines([f"{format_datetime(current.at)}   {current.node}  {text}"])
                previous = current
    return 0


def _format_state(state: str) -> str:
    """Translate a state, which may be followed by node names. An empty state becomes "-"."""
    name, _, nodes = state.partition(" ")
    return f"{render.translate_state(name)} {nodes}".strip() or "-"


def _print_connection_event(args: argparse.Namespace, kind: str, at: float, text: str) -> None:
    print_json({kind: {"at": at, "text": text}}) if args.json else print_lines([f"{format_datetime(at)}   {text}"])


def diff_statuses(before: ClusterStatus, after: ClusterStatus) -> Iterator[tuple[str, str, str, str]]:
    """Yield (kind, name, old state, new state) for each change. A state is "" if the object is absent."""
    old, new = _collect_states(before), _collect_states(after)
    for key in [*old, *(key for key in new if key not in old)]:
        if old.get(key) != new.get(key):
            yield (*key, old.get(key, ""), new.get(key, ""))


def _collect_states(status: ClusterStatus) -> dict[tuple[str, str], str]:
    """Return the state of each object that `hbctl watch` tracks, by (kind, name)."""
    states = {("protection", status.cluster): str(status.protection.level)}
    states |= {("node", n.name): str(n.state) for n in status.nodes}
    states |= {("link", f"{link.name} to {link.peer}"): str(link.state) for link in status.links}
    states |= {("ping", p.name): str(p.state) for p in status.pings}
    for group in status.groups:
        states["group", group.name] = f"{group.state} {' '.join(group.nodes)}".strip()
        states |= {("resource", f"{group.name}/{r.name}"): f"{r.state} {r.node or ''}".strip() for r in group.resources}
    return states | {("alarm", f"{a.code} {a.subject}".strip()): a.text for a in status.all_alarms}


def run_check(args: argparse.Namespace) -> int:
    """Validate a configuration directory or one of its files, and print the problems.

    Returns:
        1 if there is an error, otherwise 0. Warnings and notes do not affect the exit code.
    """
    from hbcore.admin.check.ocf_validate import validate_ocf_resources
    from hbcore.admin.check.preflight import (
        format_problems,
        get_local_node_name,
        has_errors,
        location_sort_key,
        problems_to_json,
        run_preflight,
    )
    from hbcore.admin.check.removed_groups import check_removed_groups
    from hbcore.alerts.delivery import check_alert_targets
    from hbcore.config.load import CONFIG_FILES

    path = Path(args.path)
    if not path.exists():
        raise ControlError("no-such-path", path=path)
    if path.is_file() and path.name not in CONFIG_FILES:
        raise ControlError("not-a-config-file", path=path, names=", ".join(CONFIG_FILES))
    config_dir = path.parent if path.is_file() else path
    in_use = config_dir.resolve() == Path(os.environ.get("HBCORE_CONFIG", "/etc/ha.d")).resolve()
    # another node's interfaces cannot be checked on this host
    is_local = args.node in (None, os.uname().nodename.lower())
    node = args.node or (get_local_node_name() if in_use else None)  # hbcored on this host starts with these files
    checked = run_preflight(config_dir, node, check_host=is_local)
    problems = checked.problems
    if is_local and checked.draft is not None:
        # If haresources has errors, a group that seems to have been removed may only be misspelled.
        haresources_ok = not has_errors(candidate for candidate in problems if candidate.location.file == "haresources")
        extra = (
            *validate_ocf_resources(checked.draft, config_dir),
            *check_alert_targets(checked.draft.alerts),
            *(check_removed_groups(checked.draft) if in_use and haresources_ok else ()),
        )
        problems = tuple(sorted((*problems, *extra), key=location_sort_key))
    if path.is_file():
        problems = tuple(problem for problem in problems if problem.location.file == path.name)
    if args.json:
        for item in problems_to_json(problems):
            print_json(item)
    else:
        print_lines(format_problems(problems) or [format_message("check-good", path=path)])
    return 1 if has_errors(problems) else 0
