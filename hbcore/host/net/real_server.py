"""What direct routing needs on a real server: the load balancer's address on lo, and no answer to who asks for it.

Owns SCRIPT, which sets that at each boot without anything of ours, and is the one record of what was there before.
Invariant: an IPv4 address of ours is on lo only while the kernel keeps silent about it. Must not know who balances.

Facts (Linux 6.18, tried in namespaces; tests/cluster/lvs/test_real_server.py):
- With arp_ignore=0 each interface answers for an address on lo, and with arp_announce=0 it asks in that name, so that
  neighbours send there. The kernel takes the greater of the values for `all` and for the interface.
- Neighbour Discovery answers only for addresses of the interface that is asked, so IPv6 needs no setting.
- The kernel may choose an address on lo for this machine's own connections, whose answers then go to the balancer: of
  IPv4 where the interface has none (not with scope host), of IPv6 where its own is deprecated (not if both are).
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
from hbcore.host.net.interface_table import Tables
from hbcore.host.net.vip_placement import HostAddress, is_ipv6
from hbcore.host.netlink import rtnetlink
from hbcore.host.storage import atomic_file

SCRIPT = "/etc/lvs-real-server.sh"
UNIT = "/etc/systemd/system/lvs-real-server.service"
ENABLED = "/etc/systemd/system/multi-user.target.wants/lvs-real-server.service"  # as `systemctl enable` links it
BOOTED = "/run/systemd/system"  # sd_booted(3)
SILENT: Mapping[str, tuple[int, ...]] = {"arp_ignore": (1, 2, 8), "arp_announce": (2,)}  # what will do; else the first

_CONF = "/proc/sys/net/ipv4/conf/all"
_SETTING = re.compile(rf"^echo (\d+) >{_CONF}/(\w+) .*# (\d+) before$", re.MULTILINE)
_ADDRESS = re.compile(r"^ip address replace (\S+)/\d+ dev lo [^#\n]*(# there before)?$", re.MULTILINE)
_HEAD = """#!/bin/sh
# This machine is a real server of a load balancer (direct routing). `hbctl lvs real-server` writes this file.
# It is run at each boot, and needs no hbtui.
"""
_SERVICE = f"""# `hbctl lvs real-server` writes this file.
[Unit]
Description=The addresses of a load balancer on lo, for direct routing
DefaultDependencies=no
After=local-fs.target systemd-sysctl.service
Before=network.target

[Service]
Type=oneshot
ExecStart=/bin/sh {SCRIPT}

[Install]
WantedBy=multi-user.target
"""


class Record(Struct, frozen=True):
    """`addresses`: those that are to be on lo, and whether each was there before. `settings`: of net.ipv4.conf.all, the
    value that is to be there and the one that was.
    """

    addresses: Mapping[str, bool] = {}
    settings: Mapping[str, tuple[int, int]] = {}

    @property
    def script(self) -> str:
        lines = [f"echo {value} >{_CONF}/{key} || exit  # {old} before" for key, (value, old) in self.settings.items()]
        for ip, before in self.addresses.items():
            how = "preferred_lft 0" if is_ipv6(ip) else "scope host"
            lines.append(f"ip address replace {shown(ip)} dev lo {how}" + "  # there before" * before)
        return _HEAD + "".join(f"{line}\n" for line in lines)


class Steps(Struct, frozen=True):
    """What is still to do, in this order. `back`, `settings`: of net.ipv4.conf.all. `files`: "" removes one."""

    off: tuple[str, ...] = ()
    back: Mapping[str, int] = {}
    files: Mapping[str, str] = {}
    settings: Mapping[str, int] = {}
    on: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        return any((self.off, self.back, self.files, self.settings, self.on))


def shown(ip: str) -> str:
    return f"{ip}/{_bits(ip)}"


def recorded() -> Record:
    text = _present(Path(SCRIPT))
    return Record(
        {ip: bool(before) for ip, before in _ADDRESS.findall(text)},
        {key: (int(value), int(old)) for value, key, old in _SETTING.findall(text)},
    )


def elsewhere(host: Tables, ip: str) -> HostAddress | None:
    """Where another interface than lo has it."""
    return next(iter(host.instances(ip)), None)


def is_own(host: Tables, one: HostAddress) -> bool:
    """This machine's own address gives it that subnet, and has no alias. (Of IPv6 none has an alias, and one of a group
    looks the same.)
    """
    alone = not any(a.ip != one.ip and (a.ifindex, a.network) == (one.ifindex, one.network) for a in host.have)
    return alone and not is_ipv6(one.ip) and one.prefix < 32 and one.label == host.device(one.ifindex)


def with_address(old: Record, ip: str, host: Tables) -> Record:
    addresses = {**old.addresses, ip: old.addresses.get(ip, ip in _on_lo(host))}
    if is_ipv6(ip) or old.settings:
        return Record(addresses, old.settings)
    now = _now()
    settings = {key: (now[key] if now[key] in good else good[0], now[key]) for key, good in SILENT.items()}
    return Record(addresses, settings)


def without_address(old: Record, ip: str) -> Record:
    addresses = {one: before for one, before in old.addresses.items() if one != ip}
    return Record(addresses, {} if all(map(is_ipv6, addresses)) else old.settings)


def steps(old: Record, new: Record, host: Tables) -> Steps:
    """From what this machine has now to `new`. A setting that somebody else changed since is not put back."""
    here, now = _on_lo(host), _now()
    gone = {key: pair for key, pair in old.settings.items() if key not in new.settings}
    texts = {SCRIPT: new.script if new.addresses else ""}
    if not new.addresses:
        texts |= {ENABLED: "", UNIT: ""}
    elif Path(BOOTED).is_dir():
        texts |= {UNIT: _SERVICE, ENABLED: UNIT}
    return Steps(
        off=tuple(ip for ip, before in old.addresses.items() if ip not in new.addresses and not before and ip in here),
        back={key: before for key, (value, before) in gone.items() if now[key] == value != before},
        files={path: text for path, text in texts.items() if _present(Path(path)) != text},
        settings={key: value for key, (value, _) in new.settings.items() if now[key] != value},
        on=tuple(ip for ip in new.addresses if ip not in here),
    )


def carry_out(todo: Steps) -> str:
    """What the system's programs complain of. Raises OSError.

    The order lets an interrupted run begin again: addresses are taken off, settings go back, the record is written, and
    only then are addresses added. The script that adds them is the one that does so at each boot.
    """
    if todo.off:
        index = socket.if_nametoindex("lo")
        with closing(rtnetlink.open_socket()) as sock:
            codes = rtnetlink.delete_addresses(sock, [rtnetlink.Where(index, ip, _bits(ip)) for ip in todo.off])
        if code := next(filter(None, codes), 0):
            raise OSError(code, os.strerror(code), "lo")
    for key, value in todo.back.items():
        sysctl.put("all", key, value)
    for path, text in todo.files.items():
        _put(Path(path), text)
    if not (todo.settings or todo.on):
        return ""
    return subprocess.run(["/bin/sh", SCRIPT], check=False, capture_output=True, text=True).stderr.strip()


def _bits(ip: str) -> int:
    return 128 if is_ipv6(ip) else 32


def _on_lo(host: Tables) -> set[str]:
    return {one.ip for one in host.have if host.device(one.ifindex) == "lo" and one.prefix == _bits(one.ip)}


def _now() -> dict[str, int]:
    return {key: sysctl.get("all", key) for key in SILENT}


def _present(path: Path) -> str:
    """Of a link its target; "" where nothing is."""
    if path.is_symlink():
        return str(path.readlink())
    return path.read_text("utf-8") if path.exists() else ""


def _put(path: Path, text: str) -> None:
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    if str(path) != ENABLED and text:
        atomic_file.put(path, text.encode(), 0o644)
        return
    path.unlink(missing_ok=True)
    if text:
        path.symlink_to(text)
