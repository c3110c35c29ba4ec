"""The state that all screens share, and the path by which they change the cluster.

Every command and configuration change goes through `AppModel.act` or `AppModel.apply`. Both reject it if the user has
the read-only viewer role, whichever key, command or dialog made it, and the daemon checks the role again. The flows in
`screens.setup` are the exception: they change hosts through connections of their own.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

import msgspec
from msgspec import Struct, field

from hbcore.api.client.public import (
    ApiClient,
    ControlError,
    LastCommand,
    Outage,
    apply_and_follow,
    build_apply_params,
    forget_last_command,
    format_destination,
    parse_target,
    save_last_command,
)
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.schema.actions import Action, ActionPlan, ActionResponse
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.protocol import TUI_TOOL
from hbcore.api.schema.status import ClusterStatus, GroupStatus, NodeStatus
from hbcore.messages import format_message
from hbtui.data import filter
from hbtui.data.merged_events import merge_events
from hbtui.data.node_views import IncidentList, NodeViewSet
from hbtui.data.outage_tracker import OutageTracker
from hbtui.data.store import StatusSource, StatusStore
from hbtui.state.command_log import CommandLog
from hbtui.state.history_cursor import HistoryPoint
from hbtui.views import failover, formatting, split_brain_banner
from hbtui.views.glyphs import UNICODE, Glyphs
from hbtui.views.rows import Cell, ViewContext

if TYPE_CHECKING:
    from hbtui.wizard.draft import GroupDraft

TOOL_NAME = TUI_TOOL


class AppModel(Struct):
    """The cluster's state as the TUI knows it, and the state of the display.

    Attributes:
        store: The latest status of each target, and the events.
        node_views: The comparison of all nodes' statuses.
        glyphs: The glyph set in use.
        keymap: Remapped keys by binding ID.
        clock: Returns monotonic seconds; tests replace it.
        find_client: Returns a target's API client, or None if it is not connected. Set by the feed.
        selection: The key of the selected row, as "kind:name", or "".
        overview_selection: The key of the node, group or resource that was last selected in the overview, or "".
        history_point: The point in history that is displayed instead of the live status, if any.
        filter_text: The current view's row filter, as the user typed it.
        expanded_groups: Whether a group is expanded, for the groups that the user has expanded or collapsed.
        log: The commands sent from this TUI.
        group_drafts: The wizard's unapplied drafts by group ID; that of a new group is under "".
    """

    store: StatusStore = field(default_factory=StatusStore)
    node_views: NodeViewSet = field(default_factory=NodeViewSet)
    glyphs: Glyphs = UNICODE
    keymap: Mapping[str, str] = field(default_factory=dict)
    clock: Callable[[], float] = time.monotonic
    find_client: Callable[[str], ApiClient | None] = lambda target: None
    selection: str = ""
    overview_selection: str = ""
    history_point: HistoryPoint | None = None
    filter_text: str = ""
    expanded_groups: dict[str, bool] = field(default_factory=dict)
    log: CommandLog = field(default_factory=CommandLog)
    group_drafts: dict[str, GroupDraft] = field(default_factory=dict)
    _updated: asyncio.Event = field(default_factory=asyncio.Event)
    _history_outages: OutageTracker = field(default_factory=OutageTracker)  # from events alone
    _merged_events: list[ClusterEvent] = field(default_factory=list)
    _merged_key: object = None
    _incidents: IncidentList = IncidentList()
    _incident_inputs: tuple[ClusterStatus | None, object] = (None, None)

    def reset(self) -> None:
        """Discard the previous cluster's state, selection and undo IDs before connecting to another."""
        self.store = StatusStore()
        self._merged_key = None
        self.node_views = NodeViewSet()
        self.selection = ""
        self.overview_selection = ""
        self.history_point = None
        self.expanded_groups.clear()
        self.group_drafts.clear()
        self.log.clear_undo()

    def announce_update(self) -> None:
        """Wake the callers of `wait_until`. The feed calls this after each update from a connection."""
        self._updated.set()
        self._updated.clear()

    async def wait_until(self, condition: Callable[[], bool]) -> None:
        """Wait for a condition on the connections or their statuses. It is evaluated again only after an update."""
        while not condition():
            await self._updated.wait()

    # -- Displayed state -----------------------------------------------------------------------------------------------

    @property
    def source(self) -> StatusSource:
        """The connection that is on screen, with the merged view or, in the history view, the past status."""
        if self.history_point is None:
            return self.live_source
        return msgspec.structs.replace(
            self.live_source, status=self.history_point.status, received_at=self.clock(), phase="history"
        )

    @property
    def selected_source(self) -> StatusSource:
        """The connection that is on screen, with its own status. Unlike `live_source`, this merges nothing."""
        source = self.store.select_source(self.clock())
        assert source is not None, "the model always has a target"
        return source

    @property
    def live_source(self) -> StatusSource:
        """A copy of the connection that is on screen, with the current merged view even in the history view."""
        source = self.selected_source
        return msgspec.structs.replace(source, status=self.store.merge_view(source, self.clock()))

    @property
    def _reported_events(self) -> Sequence[ClusterEvent]:
        return self.store.events if self.history_point is None else self.history_point.past_events

    @property
    def events(self) -> Sequence[ClusterEvent]:
        """The events of all nodes without duplicates, and a summary of each finished failover, oldest first."""
        reported = self._reported_events
        finished = [item for item in self.failovers if item.until is not None]
        key = self.store.event_count, len(reported), reported[-1:], len(finished), finished[-1:], self.glyphs
        if key != self._merged_key:
            summaries = [failover.build_event(item, self.glyphs) for item in finished]
            self._merged_events = sorted([*merge_events(reported), *summaries], key=lambda event: event.at)
            self._merged_key = key
        return self._merged_events

    @property
    def outages(self) -> list[Outage]:
        """The finished outages, oldest first, followed by the ongoing ones."""
        if (status := self.status) is None:
            return []
        tracker = self.store.outages if self.history_point is None else self._history_outages
        return tracker.list_outages(self._reported_events, status)

    @property
    def failovers(self) -> list[Outage]:
        """Those of `outages` in which a group moves, restarts or recovers."""
        return [outage for outage in self.outages if failover.is_failover(outage)]

    @property
    def events_version(self) -> object:
        """A value that changes whenever `events` does, so that views need not rebuild thousands of rows."""
        return len(self.events), self._merged_key

    @property
    def targets(self) -> list[str]:
        """The targets that the user named, without the nodes that were discovered through them."""
        return [target for target, source in self.store.sources.items() if not source.discovered]

    @property
    def status(self) -> ClusterStatus | None:
        return self.source.status

    @property
    def stale(self) -> bool:
        return self.history_point is None and not self.selected_source.is_fresh(self.clock())

    def statuses_by_node(self) -> dict[str, ClusterStatus]:
        """Return each node's own status, omitting stale ones except that of the displayed node."""
        if self.history_point is not None:
            return {self.history_point.status.node: self.history_point.status}
        nodes = {self.source.node, *self._list_responding()}
        return {node: view.status for node, view in self.node_views.by_node(self.store).items() if node in nodes}

    def _list_responding(self) -> list[str]:
        """Return the nodes whose own status is not overdue. In a large cluster, most are polled only now and then."""
        now = self.clock()
        sources = self.store.sources.values()
        return [source.node for source in sources if source.status is not None and source.age(now) < source.max_age_s]

    def build_view(self, width: int = 76) -> ViewContext:
        """Return the context for rendering rows that are `width` cells wide."""
        now = self.clock()
        return ViewContext(
            glyphs=self.glyphs,
            now=now,
            lag=max(0.0, self.source.age(now)),
            width=width,
            row_filter=filter.parse(self.filter_text),
        )

    @property
    def node_names(self) -> list[str]:
        return [node.name for node in self.status.nodes] if self.status else []

    @property
    def display_names(self) -> dict[str, str]:
        """The display name of each group, by ID."""
        return self.status.display_names if self.status else {}

    def short_name(self, node: str) -> str:
        status = self.status
        return status.short_names.get(node, node) if status else node

    def history_peers(self) -> list[str]:
        """Return up to two other servers, online or not, whose history can fill gaps in that of the connected node.

        A witness is left out, because it is less trusted and could answer without end.
        """
        status = self.store.sources[self.source.target].status
        if status is None:
            return []
        return [node.name for node in status.nodes if node.name != status.node and not node.witness][:2]

    def shorten_names(self, text: str) -> str:
        """Replace the node names in a message with their short forms."""
        return formatting.shorten_node_names(text, self.status.short_names) if self.status else text

    # -- Incidents and split brain -------------------------------------------------------------------------------------

    @property
    def incidents(self) -> IncidentList:
        """The incidents of the displayed status, which may be a past one."""
        point = self.history_point
        if point is None:
            return self.live_incidents
        return self.node_views.list_incidents(self.store, self.source, point.past_events)

    @property
    def live_incidents(self) -> IncidentList:
        """The current incidents. They are computed again only after a new status, event or contradiction."""
        source = self.live_source
        key = self.store.event_count, [item.key for item in self.node_views.contradictions if item.confirmed]
        last_status, last_key = self._incident_inputs
        if source.status is not last_status or key != last_key:
            self._incidents = self.node_views.list_incidents(self.store, source, self.store.events)
            self._incident_inputs = source.status, key
        return self._incidents

    def is_responding(self, node: str) -> bool:
        """True if the TUI has a fresh status from the node itself, even if its peers consider it lost."""
        return node in self._list_responding()

    def render_banner(self, width: int, height: int) -> list[Cell]:
        """Return the lines of the split-brain banner, or an empty list if there is nothing to report.

        The banner always reflects the live state, even while history is being viewed.
        """
        if not self.node_views.has_split_brain and self.node_views.dual_run is None:
            return []
        source = self.live_source
        status = source.status
        if status is None or not self.node_views.has_split_brain:
            dual_run = self.node_views.dual_run
            names = [node.name for node in status.nodes] if status else []
            return (
                split_brain_banner.render_resolved(dual_run, formatting.build_short_names(names), self.glyphs, width)
                if dual_run is not None
                else []
            )
        views = list(self.node_views.by_node(self.store).values())
        now = status.at + max(0.0, source.age(self.clock()))
        return split_brain_banner.render_active(
            [alarm for alarm in self.live_incidents.conflicts if alarm.code in split_brain_banner.ALARM_CODES],
            self.node_views.contradictions,
            views,
            self.glyphs,
            now,
            width,
            height,
        )

    # -- Selection -----------------------------------------------------------------------------------------------------

    @property
    def selection_name(self) -> str:
        """The display name of the selected node, group or resource; "" for any other selection."""
        kind, _, name = self.selection.partition(":")
        if kind == "group":
            group = self.selected_group()
            return group.display_name if group is not None else ""
        return self.short_name(name) if kind == "node" else self.selected_resource() or ""

    def selected_group(self) -> GroupStatus | None:
        """Return the selected group or the selected resource's group, defaulting to the cluster's only group."""
        kind, _, name = self.selection.partition(":")
        groups = self.status.groups if self.status else []
        if kind == "resource":
            name = name.partition("/")[0]
        if kind in ("group", "resource"):
            return next((group for group in groups if group.name == name), None)
        return groups[0] if len(groups) == 1 else None

    def selected_resource(self) -> str | None:
        """Return the name of the selected resource, or None."""
        kind, _, name = self.selection.partition(":")
        return name.partition("/")[2] if kind == "resource" else None

    def selected_node(self) -> NodeStatus | None:
        """Return the selected node, the peer of the selected link, or the only node that runs the selected group."""
        kind, _, name = self.selection.partition(":")
        if kind in ("group", "resource"):
            group = self.selected_group()
            names = group.nodes if group is not None and len(group.nodes) == 1 else []
        else:
            names = [name.partition("/")[0]] if kind in ("node", "link", "fence", "log") else []
        return next((node for node in self.status.nodes if node.name in names), None) if self.status else None

    def list_destinations(self, verb: str, group_name: str | None) -> list[str]:
        """Return the nodes that a move, ban or promotion of a group can name, the most likely one first."""
        status = self.status
        group = status.find_group(group_name) if status else None
        if status is None or group is None:
            return []
        ranks = {name: rank for rank, name in enumerate(group.prefer)}
        nodes = sorted(
            (node for node in status.nodes if not node.witness and node.name not in group.excluded_nodes),
            key=lambda node: (
                verb == "group-promote" and node.name in group.primaries,
                node.name not in group.nodes,
                node.state != "online",
                ranks.get(node.name, len(ranks)),
            ),
        )
        # A node of a pair can own a group that it may not start until a move has named it as the home.
        lacks_home = any(reason.code in ("why-no-home", "why-home-unconfirmed") for reason in group.reasons)
        return [node.name for node in nodes if verb != "group-move" or lacks_home or node.name not in group.nodes]

    def is_pinned(self, group: str) -> bool:
        return self.status is not None and any(override.group == group for override in self.status.location_overrides)

    # -- Commands ------------------------------------------------------------------------------------------------------

    @property
    def is_pacemaker(self) -> bool:
        capabilities = self.live_source.capabilities
        return capabilities is not None and capabilities.engine == "pacemaker"

    def find_admin_blocker(self) -> str | None:
        """Return why the user may not send administrative requests, or None if they may."""
        role = self.live_source.role
        return None if role == "admin" else format_message("tui-admin-only", role=role)

    def read_only_reason(self) -> str | None:
        """Return the message code of the reason why the cluster cannot be changed now, or None if it can."""
        if self.history_point is not None:
            return "tui-history-read-only"
        if self.source.phase == "live" and self.source.role == "viewer":
            return "tui-viewer"
        return None if self.find_client(self.source.target) is not None else "tui-not-connected"

    def find_refusal(self, command: Action | ChangeRequest, target: str | None) -> str | None:
        """Return why a command is not even previewed, or None. `target` is the connection, if not the displayed one."""
        code = self.read_only_reason()
        if code is not None and (target is None or code != "tui-not-connected"):
            return format_message(code)
        if isinstance(command, Action) and command.confirm_off and self.is_responding(command.node or ""):
            return format_message("tui-node-still-up", node=self.short_name(command.node or ""))
        return None

    def select_target(self, command: Action | ChangeRequest) -> str:
        """Return the connection to send a command through: the displayed one, unless that node cannot execute it.

        No node fences itself, and a witness neither fences nor changes the configuration. Another server is then
        chosen, if possible one with quorum. If none is connected, the result is the displayed connection nevertheless,
        whose node then refuses.
        """
        displayed = self.live_source
        victim = None
        if isinstance(command, Action):
            victim = command.node
            # A confirmation needs no fence device, so a witness takes it too.
            if command.verb != "fence" or (command.confirm_off and displayed.node != victim):
                return displayed.target
        nodes = displayed.status.nodes if displayed.status is not None else ()
        servers = {node.name for node in nodes if node.name != victim and not node.witness}
        if displayed.node in servers:
            return displayed.target
        now = self.clock()
        candidates = [
            source
            for source in self.store.sources.values()
            if source.node in servers and source.role != "viewer" and source.is_current(now)
        ]
        return min(candidates, key=lambda source: (not source.is_quorate, source.interval_s), default=displayed).target

    def get_client(self, target: str) -> ApiClient:
        """Return the API client of a target.

        Raises:
            ControlError: The target is not connected.
        """
        client = self.find_client(target)
        if client is None:
            raise ControlError("tui-not-connected")
        return client

    def _require_live(self) -> None:
        """Raise `ControlError` while history is displayed, so that the user cannot act on outdated state."""
        if self.history_point is not None:
            raise ControlError("tui-history-read-only")

    def _require_role(self, target: str) -> None:
        """Raise `ControlError` unless the target is still a node of this cluster and has granted more than viewer."""
        source = self.store.sources.get(target)
        if source is None or source.role == "viewer":
            raise ControlError("tui-not-connected" if source is None else "tui-viewer")

    async def draft(self, target: str, request: ChangeRequest) -> DraftResult:
        """Preview a configuration change without applying it.

        Raises:
            ControlError: The target is not connected, or the request failed.
        """
        return await self.get_client(target).draft_change(request)

    async def apply(
        self,
        target: str,
        request: ChangeRequest,
        draft: DraftResult,
        on_progress: Callable[[Message], object],
        reason: str = "",
    ) -> ApplyResult:
        """Apply a configuration change, wait for its effect and log it. All such changes go through this method.

        Args:
            target: The target to send the change to.
            request: The change.
            draft: The preview that the user confirmed.
            on_progress: Receives the progress messages.
            reason: The user's comment, which is recorded with the change.

        Raises:
            ControlError: History is displayed, or the role is viewer.
        """
        self._require_live()
        self._require_role(target)

        async def get_client() -> ApiClient:
            return self.get_client(target)  # the feed reconnects by itself

        async def apply_and_log() -> ApplyResult:
            forget_last_command()
            try:
                params = build_apply_params(request, draft.base, reason=reason)
                result = await apply_and_follow(get_client, params, on_progress)
            except ControlError as error:  # the node may have made the change, so this is logged too
                result = ApplyResult(refusal=error.message)
            refusal = result.refusal.text if result.refusal else ""
            self.log.record_config_change(time.time(), target, draft.command, refusal, reason, undo_id=result.undo_id)
            self._save_last_command(target)
            return result

        return await asyncio.shield(apply_and_log())  # the change is logged even if its dialog is closed

    async def plan(self, target: str, action: Action) -> ActionPlan:
        """Return the target's plan for a command without executing it.

        Raises:
            ControlError: The target is not connected, or the request failed.
        """
        return await self.get_client(target).plan_action(action)

    async def act(self, target: str, action: Action) -> ActionResponse:
        """Execute a command and log it. All commands go through this method.

        Raises:
            ControlError: History is displayed, the role is viewer, the command would confirm a responding node as off,
                or the request failed.
        """
        self._require_live()
        self._require_role(target)
        if action.verb == "fence" and action.confirm_off and self.is_responding(action.node or ""):
            raise ControlError("tui-node-still-up", node=self.short_name(action.node or ""))
        outcome = await self.get_client(target).execute_action(msgspec.structs.replace(action, tool=TOOL_NAME))
        self.log.record_action(time.time(), target, action, outcome)
        if action.undo_id and outcome.accepted:
            forget_last_command()
        self._save_last_command(target)
        return outcome

    def _save_last_command(self, target: str) -> None:
        """Make the command that was just logged the one that `hbctl undo` offers, if it can be undone."""
        entry = self.log.entries[-1]
        source = self.store.sources.get(target)
        if entry.undo_id and source is not None and source.status is not None:
            destination = format_destination(parse_target(self.targets[0] if source.discovered else target))
            save_last_command(LastCommand(entry.command, entry.undo_id, destination, source.status.cluster))
