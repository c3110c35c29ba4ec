"""The two-node decision table (docs/design/two-nodes.md#table).

Each row has an input that selects it, the rows are in the documented order, and Hypothesis checks safety properties for
arbitrary inputs.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from hbcore.engine.policy.two_node_table import (
    NON_OWNER_ROWS,
    OWNER_ROWS,
    DecisionInputs,
    PeerState,
    TableAction,
    VipStatus,
    select_row,
)
from hbcore.model.heartbeat import Connectivity

HEALTHY = DecisionInputs(
    peer=PeerState.TWO_WAY,
    connectivity=Connectivity.OK,
    vip=VipStatus.FREE,
    peer_host_alive=False,
    exclusive=False,
    connectivity_stable=True,
)
PEER_LOST = replace(HEALTHY, peer=PeerState.LOST)
ONE_WAY = replace(HEALTHY, peer=PeerState.ONE_WAY, one_way_for_deadtime=True)

OWNER_CASES = [
    ("O1", TableAction.KEEP, HEALTHY),
    ("O1", TableAction.KEEP, replace(HEALTHY, connectivity=Connectivity.FAILED)),
    ("O1", TableAction.KEEP, replace(HEALTHY, peer_holds=True)),
    ("O2", TableAction.YIELD, replace(HEALTHY, peer_holds=True, peer_outranks=True)),
    ("O2", TableAction.YIELD, replace(ONE_WAY, peer_holds=True, peer_outranks=True)),
    (
        "O3",
        TableAction.HAND_OVER,
        replace(HEALTHY, connectivity=Connectivity.FAILED, peer_only_ping_replies=2, peer_ready=True),
    ),
    (
        "O1",
        TableAction.KEEP,
        replace(HEALTHY, connectivity=Connectivity.FAILED, peer_only_ping_replies=1, peer_ready=True),
    ),
    ("O1", TableAction.KEEP, replace(HEALTHY, connectivity=Connectivity.FAILED, peer_only_ping_replies=2)),
    ("O4", TableAction.KEEP, PEER_LOST),
    ("O4", TableAction.KEEP, replace(ONE_WAY, connectivity=Connectivity.FAILED, peer_host_reachable=True)),
    ("O4", TableAction.KEEP, replace(PEER_LOST, connectivity=Connectivity.NONE)),
    ("O5", TableAction.RELEASE, replace(ONE_WAY, peer_claims=True)),
    ("O5", TableAction.RELEASE, replace(ONE_WAY, peer_claims=True, peer_knows_epoch=True, one_way_for_deadtime=False)),
    ("O4", TableAction.KEEP, replace(ONE_WAY, peer_claims=True, one_way_for_deadtime=False)),
    ("O6", TableAction.AWAIT_LEASE_EXPIRY, replace(PEER_LOST, connectivity=Connectivity.FAILED)),
    ("O6", TableAction.AWAIT_LEASE_EXPIRY, replace(ONE_WAY, connectivity=Connectivity.FAILED)),
    ("O6", TableAction.AWAIT_LEASE_EXPIRY, replace(PEER_LOST, connectivity=Connectivity.SUSPENDED)),
    (
        "O7",
        TableAction.KEEP_WITH_ALARM,
        replace(PEER_LOST, connectivity=Connectivity.FAILED, peer_loss_settled=True, neighbour_reachable=True),
    ),
    ("O7", TableAction.ISOLATED, replace(PEER_LOST, connectivity=Connectivity.FAILED, peer_loss_settled=True)),
    ("O7", TableAction.ISOLATED, replace(PEER_LOST, peer=PeerState.LEFT, connectivity=Connectivity.FAILED)),
    ("O8", TableAction.KEEP, replace(PEER_LOST, connectivity=Connectivity.SUSPENDED, neighbour_reachable=True)),
]

NON_OWNER_CASES = [
    ("S1", TableAction.WAIT, HEALTHY),
    ("S1", TableAction.START, replace(HEALTHY, has_ownership=True)),
    ("S2", TableAction.START, replace(HEALTHY, peer_released=True)),
    ("S2", TableAction.START, replace(PEER_LOST, peer=PeerState.LEFT, peer_released=True)),
    ("S3", TableAction.CLAIM, ONE_WAY),
    ("S3", TableAction.WAIT, replace(ONE_WAY, peer_holds=True)),
    ("S3", TableAction.WAIT, replace(ONE_WAY, peer_claims=True)),
    ("S3", TableAction.WAIT, replace(ONE_WAY, one_way_for_deadtime=False)),
    ("S3", TableAction.WAIT, replace(ONE_WAY, vip=VipStatus.PEER)),
    ("S3", TableAction.WAIT, replace(ONE_WAY, connectivity_stable=False)),
    ("S3", TableAction.WAIT, replace(ONE_WAY, exclusive=True, peer_host_alive=True)),
    ("S3", TableAction.WAIT, replace(ONE_WAY, peer=PeerState.NEVER_SEEN)),
    ("S4", TableAction.WITHHOLD, replace(PEER_LOST, connectivity=Connectivity.FAILED)),
    ("S4", TableAction.WITHHOLD, replace(PEER_LOST, connectivity_stable=False)),
    ("S5", TableAction.CLAIM, PEER_LOST),
    (
        "S5",
        TableAction.CLAIM,
        replace(PEER_LOST, connectivity=Connectivity.SUSPENDED, connectivity_stable=False, neighbour_reachable=True),
    ),
    ("S4", TableAction.WITHHOLD, replace(PEER_LOST, connectivity=Connectivity.SUSPENDED)),
    ("S5", TableAction.CLAIM, replace(PEER_LOST, peer_host_alive=True)),
    ("S5", TableAction.CLAIM, replace(PEER_LOST, exclusive=True)),
    ("S6", TableAction.VETO, replace(PEER_LOST, vip=VipStatus.PEER)),
    ("S6", TableAction.VETO, replace(PEER_LOST, vip=VipStatus.PEER, connectivity=Connectivity.FAILED)),
    ("S7", TableAction.BLOCK, replace(PEER_LOST, exclusive=True, peer_host_alive=True)),
    ("S7", TableAction.BLOCK, replace(PEER_LOST, vip=VipStatus.NONE, peer_host_alive=True)),
    ("S8", TableAction.CLAIM, replace(PEER_LOST, vip=VipStatus.NONE)),
    ("S9", TableAction.CONFLICT, replace(PEER_LOST, vip=VipStatus.FOREIGN)),
    ("S0", TableAction.WAIT, replace(PEER_LOST, vip=VipStatus.UNKNOWN)),
    ("S0", TableAction.WAIT, replace(PEER_LOST, peer_host_alive=None)),
    ("F1", TableAction.CLAIM, replace(PEER_LOST, fenced=True, vip=VipStatus.UNKNOWN, connectivity=Connectivity.FAILED)),
    ("F1", TableAction.CLAIM, replace(PEER_LOST, fenced=True, vip=VipStatus.PEER, peer_mac_known=False)),
    ("S6", TableAction.VETO, replace(PEER_LOST, fenced=True, vip=VipStatus.PEER)),
    ("S7", TableAction.BLOCK, replace(PEER_LOST, fenced=True, exclusive=True, peer_host_alive=True)),
    ("S7", TableAction.BLOCK, replace(PEER_LOST, fenced=True, vip=VipStatus.NONE, peer_host_alive=True)),
    ("F1", TableAction.CLAIM, replace(PEER_LOST, fenced=True, peer_host_alive=True)),
    ("F2", TableAction.FENCE, replace(PEER_LOST, exclusive=True, needs_fencing=True, peer_host_alive=True)),
]


@pytest.mark.rule("O1", "O3", "O4", "O5", "O6", "O8")
@pytest.mark.parametrize(("name", "act", "inputs"), OWNER_CASES)
def test_owner_inputs_select_the_expected_row(name: str, act: TableAction, inputs: DecisionInputs) -> None:
    row = select_row(True, inputs)
    assert (row.name, row.action) == (name, act)


@pytest.mark.rule("F1", "F2", "S0", "S1", "S2", "S3", "S4", "S7", "S8", "S9")
@pytest.mark.parametrize(("name", "act", "inputs"), NON_OWNER_CASES)
def test_non_owner_inputs_select_the_expected_row(name: str, act: TableAction, inputs: DecisionInputs) -> None:
    row = select_row(False, inputs)
    assert (row.name, row.action) == (name, act)


def test_every_row_is_reached_by_a_case() -> None:
    assert {row.name for row in OWNER_ROWS} == {name for name, _, _ in OWNER_CASES}
    assert {row.name for row in NON_OWNER_ROWS} == {name for name, _, _ in NON_OWNER_CASES}


def test_only_rows_that_claim_have_no_obstacle() -> None:
    """A node that does not claim the group must be able to say why."""
    for row in NON_OWNER_ROWS:
        assert (not row.obstacle) is (row.action is TableAction.CLAIM), row.name


def test_rows_are_in_the_documented_order() -> None:
    def row_names(rows: tuple[object, ...]) -> list[str]:
        return list(dict.fromkeys(getattr(row, "name", "") for row in rows))

    assert row_names(OWNER_ROWS) == ["O2", "O5", "O3", "O1", "O7", "O8", "O4", "O6"]
    assert [n for n in row_names(NON_OWNER_ROWS) if n not in ("F1", "S0")] == [
        "S2",
        "S1",
        "S3",
        "F2",
        "S6",
        "S4",
        "S9",
        "S7",
        "S8",
        "S5",
    ]


ANY_INPUTS = st.builds(
    DecisionInputs,
    peer=st.sampled_from(PeerState),
    connectivity=st.sampled_from(Connectivity),
    vip=st.sampled_from(VipStatus),
    peer_host_alive=st.sampled_from([True, False, None]),
    exclusive=st.booleans(),
    has_ownership=st.booleans(),
    peer_released=st.booleans(),
    connectivity_stable=st.booleans(),
    peer_holds=st.booleans(),
    peer_claims=st.booleans(),
    peer_outranks=st.booleans(),
    peer_only_ping_replies=st.integers(0, 3),
    peer_ready=st.booleans(),
    peer_host_reachable=st.booleans(),
    neighbour_reachable=st.booleans(),
    peer_loss_settled=st.booleans(),
    one_way_for_deadtime=st.booleans(),
    fenced=st.booleans(),
)


@given(ANY_INPUTS)
def test_unfenced_claim_requires_connectivity_and_negative_probe_results(i: DecisionInputs) -> None:
    if select_row(False, i).action is TableAction.CLAIM and not i.fenced:
        assert i.peer in (PeerState.LOST, PeerState.ONE_WAY)
        assert i.vip in (VipStatus.FREE, VipStatus.NONE) and i.peer_host_alive is not None
        assert (i.connectivity is Connectivity.SUSPENDED and i.neighbour_reachable) or (
            i.connectivity_ok and i.connectivity_stable
        )
        assert not i.exclusive or i.peer_host_alive is False, (
            "an exclusive group must not start while the peer's host answers"
        )
        assert not (i.peer is PeerState.ONE_WAY and (i.peer_holds or i.peer_claims))


@given(ANY_INPUTS)
def test_owner_in_two_way_contact_keeps_or_hands_over_unless_outranked(i: DecisionInputs) -> None:
    if i.peer is PeerState.TWO_WAY and not (i.peer_holds and i.peer_outranks):
        assert select_row(True, i).action in (TableAction.KEEP, TableAction.HAND_OVER)


@given(ANY_INPUTS)
def test_every_input_has_a_row(i: DecisionInputs) -> None:
    assert select_row(True, i) in OWNER_ROWS and select_row(False, i) in NON_OWNER_ROWS
