"""Build the rows and details of the configuration tab: versions, settings, alert recipients, constraints and files."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hbcore.api.client.public import decode_text, replace_invalid
from hbcore.api.requests.alert import AlertRecipient
from hbcore.api.requests.config import ConfigFiles, ConfigHistory, SettingInfo
from hbcore.api.requests.constraint import ConstraintInfo
from hbcore.messages import CATALOG, format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Cell, Column, Row, cell

MANUAL_EDITS_KEY = "edits:"  # the row for the changes since the newest version

VERSION_COLUMNS = (Column("VERSION", 11), Column("TIME", 19), Column("BY", 10), Column("CHANGE", 0))
SETTING_COLUMNS = (Column("SETTING", 16), Column("VALUE", 30), Column("SOURCE", 0))
RECIPIENT_COLUMNS = (Column("NAME", 16), Column("TARGET", 0), Column("LAST TEST", 16))
CONSTRAINT_COLUMNS = (Column("GROUP", 22), Column("CONSTRAINT", 16), Column("OTHER GROUP", 0))
PACEMAKER_SETTING_COLUMNS = (Column("SETTING", 26), Column("VALUE", 16), Column("SOURCE", 11), Column("SCOPE", 0))
PACEMAKER_CONSTRAINT_COLUMNS = (
    Column("GROUP", 24),
    Column("CONSTRAINT", 13),
    Column("GROUP OR NODE", 0),
    Column("SCORE", 9),
)
FILE_COLUMNS = (Column("FILE", 16), Column("LINES", 0))


def build_version_rows(history: ConfigHistory) -> list[Row]:
    """Return the versions, newest first, after a row for any manual edits."""
    rows = []
    if not history.is_current and history.versions:
        edited = cell(format_message("tui-config-manual-edits"), "warn")
        rows.append(Row(MANUAL_EDITS_KEY, (cell("-", "muted"), (), (), edited)))
    for version in history.versions:
        is_current = history.is_current and version is history.versions[0]
        number: Cell = ((str(version.number), "strong"), (f" {_('current')}" if is_current else "", "ok"))
        origin = format_message("tui-config-initial" if version.number == 1 else "tui-config-by-hand")
        change = version.command.removeprefix("hbctl ") or origin
        time = format_datetime(version.at) if version.command else "-"  # such files are recorded by the next change
        cells = (number, cell(time, "muted"), cell(version.by or "-"), cell(change))
        rows.append(Row(f"version:{version.number}", cells))
    return rows


def format_setting_key(setting: SettingInfo) -> str:
    scope = f"node {setting.node}" if setting.node else setting.defaults
    return f"setting:{setting.key} {scope}" if scope else f"setting:{setting.key}"


def describe_scope(defaults: str | None, node: str) -> str:
    """Return what kind of Pacemaker setting it is. The arguments are the fields of `SettingInfo`."""
    return format_message("tui-scope-node", node=node) if node else format_message(f"tui-scope-{defaults or 'cluster'}")


def build_setting_rows(settings: Sequence[SettingInfo], *, with_scope: bool = False) -> list[Row]:
    return [
        Row(
            format_setting_key(setting),
            (
                cell(setting.key, "strong"),
                cell(setting.effective or "-"),
                cell(_("configured"), "text") if setting.values else cell(_("default"), "muted"),
                *([cell(describe_scope(setting.defaults, setting.node), "muted")] if with_scope else []),
            ),
        )
        for setting in settings
    ]


def describe_setting(setting: SettingInfo) -> str:
    """Return what a setting does, or "" for one that only a newer daemon knows."""
    if setting.summary or setting.defaults or setting.node:
        return setting.summary
    code = f"tui-setting-{setting.key.replace('_', '-')}"
    return format_message(code) if code in CATALOG else ""


def build_recipient_rows(
    recipients: Sequence[AlertRecipient], tests: Mapping[str, Sequence[AlertRecipient] | None], glyphs: Glyphs
) -> list[Row]:
    """Return a row for each name. `tests` has the results of the last test by name, or None while one is running."""
    rows = []
    for name, recipient in {item.name: item for item in recipients}.items():
        if any(item.error for item in recipients if item.name == name):
            result = cell(f"{glyphs.bad} {_('unusable')}", "bad")
        elif name not in tests:
            result = cell("-", "muted")
        elif (results := tests[name]) is None:
            result = cell(_("sending"), "busy")
        elif not results or any(item.error for item in results):
            result = cell(f"{glyphs.bad} {_('failed')}", "bad")
        else:
            result = cell(f"{glyphs.ok} {_('delivered')}", "ok")
        rows.append(Row(f"recipient:{name}", (cell(name, "strong"), cell(recipient.target), result)))
    return rows


def describe_delivery(result: AlertRecipient) -> str:
    if result.error:
        return format_message("tui-alert-undelivered", node=result.node, reason=result.error)
    return format_message("tui-alert-delivered", node=result.node)


def format_constraint_key(constraint: ConstraintInfo) -> str:
    return f"constraint:{constraint.id or f'{constraint.group} {constraint.kind} {constraint.other}'}"


def build_constraint_rows(constraints: Sequence[ConstraintInfo]) -> list[Row]:
    rows = []
    for item in constraints:
        cells = cell(item.sides[0], "strong"), cell(item.kind), cell(item.sides[1], "strong")
        rows.append(Row(format_constraint_key(item), (*cells, cell(item.score or "-")) if item.id else cells))
    return rows


def build_file_rows(config: ConfigFiles) -> list[Row]:
    return [
        Row(f"file:{name}", (cell(name, "strong"), cell(str(len(data.splitlines())), "muted")))
        for name, data in config.files.items()
    ]


def render_file(data: bytes) -> list[Cell]:
    """Return the lines of a configuration file, with dim comments and without control characters."""
    lines = (
        "".join(char if char.isprintable() else "?" for char in line.expandtabs())
        for line in replace_invalid(decode_text(data)).splitlines()
    )
    return [cell(line, "muted" if line.lstrip().startswith("#") else "text") for line in lines]
