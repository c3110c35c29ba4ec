"""The decision table of two-node mode (docs/design/two-nodes.md#table).

The table maps what a node knows about one group to an action. The first matching row decides, so the order of the rows
matters. The module is pure: the caller has already checked the freshness of every input, and `two_node` executes the
action. An unknown input is never treated as free, off or stopped.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum

from msgspec import Struct

from hbcore.engine.groups.blockers import Obstacle
from hbcore.model.heartbeat import Connectivity


class PeerState(StrEnum):
    """The state of heartbeat contact with a peer (docs/design/heartbeats.md#contact)."""

    TWO_WAY = "two-way"  # heard, and echoes a heartbeat that this node sent within the lease time
    ONE_WAY = "one-way"  # heard, but without such an echo
    LOST = "lost"  # silent for the deadtime
    LEFT = "left"  # announced that it has stopped everything
    NEVER_SEEN = "never"  # not heard since this node started, and initdead has not passed


class VipStatus(StrEnum):
    """The kind of host that answers ARP or Neighbor Discovery probes for the group's virtual IP addresses."""

    FREE = "free"
    PEER = "peer"
    FOREIGN = "foreign"  # a host outside the cluster
    NONE = "none"  # the group has no address
    UNKNOWN = "unknown"  # no probe round has completed recently


class TableAction(StrEnum):
    """The action that a row prescribes. The actions up to ISOLATED apply to the owner, the rest to a non-owner."""

    KEEP = "keep"
    KEEP_WITH_ALARM = "keep-with-alarm"
    YIELD = "yield"  # remove the addresses and stop: the peer holds the group and outranks this node
    RELEASE = "release"  # remove the addresses, stop and release
    HAND_OVER = "hand-over"  # stop in the normal order, then release to the peer
    AWAIT_LEASE_EXPIRY = "await-lease-expiry"  # nothing renews the lease; pulse reports when it expires
    ISOLATED = "isolated"  # stop a non-exclusive group at once, an exclusive one after the grace period
    START = "start"  # needs no handler: ownership_transfer.apply_peer_report acquires ownership
    CLAIM = "claim"  # take over
    CONFLICT = "conflict"  # a foreign host answers: probe three times over 3 s, then S5 or S7 with an alarm
    VETO = "veto"  # no takeover: the peer still answers for the address
    WITHHOLD = "withhold"  # no takeover: this node lacks stable connectivity
    BLOCK = "block"  # no takeover without an operator: the group may still run on the peer
    FENCE = "fence"  # the peer must be fenced first (hbcore.engine.policy.fencing)
    WAIT = "wait"


class DecisionInputs(Struct, frozen=True):
    """The inputs of the table: this node's current view of one group and of its peer.

    Attributes:
        peer: The state of heartbeat contact with the peer.
        connectivity: The result of this node's connectivity check on the group's network.
        vip: The kind of host that answers for the group's addresses.
        peer_host_alive: The peer's own address answered a probe within the deadtime, or cannot be probed. None if
            there is no recent probe.
        exclusive: The group is exclusive.
        has_ownership: Ownership is assigned to this node, though it may be unconfirmed.
        peer_released: The peer has made a valid release to this node, or has just left.
        connectivity_stable: The connectivity check has succeeded without interruption for one deadtime.
        peer_holds: The peer reports that it holds the group.
        peer_claims: The peer reports that it is claiming the group.
        peer_knows_epoch: The peer's report has at least this node's epoch. If not, the peer's claim may predate this
            node's ownership.
        peer_outranks: The peer has the better claim if both hold the group (`exclusion.is_outranked_by`).
        peer_only_ping_replies: The number of consecutive ping replies that the peer received more than one deadtime
            after this node's last reply.
        peer_ready: The peer reports that it can start the group.
        peer_host_reachable: The peer's own address answered a probe within the lease time.
        neighbour_reachable: Some host on the group's network has answered recently.
        peer_loss_settled: The peer is lost, and has been silent for a deadtime plus the claim time plus two heartbeat
            intervals, at which point this node had connectivity. Or it is confirmed off.
        one_way_for_deadtime: There has been no two-way contact for one deadtime.
        fenced: The peer is lost, and a fencing device or the operator has confirmed that it is off.
        needs_fencing: The group is exclusive or ARP replies are untrusted, and the peer is lost and can be fenced.
            It is then never presumed dead.
        peer_mac_known: A MAC address of the peer is known, so a probe reply can be attributed to it.
        in_hold_off: This node has released the group, and the peer may still take it
            (`ownership_transfer.begin_hold_off`).
    """

    peer: PeerState
    connectivity: Connectivity
    vip: VipStatus
    peer_host_alive: bool | None
    exclusive: bool
    has_ownership: bool = False
    peer_released: bool = False
    connectivity_stable: bool = False
    peer_holds: bool = False
    peer_claims: bool = False
    peer_knows_epoch: bool = False
    peer_outranks: bool = False
    peer_only_ping_replies: int = 0
    peer_ready: bool = False
    peer_host_reachable: bool = False
    neighbour_reachable: bool = False
    peer_loss_settled: bool = False
    one_way_for_deadtime: bool = False
    fenced: bool = False
    needs_fencing: bool = False
    peer_mac_known: bool = True
    in_hold_off: bool = False

    @property
    def peer_heard(self) -> bool:
        return self.peer in (PeerState.TWO_WAY, PeerState.ONE_WAY)

    @property
    def connectivity_ok(self) -> bool:
        """True if the check succeeds, or if there is no ping target and thus no veto (protection gap H3)."""
        return self.connectivity in (Connectivity.OK, Connectivity.NONE)


class DecisionRow(Struct, frozen=True):
    """One row of the table. `name` is its label in docs/design/two-nodes.md#table; a label can cover several rows.

    `obstacle` is the reason why the row does not let a non-owner claim the group, or the owner start it.
    """

    name: str
    condition: Callable[[DecisionInputs], bool]
    action: TableAction
    obstacle: str = ""


OWNER_ROWS: tuple[DecisionRow, ...] = (
    DecisionRow("O2", lambda i: i.peer_heard and i.peer_holds and i.peer_outranks, TableAction.YIELD),
    DecisionRow(
        "O5",
        lambda i: i.peer is PeerState.ONE_WAY and i.peer_claims and (i.peer_knows_epoch or i.one_way_for_deadtime),
        TableAction.RELEASE,
    ),
    DecisionRow(
        "O3",
        lambda i: (
            i.peer is PeerState.TWO_WAY
            and i.connectivity is Connectivity.FAILED
            and i.peer_only_ping_replies >= 2
            and i.peer_ready
        ),
        TableAction.HAND_OVER,
    ),
    DecisionRow("O1", lambda i: i.peer is PeerState.TWO_WAY, TableAction.KEEP),
    DecisionRow(
        "O7",
        lambda i: (
            (i.peer_loss_settled or i.peer is PeerState.LEFT)
            and i.connectivity is Connectivity.FAILED
            and i.neighbour_reachable
        ),
        TableAction.KEEP_WITH_ALARM,
    ),
    DecisionRow(
        "O7",
        lambda i: is_alone(i) and i.connectivity is Connectivity.FAILED,
        TableAction.ISOLATED,
        Obstacle.PING_TARGET_LOST,
    ),
    DecisionRow("O8", lambda i: i.connectivity is Connectivity.SUSPENDED and i.neighbour_reachable, TableAction.KEEP),
    DecisionRow("O4", lambda i: i.connectivity_ok or i.peer_host_reachable, TableAction.KEEP),
    DecisionRow("O6", lambda i: True, TableAction.AWAIT_LEASE_EXPIRY, Obstacle.PING_TARGET_LOST),
)


def may_still_run_on_peer(inputs: DecisionInputs) -> bool:
    """True if the peer's host is alive and an address probe cannot show that the group has stopped there."""
    return (inputs.exclusive or inputs.vip is VipStatus.NONE) and inputs.peer_host_alive is True


NON_OWNER_ROWS: tuple[DecisionRow, ...] = (
    DecisionRow("S2", lambda i: i.peer_released, TableAction.START, Obstacle.OWNERSHIP_UNVERIFIED),
    DecisionRow(
        "S1",
        lambda i: i.peer is PeerState.TWO_WAY and i.has_ownership,
        TableAction.START,
        Obstacle.OWNERSHIP_UNVERIFIED,
    ),
    DecisionRow("S1", lambda i: i.peer is PeerState.TWO_WAY, TableAction.WAIT, Obstacle.LEFT_TO_PEER),
    DecisionRow("S2", lambda i: i.in_hold_off, TableAction.WAIT, Obstacle.LEFT_TO_PEER),
    DecisionRow(
        "S3",
        lambda i: (
            i.peer is PeerState.ONE_WAY
            and i.one_way_for_deadtime
            and not i.peer_holds
            and not i.peer_claims
            and can_claim(i)
        ),
        TableAction.CLAIM,
    ),
    DecisionRow("S3", lambda i: i.peer is PeerState.NEVER_SEEN, TableAction.WAIT, Obstacle.INITDEAD),
    DecisionRow("S3", lambda i: i.peer is PeerState.ONE_WAY, TableAction.WAIT, Obstacle.ONE_WAY),
    DecisionRow("S3", lambda i: i.peer is not PeerState.LOST, TableAction.WAIT, Obstacle.OWNERSHIP_UNVERIFIED),
    DecisionRow(
        "F1",
        lambda i: i.fenced and not (i.vip is VipStatus.PEER and i.peer_mac_known) and not may_still_run_on_peer(i),
        TableAction.CLAIM,
    ),
    DecisionRow(
        "F2",
        lambda i: i.needs_fencing and not i.fenced and has_stable_connectivity(i),
        TableAction.FENCE,
        Obstacle.NEEDS_PROOF,
    ),
    DecisionRow("S6", lambda i: i.vip is VipStatus.PEER, TableAction.VETO, Obstacle.ADDRESS_ANSWERS),
    DecisionRow("S4", lambda i: i.connectivity is Connectivity.FAILED, TableAction.WITHHOLD, Obstacle.PING_TARGET_LOST),
    DecisionRow("S4", lambda i: not has_stable_connectivity(i), TableAction.WITHHOLD, Obstacle.PING_TARGET_UNSTABLE),
    DecisionRow("S9", lambda i: i.vip is VipStatus.FOREIGN, TableAction.CONFLICT, Obstacle.ADDRESS_FOREIGN),
    DecisionRow(
        "S0",
        lambda i: i.vip is VipStatus.UNKNOWN or i.peer_host_alive is None,
        TableAction.WAIT,
        Obstacle.PROBING_ADDRESS,
    ),
    DecisionRow("S7", may_still_run_on_peer, TableAction.BLOCK, Obstacle.HOST_ANSWERS),
    DecisionRow("S8", lambda i: i.vip is VipStatus.NONE, TableAction.CLAIM),
    DecisionRow("S5", lambda i: True, TableAction.CLAIM),
)


def is_alone(inputs: DecisionInputs) -> bool:
    """True if the peer cannot be taking over, because it has left or has been lost for too long (row O7)."""
    return inputs.peer_loss_settled or inputs.peer is PeerState.LEFT


def has_stable_connectivity(inputs: DecisionInputs) -> bool:
    """True if this node's network is reliable enough for a takeover (rows S4 and S5).

    The connectivity check must have succeeded for a deadtime. If it is suspended because its target answers neither
    node, a reply from any neighbor counts instead.
    """
    return (inputs.connectivity is Connectivity.SUSPENDED and inputs.neighbour_reachable) or (
        inputs.connectivity_ok and inputs.connectivity_stable
    )


def can_claim(inputs: DecisionInputs) -> bool:
    """True if the network is stable and probes show that the group is not running on the peer (rows S5 and S3).

    This requires that no host answers for the group's addresses. For a group that is exclusive or has no address, the
    peer's host must be silent too.
    """
    return (
        has_stable_connectivity(inputs)
        and inputs.peer_host_alive is not None
        and (inputs.vip is VipStatus.FREE or inputs.vip is VipStatus.NONE)
        and (inputs.peer_host_alive is False or (not inputs.exclusive and inputs.vip is VipStatus.FREE))
    )


def select_row(is_owner: bool, inputs: DecisionInputs) -> DecisionRow:
    """Return the first matching row of the decision table for an owner or a non-owner. One always matches."""
    return next(row for row in (OWNER_ROWS if is_owner else NON_OWNER_ROWS) if row.condition(inputs))
