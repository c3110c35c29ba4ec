"""`hbctl config init`: write a first configuration that passes `hbctl config check`, with explanatory comments.

Settings that the options omit are detected from this host. Either all files are written or none, and no existing file
is overwritten. The files are kept only if they pass the same validation as at hbcored's startup. The key is newly
generated and never printed.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Sequence
from ipaddress import ip_address
from pathlib import Path

import click

from hbcore.admin.check import preflight
from hbcore.admin.doctor.collect import resolve_hostname
from hbcore.admin.first_config import InitOptions, check_services, parse_address, parse_option, render_files
from hbcore.admin.new_config import create_files, refuse_existing
from hbcore.api.errors import ControlError
from hbcore.cli.command import Invocation, argument, local_command, option
from hbcore.cli.output import EXIT_OK, print_json, print_lines
from hbcore.config.syntax import values
from hbcore.host.net import procfs_net
from hbcore.messages import format_message
from hbcore.model.config import Address, Severity
from hbcore.model.timing import PROFILES
from hbcore.paths import get_config_dir


@local_command
@argument("directory", metavar="[DIR]", required=False, help="help-init-dir")
@option("--peer", "peers", metavar="NAME", multiple=True, help="help-init-peer")
@option("--witness", "witnesses", metavar="NAME", multiple=True, help="help-init-witness")
@option("--peer-address", "peer_addresses", metavar="IP", multiple=True, help="help-init-peer-address")
@option("--address", metavar="IP[/MASK[/DEVICE]]", help="help-init-address")
@option("--service", "services", metavar="SERVICE", multiple=True, help="help-init-service")
@option("--name", metavar="NAME", default="", help="help-init-name")
@option("--interface", "devices", metavar="DEVICE", multiple=True, help="help-init-device")
@option("--ping", metavar="IP", help="help-init-ping")
@option("--profile", type=click.Choice(list(PROFILES)), help="help-init-profile")
@option("--node", metavar="NAME", help="help-init-node")
def init(
    invocation: Invocation,
    *,
    directory: str | None,
    peers: tuple[str, ...],
    witnesses: tuple[str, ...],
    peer_addresses: tuple[str, ...],
    address: str | None,
    services: tuple[str, ...],
    name: str,
    devices: tuple[str, ...],
    ping: str | None,
    profile: str | None,
    node: str | None,
) -> int:
    path = Path(directory or get_config_dir()).absolute()
    refuse_existing(path)
    if not peers:
        raise ControlError("init-no-peer")
    node = parse_option("--node", node or os.uname().nodename, values.parse_node_name)
    witnesses = tuple(parse_option("--witness", witness, values.parse_node_name) for witness in witnesses)
    peers = tuple(dict.fromkeys((*(parse_option("--peer", p, values.parse_node_name) for p in peers), *witnesses)))
    if node in peers:
        raise ControlError("init-peer-self", peer=node)
    vip = _resolve_vip(address) if address else None
    route = procfs_net.find_default_route()
    if ping:
        ping = parse_option("--ping", ping, values.parse_host_ipv4)
    else:
        ping = route[0] if route else None
    links = tuple(_select_links(devices, peer_addresses, vip, route))
    check_services(services)
    spec = vip.spec if vip else None
    _write(invocation, path, InitOptions(node, peers, witnesses, links, ping, spec, services, name, profile or ""))
    return EXIT_OK


def _write(invocation: Invocation, directory: Path, options: InitOptions) -> None:
    """Write the configuration and print the next steps. If ControlError is raised, no new file remains."""
    texts = render_files(options)
    with create_files(directory, texts):
        is_local = options.node == os.uname().nodename.lower()
        problems = preflight.run_preflight(directory, options.node, check_host=is_local).problems
        if error := next((p for p in problems if p.severity is Severity.ERROR), None):
            raise ControlError("init-refused", error=format_message(error.code, **dict(error.args)))
    paths = [directory / name for name in texts]
    copy = ["hbctl", "config", "copy", *(f"root@{peer}" for peer in options.peers)]
    copy += [] if directory == get_config_dir().absolute() else ["--config", str(directory)]
    units = [spec.removeprefix("systemd:") for spec in options.services if spec.startswith("systemd:")]
    steps = [
        format_message("init-next-read"),
        format_message("init-next-copy", command=shlex.join(copy)),
        *([format_message("init-next-boot", units=" ".join(units))] if units else []),
        format_message("init-next-start", number=4 if units else 3, dir=directory),
        format_message("init-next-doctor"),
    ]
    if invocation.json:
        summary = {
            "node": options.node,
            "peer": options.peers[0],
            "peers": list(options.peers),
            "witness": list(options.witnesses),
            "interfaces": [device for device, _ in options.links],
            "ping": options.ping,
            "address": options.address,
            "services": list(options.services),
        }
        print_json(
            {
                "changed": True,
                "files": [str(p) for p in paths],
                **summary,
                "problems": preflight.problems_to_json(problems),
                "next": steps,
            }
        )
    else:
        unresolved = [
            format_message("init-peer-unknown", peer=peer) for peer in options.peers if not resolve_hostname(peer)
        ]
        print_lines(
            [format_message("init-wrote", path=path) for path in paths]
            + preflight.format_problems(problems)
            + unresolved
            + steps
        )


def _resolve_vip(spec: str) -> Address:
    """Parse --address, taking a missing prefix length or interface from the subnet that contains it."""
    parsed = parse_address(spec)
    if parsed.prefix is not None and parsed.device is not None:
        return parsed
    for net, device in procfs_net.list_connected_subnets():
        if ip_address(parsed.ip) in net:
            return Address(
                parsed.ip, parsed.prefix or net.prefixlen, parsed.device or device, parsed.broadcast, parsed.label
            )
    raise ControlError("init-vip-not-on-subnet", ip=parsed.ip)


def _select_links(
    requested: Sequence[str], peer_addresses: Sequence[str], vip: Address | None, route: tuple[str, str] | None
) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield each heartbeat link as (interface, addresses): unicast for each --peer-address, otherwise multicast.

    The addresses are (local, peer) for unicast, and empty for multicast.
    """
    devices = [d for d in procfs_net.list_interfaces() if d != "lo"]
    for device in requested:
        if device not in devices:
            raise ControlError("init-device", device=device, devices=", ".join(devices) or "-")
    for ip in peer_addresses:
        yield _resolve_ucast_link(parse_option("--peer-address", ip, values.parse_host_ipv4), vip)
    if peer_addresses:
        return
    default_device = next((d for d in (vip and vip.device, route and route[1]) if d in devices), None)
    if default_device is None and len(devices) == 1:
        default_device = devices[0]
    selected = requested or ([default_device] if default_device else [])
    if not selected:
        raise ControlError("init-no-device", devices=", ".join(devices) or "-")
    for device in dict.fromkeys(selected):
        yield device, ()


def _resolve_ucast_link(ip: str, vip: Address | None) -> tuple[str, tuple[str, ...]]:
    """Return (interface, (local address, peer address)) for a peer on a directly connected subnet."""
    for net, device in procfs_net.list_connected_subnets():
        local_ips = sorted(
            a for a in procfs_net.list_local_addresses() if ip_address(a) in net and (vip is None or a != vip.ip)
        )
        if ip_address(ip) in net and local_ips:
            return device, (local_ips[0], ip)
    raise ControlError("init-peer-not-on-subnet", ip=ip)
