"""Report and forecast quorum with Corosync's own numbers (votequorum(5)).

The required number of votes is never computed here: it depends on two_node, last_man_standing, a quorum device and the
votes of each node. Only root can read these numbers.
"""

from __future__ import annotations

from collections.abc import Collection

from msgspec import Struct

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import Quorum
from hbcore.pacemaker.history import parse_int
from hbcore.pacemaker.snapshot import PacemakerSnapshot
from hbcore.pacemaker.stop_reasons import find_cluster_blocker

ISOLATION_CODES = ("pcmk-why-no-quorum", "pcmk-why-no-dc")


class QuorumForecast(Struct, frozen=True):
    """Whether the remaining nodes have quorum after others are lost, the explanation, and their votes if known."""

    is_kept: bool
    message: Message
    votes: int = 0


def build_quorum(snapshot: PacemakerSnapshot) -> Quorum:
    """Return the current quorum. Without Corosync's numbers, it has Pacemaker's verdict and one vote for each node."""
    corosync = snapshot.corosync
    members = _list_members(snapshot)
    dc = snapshot.mon.find("summary/current_dc")
    options = snapshot.mon.find("summary/cluster_options")
    by_pacemaker = dc is not None and dc.get("with_quorum") == "true"
    return Quorum(
        quorate=corosync["Quorate"] == "Yes" if "Quorate" in corosync else by_pacemaker,
        votes=parse_int(corosync.get("Total votes")) or len(members),
        expected=parse_int(corosync.get("Expected votes")) or len(snapshot.mon.findall("nodes/node[@type='member']")),
        needed=parse_int(corosync.get("Quorum", "").partition(" ")[0]),  # "2 Activity blocked"
        mode=options.get("no-quorum-policy", "") if options is not None else "",
    )


def forecast_quorum(snapshot: PacemakerSnapshot, lost: Collection[str]) -> QuorumForecast:
    """Predict the quorum after these nodes fail at once. A quorum device is assumed to vote for the remaining nodes."""
    quorum = build_quorum(snapshot)
    members = _list_members(snapshot)
    remaining = {node_id for name, node_id in members.items() if name not in lost}
    if not quorum.needed:
        return QuorumForecast(quorum.quorate and bool(remaining), make_message("pcmk-quorum-unknown"))
    lost_votes = sum(_get_votes(snapshot, members[name]) for name in members.keys() & set(lost))
    left = quorum.votes - lost_votes if remaining else 0
    if left >= quorum.needed and quorum.quorate:
        return QuorumForecast(True, make_message("pcmk-quorum-kept", left=left, needed=quorum.needed), left)
    if quorum.quorate and 2 * left == quorum.expected and _find_tie_breaker(snapshot, members.values()) in remaining:
        return QuorumForecast(True, make_message("pcmk-quorum-tie"), left)
    message = make_message("pcmk-quorum-lost", left=left, needed=quorum.needed, policy=quorum.mode)
    return QuorumForecast(False, message, left)


def is_isolated(snapshot: PacemakerSnapshot) -> bool:
    """True if this node cannot speak for the cluster, because its partition has no quorum or no DC.

    Pacemaker accepts changes even then. They do not affect the other partition until the two merge, and then the CIB
    with more changes replaces the other one.
    """
    blocker = find_cluster_blocker(snapshot)
    return blocker is not None and blocker.code in ISOLATION_CODES


def _list_members(snapshot: PacemakerSnapshot) -> dict[str, int]:
    """Return the Corosync node ID of each online cluster node. Remote and guest nodes do not vote."""
    nodes = snapshot.mon.iterfind("nodes/node[@type='member'][@online='true']")
    return {node.get("name", ""): parse_int(node.get("id")) for node in nodes}


def _get_votes(snapshot: PacemakerSnapshot, node_id: int) -> int:
    for key, value in snapshot.corosync.items():
        if key.startswith("nodelist.node.") and key.endswith(".nodeid") and value == str(node_id):
            return parse_int(snapshot.corosync.get(key.removesuffix("nodeid") + "quorum_votes", "1"))
    return 1


def _find_tie_breaker(snapshot: PacemakerSnapshot, node_ids: Collection[int]) -> int | None:
    """Return the ID of the node whose half keeps quorum in an even split, or None without auto_tie_breaker."""
    if "AutoTieBreaker" not in snapshot.corosync.get("Flags", ""):
        return None
    choice = snapshot.corosync.get("quorum.auto_tie_breaker_node", "lowest")
    if choice in ("lowest", "highest"):
        return (min if choice == "lowest" else max)(node_ids, default=None)
    return next((node_id for node_id in map(parse_int, choice.split()) if node_id in node_ids), None)
