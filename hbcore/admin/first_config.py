"""Generate a cluster's first configuration, with explanatory comments, for `hbctl config init` and `cluster setup`."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from msgspec import Struct

from hbcore.admin.new_config import format_comment, render_authkeys
from hbcore.api.errors import ControlError
from hbcore.config.edit import group_edit, profile_edit, yaml_edit
from hbcore.config.load import HBCORE_YAML, REQUIRED_FILES
from hbcore.config.parsers import haresources, tunnel_key
from hbcore.config.parsers.ha_cf_links import MCAST_EXAMPLE
from hbcore.config.syntax import address, paste_artifacts, values
from hbcore.config.syntax.values import ParseFailure
from hbcore.messages import format_message
from hbcore.model.config import Address
from hbcore.model.timing import PROFILES
from hbcore.paths import TUNNEL_KEY
from hbcore.redact import mask_secrets


class InitOptions(Struct, frozen=True):
    """The settings for a new configuration.

    Attributes:
        node: The first node.
        peers: The names of all other nodes, including witnesses.
        witnesses: The peers that only vote.
        links: Pairs of an interface and its unicast addresses. No addresses means multicast.
        ping: The address of the ping node, if any.
        address: The virtual IP address in haresources syntax, if any.
        services: The group's other resources in haresources syntax.
        name: The group's display name, or "".
        profile: The timing profile, or "" for the default.
        prefer: The node that the group prefers, or "" for the first.
        exclusive: The group's `exclusive`: "true", "false", or "" to let its resources decide.
        pair_watchdog: The watchdog device for when the pair has fence devices, or "".
        cluster_name: The name of the cluster, or "".
    """

    node: str
    peers: tuple[str, ...]
    witnesses: tuple[str, ...]
    links: tuple[tuple[str, tuple[str, ...]], ...]
    ping: str | None
    address: str | None
    services: tuple[str, ...]
    name: str = ""
    profile: str = ""
    prefer: str = ""
    exclusive: str = ""
    pair_watchdog: str = ""
    cluster_name: str = ""


def parse_option(option: str, text: str, parse: Callable[[str], str | ParseFailure]) -> str:
    """Parse the value of an option as if it were in a configuration file. Raises ControlError if it is invalid."""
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


def parse_address(spec: str) -> Address:
    """Parse the value of --address. Raises ControlError if it is invalid."""
    parsed = address.parse(spec)
    if isinstance(parsed, ParseFailure):
        error = format_message(parsed.code, option="--address", **dict(parsed.args))
        raise ControlError("init-option", option="--address", error=error)
    return parsed


def check_services(services: Iterable[str]) -> None:
    """Raise ControlError unless each value of --service can be written as a word of haresources."""
    for service in services:
        if mask_secrets(service) != service:
            raise ControlError("init-option", option="--service", error=format_message("init-service-secret"))
        if set(service) & set(" \t\r\n#\\"):
            raise ControlError(
                "init-option", option="--service", error=format_message("script-name-bad", value=service)
            )


def render_files(options: InitOptions) -> dict[str, str]:
    """Return the text of each configuration file by name. authkeys and tunnel.key have newly generated keys.

    Raises:
        ControlError: A pair would have a shared disk, which needs fencing first.
    """
    nodes = (options.node, *options.peers)
    timing = PROFILES[options.profile or "standard"]
    timers = {"keepalive": values.format_time(timing.keepalive_ns), "deadtime": values.format_time(timing.deadtime_ns)}
    links = dict.fromkeys(
        line
        for device, ips in options.links
        for line in ([f"ucast {device} {ip}" for ip in ips] or [" ".join(("mcast", device, *MCAST_EXAMPLE[1:]))])
    )
    ha_cf = [
        *format_comment("file-ha-header", nodes=", ".join(nodes)), "",
        *format_comment("file-ha-log"), "logfile /var/log/ha-log", "",
        *format_comment("file-ha-profile" if options.profile else "file-ha-timers", **timers), "",
        *format_comment("file-ha-ucast" if options.links[0][1] else "file-ha-mcast"), *links, "",
        *format_comment("file-ha-ping" if options.ping else "file-ha-no-ping"),
        *([f"ping {options.ping}"] if options.ping else []), "",
        *format_comment("file-ha-failback"), "auto_failback on", "",
        *format_comment("file-ha-node"), *(f"node {name}" for name in nodes),
    ]  # fmt: skip
    group = [options.prefer or options.node, *([options.address] if options.address else []), *options.services]
    resources = [*format_comment("file-res-header"), *format_comment("file-res-script")]
    if len(group) == 1:
        resources += [
            *format_comment("file-res-none"),
            f"#   {options.node} 192.168.1.100/24/{options.links[0][0]} httpd",
        ]
    else:
        resources += ["", " ".join(group)]
    files = dict(zip(REQUIRED_FILES, (ha_cf, render_authkeys(), resources), strict=True))
    settings = []
    if options.cluster_name:
        settings += [*format_comment("file-yaml-name"), f"name: {yaml_edit.format_data(options.cluster_name)}"]
    if options.profile:
        settings += [*format_comment("file-yaml-profile", **timers), f"profile: {options.profile}"]
    if options.witnesses:
        settings += [*format_comment("file-yaml-witness"), f"witness: [{', '.join(options.witnesses)}]"]
    if options.pair_watchdog:
        settings += [*format_comment("file-yaml-pair-watchdog"), f"pair_watchdog: {options.pair_watchdog}"]
    if settings:
        files[HBCORE_YAML] = ["schema: 1", *settings]
    texts = {name: "\n".join(lines) + "\n" for name, lines in files.items()}
    texts[TUNNEL_KEY] = tunnel_key.generate_file()
    if len(group) > 1:
        group_files = group_edit.GroupFiles(texts["haresources"], texts.get(HBCORE_YAML, ""))
        if options.name:
            group_files = group_edit.edit(group_files, 0, group_edit.GroupEdit(title=options.name))
        members = [resource for line in haresources.parse(texts["haresources"])[0] for resource in line.resources]
        if exclusive := options.exclusive or profile_edit.choose_exclusivity(members, members):
            group_files = group_edit.edit(group_files, 0, group_edit.GroupEdit(options={"exclusive": exclusive}))
        for index, resource in enumerate(members):
            group_files = profile_edit.write_settings(group_files, 0, index, resource, has_check=False)
        if yaml := group_edit.apply_default_failback(group_files, 0).yaml:
            texts[HBCORE_YAML] = yaml
    return texts
