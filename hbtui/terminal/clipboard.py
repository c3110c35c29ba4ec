"""Copy text to the clipboard with OSC 52, which also works over SSH."""

from __future__ import annotations

from typing import Any

from textual.app import App

from hbcore.messages import format_message


def copy_to_clipboard(app: App[Any], text: str) -> None:
    """Copy one line of plain text to the terminal's clipboard, and show it in a notification.

    The terminal must permit OSC 52; tmux needs `set -g set-clipboard on`.
    """
    app.copy_to_clipboard(text)
    app.notify(format_message("tui-copied", text=text))
