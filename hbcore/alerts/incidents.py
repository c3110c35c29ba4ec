"""What a person has to be told of: from what this node shows now to incidents that begin and end.

Owns which alarms belong to one incident, which of them is its cause, which node tells it, and when it is over.
Invariant: of one incident one node tells the beginning, and one its end; it is told anew only where it became worse, as
when a service stops by it; planned work is no incident, and what somebody has acknowledged is told only where a service
stops by it. Pure. Must not know how a message is sent, nor what it says.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.health import (
    GROUP_DOWN,
    GROUP_OWNER_LOST,
    GROUP_PENDING,
    describe_group_problem,
    find_group_problems,
)
from hbcore.api.analysis.split_brain_advice import find_acknowledgment
from hbcore.api.schema import Alarm, ClusterStatus

TAKEN = "taken-over"  # the event of that name, as an alarm
# Contact with another node is lost; the code that says why comes first.
LOST = ("alarm-unheard", "alarm-no-majority", "alarm-lost", "alarm-lost-of-many", "alarm-not-met", "alarm-one-way")
# What is said of a group for that reason alone.
FOLLOWS = (
    TAKEN, "why-vip-answers", "why-machine-answers", "why-control-lost", "why-one-way", "why-takeover-waits",
    "why-takeover-later",
)  # fmt: skip
# Alarms about a node that form a separate incident from the loss of that node, with the incident's topic.
SEPARATE = {"alarm-fence-failed": "power", "alarm-fence-on": "power", "alarm-disk": "disk"}
ALIVE = ("why-vip-answers", "why-machine-answers")  # the other node is not heard, and lives
QUIET = ("alarm-config", "alarm-both", "why-config-differs")  # somebody is at work on the files
UNAVAILABLE = (GROUP_DOWN, GROUP_OWNER_LOST, GROUP_PENDING)  # a wanted group is not running, whatever the cause
# Reasons for a stopped group that normally end by themselves, after a time that depends on deadtime.
STARTS_SOON = (
    "why-votes-soon", "why-claiming-now", "why-rival-claim", "why-less-preferred-waits", "why-control-unsteady",
    "why-probing", "why-grace-period", "why-waits-for-stop",
)  # fmt: skip

# Seconds. An alarm has to last so long before it is told:
AT_ONCE_S = {TAKEN: 1.0, "alarm-lost": 1.0, "alarm-lost-of-many": 1.0, "alarm-not-met": 60.0}
# These delays are longer than an ordinary move, a failover with fencing, and a slow service's start, respectively.
UNAVAILABLE_S = {GROUP_DOWN: 20.0, GROUP_OWNER_LOST: 60.0, GROUP_PENDING: 300.0}
PATIENCE_S = {"critical": 5.0, "warning": 60.0}
TURN_S = 20.0  # so long the next node waits for the one before it to tell
CALM_S = 5.0  # an incident is over when nothing of it was seen for so long; four times as long each time it came back
MOST_CALM_S = 600.0
REMEMBERED_S = 1800.0  # after its end


class Incident(Struct, frozen=True):
    """`about`: what names it on every node. `since`, `until`: unix seconds. `seen`, `calm`: monotonic seconds, when
    this node first saw it (0: it never did), and since when it does not (0: it does). `told`: the node that told its
    beginning, the first one by name where several did. `returns`: how often it came back since it was first over.
    `grade`: how bad it is, `risen`: monotonic seconds, since when; `told_grade`: how bad it was when it was told.
    """

    about: str
    since: float
    seen: float
    alarms: tuple[Alarm, ...]  # the cause first
    calm: float = 0.0
    until: float = 0.0
    told: str = ""
    over: bool = False
    returns: int = 0
    grade: int = 0
    risen: float = 0.0
    told_grade: int = -1


Book = Mapping[str, Incident]  # by `about`
WARNING, CRITICAL, DOWN = range(3)  # grades; DOWN: the group runs nowhere


def judge(
    book: Book, status: ClusterStatus, planned: Collection[str], taken: Collection[Alarm], now: float
) -> tuple[Book, list[Incident]]:
    """The incidents as they are now, and those whose beginning or end this node has to tell. `planned`: nodes that
    somebody took out of service; `taken`: takeovers since the last call; `now`: monotonic seconds.
    """
    if any(node.heard == "never" for node in status.nodes):  # this node has just started, and knows too little
        return book, []
    seen = {about: alarms for about, alarms in _grouped(status, planned, taken).items() if alarms}
    kept: dict[str, Incident] = {}
    news = []
    for about in dict.fromkeys((*seen, *book)):
        alarms = seen.get(about, ())
        one = _now(book.get(about), about, alarms, _grade(about, alarms, status), status.at, now)
        if one is None:
            continue
        if _is_over(one, status, now):
            one = replace(one, over=True)
            news.append(one)
        elif _is_news(one, status, now):
            told = min(status.node, one.told or status.node)
            one = replace(one, told=told, told_grade=one.grade, alarms=alarms or one.alarms)
            news.append(one)
        kept[about] = one
    return kept, news


def heard(book: Book, about: str, alarm: Alarm, node: str, now: float, *, over: bool) -> Book:
    """Another node told the beginning or the end of an incident."""
    known = book.get(about)
    if known is None or (known.over and not over):
        if over:
            return book
        known = Incident(about, alarm.since, 0.0, (alarm,), calm=now, until=alarm.since)
    if over and not known.told:  # another one that began since
        return book
    told = min(node, known.told or node)  # two that told it, while they could not agree, know which one tells the end
    return {**book, about: replace(known, told=told, over=over, told_grade=known.grade)}


def _grade(about: str, alarms: Collection[Alarm], status: ClusterStatus) -> int:
    if all(alarm.code == GROUP_PENDING for alarm in alarms):
        return WARNING
    if any(g.name == about and g.down for g in status.groups):
        return DOWN
    return CRITICAL if any(alarm.severity == "critical" for alarm in alarms) else WARNING


def _now(
    one: Incident | None, about: str, alarms: tuple[Alarm, ...], grade: int, at: float, now: float
) -> Incident | None:
    """The same incident, or a new one, or None where there is nothing to remember."""
    if alarms:
        if one is None or one.over:
            since, returns = min(alarm.since for alarm in alarms), one.returns + 1 if one is not None else 0
            return Incident(about, since, now, alarms, returns=returns, grade=grade, risen=now)
        risen = now if grade > one.grade else one.risen
        return replace(
            one, seen=one.seen or now, calm=0.0, until=0.0, alarms=_joined(one, alarms), grade=grade, risen=risen
        )
    if one is None or (not one.told and not _sure(one)):
        return None
    one = one if one.calm else replace(one, calm=now, until=at)
    return None if one.over and now - one.calm > REMEMBERED_S else one


def _joined(one: Incident, alarms: tuple[Alarm, ...]) -> tuple[Alarm, ...]:
    """What was told keeps its cause, and what followed is added."""
    before = one.alarms if one.told else tuple(alarm for alarm in one.alarms if alarm.code == TAKEN)
    found = {(alarm.code, alarm.about): alarm for alarm in (*before, *alarms)}
    return tuple(found.values()) if one.told else tuple(sorted(found.values(), key=_rank))


def _sure(one: Incident) -> bool:
    """It did something, however short it was; and this node did it."""
    return any(alarm.code == TAKEN for alarm in one.alarms)


def _heard(status: ClusterStatus) -> list[str]:
    return [node.name for node in status.nodes if node.heard in ("self", "two-way")]


def _is_over(one: Incident, status: ClusterStatus, now: float) -> bool:
    """This node has to tell its end: it told the beginning, or who did is dead."""
    names = _heard(status)
    if one.over or not one.told or not one.calm:
        return False
    if one.told != status.node and (one.told in names or not one.seen):
        return False
    turn = 0 if one.told == status.node else names.index(status.node)
    return now - one.calm >= min(CALM_S * 4.0**one.returns, MOST_CALM_S) + TURN_S * turn


def _is_news(one: Incident, status: ClusterStatus, now: float) -> bool:
    """This node has to tell it: it is the first one that is heard, or those before it have not done so in time."""
    if one.over or one.grade <= one.told_grade or (one.told and one.calm):
        return False
    causes = [alarm for alarm in one.alarms if alarm.code != GROUP_PENDING]
    if one.grade < DOWN and causes and all(find_acknowledgment(alarm, [status]) for alarm in causes):
        return False  # somebody is at work on it
    if _sure(one) and not one.told:
        return now - one.risen >= AT_ONCE_S[TAKEN]
    patience = min((AT_ONCE_S | UNAVAILABLE_S).get(alarm.code, PATIENCE_S[alarm.severity]) for alarm in one.alarms)
    turn = _heard(status).index(status.node) + any(alarm.code in ALIVE for alarm in one.alarms)
    if not one.told and now - one.seen >= UNAVAILABLE_S[GROUP_PENDING] + TURN_S * turn:
        return True  # a group that keeps restarting resets `risen` each time
    return now - one.risen >= patience + TURN_S * turn


def _grouped(status: ClusterStatus, planned: Collection[str], taken: Collection[Alarm]) -> dict[str, tuple[Alarm, ...]]:
    found: dict[str, list[Alarm]] = {}
    for about, alarm in _placed(status, planned, taken):
        found.setdefault(about, []).append(alarm)
    return {about: tuple(sorted(alarms, key=_rank)) for about, alarms in found.items()}


def _placed(status: ClusterStatus, planned: Collection[str], taken: Collection[Alarm]) -> Iterator[tuple[str, Alarm]]:
    """Each alarm that counts, with the incident to which it belongs."""
    lost = [node.name for node in status.nodes if node.heard == "lost"]
    apart = any(alarm.code in LOST for alarm in status.alarms)
    expected = bool(lost) and set(lost) <= set(planned)
    # Each node sends its own alarms, with details that its heartbeats omit. A failing disk may keep it from doing so.
    peer_disks = [alarm for node in status.nodes for alarm in node.alarms if alarm.code == "alarm-disk"]
    for alarm in (*status.alarms, *peer_disks, *taken):
        contact = alarm.code in LOST or (alarm.code in FOLLOWS and (apart or alarm.code == TAKEN))
        if contact and (expected or alarm.about in planned):
            continue
        if alarm.code in QUIET or (alarm.severity == "warning" and planned):
            continue
        about = f"{SEPARATE[alarm.code]} of {alarm.about}" if alarm.code in SEPARATE else alarm.about
        yield (_contact(status, alarm, lost) if contact else about), alarm
    # A node without quorum cannot know what the majority runs. It reports the loss of quorum, unless that was planned.
    if status.quorum.quorate or expected:
        yield from ((alarm.about, alarm) for alarm in _unavailable_groups(status))


def _unavailable_groups(status: ClusterStatus) -> Iterator[Alarm]:
    """Yield an alarm for each wanted group that health does not find running."""
    groups = {group.name: group for group in status.groups}
    # A stopped group may be waiting for one that it depends on, or for a node that is starting.
    busy = any(node.state == "joining" for node in status.nodes) or any(
        group.state in ("starting", "stopping") or any(why.code in STARTS_SOON for why in group.why)
        for group in status.groups
    )
    answering = {alarm.about for alarm in status.alarms if alarm.code in ALIVE}
    for problem in find_group_problems(status):
        group = groups[problem.about]
        if group.wanted == "started" and group.name not in answering:
            code = GROUP_PENDING if busy and group.state == "stopped" else problem.code
            severity: Literal["warning", "critical"] = "warning" if code == GROUP_PENDING else "critical"
            text = describe_group_problem(problem.code, group)
            yield Alarm(code=code, text=text, since=status.at, about=group.name, severity=severity)


def _contact(status: ClusterStatus, alarm: Alarm, lost: list[str]) -> str:
    """Two nodes that lost each other have one incident, whichever of them it is that tells it. Of more nodes the
    minority is the one that is lost.
    """
    names = [node.name for node in status.nodes]
    if len(names) == 2:
        return " - ".join(sorted(names))
    if not status.quorum.quorate:
        return status.node
    return alarm.about if alarm.about in names else next(iter(lost), alarm.about)


def _rank(alarm: Alarm) -> tuple[bool, bool, int]:
    """The cause first."""
    place = LOST.index(alarm.code) if alarm.code in LOST else len(LOST)
    return alarm.code in UNAVAILABLE, alarm.severity != "critical", place + (alarm.code in FOLLOWS)
