"""The wizard that adds or edits a resource group, in the steps Basics, Resources, Policy and Review.

Each page is one form: the basics, one resource, or the policy. Its values are kept in a `GroupDraft`, which outlives
the screen until it is applied or discarded. The wizard changes nothing itself: Review is the confirmation dialog.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
from collections.abc import Callable, Iterator
from functools import partial
from typing import Literal

from textual import getters, work
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal, HorizontalGroup, Vertical
from textual.content import Content
from textual.screen import ModalScreen
from textual.timer import Timer
from textual.widgets import Button

from hbcore.api.client.public import ControlError, is_unfenced_pair
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.inventory import DescribeGroup, ListGroupDefaults, ListInventory
from hbcore.api.schema.inventory import GroupConfigInfo, GroupDefaults
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.keymap import format_keys
from hbtui.state.model import AppModel
from hbtui.views.rows import Cell, Column, Row, cell
from hbtui.widgets.bar import Bar
from hbtui.widgets.form import Form, FormField, MessageArea, TextInput, set_label
from hbtui.widgets.key_line import KeyHint, KeyLine
from hbtui.widgets.live_table import LiveTable
from hbtui.wizard import fields, templates
from hbtui.wizard.catalog import ResourceCatalog
from hbtui.wizard.draft import GroupDraft
from hbtui.wizard.findings import assign_findings
from hbtui.wizard.resources import (
    ADDRESS_KEY,
    ARGUMENT,
    DRBD_KEY,
    POLICY,
    SERVERS_KEY,
    SERVICE_KEY,
    Problems,
    WizardResource,
    parse_spec,
)
from screens.base import BaseApp
from screens.dialogs.search import SearchDialog

Page = Literal["basics", "policy"] | WizardResource

VALIDATION_DELAY_S = 1.0  # the idle time after which the nodes validate the draft
LOAD_TIMEOUT_S = 10.0  # the longest that a page waits for the inventory or for an agent's metadata


class WizardForm(Form):
    """A form in which Enter goes to the next required field that is empty, and otherwise to the next page."""

    def action_advance(self) -> None:
        values = self.values
        missing = [key for key in fields.find_errors(self.fields, values) if not values[key]]
        if missing and not any(key in self.rows and self.rows[key].input.has_focus for key in missing):
            self.focus_field(missing[0])
        else:
            self.post_message(self.Submitted(self))


class WizardButton(Button, can_focus=False):
    """A button for the mouse. Tab skips it, because the key line gives its key."""

    def __init__(self, label: str, action: str, *, id: str | None = None, classes: str | None = None) -> None:
        super().__init__(Content(label), action=f"screen.{action}", compact=True, id=id, classes=classes)
        self.active_effect_duration = 0  # it would ignore a second click during the effect


class GroupWizard(ModalScreen[None]):
    """The wizard for one group.

    Attributes:
        draft: What has been entered.
        catalog: What is installed on the nodes.
        page: The current page.
        form: Its form.
        notice: A remark that is shown until the next page or edit.
        is_validating: Whether the nodes are validating the draft.
    """

    DEFAULT_CSS = """
    GroupWizard {
        #wizard { max-width: 120; max-height: 32; padding: 0 1; }
        #wizard-steps { border-bottom: solid $border-blurred; }
        #wizard-sidebar { width: 24; margin-right: 1; border-right: solid $border-blurred; }
        &.-ascii #wizard-steps { border-bottom: ascii $border-blurred; }
        &.-ascii #wizard-sidebar { border-right: ascii $border-blurred; }
        #wizard-templates { height: auto; max-height: 60%; margin-bottom: 1; }
        #wizard-form { height: 1fr; }
        #wizard-keys { margin-left: 1; }
        #wizard WizardButton {
            min-width: 0; margin-right: 1; background: $panel; color: $foreground; text-style: none;
        }
        #wizard WizardButton:hover { background: $primary 40%; }
        #wizard WizardButton:disabled { color: $foreground 40%; }
        #wizard WizardButton.-step { background: transparent; }
        #wizard WizardButton.-current { color: $primary; background: $surface; text-style: bold reverse; }
        #wizard #wizard-add { width: 22; margin-bottom: 1; }
        #wizard #wizard-remove { margin-right: 0; }
    }
    """
    # Unlike DEFAULT_CSS, these rules override the app's rule for `Bar`.
    CSS = """
    #wizard-heading { margin: 0 0 1 2; text-overflow: ellipsis; }
    GroupWizard.-ascii #wizard-heading { text-overflow: clip; }
    #wizard-messages { text-wrap: wrap; }
    """
    AUTO_FOCUS = ""
    BINDINGS = [
        Binding("escape", "back_or_leave", show=False),
        Binding("pageup", "back", show=False, priority=True),
        Binding("ctrl+n,pagedown", "next", show=False, priority=True),
        Binding("ctrl+r", "review", show=False),
        Binding("slash", "search", show=False, priority=True),
        Binding("ctrl+g", "add", show=False),
        Binding("shift+up", "move(-1)", show=False),
        Binding("shift+down", "move(1)", show=False),
        Binding("K", "move(-1)", show=False),
        Binding("J", "move(1)", show=False),
        Binding("delete", "remove", show=False),
        Binding("ctrl+l", "disks", show=False),
        Binding("ctrl+o", "discard", show=False),
    ]

    app = getters.app(BaseApp)

    def __init__(
        self,
        model: AppModel,
        group: str = "",
        config: GroupConfigInfo | None = None,
        resource: str | None = None,
        *,
        at_check: bool = False,
    ) -> None:
        """Resume the group's draft, or else begin one.

        Args:
            model: The app's model, which keeps the drafts.
            group: The ID of the group to edit, or "" to add one.
            config: The configuration of that group.
            resource: The name of the resource whose page to open first.
            at_check: Start at the health check of that resource or of the group.
        """
        super().__init__()
        self.model = model
        status = model.status
        self.other_groups = [item.display_name for item in status.groups if item.name != group] if status else []
        nodes = [node.name for node in status.nodes] if status else []
        self.catalog = ResourceCatalog(nodes, can_promote=model.source.has_option("clone"))
        self.templates = {item.name: item for item in templates.TEMPLATES if model.source.supports(item.requires)}
        kept = model.group_drafts.get(group)
        self.draft = kept or self.begin_draft(group, config)
        self.notice = format_message("tui-wizard-resumed") if kept else ""
        if config is not None and config != self.draft.config:
            self.rebase_draft(config)
        names = (resource, (resource or "").rpartition("@")[0])  # the instance of a clone is called NAME@NODE
        self.page: Page = next((r for r in self.draft.resources if r.original and r.original.name in names), "basics")
        self._first_field = ""
        if at_check:
            checked, self._first_field = self.draft.prepare_check(self.resource)
            self.page = checked or "policy"
        self._first_index = self.pages.index(self.page)
        self.form = WizardForm(())
        self.is_validating = False
        self._fields: dict[Page, list[FormField]] = {}  # cached, because every keystroke updates all pages' marks
        self._inventory_loaded = asyncio.Event()
        self._fence_agents_loaded = asyncio.Event()
        self._validation_timer: Timer | None = None
        self._validated_request: ChangeRequest | None = None  # the one whose findings are shown
        self._defaults_query: ListGroupDefaults | None = None  # the one that `_defaults` answers
        self._defaults: GroupDefaults | None = None
        self._defaults_lock = asyncio.Lock()

    def begin_draft(self, group: str, config: GroupConfigInfo | None) -> GroupDraft:
        has_checks = self.model.source.has_option("check")
        if config is not None:
            return GroupDraft.from_config(group, config, has_checks=has_checks)
        draft = GroupDraft(has_checks=has_checks)
        draft.select_template(templates.TEMPLATES[0], self.other_groups)
        return draft

    def rebase_draft(self, config: GroupConfigInfo) -> None:
        self.draft, self.notice = self.draft.rebase(config), format_message("tui-wizard-rebased")
        if self.draft.is_edited:
            self.model.group_drafts[self.draft.group] = self.draft

    def compose(self) -> ComposeResult:
        glyphs = self.model.glyphs
        self.template_table = LiveTable("", glyphs, id="wizard-templates")
        self.resource_table = LiveTable("", glyphs)
        self.heading, self.messages = Bar(id="wizard-heading"), Bar(id="wizard-messages")
        self.steps = [WizardButton("", f"show_step({index})", classes="-step") for index in range(4)]
        self.key_line = KeyLine(id="wizard-keys")
        with Vertical(id="wizard", classes="dialog") as self.frame:
            yield HorizontalGroup(*self.steps, id="wizard-steps")
            with Horizontal():
                with Vertical(id="wizard-sidebar") as self.sidebar:
                    yield self.resource_table
                    yield WizardButton(f"+ {_('Add resource')}", "add", id="wizard-add")
                    with HorizontalGroup():
                        yield WizardButton(_("Up"), "move(-1)")
                        yield WizardButton(_("Down"), "move(1)")
                        yield WizardButton(_("Remove"), "remove", id="wizard-remove")
                with Vertical() as self.content:
                    yield self.template_table
                    yield self.heading
            yield MessageArea(self.messages)
            with HorizontalGroup(id="wizard-buttons"):
                yield WizardButton(f"^N {_('Next')}", "next", classes="-current")
                self.back_button = WizardButton(f"Esc {_('Back')}", "back")
                self.close_button = WizardButton(_("Close"), "leave")
                yield self.back_button
                yield self.close_button
                yield self.key_line

    async def on_mount(self) -> None:
        self.set_class(self.model.glyphs.ascii, "-ascii")
        self.frame.border_title = Content(self.title_text)
        self.app.clear_notifications()  # an earlier outcome could be mistaken for that of this change
        self.load_inventory()
        await self.show_page(self.page)
        if self._first_field:
            self.form.focus_field(self._first_field)

    # -- What the nodes have installed ---------------------------------------------------------------------------------

    @work(group="inventory")
    async def load_inventory(self) -> None:
        try:
            client = self.model.get_client(self.model.source.target)
            inventories = await client.query(ListInventory())
            self.catalog.add_inventories(inventories)
            self._inventory_loaded.set()  # only the search waits for the fence agents
            self.suggest_services()
            self.paint()
            if self.model.source.supports("fence-agents"):
                self.catalog.add_inventories(inventories, await client.list_agents(fencing=True))
        except ControlError as error:
            self.notice = str(error)
        self._inventory_loaded.set()
        self._fence_agents_loaded.set()
        self.paint()

    async def wait_for_inventory(self, *, with_fence_agents: bool = False) -> None:
        loaded = self._fence_agents_loaded if with_fence_agents else self._inventory_loaded
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(loaded.wait(), LOAD_TIMEOUT_S)
        self.suggest_services()

    def suggest_services(self) -> None:
        """Fill in a web server and a database that every node has and no group uses."""
        if (status := self.model.status) is not None:
            resources = [resource for group in status.groups for resource in group.resources]
            used = {name for resource in resources for name in (resource.name, resource.agent.partition(":")[2])}
            self.draft.suggest_services(self.catalog, used, self.resource)
            self._fields.clear()  # a service may have become an agent

    def suggest_drbd_resource(self, volume: WizardResource) -> None:
        """Fill in the DRBD resource and its device if there is exactly one that no group uses."""
        used = {replica.resource for replica in self.model.status.replicas} if self.model.status else set()
        used |= {resource.values.get(DRBD_KEY, "") for resource in self.draft.resources}
        if len(unused := self.catalog.drbd_devices.keys() - used) == 1:
            volume.values[DRBD_KEY] = unused.pop()
            self.draft.fill_drbd_device(volume, self.catalog.drbd_devices)

    async def load_metadata(self, resource: WizardResource) -> None:
        """Fetch what the resource's page needs. Without it, the page has only the parameters that are set."""
        if resource.kind in ("service", "disk", "drbd") and resource.original is None:
            await self.wait_for_inventory()
        if resource.kind == "drbd" and resource in self.draft.resources and not resource.values.get(DRBD_KEY):
            self.suggest_drbd_resource(resource)
        if resource.kind != "agent" or resource.agent in self.catalog.agents:
            return
        try:
            async with asyncio.timeout(LOAD_TIMEOUT_S):
                agent = await self.model.get_client(self.model.source.target).describe_agent(resource.agent)
        except (ControlError, TimeoutError) as error:
            self.notice = str(error) or format_message("config-request-timeout", seconds=f"{LOAD_TIMEOUT_S:g}")
        else:
            self.catalog.agents[resource.agent] = agent
            self._fields.clear()

    @work(group="defaults")
    async def load_defaults(self) -> None:
        """Show what the page's empty fields stand for. The node gets one query at a time, and none twice in a row."""
        async with self._defaults_lock:
            if not self.is_active or self.page == "basics" or len(self.form.fields) == 1:  # a bare address
                return
            if (query := self.draft.build_defaults_query()) != self._defaults_query:
                with contextlib.suppress(ControlError):  # the fields then only say "default"
                    self._defaults = await self.model.get_client(self.model.source.target).query(query)
                    self._defaults_query = query
        async with self.content.lock:  # not while `show_page` replaces the form
            self.form.show_defaults(self.find_defaults())

    def find_defaults(self) -> dict[str, str]:
        """Return the defaults of the current page by field key, or none if the draft has changed since the query."""
        if self._defaults is None or self._defaults_query != self.draft.build_defaults_query():
            return {}
        for resource, policy in zip(self.draft.resources, self._defaults.members, strict=True):
            if resource is self.page:
                return {POLICY + key: value for key, value in policy.items()}
        return self._defaults.options

    # -- Pages ---------------------------------------------------------------------------------------------------------

    @property
    def pages(self) -> list[Page]:
        return ["basics", *self.draft.resources, "policy"]

    @property
    def resource(self) -> WizardResource | None:
        return self.page if isinstance(self.page, WizardResource) else None

    def get_fields(self, page: Page) -> list[FormField]:
        if page not in self._fields:
            self._fields[page] = self._build_fields(page)
        return self._fields[page]

    def _build_fields(self, page: Page) -> list[FormField]:
        draft = self.draft
        source = self.model.source
        if isinstance(page, WizardResource):
            return fields.build_resource_fields(
                page, self.catalog, has_checks=draft.has_checks, has_meta=source.has_option("meta")
            )
        if page == "policy":
            is_unfenced = self.model.status is None or is_unfenced_pair(self.model.status)
            return fields.build_policy_fields(draft, self.other_groups, source.has_option, is_unfenced_pair=is_unfenced)
        requires_node = draft.config is not None and source.has_option("failback")  # every line of haresources has one
        return fields.build_basics_fields(
            draft,
            self.catalog.nodes,
            self.other_groups,
            requires_node=requires_node,
            can_limit=source.has_option("nodes"),
        )

    def get_values(self, page: Page) -> dict[str, str]:
        return page.values if isinstance(page, WizardResource) else self.draft.options

    def find_errors(self, page: Page) -> dict[str, str]:
        """Return the errors on a page that are evident without asking the nodes. Existing values are not questioned."""
        if errors := self.find_demo_errors(page):
            return errors
        errors = fields.find_errors(self.get_fields(page), self.get_values(page))
        if not errors and isinstance(page, WizardResource) and self.draft.is_duplicate(page):
            return {self.get_fields(page)[0].key: format_message("tui-wizard-duplicate")}
        if not errors or not isinstance(page, WizardResource) or page.original is None:
            return errors
        old_values = page.original.values
        tolerated = fields.find_errors(self.get_fields(page.original), old_values)
        return {k: text for k, text in errors.items() if k not in tolerated or page.values.get(k) != old_values.get(k)}

    def find_demo_errors(self, page: Page) -> dict[str, str]:
        """Return an error if the page describes something that cannot work in the demo."""
        if self.app.shown_demo is None:
            return {}
        if not isinstance(page, WizardResource):
            blockers = templates.find_demo_blockers(self.draft.options) if page == "policy" else {}
            return {key: format_message(code) for key, code in blockers.items()}
        key = {"balancer": SERVERS_KEY, "drbd": DRBD_KEY}.get(page.kind)
        return {key: format_message(f"tui-demo-no-{page.kind}")} if key else {}

    async def show_page(self, page: Page, *, focus: bool = True) -> None:
        """Replace the form with that of `page`. With `focus`, the first field that needs input gets the focus."""
        if isinstance(page, WizardResource):
            await self.load_metadata(page)
        if self not in self.app.screen_stack or page not in self.pages:  # clicks are handled during that wait
            return
        async with self.content.batch():  # it also locks: keys and clicks are handled by different tasks
            self.page, old_form = page, self.form
            self._fields.pop(page, None)
            values = {key: value for key, value in self.get_values(page).items() if value}
            self.form = WizardForm(self.get_fields(page), values, id="wizard-form")
            # Before the next await: a repaint by a worker would put the cursor on the first resource, and so open it.
            self.paint()
            self.place_cursors()
            if focus:
                self.set_focus(None)
            if old_form.is_attached:
                await old_form.remove()
            if not self.is_attached:  # the app is exiting
                return
            await self.content.mount(self.form)
            self.show_problems()
            if focus and self.template_table.display:
                self.set_focus(self.template_table)
            elif focus:
                self.form.focus_field(next(iter(self.find_errors(page)), ""))
        self.load_defaults()
        self.schedule_validation()

    def store_form(self) -> None:
        """Copy the form's values to the draft."""
        values = self.form.values
        stored = self.get_values(self.page)
        changed = fields.find_edits(stored, values)
        if not changed:
            return
        if (resource := self.resource) is None:
            stored |= changed
        else:
            self.draft.update_resource(resource, changed)
            if DRBD_KEY in changed and resource.kind == "drbd":
                self.draft.fill_drbd_device(resource, self.catalog.drbd_devices)
            self.form.set_values({key: stored[key] for key in fields.find_edits(stored, values)})
            resource.problems = None
        self.note_edit()

    def note_edit(self) -> None:
        self.draft.is_edited, self.draft.problems, self.notice = True, Problems(), ""
        self._validated_request = None
        self.model.group_drafts[self.draft.group] = self.draft
        self.schedule_validation()
        self.paint()

    def on_form_changed(self, event: Form.Changed) -> None:
        if event.form is self.form:
            self.store_form()

    async def on_form_submitted(self, event: Form.Submitted) -> None:
        if event.form is self.form:
            await self.action_next()

    async def on_live_table_highlighted(self, event: LiveTable.Highlighted) -> None:
        key = event.table.cursor_key
        if event.table is self.template_table:
            if self.page == "basics" and self.templates[key] is not self.draft.template:
                self.draft.select_template(self.templates[key], self.other_groups)
                self._fields.pop("policy", None)  # the number of checks depends on the template
                self.suggest_services()
                self.form.set_values({"name": self.draft.options["name"]})
                self.paint()
        elif self.resource is not None and key.isdigit():
            resource = self.draft.resources[min(int(key), len(self.draft.resources) - 1)]  # one may just have gone
            if resource is not self.page:
                await self.show_page(resource, focus=False)

    def on_live_table_opened(self) -> None:
        self.form.focus_field()

    def on_live_table_edge_reached(self, event: LiveTable.EdgeReached) -> None:
        if event.table is self.template_table and event.direction > 0:
            self.form.focus_field()

    def on_descendant_focus(self) -> None:
        self.key_line.show(list(self.list_hints()))

    # -- Navigation ----------------------------------------------------------------------------------------------------

    async def action_next(self) -> None:
        self.store_form()
        resource = self.resource
        self.notice = ""
        if resource is not None and resource.kind == "service" and parse_spec(resource.spec).kind == "agent":
            await self.replace_service(resource, parse_spec(resource.spec))  # an agent's name was typed
        elif errors := self.find_errors(self.page):
            self.form.show_errors(errors, self.form.warnings, focus=True)
            self.paint()
        elif self.page == "policy":
            await self.action_review()
        else:
            await self.show_page(self.pages[self.pages.index(self.page) + 1])

    async def action_back(self) -> None:
        if index := self.pages.index(self.page):
            await self.show_page(self.pages[index - 1])

    @property
    def can_go_back(self) -> bool:
        """True after the page at which the wizard was opened. From that page, Esc returns to the dashboard."""
        return self.page in self.pages[self._first_index + 1 :]

    async def action_back_or_leave(self) -> None:
        if self.can_go_back:
            await self.action_back()
        else:
            self.action_leave()

    async def action_show_step(self, step: int) -> None:
        first_pages: list[Page] = ["basics", self.resource or self.draft.resources[0], "policy"]
        await (self.show_page(first_pages[step]) if step < len(first_pages) else self.action_review())

    async def action_review(self) -> None:
        """Open the confirmation dialog, or else the first page that has an error."""
        self.store_form()
        for page in self.pages:
            if isinstance(page, WizardResource) and page.original is None:
                await self.load_metadata(page)
            if errors := self.find_errors(page):
                if page is not self.page:
                    await self.show_page(page)
                self.form.show_errors(errors, focus=True)
                return
        if not await self.check_config_unchanged() or not self.is_active:  # a double click opens only one review
            return
        draft = self.draft

        def on_close(sent: bool) -> None:
            if sent:
                self.model.group_drafts.pop(draft.group, None)
                self.dismiss()
            else:
                self.schedule_validation()

        title = self.title_text if draft.config else format_message("tui-wizard-add", group=draft.options["name"])
        self.app.confirm(draft.build_request(), title, on_close=on_close)

    async def check_config_unchanged(self) -> bool:
        """Return whether the draft is still based on the group's configuration. If not, rebase it and say so."""
        if self.draft.config is None:
            return True
        try:
            client = self.model.get_client(self.model.source.target)
            config = await client.query(DescribeGroup(group=self.draft.group))
        except ControlError as error:
            self.notice = str(error)
            self.paint()
            return False
        if config == self.draft.config:
            return True
        self.rebase_draft(config)
        self._fields.clear()
        self.app.discard_typeahead()
        await self.show_page("basics")
        return False

    def action_leave(self) -> None:
        if self.draft.is_edited:
            action_id, key = ("group.edit", "e") if self.draft.group else ("group.add", "a")
            key = next(iter(format_keys(action_id, key, self.model.keymap)), key)
            self.app.notify(format_message("tui-wizard-saved", key=key))
        self.dismiss()

    async def action_discard(self) -> None:
        self.model.group_drafts.pop(self.draft.group, None)
        self.draft = self.begin_draft(self.draft.group, self.draft.config)
        self.notice = ""
        self.suggest_services()
        await self.show_page("basics")

    # -- Adding, moving and removing resources -------------------------------------------------------------------------

    @property
    def focused_key(self) -> str:
        return next((key for key, row in self.form.rows.items() if row.input is self.focused), "")

    @property
    def slash_searches(self) -> bool:
        """True unless the focus is in a text field where a slash may be part of the value."""
        if not isinstance(self.focused, TextInput):
            return True
        key, text = self.focused_key, self.focused.value
        return key == "name" or (key == SERVICE_KEY and "::" not in text) or (key == ADDRESS_KEY and not text)

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        if action == "search":
            return self.slash_searches
        if action == "disks":
            return self.resource is not None and self.resource.kind == "disk"
        return action != "discard" or bool(self.notice and self.draft.is_edited)

    async def action_search(self) -> None:
        """Choose the service if its field has the focus, and otherwise add a resource."""
        await self.open_search(self.resource if self.focused_key == SERVICE_KEY else None)

    async def action_add(self) -> None:
        await self.open_search(None)

    def action_disks(self) -> None:
        def on_choice(path: str | None) -> None:
            self.form.set_values({"arg.device": path} if path else {})

        empty_text = format_message("tui-wizard-no-disks")
        self.app.push_screen(SearchDialog(_("Disks"), self.catalog.list_disk_entries(), empty_text), on_choice)

    async def open_search(self, service: WizardResource | None) -> None:
        await self.wait_for_inventory(with_fence_agents=True)
        if not self.is_active:
            return
        has_balancer = self.draft.config is None and self.model.source.supports("directors")
        built_in = [] if service else ["address", "disk"]
        if has_balancer and not service:
            built_in.append("balancer")

        async def on_choice(name: str | None) -> None:
            if name and (resource := self.catalog.build_resource(name, built_in)) is not None:
                await (self.replace_service(service, resource) if service else self.add_resource(resource))
            elif name:
                self.notice = f"{name}: {format_message('tui-wizard-restricted-promotable')}"
                self.paint()

        title = format_message("tui-wizard-search-service" if service else "tui-wizard-search")
        empty_text = format_message("tui-search-no-match")
        dialog = SearchDialog(title, self.catalog.list_entries(built_in), empty_text, allow_other=True)
        self.app.push_screen(dialog, on_choice)

    async def add_resource(self, resource: WizardResource) -> None:
        """Add a resource. It takes the place of a template's service that is still blank."""
        draft = self.draft
        if self.page == "basics" and draft.config is None and not draft.is_edited:
            draft.select_template(templates.CUSTOM, self.other_groups)
        blank = next((item for item in draft.resources if item.kind == "service" and not item.spec), None)
        if blank is not None and resource.kind in ("service", "agent"):
            await self.replace_service(blank, resource)
            return
        draft.add_resource(resource)
        await self.show_page(resource)
        self.note_edit()

    async def replace_service(self, service: WizardResource, choice: WizardResource) -> None:
        """Give a resource another agent, and keep its check and policy."""
        settings = {key: value for key, value in service.values.items() if not key.startswith(ARGUMENT)}
        for key in ("policy.has_status", "policy.per_node"):  # they describe the previous agent
            settings.pop(key, None)
        service.kind, service.agent, service.values = choice.kind, choice.agent, settings | choice.values
        service.problems = None
        self.draft.follow_profiles()
        if self.catalog.can_promote and self.catalog.needs_promotion(choice.program) and len(self.draft.resources) == 1:
            self.draft.options["clone"] = "promotable"
        await self.show_page(service)
        self.note_edit()

    def action_move(self, direction: int) -> None:
        resources = self.draft.resources
        if self.resource is not None and 0 <= (index := resources.index(self.resource) + direction) < len(resources):
            resources.remove(self.resource)
            resources.insert(index, self.resource)
            self.note_edit()
            self.place_cursors()

    async def action_remove(self) -> None:
        resources = self.draft.resources
        if self.resource is not None and len(resources) == 1:
            self.notice = format_message("tui-wizard-last-resource")
            self.paint()
        elif self.resource is not None:
            index = resources.index(self.resource)
            del resources[index]
            self.page = resources[min(index, len(resources) - 1)]
            await self.show_page(self.page, focus=not self.resource_table.has_focus)
            self.note_edit()

    # -- Validation by the nodes ---------------------------------------------------------------------------------------

    def schedule_validation(self) -> None:
        if self._validation_timer is not None:
            self._validation_timer.stop()
        self._validation_timer = self.set_timer(VALIDATION_DELAY_S, self.validate_on_nodes)

    def can_validate(self, resource: WizardResource) -> bool:
        """True if a new resource is complete.

        The nodes call a script's status, so it is complete only once the user has left the page that can forbid that.
        """
        is_script = resource.kind == "service" and not resource.spec.startswith(("systemd:", "ocf:"))
        return not (is_script and resource is self.page) and not self.find_errors(resource)

    def build_partial_draft(self) -> GroupDraft | None:
        """Return the draft without the new resources that are incomplete, or None if the rest has an evident error."""
        resources = [item for item in self.draft.resources if item.original or self.can_validate(item)]
        pages: list[Page] = ["basics", *resources, "policy"]
        if not resources or any(map(self.find_errors, pages)):
            return None
        return dataclasses.replace(self.draft, resources=resources)

    @work(group="validation")
    async def validate_on_nodes(self) -> None:
        """Show the nodes' findings for the current values, with one request at a time.

        A node finishes a validation even if the request is canceled, so on a busy cluster superseded requests would
        pile up and make the review time out.
        """
        self.show_problems()
        self.paint()
        self.load_defaults()
        partial_draft = self.build_partial_draft()
        if self.is_validating or partial_draft is None or not self.is_active or not self.draft.is_edited:
            return
        request = partial_draft.build_request()
        result = None
        if request == self._validated_request:
            return
        self.is_validating = True
        self.paint()
        with contextlib.suppress(ControlError):  # the review reports it
            result = await self.model.draft(self.model.source.target, request)
        self.is_validating = False
        current = self.build_partial_draft()
        if current is None or current.build_request() != request:
            self.schedule_validation()
        elif result is not None:
            self._validated_request = request
            assign_findings(self.draft, result, {item: self.get_fields(item) for item in current.resources})
            self.show_problems()
        self.paint()

    def find_problems(self, page: Page) -> Problems:
        """Return the nodes' findings for a page."""
        if not isinstance(page, WizardResource):
            return self.draft.problems
        return page.problems or Problems()

    def show_problems(self) -> None:
        """Show the findings beside their fields, and errors in values that have been entered."""
        problems = self.find_problems(self.page)
        values = self.get_values(self.page)
        shorten = self.model.shorten_names
        evident = {key: text for key, text in self.find_errors(self.page).items() if values.get(key)}
        missing = {key: text for key, text in self.form.errors.items() if not values.get(key) and text == _("required")}
        errors = {key: shorten(text) for key, text in problems.errors.items()} | missing | evident
        self.form.show_errors(errors, {key: shorten(text) for key, text in problems.warnings.items()})

    # -- Painting ------------------------------------------------------------------------------------------------------

    @property
    def title_text(self) -> str:
        config = self.draft.config
        if config is None:
            return format_message("tui-wizard-new")
        return format_message("tui-wizard-edit", group=config.title or self.draft.group)

    def paint(self) -> None:
        draft = self.draft
        resource = self.resource
        self.paint_steps()
        self.template_table.display = self.page == "basics" and draft.template is not None
        if draft.template is not None and self.page == "basics":
            rows = [Row(t.name, (cell(_(t.title)), cell(self.describe(t), "muted"))) for t in self.templates.values()]
            self.template_table.show((Column("TEMPLATE", 23), Column("", 0)), rows)
        self.sidebar.display = resource is not None
        if resource is not None:
            rows = [
                Row(str(index), (((f"{index + 1} ", "muted"), self.get_mark(item), (f" {item.title}", "text")),))
                for index, item in enumerate(draft.resources)
            ]
            self.resource_table.show((Column("START ORDER", 0),), rows)
        self.heading.show(self.render_heading(resource) if resource else [])
        self.messages.show(list(self.render_messages()) or [()])
        self.back_button.display = self.can_go_back
        set_label(self.close_button, _("Close") if self.can_go_back else f"Esc {_('Close')}")
        self.key_line.show(list(self.list_hints()))

    def place_cursors(self) -> None:
        """Select the current template and resource.

        `paint` must not do this. Workers call it at any time, which would revert a cursor movement whose message has
        not been handled yet.
        """
        if self.draft.template is not None:
            self.template_table.select(self.draft.template.name)
        if self.resource is not None:
            self.resource_table.select(str(self.draft.resources.index(self.resource)))

    def describe(self, template: templates.GroupTemplate) -> str:
        if template.demo_blocker and self.app.shown_demo is not None:
            return format_message(template.demo_blocker)
        return _(template.description)

    def get_mark(self, page: Page) -> tuple[str, str]:
        """Return the glyph and tone for a page. A resource is marked as good only once the nodes have validated it."""
        glyphs = self.model.glyphs
        problems = self.find_problems(page)
        values = self.get_values(page)
        keys = {field.key for field in self.get_fields(page)} | ({""} if isinstance(page, WizardResource) else set())
        errors = self.find_errors(page)
        shown_errors = errors.keys() & self.form.errors.keys() if page is self.page else errors  # not while typing
        if keys & problems.errors.keys() or any(map(values.get, shown_errors)):
            return glyphs.bad, "bad"
        if keys & problems.warnings.keys():
            return glyphs.warn, "warn"
        if errors or (isinstance(page, WizardResource) and page.problems is None):
            return glyphs.dot, "muted"
        return glyphs.ok, "ok"

    def paint_steps(self) -> None:
        if self.resource:
            current = 1
        else:
            current = 0 if self.page == "basics" else 2
        severities = ("bad", "warn", "muted", "ok")
        resource_mark = min(map(self.get_mark, self.draft.resources), key=lambda mark: severities.index(mark[1]))
        marks = (self.get_mark("basics"), resource_mark, self.get_mark("policy"), ("", ""))
        labels = (_("Basics"), _("Resources"), _("Policy"), _("Review"))
        for index, (button, label, (glyph, tone)) in enumerate(zip(self.steps, labels, marks, strict=True)):
            is_shown = tone in ("bad", "warn") or (tone == "ok" and index < current)
            button.label = Content(f"{index + 1} {label} {glyph if is_shown else ' '}")  # of constant width
            button.set_class(index == current, "-current")

    def render_heading(self, resource: WizardResource) -> list[Cell]:
        program = resource.program
        service = self.catalog.services.get(resource.program)
        if resource.kind not in ("service", "agent"):
            return [cell(resource.title, "title"), cell(format_message(f"tui-wizard-about-{resource.kind}"), "muted")]
        title: Cell = ((resource.title, "title"), (f"  {program}" if ":" in program else "", "muted"))
        if service is None:
            return [title, ()]
        availability = self.model.shorten_names(self.catalog.format_availability(program))
        tone = "bad" if self.catalog.list_nodes_without(program) else "muted"
        summary = f" {self.model.glyphs.dot} {service.summary}" if service.summary else ""
        return [title, ((availability, tone), (summary, "muted"))]

    def render_messages(self) -> Iterator[Cell]:
        """Yield the notice, the template's recipe, and the findings that have no field on this page."""
        glyphs = self.model.glyphs
        shorten = self.model.shorten_names
        if self.notice:
            yield cell(self.notice, "warn")
        template = self.draft.template
        if self.page == "basics" and template is not None and template.recipe:
            yield cell(format_message("tui-wizard-recipe", page=template.recipe))
        sources = [self.draft.problems, *([self.find_problems(self.resource)] if self.resource else [])]
        errors = [problems.errors[""] for problems in sources if "" in problems.errors]
        warnings = [problems.warnings[""] for problems in reversed(sources) if "" in problems.warnings]
        agent = self.catalog.agents.get(self.resource.agent) if self.resource else None
        if agent is not None and agent.problem is not None and not errors:  # the nodes' findings would repeat it
            yield cell(agent.problem.text, "warn")
        yield from (cell(f"{glyphs.bad} {shorten(text)}", "bad") for text in errors)
        yield from (cell(f"{glyphs.warn} {shorten(text)}", "warn") for text in warnings)
        if self.is_validating:
            yield cell(f"{glyphs.busy} {format_message('tui-wizard-validating')}", "muted")

    def list_hints(self) -> Iterator[KeyHint]:
        def run(action: str) -> Callable[[], object]:
            return partial(self.call_later, self.run_action, action)

        if self.check_action("discard", ()):
            yield KeyHint("^O", _("Discard"), run("discard"), essential=True)
        if self.check_action("disks", ()):
            yield KeyHint("^L", _("Disks"), run("disks"))
        if self.focused_key == SERVICE_KEY and self.slash_searches:
            yield KeyHint("/", _("Search"), run("search"))
        elif self.page != "policy":
            yield KeyHint("^G", _("Add"), run("add"))
        if self.resource_table.has_focus:
            yield KeyHint("K/J", _("Reorder"), run("move(1)"))
            yield KeyHint("Del", _("Remove"), run("remove"))
        else:
            yield KeyHint("Tab", _("Field"), self.focus_next)
        yield KeyHint("^R", _("Review"), run("review"))
