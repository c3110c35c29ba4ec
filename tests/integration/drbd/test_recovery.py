"""Revoke `--discard-my-data`, with stand-ins for the tools that keep the flag as each version of DRBD does."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.drbd import recovery, state
from hbcore.drbd.tools import DrbdError
from tests.support.drbd_stand_in import StandInDrbd

STANDALONE = "become outdated; /bin/sed -i 's/connection:[A-Za-z]*/connection:StandAlone/' state"


@pytest.fixture
def drbd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[StandInDrbd]:
    """DRBD 9, in which only the removal of the connection clears the flag."""
    drbd = StandInDrbd(tmp_path, monkeypatch)
    (tmp_path / "version").write_text("9.2.14\n")
    connect = "case $* in *--discard-my-data*) : >armed ;; esac; become connecting"
    drbd.on(connect=connect, disconnect=STANDALONE, adjust="become connecting")
    drbd.on(**{"del-peer": "/bin/rm armed"})
    yield drbd
    drbd.close()


@pytest.mark.parametrize("version", ["8.4.11", "9.2.14", None])
async def test_disarmed_resource_is_standalone_and_discards_nothing(drbd: StandInDrbd, version: str | None) -> None:
    if version is None:
        (drbd.directory / "version").unlink()
    elif version.startswith("8."):
        (drbd.directory / "version").write_text(f"{version}\n")
        drbd.on(disconnect=f"/bin/rm -f armed; {STANDALONE}", **{"del-peer": "exit 1"})
    await recovery.arm_discard("r0")
    assert (drbd.directory / "armed").exists()
    await recovery.disarm_discard("r0")
    assert not (drbd.directory / "armed").exists()
    assert (await state.read_state("r0")).is_standalone


async def test_discard_that_cannot_be_revoked_is_an_error(drbd: StandInDrbd) -> None:
    await recovery.arm_discard("r0")
    drbd.on(**{"del-peer": "exit 10"})
    with pytest.raises(DrbdError):
        await recovery.disarm_discard("r0")


async def test_connection_of_a_promoted_resource_is_not_removed(drbd: StandInDrbd) -> None:
    await recovery.arm_discard("r0")
    drbd.on(disconnect=f"{STANDALONE}; /bin/sed -i '/^exists resource/s/Secondary/Primary/' state")
    await recovery.disarm_discard("r0")
    assert "del-peer r0" not in drbd.commands
