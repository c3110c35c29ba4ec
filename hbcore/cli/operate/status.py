"""The commands that only look: status, events, watch, check.

Owns their output. Invariant: with --json one JSON value a line and nothing else on standard output.
Must not know how to act.
"""

from __future__ import annotations

import argparse
import os
import shutil
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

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
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime, parse_timestamp


def put_json(value: Any) -> None:
    """On a terminal indented, else one line; always whole, and at once."""
    raw = msgspec.json.encode(value)
    sys.stdout.write((msgspec.json.format(raw, indent=2) if sys.stdout.isatty() else raw).decode() + "\n")
    sys.stdout.flush()


def put_lines(lines: list[str]) -> None:
    """On a terminal no wider than it is; anywhere else a line stays a line."""
    width = shutil.get_terminal_size().columns if sys.stdout.isatty() else 0
    sys.stdout.write("".join(f"{line}\n" for line in render.fit(lines, width)))
    sys.stdout.flush()


async def status(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    async with connect(target, tool="hbctl", host_key_prompt=ask) as client:
        found = await client.get_status()
    if args.json:
        put_json(found)
    else:
        age = time.time() - found.at if target.is_local and found.at else None
        if age is not None and age < -1:  # the clock was set back since
            age = None
        put_lines(render.status_lines(found, render.Paint(sys.stdout), age))
    return 0


async def events(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    since = moment(args.since, time.time()) if args.since else None
    async with connect(target, tool="hbctl", host_key_prompt=ask) as client:
        found = await client.get_events(since, args.limit)
        known = await client.get_status()
        able = client.hello.abilities
        if since is not None and able is not None and "past" in able.answers:
            from hbcore.admin.report.collect import collect_history  # also of before the daemons began

            told = await collect_history(client, known, since, time.time())
            each = {(event.node, event.id, event.text): event for event in (*told.events, *found) if event.at >= since}
            found = sorted(each.values(), key=lambda event: event.at)[-args.limit :]
    width = max((len(event.node) for event in found), default=0)
    for event in found:
        if args.json:
            put_json(event)
        else:
            put_lines([render.event_line(event, width)])
    for node in known.nodes:
        if node.unreachable is not None and node.state != "offline":
            sys.stderr.write(
                f"{args.tool}: {format_message('events-lack', node=node.name, why=node.unreachable.text)}\n"
            )
    return 0


def moment(text: str, now: float) -> float:
    """T of --since as unix seconds (moments.unix_of). Raises ControlError bad-time."""
    found = parse_timestamp(text, now)
    if found is None:
        raise ControlError("bad-time", given=text.strip()[:40])
    return found


async def watch(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    """Until interrupted. Ends at once where there was never a connection."""
    session = ClientSession(target, tool="hbctl", host_key_prompt=ask, backlog_events=10)
    before: ClusterStatus | None = None
    async for item in session.stream_updates():
        match item:
            case Connected(hello):
                _line(
                    args,
                    "connected",
                    time.time(),
                    format_message("watch-connected", node=hello.node, cluster=hello.cluster),
                )
            case Disconnected(code, text, retry, _):
                if before is None or retry is None:
                    await session.close()
                    raise ControlError(code, text)
                _line(args, "lost", time.time(), f"{text} {format_message('watch-retry', seconds=f'{retry:.1f}')}")
            case EventUpdate(event):
                put_json({"event": event}) if args.json else put_lines([render.event_line(event)])
            case StatusUpdate(now, _):
                for what, name, old, new in changes(before, now) if before is not None else ():
                    if args.json:
                        put_json({"change": {"at": now.at, "what": what, "name": name, "old": old, "new": new}})
                    else:
                        text = format_message(
                            "watch-change", what=render.read(what), name=name, old=_shown(old), new=_shown(new)
                        )
                        put_lines([f"{format_datetime(now.at)}   {now.node}  {text}"])
                before = now
    return 0


def _shown(state: str) -> str:
    """A state, behind which the node may stand."""
    word, _, where = state.partition(" ")
    return f"{render.read(word)} {where}".strip() or "-"


def _line(args: argparse.Namespace, kind: str, at: float, text: str) -> None:
    put_json({kind: {"at": at, "text": text}}) if args.json else put_lines([f"{format_datetime(at)}   {text}"])


def changes(before: ClusterStatus, after: ClusterStatus) -> Iterator[tuple[str, str, str, str]]:
    """(what, name, old state, new state) of all that changed; "" where it was or is not there."""
    old, new = _states(before), _states(after)
    for key in [*old, *(key for key in new if key not in old)]:
        if old.get(key) != new.get(key):
            yield (*key, old.get(key, ""), new.get(key, ""))


def _states(status: ClusterStatus) -> dict[tuple[str, str], str]:
    states = {("protection", status.cluster): str(status.protection.level)}
    states |= {("node", n.name): str(n.state) for n in status.nodes}
    states |= {("link", f"{link.name} to {link.peer}"): str(link.state) for link in status.links}
    states |= {("ping", p.name): str(p.state) for p in status.pings}
    for group in status.groups:
        states["group", group.name] = f"{group.state} {' '.join(group.nodes)}".strip()
        states |= {("resource", f"{group.name}/{r.name}"): f"{r.state} {r.node or ''}".strip() for r in group.resources}
    return states | {("alarm", f"{a.code} {a.about}".strip()): a.text for a in status.all_alarms}


def check(args: argparse.Namespace) -> int:
    """Exit 1 where there is an error; warnings and notes are only shown. PATH may be one file of the directory."""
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
    from hbcore.alerts.delivery import check_alert_targets as unreached
    from hbcore.config.load import CONFIG_FILES

    path = Path(args.path)
    if not path.exists():
        raise ControlError("no-such-path", path=path)
    if path.is_file() and path.name not in CONFIG_FILES:
        raise ControlError("not-a-part", path=path, names=", ".join(CONFIG_FILES))
    folder = path.parent if path.is_file() else path
    in_use = folder.resolve() == Path(os.environ.get("HBCORE_CONFIG", "/etc/ha.d")).resolve()
    here = args.node in (None, os.uname().nodename.lower())  # another node's devices are not to be looked for here
    name = args.node or (get_local_node_name() if in_use else None)  # by these files hbcored starts here
    examined = run_preflight(folder, name, check_host=here)
    found = examined.problems
    if here and examined.draft is not None:
        read = not has_errors(
            one for one in found if one.location.file == "haresources"
        )  # else a group may only be misspelt
        more = (
            *validate_ocf_resources(examined.draft, folder),
            *unreached(examined.draft.alerts),
            *(check_removed_groups(examined.draft) if in_use and read else ()),
        )
        found = tuple(sorted((*found, *more), key=location_sort_key))
    if path.is_file():
        found = tuple(problem for problem in found if problem.location.file == path.name)
    if args.json:
        for item in problems_to_json(found):
            put_json(item)
    else:
        put_lines(format_problems(found) or [format_message("check-good", path=path)])
    return 1 if has_errors(found) else 0
