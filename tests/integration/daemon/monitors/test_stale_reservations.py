"""Test the detection of a SCSI reservation that no fence device maintains."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.config.load import parse_draft
from hbcore.daemon.monitors import stale_reservations
from hbcore.daemon.monitors.stale_reservations import list_unfenced_disks, watch_reservations

SG_PERSIST = """#!/bin/sh
[ ! -e "$0.status" ] || exit "$(/bin/cat "$0.status")"
for disk; do :; done
if [ "$disk" = /dev/sdb ] && [ ! -e "$0.cleared" ]; then
    printf '  PR generation=0x2, Reservation follows:\\n    Key=0xb1\\n'
else
    echo '  PR generation=0x3, there is NO reservation held'
fi
"""
FILES = {
    "ha.cf": b"bcast eth0\nnode node1 node2\n",
    "haresources": b"node1 10.0.0.1 Filesystem::/dev/sdb::/a::ext4 Filesystem::/dev/sdc::/b::ext4\n",
}


@pytest.fixture
def sg_persist(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    program = tmp_path / "sg_persist"
    program.write_text(SG_PERSIST)
    program.chmod(0o755)
    monkeypatch.setattr(stale_reservations, "SEARCH_PATH", str(tmp_path))
    monkeypatch.setattr(stale_reservations, "RECHECK_INTERVAL_S", 0)
    return program


async def test_reservation_without_a_fence_device_is_reported_until_it_is_cleared(sg_persist: Path) -> None:
    watch = watch_reservations(list_unfenced_disks(parse_draft(FILES), "node2"))
    assert [await anext(watch), await anext(watch)] == [["/dev/sdb"]] * 2
    sg_persist.with_suffix(".cleared").touch()
    assert await anext(watch, None) is None


def test_reservation_is_expected_while_any_node_has_a_storage_fence_device() -> None:
    config = parse_draft({**FILES, "hbcore.yaml": b"schema: 1\nfencing: {node1: {agent: fence_scsi}}\n"})
    assert not list_unfenced_disks(config, "node2")


@pytest.mark.parametrize("status", [2, 6, 33, 52, 99], ids=["not-ready", "attention", "timeout", "absent", "transport"])
async def test_failed_query_neither_raises_nor_ends_the_alarm(sg_persist: Path, status: int) -> None:
    watch = watch_reservations(["/dev/sdb"])
    failure = sg_persist.with_suffix(".status")
    failure.write_text(str(status))
    assert await anext(watch) == []
    failure.unlink()
    assert await anext(watch) == ["/dev/sdb"]
    failure.write_text(str(status))
    assert await anext(watch) == ["/dev/sdb"]


@pytest.mark.parametrize("status", [5, 9, 72, 75])
async def test_disk_without_reservations_is_asked_only_once(sg_persist: Path, status: int) -> None:
    sg_persist.with_suffix(".status").write_text(str(status))
    assert await anext(watch_reservations(["/dev/sdb"]), None) is None
