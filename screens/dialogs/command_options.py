"""The options of a command in the confirmation dialog, such as its destination or how long a pin lasts."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from msgspec.structs import replace
from textual.app import ComposeResult
from textual.containers import Horizontal, Vertical
from textual.message import Message
from textual.widgets import Input, Label

from hbcore.api.client.public import parse_duration_ns, view_patroni
from hbcore.api.schema.actions import MAX_PIN_DURATION_S, Action
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_duration_option
from hbtui.state.model import AppModel
from hbtui.widgets.key_line import GAP, KeyHint, KeyLine

PLACEMENT_VERBS = ("group-move", "group-ban", "group-promote")
DEFAULT_DURATION = "2h"
MAX_VISIBLE_NODES = 5


class CommandOptions(Vertical):
    """One row of radio buttons for each option that the action has."""

    DEFAULT_CSS = """
    CommandOptions { height: auto; }
    CommandOptions Horizontal { height: 1; }
    CommandOptions #duration { width: 10; }
    """

    class Changed(Message):
        """Posted when `action` or `error` has changed."""

    def __init__(self, model: AppModel, action: Action) -> None:
        super().__init__()
        self.model = model
        self.action = action
        self.error = ""  # why the typed duration is invalid
        self.nodes = model.list_destinations(action.verb, action.group) if action.verb in PLACEMENT_VERBS else []
        self.node_line = KeyLine()
        self.stay_line = KeyLine()
        self.can_ignore_arp = action.confirm_off and not model.is_pacemaker
        self.arp_line = KeyLine()
        self.duration_input = Input(DEFAULT_DURATION, id="duration", max_length=8, compact=True)
        self.stay_row = Horizontal(Label(_("Stay")), self.stay_line, self.duration_input)

    @property
    def has_duration(self) -> bool:
        """True if the action pins or bans groups. A move by Patroni's switchover leaves no pin."""
        status = self.model.status
        if self.action.verb == "group-move" and status and (group := status.find_group(self.action.group)):
            return view_patroni(status, group) is None
        return self.action.verb in (*PLACEMENT_VERBS, "takeover")

    def compose(self) -> ComposeResult:
        if len(self.nodes) > 1:
            yield Horizontal(Label(_("Node")), self.node_line)
        if self.can_ignore_arp:
            yield Horizontal(Label("ARP"), self.arp_line)
        yield self.stay_row

    def on_mount(self) -> None:
        self.paint()

    def list_hints(self) -> list[KeyHint]:
        hints = [KeyHint("n", _("Node"), self.select_next_node)] if len(self.nodes) > 1 else []
        hints += [KeyHint("o", "ARP", self.toggle_arp)] if self.can_ignore_arp else []
        return hints + ([KeyHint("f", _("Stay"), self.toggle_duration)] if self.has_duration else [])

    def paint(self) -> None:
        action = self.action
        index = self.nodes.index(action.node) if action.node in self.nodes else 0
        first = max(0, min(index - MAX_VISIBLE_NODES // 2, len(self.nodes) - MAX_VISIBLE_NODES))
        nodes = {name: self.model.short_name(name) for name in self.nodes[first : first + MAX_VISIBLE_NODES]}
        self.node_line.show(self._build_radio(nodes, action.node, lambda name: self._change(node=name)))
        replies = {False: format_message("tui-arp-trust"), True: format_message("tui-arp-ignore")}
        self.arp_line.show(self._build_radio(replies, action.ignore_arp, lambda value: self._change(ignore_arp=value)))
        forever = format_message("tui-stay-until-cleared" if action.verb == "group-ban" else "tui-stay-until-moved")
        stays = {False: forever, True: format_message("tui-stay-for")}
        hints = self._build_radio(stays, bool(action.duration_s), self.limit_duration)
        self.stay_line.show(hints)
        self.stay_line.styles.width = sum(hint.width for hint in hints) + len(GAP) + 1
        self.stay_row.display = self.has_duration

    def _build_radio(self, labels: Mapping[Any, str], current: object, select: Callable[[Any], None]) -> list[KeyHint]:
        mark = "(*)" if self.model.glyphs.ascii else "(•)"
        return [
            KeyHint(mark if chosen else "( )", label, partial(select, value), enabled=chosen, essential=chosen)
            for value, label in labels.items()
            for chosen in [value == current]
        ]

    def _change(self, **fields: Any) -> None:
        self.action = replace(self.action, **fields)
        self.paint()
        self.post_message(self.Changed())

    def select_next_node(self) -> None:
        if self.nodes:
            index = self.nodes.index(self.action.node) if self.action.node in self.nodes else -1
            self._change(node=self.nodes[(index + 1) % len(self.nodes)])

    def toggle_arp(self) -> None:
        self._change(ignore_arp=not self.action.ignore_arp)

    def toggle_duration(self) -> None:
        if self.has_duration:
            self.limit_duration(not self.action.duration_s and not self.error)

    def limit_duration(self, is_limited: bool) -> None:
        if is_limited:
            self.duration_input.focus()
            self._read_duration()
        else:
            self.error = ""
            self._change(duration_s=0)
            if self.duration_input.has_focus:
                self.screen.set_focus(None)

    def on_input_changed(self) -> None:
        if self.duration_input.has_focus:
            self._read_duration()

    def on_click(self) -> None:
        if self.duration_input.is_mouse_over:
            self._read_duration()

    def _read_duration(self) -> None:
        text = self.duration_input.value.strip()
        seconds = math.ceil((parse_duration_ns(text) or 0) / 1e9)
        if 0 < seconds <= MAX_PIN_DURATION_S:
            self.error = ""
            self._change(duration_s=seconds)
        else:
            self.error = format_message(
                "usage-duration", value=f'"{text}"', limit=format_duration_option(MAX_PIN_DURATION_S)
            )
            self._change()
