#!/usr/bin/python3 -IS
"""The guest's init process: mount /proc, /sys and /tmp, load the kernel modules, and run the requested program.

It always ends by printing "status N" and shutting the machine down.
"""

from __future__ import annotations

import ctypes
import os
import subprocess
import time
import traceback

_FINIT_MODULE = 313  # x86-64
_RB_AUTOBOOT = 0x1234567  # with -no-reboot, QEMU exits instead

_libc = ctypes.CDLL(None, use_errno=True)


def main() -> int:
    for fs_type, mount_point in ((b"proc", b"/proc"), (b"sysfs", b"/sys"), (b"tmpfs", b"/tmp")):
        if _libc.mount(fs_type, mount_point, fs_type, 0, None) != 0:
            raise OSError(ctypes.get_errno(), mount_point.decode())
    with open("/modules", encoding="ascii") as file:
        for path in file.read().split():
            fd = os.open(path, os.O_RDONLY)
            if _libc.syscall(_FINIT_MODULE, fd, b"", 0) != 0:
                raise OSError(ctypes.get_errno(), path)
            os.close(fd)
    print(f"up after {time.clock_gettime(time.CLOCK_BOOTTIME):.1f} s", flush=True)
    with open("/arguments", encoding="utf-8") as file:
        arguments = file.read().split("\n")
    with open("/pythonpath", encoding="utf-8") as file:
        pythonpath = file.read()
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "PYTHONPATH": pythonpath, "PYTHONDONTWRITEBYTECODE": "1"}
    return subprocess.run(arguments, check=False, cwd="/hbtui", env=environment).returncode


if __name__ == "__main__":
    status = 1
    try:
        status = main()
    except BaseException:
        traceback.print_exc()
    print("status", status, flush=True)
    os.sync()
    _libc.reboot(ctypes.c_int(_RB_AUTOBOOT))
