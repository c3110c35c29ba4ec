"""Choose a watchdog that is safe to configure by default, and load the kernel's software watchdog, softdog.

A wrong choice resets a machine, or takes the watchdog from a program that needs it, so unknown always means no.
Nothing here opens a device. The functions block, and `root` is as in `watchdog_devices`.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import subprocess
from pathlib import Path
from typing import Literal

from msgspec import Struct

from hbcore.host import watchdog_devices as devices
from hbcore.host.procfs import ROOT, list_directory, list_processes, read_text
from hbcore.host.services import has_systemd, is_virtual_machine
from hbcore.model.config import ClusterConfig
from hbcore.paths import LAB_MARKER

DEVICE_PATH = re.compile(r"/dev/watchdog[0-9]*")
# These open a watchdog when they need it, so an idle device proves nothing: Patroni does so only on its leader.
RIVAL_PROGRAMS = frozenset({"patroni", "sbd", "watchdog", "watchdog-mux", "wd_keepalive", "wdmd"})
COMMAND_TIMEOUT_S = 10.0
MAX_OPEN_FILES = 256  # to search in each process; a watchdog is among the first files that a program opens


class WatchdogChoice(Struct, frozen=True):
    """A device, or the reason why there is none.

    Attributes:
        device: The path of the watchdog. It may exist only once softdog is loaded.
        obstacle: "container"; "in-use" by `program`; or "unsuitable" if no device is known to qualify.
        program: The name of that program; "" if it is not known.
    """

    device: str = ""
    obstacle: Literal["", "container", "in-use", "unsuitable"] = ""
    program: str = ""


def choose_watchdog(timeout_s: int, root: Path = ROOT) -> WatchdogChoice:
    """Return a watchdog that can be disarmed and can wait for `timeout_s`, preferring one that exists to softdog."""
    if refusal := _find_refusal(root):
        return refusal
    names = devices.list_watchdogs(root)
    for name in names:
        limit = devices.read_attribute(name, "max_timeout", root)  # 0 if the kernel extends the hardware's range
        is_too_short = limit.isdecimal() and 0 < int(limit) < timeout_s
        if devices.can_disarm(name, root) and not is_too_short:
            return WatchdogChoice(devices.get_device(name))
    if _run("modprobe", "--dry-run", "--first-time", "softdog") is None:
        return WatchdogChoice(obstacle="unsuitable")
    # A new device gets the lowest free number, but 0 only together with the legacy device (watchdog_core.c).
    numbers = itertools.count(1 if _exists(devices.LEGACY_DEVICE, root) else 0)
    return WatchdogChoice(devices.get_device(next(f"watchdog{n}" for n in numbers if f"watchdog{n}" not in names)))


def load_softdog(device: str, root: Path = ROOT) -> bool:
    """Load softdog if the configured `device` is missing, unless that is unsafe. Return True if it was loaded."""
    if not DEVICE_PATH.fullmatch(device) or _exists(device, root) or _find_refusal(root):
        return False
    before = devices.list_watchdogs(root)
    # Some kernels default to nowayout=1. The last value counts, so this also overrides modprobe.d.
    # Ubuntu blacklists softdog, which modprobe ignores for a module's own name unless it gets --use-blacklist.
    if _run("modprobe", "--first-time", "softdog", "nowayout=0") is None:
        return False
    added = [name for name in devices.list_watchdogs(root) if name not in before]
    if len(added) == 1:  # otherwise another driver was loaded at the same time
        with contextlib.suppress(OSError):
            (root / devices.SOFTDOG_RECORD).write_text(devices.identify_softdog(added[0], root))
    return True


def is_watchdog_unsound(config: ClusterConfig, node: str) -> bool:
    """True if the other nodes would take this host's watchdog for proof, although it could be paused with the host.

    A host that is not known to be physical counts as a virtual machine. The nodes of the lab never open a watchdog.
    """
    if config.is_never_paused or config.fence_method(node) != "watchdog" or os.path.exists(LAB_MARKER):
        return False
    return is_virtual_machine() is not False


def _find_refusal(root: Path) -> WatchdogChoice | None:
    """Return why the watchdogs of this kernel must be left alone, or None.

    One rival rules out all devices. Which one it opens depends on its configuration and on the order of the modules.
    """
    if devices.is_in_container(root):
        return WatchdogChoice(obstacle="container")
    for pid, name in list_processes(root):
        if program := _identify_rival(root / "proc" / str(pid), name):
            return WatchdogChoice(obstacle="in-use", program=program)
    # With RuntimeWatchdogSec=, systemd keeps trying to open a device that does not exist yet.
    if has_systemd(root) and _run("systemctl", "show", "--property=RuntimeWatchdogUSec", "--value") != "0":
        return WatchdogChoice(obstacle="in-use", program="systemd")
    if any(devices.read_attribute(name, "state", root) == "active" for name in devices.list_watchdogs(root)):
        return WatchdogChoice(obstacle="in-use")
    return None


def _identify_rival(process: Path, name: str) -> str:
    """Return the name of the process's program if it holds a watchdog or may need one, and otherwise ""."""
    if name.startswith("python"):  # the script or module follows the interpreter and at most one option
        words = read_text(process / "cmdline", 4096).split("\0")[1:3]
        name = next((word for word in map(os.path.basename, words) if word == "patroni"), name)
    if name in RIVAL_PROGRAMS:
        return name
    for path in list_directory(process / "fd", MAX_OPEN_FILES):
        with contextlib.suppress(OSError):  # the file was closed meanwhile
            if DEVICE_PATH.fullmatch(os.readlink(path)):
                return name
    return ""


def _exists(device: str, root: Path) -> bool:
    return (root / device.lstrip("/")).exists()


def _run(*argv: str) -> str | None:
    """Return the output of a command, or None if it fails or is not installed."""
    try:
        result = subprocess.run(
            argv, stdin=subprocess.DEVNULL, capture_output=True, errors="replace", timeout=COMMAND_TIMEOUT_S, check=True
        )
    except (OSError, subprocess.SubprocessError):
        return None
    return result.stdout.strip()
