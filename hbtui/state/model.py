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
from hbtui.state.command_log import CommandLog
from hbtui.state.history_cursor import HistoryPoint
from hbtui.state.node_views import AlarmEntry, NodeViewSet
from hbtui.state.store import STALE_AFTER_S, StatusSource, StatusStore
from hbtui.views import formatting, split_brain_banner
from hbtui.views.glyphs import UNICODE, Glyphs
from hbtui.views.rows import CachedGroupRows, Cell, ViewContext

TOOL_NAME = "hbtui"
AUTO_FOLD_THRESHOLD = 60  # resources: with more, groups start folded


class AppModel(Struct):
    """`clock` is monotonic seconds; tests hand in their own."""

    store: StatusStore = field(default_factory=StatusStore)
    node_views: NodeViewSet = field(default_factory=NodeViewSet)
    glyphs: Glyphs = UNICODE
    keymap: Mapping[str, str] = field(default_factory=dict)
    clock: Callable[[], float] = time.monotonic
    find_client: Callable[[str], ApiClient | None] = lambda target: None
    selection: str = ""
    event_subject: str | None = None
    history_point: HistoryPoint | None = None  # of the past, which is on the screen in the place of the present
    filter_text: str = ""
    row_cache: dict[str, CachedGroupRows] = field(default_factory=dict)
    folds: dict[str, bool] = field(default_factory=dict)
    log: CommandLog = field(default_factory=CommandLog)

    def reset(self) -> None:
        """With another cluster: nothing of the former one is known, chosen, or can be taken back."""
        self.store = StatusStore()
        self.node_views = NodeViewSet(polled_peers=self.node_views.polled_peers)
        self.selection, self.event_subject, self.history_point, self.filter_text = "", None, None, ""
        self.row_cache.clear()
        self.folds.clear()
        self.log.clear_undo()

    # --- looking ---

    @property
    def source(self) -> StatusSource:
        """The source on the screen."""
        if self.history_point is None:
            return self.live_source
        return msgspec.structs.replace(
            self.live_source, status=self.history_point.status, received_at=self.clock(), phase="past"
        )

    @property
    def live_source(self) -> StatusSource:
        """The source that is looked at, as it is now. There is at least one target, always."""
        source = self.store.select_source(self.clock())
        assert source is not None, "the model is made with a target"
        return source

    @property
    def events(self) -> Sequence[ClusterEvent]:
        return self.store.events if self.history_point is None else self.history_point.past_events

    @property
    def status(self) -> ClusterStatus | None:
        return self.source.status

    @property
    def stale(self) -> bool:
        return not self.source.is_fresh(self.clock())

    def statuses_by_node(self) -> dict[str, ClusterStatus]:
        """By node, what it says itself; not what a node said that has fallen silent, except the one looked through."""
        now, current_node = self.clock(), self.source.node
        views = self.node_views.by_node(self.store).values()
        return {
            view.node: view.status
            for view in views
            if now - view.received_at < STALE_AFTER_S or view.node == current_node
        }

    def build_view(self, width: int = 76) -> ViewContext:
        now, fold_by_default = self.clock(), self._fold_by_default
        return ViewContext(
            glyphs=self.glyphs,
            now=now,
            lag=max(0.0, self.source.age(now)),
            width=width,
            latencies=self.store.latencies.for_node(self.source.node) if self.history_point is None else {},
            is_folded=lambda group: self.folds.get(group, fold_by_default),
            row_filter=filter.parse(self.filter_text),
            row_cache=self.row_cache,
        )

    @property
    def _fold_by_default(self) -> bool:
        groups = self.status.groups if self.status is not None else []
        return len(groups) > AUTO_FOLD_THRESHOLD or sum(len(group.resources) for group in groups) > AUTO_FOLD_THRESHOLD

    def is_folded(self, group: str) -> bool:
        return self.folds.get(group, self._fold_by_default)

    def short_name(self, node: str) -> str:
        status = self.status
        return formatting.build_short_names([n.name for n in status.nodes]).get(node, node) if status else node

    def history_peers(self) -> list[str]:
        """Some of them, whoever is on the screen."""
        status = self.store.sources[self.source.target].status
        return [node.name for node in status.nodes if node.name != status.node][:2] if status is not None else []

    def shorten_names(self, text: str) -> str:
        """A sentence with the nodes' short names."""
        return (
            formatting.shorten_node_names(text, formatting.build_short_names([n.name for n in self.status.nodes]))
            if self.status
            else text
        )

    # --- what the nodes say of each other ---

    def list_alarms(self) -> list[AlarmEntry]:
        """All alarms, the worst first."""
        return self.node_views.list_alarms(self.store, self.source, self.clock())

    def split_brain_alarms(self) -> list[Alarm]:
        """Return the alarms that only a comparison of the nodes' statuses reveals."""
        return (
            [entry.alarm for entry in self.list_alarms() if entry.from_comparison]
            if self.node_views.contradictions
            else []
        )

    def is_responding(self, node: str) -> bool:
        """This node itself has just said how it is, whatever the others think of it."""
        view = self.node_views.by_node(self.store).get(node)
        return view is not None and self.clock() - view.received_at < STALE_AFTER_S

    def render_banner(self, width: int, height: int) -> list[Cell]:
        """The lines over every screen, also over the past: they say what is so now. None where the nodes agree."""
        source, status = self.live_source, self.live_source.status
        if status is None or not any(contradiction.confirmed for contradiction in self.node_views.contradictions):
            dual_run, names = self.node_views.dual_run, [node.name for node in status.nodes] if status else []
            return (
                split_brain_banner.render_resolved(dual_run, formatting.build_short_names(names), self.glyphs, width)
                if dual_run is not None
                else []
            )
        views = list(self.node_views.by_node(self.store).values())
        now = status.at + max(0.0, source.age(self.clock()))
        return split_brain_banner.render_active(
            self.node_views.list_alarms(self.store, source, self.clock()),
            self.node_views.contradictions,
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
        node_name = name if kind in ("node", "link") else status.node
        return next((node for node in status.nodes if node.name == node_name), None)

    def is_pinned(self, group: str) -> bool:
        return self.status is not None and any(override.group == group for override in self.status.rules)

    # --- acting ---

    def read_only_reason(self) -> str | None:
        """Code of the reason why nothing can be changed now, None where it can."""
        if self.history_point is not None:
            return "tui-then-fixed"
        if self.source.phase == "live" and self.source.role == "viewer":
            return "tui-viewer"
        return None if self.find_client(self.source.target) is not None else "tui-not-connected"

    @property
    def can_act(self) -> bool | None:
        """For keys that change something: False hides them, None greys them (Textual's convention)."""
        reason = self.read_only_reason()
        return True if reason is None else False if reason == "tui-viewer" else None

    def get_client(self, target: str) -> ApiClient:
        client = self.find_client(target)
        if client is None:
            raise ControlError("tui-not-connected")
        return client

    def _require_live(self) -> None:
        """Nobody acts on what is not so any more. Raises ControlError."""
        if self.history_point is not None:
            raise ControlError("tui-then-fixed")

    async def draft(self, target: str, args: Sequence[str]) -> DraftResult:
        """What a change of the files would do: the words behind `hbctl group`. Raises ControlError."""
        return await self.get_client(target).draft_change(args)

    async def apply(self, target: str, args: Sequence[str], draft: DraftResult) -> ApplyResult:
        """The gate for changes of the files. Raises ControlError."""
        self._require_live()
        if self.store.sources[target].role == "viewer":
            raise ControlError("tui-viewer")
        result = await self.get_client(target).apply_change(args, draft.base)
        self.log.record_config_change(time.time(), target, draft.command, result.refused.text if result.refused else "")
        return result

    async def plan(self, target: str, action: Action) -> ActionPlan:
        """What `action` would do, asked of `target`. Raises ControlError."""
        return await self.get_client(target).plan_action(action)

    async def act(self, target: str, action: Action) -> ActionResponse:
        """The gate: the only place that changes anything. Raises ControlError."""
        self._require_live()
        if self.store.sources[target].role == "viewer":
            raise ControlError("tui-viewer")
        if action.verb == "fence" and action.confirm_off and self.is_responding(action.node or ""):
            raise ControlError("tui-still-speaks", node=self.short_name(action.node or ""))
        outcome = await self.get_client(target).execute_action(msgspec.structs.replace(action, tool=TOOL_NAME))
        self.log.record_action(time.time(), target, action, outcome)
        return outcome
