"""How hbctl shows a status, a plan and an event: compact lines for a person at 3 a.m.

Owns layout and colour. Invariant: a state's word is always there, colour only repeats it; times are ages by the node's
own clock, so a wrong clock here does not lie. Must not know the daemon or what the codes mean.
"""

from __future__ import annotations

import contextlib
import difflib
import itertools
import os
from collections.abc import Iterable, Sequence
from ipaddress import ip_address
from typing import TextIO

from hbcore.api.analysis.health import MAX_STATUS_AGE_S, evaluate_health
from hbcore.api.analysis.split_brain_advice import find_acknowledgment, format_acknowledgment
from hbcore.api.sanitize import sanitize_text
from hbcore.api.schema import (
    ActionPlan,
    ActorInfo,
    Alarm,
    ClusterEvent,
    ClusterStatus,
    GroupStatus,
    Message,
    PlannedEffect,
    ResourceStatus,
)
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import display_width, pad, wrap_text
from hbcore.messages.time_format import format_datetime, format_iso_datetime, format_time
from hbcore.messages.time_format import format_duration as format_duration  # others take it from here

MANY = 6  # addresses side by side that have one line together
MOST_LINES = 400  # of a difference; the files have 64 KiB
_TONES = {
    "good": ("32", {"online", "started", "up", "full", "ok", "self", "two-way", "address"}),
    "warn": ("33", {"standby", "maintenance", "joining", "late", "starting", "stopping", "classic", "warning"}),
    "bad": (
        "31",
        {
            "offline",
            "unclean",
            "fencing",
            "failed",
            "blocked",
            "unknown",
            "down",
            "one-way",
            "none",
            "lost",
            "critical",
        },
    ),
}
_COLOUR = {word: colour for colour, words in _TONES.values() for word in words}

Row = Sequence[str]


class Word(str):
    """A state or the like: a word of ours and not a name, so it is shown in the reader's language."""

    __slots__ = ()


class Paint:
    """Colours words that are states, on a terminal that wants it (no NO_COLOR, no TERM=dumb)."""

    def __init__(self, stream: TextIO) -> None:
        self.on = stream.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM", "dumb") != "dumb"

    def __call__(self, word: str, padded: str | None = None) -> str:
        text = word if padded is None else padded
        colour = _COLOUR.get(word)
        return f"\x1b[{colour}m{text}\x1b[0m" if self.on and colour else text


def millis(value: float | None) -> str:
    if value is None:
        return "-"
    if 0 < value < 0.1:
        return "<0.1 ms"
    return f"{value:.1f} ms" if value < 1000 else format_duration(value / 1000)


def table(rows: Iterable[Row], paint: Paint, indent: str = "  ") -> list[str]:
    """`rows` in columns; columns that are empty everywhere and trailing blanks are left out."""
    kept = [list(row) for row in rows]
    widths: list[int] = []
    for row in kept:
        for column, cell in enumerate(row):
            if column == len(widths):
                widths.append(0)
            widths[column] = max(widths[column], display_width(_cell(cell)))
    lines = []
    for row in kept:
        last = max((column for column, cell in enumerate(row) if cell), default=0)
        shown = [(cell, widths[c] if c < last else 0) for c, cell in enumerate(row[: last + 1]) if widths[c]]
        cells = [paint(cell, pad(_cell(cell), room)) for cell, room in shown]
        lines.append(indent + "  ".join(cells))
    return lines


def _cell(cell: str) -> str:
    return read(cell) if isinstance(cell, Word) else cell


def read(word: str) -> str:
    """A state as people read it."""
    return _(word)


def status_lines(status: ClusterStatus, paint: Paint, age_s: float | None) -> list[str]:
    """`age_s`: how old the status is where both clocks are one, else None."""
    age = format_message("show-age", age=format_duration(age_s)) if age_s is not None else format_time(status.at)
    lines = [
        format_message("show-cluster", cluster=status.cluster, node=status.node, age=age, software=status.software)
    ]
    lines += _health_lines(status, paint, age_s)
    quorum, level = status.quorum, status.protection.level
    lines.append(
        format_message(
            "show-quorum", votes=quorum.votes, expected=quorum.expected, level=format_message(f"level-{level}")
        )
    )
    if status.pending:
        lines.append(format_message("show-pending", count=status.pending))
    alarms = [
        (Word(a.severity), format_duration(status.at - a.since), a.about, a.text, _seen(a, status))
        for a in status.all_alarms
    ]
    lines += _part("show-alarms", table(alarms, paint))
    nodes = [
        (n.name, Word(n.state), Word(n.heard), _control(n.control), _failures(n.failures), _why(n.why))
        for n in status.nodes
    ]
    lines += _part("show-nodes", table(nodes, paint))
    links = [
        (link.name, link.media, link.peer, Word(link.state), millis(link.rtt_ms), _beat(link.age_ms), link.reason or "")
        for link in status.links
    ]
    lines += _part("show-links", table(links, paint))
    lines += _part("show-pings", table([(p.name, Word(p.state), millis(p.rtt_ms)) for p in status.pings], paint))
    power = [(p.node, p.agent, _asked(p.asked, status), p.error) for p in status.power]
    lines += _part("show-power", table(power, paint))
    lines += _part("show-groups", _groups(status, paint))
    rules = [
        (
            r.group,
            Word(r.kind),
            r.node,
            format_message("show-by", who=r.by) if r.by else "",
            _until(r.expires),
            r.reason,
        )
        for r in status.rules
    ]
    lines += _part("show-rules", table([[cell or "" for cell in row] for row in rules], paint))
    ours = [
        (
            v.option,
            v.value,
            format_message("show-profile", name=v.profile) if v.profile else "",
            format_message("show-heartbeats", value=v.heartbeats) if v.heartbeats else "",
        )
        for v in status.values
        if v.source == "ours"
    ]
    lines += _part("show-holes", table([(hole.code, hole.text) for hole in status.protection.holes], paint))
    lines += _part("show-values", table(ours, paint))
    return lines


def _health_lines(status: ClusterStatus, paint: Paint, age_s: float | None) -> list[str]:
    """Return the health state, and the problems that are not listed as alarms."""
    result = evaluate_health(status, stale=age_s is not None and age_s > MAX_STATUS_AGE_S)
    alarms = {alarm.text for alarm in status.all_alarms}
    notes = [problem.text for problem in result.problems if problem.text not in alarms]
    if result.manual_failover:
        notes.append(format_message("health-manual", groups=", ".join(result.manual_failover)))
    state = paint(result.state, format_message(f"tui-health-{result.state}"))
    return [format_message("show-health", state=state), *(f"  {note}" for note in notes)]


def _seen(alarm: Alarm, status: ClusterStatus) -> str:
    one = find_acknowledgment(alarm, [status])
    return format_acknowledgment(one) if one is not None else ""


def _part(code: str, lines: list[str]) -> list[str]:
    return [format_message(code), *lines] if lines else []


def _groups(status: ClusterStatus, paint: Paint) -> list[str]:
    """Each group with its resources below it; the columns of all groups stand under each other."""
    heads = table([_head(group, status) for group in status.groups], paint)
    alarms = [alarm.text for alarm in status.alarms]
    rows = [_resources(group.resources, status) for group in status.groups]
    parts = iter(table(itertools.chain(*rows), paint, "    "))
    lines = []
    for head, group, own in zip(heads, status.groups, rows, strict=True):
        lines += [head, *itertools.islice(parts, len(own))]
        told = any("stopped-by-operator" in said.code for said in group.why)
        notes = [format_message("show-wanted-stopped")] if group.wanted == "stopped" and not told else []
        notes += [format_message("show-why", text=said.text) for said in group.why if said.text not in alarms]
        if group.weight_why is not None:
            notes.append(format_message("show-weight", weight=group.weight, text=group.weight_why.text))
        # what endangers the whole cluster was said above
        notes += [
            format_message("show-hole", code=hole.code, text=hole.text)
            for hole in group.protection.holes if hole not in status.protection.holes
        ]  # fmt: skip
        lines += [f"    {note}" for note in notes]
    return lines


def _asked(at: float | None, status: ClusterStatus) -> str:
    return (
        format_message("show-power-unasked")
        if at is None
        else format_message("show-power-asked", age=format_duration(status.at - at))
    )


def _head(group: GroupStatus, status: ClusterStatus) -> Row:
    where = format_message("show-on", node=", ".join(group.nodes)) if group.nodes else ""
    home = format_message("show-home", nodes=format_message("show-else").join(group.prefer)) if group.prefer else ""
    return group.called, Word(group.state), where, _since(group.since, status), home


def _resources(items: Sequence[ResourceStatus], status: ClusterStatus) -> list[Row]:
    """A row each; but many addresses side by side of which there is nothing else to say have one row together."""
    rows: list[Row] = []
    for state, some in itertools.groupby(items, lambda r: r.state if r.agent == "address" and not r.why else None):
        together = list(some)
        if state is None or len(together) < MANY or any(item.failcount for item in together):
            rows += [_resource(item, status) for item in together]
            continue
        since = _since(min(item.since or 0.0 for item in together), status)
        rows.append((_first_to_last(item.name for item in together), Word(state), _addresses(len(together)), "", since))
    return rows


def _addresses(count: int) -> str:
    return format_message("show-addresses", count=count)


def _first_to_last(names: Iterable[str]) -> str:
    first, *__, last = names
    return format_message("show-first-to-last", first=first, last=last)


def _resource(item: ResourceStatus, status: ClusterStatus) -> Row:
    failures = _failures(item.failcount)
    return item.name, Word(item.state), item.agent, item.detail, _since(item.since, status), failures, _why(item.why)


def _since(at: float | None, status: ClusterStatus) -> str:
    return format_duration(status.at - at) if at else ""


def _why(said: list[Message]) -> str:
    return "; ".join(item.text for item in said)


def _until(expires: str | None) -> str:
    return format_message("show-until", time=format_iso_datetime(expires)) if expires else ""


def _control(control: str) -> str:
    return format_message(f"show-control-{control}") if control != "none" else ""


def _failures(count: int) -> str:
    return format_message("show-failures", count=count) if count else ""


def _beat(age_ms: float | None) -> str:
    return format_message("show-beat", age=millis(age_ms)) if age_ms is not None else ""


def plan_lines(plan: ActionPlan, paint: Paint) -> list[str]:
    if plan.refused is not None:
        return [format_message("show-refused", text=plan.refused.text)]
    lines = [format_message("show-plan", command=plan.command or plan.action), *effect_lines(plan.effects, paint)]
    if not plan.effects:
        lines.append("  " + format_message("show-nothing"))
    lines += [format_message("show-warning", text=warning.text) for warning in plan.warnings]
    if plan.undo:
        lines.append(format_message("show-undo", command=plan.undo))
    return lines


def effect_lines(effects: Sequence[PlannedEffect], paint: Paint) -> list[str]:
    """What happens to whom and where; the reason stands below. Many addresses side by side have one line together."""
    shown: list[tuple[Row, Message | None]] = []
    for alike, some in itertools.groupby(effects, lambda e: (e.kind, e.node, e.to) if _only_address(e) else None):
        together = list(some)
        if alike is None or len(together) < MANY:
            shown += [(_effect(effect), effect.said) for effect in together]
        else:
            kind, __, place, outage = _effect(together[0])
            names = _first_to_last(effect.subject for effect in together)
            shown.append(((kind, names, place, _addresses(len(together)), outage), None))
    lines = []
    for head, (_row, said) in zip(table([row for row, __ in shown], paint), shown, strict=True):
        lines += [head, f"    {said.text}"] if said else [head]
    return lines


def _only_address(effect: PlannedEffect) -> bool:
    """An address is stopped, and there is nothing else to say of it. (A group may have an address for its name.)"""
    with contextlib.suppress(ValueError):
        return effect.kind == "stop" and effect.said is None and bool(ip_address(effect.subject))
    return False


def _effect(effect: PlannedEffect) -> Row:
    stays = effect.kind == "move" and effect.node == effect.to
    ways = (effect.node,) if stays else (effect.node, effect.to)
    place = " -> ".join(name for name in ways if name and name != effect.subject)
    outage = format_message("show-outage", time=millis(effect.outage_ms)) if effect.outage_ms is not None else ""
    return (
        Word("restart" if stays else effect.kind),
        effect.subject,
        Word(place) if effect.kind == "mode" else place,
        outage,
    )


def fit(lines: Iterable[str], room: int) -> list[str]:
    """Lines wider than `room` cells (0: as wide as they are) go on below, further in."""
    fitted: list[str] = []
    for line in lines:
        inner = " " * (len(line) - len(line.lstrip()) + 4)
        fitted += wrap_text(line, room, inner) if room and display_width(line) > room else [line]
    return fitted


def event_line(event: ClusterEvent, node_width: int = 0) -> str:
    mark = {"info": " ", "warning": "!", "error": "x"}[event.severity]
    return f"{format_datetime(event.at)} {mark} {event.node:<{node_width}}  {event.text}{actor_text(event.actor)}"


def actor_text(actor: ActorInfo | None) -> str:
    """Who asked, with the tool's own words marked as such by the brackets."""
    if actor is None:
        return ""
    who = actor.name or (f"uid {actor.uid}" if actor.uid is not None else "?")
    said = ", ".join(part for part in (actor.tool, actor.ssh.partition(" ")[0]) if part)
    return f"  {format_message('show-by', who=who)}{f' ({said})' if said else ''}{f': {actor.reason}' if actor.reason else ''}"


def difference(before: bytes, after: bytes, old: str, new: str) -> list[str]:
    """As diff -u shows it, in letters that any terminal can take. `old`, `new`: what the texts are called."""
    was, now = (data.decode("utf-8", "replace").splitlines() for data in (before, after))
    lines = list(difflib.unified_diff(was, now, old, new, lineterm=""))
    cut = [f"... {len(lines) - MOST_LINES}"] if len(lines) > MOST_LINES else []
    return [line[:1] + sanitize_text(line[1:].replace("\t", " " * 4), 500) for line in lines[:MOST_LINES]] + cut
