"""Choose a watchdog and load softdog, in a directory that imitates a machine. No real command is run."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from hbcore.host.watchdog_devices import INITIAL_NAMESPACES, SOFTDOG_MODULE, can_disarm
from hbcore.host.watchdog_setup import WatchdogChoice, choose_watchdog, load_softdog

TIMEOUT_S = 27


class Machine:
    """A machine with systemd and a loadable softdog, but no watchdog. Its kernel lacks CONFIG_WATCHDOG_SYSFS."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.has_softdog = True
        self.systemd_timeout: str | None = "0"
        self.loaded_with: list[tuple[str, ...]] = []
        for kind, inode in {**INITIAL_NAMESPACES, "net": 1}.items():
            self.link(f"proc/self/ns/{kind}", f"{kind}:[{inode}]")
        self.link("proc/1/ns/net", "net:[1]")
        self.link("proc/1/root", str(root))
        self.write("run/systemd/system/.keep")

    def write(self, name: str, text: str = "") -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def link(self, name: str, target: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).unlink(missing_ok=True)
        (self.root / name).symlink_to(target)

    def add_watchdog(self, **attributes: str) -> None:
        name = "watchdog1" if (self.root / "dev/watchdog").exists() else "watchdog0"
        self.write("dev/watchdog")
        self.write(f"dev/{name}")
        for attribute, value in {"dev": "", **attributes}.items():
            self.write(f"sys/class/watchdog/{name}/{attribute}", f"{value}\n")

    def start(self, name: str, *argv: str, opens: str = "/dev/null") -> None:
        self.write("proc/7/comm", f"{name}\n")
        self.write("proc/7/cmdline", "\0".join((name, *argv)))
        self.link("proc/7/fd/3", opens)

    def run(self, *argv: str) -> str | None:
        if argv[0] == "systemctl":
            return self.systemd_timeout
        if not self.has_softdog or (self.root / SOFTDOG_MODULE).exists():
            return None
        if "--dry-run" not in argv:
            self.loaded_with.append(argv)
            (self.root / SOFTDOG_MODULE).mkdir(parents=True)
            self.add_watchdog()
        return ""


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    machine = Machine(tmp_path)
    monkeypatch.setattr("hbcore.host.watchdog_setup._run", machine.run)
    return machine


CONTAINER = WatchdogChoice(obstacle="container")
REFUSALS: dict[str, tuple[Callable[[Machine], object], WatchdogChoice]] = {
    "own processes": (lambda m: m.link("proc/self/ns/pid", "pid:[4026532001]"), CONTAINER),
    "own users": (lambda m: m.link("proc/self/ns/user", "user:[4026532001]"), CONTAINER),
    "own network": (lambda m: m.link("proc/self/ns/net", "net:[2]"), CONTAINER),
    "own files": (lambda m: m.link("proc/1/root", str(m.root / "run")), CONTAINER),
    "hidden init": (lambda m: shutil.rmtree(m.root / "proc/1"), CONTAINER),
    "sbd": (lambda m: m.start("sbd"), WatchdogChoice("", "in-use", "sbd")),
    "a Patroni replica": (lambda m: m.start("python3", "/usr/bin/patroni"), WatchdogChoice("", "in-use", "patroni")),
    "any holder": (lambda m: m.start("agent", opens="/dev/watchdog2"), WatchdogChoice("", "in-use", "agent")),
    "systemd": (lambda m: setattr(m, "systemd_timeout", "30s"), WatchdogChoice("", "in-use", "systemd")),
    "silent systemd": (lambda m: setattr(m, "systemd_timeout", None), WatchdogChoice("", "in-use", "systemd")),
    "armed": (lambda m: m.write("sys/class/watchdog/watchdog2/state", "active\n"), WatchdogChoice("", "in-use")),
    "no module": (lambda m: setattr(m, "has_softdog", False), WatchdogChoice("", "unsuitable")),
    "softdog of unknown make": (lambda m: m.write(f"{SOFTDOG_MODULE}/refcnt"), WatchdogChoice("", "unsuitable")),
}


@pytest.mark.parametrize(("prepare", "choice"), REFUSALS.values(), ids=REFUSALS)
def test_doubt_rules_out_both_the_offer_and_softdog(
    machine: Machine, prepare: Callable[[Machine], object], choice: WatchdogChoice
) -> None:
    prepare(machine)
    assert choose_watchdog(TIMEOUT_S, machine.root) == choice
    assert not load_softdog("/dev/watchdog", machine.root) and not machine.loaded_with


@pytest.mark.parametrize(
    ("attributes", "device"),
    [
        (None, "/dev/watchdog"),
        ({"nowayout": "0", "max_timeout": "0"}, "/dev/watchdog"),
        ({"nowayout": "0", "max_timeout": "16"}, "/dev/watchdog1"),
        ({"nowayout": "1"}, "/dev/watchdog1"),
        ({}, "/dev/watchdog1"),
    ],
)
def test_softdog_is_chosen_and_loaded_unless_the_hardware_qualifies(
    machine: Machine, attributes: dict[str, str] | None, device: str
) -> None:
    if attributes is not None:
        machine.add_watchdog(**attributes)
    needs_softdog = attributes is None or device != "/dev/watchdog"
    assert choose_watchdog(TIMEOUT_S, machine.root) == WatchdogChoice(device)
    assert not machine.loaded_with
    assert load_softdog(device, machine.root) is needs_softdog
    assert [argv[-2:] for argv in machine.loaded_with] == [("softdog", "nowayout=0")] * needs_softdog
    assert choose_watchdog(TIMEOUT_S, machine.root) == WatchdogChoice(device)


def test_softdog_that_was_loaded_again_is_no_longer_known_to_stop(machine: Machine) -> None:
    assert load_softdog("/dev/watchdog", machine.root) and can_disarm("watchdog0", machine.root)
    os.rename(machine.root / SOFTDOG_MODULE, machine.root / "unloaded")
    (machine.root / SOFTDOG_MODULE).mkdir()
    assert not can_disarm("watchdog0", machine.root)


def test_mistyped_path_loads_nothing(machine: Machine) -> None:
    assert not load_softdog("/dev/wathcdog", machine.root) and not machine.loaded_with
