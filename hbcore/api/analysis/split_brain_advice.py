"""What contradictions between nodes mean for people: the alarms, the sides, and the safe choices with what follows.

Owns the way from contradictions (split_brain.py) to sentences, and which side is advised to go on. Invariant: each
choice says what it does to services and data before anybody takes it; none is taken here. Pure. Must not know screens.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from hbcore.api.analysis.split_brain import Contradiction, View
from hbcore.api.schema import Acknowledged, Action, Alarm, Group, Status
from hbcore.messages import format_message
from hbcore.messages.time_format import format_time

CLOCKS_S = 2.0  # nodes' clocks may differ by so much
AHEAD_S = 60.0  # what was acknowledged by a clock that was further ahead does not count: it would for ever
APART = ("owners", "cut")  # kinds that divide the cluster


class Side(Struct, frozen=True):
    """Nodes that hear each other. `votes`: the most that one of them counts, 0 where votes do not decide; `majority`:
    it may run groups by them.
    """

    nodes: tuple[str, ...]
    votes: int
    expected: int
    majority: bool


class Choice(Struct, frozen=True):
    """`command`: the line that does it, "" for none. `action`: the same for a window, to be asked of the node `at`;
    None where only the line does it.
    """

    title: str
    follows: str
    command: str = ""
    action: Action | None = None
    at: str = ""


def sides(views: Sequence[View], found: Iterable[Contradiction]) -> list[Side]:
    """The nodes of which there is a view, by who hears whom; the one with the majority first, then the larger one."""
    cut = {frozenset(one.nodes) for one in found if one.sure and one.kind == "cut"}
    left = sorted(view.node for view in views)
    by_name = {view.node: view for view in views}
    out = []
    while left:
        side = [left.pop(0)]
        while new := [node for node in left if any(frozenset((node, one)) not in cut for one in side)]:
            side += new
            left = [node for node in left if node not in new]
        quorums = [quorum for node in side if (quorum := by_name[node].status.quorum).mode != "classic"]
        votes = max((quorum.votes for quorum in quorums), default=0)
        out.append(
            Side(
                tuple(sorted(side)),
                votes,
                max((quorum.expected for quorum in quorums), default=0),
                any(quorum.quorate and not quorum.forced for quorum in quorums),
            )
        )
    return sorted(out, key=lambda side: (not side.majority, -len(side.nodes), side.nodes))


def alarms(views: Sequence[View], found: Sequence[Contradiction], to: View) -> list[Alarm]:
    """One for each thing that is wrong. `since` in them is by the clock of `to`, as in its own alarms."""
    sure = [one for one in found if one.sure]
    parts = sides(views, sure)
    out: dict[tuple[str, str], Alarm] = {}
    for one in sure:
        code, about, args = _told(one, parts, views)
        since = to.status.at - max(0.0, to.received - one.since) if one.since > float("-inf") else to.status.at
        old = out.get((code, about))
        out[code, about] = Alarm(
            code=code, text=format_message(code, **args), about=about, severity="critical" if one.kind in APART else "warning",
            since=min(since, old.since) if old is not None else since,
        )  # fmt: skip
    return list(out.values())


def _told(one: Contradiction, parts: Sequence[Side], views: Sequence[View]) -> tuple[str, str, dict[str, str]]:
    """Code, what it is about, and the names in its sentence."""
    first, second = one.nodes
    names = {"one": first, "other": second, "group": one.group}
    if one.kind == "owners":
        code = "split-owners-heavy" if _heavy(one.group, views) else "split-owners-light"
        return code, one.group, {**names, "group": called(one.group, views)}
    if one.kind == "cut" and len(parts) > 1:
        told = format_message("split-and").join(", ".join(part.nodes) for part in parts)
        return "split-cut", " | ".join(part.nodes[0] for part in parts), {"sides": told}
    code = {"cut": "split-apart", "deaf": "split-deaf", "places": "split-places"}[one.kind]
    return code, one.group or " - ".join(one.nodes), names


def groups_of(views: Iterable[View]) -> dict[str, Group]:
    return {group.name: group for view in views for group in view.status.groups}


def called(name: str, views: Iterable[View]) -> str:
    group = groups_of(views).get(name)
    return group.called if group is not None else name


def _heavy(name: str, views: Iterable[View]) -> bool:
    group = groups_of(views).get(name)
    return group is None or group.weight == "heavy"


def acknowledgement(alarm: Alarm, statuses: Iterable[Status]) -> Acknowledged | None:
    """Who has seen this alarm; one that ended and came back is a new one."""
    found = [
        seen for status in statuses for seen in status.acknowledged
        if (seen.code, seen.about) == (alarm.code, alarm.about)
        and alarm.since - CLOCKS_S <= seen.at <= status.at + AHEAD_S
    ]  # fmt: skip
    return max(found, key=lambda seen: seen.at, default=None)


def seen_by(one: Acknowledged) -> str:
    reason = f": {one.reason}" if one.reason else ""
    return format_message("alarm-seen-by", by=one.by, at=format_time(one.at), reason=reason)


# -- what can be done --------------------------------------------------------------------------------------------------


def keeper(views: Sequence[View], found: Sequence[Contradiction]) -> tuple[str, str]:
    """The node that should go on, and why, as a sentence."""
    parts = sides(views, found)
    if parts and parts[0].majority:
        return parts[0].nodes[0], format_message("split-keep-majority", node=", ".join(parts[0].nodes))
    if parts and parts[0].votes:
        return parts[0].nodes[0], format_message("split-keep-nobody")
    nodes = {node for one in found if one.sure and one.kind in APART for node in one.nodes}
    control = {view.node: own.control for view in views for own in view.status.nodes if own.name == view.node}
    reach = sorted(node for node in nodes if control.get(node) == "ok")
    if reach and any(control.get(node) == "no" for node in nodes):
        return reach[0], format_message("split-keep-control", node=reach[0])
    twice = [one for one in found if one.sure and one.kind == "owners"]
    if twice:
        held = {
            view.node: view.holds.get(twice[0].group, float("inf")) for view in views if view.node in twice[0].nodes
        }
        first = min(held, key=lambda node: held[node])
        code = "split-keep-first" if any(_heavy(one.group, views) for one in twice) else "split-keep-light"
        return first, format_message(code, node=first, group=called(twice[0].group, views))
    runs = {view.node: len(view.holds) for view in views if view.node in nodes}
    most = max(runs, key=lambda node: (runs[node], node), default="")
    return most, format_message("split-keep-runs" if runs.get(most) else "split-keep-none", node=most)


def choices(views: Sequence[View], found: Sequence[Contradiction]) -> list[Choice]:
    """What a person can do about the worst of it, the gentlest first."""
    sure = [one for one in found if one.sure]
    if not sure:
        return []
    worst = sure[0]
    if worst.kind not in APART:
        return list(_small(worst, views))
    stays, _ = keeper(views, sure)
    parts = sides(views, sure)
    side = next(part for part in parts if stays in part.nodes)
    goes = next((node for node in worst.nodes if node not in side.nodes), "")
    goes = goes or next(node for node in worst.nodes if node != stays)
    view = next(view for view in views if view.node == stays)
    twice = sorted({called(one.group, views) for one in sure if one.kind == "owners"})
    names = {
        "goes": goes, "stays": stays, "groups": ", ".join(twice),
        "ways": ", ".join(link.name for link in view.status.links if link.peer == goes and link.state != "up") or "-",
        "keeps": _later(worst.group, [view for view in views if view.node in worst.nodes]),
    }  # fmt: skip
    by_votes = "-votes" if side.votes else ""  # then a minority has stopped what it ran

    def choice(title: str, follows: str, command: str = "", action: Action | None = None) -> Choice:
        return Choice(format_message(title, **names), format_message(follows, **names), command, action, stays)

    if by_votes and not side.majority:
        return [choice("split-mend", "split-mend-starts"), choice("split-wait", "split-wait-nobody")]
    idle = not any(view.holds for view in views if view.node == goes)
    device = any(switch.node == goes for switch in view.status.power)
    off, confirm = ("split-fence", "") if device else ("split-off", " --confirm-off")
    return [
        choice("split-mend", "split-mend-twice" if twice else "split-mend-follows"),
        choice("split-stop", "split-stop-idle" if idle else "split-stop-follows", f"ssh {goes} hbctl stop --force"),
        choice(
            off, f"{off}{by_votes or '-follows'}", f"ssh {stays} hbctl fence {goes}{confirm}",
            Action(verb="fence", node=goes, confirm_off=not device),
        ),
        choice("split-wait", "split-wait-twice" if twice else f"split-wait{by_votes or '-follows'}"),
    ]  # fmt: skip


def _later(name: str, views: Sequence[View]) -> str:
    """The node that took a group over last: it keeps it once they hear each other (hbcore.engine.policy.two_node_table,
    O2).
    """
    rank = {
        view.node: (group.epoch, -group.prefer.index(view.node) if view.node in group.prefer else -len(group.prefer))
        for view in views for group in view.status.groups if group.name == name
    }  # fmt: skip
    return max(rank, key=lambda node: rank[node], default="")


def _small(one: Contradiction, views: Sequence[View]) -> Iterator[Choice]:
    deaf, heard = one.nodes
    names = {"one": deaf, "other": heard, "group": called(one.group, views)}
    if one.kind == "deaf":
        yield Choice(
            format_message("split-firewall", **names),
            format_message("split-firewall-follows", **names),
            f"ssh {deaf} hbctl firewall",
        )
    else:
        yield Choice(
            format_message("split-restart", **names),
            format_message("split-restart-follows", **names),
            f"ssh {deaf} hbctl restart",
        )
    yield Choice(format_message("split-wait"), format_message("split-wait-small", **names))
