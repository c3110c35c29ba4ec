"""Test `Watchdog` with a regular file in place of the device, and a function in place of its driver."""

from __future__ import annotations

import errno
import struct
from collections.abc import Callable
from pathlib import Path

import pytest

from hbcore.host.watchdog import KEEPALIVE, MAGIC_CLOSE, SOFTDOG_WAIT_NS, Watchdog
from hbcore.model.config import SECOND
from hbcore.model.watchdog import WatchdogPolicy

Driver = Callable[[int], int]  # returns the timeout that it sets, or 0 to refuse


@pytest.fixture
def device(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr("hbcore.host.watchdog_devices.is_in_container", lambda: False)
    monkeypatch.setattr("hbcore.host.watchdog_devices.can_disarm", lambda name: True)
    (tmp_path / "watchdog").touch()
    return tmp_path / "watchdog"


def install_driver(monkeypatch: pytest.MonkeyPatch, driver: Driver = lambda seconds: seconds) -> list[int]:
    """Return the list to which each timeout that was set is appended."""
    timeouts: list[int] = []

    def ioctl(fd: int, request: int, argument: bytes) -> bytes:
        if not (seconds := driver(struct.unpack("i", argument)[0])):
            raise OSError(errno.EINVAL, "Invalid argument")
        timeouts.append(seconds)
        return struct.pack("i", seconds)

    monkeypatch.setattr("fcntl.ioctl", ioctl)
    return timeouts


def make_policy(device: Path, kind: str) -> WatchdogPolicy:
    if kind == "majority":
        return WatchdogPolicy(str(device))
    return WatchdogPolicy(str(device), 27 * SECOND, is_relied_on=False, is_pair_watchdog=kind == "pair_watchdog")


def test_watchdog_is_disarmed_if_its_timeout_cannot_be_set(device: Path) -> None:
    watchdog = Watchdog(WatchdogPolicy(str(device)))  # a regular file rejects the ioctl, like a fixed timeout
    watchdog.feed(0)
    assert watchdog.error and device.read_bytes() == MAGIC_CLOSE


@pytest.mark.parametrize(
    ("kind", "driver", "timeout_s"),
    [
        ("majority", lambda seconds: seconds, 10),
        ("majority", lambda seconds: 8, 8),
        ("majority", lambda seconds: 60, None),
        ("pair_watchdog", lambda seconds: seconds, 27),
        ("pair_watchdog", lambda seconds: 60, 60),
        ("pair_watchdog", lambda seconds: min(seconds, 16), None),
        ("pair_watchdog", lambda seconds: seconds if seconds <= 16 else 0, None),
        ("ha.cf in a pair", lambda seconds: seconds, 27),
        ("ha.cf in a pair", lambda seconds: seconds if seconds <= 16 else 0, 10),
    ],
)
def test_watchdog_runs_only_with_a_timeout_that_suits_its_job(
    device: Path, monkeypatch: pytest.MonkeyPatch, kind: str, driver: Driver, timeout_s: int | None
) -> None:
    timeouts = install_driver(monkeypatch, driver)
    watchdog = Watchdog(make_policy(device, kind))
    watchdog.feed(0)
    if timeout_s is None:
        assert "timeout" in watchdog.error and device.read_bytes() == MAGIC_CLOSE
    else:
        assert (watchdog.error, timeouts[-1], device.read_bytes()) == ("", timeout_s, KEEPALIVE)
    watchdog.close_armed()


def test_successor_in_a_majority_sets_ten_seconds_before_it_reports_the_watchdog(
    device: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    timeouts = install_driver(monkeypatch)
    predecessor = Watchdog(make_policy(device, "ha.cf in a pair"))
    predecessor.feed(0)
    predecessor.close_armed()
    successor = Watchdog(make_policy(device, "majority"))
    assert (successor.error, timeouts) == ("not yet", [27])
    successor.feed(0)
    assert (successor.error, timeouts) == ("", [27, 10])
    successor.close_armed()


def test_new_policy_changes_the_timeout_or_disarms_the_device(device: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    timeouts = install_driver(monkeypatch)
    watchdog = Watchdog(make_policy(device, "ha.cf in a pair"))
    watchdog.feed(0)
    watchdog.set_policy(make_policy(device, "majority"))
    watchdog.feed(1)
    assert timeouts == [27, 10]
    watchdog.set_policy(WatchdogPolicy())
    watchdog.feed(2 * SECOND)
    assert (watchdog.error, device.read_bytes()) == ("none", 2 * KEEPALIVE + MAGIC_CLOSE)


def test_suspend_disarms_a_watchdog_that_another_process_left_armed(device: Path) -> None:
    watchdog = Watchdog(WatchdogPolicy(str(device)))
    watchdog.suspend()
    assert device.read_bytes() == MAGIC_CLOSE
    device.write_bytes(b"")
    watchdog.suspend()
    assert (device.read_bytes(), watchdog.error) == (b"", "not yet")


def test_missing_device_is_an_error_only_once_softdog_has_had_time_to_load(tmp_path: Path) -> None:
    watchdog = Watchdog(WatchdogPolicy(str(tmp_path / "missing")))
    watchdog.feed(0)
    assert watchdog.error == "not yet"
    watchdog.feed(SOFTDOG_WAIT_NS)
    assert watchdog.error == "No such file or directory"


@pytest.mark.parametrize(
    ("kind", "name", "value"),
    [
        ("majority", "watchdog.LAB_MARKER", "/"),
        ("pair_watchdog", "watchdog_devices.is_in_container", lambda: True),
        ("pair_watchdog", "watchdog_devices.can_disarm", lambda name: False),
    ],
)
def test_device_that_must_not_be_armed_is_never_opened(
    device: Path, monkeypatch: pytest.MonkeyPatch, kind: str, name: str, value: object
) -> None:
    monkeypatch.setattr(f"hbcore.host.{name}", value)
    watchdog = Watchdog(make_policy(device, kind))
    watchdog.feed(0)
    watchdog.feed(SOFTDOG_WAIT_NS)
    assert watchdog.error not in ("", "not yet")
    watchdog.suspend()
    assert device.read_bytes() == b""  # an open device would have got a keepalive or the magic character
