"""What went wrong in a cluster, from what its nodes wrote down: faults in their order, each with what it did.

Owns which events and alarms are one fault, when it was over, and how long each service was gone. Invariant: what only
follows from a fault is none of its own; a node's silence is explained by that node itself where it can be asked. Pure.
Must not know how it is written.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Literal

from msgspec import Struct, field

from hbcore.alerts.incidents import CONSEQUENCE_CODES, CONTACT_LOST_CODES, DELAY_BY_SEVERITY_S, SUPPRESSED_CODES
from hbcore.api.schema import Alarm, ClusterEvent, ClusterStatus, GroupStatus, LinkStatus
from hbcore.messages import format_message
from hbcore.messages.coded_text import get_argument, ref_of, remove_subject

Kind = Literal["node", "service", "link", "alarm"]

FAILED = ("resource-failed", "start-failed", "stop-failed", "stop-blocked")
NO_SPARE = ("why-start-failed-here", "alarm-no-spare", "group-blocked")  # alarms that stay after a failure
FATES = {"start-failed": "unstartable", "stop-failed": "stuck", "stop-blocked": "stuck"}
TWICE = ("both-hold", "yielded", "peer-answers")  # a service ran on two nodes
FROZEN = ("stalled", "abandoned", "lapsed-late")  # said by a node that did not run for a while
# Alarms that follow where a node is cut off.
NETWORKS = ("alarm-control", "alarm-control-restless", "alarm-share", "alarm-power")
EXPLAINED = (
    *TWICE,
    *CONTACT_LOST_CODES,
    *CONSEQUENCE_CODES,
    *SUPPRESSED_CODES,
    *NO_SPARE,
    "alarm-link",
    "alarm-device",
)  # by faults of the other kinds
ORDERED = ("stopped-by-operator", "pinned", "standby-here", "leaving", "failback")
GONE = ("lost", "left", "never")
TOGETHER_S = 3.0  # nodes notice a cut at different moments
SLACK_S = 1.5  # a status is written down up to a second after its event


class View(Struct, frozen=True):
    """What one node knew: since when, and what. `boots`: when its machine was started; `lives`: when hbcored was."""

    node: str
    steps: list[tuple[float, ClusterStatus]]
    boots: list[float] = []
    lives: list[float] = []


class Outage(Struct):
    """A service that nobody could use. `until` None: it lasts. `ordered`: somebody wanted it, or it went home."""

    group: str
    since: float
    until: float | None = None
    node: str = ""  # who started it again
    ordered: bool = False


class Fault(Struct):
    """`about`: the node, group, link or alarm's subject; `node`: where. `fate`: of a lost node, what became of it:
    off | booted | restarted | froze | cut; of a service: unstartable | stuck; of an alarm:
    its code. `said`: why, as the nodes have it.
    """

    kind: Kind
    about: str
    node: str
    since: float
    until: float | None = None
    fate: str = ""
    said: list[str] = field(default_factory=list)
    outages: list[Outage] = field(default_factory=list)


class Story(Struct, frozen=True):
    faults: list[Fault]
    ordered: list[Outage]  # services that were gone for a moment, as somebody wanted
    twice: list[ClusterEvent]  # what says that a service ran on two nodes


def tell(views: Sequence[View], events: Sequence[ClusterEvent], since: float, until: float) -> Story:
    """`events`: of all nodes, in their order; those before `since` tell what had begun by then."""
    known = min((view.steps[0][0] for view in views if view.steps), default=since)  # older ones were told a second time
    seen = [event for event in events if min(known, since) - SLACK_S <= event.at <= until]
    lost = _lost(views, seen)
    alarms = [one for one in _alarms(views, since, until) if not _follows(one, lost)]
    faults = [*lost, *_failures(views, seen), *_links(views, seen), *alarms]
    faults.sort(key=lambda one: one.since)
    ordered: list[Outage] = []
    for outage in _outages(views, seen, lost, known):
        if outage.until is None or outage.until >= since:
            cause = None if outage.ordered else _cause(outage, faults)
            (ordered if cause is None else cause.outages).append(outage)
    twice = [event for event in seen if event.code in TWICE and event.at >= since]
    return Story([one for one in faults if one.until is None or one.until >= since], ordered, twice)


def _first(view: View, after: float, true: Callable[[ClusterStatus], bool]) -> float | None:
    """When that node first had it so."""
    return next((max(at, after) for at, status in view.steps if at > after and true(status)), None)


def _at(view: View, at: float) -> ClusterStatus | None:
    return next((status for begun, status in reversed(view.steps) if begun <= at), None)


# -- nodes -------------------------------------------------------------------------------------------------------------


def _lost(views: Sequence[View], events: Sequence[ClusterEvent]) -> list[Fault]:
    """Nodes that others do not hear: of what all say of each other at one time, as few as explain it."""
    found: list[Fault] = []
    missed = [event for event in events if event.code in ("peer-lost", "peer-one-way")]
    while missed:
        begun = missed[0].at
        away = {one.about for one in found if one.until is None or one.until > begun}
        together = [e for e in missed if e.at - begun < TOGETHER_S and not away & {e.node, e.about}]
        missed = [event for event in missed if event.at - begun >= TOGETHER_S]
        while together:
            first, named = together[0], Counter(name for event in together for name in (event.node, event.about))
            about = max(named, key=lambda name: (named[name], name == first.about))
            own = [event for event in together if about in (event.node, event.about)]
            together = [event for event in together if event not in own]
            node = own[0].about if own[0].node == about else own[0].node
            fault = Fault("node", about, node, min(_silent_since(views, event) for event in own))
            back = (e.at for e in events if e.code == "peer-two-way" and e.at > begun and about in (e.node, e.about))
            fault.until = next(back, None)
            short = fault.until is not None and fault.until - begun < TOGETHER_S
            if not short or any(event.code == "peer-lost" for event in own):  # else they only just met
                found.append(_explained(fault, views, events))
    return found


def _silent_since(views: Sequence[View], event: ClusterEvent) -> float:
    """When its last heartbeat came, as far as it is known."""
    for view in views:
        step = next((s for at, s in view.steps if view.node == event.node and at > event.at), None)
        for alarm in step.alarms if step else []:
            if alarm.code in CONTACT_LOST_CODES and alarm.about == event.about and alarm.since <= event.at:
                return alarm.since
    return event.at - (_deadtime(views) if event.code == "peer-lost" else 0.0)


def _deadtime(views: Sequence[View]) -> float:
    values = (one.value for view in views for _, s in view.steps[:1] for one in s.values if one.option == "deadtime")
    number, _, unit = next(values, "0 s").partition(" ")
    return float(number) / (1000 if unit == "ms" else 1)


def _explained(fault: Fault, views: Sequence[View], events: Sequence[ClusterEvent]) -> Fault:
    """By the lost node itself, once it can be asked."""
    own = next((view for view in views if view.node == fault.about), None)
    end = (fault.until or float("inf")) + SLACK_S
    if own is None:
        fault.fate = "off"
    elif any(fault.since < at < end for at in own.boots):
        fault.fate = "booted"
    elif any(fault.since < at < end for at in own.lives):
        fault.fate = "restarted"
    elif any(one.node == fault.about and one.code in FROZEN and fault.since < one.at < end for one in events):
        fault.fate = "froze"
    else:
        fault.fate = "cut"
        fault.said = _reasons(
            views, fault.since, fault.until, lambda status, link: status.node in (fault.about, fault.node)
        )
    return fault


# -- links -------------------------------------------------------------------------------------------------------------


def _links(views: Sequence[View], events: Sequence[ClusterEvent]) -> Iterator[Fault]:
    """One way of the heartbeats, while others still work."""
    over: dict[str, float | None] = {}
    for event in events:
        if event.code != "link-lost" or (event.about in over and (over[event.about] or event.at) >= event.at):
            continue
        link = event.about
        ends = [
            _first(view, event.at, lambda s: all(one.state == "up" for one in s.links if one.name == link))  # noqa: B023
            for view in views
        ]
        until = None if None in ends else max((end for end in ends if end is not None), default=None)
        over[link] = until
        said = _reasons(views, event.at, until, lambda status, one: one.name == link and _all_there(status))  # noqa: B023
        yield Fault("link", link, event.node, event.at, until, said=said)


def _reasons(
    views: Sequence[View], since: float, until: float | None, which: Callable[[ClusterStatus, LinkStatus], bool]
) -> list[str]:
    """Why nothing came by a link, as each node had it for the longest time: it takes some seconds to find out."""
    lasted: dict[tuple[str, str, str], float] = {}
    for view in views:
        for (at, status), (end, _) in pairwise([*view.steps, *((at + 1, last) for at, last in view.steps[-1:])]):
            if since <= at < (until or float("inf")):
                for link in status.links:
                    if link.reason and link.reason != format_message(f"link-is-{link.state}") and which(status, link):
                        key = view.node, link.name, link.reason
                        lasted[key] = lasted.get(key, 0.0) + end - at
    longest = {(node, link): text for node, link, text in sorted(lasted, key=lambda key: lasted[key])}
    said = [format_message("report-says", node=node, text=text) for (node, _), text in sorted(longest.items())]
    return list(dict.fromkeys(said))


def _all_there(status: ClusterStatus) -> bool:
    return not any(node.heard in GONE for node in status.nodes)


# -- services ----------------------------------------------------------------------------------------------------------


def _failures(views: Sequence[View], events: Sequence[ClusterEvent]) -> Iterator[Fault]:
    """A service that failed on a node, until it could run there again."""
    found: dict[tuple[str, str], Fault] = {}
    ran: set[tuple[str, str]] = set()  # again there, after it had failed
    for event in events:
        key = event.about, event.node
        if event.code == "group-started":
            ran.add(key)
        elif event.code in FAILED:
            if key in ran and key in found and found[key].until is not None:
                yield found.pop(key)
            ran.discard(key)
            text = remove_subject(event.text, event.about)
            fault = found.setdefault(key, Fault("service", event.about, event.node, event.at))
            fault.said = list(dict.fromkeys([*fault.said, text]))
            fault.fate = FATES.get(event.code, fault.fate)
            fault.until = _usable(views, event)
    yield from found.values()


def _usable(views: Sequence[View], event: ClusterEvent) -> float | None:
    """When every node had it that the service could run there again, and that node was there."""
    ends: list[float | None] = []
    for view in views:
        known = _at(view, event.at + SLACK_S)
        if known is not None and _hindered(known, event):
            ends.append(_first(view, event.at + SLACK_S, lambda status: not _hindered(status, event)))
    return None if None in ends else max([event.at, *(end for end in ends if end is not None)])


def _hindered(status: ClusterStatus, event: ClusterEvent) -> bool:
    gone = any(node.name == event.node and node.heard in GONE for node in status.nodes)
    return gone or any(one.code in NO_SPARE and one.about == event.about for one in status.alarms)


def _outages(
    views: Sequence[View], events: Sequence[ClusterEvent], lost: Sequence[Fault], since: float
) -> Iterator[Outage]:
    """Of each service, from the events of its owners."""
    gone: dict[str, Outage] = {}
    first = [status for view in views if (status := _at(view, since)) is not None]
    owner = {group.name: group.node for status in first for group in status.groups if group.node}

    def unheard(event: ClusterEvent) -> float:
        """Since when nobody heard its owner."""
        times = [one.since for one in lost if one.since <= event.at and owner.get(event.about) in (one.about, one.node)]
        return max(times, default=event.at)

    for event in events:
        group = event.about
        match event.code:
            case "resource-failed" | "start-failed" | "stop-failed":
                gone.setdefault(group, Outage(group, event.at)).ordered = False
            case "group-stopped":
                gone.setdefault(group, Outage(group, event.at, ordered=_is_ordered(event)))
            case "taken-over":
                gone.setdefault(group, Outage(group, unheard(event)))
            case "group-started":
                if owner.get(group, event.node) != event.node:  # with a majority nobody says that he takes it over
                    gone.setdefault(group, Outage(group, unheard(event)))
                owner[group] = event.node
                if group in gone:
                    outage = gone.pop(group)
                    outage.until, outage.node = event.at, event.node
                    yield outage
    for outage in gone.values():
        if not any(_runs(view.steps[-1][1].groups, outage.group) for view in views if view.steps):
            yield outage


def _is_ordered(event: ClusterEvent) -> bool:
    cause = ref_of(get_argument(event.coded, "why"))
    return cause is not None and cause["code"].removeprefix("cause-") in ORDERED


def _runs(groups: Iterable[GroupStatus], name: str) -> bool:
    return any(group.name == name and group.state == "started" for group in groups)


def _cause(outage: Outage, faults: Sequence[Fault]) -> Fault | None:
    """The newest fault that began before it, and could have done it."""
    able = [
        one for one in faults
        if one.since <= outage.since + SLACK_S and (one.until is None or one.until >= outage.since)
        and (one.kind == "node" or (one.kind == "service" and one.about == outage.group))
    ]  # fmt: skip
    own = [one for one in able if one.kind == "service" and abs(one.since - outage.since) < SLACK_S]
    return next(reversed(own or able), None)


# -- the rest ----------------------------------------------------------------------------------------------------------


def _alarms(views: Sequence[View], since: float, until: float) -> Iterator[Fault]:
    """What else a person had to know, where it lasted."""
    found: list[tuple[Alarm, Fault]] = []
    for view in views:
        open_: dict[tuple[str, str], Fault] = {}
        for at, status in view.steps:
            now = {(one.code, one.about): one for one in status.alarms if one.code not in EXPLAINED}
            for key in open_.keys() - now.keys():
                open_.pop(key).until = at
            for key, alarm in now.items():
                if key not in open_:
                    open_[key] = Fault("alarm", alarm.about, view.node, alarm.since, fate=alarm.code)
                    found.append((alarm, open_[key]))
                open_[key].said = [alarm.text]
    told: set[str] = set()
    for alarm, fault in found:
        lasted = (fault.until or until) - fault.since
        in_time = fault.since <= until and (fault.until or until) >= since
        if in_time and lasted >= DELAY_BY_SEVERITY_S[alarm.severity] and fault.said[0] not in told:
            told.add(fault.said[0])  # several nodes may have it
            yield fault


def _follows(alarm: Fault, lost: Sequence[Fault]) -> bool:
    """A node that is cut off reaches nothing else, either."""
    return alarm.fate in NETWORKS and any(
        one.since - SLACK_S <= alarm.since <= (one.until or float("inf")) + SLACK_S for one in lost
    )
