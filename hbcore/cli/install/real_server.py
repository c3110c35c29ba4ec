"""`hbctl lvs real-server`: configure this host as a real server behind an IPVS load balancer.

Changes are shown before they are made, and must be confirmed on a terminal. `hbcore.host.net.real_server` plans and
applies them.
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
from hbcore.cli.output import print_json, print_lines
from hbcore.host.net import real_server as host_setup
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.net.real_server import RealServerPlan
from hbcore.host.netlink.dump import NetlinkDumper
from hbcore.messages import format_message


def run_real_server(args: argparse.Namespace) -> int:
    """Set up a virtual IP address on this host, or undo the setup. Return 1 if the user declines, else 0.

    Raises:
        ControlError: The address is the host's own, the user is not root, or the changes did not all take effect.
    """
    ip, host, old = args.address, asyncio.run(_read_interfaces()), host_setup.load_setup()
    if args.undo:
        new = host_setup.without_address(old, ip)
        plan = host_setup.plan_changes(old, new, host) if ip in old.addresses else RealServerPlan()
        warnings = []
    else:
        new = host_setup.with_address(old, ip, host)
        plan = host_setup.plan_changes(old, new, host)
        warnings = list(_check_host(host, ip, first=not old.addresses))
    if not args.json:
        no_change_code = "lvs-not-set-up" if args.undo else "lvs-already-set-up"
        print_lines([*(_format_plan(plan) if plan else [format_message(no_change_code, ip=ip)]), *warnings])
    has_changes = bool(plan) and not args.dry_run
    if has_changes and os.geteuid() != 0:
        raise ControlError("not-permitted", format_message("lvs-root-only"))
    confirmed = has_changes and confirm.prompt_yes_no(args, format_message("action-confirm"))
    if confirmed:
        error_text = host_setup.apply_plan(plan)
        if remaining := host_setup.plan_changes(old, new, asyncio.run(_read_interfaces())):
            raise ControlError("lvs-unfinished", ip=ip, reason=error_text or "; ".join(_format_plan(remaining)))
    if args.json:
        print_json({**_plan_to_json(plan), "done": confirmed})
    elif confirmed:
        print_lines([format_message("lvs-undone" if args.undo else "lvs-done", ip=ip)])
    elif has_changes:
        sys.stderr.write(format_message("action-no-changes") + "\n")
    return 1 if has_changes and not confirmed else 0


def _check_host(host: InterfaceTable, ip: str, *, first: bool) -> Iterator[str]:
    """Yield warnings about setting up `ip`. Raise ControlError if it is one of the host's own addresses.

    `first` is True if no other virtual IP address has been set up yet.
    """
    if (existing := host_setup.find_non_loopback(host, ip)) is not None:
        device = host.get_device_name(existing.ifindex)
        if host_setup.is_base_address(host, existing):
            raise ControlError("lvs-own-address", ip=ip, device=device)
        yield format_message("lvs-vip-on-other-interface", ip=ip, device=device, address=f"{ip}/{existing.prefix}")
    if first and not Path(host_setup.SYSTEMD_RUNTIME_DIR).is_dir():
        yield format_message("lvs-no-systemd", path=host_setup.SCRIPT_PATH)


async def _read_interfaces() -> InterfaceTable:
    dumper = NetlinkDumper()
    try:
        return InterfaceTable(await dumper.list_interfaces(), await dumper.list_addresses(), ())
    finally:
        dumper.close()


def _format_plan(plan: RealServerPlan) -> Iterator[str]:
    """Yield the changes to addresses, sysctls and files, in the order in which they are applied."""
    yield from (format_message("lvs-remove-address", address=host_setup.format_cidr(ip)) for ip in plan.remove_ips)
    yield from (format_message("lvs-set", key=key, value=value) for key, value in plan.restore_sysctls.items())
    for path, text in plan.files.items():
        yield format_message("lvs-write" if text else "lvs-delete", path=path)
        yield from (f"    {line}" for line in text.splitlines())
    yield from (format_message("lvs-set", key=key, value=value) for key, value in plan.set_sysctls.items())
    yield from (format_message("lvs-add-address", address=host_setup.format_cidr(ip)) for ip in plan.add_ips)


def _plan_to_json(plan: RealServerPlan) -> dict[str, object]:
    return {
        "removed": [host_setup.format_cidr(ip) for ip in plan.remove_ips],
        "added": [host_setup.format_cidr(ip) for ip in plan.add_ips],
        "settings": {
            f"net.ipv4.conf.all.{key}": value for key, value in {**plan.restore_sysctls, **plan.set_sysctls}.items()
        },
        "files": {path: text or None for path, text in plan.files.items()},
    }
