"""`hbctl status` and `hbctl events`, once or continuously.

With --json, stdout has only JSON values, one per line unless it is a terminal. `hbctl status` runs often, so this
module imports what only other commands need on demand.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, get_args

import click
from msgspec.structs import asdict, replace

from hbcore.api.errors import ControlError
from hbcore.api.schema.events import ClusterEvent, EventSeverity, EventsParams, Period
from hbcore.api.schema.status import ClusterStatus
from hbcore.cli import render, status_text
from hbcore.cli.command import Invocation, command, option
from hbcore.cli.output import EXIT_OK, print_json, print_lines, print_notice
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime, parse_timestamp

if TYPE_CHECKING:
    from hbcore.api.analysis.incidents import Incident
    from hbcore.api.client.connection import ApiClient

REFRESH_S = 1.0
RECONNECT_S = 2.0
DEFAULT_EVENTS, DEFAULT_FOLLOWED_EVENTS, MAX_EVENTS = 100, 10, 1000
_CLEAR_SCREEN = "\x1b[H\x1b[2J"


@command
@option("--wide", is_flag=True, help="help-wide")
@option("--watch", "-w", is_flag=True, help="help-status-watch")
def status(invocation: Invocation, wide: bool, watch: bool) -> int:
    if watch:
        _watch_status(invocation, wide=wide)
    else:
        current, incidents = invocation.query_api(lambda client: _fetch_with_incidents(invocation, client))
        _print_status(invocation, current, incidents, wide=wide)
    return EXIT_OK


def query_status(invocation: Invocation) -> ClusterStatus:
    """Return the merged view of the cluster."""
    return invocation.query_api(lambda client: fetch_status(invocation, client))


async def fetch_status(invocation: Invocation, client: ApiClient) -> ClusterStatus:
    """Like `query_status`, on an open connection."""
    from hbcore.api.client.peer_sessions import fetch_cluster_view

    return await fetch_cluster_view(client, invocation.target or "", invocation.tool, compare=False)


async def _fetch_with_incidents(invocation: Invocation, client: ApiClient) -> tuple[ClusterStatus, list[Incident]]:
    from hbcore.api.client.peer_sessions import fetch_incidents

    current = await fetch_status(invocation, client)
    return current, await fetch_incidents(client, current)


def _print_status(invocation: Invocation, current: ClusterStatus, incidents: Sequence[Incident], *, wide: bool) -> None:
    if invocation.json:
        from hbcore.api.analysis.incidents import build_status_document

        print_json(build_status_document(current, incidents))
        return
    target = invocation.target
    age_s = time.time() - current.at if (target is None or target.is_local) and current.at else None
    if age_s is not None and age_s < -1:  # the clock has been set back
        age_s = None
    print_lines(status_text.format_status(current, render.Colorizer(sys.stdout), age_s, incidents=incidents, wide=wide))


def _watch_status(invocation: Invocation, *, wide: bool) -> None:
    """Redraw the status until interrupted. Unless it goes to a terminal, print it again only when a state changes.

    A lost connection replaces the status, which would otherwise look current.

    Raises:
        ControlError: The first connection failed.
    """
    import asyncio

    is_screen = sys.stdout.isatty() and not invocation.json
    shown: object = None

    def begin_frame(content: object) -> bool:
        nonlocal shown
        if not is_screen and content == shown:
            return False
        if is_screen:
            sys.stdout.write(_CLEAR_SCREEN)
        elif shown is not None and not invocation.json:
            sys.stdout.write("\n")
        shown = content
        return True

    async def refresh(client: ApiClient) -> None:
        while True:
            current, incidents = await _fetch_with_incidents(invocation, client)
            details = [item.state for item in current.checks], [item.state for item in current.replicas]
            if begin_frame((_collect_states(current, {}), current.quorum, current.location_overrides, details)):
                _print_status(invocation, current, incidents, wide=wide)
            await asyncio.sleep(REFRESH_S)

    while True:
        try:
            invocation.call_api(refresh)
        except ControlError as error:
            if shown is None:
                raise
            if begin_frame(error.code):
                _print_entry(invocation, {"error": error.message}, format_message("show-disconnected", error=error))
        time.sleep(RECONNECT_S)


@command
@option("--follow", "-f", is_flag=True, help="help-follow")
@option("--since", metavar="TIME", help="help-since")
@option("--limit", "-n", metavar="N", type=click.IntRange(1, MAX_EVENTS), help="help-limit")
@option("--group", metavar="GROUP", help="help-events-group")
@option("--node", metavar="NODE", help="help-events-node")
@option("--severity", type=click.Choice(get_args(EventSeverity)), default="info", help="help-events-severity")
def events(
    invocation: Invocation,
    follow: bool,
    since: str | None,
    limit: int | None,
    group: str | None,
    node: str | None,
    severity: EventSeverity,
) -> int:
    start = parse_time_option(since, time.time()) if since else None
    count = limit or (DEFAULT_FOLLOWED_EVENTS if follow and start is None else DEFAULT_EVENTS)
    params = EventsParams(since=start, limit=count, severity=severity)
    if group or node:
        params = _resolve_names(params, group, node, invocation.query_api(lambda client: client.get_status()))
    if follow:
        invocation.run_until_interrupted(_follow_events(invocation, params))
        return EXIT_OK
    found, notices = invocation.query_api(lambda client: _fetch_events(client, params))
    width = max((len(event.node) for event in found), default=0)
    for event in filter(_choose_event_filter(invocation), found):
        _print_entry(invocation, event, render.format_event(event, width))
    for text in notices:
        print_notice(f"{invocation.tool}: {text}")
    return EXIT_OK


def _choose_event_filter(invocation: Invocation) -> Callable[[ClusterEvent], bool]:
    """Return a function that says whether to print the next event. A program gets them all."""
    from hbcore.api.analysis.event_filter import BookkeepingFilter

    return (lambda event: True) if invocation.json else BookkeepingFilter().accepts


def _resolve_names(params: EventsParams, group: str | None, node: str | None, current: ClusterStatus) -> EventsParams:
    from hbcore.admin import name_matching

    if group:
        params = replace(params, group=name_matching.resolve_cluster_group(group, current))
    if node:
        params = replace(params, node=name_matching.resolve_name("node", node, [item.name for item in current.nodes]))
    return params


async def _fetch_events(client: ApiClient, params: EventsParams) -> tuple[Sequence[ClusterEvent], list[str]]:
    """Return the matching events, and a notice for each reason why they may be incomplete."""
    since = params.since
    recent = await client.get_events(**asdict(params))
    current = await client.get_status()
    capabilities = client.hello.capabilities
    has_history = capabilities is not None and "history" in capabilities.queries
    if current.is_pacemaker and not has_history:  # Pacemaker itself has only the last operation of each resource
        print_notice(format_message("pcmk-service-missing"))
    unreachable = {
        peer.name: format_message("events-unavailable", node=peer.name, reason=peer.unreachable.text)
        for peer in current.nodes
        if peer.unreachable is not None and peer.state != "offline"
    }
    if since is None or not has_history:
        return recent, list(unreachable.values())
    # The stored history also has the events from before the daemons last started.
    from hbcore.api.client.history import collect_events
    from hbcore.api.client.history_notices import format_flaws, format_gaps

    history = await collect_events(client, current, params)
    unique = {(event.node, event.id, event.text): event for event in (*history.events, *recent) if event.at >= since}
    found = sorted(unique.values(), key=lambda event: event.at)[-params.limit :]
    coverage = history.coverage
    coverage = replace(
        coverage, errors={node: text for node, text in coverage.errors.items() if node not in unreachable}
    )
    # If the limit has cut the list, what precedes it was not asked for.
    gaps = coverage.find_gaps(Period(found[0].at if len(found) == params.limit else since, current.at))
    return found, [*unreachable.values(), *format_flaws(coverage), *format_gaps(gaps)]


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


async def _follow_events(invocation: Invocation, params: EventsParams) -> None:
    """Print events and state changes until interrupted, reconnecting if the connection is lost.

    State changes are printed only without a filter.

    Raises:
        ControlError: The connection failed before the first status arrived, or cannot be retried.
    """
    from hbcore.api.analysis.event_filter import filter_events
    from hbcore.api.client.connection import EventUpdate, StatusUpdate
    from hbcore.api.client.session import ClientSession, Connected, Disconnected
    from hbcore.cli.prompts import get_host_key_prompt

    session = ClientSession(
        invocation.target, tool=invocation.tool, host_key_prompt=get_host_key_prompt(), backlog=params
    )
    is_filtered = params != EventsParams(since=params.since, limit=params.limit)
    previous: ClusterStatus | None = None
    accepts = _choose_event_filter(invocation)
    async for item in session.stream_updates():
        match item:
            case Connected(hello):
                text = format_message("watch-connected", node=hello.node)
                _print_connection_event(invocation, "connected", text)
            case Disconnected(code, text, retry_s, _):
                if previous is None or retry_s is None:
                    await session.close()
                    raise ControlError(code, text)
                retry = format_message("watch-retry", seconds=f"{retry_s:.1f}")
                _print_connection_event(invocation, "lost", f"{text} {retry}")
            case EventUpdate(event) if accepts(event) and event.at >= (params.since or 0.0):
                # Events that precede the first status are from the backlog, which the server has filtered.
                if previous is not None and not filter_events([event], previous, params):
                    continue
                _print_entry(invocation, {"event": event}, render.format_event(event))
            case StatusUpdate(current, _):
                if previous is not None and not is_filtered:
                    _print_changes(invocation, previous, current)
                previous = current


def _print_changes(invocation: Invocation, previous: ClusterStatus, current: ClusterStatus) -> None:
    for kind, name, old, new in diff_statuses(previous, current, by_name=not invocation.json):
        change = {"at": current.at, "kind": kind, "name": name, "old": old, "new": new}
        text = format_message(
            "watch-change", kind=render.translate_state(kind), name=name, old=_format_state(old), new=_format_state(new)
        )
        _print_entry(invocation, {"change": change}, f"{format_datetime(current.at)}   {current.node}  {text}")


def _format_state(state: str) -> str:
    """Translate a state, which may be followed by node names. An empty state becomes "-"."""
    name, _, nodes = state.partition(" ")
    return f"{render.translate_state(name)} {nodes}".strip() or "-"


def _print_connection_event(invocation: Invocation, kind: str, text: str) -> None:
    at = time.time()
    _print_entry(invocation, {kind: {"at": at, "text": text}}, f"{format_datetime(at)}   {text}")


def _print_entry(invocation: Invocation, value: object, line: str) -> None:
    """Print `value` with --json, and `line` otherwise."""
    if invocation.json:
        print_json(value)
    else:
        print_lines([line])


def diff_statuses(
    before: ClusterStatus, after: ClusterStatus, *, by_name: bool = False
) -> Iterator[tuple[str, str, str, str]]:
    """Yield (kind, name, old state, new state) for each change. A state is "" if the object is absent.

    Groups are given by their IDs, or with `by_name` by their display names.
    """
    names = before.display_names | after.display_names if by_name else {}
    old, new = _collect_states(before, names), _collect_states(after, names)
    for key in [*old, *(key for key in new if key not in old)]:
        if old.get(key) != new.get(key):
            yield (*key, old.get(key, ""), new.get(key, ""))


def _collect_states(current: ClusterStatus, names: Mapping[str, str]) -> dict[tuple[str, str], str]:
    """Return the state of each object that `hbctl events --follow` tracks, by (kind, name)."""
    states = {("protection", current.cluster): str(current.protection.level)}
    states |= {("node", n.name): str(n.state) for n in current.nodes}
    states |= {("link", f"{link.name} to {link.peer}"): str(link.state) for link in current.links}
    states |= {("ping", p.name): str(p.state) for p in current.pings}
    for group in current.groups:
        name = names.get(group.name, group.name)
        states["group", name] = f"{group.state} {' '.join(group.nodes)}".strip()
        states |= {("resource", f"{name}/{r.name}"): f"{r.state} {r.node or ''}".strip() for r in group.resources}
    return states | {
        ("alarm", f"{a.code} {names.get(a.subject, a.subject)}".strip()): a.text for a in current.all_alarms
    }
