"""Key sequences and sample values for the group form."""

from __future__ import annotations

from tests.support.cluster.harness import VIP
from tests.support.tui.tmux import Tmux

SECOND_VIP, THIRD_VIP = "192.168.100.101", "192.168.100.102"
DISK = "/run/sdb1"
ADD_GROUP_KEYS = ("a", "Down", "Down", "Down", "Enter", *SECOND_VIP, "Enter", "y")
ADD_SITE_KEYS = ("a", "Down", "Enter", *VIP, "Enter", *DISK, "Enter", "y")
# Apache's package creates these directories, but a lab node has its own /var.
MAKE_APACHE_DIRS = "mkdir -p /var/log/apache2 /var/www/html"


def open_templates(tmux: Tmux) -> None:
    """Press `a`, the first key of the sequences above, until it takes effect. The TUI accepts all keys after it."""
    tmux.press_until("a", lambda screen: "━ Add a group " in screen)


def open_last_group(tmux: Tmux, key: str, title: str) -> None:
    """Select the last group and press `key` to open `title`. Retry if the TUI dropped the selection keys."""
    verb = title.partition(" ")[0]

    def is_open(screen: str) -> bool:
        return f"━ {verb} " in screen or screen.startswith(f" {verb} ")  # a dialog, or the form, which fills the screen

    for _ in range(8):
        tmux.press_until(("2", "End", key), is_open)
        if title in tmux.screen():
            return
        tmux.press_until("Escape", lambda screen: not is_open(screen))
    raise AssertionError(f"{key} does not open {title}:\n{tmux.screen()}")
