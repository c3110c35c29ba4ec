"""Check the heartbeat links, ping nodes and virtual IPs against this host's network.

Virtual IPs are placed by `InterfaceTable.resolve`, as in the daemon. Whatever may still appear is only a warning,
because hbcored keeps watching for it.
"""

from __future__ import annotations

import functools
import os
import stat
from collections.abc import Sequence
from ipaddress import IPv4Network, IPv6Network, ip_address
from pathlib import Path
from string import digits

from hbcore.config.syntax.lines import ProblemReport
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.host.net import procfs_net
from hbcore.host.net.interface_table import InterfaceTable, read_interfaces
from hbcore.host.net.procfs_net import Subnets, find_subnet_interface
from hbcore.host.net.real_server import ARP_SYSCTL_VALUES
from hbcore.host.vip_placement import MAX_LABEL_CHARS, PlacementFailure, VipPlacement, format_names, is_ipv6, parse_ip
from hbcore.model.config import Address, ClusterConfig, GroupDef, LinkConfig, Problem
from hbcore.suggestions import find_closest


def find_problems(config: ClusterConfig, local_groups: Sequence[GroupDef], proc: Path) -> Sequence[Problem]:
    """Check this node, which must be able to run `local_groups`. Routes and sysctls are read from `proc`."""
    ha_cf = ProblemReport("ha.cf")
    try:
        host = read_interfaces(config.virtual_ips)
    except OSError as error:
        ha_cf.warning(0, "interfaces-unchecked", reason=error)
        return ha_cf.finish()
    checker = _NetworkChecker(config, host, proc)
    for link in config.links:
        checker.check_link(link, ha_cf)
    ping_ips = {ip.partition("%")[0] for ping in config.pings for ip in config.ping_addresses(ping)}
    for ip in sorted(ping_ips & procfs_net.list_local_addresses(proc)):
        ha_cf.error(0, "ping-is-local", value=ip)
    problems = list(ha_cf.finish())
    for group in config.groups:
        findings = ProblemReport("haresources")  # one for each group, because an overflow is an error
        if group in local_groups:
            checker.check_placements(group, findings)
        for address in group.addresses:
            checker.check_existing_address(address, group.location.line, findings)
        problems += findings.finish()
    return problems


class _NetworkChecker:
    def __init__(self, config: ClusterConfig, host: InterfaceTable, proc: Path) -> None:
        self._config = config
        self._host = host
        self._proc = proc
        # Hundreds of addresses may share an interface, and reading its sysctls for each took half of a validation.
        self._read_arp_ignore = functools.cache(lambda device: procfs_net.read_arp_ignore(device, proc))
        self._has_proxy_arp_pvlan = functools.cache(lambda device: procfs_net.has_proxy_arp_pvlan(device, proc))
        self._subnets = procfs_net.list_connected_subnets(proc)
        # The interface of each address without an alias such as eth0:0. IPv6 addresses have no labels.
        self._unaliased = {item.ip: item.label for item in host.addresses if item.label and ":" not in item.label}
        self._loopback_ips = {item.ip for item in host.addresses if item.label.partition(":")[0] == "lo"}

    def check_link(self, link: LinkConfig, findings: ProblemReport) -> None:
        line = link.location.line
        interface = self._host.by_name.get(link.device)
        if not link.is_network:
            _check_serial_link(link, findings)
        elif interface is None:
            self._report_missing_interface(link.device, line, findings)
        elif master := self._host.get_device_name(interface.master_index):
            findings.warning(line, "link-on-member-interface", device=link.device, master=master)
        needs_route = link.is_unicast and not _is_target_on_link(link, self._subnets)
        if needs_route and link.device not in procfs_net.find_route_interfaces(link.target, self._proc):
            findings.warning(line, "ucast-no-subnet", device=link.device, target=link.target)

    def check_placements(self, group: GroupDef, findings: ProblemReport) -> None:
        """Report why the group's addresses could not be added or reached. Those with one cause share a finding."""
        line = group.location.line
        failures: dict[tuple[str, str], dict[str, PlacementFailure]] = {}  # by code and interface, then by address
        for address in group.addresses:
            placement = self._host.resolve(address)
            if isinstance(placement, VipPlacement):
                self._check_reachable(placement, line, findings)
            else:
                device = dict(placement.args).get("device", "")
                failures.setdefault((placement.code, device), {})[address.ip] = placement
        for (code, device), by_ip in failures.items():
            ips = list(by_ip)
            if code == "address-no-device":
                self._report_missing_interface(device, line, findings)
            else:
                findings.warning(line, code, **dict(by_ip[ips[0]].args, ip=abbreviate_names(ips)))

    def _check_reachable(self, placement: VipPlacement, line: int, findings: ProblemReport) -> None:
        """Report the first setting that would keep clients or peers from reaching a virtual IP."""
        ip = placement.ip
        device = placement.device
        subnet = self._find_subnet(ip, device)
        arp_ignore = self._read_arp_ignore(device)
        if subnet is not None and placement.prefix < subnet.prefixlen:  # hosts behind the router would seem on-link
            findings.warning(
                line,
                "vip-prefix-too-short",
                ip=ip,
                mask=placement.prefix,
                device=device,
                subnet=subnet,
                subnet_prefix=subnet.prefixlen,
            )
        elif is_ipv6(ip):
            if not procfs_net.is_ipv6_enabled(device, self._proc):
                findings.warning(line, "address-ipv6-off", ip=ip, device=device)
        elif arp_ignore == 8 or (device == "lo" and arp_ignore in (1, 2)):
            # Probes would get no reply (docs/design/two-nodes.md#probes).
            findings.warning(line, "arp-ignore", ip=ip, device=device, value=arp_ignore)
        elif self._has_proxy_arp_pvlan(device):
            findings.warning(line, "arp-proxy", ip=ip, device=device)

    def check_existing_address(self, address: Address, line: int, findings: ProblemReport) -> None:
        """Report a virtual IP that is really a static address of this host, or that it answers for on lo.

        An address is static if it lacks the alias that hbcored would give it, and the host has no other address of its
        own in that subnet.
        """
        ip = address.ip
        device = self._unaliased.get(ip, "")
        subnet = self._find_subnet(ip, device)
        own_ips = (ip_address(other) for other in self._unaliased if other not in self._host.vips)
        allows_alias = len(f"{device}:0") <= MAX_LABEL_CHARS
        if subnet is not None and allows_alias and not any(other in subnet for other in own_ips):
            findings.error(line, "vip-is-static", ip=ip, device=device, subnet=subnet)
        if ip in self._loopback_ips:
            device = address.device or find_subnet_interface(ip, self._subnets) or "all"
            if self._read_arp_ignore(device) not in ARP_SYSCTL_VALUES["arp_ignore"]:
                findings.warning(line, "vip-on-lo", ip=ip)

    def _find_subnet(self, ip: str, device: str) -> IPv4Network | IPv6Network | None:
        return next((subnet for subnet, name in self._subnets if name == device and parse_ip(ip) in subnet), None)

    def _report_missing_interface(self, device: str, line: int, findings: ProblemReport) -> None:
        devices = format_names(sorted(self._host.by_name))
        if primary_name := procfs_net.resolve_altname(device):
            findings.error(line, "device-altname", device=device, primary_name=primary_name)
        elif closest := self._suggest_interface(device):
            findings.warning(line, "device-missing-near", device=device, devices=devices, closest=closest)
        else:
            findings.warning(line, "device-missing", device=device, devices=devices)

    def _suggest_interface(self, device: str) -> str:
        """Guess the local name of a missing interface from the addresses configured for it, or from its spelling."""
        ips = [link.target for link in self._config.links if link.is_unicast and link.device == device]
        ips += [address.ip for group in self._config.groups for address in group.addresses if address.device == device]
        for ip in ips:
            if name := find_subnet_interface(ip, self._subnets):
                return name
        # br7 is no misspelling of br0, but another interface, which may appear later.
        candidates = [name for name in self._host.by_name if name.rstrip(digits) != device.rstrip(digits)]
        return find_closest(device, candidates, 0.5) or ""  # interface names are short


def _is_target_on_link(link: LinkConfig, subnets: Subnets) -> bool:
    """True if the unicast target is in a subnet of the link's interface, or the interface has no address yet."""
    interface_subnets = [
        net for net, device in subnets if device == link.device and (net.version == 6) is (":" in link.target)
    ]
    target = ip_address(link.target)
    return not interface_subnets or target.is_link_local or any(target in net for net in interface_subnets)


def _check_serial_link(link: LinkConfig, findings: ProblemReport) -> None:
    """Check a serial device. A missing one is only a warning, because hbcored keeps waiting for it to be plugged in."""
    try:
        if not stat.S_ISCHR(os.stat(link.device).st_mode):
            findings.error(link.location.line, "serial-not-tty", device=link.device)
        elif not os.access(link.device, os.R_OK | os.W_OK):
            findings.warning(link.location.line, "serial-permission-denied", device=link.device)
    except OSError:
        findings.warning(link.location.line, "serial-device-missing", device=link.device)
