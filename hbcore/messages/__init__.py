"""The message catalog: the text for every message code, used by the command line, the log and the TUI.

Each module in `en` has a `MESSAGES` table of `str.format` templates, and each code is in exactly one of them. `i18n`
translates them with gettext. `format_message` formats a message for this process, and `coded_text.coded` one that is
sent to a client. Neither fails on an unknown code or a missing argument.

`time_format`, `text_width` and `short_names` format times, wrap text and shorten node names for display.
`command_aliases` maps the commands of other cluster software to their hbctl equivalents. `packages` has the
names of the distributions' packages.
"""

from __future__ import annotations

from collections.abc import Mapping

from hbcore.messages.en import (
    adoption,
    agents,
    alerts,
    api,
    cli,
    cli_help,
    compat,
    config,
    config_commands,
    doctor,
    drbd,
    engine,
    export,
    fence_commands,
    groups,
    image,
    incidents,
    init,
    keepalived,
    lab,
    links,
    logs,
    lvs,
    migration,
    monitoring,
    operate,
    pacemaker,
    pacemaker_edit,
    patroni,
    remedies,
    report,
    risks,
    roll,
    service,
    setup,
    split_brain,
    tui,
    tui_actions,
    tui_config,
    tui_demo,
    tui_diagnosis,
    tui_forms,
    tui_setup,
    tui_shell,
    tui_wizard,
)
from hbcore.messages.i18n import translate_template

_CATALOG_MODULES = (
    config,
    engine,
    adoption,
    agents,
    api,
    cli,
    cli_help,
    groups,
    operate,
    config_commands,
    init,
    keepalived,
    export,
    migration,
    doctor,
    drbd,
    lab,
    links,
    logs,
    lvs,
    compat,
    pacemaker,
    pacemaker_edit,
    patroni,
    service,
    setup,
    tui,
    tui_actions,
    tui_config,
    tui_demo,
    tui_diagnosis,
    tui_forms,
    tui_setup,
    tui_shell,
    tui_wizard,
    alerts,
    image,
    incidents,
    fence_commands,
    monitoring,
    remedies,
    report,
    risks,
    roll,
    split_brain,
)
CATALOG: Mapping[str, str] = {code: text for module in _CATALOG_MODULES for code, text in module.MESSAGES.items()}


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
