"""The form of a group: a row for each thing to say, what the nodes say of it, and below it the line that would be
written.

Owns the fields and the way through them: Enter goes to the next field that needs something, and from the last one to
the review. Invariant: nothing is written here, and what was typed outlives the form. Must not know how files are
changed.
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

from hbcore.api.client.public import ControlError
from hbcore.api.schema import DraftResult, NodeInventory
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views import validation
from hbtui.views.footer import render_key_hints
from hbtui.views.rows import Column, Row, cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar
from hbtui.widgets.field_row import FieldRow
from hbtui.wizard import choices, templates
from hbtui.wizard.form import GROUP_FIELDS, GroupFormData
from screens.dialogs.picker import Choose
from screens.dialogs.review_change import Change

PAUSE_S = 0.8  # without a key, before the nodes are asked
SENTENCES = 2  # of theirs, below the form
Chosen = Callable[[str | None], None] | Callable[[str | None], Awaitable[None]]


class GroupForm(ModalScreen[bool]):
    """Dismissed with True where the change was made."""

    BINDINGS = [
        Binding("f2", "review", "Review", id="form.review"),
        Binding("f3", "more", "More", id="form.more"),
        Binding("f4", "list", "List", id="form.list"),
        Binding("f5", "move(-1)", "Earlier", id="form.earlier"),
        Binding("f6", "move(1)", "Later", id="form.later"),
        Binding("f7", "add", "Add", id="form.add"),
        Binding("f8", "remove", "Remove", id="form.remove"),
        Binding("escape", "leave", "Back", id="form.leave"),
        Binding("tab,down", "step(1)", show=False, id="form.down"),
        Binding("shift+tab,up", "step(-1)", show=False, id="form.up"),
    ]

    def __init__(self, model: AppModel, sheet: GroupFormData) -> None:
        super().__init__()
        self.model = model
        self.sheet = sheet
        self.surveyed: list[NodeInventory] = []
        self.surveying: asyncio.Task[None] | None = None
        self.drafted: DraftResult | None = None  # what the nodes said of the words as they are now
        self.pause: Timer | None = None
        self.validating = False  # a draft request is in flight

    # --- building ---

    def compose(self) -> ComposeResult:
        self.head, self.foot, self.keys = Bar(id="form-title"), Bar(id="form-foot"), Bar(id="form-keys")
        self.fields = VerticalScroll(id="form-fields", can_focus=False)
        with Vertical(id="form"):
            yield self.head
            with self.fields:
                yield from self.field_rows()
            yield self.foot
            yield self.keys

    def field_rows(self) -> Iterator[FieldRow]:
        """Of each resource, numbered in the order in which they start; the group's own stand behind the first."""
        for number, part in enumerate(self.sheet.resources, 1):
            for place, spec in enumerate(part.kind.fields):
                yield FieldRow("" if place else str(number), spec, part.values.get(spec.key, ""), part)
            if number == 1:
                known = [spec for spec in GROUP_FIELDS if self.model.source.has_option(spec.key)]
                yield from (FieldRow("", spec, self.sheet.options.get(spec.key, "")) for spec in known)

    def on_mount(self) -> None:
        self.set_class(self.model.glyphs.ascii, "-ascii")
        self.head.show([((f" {self.sheet.title}", "strong"),)])
        keys = (
            ("Enter", "next"), ("F2", "review"), ("F3", "more"), ("F4", "list"), ("F5 F6", "order"), ("F7", "add"),
            ("F8", "remove"), ("Esc", "back"),
        )  # fmt: skip
        self.keys.show([render_key_hints([(key, _(text)) for key, text in keys], self.app.size.width, "muted")])
        self.surveying = asyncio.create_task(self.look_around())
        rows = self.rows
        next((row for row in rows if row.is_missing), rows[0]).input.focus()
        self.look()

    @property
    def rows(self) -> list[FieldRow]:
        return list(self.query(FieldRow))

    @property
    def row(self) -> FieldRow | None:
        """The one with the focus."""
        return next((row for row in self.rows if row.input.has_focus), None)

    async def look_around(self) -> None:
        """What the nodes have. The web server that all of them have, and no group uses, is filled in."""
        with contextlib.suppress(ControlError):
            self.surveyed = await self.model.get_client(self.model.source.target).get_inventory()
        self.fill_in()

    def fill_in(self) -> None:
        groups = self.model.status.groups if self.model.status else []
        parts = [one for group in groups for one in group.resources]
        used = {name for one in parts for name in (one.name, one.agent.partition(":")[2])}
        known = choices.find_web_server(self.surveyed, used)
        for row in self.rows:
            if row.resource is not None and row.resource.kind is templates.WEB_SERVER and not row.value:
                row.input.value = known

    # --- what it holds ---

    def take(self) -> None:
        """Copy the values of the fields into the sheet."""
        for row in self.rows:
            values = self.sheet.options if row.resource is None else row.resource.values
            values[row.field.key] = row.value

    def look(self) -> None:
        """Paint what would be written, and what is to say about it."""
        self.take()
        said = {row: self.said_of(row) for row in self.rows}
        for row, (state, tone) in said.items():
            row.show_validation(state, tone)
        width = max(20, self.size.width - 4)
        present = self.row
        line = " ".join(
            [self.sheet.options.get("home") or "NODE", *(part.spec or "?" for part in self.sheet.resources)]
        )
        told = validation.list_messages(self.drafted)[:SENTENCES] if self.drafted else []
        lines = [(("", "text"), (line, "text")), *(((self.model.shorten_names(text), tone),) for text, tone in told)]
        self.foot.show([((f" {_(present.field.help) if present else ''}", "muted"),), (),
                        *(((" ", "text"), *runs) for one in lines for runs in wrap_runs(one, width))])  # fmt: skip

    def said_of(self, row: FieldRow) -> tuple[str, str]:
        """The worst that a node says of a row's value, and which nodes do."""
        if self.drafted is None or self.drafted.refused is not None or not row.value or row.resource is None:
            return "", ""
        for severity in ("error", "warning"):
            nodes = [
                self.model.shorten_names(node)
                for node, there in self.drafted.found.items()
                if any(one.severity == severity and self.row_of(one.about) is row for one in there)
            ]
            if nodes:
                return (
                    f"{self.model.glyphs[validation.FINDING_TONES[severity]]} {' '.join(nodes)}",
                    validation.FINDING_TONES[severity],
                )
        return self.model.glyphs.ok, "ok"

    def row_of(self, about: Sequence[str]) -> FieldRow | None:
        """The field that has one of these values: the last such, since the first address also names the group."""
        return next(
            (row for row in reversed(self.rows) if row.resource and {row.value, row.resource.spec} & set(about)), None
        )

    def ask_soon(self) -> None:
        """Ask the nodes when no key comes for a moment."""
        self.drafted = None
        if self.pause is not None:
            self.pause.stop()
        self.pause = self.set_timer(PAUSE_S, self.ask)

    @work(group="draft", exit_on_error=False)
    async def ask(self) -> None:
        """Validate the form on the nodes, one request at a time.

        A node finishes a validation even if the request is cancelled, so on a busy cluster superseded requests would
        pile up and make the review time out.
        """
        if self.validating or any(row.is_missing for row in self.rows) or not self.is_current:
            return
        words, drafted = self.sheet.args, None
        self.validating = True
        try:
            with contextlib.suppress(ControlError):
                drafted = await self.model.draft(self.model.source.target, words)
        finally:
            self.validating = False
        if self.sheet.args != words:
            self.ask_soon()
        else:
            self.drafted = drafted
            self.look()

    def on_input_changed(self, event: Input.Changed) -> None:
        row = next((row for row in self.rows if row.input is event.input), None)
        if row is not None and row.resource is not None:
            changes = list(templates.dependent_changes(self.sheet.resources, row.resource, row.field.key, row.value))
            for one in self.rows:
                for part, key, value in changes:
                    if one.resource is part and one.field.key == key:
                        one.input.value = value
        self.ask_soon()
        self.look()

    def on_descendant_focus(self) -> None:
        self.look()

    # --- moving ---

    def action_step(self, way: int) -> None:
        rows = self.rows
        at = rows.index(self.row) if self.row in rows else 0
        self.set_focus(rows[(at + way) % len(rows)].input)

    async def on_input_submitted(self) -> None:
        """Enter: to the next field that needs something; where none does, to the review."""
        wanting = self.wanting()
        if (
            wanting is not None
            and wanting.resource is not None
            and wanting.resource.kind is templates.WEB_SERVER
            and self.surveying
        ):
            await self.surveying  # it may fill that in
            wanting = self.wanting()
        if wanting is None:
            self.action_review()
        else:
            self.set_focus(wanting.input)

    def wanting(self) -> FieldRow | None:
        """The next field that needs something, from the present one on."""
        rows = self.rows
        at = rows.index(self.row) if self.row in rows else 0
        return next((row for row in [*rows[at:], *rows[:at]] if row.is_missing), None)

    def action_review(self) -> None:
        self.take()
        missing = [_(row.field.label) for row in self.rows if row.is_missing]
        if missing:
            self.notify(format_message("tui-form-missing", fields=", ".join(missing)), severity="warning", markup=False)
            return

        if self.pause is not None:
            self.pause.stop()  # the review asks the nodes itself
        self.workers.cancel_group(self, "draft")

        def reviewed(made: bool | None) -> None:
            if made:
                self.dismiss(True)

        self.app.push_screen(Change(self.model, self.sheet.title, self.sheet.args), reviewed)

    def action_leave(self) -> None:
        self.take()
        self.dismiss(False)

    # --- lists, and more or fewer resources ---

    async def action_list(self) -> None:
        row = self.row
        if row is None or not row.field.choices:
            return
        if self.surveying is not None:
            await self.surveying
        agents: list[str] = []
        if row.field.choices in ("agents", "fence-agents"):
            fencing = row.field.choices == "fence-agents"
            with contextlib.suppress(ControlError):
                agents = await self.model.get_client(self.model.source.target).list_agents("ocf", fencing=fencing)
        offered = choices.list_choices(row.field.choices, self.surveyed, self.model.status, agents)

        def chosen(name: str | None) -> None:
            if name:
                row.input.value = name

        if offered:
            self.choose(_(row.field.label), offered, chosen)
        else:
            self.notify(format_message("tui-form-none", what=_(row.field.label)), markup=False)

    def action_add(self) -> None:
        """One more resource: an address behind the last address, anything else to the end."""
        kinds = [(kind.key, _(kind.title)) for kind in templates.KINDS.values() if kind is not templates.FENCE_DEVICE]

        async def chosen(key: str | None) -> None:
            if not key:
                return
            self.take()
            parts = self.sheet.resources
            addresses = [place for place, part in enumerate(parts, 1) if part.kind is templates.ADDRESS]
            place = max(addresses, default=0) if key == "address" else len(parts)
            parts.insert(place, templates.new_resource(key))
            await self.rebuild(place)

        self.choose(format_message("tui-form-add"), kinds, chosen)

    async def action_more(self) -> None:
        """All parameters of the resource's agent."""
        row = self.row
        if row is None or row.resource is None:
            return
        self.take()
        text = row.resource.spec
        if not text.startswith(("ocf:", "stonith:")):
            self.notify(format_message("tui-form-no-more", resource=text or _(row.field.label)), markup=False)
            return
        try:
            agent = await self.model.get_client(self.model.source.target).describe_agent(text.partition("::")[0])
        except ControlError as error:
            self.notify(str(error), severity="warning", markup=False)
            return
        if agent.problem is not None:
            self.notify(agent.problem.text, severity="warning", markup=False)
            return
        place = self.sheet.resources.index(row.resource)
        self.sheet.resources[place] = replace(
            templates.resource_from_agent(text, agent.parameters), original_spec=row.resource.original_spec
        )
        await self.rebuild(place)

    async def action_move(self, way: int) -> None:
        """The resource of the present field starts earlier or later. The first one names the group, and stays."""
        row = self.row
        parts = self.sheet.resources
        if row is None or row.resource is None:
            return
        place = parts.index(row.resource)
        if place > 0 and 0 < place + way < len(parts):
            self.take()
            parts[place], parts[place + way] = parts[place + way], parts[place]
            await self.rebuild(place + way)

    async def action_remove(self) -> None:
        """The resource of the present field, unless it is the only one."""
        row = self.row
        if row is None or row.resource is None or len(self.sheet.resources) == 1:
            return
        self.take()
        place = self.sheet.resources.index(row.resource)
        del self.sheet.resources[place]
        await self.rebuild(min(place, len(self.sheet.resources) - 1))

    async def rebuild(self, place: int) -> None:
        """Make the rows again, with the focus on the resource at `place`."""
        await self.fields.remove_children()
        await self.fields.mount_all(self.field_rows())
        self.fill_in()
        part = self.sheet.resources[place]
        self.set_focus(next(row for row in self.rows if row.resource is part).input)
        self.look()

    def choose(self, title: str, names: Sequence[tuple[str, str]], chosen: Chosen) -> None:
        rows = [Row(name, (cell(title or name),)) for name, title in names]
        hint = (
            (" Enter", "key"),
            (f" {_('takes the line')}", "muted"),
            ("   Esc", "key"),
            (f" {_('back')}", "muted"),
        )
        self.app.push_screen(Choose(title, (Column("", 0),), rows, self.model.glyphs, hint), chosen)
