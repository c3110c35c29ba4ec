"""The message catalog: the text for every message code, used by the command line, the log and the TUI.

Each module in `en` has a `MESSAGES` table of `str.format` templates, and each code is in exactly one of them. `i18n`
translates them with gettext. `say` formats a message for this process, and `coded_text.coded` one that is sent to a
client. Both show an unknown code or a missing argument as it is.
"""

from __future__ import annotations

from collections.abc import Mapping

from hbcore.messages.en import (
    agents,
    alerts,
    api,
    cli,
    compat,
    config,
    doctor,
    engine,
    explain,
    init,
    lab,
    links,
    lvs,
    monitoring,
    pacemaker,
    report,
    service,
    sim,
    split_brain,
    tui,
)
from hbcore.messages.i18n import translate_template

_CATALOG_MODULES = (
    config, engine, agents, api, cli, init, explain, doctor, lab, links, lvs, compat, pacemaker, service,
    sim, tui, alerts, monitoring, report, split_brain,
)  # fmt: skip
CATALOG: Mapping[str, str] = {code: text for module in _CATALOG_MODULES for code, text in module.MESSAGES.items()}


class _TemplateArgs(dict[str, object]):
    def __missing__(self, key: str) -> str:
        return "{" + key + "}"


def format_message(code: str, /, **args: object) -> str:
    """The sentence for `code` with `args` filled in; unknown codes come back as themselves."""
    template = CATALOG.get(code)
    if template is None:
        return " ".join([code, *(f"{k}={v}" for k, v in args.items())])
    return translate_template(code, template, args).format_map(_TemplateArgs(args))
