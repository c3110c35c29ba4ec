"""The TUI's dark and light themes, and the style of each tone.

A tone is a semantic style name such as "ok" or "muted". Styles refer to colors only through theme variables, so that
any Textual theme works. No state is indicated by color alone.
"""

from __future__ import annotations

from textual.theme import Theme

DARK = Theme(
    name="hbtui-dark",
    dark=True,
    primary="#5fa8d3",
    secondary="#a48fd8",
    accent="#62b6cb",
    success="#74c69d",
    warning="#f4b860",
    error="#f07167",
    foreground="#d8dee6",
    background="#10151b",
    surface="#151b23",
    panel="#1d2631",
    variables={"border": "#5fa8d3", "border-blurred": "#33404f", "footer-key-foreground": "#f4b860"},
)
LIGHT = Theme(
    name="hbtui-light",
    dark=False,
    primary="#1b6ca8",
    secondary="#6a4fb3",
    accent="#127a8a",
    success="#23743f",
    warning="#8f5a00",
    error="#b3261e",
    foreground="#1c2430",
    background="#f6f7f9",
    surface="#ffffff",
    panel="#e6eaf0",
    variables={"border": "#1b6ca8", "border-blurred": "#b8c2cf"},
)
THEMES = (DARK, LIGHT)

# Textual style by tone; `$name` is a theme variable. ANSI themes have no shades, so they use "dim" for muted text.
STYLES = {
    "text": "",
    "strong": "bold",
    "ok": "$success",
    "bad": "bold $error",
    "warn": "$warning",
    "busy": "bold $accent",
    "calm": "$secondary",
    "muted": "$foreground 55%",
    "title": "bold $primary",
    "key": "bold $warning",
    "alarm": "bold reverse $error",
    "badge": "bold reverse $primary",
}
ANSI_STYLES = {**STYLES, "muted": "dim", "title": "bold", "key": "bold"}
CURSOR_STYLE = "on $primary 25%"
ANSI_CURSOR_STYLE = "reverse"


def select_theme(no_color: bool, preferred: str = "") -> str:
    """Return the name of the theme to use. With `no_color` (NO_COLOR), it is the terminal's own palette."""
    return "ansi-dark" if no_color else preferred or DARK.name


def get_style(tone: str, ansi: bool) -> str:
    """Return the Textual style for a tone, a semantic name such as "ok" or "warn", or "" if the tone is unknown.

    `ansi` is True if the theme uses the terminal's own colors.
    """
    return (ANSI_STYLES if ansi else STYLES).get(tone, "")
