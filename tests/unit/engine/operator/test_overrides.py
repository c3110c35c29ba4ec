"""`OverrideSet`: versioning, merging between nodes, the size limit, expiry and batching for heartbeats."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.operator import pins
from hbcore.engine.operator.overrides import MAX_STORED_OVERRIDES, OverrideSet
from hbcore.links.codec.fields import U63
from hbcore.model.heartbeat import MAX_OVERRIDES, MAX_REASON
from hbcore.model.override import (
    CleanupOverride,
    MaintenanceOverride,
    OffOverride,
    OffProof,
    OutdateOverride,
    Override,
    PinOverride,
    StandbyOverride,
    Tombstone,
)

UNPIN = Tombstone.of(PinOverride, "web")


def mode_override(version: int, *, standby: bool = True, by: str = "root", subject: str = "node1") -> Override:
    override = StandbyOverride(subject) if standby else Tombstone.of(StandbyOverride, subject)
    return replace(override, version=version, by=by)


def get_pinned_node(overrides: OverrideSet) -> str:
    pin = overrides.get(PinOverride, "web")
    return pin.node if pin is not None else ""


def test_put_assigns_the_next_version_and_truncates_long_fields() -> None:
    overrides = OverrideSet([mode_override(7)])
    overrides.put(PinOverride("web", "node2"), now_s=100)
    assert overrides.get(PinOverride, "web") == PinOverride("web", "node2", version=8, at_s=100)
    overrides.put(PinOverride("web", "node1", expires_s=200, by="b" * 99, reason="r" * 999), now_s=101)
    expected = PinOverride("web", "node1", version=11, at_s=101, expires_s=200, by="b" * 64, reason="r" * MAX_REASON)
    assert overrides.get(PinOverride, "web") == expected
    overrides.put(PinOverride("web", "node1"), now_s=102)
    assert overrides.max_version == 14, "repeating an override renews it"


def test_clearing_an_unset_override_changes_nothing() -> None:
    overrides = OverrideSet()
    overrides.put(UNPIN, now_s=100)
    assert not overrides.all()
    overrides.put(PinOverride("web", "node1"), now_s=100)
    overrides.put(UNPIN, now_s=101)
    overrides.put(UNPIN, now_s=102)
    assert overrides.get_entry(PinOverride, "web") == replace(UNPIN, version=4, at_s=101)
    assert overrides.get(PinOverride, "web") is overrides.get(PinOverride, "mail") is None


@pytest.mark.parametrize(
    ("loser", "winner"),
    [
        (UNPIN, PinOverride("web", "node1")),
        (PinOverride("web", "node1", by="bob"), PinOverride("web", "node2", by="ann")),
        (CleanupOverride("web"), CleanupOverride("web", confirms_stop=True)),
        (MaintenanceOverride("web", "node2", ending=True), MaintenanceOverride("web", "node1")),
        (OffOverride("node1", 8, OffProof.DEVICE), OffOverride("node1", 7, OffProof.DEPARTURE)),
        (OutdateOverride("r0", "ff", "node2"), OutdateOverride("r0", "00", "node1", done=True)),
    ],
)
def test_tie_between_equal_versions_has_the_same_winner_in_either_order(loser: Override, winner: Override) -> None:
    for first, second in ((loser, winner), (winner, loser)):
        overrides = OverrideSet([first])
        overrides.merge([second])
        assert overrides.all() == (winner,)
    assert OverrideSet([loser]).digest() != OverrideSet([winner]).digest()


def test_merge_keeps_the_higher_version_and_breaks_ties_consistently() -> None:
    overrides = OverrideSet([mode_override(5)])
    before = overrides.digest()
    assert not overrides.merge(
        [mode_override(4, standby=False), mode_override(5), mode_override(5, standby=False)]
    ) and overrides.all() == (mode_override(5),)
    assert overrides.digest() == before
    assert overrides.merge([mode_override(4, standby=False), mode_override(6, standby=False)]) and overrides.all() == (
        mode_override(6, standby=False),
    )
    assert overrides.digest() != before
    first, second = OverrideSet([mode_override(7, by="ann")]), OverrideSet([mode_override(7, by="bob")])
    batches = first.select_batch(0), second.select_batch(0)
    assert first.merge(batches[1]) and not second.merge(batches[0])
    assert first.all() == second.all() == (mode_override(7, by="bob"),)


@pytest.mark.parametrize("now_s", [0, 1_800_000_000])
def test_command_replaces_the_highest_version_that_a_forger_can_plant(now_s: int) -> None:
    local, peer = OverrideSet(), OverrideSet()
    for bit in reversed(range(63)):
        forged = mode_override(local.max_version | 1 << bit)
        local.receive([forged], now_s)
        peer.receive([forged], now_s)
    local.put(Tombstone.of(StandbyOverride, "node1"), now_s)
    assert peer.receive(local.all(), now_s + 1) and peer.get(StandbyOverride, "node1") is None
    assert peer.max_version <= U63


def test_full_set_rejects_new_subjects_but_accepts_updates() -> None:
    overrides = OverrideSet()
    assert overrides.merge([mode_override(1, subject=f"n{n}") for n in range(MAX_STORED_OVERRIDES + 1)])
    assert (
        len(overrides.all()) == MAX_STORED_OVERRIDES
        and overrides.get(StandbyOverride, f"n{MAX_STORED_OVERRIDES}") is None
    )
    assert not overrides.merge([mode_override(1, subject="another")])
    assert overrides.merge([mode_override(2, subject="another"), mode_override(2, subject="n0")])
    assert (
        overrides.get(StandbyOverride, "n0") == mode_override(2, subject="n0")
        and len(overrides.all()) == MAX_STORED_OVERRIDES
    )


def test_expired_override_is_cleared_with_a_newer_version() -> None:
    overrides = OverrideSet([mode_override(3)])
    overrides.put(PinOverride("web", "node2", expires_s=200), now_s=100)
    overrides.expire(199, "node1")
    assert get_pinned_node(overrides) == "node2"
    overrides.expire(200, "node1")
    assert overrides.get_entry(PinOverride, "web") == replace(UNPIN, version=5, at_s=200, by_node="node1")
    overrides.expire(201, "node1")
    assert overrides.max_version == 5 and overrides.get(StandbyOverride, "node1"), (
        "an override without an expiry time stays"
    )


@pytest.mark.parametrize("is_canceled", [False, True])
def test_expiry_and_cancellation_never_outrank_a_newer_pin(is_canceled: bool) -> None:
    stale = OverrideSet()
    pin = PinOverride("web", "node3", expires_s=200)
    pins.set_pin(stale, pin, 100)
    pins.complete_move(stale, replace(pin, version=stale.max_version), 100)
    if is_canceled:
        pins.set_pin(stale, PinOverride("web", "node2"), 110)
    current = OverrideSet(stale.all())
    pins.set_pin(current, PinOverride("web", "node1"), 120)
    stale.merge([mode_override(50)])
    if is_canceled:
        pins.cancel_move(stale, "web", now_s=130, by_node="node2")
        assert get_pinned_node(stale) == "node3"
        current.merge(stale.all())
    stale.expire(200, "node2")
    assert get_pinned_node(stale) == ""
    current.merge(stale.all())
    assert get_pinned_node(current) == "node1"


def test_large_set_is_sent_in_rotating_batches_that_cover_every_override() -> None:
    entries = [mode_override(1, subject=f"n{n}") for n in range(MAX_OVERRIDES)]
    assert OverrideSet(entries).select_batch(7) == OverrideSet(entries).all()
    overrides = OverrideSet([*entries, *(mode_override(1, subject=f"m{n}") for n in range(5))])
    batches = [overrides.select_batch(turn) for turn in range(21)]
    assert {len(batch) for batch in batches} == {MAX_OVERRIDES} and batches[0] != batches[1]
    assert {override for batch in batches[:2] for override in batch} == set(overrides.all())
