"""Parsing of `drbdsetup events2` and of the kernel log, as captured from DRBD 8.4.11 with drbd-utils 9.22."""

from __future__ import annotations

import pytest

from hbcore.drbd.kernel_log import find_split_brain
from hbcore.drbd.state import DOWN, parse_change, parse_state
from hbcore.drbd.tools import DrbdError
from hbcore.model.replication import DiskState, ReplicaState
from tests.support.paths import ROOT

DATA = ROOT / "tests/data/drbd"
GOOD, OUTDATED = DiskState.UP_TO_DATE, DiskState.OUTDATED


def load(name: str) -> str:
    return (DATA / "events2" / f"{name}.txt").read_text()


@pytest.mark.parametrize(
    ("name", "connection", "state"),
    [
        ("connected", "Connected", ReplicaState(GOOD, GOOD, connected=True)),
        ("primary", "Connected", ReplicaState(GOOD, GOOD, primary=True, connected=True)),
        ("connecting", "WFConnection", ReplicaState(GOOD)),
        ("outdated", "WFConnection", ReplicaState(OUTDATED)),
        ("promoting", "StandAlone", ReplicaState(GOOD)),
        ("suspended", "StandAlone", ReplicaState(GOOD, primary=True, suspended=True)),
        ("peer-outdated", "StandAlone", ReplicaState(GOOD, OUTDATED, primary=True)),
        ("sync-target", "SyncTarget", ReplicaState(DiskState.INCONSISTENT, GOOD, connected=True)),
        ("two-volumes", "StandAlone", ReplicaState(DiskState.DISKLESS, primary=True)),
    ],
)
def test_state_is_parsed(name: str, connection: str, state: ReplicaState) -> None:
    details = parse_state(load(name), "r0")
    assert (details.connection, details.state) == (connection, state)
    assert details.devices == (("/dev/drbd0", "/dev/drbd2") if name == "two-volumes" else ("/dev/drbd0",))
    assert details.resync_percent == (7.1 if name == "sync-target" else None)
    assert details.out_of_sync_bytes == (91300 << 10 if name == "sync-target" else 0)


def test_resource_without_objects_is_down() -> None:
    assert parse_state(load("down"), "r0") == DOWN


def test_handshake_is_not_a_connection() -> None:
    details = parse_state(load("connected").replace("Established", "Off"), "r0")
    assert not details.state.connected and details.connection == "WFReportParams"


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("exists -\n", ""),
        ("name:r0", "name:r1"),
        (" disk:UpToDate", " disk:Excellent"),
        ("replication:Established", "replication:Other"),
        ("role:Secondary suspended:no", "role:Unknown suspended:no"),
        (" suspended:no", ""),
        ("size:98304", "size:large"),
        ("exists resource", "warning\nexists resource"),
    ],
)
def test_unexpected_output_is_an_error(old: str, new: str) -> None:
    with pytest.raises(DrbdError, match="drbd-output-unexpected"):
        parse_state(load("connected").replace(old, new), "r0")


def test_second_peer_is_an_error() -> None:
    lines = load("connected").splitlines()
    with pytest.raises(DrbdError, match="drbd-several-peers"):
        parse_state("\n".join([lines[1].replace("id:0", "id:2"), *lines]), "r0")


def test_notifications_show_split_brain_and_reconnection_in_order() -> None:
    changes = filter(None, map(parse_change, load("stream").splitlines()))
    seen = ["split" if c.split_brain else c.connected for c in changes if c.split_brain or c.connected is not None]
    assert seen[:8] == [False, False, "split", "split", False, True, True, True]


def test_split_brain_lasts_until_replication_begins() -> None:
    split, resolved = ((DATA / f"kmsg-{name}.txt").read_bytes().splitlines() for name in ("split-brain", "resolved"))
    assert find_split_brain(split, ["/dev/drbd1", "/dev/drbd0"]) is True
    assert find_split_brain(resolved, ["/dev/drbd0"]) is False
    assert find_split_brain(split, ["/dev/drbd1"]) is None
    assert find_split_brain(split[-3:], ["/dev/drbd0"]) is None, "the record has been overwritten"
    assert find_split_brain([*split, b"6,300,1,-;block drbd0: attached to UUIDs"], ["/dev/drbd0"]) is True
    forged = b"14,300,1,-;block drbd0: conn( WFReportParams -> Connected )"  # written by a process
    assert find_split_brain([*split, forged], ["/dev/drbd0"]) is True
