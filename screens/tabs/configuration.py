"""The configuration tab: version history with diff and rollback, settings, alert recipients, constraints and files.

Each query starts a process on the node, so a section is loaded when it is shown, and again when the configuration
changes.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Sequence
from typing import Literal, cast

from msgspec import Struct, field
from textual import work
from textual.app import ComposeResult
from textual.widgets import Tab, Tabs

from hbcore.api.client.public import ApiClient, ControlError
from hbcore.api.requests.alert import AlertRecipient, ListAlertRecipients, RemoveAlertRecipient, SendTestAlert
from hbcore.api.requests.config import (
    ConfigFiles,
    ConfigHistory,
    DiffConfig,
    FileName,
    ListSettings,
    ListVersions,
    RollBack,
    SetSetting,
    SettingInfo,
    ShowConfig,
    UndoChange,
    VersionSummary,
)
from hbcore.api.requests.constraint import ConstraintInfo, ConstraintKind, ListConstraints, RemoveConstraint
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views import configuration
from hbtui.views.preview import format_undo_title, render_diff
from hbtui.views.rows import Cell, Column, Row, ViewContext, cell
from screens.base import BaseApp, UiAction
from screens.view_types import TableDetailView

Section = Literal["history", "settings", "alerts", "constraints", "files"]

COLUMNS: dict[Section, tuple[Column, ...]] = {
    "history": configuration.VERSION_COLUMNS,
    "settings": configuration.SETTING_COLUMNS,
    "alerts": configuration.RECIPIENT_COLUMNS,
    "constraints": configuration.CONSTRAINT_COLUMNS,
    "files": configuration.FILE_COLUMNS,
}
PACEMAKER_COLUMNS: dict[Section, tuple[Column, ...]] = {
    "settings": configuration.PACEMAKER_SETTING_COLUMNS,
    "alerts": configuration.RECIPIENT_COLUMNS,
    "constraints": configuration.PACEMAKER_CONSTRAINT_COLUMNS,
}
RELOAD_INTERVAL_S = 60.0  # the status does not show manual edits of the files
DIFF_RETRY_S = 5.0
DIFF_DELAY_S = 0.15  # avoids a query for each version that the cursor passes


class LoadedConfig(Struct):
    """What has been loaded through one connection. Version numbers and ha.cf differ between nodes.

    Attributes:
        target: The connection.
        loaded: For each loaded section, the `ConfigurationTab.revision` at that time, and the monotonic seconds.
        diffs: The diff of each version, by row key.
        diff_retries: For each diff that is an error message, the monotonic seconds at which to query it again.
        tests: The results of the last test alert by recipient; None while it is being sent.
    """

    target: str
    loaded: dict[Section, tuple[object, float]] = field(default_factory=dict)
    history: ConfigHistory | None = None
    settings: list[SettingInfo] = []
    recipients: list[AlertRecipient] = []
    constraints: list[ConstraintInfo] = []
    files: ConfigFiles | None = None
    diffs: dict[str, list[Cell]] = field(default_factory=dict)
    diff_retries: dict[str, float] = field(default_factory=dict)
    tests: dict[str, Sequence[AlertRecipient] | None] = field(default_factory=dict)


def _get_tab(app: BaseApp) -> ConfigurationTab:
    return app.get_view(ConfigurationTab)


def _in_section(section: Section) -> Callable[[BaseApp], bool]:
    return lambda app: _get_tab(app).section == section


class ConfigurationTab(TableDetailView):
    ID = "configuration"
    POLL_INTERVAL_S = 1.0
    DEFAULT_CSS = """
    ConfigurationTab {
        Tabs { height: 1; margin: 0 0 1 1; }
        Tabs #tabs-list, Tabs #tabs-list-bar { height: 1; }
        Tabs Underline { display: none; }
        &.-long-table > #page { max-height: 75%; }
        Tab { color: $foreground 70%; }
        Tab.-active { color: $primary; text-style: bold underline; }
    }
    """
    ACTIONS = (
        UiAction("config.rollback", "b", "Roll back", lambda app: _get_tab(app).roll_back(),
                 "Restore this version of the configuration on all nodes", "configuration", ("version",),
                 mutates=True, requires="config rollback", footer=1,
                 when=lambda app: _get_tab(app).selected_current_version is None),
        UiAction("config.undo", "b", "Undo this change", lambda app: _get_tab(app).undo_change(),
                 "Restore the configuration from before the current version", "configuration", ("version",),
                 mutates=True, requires="config rollback", footer=1,
                 when=lambda app: _get_tab(app).selected_current_version is not None,
                 blocker=lambda app: _get_tab(app).find_undo_blocker()),
        UiAction("setting.edit", "e", "Edit", lambda app: _get_tab(app).edit_setting(),
                 "Change timing, failback or another setting on all nodes", "configuration", ("setting",),
                 mutates=True, requires="config set", footer=1),
        UiAction("setting.add", "a", "Add", lambda app: _get_tab(app).add_setting(),
                 "Set a node attribute, a default or a cluster property (Pacemaker)", "configuration", mutates=True,
                 requires="config set",
                 footer=3, when=lambda app: app.model.is_pacemaker and _get_tab(app).section == "settings"),
        UiAction("setting.reset", "delete", "Reset", lambda app: _get_tab(app).reset_setting(),
                 "Restore the default of the setting", "configuration", ("setting",), mutates=True,
                 requires="config set", footer=2),
        UiAction("alert.add", "a", "Add", lambda app: _get_tab(app).open_recipient_form(),
                 "Add a recipient of alerts: webhook, mail or chat", "configuration",
                 mutates=True, requires="alert add", footer=1, when=_in_section("alerts")),
        UiAction("alert.test", "T", "Test", lambda app: _get_tab(app).test_recipient(),
                 "Send a test alert from every node", "configuration", ("recipient",), mutates=True,
                 requires="alert test", footer=2),
        UiAction("alert.edit", "e", "Edit", lambda app: _get_tab(app).open_recipient_form(_get_tab(app).selected_name),
                 "Replace the URL of the alert recipient", "configuration", ("recipient",), mutates=True,
                 requires="alert add", footer=3),
        UiAction("alert.remove", "delete", "Remove", lambda app: _get_tab(app).remove_recipient(),
                 "Remove the alert recipient", "configuration", ("recipient",), mutates=True, requires="alert remove",
                 footer=4),
        UiAction("constraint.add", "a", "Add", lambda app: _get_tab(app).add_constraint(),
                 "Add a colocation or ordering constraint between groups", "configuration", mutates=True,
                 requires="constraint add", footer=1,
                 when=_in_section("constraints"), blocker=lambda app: _get_tab(app).find_constraint_blocker()),
        UiAction("constraint.edit", "e", "Edit", lambda app: _get_tab(app).edit_constraint(),
                 "Change the role or score of the constraint (Pacemaker)", "configuration", ("constraint",),
                 mutates=True, requires="constraint add", footer=3, when=lambda app: _get_tab(app).can_edit_constraint),
        UiAction("constraint.remove", "delete", "Remove", lambda app: _get_tab(app).remove_constraint(),
                 "Remove the constraint", "configuration", ("constraint",), mutates=True, requires="constraint remove",
                 footer=2),
        UiAction("file.edit", "e", "Edit", lambda app: _get_tab(app).edit_file(),
                 "Edit the configuration file, and apply it on all nodes", "configuration", ("file",),
                 mutates=True, requires="config edit", footer=1),
        UiAction("config.next", "right", "Next section", lambda app: _get_tab(app).cycle_section(1),
                 "Switch between history, settings, alerts, constraints and files", "navigation", footer=9),
        UiAction("config.previous", "left", "Previous section", lambda app: _get_tab(app).cycle_section(-1),
                 "Show the previous section of the configuration", "navigation"),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "tui-config-loading", "")
        self.section: Section = self.sections[0]
        self._highlighted = ""  # the section that this tab last made active in the section bar
        self.data = LoadedConfig("")

    def get_label(self) -> str:
        return _("Config")

    # -- Sections ------------------------------------------------------------------------------------------------------

    @property
    def columns(self) -> dict[Section, tuple[Column, ...]]:
        """The columns of each section that the backend has."""
        return PACEMAKER_COLUMNS if self.model.is_pacemaker else COLUMNS

    @property
    def sections(self) -> Sequence[Section]:
        return list(self.columns)

    def compose(self) -> ComposeResult:
        labels = (_("History"), _("Settings"), _("Alerts"), _("Constraints"), _("Files"))
        self.section_bar = Tabs(*(Tab(label, id=section) for section, label in zip(COLUMNS, labels, strict=True)))
        self.section_bar.can_focus = False
        yield self.section_bar
        yield from super().compose()

    def on_tabs_tab_activated(self, event: Tabs.TabActivated) -> None:
        event.stop()
        if event.tab.id in self.sections and event.tab.id == self.section_bar.active:
            self.show_section(cast(Section, event.tab.id))

    def cycle_section(self, step: int) -> None:
        self.show_section(self.sections[(self.sections.index(self.section) + step) % len(self.sections)])

    def show_section(self, section: Section) -> None:
        if section != self.section:
            self.section = section
            self.error = ""
            if section == "history":  # otherwise the cursor would stay on a version that is no longer the newest
                self.data.history = None
                self.data.loaded.pop(section, None)
            self.table.show(self.columns[section], [])  # the cursor starts at the top
            self.start_polling()
            self.app.repaint()

    # -- Loading -------------------------------------------------------------------------------------------------------

    @property
    def revision(self) -> object:
        """A value that differs after each change of the configuration that the TUI can notice."""
        status = self.model.live_source.status
        digests = [(node.name, node.config_digest) for node in status.nodes] if status else []
        return digests, status and (status.settings, status.local_settings), self.model.log.entries[-1:]

    async def fetch(self, client: ApiClient) -> None:
        if self.data.target != self.model.source.target:
            self.data = LoadedConfig(self.model.source.target)
        data = self.data
        section = self.section
        revision = self.revision
        now = self.model.clock()
        loaded_revision, loaded_at = data.loaded.get(section, (None, 0.0))
        if loaded_revision == revision and now - loaded_at < RELOAD_INTERVAL_S:
            return
        match section:
            case "history":
                data.history = await client.query(ListVersions())
                data.diffs.pop(configuration.MANUAL_EDITS_KEY, None)
            case "settings":
                data.settings = await client.query(ListSettings())
            case "alerts":
                if loaded_revision != revision:  # a recipient may have another URL now
                    data.tests.clear()
                data.recipients = await client.query(ListAlertRecipients())
            case "constraints":
                data.constraints = await client.query(ListConstraints())
            case "files":
                data.files = await client.query(ShowConfig())
        data.loaded[section] = revision, now

    @work(exclusive=True, group="diff", exit_on_error=False)
    async def load_diff(self, key: str) -> None:
        data = self.data
        number = key.partition(":")[2]
        await asyncio.sleep(DIFF_DELAY_S)
        try:
            diff = await self.model.get_client(data.target).query(DiffConfig(version=int(number) if number else None))
        except ControlError as error:
            data.diffs[key] = [cell(str(error), "warn")]
            data.diff_retries[key] = self.model.clock() + DIFF_RETRY_S
        else:
            data.diff_retries.pop(key, None)
            data.diffs[key] = render_diff({name: lines[2:] for name, lines in diff.files.items()})[1:]
        self.paint()

    # -- Content -------------------------------------------------------------------------------------------------------

    @property
    def selected_name(self) -> str:
        return self.selection.partition(":")[2]

    def update_content(self) -> None:
        if self.section not in self.sections:
            self.show_section(self.sections[0])
        for tab in self.section_bar.query(Tab):
            tab.display = tab.id in self.sections
        if self._highlighted != self.section:  # otherwise a repaint would undo a click that is not yet handled
            self._highlighted = self.section_bar.active = self.section
        self.set_class(self.section == "settings", "-long-table")
        is_loaded = self.section in self.data.loaded
        self.empty_code = f"tui-config-no-{self.section}" if is_loaded else "tui-config-loading"
        super().update_content()

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return self.columns.get(self.section, ())

    def build_rows(self, view: ViewContext) -> list[Row]:
        data = self.data
        match self.section:
            case _ if self.error or data.target != self.model.source.target:
                return []
            case "history":
                return configuration.build_version_rows(data.history) if data.history else []
            case "settings":
                return configuration.build_setting_rows(data.settings, with_scope=self.model.is_pacemaker)
            case "alerts":
                return configuration.build_recipient_rows(data.recipients, data.tests, view.glyphs)
            case "constraints":
                return configuration.build_constraint_rows(data.constraints)
            case "files":
                return configuration.build_file_rows(data.files) if data.files else []

    def build_detail(self, view: ViewContext) -> list[Cell]:
        data = self.data
        name = self.selected_name
        match self.selection.partition(":")[0]:
            case "version" | "edits":
                return self._build_version_detail()
            case "setting" if (setting := self.selected_setting) is not None:
                return [cell(configuration.describe_setting(setting))]
            case "constraint" if (constraint := self.selected_constraint) is not None and constraint.id:
                return [cell(f"ID: {constraint.id}", "muted")]
            case "recipient":
                results = [*(item for item in data.recipients if item.name == name and item.error)]
                results += data.tests.get(name) or ()
                return [cell(configuration.describe_delivery(item), "bad" if item.error else "ok") for item in results]
            case "file" if data.files is not None:
                return configuration.render_file(data.files.files.get(name, b""))
        return []

    def _build_version_detail(self) -> list[Cell]:
        key = self.selection
        history = self.data.history
        is_due = key not in self.data.diffs or self.model.clock() >= self.data.diff_retries.get(key, math.inf)
        if is_due and not any(w.name == key and not w.is_finished for w in self.workers):
            self.load_diff(key).name = key
        lines: list[Cell] = []
        for version in history.versions if history else ():
            if str(version.number) == self.selected_name:
                lines += [(("$ ", "muted"), (version.command, "text"))] if version.command else []
                lines += [cell(f'"{version.reason}"', "muted")] if version.reason else []
        return [*lines, *self.data.diffs.get(key, [cell(format_message("tui-config-loading"), "muted")])]

    def on_live_table_opened(self) -> None:
        """Run the row's first action."""
        action = next((item for item in self.ACTIONS if item.kinds and item.is_offered(self.app)), None)
        if action is not None:
            self.app.perform(action)

    # -- Actions -------------------------------------------------------------------------------------------------------

    @property
    def selected_current_version(self) -> VersionSummary | None:
        """The selected version, if it is the current one."""
        history = self.data.history
        if history and history.is_current and self.selected_name == str(history.versions[0].number):
            return history.versions[0]
        return None

    def find_undo_blocker(self) -> str | None:
        version = self.selected_current_version
        return None if version and version.command else format_message("tui-config-no-undo")

    def undo_change(self) -> None:
        if (version := self.selected_current_version) is not None:
            self.app.confirm(
                UndoChange(id=str(version.number)), format_undo_title(version.command), target=self.data.target
            )

    def roll_back(self) -> None:
        title = format_message("tui-config-rollback", version=self.selected_name)
        self.app.confirm(RollBack(version=int(self.selected_name)), title, target=self.data.target)

    @property
    def selected_setting(self) -> SettingInfo | None:
        return {configuration.format_setting_key(item): item for item in self.data.settings}.get(self.selection)

    def add_setting(self) -> None:
        from screens.dialogs.config_forms import build_new_setting_form

        self.app.push_screen(build_new_setting_form(self.list_nodes(), self.data.settings))

    def edit_setting(self) -> None:
        from screens.dialogs.config_forms import build_setting_form

        if (setting := self.selected_setting) is not None:
            self.app.push_screen(build_setting_form(setting, is_pacemaker=self.model.is_pacemaker))

    def reset_setting(self) -> None:
        if (setting := self.selected_setting) is not None:
            request = SetSetting(key=setting.key, unset=True, defaults=setting.defaults, node=setting.node)
            self.app.confirm(request, format_message("tui-setting-reset", key=setting.key))

    def open_recipient_form(self, name: str = "") -> None:
        from screens.dialogs.config_forms import build_recipient_form

        self.app.push_screen(build_recipient_form(self.model, name))

    def test_recipient(self) -> None:
        self.run_worker(self._send_test_alert(self.selected_name), exit_on_error=False)

    async def _send_test_alert(self, name: str) -> None:
        data = self.data
        data.tests[name] = None
        self.paint()
        try:
            request = SendTestAlert(name=name, all_nodes=not self.model.is_pacemaker)
            results = await self.model.get_client(data.target).query(request)
        except ControlError as error:
            results = [AlertRecipient(name=name, node=self.model.source.name, error=str(error))]
        data.tests[name] = results
        self.paint()

    def remove_recipient(self) -> None:
        name = self.selected_name
        self.app.confirm(RemoveAlertRecipient(name=name), format_message("tui-alert-remove", name=name))

    def list_groups(self) -> list[str]:
        groups = self.model.status.groups if self.model.status else ()
        return [group.display_name for group in groups if group.kind != "fencing"]

    def list_nodes(self) -> list[str]:
        return [node.name for node in self.model.status.nodes] if self.model.status else []

    @property
    def selected_constraint(self) -> ConstraintInfo | None:
        return {configuration.format_constraint_key(item): item for item in self.data.constraints}.get(self.selection)

    @property
    def can_edit_constraint(self) -> bool:
        """True if a simple Pacemaker constraint is selected that is not left from a move or ban."""
        item = self.selected_constraint
        return item is not None and bool(item.score) and not item.id.startswith("cli-")

    def find_constraint_blocker(self) -> str | None:
        minimum = 1 if self.model.is_pacemaker else 2  # a location needs only one
        return format_message("tui-constraint-one-group") if len(self.list_groups()) < minimum else None

    def add_constraint(self) -> None:
        from screens.dialogs.config_forms import build_constraint_form

        nodes = self.list_nodes() if self.model.is_pacemaker else []
        self.app.push_screen(build_constraint_form(self.list_groups(), nodes, self.list_promotable()))

    def edit_constraint(self) -> None:
        from screens.dialogs.config_forms import build_constraint_edit_form

        if (item := self.selected_constraint) is not None:
            self.app.push_screen(build_constraint_edit_form(item, self.list_promotable()))

    def list_promotable(self) -> list[str]:
        groups = self.model.status.groups if self.model.status else ()
        return [group.display_name for group in groups if group.kind == "promotable"]

    def remove_constraint(self) -> None:
        if (item := self.selected_constraint) is None:
            return
        if item.id:
            request = RemoveConstraint(id=item.id)
        else:
            request = RemoveConstraint(group=item.group, kind=cast(ConstraintKind, item.kind), other=item.other)
        self.app.confirm(request, format_message("tui-constraint-remove", constraint=self.selected_name))

    def edit_file(self) -> None:
        self.run_worker(self._open_editor(self.selected_name), group="editor", exclusive=True, exit_on_error=False)

    async def _open_editor(self, name: str) -> None:
        """Read the file again, because the displayed copy has its passwords masked, and open it in the editor."""
        from screens.dialogs.file_editor import FileEditor

        target = self.data.target
        try:
            config = await self.model.get_client(target).query(ShowConfig(masked=False))
            editor = FileEditor(cast(FileName, name), config.files.get(name, b""), target)
        except ControlError as error:
            self.notify(str(error), severity="warning")
        except ValueError:
            self.notify(format_message("tui-config-not-text", name=name), severity="warning")
        else:
            if self.app.view is self and self.screen.is_current:
                self.app.push_screen(editor)
