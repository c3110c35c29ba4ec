"""Test `Watchdog` with a regular file in place of the device."""

from __future__ import annotations

from pathlib import Path

from hbcore.host.watchdog import MAGIC_CLOSE, Watchdog
from hbcore.model.watchdog import WatchdogPolicy


def test_watchdog_is_disarmed_if_its_timeout_cannot_be_set(tmp_path: Path) -> None:
    device = tmp_path / "watchdog"
    device.touch()  # a regular file rejects the ioctl, like a driver with a fixed timeout
    watchdog = Watchdog(WatchdogPolicy(str(device)))
    watchdog.feed(0)
    assert watchdog.error and device.read_bytes() == MAGIC_CLOSE


def test_suspend_disarms_a_watchdog_that_another_process_left_armed(tmp_path: Path) -> None:
    device = tmp_path / "watchdog"
    device.touch()
    watchdog = Watchdog(WatchdogPolicy(str(device)))
    watchdog.suspend()
    assert device.read_bytes() == MAGIC_CLOSE
    device.write_bytes(b"")
    watchdog.suspend()
    assert (device.read_bytes(), watchdog.error) == (b"", "not yet")
