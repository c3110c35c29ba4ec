"""The TUI's dark and light themes, and the style of each tone.

A tone is a semantic style name such as "ok" or "muted". Styles refer to colors only through theme variables, so that
any Textual theme works. No state is indicated by color alone.
"""

from __future__ import annotations

from textual.theme import Theme

# Backgrounds and rules are almost neutral, so that a 256-color terminal shows them as grays instead of navy or teal.
DARK = Theme(
    name="hbtui-dark",
    dark=True,
    primary="#5fa8d3",
    secondary="#a48fd8",
    accent="#5fa8d3",
    success="#74c69d",
    warning="#f4b860",
    error="#f07167",
    foreground="#d8dee6",
    background="#121417",
    surface="#1a1d21",
    panel="#24282e",
    variables={"border": "#5fa8d3", "border-blurred": "#3d434b", "footer-key-foreground": "#5fa8d3"},
)
LIGHT = Theme(
    name="hbtui-light",
    dark=False,
    primary="#1b6ca8",
    secondary="#6a4fb3",
    accent="#1b6ca8",
    success="#23743f",
    warning="#8f5a00",
    error="#b3261e",
    foreground="#22252a",
    background="#f6f7f9",
    surface="#ffffff",
    panel="#e5e7ea",
    variables={"border": "#1b6ca8", "border-blurred": "#bcc1c8"},
)
THEMES = (DARK, LIGHT)

# Textual style by tone; `$name` is a theme variable. ANSI themes have no shades, so they use "dim" for muted text.
STYLES = {
    "text": "",
    "strong": "bold",
    "ok": "$success",
    "bad": "bold $error",
    "error": "$error",
    "warn": "$warning",
    "busy": "bold $accent",
    "calm": "$secondary",
    "muted": "$foreground 62%",
    "faint": "$foreground 22%",
    "title": "bold $primary",
    "key": "bold $primary",
    "alarm": "bold reverse $error",
    "badge": "bold reverse $primary",
    "tab": "bold underline $primary",
    "ok-badge": "bold reverse $success",
    "warn-badge": "bold reverse $warning",
    "muted-badge": "bold reverse $foreground",
}
ANSI_STYLES = {**STYLES, "muted": "dim", "faint": "dim", "title": "bold", "key": "bold"}
CURSOR_BACKGROUND = "on $foreground 15%"


def select_theme(no_color: bool, preferred: str = "") -> str:
    """Return the name of the theme to use. With `no_color` (NO_COLOR), it is the terminal's own palette."""
    return "ansi-dark" if no_color else preferred or DARK.name


def get_style(tone: str, ansi: bool) -> str:
    """Return the Textual style for a tone, a semantic name such as "ok" or "warn", or "" if the tone is unknown.

    `ansi` is True if the theme uses the terminal's own colors.
    """
    return (ANSI_STYLES if ansi else STYLES).get(tone, "")


def get_cursor_style(tone: str, ansi: bool) -> str:
    """Return the Textual style for a tone on the selected row.

    Muted text gets the normal color there, because it has too little contrast with the highlight.
    Reverse video with the terminal's own colors would give each tone a different background.
    """
    if ansi:
        return "bold reverse" if "bold" in get_style(tone, ansi) else "reverse"
    return f"{'' if tone == 'muted' else get_style(tone, ansi)} {CURSOR_BACKGROUND}"
