"""`hbctl lvs real-server`: this machine behind a load balancer of the kernel (IPVS).

Owns what is said and asked. Invariant: nothing is changed before it was shown, and on a terminal agreed to. Must not
know how a machine is set up (hbcore.host.net.real_server).
"""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
from collections.abc import Iterator
from pathlib import Path

from hbcore.api.errors import ControlError
from hbcore.cli import confirm
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.host.net import real_server as real
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.net.real_server import RealServerPlan
from hbcore.host.netlink.dump import NetlinkDumper
from hbcore.messages import format_message


def real_server(args: argparse.Namespace) -> int:
    """Exit code. Raises ControlError."""
    ip, host, old = args.address, asyncio.run(_host()), real.load_setup()
    if args.undo:
        new = real.without_address(old, ip)
        todo = real.plan_changes(old, new, host) if ip in old.addresses else RealServerPlan()
        remarks = []
    else:
        new = real.with_address(old, ip, host)
        todo = real.plan_changes(old, new, host)
        remarks = list(_remarks(host, ip, first=not old.addresses))
    if not args.json:
        nothing = "lvs-not-here" if args.undo else "lvs-here"
        put_lines([*(_lines(todo) if todo else [format_message(nothing, ip=ip)]), *remarks])
    wanted = bool(todo) and not args.dry_run
    if wanted and os.geteuid() != 0:
        raise ControlError("not-permitted", format_message("lvs-root-only"))
    agreed = wanted and confirm.consents(args, format_message("act-ask"))
    if agreed:
        said = real.apply_plan(todo)
        if left := real.plan_changes(old, new, asyncio.run(_host())):
            raise ControlError("lvs-unfinished", ip=ip, why=said or "; ".join(_lines(left)))
    if args.json:
        put_json({**_plain(todo), "done": agreed})
    elif agreed:
        put_lines([format_message("lvs-undone" if args.undo else "lvs-done", ip=ip)])
    elif wanted:
        sys.stderr.write(format_message("act-nothing-done") + "\n")
    return 1 if wanted and not agreed else 0


def _remarks(host: InterfaceTable, ip: str, *, first: bool) -> Iterator[str]:
    """Raises ControlError where the address is not a load balancer's."""
    if (there := real.find_non_loopback(host, ip)) is not None:
        device = host.get_device_name(there.ifindex)
        if real.is_base_address(host, there):
            raise ControlError("lvs-own-address", ip=ip, device=device)
        yield format_message("lvs-elsewhere", ip=ip, device=device, address=f"{ip}/{there.prefix}")
    if first and not Path(real.SYSTEMD_RUNTIME_DIR).is_dir():
        yield format_message("lvs-no-systemd", path=real.SCRIPT_PATH)


async def _host() -> InterfaceTable:
    dumps = NetlinkDumper()
    try:
        return InterfaceTable(await dumps.list_interfaces(), await dumps.list_addresses(), ())
    finally:
        dumps.close()


def _lines(todo: RealServerPlan) -> Iterator[str]:
    """Every value and file, in the order in which they change."""
    yield from (format_message("lvs-off", address=real.format_cidr(ip)) for ip in todo.remove_ips)
    yield from (format_message("lvs-set", key=key, value=value) for key, value in todo.restore_sysctls.items())
    for path, text in todo.files.items():
        yield format_message("lvs-write" if text else "lvs-delete", path=path)
        yield from (f"    {line}" for line in text.splitlines())
    yield from (format_message("lvs-set", key=key, value=value) for key, value in todo.set_sysctls.items())
    yield from (format_message("lvs-on", address=real.format_cidr(ip)) for ip in todo.add_ips)


def _plain(todo: RealServerPlan) -> dict[str, object]:
    return {
        "removed": [real.format_cidr(ip) for ip in todo.remove_ips],
        "added": [real.format_cidr(ip) for ip in todo.add_ips],
        "settings": {
            f"net.ipv4.conf.all.{key}": value for key, value in {**todo.restore_sysctls, **todo.set_sysctls}.items()
        },
        "files": {path: text or None for path, text in todo.files.items()},
    }
