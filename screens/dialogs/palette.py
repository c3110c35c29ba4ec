"""The entries of the command palette (`:`): all currently available actions, and all nodes and groups by name.

Entries use the same app actions and permission checks as the key bindings.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, cast

from textual.command import DiscoveryHit, Hit, Hits, Provider
from textual.content import Content

from hbcore.api.schema import Action, ClusterStatus
from hbcore.messages.i18n import _
from hbtui.keymap import format_keys
from screens.base import BaseApp

PaletteEntry = tuple[str, str, Callable[[], Any]]


def iter_commands(app: BaseApp) -> Iterator[PaletteEntry]:
    """Yield the name, help text and callback of each palette entry."""
    model = app.model
    status = model.status
    for item in app.list_offered_actions():
        # Match both the translated and the English label.
        label = " ".join(dict.fromkeys((_(item.label).lower(), item.label.lower())))
        name = f"{label}  ({', '.join(format_keys(item.id, item.keys, model.keymap))})"
        yield name, _(item.help), partial(app.perform, item)
    if status is None:
        return
    if model.read_only_reason() is None:
        for name, action in _iter_actions(status):
            if model.source.supports(action.verb):
                yield name, _("shows the plan first"), partial(app.confirm, action)
    for node in status.nodes:
        yield f"{_('node')} {node.name}", _("go to"), partial(app.show_object, f"node:{node.name}")
    for group in status.groups:
        yield f"{_('group')} {group.display_name}", _("go to"), partial(app.show_object, f"group:{group.name}")


def _iter_actions(status: ClusterStatus) -> Iterator[tuple[str, Action]]:
    for node in status.nodes:
        verb = "online" if node.state == "standby" else "standby"
        yield f"{verb} {node.name}", Action(verb=verb, node=node.name)
        yield f"takeover {node.name}", Action(verb="takeover", node=node.name)
        mode = "off" if node.state == "maintenance" else "on"
        yield f"maintenance {mode} {node.name}", Action(verb=f"maintenance-{mode}", node=node.name)
    for mode in ("on", "off"):
        yield f"maintenance {mode}", Action(verb=f"maintenance-{mode}")
    for group in status.groups:
        name = group.display_name
        for mode in ("on", "off"):
            yield f"maintenance {mode} {name}", Action(verb=f"maintenance-{mode}", group=group.name)
        for verb in ("start", "stop", "clear", "restart", "unmanage", "manage"):
            yield f"{verb} {name}", Action(verb=f"group-{verb}", group=group.name)
        for node in status.nodes:
            if node.name != group.node:
                yield f"move {name} {node.name}", Action(verb="group-move", group=group.name, node=node.name)
                yield f"promote {name} {node.name}", Action(verb="group-promote", group=group.name, node=node.name)
            yield f"ban {name} {node.name}", Action(verb="group-ban", group=group.name, node=node.name)


class PaletteProvider(Provider):
    """The Textual command provider for the palette. If the query is a time, it also offers to show the history then."""

    @property
    def _host(self) -> BaseApp:
        return cast(BaseApp, self.app)

    async def discover(self) -> Hits:
        for name, text, run in list(iter_commands(self._host))[:30]:
            yield DiscoveryHit(Content(name), run, text=name, help=text)

    async def search(self, query: str) -> Hits:
        matcher = self.matcher(query)
        for name, text, run in iter_commands(self._host):
            score = matcher.match(name)
            if score > 0:
                yield Hit(score, matcher.highlight(name), run, text=name, help=text)
