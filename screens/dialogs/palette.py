"""The entries of the command palette (`:`): all currently available actions, and all nodes and groups by name.

Entries use the same app actions and permission checks as the key bindings.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from functools import partial
from itertools import islice
from typing import Any, cast

from textual.command import DiscoveryHit, Hit, Hits, Provider
from textual.content import Content, Span

from hbcore.api.client.public import VERB_COMMANDS, is_in_standby
from hbcore.api.schema.actions import Action
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime, parse_timestamp
from screens.base import BaseApp

MAX_SUGGESTIONS = 30

PaletteEntry = tuple[str, str, Callable[[], Any]]


def iter_commands(app: BaseApp, query: str = "") -> Iterator[PaletteEntry]:
    """Yield the name, help text and callback of each palette entry."""
    model = app.model
    status = model.status
    for item in app.list_offered_actions():
        if item.id == "ui.command":
            continue
        # Match both the translated and the English label.
        labels = [item.format_label(app), *([] if item.live_label else [item.label])]
        name = " ".join(dict.fromkeys(label.lower() for label in labels))
        name += f" {model.selection_name}".rstrip() if item.kinds else ""
        name += f"  ({key})" if (key := item.format_key(app)) else ""
        yield name, item.find_blocker(app) or _(item.help), partial(app.perform, item, model.selection)
    yield _("theme"), _("choose a color theme"), app.action_change_theme
    yield _("screenshot"), _("save a screenshot (SVG)"), app.deliver_screenshot
    if status is None:
        return
    if model.read_only_reason() is None:
        for name, action in _iter_actions(status, query):
            if model.source.supports(VERB_COMMANDS[action.verb]):
                yield name, _("shows the plan first"), partial(app.confirm, action)
    for node in status.nodes:
        yield f"{_('node')} {node.name}", _("go to"), partial(app.show_object, f"node:{node.name}")
    for group in status.groups:
        yield f"{_('group')} {group.display_name}", _("go to"), partial(app.show_object, f"group:{group.name}")


def _iter_actions(status: ClusterStatus, query: str) -> Iterator[tuple[str, Action]]:
    for node in status.nodes:
        verb = "online" if is_in_standby(status, node) else "standby"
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
        yield f"cleanup {name}", Action(verb="cleanup", group=group.name)
        for verb in ("unpin", "start", "stop", "restart"):
            yield f"{verb} {name}", Action(verb=f"group-{verb}", group=group.name)
        # There is an entry for each group and node, so only the verb that the query starts with is expanded.
        for verb in (
            verb for verb in ("move", "promote", "ban") if query and verb.startswith(query.lower().split()[0])
        ):
            for node in status.nodes:
                if verb == "ban" or node.name != group.node:
                    yield f"{verb} {name} {node.name}", Action(verb=f"group-{verb}", group=group.name, node=node.name)


def _escape(text: str) -> str:
    """Escape a help text, which the palette parses as markup. `textual.markup.escape` misses some brackets."""
    return text.replace("[", "\\[")


class PaletteProvider(Provider):
    """The Textual command provider for the palette. If the query is a time, it also offers to show the history then."""

    @property
    def _host(self) -> BaseApp:
        return cast(BaseApp, self.app)

    async def discover(self) -> Hits:
        for name, text, run in islice(iter_commands(self._host), MAX_SUGGESTIONS):
            yield DiscoveryHit(Content(name), run, text=name, help=_escape(text))

    async def search(self, query: str) -> Hits:
        at = parse_timestamp(query, time.time())
        if at is not None and self._host.model.source.supports("history"):
            name = format_message("tui-history-go-to", at=format_datetime(at))
            text = format_message("tui-history-help")
            yield Hit(1.0, Content(name), partial(self._host.show_history, at), text=name, help=text)
        matcher = self.matcher(query)
        for name, text, run in iter_commands(self._host, query.strip()):
            score, offsets = matcher.fuzzy_search.match(query, name)
            if score > 0:  # `matcher.highlight` would parse the name as markup
                spans = [Span(offset, offset + 1, matcher.match_style) for offset in offsets]
                yield Hit(score, Content(name, spans), run, text=name, help=_escape(text))
