"""`hbctl init`: write a first configuration that passes `hbctl check`, with explanatory comments.

Settings that the options omit are detected from this host. Either all files are written or none, and no existing file
is overwritten. The files are kept only if they pass the same validation as at hbcored's startup. The key is newly
generated and never printed.
"""

from __future__ import annotations

import argparse
import os
import shlex
from collections.abc import Callable, Iterator
from ipaddress import ip_address
from pathlib import Path

from msgspec import Struct

from hbcore.admin.check import preflight
from hbcore.admin.doctor.collect import resolve_hostname
from hbcore.admin.new_config import create_files, format_comment, refuse_existing, render_authkeys
from hbcore.api.errors import ControlError
from hbcore.cli.output import print_json, print_lines
from hbcore.config.edit import group_edit
from hbcore.config.load import HBCORE_YAML, REQUIRED_FILES
from hbcore.config.parsers.ha_cf_links import MCAST_EXAMPLE
from hbcore.config.syntax import address, paste_artifacts, values
from hbcore.config.syntax.values import ParseFailure
from hbcore.host.net import procfs_net
from hbcore.messages import format_message
from hbcore.model.config import Address, Severity
from hbcore.model.timing import STANDARD


class InitOptions(Struct, frozen=True):
    """The settings for a new configuration.

    Attributes:
        node: This node's name.
        peers: The names of all other nodes, including witnesses.
        witnesses: The peers that only vote.
        links: Pairs of an interface and its unicast addresses, the local one first. No addresses means multicast.
        ping: The address of the ping node, if any.
        address: The virtual IP address in haresources syntax, if any.
        services: The group's other resources in haresources syntax.
    """

    node: str
    peers: tuple[str, ...]
    witnesses: tuple[str, ...]
    links: tuple[tuple[str, tuple[str, ...]], ...]
    ping: str | None
    address: str | None
    services: tuple[str, ...]


def run_init(args: argparse.Namespace) -> int:
    """Write the configuration, print the next steps and return 0.

    Raises:
        ControlError: A file already exists, an option is invalid, or writing or validation failed. No new file remains.
    """
    directory = Path(args.dir).absolute()
    refuse_existing(directory)
    options = resolve_options(args)
    texts = render_files(options)
    with create_files(directory, texts):
        is_local = options.node == os.uname().nodename.lower()
        problems = preflight.run_preflight(directory, options.node, check_host=is_local).problems
        if error := next((p for p in problems if p.severity is Severity.ERROR), None):
            raise ControlError("init-refused", error=format_message(error.code, **dict(error.args)))
    paths = [directory / name for name in texts]
    hosts = " ".join(f"root@{peer}" for peer in options.peers)
    units = [spec.removeprefix("systemd:") for spec in options.services if spec.startswith("systemd:")]
    steps = [
        format_message("init-next-read"),
        format_message(
            "init-next-copy" if len(options.peers) == 1 else "init-next-copy-all",
            paths=shlex.join(map(str, paths)),
            hosts=hosts,
            dir=shlex.quote(str(directory)),
        ),
        *([format_message("init-next-boot", units=" ".join(units))] if units else []),
        format_message("init-next-start", number=4 if units else 3, dir=directory),
        format_message("init-next-doctor"),
        format_message("init-next-explain", dir=directory),
    ]
    if args.json:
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
    return 0


# -- Options and detection ---------------------------------------------------------------------------------------------


def resolve_options(args: argparse.Namespace, proc: Path = procfs_net.PROC) -> InitOptions:
    """Validate the command-line options and detect the missing settings from this host.

    Args:
        args: The parsed command line.
        proc: The procfs path from which to read the network configuration.

    Raises:
        ControlError: An option is invalid, or is required because the setting cannot be detected.
    """
    if not args.peer:
        raise ControlError("init-no-peer")
    node = _parse_option("--node", args.node or os.uname().nodename, values.parse_node_name)
    witnesses = tuple(_parse_option("--witness", name, values.parse_node_name) for name in args.witness or ())
    peers = tuple(
        dict.fromkeys((*(_parse_option("--peer", name, values.parse_node_name) for name in args.peer), *witnesses))
    )
    if node in peers:
        raise ControlError("init-peer-self", peer=node)
    vip = _resolve_vip(args.address, procfs_net.list_connected_subnets(proc)) if args.address else None
    route = procfs_net.find_default_route(proc)
    ping = _parse_option("--ping", args.ping, values.parse_host_ipv4) if args.ping else route[0] if route else None
    links = tuple(_select_links(args, vip, route, proc))
    spec = vip.spec if vip else None
    for service in args.service or ():
        if set(service) & set(" \t\r\n#\\"):
            raise ControlError(
                "init-option", option="--service", error=format_message("script-name-bad", value=service)
            )
    return InitOptions(node, peers, witnesses, links, ping, spec, tuple(args.service or ()))


def _parse_option(option: str, text: str, parse: Callable[[str], str | ParseFailure]) -> str:
    if (artifact := paste_artifacts.find_artifact(text)) is not None:
        message = format_message(
            artifact.code, column=artifact.column, suggestion=artifact.corrected_line, **artifact.args
        )
        raise ControlError("init-option", option=option, error=message)
    value = parse(text)
    if isinstance(value, ParseFailure):
        raise ControlError(
            "init-option", option=option, error=format_message(value.code, option=option, **dict(value.args))
        )
    return value


def _resolve_vip(spec: str, subnets: procfs_net.Subnets) -> Address:
    """Parse --address, taking a missing prefix length or interface from the subnet that contains it."""
    parsed = address.parse(spec)
    if isinstance(parsed, ParseFailure):
        raise ControlError(
            "init-option",
            option="--address",
            error=format_message(parsed.code, option="--address", **dict(parsed.args)),
        )
    if parsed.prefix is not None and parsed.device is not None:
        return parsed
    for net, device in subnets:
        if ip_address(parsed.ip) in net:
            return Address(
                parsed.ip, parsed.prefix or net.prefixlen, parsed.device or device, parsed.broadcast, parsed.label
            )
    raise ControlError("init-vip-not-on-subnet", ip=parsed.ip)


def _select_links(
    args: argparse.Namespace, vip: Address | None, route: tuple[str, str] | None, proc: Path
) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield each heartbeat link as (interface, addresses): unicast for each --peer-address, otherwise multicast.

    The addresses are (local, peer) for unicast, and empty for multicast.
    """
    devices = [d for d in procfs_net.list_interfaces(proc) if d != "lo"]
    for device in args.device or ():
        if device not in devices:
            raise ControlError("init-device", device=device, devices=", ".join(devices) or "-")
    for ip in args.peer_address or ():
        yield _resolve_ucast_link(_parse_option("--peer-address", ip, values.parse_host_ipv4), vip, proc)
    if args.peer_address:
        return
    default_device = next((d for d in (vip and vip.device, route and route[1]) if d in devices), None)
    selected = args.device or ([default_device] if default_device else devices if len(devices) == 1 else [])
    if not selected:
        raise ControlError("init-no-device", devices=", ".join(devices) or "-")
    for device in dict.fromkeys(selected):
        yield device, ()


def _resolve_ucast_link(ip: str, vip: Address | None, proc: Path) -> tuple[str, tuple[str, ...]]:
    """Return (interface, (local address, peer address)) for a peer on a directly connected subnet."""
    for net, device in procfs_net.list_connected_subnets(proc):
        local_ips = sorted(
            a for a in procfs_net.list_local_addresses(proc) if ip_address(a) in net and (vip is None or a != vip.ip)
        )
        if ip_address(ip) in net and local_ips:
            return device, (local_ips[0], ip)
    raise ControlError("init-peer-not-on-subnet", ip=ip)


# -- File contents -----------------------------------------------------------------------------------------------------


def render_files(options: InitOptions) -> dict[str, str]:
    """Return the text of each configuration file by name. authkeys has a newly generated key."""
    nodes = (options.node, *options.peers)
    timers = {
        "keepalive": values.format_time(STANDARD.keepalive_ns),
        "deadtime": values.format_time(STANDARD.deadtime_ns),
    }
    links = dict.fromkeys(
        line
        for device, ips in options.links
        for line in ([f"ucast {device} {ip}" for ip in ips] or [" ".join(("mcast", device, *MCAST_EXAMPLE[1:]))])
    )
    ha_cf = [
        *format_comment("file-ha-header", nodes=", ".join(nodes), node=options.node), "",
        *format_comment("file-ha-log"), "logfile /var/log/ha-log", "",
        *format_comment("file-ha-timers", **timers), "",
        *format_comment("file-ha-ucast" if options.links[0][1] else "file-ha-mcast"), *links, "",
        *format_comment("file-ha-ping" if options.ping else "file-ha-no-ping"),
        *([f"ping {options.ping}"] if options.ping else []), "",
        *format_comment("file-ha-failback"), "auto_failback on", "",
        *format_comment("file-ha-node"), *(f"node {name}" for name in nodes),
    ]  # fmt: skip
    group = [options.node, *([options.address] if options.address else []), *options.services]
    resources = [*format_comment("file-res-header"), *format_comment("file-res-script")]
    if len(group) == 1:
        resources += [
            *format_comment("file-res-none"),
            f"#   {options.node} 192.168.1.100/24/{options.links[0][0]} httpd",
        ]
    else:
        resources += ["", " ".join(group)]
    files = dict(zip(REQUIRED_FILES, (ha_cf, render_authkeys(), resources), strict=True))
    if options.witnesses:
        files[HBCORE_YAML] = [
            "schema: 1",
            *format_comment("file-yaml-witness"),
            f"witness: [{', '.join(options.witnesses)}]",
        ]
    texts = {name: "\n".join(lines) + "\n" for name, lines in files.items()}
    if len(group) > 1:
        group_files = group_edit.GroupFiles(texts["haresources"], texts.get(HBCORE_YAML, ""))
        if yaml := group_edit.apply_default_failback(group_files, 0).yaml:
            texts[HBCORE_YAML] = yaml
    return texts
