"""The page that shows the script output of a resource, or of a whole group, from all nodes."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.api.client.public import ApiClient
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.views import detail
from hbtui.views.rows import ViewContext
from screens.view_types import TextView


class OutputPage(TextView):
    POLL_INTERVAL_S = 2.0

    def __init__(self, model: AppModel, group: str, resources: Sequence[str]) -> None:
        name = resources[0] if len(resources) == 1 else model.display_names.get(group, group)
        super().__init__(model, format_message("tui-output-title", name=name))
        self.group, self.resources = group, resources
        self.output_lines: detail.Lines = [((format_message("tui-output-loading"), "muted"),)]

    async def fetch(self, client: ApiClient) -> None:
        outputs = [output for resource in self.resources for output in await client.get_output(self.group, resource)]
        self.output_lines = detail.render_output(outputs, self.model.shorten_names)

    def build_lines(self, view: ViewContext) -> detail.Lines:
        return [((self.error, "warn"),)] if self.error else self.output_lines
