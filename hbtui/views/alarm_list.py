"""The page of alarms: who believes what, what can be done about it, and each alarm with who has seen it.

Owns the lines. Invariant: pure; a node of which nothing is known has its reason, never a guess. Must not know widgets.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rich.cells import cell_len

from hbcore.api.client.public import (
    Contradiction,
    NodeView,
    PeerPollState,
    RecoveryOption,
    find_partitions,
    format_acknowledgment,
    list_recovery_options,
    recommend_survivor,
)
from hbcore.api.schema import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbcore.messages.time_format import format_time
from hbtui.state.node_views import Known, RanTwice
from hbtui.state.store import STALE_S
from hbtui.views import formatting
from hbtui.views.glyphs import HEARD, Glyphs
from hbtui.views.rows import Cell

Lines = list[Cell]


def options(views: Mapping[str, NodeView], found: Sequence[Contradiction]) -> list[RecoveryOption]:
    return list_recovery_options(list(views.values()), found)


def page(
    status: ClusterStatus, known: Sequence[Known], views: Mapping[str, NodeView], beside: Mapping[str, PeerPollState],
    found: Sequence[Contradiction], twice: RanTwice | None, glyphs: Glyphs, now: float, lag: float,
    *, stale: bool = False,
) -> Lines:  # fmt: skip
    """`now`: the reader's clock; `lag`: the age of `status`, in seconds."""
    short = formatting.build_short_names([node.name for node in status.nodes])
    wall = status.at + lag
    lines: Lines = []
    for one in known:
        if one.ours:
            lines += _alarm(one, wall, short, glyphs)
    sure = [one for one in found if one.confirmed]
    if twice is not None and not sure:
        nodes = format_message("tui-both").join(short.get(node, node) for node in twice.nodes)
        since, until = format_time(wall - now + twice.since), format_time(wall - now + twice.until)
        lines.append(
            (
                (
                    format_message("tui-ran-twice", group=twice.group.called, nodes=nodes, since=since, until=until),
                    "warn",
                ),
            )
        )
        if twice.group.weight == "heavy":
            lines.append(((format_message("tui-past-data"), "text"),))
    if sure:
        lines += [_blank(), *matrix(status, views, beside, found, short, now), _blank()]
        lines += _choices(list(views.values()), found, short)
        lines.append(_blank())
    else:
        lines += [*([_blank()] if lines else []), *matrix(status, views, beside, found, short, now), _blank()]
    theirs = [one for one in known if not one.ours]
    lines += (
        [((format_message("tui-alarms-of", node=short.get(status.node, status.node)), "title"),)]
        if theirs and sure
        else []
    )
    for one in theirs:
        lines += _alarm(one, wall, short, glyphs)
    if known or twice is not None:
        return lines
    return [
        ((format_message("health-stale"), "warn") if stale else (format_message("tui-no-alarms"), "ok"),),
        _blank(),
        *lines,
    ]


def _blank() -> Cell:
    return (("", "text"),)


def _alarm(one: Known, now: float, short: Mapping[str, str], glyphs: Glyphs) -> Lines:
    alarm = one.alarm
    tone = "bad" if alarm.severity == "critical" else "warn"
    since = formatting.duration(now - alarm.since)
    mark = glyphs.bad if tone == "bad" else glyphs.warn
    text, when = (
        formatting.shorten_node_names(alarm.text, short),
        f"  {format_time(alarm.since)}  {format_message('tui-for', age=since)}",
    )
    lines: Lines = [((f"{mark} ", tone), (text, tone), (when, "muted"))]
    if one.seen is not None:
        lines.append((("  ", "text"), (f"{glyphs.ok} {format_acknowledgment(one.seen)}", "calm")))
    return lines


def matrix(
    status: ClusterStatus, views: Mapping[str, NodeView], beside: Mapping[str, PeerPollState], found: Sequence[Contradiction],
    short: Mapping[str, str], now: float,
) -> Lines:  # fmt: skip
    """A line for each node: what it says of each other one, what runs on it, its votes, and how old its word is."""
    names = [node.name for node in status.nodes]
    parts = find_partitions(list(views.values()), found)
    letter = {node: chr(ord("A") + number) for number, part in enumerate(parts) for node in part.nodes}
    title = {node: format_message("tui-belief-says", node=short.get(node, node)) for node in names}
    first = max(cell_len(text) for text in title.values())
    width = {node: max(7, cell_len(short.get(node, node))) for node in names}
    head = [(" " * (first + 2), "muted")]
    head += [(short.get(node, node).ljust(width[node] + 2), "muted") for node in names]
    lines: Lines = [(*head, (format_message("tui-belief-head"), "muted"))]
    twice = {one.group for one in found if one.confirmed and one.kind == "owners"}
    for node in names:
        runs = [(pad(title[node], first + 2), "strong")]
        view = views.get(node)
        if view is None:
            reason = beside[node].error if node in beside else ""
            lines.append(
                (
                    *runs,
                    (
                        format_message("tui-belief-none", why=formatting.shorten_node_names(reason, short) or "-"),
                        "muted",
                    ),
                )
            )
            continue
        old = now - view.received_at >= STALE_S
        for other in names:
            tone, word = ("muted", "self") if other == node else HEARD.get(view.contact.get(other, ""), ("muted", "-"))
            runs.append((pad(_(word), width[other] + 2), "muted" if old else tone))
        quorum = view.status.quorum
        side = f"{letter.get(node, '-')} " if len(parts) > 1 else ""
        votes = f"{quorum.votes}/{quorum.expected}" if quorum.mode != "classic" else ""
        runs.append((f"{side}{votes}".ljust(7), "muted" if old or quorum.quorate else "bad"))
        runs.append((formatting.age(now - view.received_at).ljust(7), "warn" if old else "muted"))
        held = {group.name: group.called for group in view.status.groups if group.name in view.active_since}
        shown = [(f"{called} ", "bad" if name in twice else "text") for name, called in held.items()]
        lines.append((*runs, *(shown or [("-", "muted")])))
    silent = [node for node in names if node not in views or now - views[node].received_at >= STALE_S]
    lost = [node for node in silent if any(view.contact.get(node) == "lost" for view in views.values())]
    return [*lines, *(((format_message("tui-belief-ask", node=short.get(node, node)), "warn"),) for node in lost)]


def _choices(views: Sequence[NodeView], found: Sequence[Contradiction], short: Mapping[str, str]) -> Lines:
    __, why = recommend_survivor(views, found)
    critical = any(one.confirmed and one.kind in ("owners", "cut") for one in found)
    lines: Lines = [((format_message("tui-choices"), "title"),)]
    if critical:
        lines.append(((formatting.shorten_node_names(why, short), "strong"),))
    for number, choice in enumerate(list_recovery_options(views, found), 1):
        lines.append(((f" {number} ", "key"), (formatting.shorten_node_names(choice.title, short), "strong")))
        lines.append((("   ", "text"), (formatting.shorten_node_names(choice.consequence, short), "text")))
        if choice.command:
            lines.append((("   ", "text"), (formatting.shorten_node_names(choice.command, short), "calm")))
    return lines
