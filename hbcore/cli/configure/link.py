"""`hbctl link list | add | remove`: show and change the heartbeat links."""

from __future__ import annotations

import sys
from typing import get_args

import click
import msgspec

from hbcore.api.requests.link import AddLink, LinkMedia, RemoveLink
from hbcore.cli import render
from hbcore.cli.changes import run_change
from hbcore.cli.command import Invocation, argument, command, edit_options, option
from hbcore.cli.output import EXIT_OK, print_json, print_lines
from hbcore.messages import format_message

_MEDIA = click.Choice(get_args(LinkMedia))


@command
def list_links(invocation: Invocation) -> int:
    status = invocation.query_api(lambda client: client.get_status())
    directives = {link.name: link.directive for link in status.local_settings.links} if status.local_settings else {}
    if invocation.json:
        print_json(
            [
                {"node": status.node, "directive": directives.get(link.name), **msgspec.to_builtins(link)}
                for link in status.links
            ]
        )
        return EXIT_OK
    rows = [
        (
            directives.get(link.name, f"{link.media} {link.name}"),
            status.node,
            link.peer,
            render.StateLabel(link.state),
            "-" if link.rtt_ms is None else f"{link.rtt_ms:.1f} ms",
            link.reason or "",
        )
        for link in status.links
    ]
    print_lines(render.format_table([format_message("link-columns").split(), *rows], render.Colorizer(sys.stdout), ""))
    return EXIT_OK


@command
@argument("media", metavar="TYPE", type=_MEDIA, help="help-link-type")
@argument("device", help="help-link-device")
@argument("addresses", metavar="[ADDRESS]...", nargs=-1, help="help-link-add-address")
@option("--node-device", metavar="NODE=DEVICE", multiple=True, help="help-link-node-device")
@option("--port", metavar="PORT", type=click.IntRange(1, 65535), help="help-link-port")
@option("--ttl", metavar="HOPS", type=click.IntRange(1, 255), help="help-link-ttl")
@edit_options
def add(
    invocation: Invocation,
    *,
    media: LinkMedia,
    device: str,
    addresses: tuple[str, ...],
    node_device: tuple[str, ...],
    port: int | None,
    ttl: int | None,
) -> int:
    request = AddLink(
        media=media, device=device, addresses=list(addresses), node_device=list(node_device), port=port, ttl=ttl
    )
    return run_change(invocation, request)


@command
@argument("media", metavar="TYPE", type=_MEDIA, help="help-link-type")
@argument("device", help="help-link-device")
@argument("addresses", metavar="[ADDRESS]...", nargs=-1, help="help-link-remove-address")
@option("--node-device", metavar="NODE=DEVICE", multiple=True, help="help-link-node-device")
@edit_options
def remove(
    invocation: Invocation, media: LinkMedia, device: str, addresses: tuple[str, ...], node_device: tuple[str, ...]
) -> int:
    request = RemoveLink(media=media, device=device, addresses=list(addresses), node_device=list(node_device))
    return run_change(invocation, request)
