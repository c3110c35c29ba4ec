"""The model: what the screens share. Store, selection, filter, connections, and the one gate to change anything.

Owns the view state and `plan`/`act`. Invariant: a request that changes the cluster leaves only through `act` or
`apply`, which refuse the role viewer whatever key, command or dialog asked; the daemon refuses it again.
Must not know widgets.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence

import msgspec
from msgspec import Struct, field

from hbcore.api.client.public import ApiClient, ControlError
from hbcore.api.schema import (
    Action,
    ActionPlan,
    ActionResponse,
    Alarm,
    ApplyResult,
    ClusterEvent,
    ClusterStatus,
    DraftResult,
    GroupStatus,
    NodeStatus,
)
from hbtui.state import filter
from hbtui.state.command_log import Log
from hbtui.state.history_cursor import Moment
from hbtui.state.node_views import Known, Opinions
from hbtui.state.store import STALE_S, Source, Store
from hbtui.views import formatting, split_brain_banner
from hbtui.views.glyphs import UNICODE, Glyphs
from hbtui.views.rows import Cell, Kept, View

TOOL = "hbtui"
MANY = 60  # resources: with more, groups start folded


class Model(Struct):
    """`clock` is monotonic seconds; tests hand in their own."""

    store: Store = field(default_factory=Store)
    opinions: Opinions = field(default_factory=Opinions)
    glyphs: Glyphs = UNICODE
    keymap: Mapping[str, str] = field(default_factory=dict)
    clock: Callable[[], float] = time.monotonic
    client_of: Callable[[str], ApiClient | None] = lambda target: None
    selection: str = ""
    about: str | None = None
    moment: Moment | None = None  # of the past, which is on the screen in the place of the present
    filter_text: str = ""
    cache: dict[str, Kept] = field(default_factory=dict)
    folds: dict[str, bool] = field(default_factory=dict)
    log: Log = field(default_factory=Log)

    def begin(self) -> None:
        """With another cluster: nothing of the former one is known, chosen, or can be taken back."""
        self.store = Store()
        self.opinions = Opinions(beside=self.opinions.beside)
        self.selection, self.about, self.moment, self.filter_text = "", None, None, ""
        self.cache.clear()
        self.folds.clear()
        self.log.leave()

    # --- looking ---

    @property
    def source(self) -> Source:
        """The source on the screen."""
        if self.moment is None:
            return self.present
        return msgspec.structs.replace(self.present, status=self.moment.status, received=self.clock(), phase="past")

    @property
    def present(self) -> Source:
        """The source that is looked at, as it is now. There is at least one target, always."""
        source = self.store.current(self.clock())
        assert source is not None, "the model is made with a target"
        return source

    @property
    def events(self) -> Sequence[ClusterEvent]:
        return self.store.events if self.moment is None else self.moment.before

    @property
    def status(self) -> ClusterStatus | None:
        return self.source.status

    @property
    def stale(self) -> bool:
        return not self.source.fresh(self.clock())

    def views(self) -> dict[str, ClusterStatus]:
        """By node, what it says itself; not what a node said that has fallen silent, except the one looked through."""
        now, through = self.clock(), self.source.node
        views = self.opinions.views(self.store).values()
        return {one.node: one.status for one in views if now - one.received_at < STALE_S or one.node == through}

    def view(self, width: int = 76) -> View:
        now, folded = self.clock(), self._many
        return View(
            glyphs=self.glyphs,
            now=now,
            lag=max(0.0, self.source.age(now)),
            width=width,
            history=self.store.curves.of(self.source.node) if self.moment is None else {},
            folded=lambda group: self.folds.get(group, folded),
            keep=filter.parse(self.filter_text),
            cache=self.cache,
        )

    @property
    def _many(self) -> bool:
        groups = self.status.groups if self.status is not None else []
        return len(groups) > MANY or sum(len(group.resources) for group in groups) > MANY

    def folded(self, group: str) -> bool:
        return self.folds.get(group, self._many)

    def short(self, node: str) -> str:
        status = self.status
        return formatting.build_short_names([n.name for n in status.nodes]).get(node, node) if status else node

    def other_nodes(self) -> list[str]:
        """Some of them, whoever is on the screen."""
        status = self.store.sources[self.source.target].status
        return [node.name for node in status.nodes if node.name != status.node][:2] if status is not None else []

    def shorten(self, text: str) -> str:
        """A sentence with the nodes' short names."""
        return (
            formatting.shorten_node_names(text, formatting.build_short_names([n.name for n in self.status.nodes]))
            if self.status
            else text
        )

    # --- what the nodes say of each other ---

    def alarms(self) -> list[Known]:
        """All alarms, the worst first."""
        return self.opinions.alarms(self.store, self.source, self.clock())

    def contradictions(self) -> list[Alarm]:
        """Return the alarms that only a comparison of the nodes' statuses reveals."""
        return [known.alarm for known in self.alarms() if known.ours] if self.opinions.found else []

    def speaks(self, node: str) -> bool:
        """This node itself has just said how it is, whatever the others think of it."""
        view = self.opinions.views(self.store).get(node)
        return view is not None and self.clock() - view.received_at < STALE_S

    def band(self, width: int, height: int) -> list[Cell]:
        """The lines over every screen, also over the past: they say what is so now. None where the nodes agree."""
        source, status = self.present, self.present.status
        if status is None or not any(one.confirmed for one in self.opinions.found):
            twice, names = self.opinions.twice, [node.name for node in status.nodes] if status else []
            return (
                split_brain_banner.over(twice, formatting.build_short_names(names), self.glyphs, width)
                if twice is not None
                else []
            )
        views = list(self.opinions.views(self.store).values())
        now = status.at + max(0.0, source.age(self.clock()))
        return split_brain_banner.lines(
            self.opinions.alarms(self.store, source, self.clock()),
            self.opinions.found,
            views,
            self.glyphs,
            now,
            width,
            height,
        )

    # --- the selection ---

    def selected_group(self) -> GroupStatus | None:
        """The group under the cursor or of the resource under it; the only one where there is but one."""
        kind, _, name = self.selection.partition(":")
        groups = self.status.groups if self.status else []
        if kind == "resource":
            name = name.partition("/")[0]
        if kind in ("group", "resource"):
            return next((group for group in groups if group.name == name), None)
        return groups[0] if len(groups) == 1 else None

    def selected_resource(self) -> str | None:
        """Its name, where a resource is under the cursor."""
        kind, _, name = self.selection.partition(":")
        return name.partition("/")[2] if kind == "resource" else None

    def selected_node(self) -> NodeStatus | None:
        """The node under the cursor, or whose link is; none on a ping node; else the one we look through."""
        kind, _, name = self.selection.partition(":")
        status = self.status
        if status is None or kind == "ping":
            return None
        if kind == "link":
            name = name.partition("/")[0]
        wanted = name if kind in ("node", "link") else status.node
        return next((node for node in status.nodes if node.name == wanted), None)

    def pinned(self, group: str) -> bool:
        return self.status is not None and any(rule.group == group for rule in self.status.rules)

    # --- acting ---

    def forbidden(self) -> str | None:
        """Code of the reason why nothing can be changed now, None where it can."""
        if self.moment is not None:
            return "tui-then-fixed"
        if self.source.phase == "live" and self.source.role == "viewer":
            return "tui-viewer"
        return None if self.client_of(self.source.target) is not None else "tui-not-connected"

    @property
    def may_act(self) -> bool | None:
        """For keys that change something: False hides them, None greys them (Textual's convention)."""
        why = self.forbidden()
        return True if why is None else False if why == "tui-viewer" else None

    def client(self, target: str) -> ApiClient:
        client = self.client_of(target)
        if client is None:
            raise ControlError("tui-not-connected")
        return client

    def _present(self) -> None:
        """Nobody acts on what is not so any more. Raises ControlError."""
        if self.moment is not None:
            raise ControlError("tui-then-fixed")

    async def draft(self, target: str, words: Sequence[str]) -> DraftResult:
        """What a change of the files would do: the words behind `hbctl group`. Raises ControlError."""
        return await self.client(target).draft_change(words)

    async def apply(self, target: str, words: Sequence[str], drafted: DraftResult) -> ApplyResult:
        """The gate for changes of the files. Raises ControlError."""
        self._present()
        if self.store.sources[target].role == "viewer":
            raise ControlError("tui-viewer")
        applied = await self.client(target).apply_change(words, drafted.base)
        self.log.changed(time.time(), target, drafted.command, applied.refused.text if applied.refused else "")
        return applied

    async def plan(self, target: str, action: Action) -> ActionPlan:
        """What `action` would do, asked of `target`. Raises ControlError."""
        return await self.client(target).plan_action(action)

    async def act(self, target: str, action: Action) -> ActionResponse:
        """The gate: the only place that changes anything. Raises ControlError."""
        self._present()
        if self.store.sources[target].role == "viewer":
            raise ControlError("tui-viewer")
        if action.verb == "fence" and action.confirm_off and self.speaks(action.node or ""):
            raise ControlError("tui-still-speaks", node=self.short(action.node or ""))
        outcome = await self.client(target).execute_action(msgspec.structs.replace(action, tool=TOOL))
        self.log.ordered(time.time(), target, action, outcome)
        return outcome
