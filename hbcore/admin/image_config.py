"""Create the configuration of a node in the container image from environment variables and a secret file.

The hosts do this independently, so the same variables must give the same haresources and hbcore.yaml, in every release
and language: a host that is rebuilt later then has the cluster's first version, and fetches the rest. Other contents
would count as a history that has diverged (docs/design/configuration.md#versions). These two files therefore have no
comments, and do not come from `hbcore.admin.first_config`.

After the first start, the files are the configuration, and hbctl may have changed them. A changed variable is refused,
because applying it could undo such a change, and ignoring it would mislead. The keys do follow a new secret, and an
unedited ha.cf follows a peer's address, because a typing error in that often shows only once the node runs.
"""

from __future__ import annotations

import hmac
import json
import os
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Network, IPv6Network, ip_address
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.admin.first_config import parse_option
from hbcore.admin.new_config import create_files
from hbcore.api.errors import ControlError
from hbcore.config.load import HBCORE_YAML, parse_draft
from hbcore.config.parsers import tunnel_key
from hbcore.config.syntax import address, values
from hbcore.config.syntax.values import ParseFailure
from hbcore.file_text import decode_text, find_invalid
from hbcore.host.net import procfs_net
from hbcore.host.storage import atomic_file
from hbcore.host.storage.config_modes import PRIVATE_MODE
from hbcore.host.storage.config_versions import VersionStore
from hbcore.model.config import Address, GroupDef, has_errors
from hbcore.model.timing import PROFILES
from hbcore.paths import TUNNEL_KEY, get_local_node_name
from hbcore.redact import mask_secrets

PREFIX = "HB_"
NODES, ADDRESSES, CHECK, PING, PROFILE = SETTINGS = ("HB_NODES", "HB_ADDRESSES", "HB_CHECK", "HB_PING", "HB_PROFILE")
SECRET_FILE = "HB_SECRET_FILE"
DEFAULT_SECRET_PATH = "/run/secrets/hbtui"  # where Podman and Docker mount a secret of that name
MAX_SECRET_BYTES = 1024
GROUP_NAME = "vip"
ORIGIN_FILE = ".variables"
ORIGIN_FORMAT = 1


class Origin(msgspec.Struct, frozen=True):
    """What a configuration was created from.

    Attributes:
        settings: The values of those `SETTINGS` that were set.
        fingerprint: Identifies the secret of the current keys, without revealing it.
    """

    settings: dict[str, str]
    fingerprint: str


def prepare_config(directory: Path, environ: Mapping[str, str]) -> bool:
    """Make sure that the directory has a configuration, and return whether it was created now.

    Raises:
        ControlError: A variable or the secret is missing, invalid, or in conflict with an existing configuration.
        OSError, StateFileError: The directory cannot be read or written.
    """
    variables = _read_variables(environ)
    settings = {name: value for name in SETTINGS if (value := variables.get(name))}
    secret_path = variables.get(SECRET_FILE) or DEFAULT_SECRET_PATH
    if not os.path.lexists(directory / "ha.cf"):
        _create(directory, settings, secret_path)
        return True
    origin = atomic_file.read(directory / ORIGIN_FILE, ORIGIN_FORMAT, Origin)
    if origin is None:
        if settings:
            raise ControlError("image-variables-unused", variable=next(iter(settings)), dir=directory)
        return False
    if settings:
        origin = _follow_peers(directory, origin, settings)
        _require_unchanged(directory, origin.settings, settings)
    if settings or SECRET_FILE in variables or os.path.lexists(secret_path):
        _follow_secret(directory, origin, _read_secret(secret_path))
    return False


def _read_variables(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the image's variables, normalized. Raises ControlError if one is misspelled or is not text."""
    known = (*SETTINGS, SECRET_FILE)
    variables = {}
    for raw_name, value in sorted(environ.items()):
        name = raw_name.removeprefix("\ufeff")  # Podman leaves the byte order mark of an --env-file in its first name
        if not name.upper().startswith(PREFIX):
            continue
        if name not in known:
            raise ControlError("image-variable-unknown", variable=name, known=", ".join(known))
        if find_invalid(value) >= 0:
            raise ControlError("image-variable-encoding", variable=name)
        variables[name] = _normalize(name, value)
    return variables


def _normalize(name: str, value: str) -> str:
    """Return the value without the differences that have no meaning. A list may have commas or spaces."""
    return ",".join(value.replace(",", " ").split()) if name in (NODES, ADDRESSES) else value.strip()


def _create(directory: Path, settings: dict[str, str], secret_path: str) -> None:
    if missing := [name for name in (NODES, ADDRESSES) if name not in settings]:
        raise ControlError("image-variable-missing", variable=missing[0], dir=directory)
    nodes = parse_nodes(settings[NODES])
    texts = render_shared_files(next(iter(nodes)), settings)
    secret = _read_secret(secret_path)
    texts |= render_keys(secret)
    texts["ha.cf"] = _render_ha_cf(nodes, settings.get(PING, ""))  # last, since it marks the configuration as complete
    groups = parse_draft({name: text.encode() for name, text in texts.items()}).groups
    _check_addresses(groups)
    _check_peers(nodes, groups)
    with create_files(directory, texts):
        # Before the slow checks, or a kill during them would leave files that seem to be the administrator's own.
        atomic_file.write(directory / ORIGIN_FILE, ORIGIN_FORMAT, Origin(settings, _compute_fingerprint(secret)))
        problems = run_preflight(directory, get_local_node_name()).problems
        if errors := format_problems(problem for problem in problems if has_errors([problem])):
            (directory / ORIGIN_FILE).unlink()
            raise ControlError("image-variables-invalid", errors="\n".join(errors))


def _check_addresses(groups: Iterable[GroupDef]) -> None:
    """Refuse what hbcored would run, but is most likely a mistake, while the variable can still be corrected."""
    for group in groups:
        for vip in group.addresses:
            _require_subnet(vip)
        for check in group.checks:
            host = urlsplit(check.target if "://" in check.target else f"//{check.target}").hostname
            if any(host == vip.ip for vip in group.addresses):
                raise ControlError("image-check-virtual-ip", ip=host)


def _check_peers(nodes: Mapping[str, str], groups: Iterable[GroupDef]) -> None:
    """Refuse an address that no other host of this subnet can have. This node would start alone, and stay so.

    The peers are not asked, because they may be down, or not have their containers yet.
    """
    subnet, _ = _get_own_subnet(nodes)
    own = nodes[get_local_node_name()]
    taken = {*procfs_net.list_local_addresses(), *(vip.ip for group in groups for vip in group.addresses)}
    if subnet.num_addresses > 2:  # RFC 3021
        taken |= {str(subnet.network_address), str(subnet.broadcast_address)}
    for node, ip in nodes.items():
        if ip_address(ip) not in subnet:
            raise ControlError("image-peer-no-subnet", node=node, ip=ip, subnet=str(subnet))
        if ip != own and ip in taken:
            raise ControlError("image-peer-not-host", node=node, ip=ip)


def _get_own_subnet(nodes: Mapping[str, str]) -> tuple[IPv4Network | IPv6Network, str]:
    """Return the subnet of this host's address in HB_NODES, and its interface. Raises ControlError if there is none."""
    node = get_local_node_name()
    if node not in nodes:
        raise ControlError("image-node-unlisted", node=node, nodes=", ".join(nodes))
    if nodes[node] not in procfs_net.list_local_addresses():
        raise ControlError("image-address-absent", node=node, ip=nodes[node])
    for subnet, device in procfs_net.list_connected_subnets():
        if ip_address(nodes[node]) in subnet:
            return subnet, device
    raise ControlError("image-node-no-subnet", node=node, ip=nodes[node])


def _require_subnet(vip: Address) -> None:
    subnets = [subnet for subnet, _ in procfs_net.list_connected_subnets() if ip_address(vip.ip) in subnet]
    if vip.device is None and not subnets:
        raise ControlError("image-address-no-subnet", ip=vip.ip)
    if vip.device is not None and vip.device not in (devices := procfs_net.list_interfaces()):
        raise ControlError("image-address-no-device", device=vip.device, devices=", ".join(devices))
    if vip.prefix is None and subnets:  # only a mask reveals the network and broadcast addresses
        parse_option(ADDRESSES, f"{vip.ip}/{subnets[0].prefixlen}", _parse_virtual_ip)


def parse_nodes(text: str) -> dict[str, str]:
    """Return the address of each node in the normalized value of HB_NODES. Raises ControlError if it is invalid."""
    entries = [entry.partition("=") for entry in text.split(",")]
    if len(entries) < 2 or not all(name and ip for name, _, ip in entries):
        raise ControlError("image-nodes-syntax", value=text)
    nodes = {
        parse_option(NODES, name, values.parse_node_name): parse_option(NODES, ip, values.parse_host_ipv4)
        for name, _, ip in entries
    }
    if len(set(nodes.values())) < len(entries):
        raise ControlError("image-nodes-repeated", value=text)
    return nodes


def render_shared_files(preferred_node: str, settings: Mapping[str, str]) -> dict[str, str]:
    """Return haresources and hbcore.yaml. The text must never change; see the module's docstring.

    Raises:
        ControlError: A setting is invalid.
    """
    specs = settings[ADDRESSES].split(",")
    ips = [parse_option(ADDRESSES, spec, _parse_virtual_ip) for spec in specs]
    lines = ["schema: 1"]
    if profile := settings.get(PROFILE):
        if profile not in PROFILES:
            raise ControlError("image-profile", value=profile, known=", ".join(PROFILES))
        lines.append(f"profile: {profile}")
    if check := settings.get(CHECK):
        if mask_secrets(check) != check:
            raise ControlError("image-check-secret")
        kind = "http" if "://" in check else "tcp"
        lines += ["checks:", "  service:", f"    {kind}: {json.dumps(check)}", "    interval: 1s"]
    lines += ["groups:", f"  {json.dumps(ips[0])}:", f"    name: {GROUP_NAME}"]
    lines += ["    checks: [service]"] if check else []
    return {"haresources": f"{preferred_node} {' '.join(specs)}\n", HBCORE_YAML: "\n".join(lines) + "\n"}


def _parse_virtual_ip(spec: str) -> str | ParseFailure:
    parsed = address.parse(spec)
    return parsed if isinstance(parsed, ParseFailure) else parsed.ip


def _render_ha_cf(nodes: Mapping[str, str], ping: str) -> str:
    """Return this host's ha.cf. It names no log file, because the container runtime keeps and rotates the output."""
    _, device = _get_own_subnet(nodes)
    if ping:
        ping = parse_option(PING, ping, values.parse_host_ipv4)
    elif route := procfs_net.find_default_route():
        ping = route[0]
    lines = [f"ucast {device} {ip}" for ip in nodes.values()]
    lines += [f"ping {ping}"] if ping else []
    lines += ["auto_failback on", *(f"node {name}" for name in nodes)]
    return "\n".join(lines) + "\n"


def _follow_peers(directory: Path, origin: Origin, settings: dict[str, str]) -> Origin:
    """Write ha.cf again if only the addresses of peers have changed, and it has no edit. Return the origin then."""
    first = origin.settings
    if NODES not in settings or settings == first or settings | {NODES: first[NODES]} != first:
        return origin
    old, new, node = parse_nodes(first[NODES]), parse_nodes(settings[NODES]), get_local_node_name()
    if list(old) != list(new) or old.get(node) != new.get(node):
        return origin
    files, ping = VersionStore(directory).read_files(), settings.get(PING, "")
    if files["ha.cf"] != _render_ha_cf(old, ping).encode():
        return origin
    _check_peers(new, parse_draft(files).groups)
    atomic_file.write_bytes(directory / "ha.cf", _render_ha_cf(new, ping).encode(), PRIVATE_MODE)
    origin = Origin(settings, origin.fingerprint)
    atomic_file.write(directory / ORIGIN_FILE, ORIGIN_FORMAT, origin)
    return origin


def _require_unchanged(directory: Path, first: Mapping[str, str], settings: Mapping[str, str]) -> None:
    for name in SETTINGS:
        value = settings.get(name, "")
        if value != first.get(name, "") and not (name == NODES and value and _lists_members(directory, value)):
            raise ControlError("image-variable-changed", variable=name, first=first.get(name, ""))


def _lists_members(directory: Path, text: str) -> bool:
    """True if a value of HB_NODES agrees with ha.cf, as it should after `hbctl node add`."""
    nodes = parse_nodes(text)
    config = parse_draft(VersionStore(directory).read_files())
    return set(nodes) == set(config.nodes) and set(nodes.values()) <= {link.target for link in config.links}


# -- Keys --------------------------------------------------------------------------------------------------------------


def _read_secret(path: str) -> bytes:
    """Return the secret. As in tunnel.key, it cannot be a passphrase, which one captured heartbeat would expose."""
    try:
        with open(path, "rb") as file:
            keys = tunnel_key.parse(decode_text(file.read(MAX_SECRET_BYTES)))
    except OSError as error:
        # The variable is not quoted, in case it holds the secret itself.
        raise ControlError("image-secret-unreadable", default=DEFAULT_SECRET_PATH, error=error.strerror) from None
    if len(keys) != 1:
        raise ControlError("image-secret-invalid", path=path)
    return keys[0]


def _derive_key(secret: bytes, purpose: str) -> bytes:
    return hmac.digest(secret, f"hbtui {purpose}".encode(), "sha256")


def _compute_fingerprint(secret: bytes) -> str:
    return _derive_key(secret, "fingerprint").hex()


def render_keys(secret: bytes) -> dict[str, str]:
    """Return authkeys and tunnel.key. Their keys are independent, because a witness gets only the first."""
    return {
        "authkeys": f"auth 1\n1 sha256 {_derive_key(secret, 'heartbeats').hex()}\n",
        TUNNEL_KEY: tunnel_key.render([_derive_key(secret, "tunnel")]),
    }


def _follow_secret(directory: Path, origin: Origin, secret: bytes) -> None:
    """Replace the keys if the secret is a new one. Otherwise they stay, even if the administrator has edited them."""
    fingerprint = _compute_fingerprint(secret)
    if fingerprint != origin.fingerprint:
        for name, text in render_keys(secret).items():
            atomic_file.write_bytes(directory / name, text.encode(), PRIVATE_MODE)
        atomic_file.write(directory / ORIGIN_FILE, ORIGIN_FORMAT, Origin(origin.settings, fingerprint))
