"""How well the cluster is by one status: what `hbctl health`, `hbtui --once` and the window's first line all say.

Owns what counts as a problem, and how bad it is. Invariant: "ok" means that all runs and could move, and only then is
there no problem. Must not know exit codes nor colours.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Literal

from msgspec import Struct

from hbcore.api.schema import Status
from hbcore.messages import say

State = Literal["ok", "degraded", "down"]


class Problem(Struct, frozen=True):
    """`about`: as in Alarm; `critical`: somebody has to look now."""

    text: str
    about: str
    critical: bool = False


class Health(Struct, frozen=True):
    """`state`: "down" where a wanted group does not run. `problems`: the worst first."""

    state: State
    problems: Sequence[Problem]


def health(status: Status) -> Health:
    """What an alarm says already is not said again."""
    alarms = [Problem(alarm.text, alarm.about, alarm.severity == "critical") for alarm in status.alarms]
    told = {(one.about, one.critical) for one in alarms}
    seen = list(_seen(status))
    new = [one for one in seen if not {(one.about, one.critical), (one.about, True)} & told]
    down = any(group.down for group in status.groups if group.kind != "fencing")
    state: State = "down" if down else "degraded" if alarms or seen else "ok"
    return Health(state, sorted([*alarms, *new], key=lambda one: not one.critical))


def _seen(status: Status) -> Iterator[Problem]:
    """What the states show. Unknown is not down: a node that lost sight of the owner cannot say."""
    quorum = status.quorum
    if not quorum.quorate:
        yield Problem(say("health-quorum", votes=quorum.votes, expected=quorum.expected), "", critical=True)
    for group in status.groups:
        if group.kind != "fencing" and (group.down or group.state not in ("started", "stopped")):
            yield Problem(say("health-group", group=group.called, state=group.state), group.name, group.down)
    away = {node.name for node in status.nodes if node.state == "offline"}
    for node in status.nodes:
        if node.state != "online":
            code = "health-standby" if node.state == "standby" else "health-node"
            yield Problem(say(code, node=node.name, state=node.state), node.name)
    for link in status.links:
        if link.state != "up" and link.peer not in away:
            yield Problem(say("health-link", link=link.name, node=link.peer, state=link.state), link.name)
    for ping in status.pings:
        if ping.state == "down":
            yield Problem(say("health-ping", ping=ping.name), ping.name)
