"""The default command of the container image: check how the container was started, configure it, and run hbcored."""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path
from typing import NoReturn

from hbcore import python_argv
from hbcore.admin.check.preflight import probe_guard_error
from hbcore.admin.image_config import prepare_config
from hbcore.api.errors import ControlError
from hbcore.host import procfs
from hbcore.host.process import instance_lock
from hbcore.host.process.realtime import read_effective_capabilities
from hbcore.host.storage.atomic_file import StateFileError
from hbcore.messages import format_message
from hbcore.paths import get_config_dir, get_runtime_dir, get_state_dir

# With their numbers in linux/capability.h.
REQUIRED_CAPABILITIES = {
    "NET_ADMIN": 12,  # addresses and the guard
    "NET_RAW": 13,  # ARP, Neighbor Discovery and pings
    "NET_BIND_SERVICE": 10,  # port 694
}


def main() -> NoReturn:
    """Become the container's init, or exit with the reason why this node cannot start."""
    try:
        _prepare_node()
    except ControlError as error:
        _refuse(error.text)
    except StateFileError as error:
        _refuse(format_message(error.code, **error.details))
    except OSError as error:
        _refuse(ControlError.from_os_error(error).text)
    argv = python_argv("hbcore.host.process.container_init", *python_argv("hbcore.cli.hbcored"))
    os.execv(argv[0], argv)


def _refuse(reason: str) -> NoReturn:
    print(reason, file=sys.stderr)
    sys.exit(os.EX_CONFIG)


def _prepare_node() -> None:
    config_dir, runtime_dir = get_config_dir(), get_runtime_dir()
    if instance_lock.is_held(runtime_dir):
        raise ControlError("hbcored-already-running", pid=instance_lock.find_holder(runtime_dir), path=runtime_dir)
    _require_privileges()
    for directory in (config_dir, get_state_dir()):
        _require_volume(directory)
    if prepare_config(config_dir, os.environ):
        print(format_message("image-configured", dir=config_dir), file=sys.stderr, flush=True)
    # A container that is started again keeps its /run, which describes processes that no longer exist.
    shutil.rmtree(runtime_dir, ignore_errors=True)


def _require_privileges() -> None:
    effective = read_effective_capabilities()
    if missing := [name for name, number in REQUIRED_CAPABILITIES.items() if not effective >> number & 1]:
        raise ControlError("image-capabilities", options=" ".join(f"--cap-add {name}" for name in missing))
    if probe_guard_error() == "EPERM":  # in a user namespace, the capabilities do not apply to the host's network
        raise ControlError("image-rootless")


def _require_volume(directory: Path) -> None:
    """Refuse a directory that the next upgrade would delete with the container, and with it the edits and the votes."""
    mounts = (mount.directory for mount in procfs.list_mounts() if mount.directory != "/")
    if not any(directory.is_relative_to(mount) for mount in mounts):
        raise ControlError("image-no-volume", dir=directory)


if __name__ == "__main__":
    main()
