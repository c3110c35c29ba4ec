"""The page that shows the script output of a resource, or of a whole group, and follows the journals of its units."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from hbcore.api.client.public import ApiClient, ControlError, JournalFollower, describe_log_file
from hbcore.api.schema.agents import JournalExcerpt, JournalParams
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime
from hbtui.state.model import AppModel
from hbtui.views import detail
from hbtui.views.rows import Cell, ViewContext
from screens.view_types import TextView

MAX_JOURNAL_LINES = 500


class OutputPage(TextView):
    POLL_INTERVAL_S = 2.0

    def __init__(self, model: AppModel, group: str, resources: Sequence[str], first_node: str = "") -> None:
        name = resources[0] if len(resources) == 1 else model.display_names.get(group, group)
        super().__init__(model, format_message("tui-output-title", name=name))
        self.group = group
        self.resources = resources
        self._first_node = first_node
        self.output_lines: detail.Lines = [((format_message("tui-output-loading"), "muted"),)]
        self._follower = JournalFollower(group, resources, self._ask_node)
        self._journal_lines: deque[Cell] = deque(maxlen=MAX_JOURNAL_LINES)
        self._journal_notes: detail.Lines = []

    async def fetch(self, client: ApiClient) -> None:
        status = self.model.status
        excerpts = await self._follower.fetch(client, status) if status is not None else []
        self._add_excerpts(excerpts)
        if self.model.source.supports("output"):
            outputs = [output for name in self.resources for output in await client.get_output(self.group, name)]
            self.output_lines = detail.render_output(outputs, self.model.shorten_names, self._first_node)
        else:
            self.output_lines = [] if excerpts else [((format_message("output-unsupported"), "muted"),)]

    async def _ask_node(self, params: JournalParams) -> JournalExcerpt:
        for source in self.model.store.sources.values():
            if source.node == params.node and (client := self.model.find_client(source.target)) is not None:
                return await client.get_journal(params)
        raise ControlError("journal-other-node", node=params.node)

    def _add_excerpts(self, excerpts: Sequence[JournalExcerpt]) -> None:
        entries = [(entry, excerpt.node) for excerpt in excerpts for entry in excerpt.entries]
        for entry, node in sorted(entries, key=lambda item: item[0].at):
            prefix = f"{format_datetime(entry.at)} {self.model.short_name(node)} {entry.source}: "
            self._journal_lines.append(((prefix, "muted"), (entry.text, "text")))
        self._journal_notes = []
        for excerpt in excerpts:
            if excerpt.error is not None:
                self._journal_notes.append(((excerpt.error.text, "warn"),))
            elif not excerpt.cursor:
                text = format_message("journal-empty", resource=excerpt.resource, node=excerpt.node)
                self._journal_notes.append(((text, "muted"),))
            if hint := describe_log_file(excerpt):
                self._journal_notes.append(((hint, "muted"),))

    def update_content(self) -> None:
        """Keep the end of the journal in view, unless the user has scrolled away from it."""
        was_at_end = self.text_pane.is_vertical_scroll_end
        super().update_content()
        if was_at_end and self._journal_lines:
            self.text_pane.scroll_end(animate=False)

    def build_lines(self, view: ViewContext) -> detail.Lines:
        if self.error:
            return [((self.error, "warn"),)]
        journal = [*self._journal_lines, *self._journal_notes]
        heading: detail.Lines = [((format_message("tui-journal-heading"), "strong"),)] if journal else []
        return [*self.output_lines, *heading, *journal]
