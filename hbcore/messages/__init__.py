"""The message catalog: the text for every message code, used by the command line, the log and the TUI.

Each module in `en` has a `MESSAGES` table of `str.format` templates, and each code is in exactly one of them. `i18n`
translates them with gettext. `format_message` formats a message for this process, and `coded_text.coded` one that is
sent to a client. Neither fails on an unknown code or a missing argument.

`time_format`, `text_width` and `short_names` format times, wrap text and shorten node names for display.
`command_aliases` maps the commands of other cluster software to their hbctl equivalents. `packages` has the
names of the distributions' packages.
"""

from __future__ import annotations

import importlib
from collections.abc import Iterator, Mapping

from hbcore.lazy_imports import is_deferring
from hbcore.messages.i18n import translate_template

# The modules of `en`, first those that the frequent commands use.
_CATALOG_MODULES = (
    "cli", "operate", "api", "engine", "incidents", "risks", "remedies", "config", "config_commands", "groups",
    "adoption", "agents", "alerts", "cli_help", "compat", "doctor", "drbd", "export", "fence_commands", "image", "init",
    "keepalived", "lab", "links", "logs", "lvs", "migration", "monitoring", "pacemaker", "pacemaker_edit", "patroni",
    "report", "roll", "service", "setup", "split_brain", "tui", "tui_actions", "tui_config", "tui_demo",
    "tui_diagnosis", "tui_forms", "tui_setup", "tui_shell", "tui_wizard",
)  # fmt: skip


class _Catalog(Mapping[str, str]):
    """The English templates by code. A process that defers imports loads modules only until one has the code."""

    def __init__(self) -> None:
        self._templates: dict[str, str] = {}
        self._loaded_modules = 0
        if not is_deferring():
            self.load_all()

    def load_all(self) -> None:
        self._load_until(None)

    def _load_until(self, code: str | None) -> dict[str, str]:
        while code not in self._templates and (index := self._loaded_modules) < len(_CATALOG_MODULES):
            self._templates.update(importlib.import_module(f"hbcore.messages.en.{_CATALOG_MODULES[index]}").MESSAGES)
            self._loaded_modules = index + 1  # not incremented, because another thread may have loaded the same one
        return self._templates

    def __getitem__(self, code: str) -> str:
        return (self._templates if code in self._templates else self._load_until(code))[code]

    def __iter__(self) -> Iterator[str]:
        return iter(self._load_until(None))

    def __len__(self) -> int:
        return len(self._load_until(None))


CATALOG = _Catalog()


class _TemplateArgs(dict[str, object]):
    def __missing__(self, key: str) -> str:
        return "{" + key + "}"


def format_message(code: str, /, **args: object) -> str:
    """Return the message for `code` in the current language, with `args` filled in.

    An unknown code is returned as it is, followed by its arguments. A missing argument leaves its placeholder in the
    text.
    """
    template = CATALOG.get(code)
    if template is None:
        return " ".join([code, *(f"{k}={v}" for k, v in args.items())])
    return translate_template(code, template, args).format_map(_TemplateArgs(args))


def format_exclusivity(exclusive: bool) -> str:
    """Return "exclusive" or "non-exclusive", in the user's language."""
    return format_message("group-exclusive" if exclusive else "group-non-exclusive")
