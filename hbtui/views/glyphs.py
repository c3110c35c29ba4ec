"""The Unicode and ASCII glyph sets, and the glyph, tone and label of each state.

Every glyph is one cell wide in every terminal: its East Asian width is "neutral", or it is ASCII. Only the blocks and
lines of charts are "ambiguous". A state's glyph is always accompanied by a label, so that nothing depends on color.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.client.public import get_node_state
from hbcore.api.schema.status import ClusterStatus, NodeStatus
from hbcore.messages.i18n import _

# A semantic style name, such as "ok", "bad", "warn" or "muted". `hbtui.theme.STYLES` defines them all.
Tone = str
# The fields of `Glyphs` that tables refer to by name.
GlyphName = Literal[
    "ok", "bad", "warn", "busy", "pause", "off", "unknown", "fence", "arrow", "ping", "start", "stop", "dot", "line"
]
StatusTone = Literal["ok", "bad", "warn", "busy"]  # the tones that have a glyph of the same name


class Glyphs(Struct, frozen=True):
    """A set of symbols, also accessible as `glyphs[name]`. The defaults are the Unicode set."""

    ok: str = "✔"
    bad: str = "✖"
    warn: str = "!"
    busy: str = "↻"
    pause: str = "❚"
    off: str = "⏻"
    unknown: str = "?"
    fence: str = "⚑"
    arrow: str = "→"
    ping: str = "~"
    expanded: str = "▾"
    collapsed: str = "▸"
    start: str = "+"
    stop: str = "-"
    dot: str = "·"
    bar: str = "│"
    line: str = "━"
    banner: str = "██"
    lost: str = "×"
    ramp: str = "▁▂▃▄▅▆▇█"
    hatch: str = "╱"
    ellipsis: str = "…"
    branch: str = "├"
    last_branch: str = "└"
    ascii: bool = False

    def __getitem__(self, name: GlyphName) -> str:
        value = getattr(self, name)
        assert isinstance(value, str)
        return value


UNICODE = Glyphs()
ASCII = Glyphs(
    ok="+",
    bad="x",
    warn="!",
    busy="*",
    pause="=",
    off="-",
    unknown="?",
    fence="F",
    arrow=">",
    ping="~",
    expanded="-",
    collapsed="+",
    dot=".",
    bar="|",
    line="_",
    banner="##",
    lost="x",
    ramp=".:-=+*#%",
    hatch="/",
    ellipsis="~",
    branch="|",
    last_branch="`",
    ascii=True,
)


def select_glyphs(setting: str = "auto", encoding: str | None = "utf-8", env: Mapping[str, str] = os.environ) -> Glyphs:
    """Return the glyph set for `setting`, which is "auto", "unicode" or "ascii".

    "auto" uses HBTUI_GLYPHS from `env` if that is set, and otherwise selects ASCII unless the output `encoding` is
    UTF-8.
    """
    if setting == "auto":
        setting = env.get("HBTUI_GLYPHS", "auto")
    if setting == "auto":
        utf8 = (encoding or "").lower().replace("-", "") == "utf8"
        setting = "unicode" if utf8 else "ascii"
    return ASCII if setting == "ascii" else UNICODE


class StateStyle(Struct, frozen=True):
    """How a state is displayed: its symbol, style and label."""

    glyph: GlyphName
    tone: Tone
    label: str


_UNKNOWN_STYLE = StateStyle("unknown", "muted", "unknown")

NODE_STYLES = {
    "online": StateStyle("ok", "ok", "online"),
    "standby": StateStyle("pause", "calm", "standby"),
    "maintenance": StateStyle("pause", "calm", "maintenance"),
    "offline": StateStyle("bad", "bad", "OFFLINE"),
    "joining": StateStyle("busy", "busy", "joining"),
    "unclean": StateStyle("bad", "bad", "UNCLEAN"),
    "fencing": StateStyle("fence", "alarm", "fencing"),
    "unreachable": StateStyle("bad", "bad", "unreachable"),
    "unknown": _UNKNOWN_STYLE,
}
CONTACT_STYLES = {
    "self": ("muted", "self"),
    "two-way": ("ok", "two-way"),
    "one-way": ("warn", "one-way"),
    "lost": ("bad", "LOST"),
    "left": ("calm", "left"),
    "never": ("muted", "never"),
}
LINK_STYLES = {
    "up": StateStyle("ok", "ok", "up"),
    "late": StateStyle("warn", "warn", "late"),
    "one-way": StateStyle("warn", "warn", "one-way"),
    "partial": StateStyle("warn", "warn", "partial"),  # only as the summary of a link's paths
    "down": StateStyle("bad", "bad", "DOWN"),
}
PING_STYLES = {"up": StateStyle("ping", "ok", "up"), "down": StateStyle("bad", "bad", "DOWN")}
CHECK_STYLES = {
    "passing": StateStyle("ok", "ok", "passing"),
    "failing": StateStyle("bad", "bad", "failing"),
    "follower": StateStyle("off", "muted", "follower"),
    "idle": StateStyle("off", "muted", "idle"),
    "unknown": StateStyle("unknown", "warn", "unknown"),
}
REPLICA_STYLES = {
    "in-sync": StateStyle("ok", "ok", "in-sync"),
    "resyncing": StateStyle("busy", "warn", "resyncing"),
    "degraded": StateStyle("warn", "warn", "degraded"),
    "disconnected": StateStyle("warn", "warn", "disconnected"),
    "down": StateStyle("bad", "bad", "DOWN"),
    "io-suspended": StateStyle("bad", "bad", "io-suspended"),
    "split-brain": StateStyle("bad", "bad", "split-brain"),
    "unknown": StateStyle("unknown", "warn", "unknown"),
}
FENCING_STYLES = {
    "ok": StateStyle("ok", "ok", "ok"),
    "failed": StateStyle("bad", "bad", "FAILED"),
    "none": StateStyle("off", "muted", "none"),
    "unknown": _UNKNOWN_STYLE,
}
GROUP_STYLES = {
    "started": StateStyle("ok", "ok", "started"),
    "starting": StateStyle("busy", "busy", "starting"),
    "stopped": StateStyle("off", "muted", "stopped"),
    "stopping": StateStyle("busy", "busy", "stopping"),
    "failed": StateStyle("bad", "bad", "FAILED"),
    "blocked": StateStyle("warn", "bad", "BLOCKED"),
    "maintenance": StateStyle("pause", "calm", "maintenance"),
    "unknown": _UNKNOWN_STYLE,
}
SERVER_STYLES = {
    "up": StateStyle("ok", "ok", "up"),
    "down": StateStyle("bad", "bad", "DOWN"),
    "drained": StateStyle("pause", "calm", "drained"),
    "fallback": StateStyle("warn", "warn", "fallback"),
    "unknown": _UNKNOWN_STYLE,
}
EVENT_GLYPHS: dict[str, GlyphName] = {
    "link": "warn",
    "failure": "bad",
    "fence": "fence",
    "move": "arrow",
    "standby": "pause",
    "start": "start",
    "stop": "stop",
    "config": "dot",
    "node": "dot",
    "other": "dot",
}
SEVERITY_STYLES = {
    "info": StateStyle("dot", "muted", "INFO"),
    "warning": StateStyle("warn", "warn", "WARN"),
    "error": StateStyle("bad", "bad", "ERROR"),
}
SEVERITY_TONES = {"info": "text", "warning": "warn", "error": "bad"}
CONNECTIVITY_STYLES = {
    "ok": ("ok", "ok"),
    "failed": ("bad", "no"),
    "suspended": ("warn", "suspended"),
    "none": ("muted", "none"),
}


def get_state_style(styles: Mapping[str, StateStyle], state: str) -> StateStyle:
    """Return a state's style with its label translated. An unrecognized state gets its own name and a "?" glyph."""
    style = styles.get(state) or StateStyle("unknown", "muted", state)
    return replace(style, label=_(style.label))


def get_node_style(status: ClusterStatus, node: NodeStatus) -> StateStyle:
    """Return the style of a node's state."""
    return get_state_style(NODE_STYLES, get_node_state(status, node))
