"""Another list of nodes: what a pulse knows, in the words of the new list (docs/decisions/0022).

A heartbeat names nodes by their place in the sorted list, and a vote names one of those places. Owns the translation
for a pulse that goes on with another list, or under another rule for two nodes. Invariant: it proves nothing: no lease
gets longer, and no vote of another node counts that this one did not hear. Must not know when a list may change.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from hbcore.engine.pulse.core import PulseState
from hbcore.engine.pulse.elections import Claim
from hbcore.engine.pulse.leases import Lease
from hbcore.model.config import Voters
from hbcore.model.effects import Held
from hbcore.model.heartbeat import NodeReport

ECHO_ONLY = "-"  # a control that never answers: then only the other node's echo prolongs a lease


def translated(state: PulseState, me: str, former: Voters, now: Voters) -> PulseState:
    """The same state for the new list, which has `me`. Who is not in it any more is forgotten.

    Where no majority decided before, each node votes for the one that has the group, as far as it knows.
    """
    if former == now:
        return state
    places = {place: now.nodes.index(name) for place, name in enumerate(former.nodes) if name in now.nodes}

    def vote(for_place: int) -> int:
        return places[for_place] + 1 if now.quorate and for_place in places else 0

    votes = _votes(state, former)
    report = state.report and _said(state.report, {group: vote(place) for group, place in votes.items()})
    mine = [group.group for group in report.groups if group.vote == now.nodes.index(me) + 1] if report else []
    others = {
        places[place]: replace(kept, votes={group: vote(one - 1) for group, one in kept.votes.items()})
        for place, kept in state.others.items() if place in places
    }  # fmt: skip
    return replace(
        state, report=report, others=others,
        claims={group: state.claims.get(group) or Claim(1) for group in mine},
        leases={name: _lease(lease, now) for name, lease in state.leases.items()},
    )  # fmt: skip


def _votes(state: PulseState, former: Voters) -> Mapping[int, int]:
    """By group, the place of the node that this one votes for."""
    if not former.quorate:
        return state.holders
    groups = state.report.groups if state.report else ()
    return {group.group: group.vote - 1 for group in groups if group.vote}


def _said(report: NodeReport, votes: Mapping[int, int]) -> NodeReport:
    return replace(report, groups=tuple(replace(group, vote=votes.get(group.group, 0)) for group in report.groups))


def _lease(lease: Lease, now: Voters) -> Lease:
    """Until the next daemon says more, it is prolonged by what both rules count."""
    held: Held = lease.held
    if now.quorate:
        return replace(lease, held=replace(held, control="", voted=held.light))
    return replace(lease, held=replace(held, control=held.control or ECHO_ONLY, voted=False))
