"""The form that adds a heartbeat link, and the request that removes one."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping
from functools import partial
from typing import cast, get_args

from hbcore.api.requests.link import AddLink, LinkMedia, RemoveLink
from hbcore.messages import format_message
from hbtui.views.links import HeartbeatLink
from hbtui.widgets.form import FormField
from hbtui.widgets.form_fields import build_range_validator, validate_ip_address, validate_port, validate_word
from screens.dialogs.form import FormDialog


def build_link_dialog(short_names: Mapping[str, str]) -> FormDialog:
    """Return the dialog for a cluster whose nodes have these short names, by full name."""
    fields = [
        FormField("media", "Type", kind="choice",
                  choices=[(media, format_message(f"tui-link-{media}")) for media in get_args(LinkMedia)],
                  help="Unicast works on any network. Use a network that does not fail together with the other links."),
        FormField("interface", "Interface", example="eth1", required=True, validate=validate_word,
                  visible_if=_is_media("ucast", "mcast", "bcast"),
                  help="The network interface. If its name differs between the nodes, see Advanced."),
        FormField("serial", "Serial port", example="/dev/ttyS0", required=True, validate=validate_word,
                  visible_if=_is_media("serial")),
        *(FormField(f"address:{node}", format_message("tui-link-address-of", node=name), required=True,
                    example=f"10.0.1.{list(short_names).index(node) + 1}", validate=validate_ip_address,
                    visible_if=_is_media("ucast"),
                    help=format_message("tui-link-address-help"), translate=False)
          for node, name in short_names.items()),
        FormField("group", "Multicast group", "225.0.0.1", validate=_validate_group, visible_if=_is_media("mcast")),
        FormField("port", "UDP port", "694", advanced=True, validate=validate_port, visible_if=_is_media("mcast")),
        FormField("ttl", "TTL", "1", advanced=True, validate=build_range_validator(1, 255),
                  visible_if=_is_media("mcast")),
        *(FormField(f"device:{node}", format_message("tui-link-device-on", node=name), advanced=True,
                    validate=validate_word, help=format_message("tui-link-device-help"), translate=False)
          for node, name in short_names.items()),
    ]  # fmt: skip
    return FormDialog(format_message("tui-link-add"), fields, partial(_build_add_request, short_names))


def _is_media(*media: str) -> Callable[[Mapping[str, str]], bool]:
    return lambda values: values["media"] in media


def _validate_group(value: str) -> str | None:
    is_valid = validate_ip_address(value) is None and ipaddress.ip_address(value).is_multicast
    return None if is_valid else format_message("tui-link-group")


def _build_add_request(nodes: Mapping[str, str], values: Mapping[str, str]) -> AddLink:
    def list_pairs(prefix: str) -> list[str]:
        return [f"{node}={value}" for node in nodes if (value := values[f"{prefix}:{node}"])]

    return AddLink(
        media=cast(LinkMedia, values["media"]),
        device=values["interface"] or values["serial"],
        addresses=[values["group"]] if values["group"] else list_pairs("address"),
        node_device=list_pairs("device"),
        port=int(values["port"]) if values["port"] else None,
        ttl=int(values["ttl"]) if values["ttl"] else None,
    )


def build_remove_request(link: HeartbeatLink, by_node: Mapping[str, HeartbeatLink]) -> RemoveLink:
    """Return the request that removes a link, given its counterpart on each node."""
    return RemoveLink(
        media=cast(LinkMedia, link.media),
        device=link.device,
        addresses=link.addresses[:1] if link.media == "mcast" else [],
        node_device=[f"{node}={other.device}" for node, other in by_node.items() if other.device != link.device],
    )
