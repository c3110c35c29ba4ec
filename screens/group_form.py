"""The form for creating or editing a resource group.

It shows one row per field with the nodes' validation results, and a preview of the resulting configuration line. Enter
moves to the next required field that is empty, or opens the review dialog if there is none.

The form itself does not change the configuration. Its input is stored in a `GroupFormData`, so it is not lost when the
form is closed.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator, Sequence

from msgspec.structs import replace
from textual import work
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Vertical, VerticalScroll
from textual.screen import ModalScreen
from textual.timer import Timer
from textual.widgets import Input

from hbcore.api.client.public import ControlError, mask_secrets
from hbcore.api.schema import DraftResult, NodeInventory
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.state.operation import Operation
from hbtui.views import validation
from hbtui.views.footer import render_key_hints
from hbtui.views.rows import Column, Row, cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar
from hbtui.widgets.field_row import FieldRow
from hbtui.wizard import choices, templates
from hbtui.wizard.form import GROUP_FIELDS, GroupFormData
from screens.dialogs.confirm import ConfirmDialog
from screens.dialogs.picker import PickerDialog

VALIDATION_DELAY_S = 0.8  # idle time after the last keystroke before the nodes validate the form
MAX_MESSAGES = 2  # validation messages shown below the form
PickCallback = Callable[[str | None], None] | Callable[[str | None], Awaitable[None]]


class GroupForm(ModalScreen[bool]):
    """The group form, dismissed with True if the change was applied."""

    BINDINGS = [
        Binding("f2", "review", "Review", id="form.review"),
        Binding("f3", "more", "More", id="form.more"),
        Binding("f4", "list", "List", id="form.list"),
        Binding("f5", "move(-1)", "Earlier", id="form.earlier"),
        Binding("f6", "move(1)", "Later", id="form.later"),
        Binding("f7", "add", "Add", id="form.add"),
        Binding("f8", "remove", "Remove", id="form.remove"),
        Binding("escape", "leave", "Back", id="form.back"),
        Binding("tab,down", "step(1)", show=False, id="form.down"),
        Binding("shift+tab,up", "step(-1)", show=False, id="form.up"),
    ]

    def __init__(self, model: AppModel, form_data: GroupFormData) -> None:
        super().__init__()
        self.model = model
        self.form_data = form_data
        self.inventories: list[NodeInventory] = []
        self.inventory_task: asyncio.Task[None] | None = None
        self.draft: DraftResult | None = None  # the validation result for the current input
        self.validation_timer: Timer | None = None
        self.validating = False  # a draft request is in flight

    # -- Composition ---------------------------------------------------------------------------------------------------

    def compose(self) -> ComposeResult:
        self.title_bar, self.preview_bar, self.keys_bar = Bar(id="form-title"), Bar(id="form-foot"), Bar(id="form-keys")
        self.fields = VerticalScroll(id="form-fields", can_focus=False)
        with Vertical(id="form"):
            yield self.title_bar
            with self.fields:
                yield from self.build_rows()
            yield self.preview_bar
            yield self.keys_bar

    def build_rows(self) -> Iterator[FieldRow]:
        """Yield the fields of each resource, numbered in start order.

        The group's own options follow the first resource.
        """
        for number, resource in enumerate(self.form_data.resources, 1):
            for index, field in enumerate(resource.kind.fields):
                yield FieldRow("" if index else str(number), field, resource.values.get(field.key, ""), resource)
            if number == 1:
                supported = [field for field in GROUP_FIELDS if self.model.source.has_option(field.key)]
                yield from (FieldRow("", field, self.form_data.options.get(field.key, "")) for field in supported)

    def on_mount(self) -> None:
        self.set_class(self.model.glyphs.ascii, "-ascii")
        self.title_bar.show([((f" {self.form_data.title}", "strong"),)])
        keys = (
            ("Enter", "next"),
            ("F2", "review"),
            ("F3", "more"),
            ("F4", "list"),
            ("F5 F6", "order"),
            ("F7", "add"),
            ("F8", "remove"),
            ("Esc", "back"),
        )
        self.keys_bar.show([render_key_hints([(key, _(text)) for key, text in keys], self.app.size.width, "muted")])
        self.inventory_task = asyncio.create_task(self.load_inventories())
        rows = self.rows
        next((row for row in rows if row.is_missing), rows[0]).input.focus()
        self.update_preview()

    @property
    def rows(self) -> list[FieldRow]:
        return list(self.query(FieldRow))

    @property
    def focused_row(self) -> FieldRow | None:
        return next((row for row in self.rows if row.input.has_focus), None)

    async def load_inventories(self) -> None:
        """Fetch the services and disks available on each node, then fill in a default for empty web server fields."""
        with contextlib.suppress(ControlError):
            self.inventories = await self.model.get_client(self.model.source.target).get_inventory()
        self.prefill_web_server()

    def prefill_web_server(self) -> None:
        """Fill empty web server fields with a server that all nodes have and no group uses."""
        groups = self.model.status.groups if self.model.status else []
        resources = [resource for group in groups for resource in group.resources]
        used = {name for resource in resources for name in (resource.name, resource.agent.partition(":")[2])}
        web_server = choices.find_web_server(self.inventories, used)
        for row in self.rows:
            if row.resource is not None and row.resource.kind is templates.WEB_SERVER and not row.value:
                row.input.value = web_server

    # -- Values and validation -----------------------------------------------------------------------------------------

    def store_values(self) -> None:
        """Copy the values of the fields into `form_data`."""
        for row in self.rows:
            values = self.form_data.options if row.resource is None else row.resource.values
            values[row.field.key] = row.value

    def update_preview(self) -> None:
        """Store the input, and repaint the validation marks, help text, configuration line and messages."""
        self.store_values()
        results = {row: self.summarize_findings(row) for row in self.rows}
        for row, (state, tone) in results.items():
            row.show_validation(state, tone)
        width = max(20, self.size.width - 4)
        focused = self.focused_row
        line = " ".join(
            [
                self.form_data.options.get("prefer") or "NODE",
                *(mask_secrets(resource.spec) or "?" for resource in self.form_data.resources),
            ]
        )
        messages = validation.list_messages(self.draft, self.model.display_names)[:MAX_MESSAGES] if self.draft else []
        lines = [
            (("", "text"), (line, "text")),
            *(((self.model.shorten_names(text), tone),) for text, tone in messages),
        ]
        self.preview_bar.show(
            [
                ((f" {_(focused.field.help) if focused else ''}", "muted"),),
                (),
                *(((" ", "text"), *runs) for unwrapped in lines for runs in wrap_runs(unwrapped, width)),
            ]
        )

    def summarize_findings(self, row: FieldRow) -> tuple[str, str]:
        """Return (text, style name) for the validation mark beside a field, or ("", "") if there is none.

        The mark shows the worst severity found for the field's value, and the nodes that reported it.
        """
        if self.draft is None or self.draft.refusal is not None or not row.value or row.resource is None:
            return "", ""
        for severity in ("error", "warning"):
            nodes = [
                self.model.shorten_names(node)
                for node, findings in self.draft.findings.items()
                if any(finding.severity == severity and self.find_row(finding.values) is row for finding in findings)
            ]
            if nodes:
                return (
                    f"{self.model.glyphs[validation.FINDING_TONES[severity]]} {' '.join(nodes)}",
                    validation.FINDING_TONES[severity],
                )
        return self.model.glyphs.ok, "ok"

    def find_row(self, values: Sequence[str]) -> FieldRow | None:
        """Return the form field that a validation finding about these `values` refers to, or None.

        A field matches if its value or its resource's whole haresources text is among them. If several fields match,
        the last one wins, because the first address also serves as the group's name and may appear in any finding.
        """
        return next(
            (row for row in reversed(self.rows) if row.resource and {row.value, row.resource.spec} & set(values)), None
        )

    def schedule_validation(self) -> None:
        """Discard the last result, and validate again after `VALIDATION_DELAY_S` without input."""
        self.draft = None
        if self.validation_timer is not None:
            self.validation_timer.stop()
        self.validation_timer = self.set_timer(VALIDATION_DELAY_S, self.run_validation)

    @work(group="draft", exit_on_error=False)
    async def run_validation(self) -> None:
        """Validate the form on the nodes, one request at a time.

        A node finishes a validation even if the request is cancelled, so on a busy cluster superseded requests would
        pile up and make the review time out.
        """
        if self.validating or any(row.is_missing for row in self.rows) or not self.is_current:
            return
        request, draft = self.form_data.request, None
        self.validating = True
        try:
            with contextlib.suppress(ControlError):
                draft = await self.model.draft(self.model.source.target, request)
        finally:
            self.validating = False
        if self.form_data.request != request:
            self.schedule_validation()
        else:
            self.draft = draft
            self.update_preview()

    def on_input_changed(self, event: Input.Changed) -> None:
        row = next((row for row in self.rows if row.input is event.input), None)
        if row is not None and row.resource is not None:
            changes = list(
                templates.dependent_changes(self.form_data.resources, row.resource, row.field.key, row.value)
            )
            for other in self.rows:
                for resource, key, value in changes:
                    if other.resource is resource and other.field.key == key:
                        other.input.value = value
        self.schedule_validation()
        self.update_preview()

    def on_descendant_focus(self) -> None:
        self.update_preview()

    # -- Navigation ----------------------------------------------------------------------------------------------------

    def action_step(self, direction: int) -> None:
        rows = self.rows
        index = rows.index(self.focused_row) if self.focused_row in rows else 0
        self.set_focus(rows[(index + direction) % len(rows)].input)

    async def on_input_submitted(self) -> None:
        """Move to the next required field that is empty, or open the review if there is none."""
        missing = self.next_missing_row()
        if (
            missing is not None
            and missing.resource is not None
            and missing.resource.kind is templates.WEB_SERVER
            and self.inventory_task
        ):
            await self.inventory_task  # it may prefill this field
            missing = self.next_missing_row()
        if missing is None:
            self.action_review()
        else:
            self.set_focus(missing.input)

    def next_missing_row(self) -> FieldRow | None:
        """Return the next required field that is empty, starting at the focus and wrapping around."""
        rows = self.rows
        index = rows.index(self.focused_row) if self.focused_row in rows else 0
        return next((row for row in [*rows[index:], *rows[:index]] if row.is_missing), None)

    def action_review(self) -> None:
        self.store_values()
        missing = [_(row.field.label) for row in self.rows if row.is_missing]
        if missing:
            self.notify(format_message("tui-form-missing", fields=", ".join(missing)), severity="warning", markup=False)
            return

        if self.validation_timer is not None:
            self.validation_timer.stop()  # the review dialog runs its own validation
        self.workers.cancel_group(self, "draft")

        def on_dismiss(applied: bool | None) -> None:
            if applied:
                self.dismiss(True)

        self.app.push_screen(
            ConfirmDialog(Operation(self.model, self.form_data.request), self.form_data.title), on_dismiss
        )

    def action_leave(self) -> None:
        self.store_values()
        self.dismiss(False)

    # -- Pickers and the resource list ---------------------------------------------------------------------------------

    async def action_list(self) -> None:
        """Open a picker with the possible values of the focused field."""
        row = self.focused_row
        if row is None or not row.field.choices:
            return
        if self.inventory_task is not None:
            await self.inventory_task
        agents: list[str] = []
        if row.field.choices in ("agents", "fence-agents"):
            fencing = row.field.choices == "fence-agents"
            with contextlib.suppress(ControlError):
                agents = await self.model.get_client(self.model.source.target).list_agents("ocf", fencing=fencing)
        options = choices.list_choices(row.field.choices, self.inventories, self.model.status, agents)

        def on_pick(name: str | None) -> None:
            if name:
                row.input.value = name

        if options:
            self.open_picker(_(row.field.label), options, on_pick)
        else:
            self.notify(format_message("tui-form-no-suggestions", field=_(row.field.label)), markup=False)

    def action_add(self) -> None:
        """Add a resource of a kind that the user picks: an address after the last address, others at the end."""
        kinds = [(kind.key, _(kind.title)) for kind in templates.KINDS.values() if kind is not templates.FENCE_DEVICE]

        async def on_pick(key: str | None) -> None:
            if not key:
                return
            self.store_values()
            resources = self.form_data.resources
            addresses = [index for index, resource in enumerate(resources, 1) if resource.kind is templates.ADDRESS]
            index = max(addresses, default=0) if key == "address" else len(resources)
            resources.insert(index, templates.new_resource(key))
            await self.rebuild_rows(index)

        self.open_picker(format_message("tui-form-add"), kinds, on_pick)

    async def action_more(self) -> None:
        """Expand the focused resource to show all parameters of its agent."""
        row = self.focused_row
        if row is None or row.resource is None:
            return
        self.store_values()
        spec = row.resource.spec
        if not spec.startswith(("ocf:", "stonith:")):
            self.notify(
                format_message("tui-form-no-metadata", resource=mask_secrets(spec) or _(row.field.label)), markup=False
            )
            return
        try:
            agent = await self.model.get_client(self.model.source.target).describe_agent(spec.partition("::")[0])
        except ControlError as error:
            self.notify(str(error), severity="warning", markup=False)
            return
        if agent.problem is not None:
            self.notify(agent.problem.text, severity="warning", markup=False)
            return
        index = self.form_data.resources.index(row.resource)
        self.form_data.resources[index] = replace(
            templates.resource_from_agent(spec, agent.parameters), original_spec=row.resource.original_spec
        )
        await self.rebuild_rows(index)

    async def action_move(self, direction: int) -> None:
        """Move the focused resource earlier (-1) or later (1) in the start order.

        The first resource names the group and cannot be moved.
        """
        row = self.focused_row
        resources = self.form_data.resources
        if row is None or row.resource is None:
            return
        index = resources.index(row.resource)
        if index > 0 and 0 < index + direction < len(resources):
            self.store_values()
            resources[index], resources[index + direction] = resources[index + direction], resources[index]
            await self.rebuild_rows(index + direction)

    async def action_remove(self) -> None:
        """Remove the focused resource, unless it is the only one."""
        row = self.focused_row
        if row is None or row.resource is None or len(self.form_data.resources) == 1:
            return
        self.store_values()
        index = self.form_data.resources.index(row.resource)
        del self.form_data.resources[index]
        await self.rebuild_rows(min(index, len(self.form_data.resources) - 1))

    async def rebuild_rows(self, index: int) -> None:
        """Rebuild the rows and focus the resource at `index`."""
        await self.fields.remove_children()
        await self.fields.mount_all(self.build_rows())
        self.prefill_web_server()
        resource = self.form_data.resources[index]
        self.set_focus(next(row for row in self.rows if row.resource is resource).input)
        self.update_preview()

    def open_picker(self, title: str, options: Sequence[tuple[str, str]], on_pick: PickCallback) -> None:
        rows = [Row(name, (cell(title or name),)) for name, title in options]
        self.app.push_screen(PickerDialog(title, (Column("", 0),), rows, self.model.glyphs), on_pick)
