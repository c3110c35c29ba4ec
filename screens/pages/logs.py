"""The page with the live logs of a group or resource: journals, log files and script output, merged by time.

It shows one node at a time, because the traffic of a working node would bury the last words of a failed one. It opens
on the node of the latest failure, at the line that most likely names the cause.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from functools import partial

from rich.cells import cell_len
from textual.app import ComposeResult
from textual.content import Content

from hbcore.api.client.public import (
    FIRST_ENTRIES,
    MAX_EVENTS,
    ApiClient,
    ControlError,
    Failure,
    JournalFollower,
    LogLine,
    Rank,
    get_log_name,
    iter_log_notes,
    list_failures,
    list_log_nodes,
    list_output_lines,
    select_failure_events,
)
from hbcore.api.schema.agents import HOOKS_RESOURCE, MAX_LOG_ENTRIES, JournalExcerpt, JournalParams, OperationOutput
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import GroupStatus
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.state.service_log import ServiceLog
from hbtui.views import detail, logs
from hbtui.views.header import line_width
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar
from hbtui.widgets.log_pane import LogPane
from screens.action_bar import ActionBar
from screens.base import BaseApp, UiAction, View
from screens.filter_bar import FilterBar

LOG = ("log",)
RECENT_FAILURE_S = 3600.0  # an older failure is shown only while it is open
MAX_NOTE_ROWS = 3


def _get_page(app: BaseApp) -> LogsPage:
    return app.get_view(LogsPage)


class LogsPage(View):
    """The logs of one resource or, if the group has none of that name, of the whole group with its checks and hooks.

    Attributes:
        node: The node that is shown; "" until the failures are known.
    """

    DEFAULT_CSS = """
    LogsPage { border-top: solid $border-blurred; border-title-color: $primary; border-title-style: bold; }
    .-ascii LogsPage { border-top: ascii $border-blurred; }
    LogsPage > #log-status { background: $surface; }
    """
    SCOPED_CSS = False  # the class "-ascii" is on the screen
    ACTIONS = (
        UiAction("logs.cause", "c", "Cause", lambda app: _get_page(app).jump_to_cause(),
                 "Logs: go to the line that most likely names the cause", "groups", LOG, footer=1,
                 blocker=lambda app: None if _get_page(app).cause else format_message("tui-logs-no-cause-found")),
        UiAction("logs.previous_error", "N", "Previous error", lambda app: _get_page(app).jump_to_error(-1),
                 "Logs: go to the previous error", "groups", LOG),
        UiAction("logs.next_error", "n", "Next error", lambda app: _get_page(app).jump_to_error(1),
                 "Logs: go to the next error", "groups", LOG, footer=9),
        UiAction("logs.next_node", "right", "Next node", lambda app: _get_page(app).step_node(1),
                 "Logs: show those of the next node", "groups", LOG, footer=2),
        UiAction("logs.previous_node", "left", "Previous node", lambda app: _get_page(app).step_node(-1),
                 "Logs: show those of the previous node", "groups", LOG),
    )  # fmt: skip
    FILTERABLE = True
    FILTER_HINT_CODE = "tui-logs-search"
    EXPLAINS_INCIDENTS = True
    POLL_INTERVAL_S = 1.0

    def __init__(self, model: AppModel, group: GroupStatus, resource: str, node: str = "") -> None:
        super().__init__(model)
        member = next((item for item in group.resources if item.name == resource), None)
        members = group.resources if member is None else [member]
        self.group = group.name
        self.resource = "" if member is None else resource
        self.node = node
        self._resources = list(dict.fromkeys(get_log_name(group, item) for item in members))
        self._resources += [HOOKS_RESOURCE] if member is None else []
        self._title = format_message("tui-output-title", name=self.resource or group.display_name)
        self._past_events: list[ClusterEvent] | None = None  # the feed may not reach back to the last failure
        self._failures: list[Failure] = []
        self._log: ServiceLog | None = None
        self._wants_older = False
        self._has_older_loaded = False
        self._may_jump = True  # until the user has moved the cursor
        self._jumped_to: LogLine | None = None
        self._search_text = ""
        self._search = logs.LogSearch("")
        self._searched: Sequence[LogLine] | None = None
        self._matches: Sequence[LogLine] = []

    def compose(self) -> ComposeResult:
        self.border_title = Content(f"{self._title} ")
        self.node_bar, self.cause_bar = ActionBar(id="log-nodes"), Bar(id="log-cause")
        self.note_bar, self.status_bar = Bar(id="log-notes"), Bar(id="log-status")
        self.pane = LogPane(self.model.glyphs, self._render_line)
        yield from (self.node_bar, self.cause_bar, self.pane, self.note_bar, self.status_bar)

    @property
    def selection(self) -> str:
        return f"log:{self.node}/{self.group}/{self.resource}"

    @property
    def cause(self) -> LogLine | None:
        return self._log.cause if self._log is not None else None

    def clipboard_text(self) -> str:
        line = self.pane.selected
        return self._title if line is None else line.text

    # -- Loading -------------------------------------------------------------------------------------------------------

    async def fetch(self, client: ApiClient) -> None:
        status = self.model.live_source.status
        group = status.find_group(self.group) if status is not None else None
        if status is None or group is None:
            raise ControlError("tui-logs-no-group")
        if self._past_events is None:
            self._past_events = await client.get_events(limit=MAX_EVENTS, group=self.group)
        events = self._list_events(self._past_events)
        failures = list_failures(status, events, group, self._resources, with_checks=not self.resource)
        self._failures = [
            item for item in failures if logs.is_open(item, group) or item.at > status.at - RECENT_FAILURE_S
        ]
        node = self.node = self.node or list_log_nodes(status, events, group, self._failures)[0]
        log = self._log
        is_deeper = self._wants_older and not self._has_older_loaded
        if log is None or is_deeper:
            count = MAX_LOG_ENTRIES if is_deeper else FIRST_ENTRIES
            log = ServiceLog(
                JournalFollower(
                    self.group, self._resources, self._ask_node, with_checks=not self.resource, first_entries=count
                )
            )
        may_read = self.model.find_admin_blocker() is None
        others = self._list_own_lines(await self._fetch_outputs(client), events, group)
        # This comes last, because a failure after it would lose the new entries.
        excerpts = await log.follower.fetch(client, status, [node], self._failures) if may_read else []
        log.update(excerpts, others, self._failure)
        self._log, self._has_older_loaded = log, self._has_older_loaded or is_deeper

    async def _fetch_outputs(self, client: ApiClient) -> list[OperationOutput]:
        if not self.model.source.supports("output"):
            return []
        return [output for name in self._resources for output in await client.get_output(self.group, name)]

    async def _ask_node(self, params: JournalParams) -> JournalExcerpt:
        for source in self.model.store.sources.values():
            if source.node == params.node and (client := self.model.find_client(source.target)) is not None:
                return await client.get_journal(params)
        raise ControlError("journal-other-node", node=params.node)

    def _list_events(self, past: Sequence[ClusterEvent]) -> list[ClusterEvent]:
        subjects = {self.group, *self._resources}
        events = {(e.at, e.node, e.id): e for e in (*past, *self.model.store.events) if e.subject in subjects}
        return [events[key] for key in sorted(events)]

    @property
    def _failure(self) -> Failure | None:
        return next((failure for failure in self._failures if failure.node == self.node), None)

    def _list_own_lines(
        self, outputs: Sequence[OperationOutput], events: Sequence[ClusterEvent], group: GroupStatus
    ) -> list[LogLine]:
        """Return the operations and the failures on the shown node, as the cluster has seen them."""
        lines = []
        for output in outputs:
            # A monitor that finds nothing new is repeated every few seconds, and would always be the last line.
            if output.node == self.node and (
                output.operation != "monitor" or output.outcome not in ("running", "stopped")
            ):
                summary = detail.summarize_output(output, self.model.shorten_names)[0]
                is_told = output.lines or (output.outcome == "ok" and output.exit_code is not None)
                text = summary if is_told and not output.event else f"{summary}: {output.detail}"
                lines += [LogLine(output.at, self.node, logs.CLUSTER_SOURCE, text), *list_output_lines(output)]
        for event in select_failure_events(events, group, self._resources, with_checks=not self.resource):
            if event.node == self.node:
                lines.append(LogLine(event.at, self.node, logs.CLUSTER_SOURCE, self.model.shorten_names(event.text)))
        return lines

    def _load_older(self) -> None:
        """Load as far back as a node permits. That is slow, so it waits for a search or for the first line."""
        if self._log is not None and self._log.has_older and not self._wants_older:
            self._wants_older = True
            self.start_polling()

    # -- Navigation ----------------------------------------------------------------------------------------------------

    def _list_nodes(self) -> list[str]:
        status = self.model.live_source.status
        return [node.name for node in status.nodes if not node.witness] if status is not None else []

    def step_node(self, step: int) -> None:
        if self.node in (nodes := self._list_nodes()):
            self.show_node(nodes[(nodes.index(self.node) + step) % len(nodes)])

    def show_node(self, node: str, app: BaseApp | None = None) -> None:
        self.node, self._log, self.error = node, None, ""
        self._wants_older = self._has_older_loaded = False
        self._may_jump, self._jumped_to, self.pane.is_following = True, None, True
        self.start_polling()
        self.app.repaint()

    def jump_to_cause(self) -> None:
        if self.cause is not None:
            self.screen.query_one(FilterBar).show("")
            self._may_jump, self._jumped_to = True, None
            self.app.repaint()

    def jump_to_error(self, step: int) -> None:
        lines = self.pane.lines
        for index in range(self.pane.cursor + step, len(lines) if step > 0 else -1, step):
            if lines[index].rank >= Rank.OUTCOME:
                self.pane.jump_to(lines[index])
                self.on_log_pane_moved()
                return
        self.notify(format_message("tui-logs-no-more-errors"))

    def on_log_pane_moved(self) -> None:
        self._may_jump = False
        if self.pane.cursor == 0:
            self._load_older()
        self._paint_status()

    # -- Painting ------------------------------------------------------------------------------------------------------

    def update_content(self) -> None:
        log, width = self._log, self.size.width
        self._paint_nodes()
        failure = self._failure if log is not None else None
        cause = logs.render_cause(self.cause, failure, self.model.glyphs, time.time(), width) if failure else []
        self.cause_bar.show(cause)
        notes = [row for text, tone in self._list_notes() for row in wrap_runs(((" ", tone), (text, tone)), width)]
        self.note_bar.show(notes[:MAX_NOTE_ROWS])
        self.pane.empty_rows = wrap_runs((("  ", "text"), (self._describe_empty(), "muted")), max(20, width))
        match = self.pane.selected if self._search_text else None
        self.pane.show(self._select_lines())
        if match is not None and not self._search_text:  # the end of a search shows the match in its context
            self.pane.jump_to(match)
        if self._may_jump and not self._search_text and (target := self._find_jump_target()) != self._jumped_to:
            self._jumped_to = target
            if target is not None:
                self.pane.jump_to(target)
        self._paint_status()

    def _find_jump_target(self) -> LogLine | None:
        """Return the cause or, if no line names one, the last line before the failure."""
        if self.cause is not None or (failure := self._failure) is None:
            return self.cause
        return next((line for line in reversed(self.pane.lines) if line.at <= failure.at), None)

    def _select_lines(self) -> Sequence[LogLine]:
        lines = self._log.lines if self._log is not None else []
        text = self.model.filter_text.strip()
        if text != self._search_text:
            self._search_text, self._search, self._searched = text, logs.LogSearch(text), None
        if not text:
            return lines
        self._load_older()
        if lines is not self._searched:
            self._searched, self._matches = lines, list(filter(self._search.matches, lines))
        return self._matches

    def _render_line(self, line: LogLine, width: int) -> list[Cell]:
        first_at, is_cause = self.pane.lines[0].at, line is self.cause
        glyphs = self.model.glyphs
        return logs.render_line(line, width, glyphs, self._search, time.time(), first_at=first_at, is_cause=is_cause)

    def _describe_empty(self) -> str:
        if self._log is None:
            return "" if self.error else format_message("tui-output-loading")
        if self._log.lines:
            return format_message("tui-logs-no-matches", total=len(self._log.lines), filter=self._search_text)
        return "" if self._list_notes() else format_message("tui-logs-empty", node=self.model.short_name(self.node))

    def _list_notes(self) -> list[tuple[str, str]]:
        notes = [(self.error, True)] if self.error else []
        if self.model.find_admin_blocker() is not None:
            notes.append((format_message("tui-logs-admin-only", role=self.model.live_source.role), False))
        excerpts = self._log.excerpts or () if self._log is not None else ()
        notes += [note for excerpt in excerpts for note in iter_log_notes(excerpt)]
        return [(self.model.shorten_names(text), "warn" if is_problem else "muted") for text, is_problem in notes]

    def _paint_nodes(self) -> None:
        status = self.model.live_source.status
        group = status.find_group(self.group) if status is not None else None
        if group is None:
            self.node_bar.show_parts()
            return
        names = {node: self.model.short_name(node) for node in self._list_nodes()}
        labels = logs.render_nodes(names, self.node, group, self._failures, self.model.glyphs, time.time())
        parts = [
            (label, UiAction("", "", "", partial(self.show_node, node), "", "groups"))
            for label, node in zip(labels, names, strict=True)
        ]
        # In a large cluster, the bar scrolls so that the shown node stays visible.
        shown = list(names).index(self.node) if self.node in names else 0
        widths = [line_width(label) for label in labels]
        first = next((index for index in range(shown) if sum(widths[index : shown + 1]) <= self.size.width), shown)
        self.node_bar.show_parts(*parts[first:])

    def _paint_status(self) -> None:
        pane, log, dot = self.pane, self._log, f" {self.model.glyphs.dot} "
        if self._search_text and log is not None:
            place = format_message("tui-logs-matches", count=len(pane.lines), total=len(log.lines))
        else:
            place = format_message("tui-logs-position", line=pane.cursor + bool(pane.lines), count=len(pane.lines))
        is_live = not self.error and not self.model.stale
        state = format_message("tui-logs-following" if pane.is_following else "tui-logs-paused", key="G")
        mode: Cell = ((state, "ok" if pane.is_following else "text"), (dot, "muted")) if is_live and log else ()
        line: Cell = ((" ", "text"), *mode, (place, "muted"))
        room = self.size.width - line_width(line) - cell_len(dot) - 1
        sources = logs.describe_sources(log.excerpts or (), room, self.model.glyphs) if log is not None else ""
        self.status_bar.show([(*line, (f"{dot}{sources}" if sources else "", "muted"))])
