"""Drive the group wizard in tmux, and sample values for it."""

from __future__ import annotations

from collections.abc import Sequence

from hbtui.wizard.templates import TEMPLATES
from tests.support.tui.tmux import APPLY_BUTTON, Tmux

SECOND_VIP, THIRD_VIP = "192.168.100.101", "192.168.100.102"
DISK = "/run/sdb1"
# Apache's package creates these directories, but a lab node has its own /var.
MAKE_APACHE_DIRS = "mkdir -p /var/log/apache2 /var/www/html"
APPLY_TIMEOUT_S = 180.0  # nodes reload one by one, which can take a minute on an overloaded machine


def open_wizard(tmux: Tmux) -> None:
    """Press `a` until the wizard opens. The TUI accepts all keys after that."""
    tmux.press_until("a", lambda screen: "TEMPLATE" in screen)


def list_keys(template: str, *values: str) -> list[str]:
    """Return the keys from the list of templates to the review.

    `template` is its default group name, such as "web", and must precede any template that the backend does not offer.
    `values` are typed on the pages of the first resources.
    """
    index, parts = next((n, item.parts) for n, item in enumerate(TEMPLATES) if item.name == template)
    pages: Sequence[str] = [*values, *[""] * (len(parts) - len(values))]
    return [*["Down"] * index, "Enter", "Enter", *(key for value in pages for key in (*value, "Enter")), "Enter"]


def add_group(tmux: Tmux, template: str, *values: str) -> None:
    """Add a group with the keys of `list_keys`, sent in one burst, and wait until it is applied."""
    open_wizard(tmux)
    tmux.press(*list_keys(template, *values))
    apply_review(tmux)


def open_editor(tmux: Tmux, group: str) -> None:
    """Select a group and open it in the wizard."""
    tmux.select(group)
    tmux.press("e")
    tmux.shows(f"─ Edit {group} ")


def apply_review(tmux: Tmux, *, by_mouse: bool = False) -> None:
    """Confirm the review, and wait until the change is applied and the wizard has closed."""
    tmux.shows(APPLY_BUTTON, seconds=APPLY_TIMEOUT_S)
    tmux.confirm(APPLY_TIMEOUT_S, by_mouse=by_mouse)


def delete_group(tmux: Tmux, group: str) -> None:
    tmux.open_plan(group, "DC", f"Remove {group}")
    tmux.type_name(group)
    apply_review(tmux)
