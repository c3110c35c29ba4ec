"""`OverrideSet`: versioning, merging between nodes, the size limit, expiry and batching for heartbeats."""

from __future__ import annotations

import pytest

from hbcore.engine.operator import pins
from hbcore.engine.operator.overrides import MAX_STORED_OVERRIDES, OverrideSet
from hbcore.links.codec.fields import U63
from hbcore.model.heartbeat import MAX_OVERRIDES, MAX_REASON
from hbcore.model.override import Override


def mode_override(version: int, value: str = "standby", by: str = "root", *, subject: str = "node1") -> Override:
    return Override("mode", subject, value, version, 0, 0, by, "")


def test_put_assigns_the_next_version_and_truncates_long_fields() -> None:
    overrides = OverrideSet([mode_override(7)])
    assert overrides.put("pin", "web", "node2", now_s=100)
    assert overrides.get("pin", "web") == Override("pin", "web", "node2", 8, 100, 0, "", "")
    assert overrides.put("pin", "web", "node1", now_s=101, by="b" * 99, reason="r" * 999, expires_s=200)
    assert overrides.get("pin", "web") == Override("pin", "web", "node1", 11, 101, 200, "b" * 64, "r" * MAX_REASON)
    assert overrides.put("pin", "web", "node1", now_s=102), "repeating an override renews it"
    assert overrides.max_version == 14


def test_clearing_an_unset_override_changes_nothing() -> None:
    overrides = OverrideSet()
    assert not overrides.put("pin", "web", "", now_s=100) and overrides.all() == ()
    assert overrides.put("pin", "web", "node1", now_s=100) and overrides.put("pin", "web", "", now_s=101)
    assert not overrides.put("pin", "web", "", now_s=102) and overrides.max_version == 4
    assert overrides.value("pin", "web") == overrides.value("pin", "mail") == ""


def test_merge_keeps_the_higher_version_and_breaks_ties_consistently() -> None:
    overrides = OverrideSet([mode_override(5)])
    before = overrides.digest()
    assert not overrides.merge([mode_override(4, ""), mode_override(5), mode_override(5, "")]) and overrides.all() == (
        mode_override(5),
    )
    assert overrides.digest() == before
    assert overrides.merge([mode_override(4, ""), mode_override(6, "")]) and overrides.all() == (mode_override(6, ""),)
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
    local.put("mode", "node1", "online", now_s=now_s)
    assert peer.receive(local.all(), now_s + 1) and peer.value("mode", "node1") == "online"
    assert peer.max_version <= U63


def test_full_set_rejects_new_subjects_but_accepts_updates() -> None:
    overrides = OverrideSet()
    assert overrides.merge([mode_override(1, subject=f"n{n}") for n in range(MAX_STORED_OVERRIDES + 1)])
    assert len(overrides.all()) == MAX_STORED_OVERRIDES and overrides.get("mode", f"n{MAX_STORED_OVERRIDES}") is None
    assert not overrides.merge([mode_override(1, subject="another")])
    assert overrides.merge([mode_override(2, subject="another"), mode_override(2, subject="n0")])
    assert (
        overrides.get("mode", "n0") == mode_override(2, subject="n0") and len(overrides.all()) == MAX_STORED_OVERRIDES
    )


def test_expired_override_is_cleared_with_a_newer_version() -> None:
    overrides = OverrideSet([mode_override(3)])
    overrides.put("pin", "web", "node2", now_s=100, expires_s=200)
    overrides.expire(199, "node1")
    assert overrides.value("pin", "web") == "node2"
    overrides.expire(200, "node1")
    assert overrides.get("pin", "web") == Override("pin", "web", "", 5, 200, 0, "node1", "")
    overrides.expire(201, "node1")
    assert overrides.max_version == 5 and overrides.value("mode", "node1") == "standby", (
        "an override without an expiry time stays"
    )


@pytest.mark.parametrize("is_canceled", [False, True])
def test_expiry_and_cancellation_never_outrank_a_newer_pin(is_canceled: bool) -> None:
    stale = OverrideSet()
    pins.set_pin(stale, "web", "node3", now_s=100, by="root", expires_s=200)
    pins.complete_move(stale, stale.all()[0], 100)
    if is_canceled:
        pins.set_pin(stale, "web", "node2", now_s=110, by="root")
    current = OverrideSet(stale.all())
    pins.set_pin(current, "web", "node1", now_s=120, by="root")
    stale.merge([mode_override(50)])
    if is_canceled:
        pins.cancel_move(stale, "web", now_s=130, by="node2")
        assert stale.value("pin", "web") == "node3"
        current.merge(stale.all())
    stale.expire(200, "node2")
    assert stale.value("pin", "web") == ""
    current.merge(stale.all())
    assert current.value("pin", "web") == "node1"


def test_large_set_is_sent_in_rotating_batches_that_cover_every_override() -> None:
    entries = [mode_override(1, subject=f"n{n}") for n in range(MAX_OVERRIDES)]
    assert OverrideSet(entries).select_batch(7) == OverrideSet(entries).all()
    overrides = OverrideSet([*entries, *(mode_override(1, subject=f"m{n}") for n in range(5))])
    batches = [overrides.select_batch(turn) for turn in range(21)]
    assert {len(batch) for batch in batches} == {MAX_OVERRIDES} and batches[0] != batches[1]
    assert {override for batch in batches[:2] for override in batch} == set(overrides.all())
