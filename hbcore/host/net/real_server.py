"""Set up a real server for direct routing, with the load balancer's address on lo and no ARP replies for it.

The script at SCRIPT_PATH applies the setup at each boot without needing hbcore. It is also the only record of the
previous settings. An IPv4 address is added to lo only while ARP for it is suppressed.

Kernel behavior, tested in namespaces on Linux 6.18 (tests/cluster/lvs/test_real_server.py):

- With arp_ignore=0, every interface replies to ARP requests for an address on lo. With arp_announce=0, the host also
  uses that address as the sender of its own requests, which attracts its neighbors' traffic. The kernel uses the
  greater of the values for `all` and for the interface.
- Neighbor Discovery replies only for addresses of the receiving interface, so IPv6 needs no setting.
- The kernel may choose an address on lo as the source of outgoing connections, whose replies then go to the load
  balancer. For IPv4, this happens if the interface has no address, and scope host prevents it. For IPv6, it happens if
  the interface's address is deprecated, and deprecating the one on lo as well prevents it.
"""

from __future__ import annotations

import os
import re
import socket
import subprocess
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path

from msgspec import Struct

from hbcore.host import sysctl
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.net.vip_placement import HostAddress, is_ipv6
from hbcore.host.netlink import rtnetlink
from hbcore.host.storage import atomic_file

SCRIPT_PATH = "/etc/lvs-real-server.sh"
UNIT_PATH = "/etc/systemd/system/lvs-real-server.service"
UNIT_LINK_PATH = "/etc/systemd/system/multi-user.target.wants/lvs-real-server.service"  # as `systemctl enable` links it
SYSTEMD_RUNTIME_DIR = "/run/systemd/system"  # sd_booted(3)
# The acceptable values. If the current value is not among them, the first is set.
ARP_SYSCTL_VALUES: Mapping[str, tuple[int, ...]] = {"arp_ignore": (1, 2, 8), "arp_announce": (2,)}

_CONF_DIR = "/proc/sys/net/ipv4/conf/all"
_SYSCTL_LINE = re.compile(rf"^echo (\d+) >{_CONF_DIR}/(\w+) .*# (\d+) before$", re.MULTILINE)
_ADDRESS_LINE = re.compile(r"^ip address replace (\S+)/\d+ dev lo [^#\n]*(# there before)?$", re.MULTILINE)
_SCRIPT_HEADER = """#!/bin/sh
# This machine is a real server of a load balancer (direct routing). `hbctl lvs real-server` writes this file.
# It is run at each boot, and needs no hbtui.
"""
_UNIT_TEXT = f"""# `hbctl lvs real-server` writes this file.
[Unit]
Description=The addresses of a load balancer on lo, for direct routing
DefaultDependencies=no
After=local-fs.target systemd-sysctl.service
Before=network.target

[Service]
Type=oneshot
ExecStart=/bin/sh {SCRIPT_PATH}

[Install]
WantedBy=multi-user.target
"""


class RealServerSetup(Struct, frozen=True):
    """The configuration that the boot script applies, and the state that preceded it.

    Attributes:
        addresses: The addresses for lo, each with whether it was already there before the setup.
        sysctls: The required and the previous value of each setting in net.ipv4.conf.all.
    """

    addresses: Mapping[str, bool] = {}
    sysctls: Mapping[str, tuple[int, int]] = {}

    @property
    def script(self) -> str:
        lines = [
            f"echo {value} >{_CONF_DIR}/{key} || exit  # {old} before" for key, (value, old) in self.sysctls.items()
        ]
        for ip, preexisting in self.addresses.items():
            options = "preferred_lft 0" if is_ipv6(ip) else "scope host"
            lines.append(f"ip address replace {format_cidr(ip)} dev lo {options}" + "  # there before" * preexisting)
        return _SCRIPT_HEADER + "".join(f"{line}\n" for line in lines)


class RealServerPlan(Struct, frozen=True):
    """The steps that remain to reach a setup, in the order of the fields.

    The sysctls are those of net.ipv4.conf.all. `files` maps each path to its content or link target; "" deletes it.
    """

    remove_ips: tuple[str, ...] = ()
    restore_sysctls: Mapping[str, int] = {}
    files: Mapping[str, str] = {}
    set_sysctls: Mapping[str, int] = {}
    add_ips: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        return any((self.remove_ips, self.restore_sysctls, self.files, self.set_sysctls, self.add_ips))


def format_cidr(ip: str) -> str:
    return f"{ip}/{_get_host_prefix(ip)}"


def load_setup() -> RealServerSetup:
    """Parse the boot script. If it does not exist, the setup is empty."""
    text = _read_file_or_link(Path(SCRIPT_PATH))
    return RealServerSetup(
        {ip: bool(preexisting) for ip, preexisting in _ADDRESS_LINE.findall(text)},
        {key: (int(value), int(old)) for value, key, old in _SYSCTL_LINE.findall(text)},
    )


def find_non_loopback(table: InterfaceTable, ip: str) -> HostAddress | None:
    """Return the host's entry for `ip` on an interface other than lo, or None."""
    return next(iter(table.find_addresses(ip)), None)


def is_base_address(table: InterfaceTable, address: HostAddress) -> bool:
    """True if the address appears to be the host's own: it has no alias and is the interface's only one in its subnet.

    Always false for IPv6, which has no aliases, so that a virtual IP looks the same.
    """
    only_in_subnet = not any(
        a.ip != address.ip and (a.ifindex, a.network) == (address.ifindex, address.network) for a in table.addresses
    )
    return (
        only_in_subnet
        and not is_ipv6(address.ip)
        and address.prefix < 32
        and address.label == table.get_device_name(address.ifindex)
    )


def with_address(old: RealServerSetup, ip: str, table: InterfaceTable) -> RealServerSetup:
    """Return the setup with `ip` added. The first IPv4 address also adds the ARP sysctls."""
    addresses = {**old.addresses, ip: old.addresses.get(ip, ip in _list_loopback_ips(table))}
    if is_ipv6(ip) or old.sysctls:
        return RealServerSetup(addresses, old.sysctls)
    current = _read_arp_sysctls()
    sysctls = {
        key: (current[key] if current[key] in accepted else accepted[0], current[key])
        for key, accepted in ARP_SYSCTL_VALUES.items()
    }
    return RealServerSetup(addresses, sysctls)


def without_address(old: RealServerSetup, ip: str) -> RealServerSetup:
    """Return the setup with `ip` removed. The ARP sysctls are removed with the last IPv4 address."""
    addresses = {other: preexisting for other, preexisting in old.addresses.items() if other != ip}
    return RealServerSetup(addresses, {} if all(map(is_ipv6, addresses)) else old.sysctls)


def plan_changes(old: RealServerSetup, new: RealServerSetup, table: InterfaceTable) -> RealServerPlan:
    """Plan the steps from the host's current state to `new`.

    A sysctl that has been changed externally since `old` was applied is not restored.
    """
    loopback_ips, current = _list_loopback_ips(table), _read_arp_sysctls()
    dropped = {key: pair for key, pair in old.sysctls.items() if key not in new.sysctls}
    contents = {SCRIPT_PATH: new.script if new.addresses else ""}
    if not new.addresses:
        contents |= {UNIT_LINK_PATH: "", UNIT_PATH: ""}
    elif Path(SYSTEMD_RUNTIME_DIR).is_dir():
        contents |= {UNIT_PATH: _UNIT_TEXT, UNIT_LINK_PATH: UNIT_PATH}
    return RealServerPlan(
        remove_ips=tuple(
            ip for ip, before in old.addresses.items() if ip not in new.addresses and not before and ip in loopback_ips
        ),
        restore_sysctls={key: before for key, (value, before) in dropped.items() if current[key] == value != before},
        files={path: text for path, text in contents.items() if _read_file_or_link(Path(path)) != text},
        set_sysctls={key: value for key, (value, _) in new.sysctls.items() if current[key] != value},
        add_ips=tuple(ip for ip in new.addresses if ip not in loopback_ips),
    )


def apply_plan(plan: RealServerPlan) -> str:
    """Apply a plan and return the boot script's error output, if any.

    The order makes an interrupted run safe to repeat: addresses are removed, sysctls are restored and the script is
    written. Only then does the script run, as it does at boot, to set the sysctls and add the addresses.

    Raises:
        OSError: An address could not be removed, or a file could not be written.
    """
    if plan.remove_ips:
        index = socket.if_nametoindex("lo")
        with closing(rtnetlink.open_socket()) as sock:
            codes = rtnetlink.delete_addresses(
                sock, [rtnetlink.InterfaceAddress(index, ip, _get_host_prefix(ip)) for ip in plan.remove_ips]
            )
        if code := next(filter(None, codes), 0):
            raise OSError(code, os.strerror(code), "lo")
    for key, value in plan.restore_sysctls.items():
        sysctl.write("all", key, value)
    for path, text in plan.files.items():
        _write_file_or_link(Path(path), text)
    if not (plan.set_sysctls or plan.add_ips):
        return ""
    return subprocess.run(["/bin/sh", SCRIPT_PATH], check=False, capture_output=True, text=True).stderr.strip()


def _get_host_prefix(ip: str) -> int:
    return 128 if is_ipv6(ip) else 32


def _list_loopback_ips(table: InterfaceTable) -> set[str]:
    return {
        address.ip
        for address in table.addresses
        if table.get_device_name(address.ifindex) == "lo" and address.prefix == _get_host_prefix(address.ip)
    }


def _read_arp_sysctls() -> dict[str, int]:
    return {key: sysctl.get_effective("all", key) for key in ARP_SYSCTL_VALUES}


def _read_file_or_link(path: Path) -> str:
    """Return a file's content, a symbolic link's target, or "" if the path does not exist."""
    if path.is_symlink():
        return str(path.readlink())
    return path.read_text("utf-8") if path.exists() else ""


def _write_file_or_link(path: Path, text: str) -> None:
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    if str(path) != UNIT_LINK_PATH and text:
        atomic_file.write_bytes(path, text.encode(), 0o644)
        return
    path.unlink(missing_ok=True)
    if text:
        path.symlink_to(text)
