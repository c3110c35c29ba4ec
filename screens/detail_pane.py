"""The pane with the details, latest events and script output of a node, group or resource."""

from __future__ import annotations

import asyncio

from textual import work

from hbcore.api.client.public import ControlError
from hbcore.api.schema.agents import OperationOutput
from hbtui.state.model import AppModel
from hbtui.views import detail
from hbtui.widgets.text_pane import TextPane

FETCH_DELAY_S = 0.3  # no output is requested for the rows that the cursor only passes
MAX_FETCHED_RESOURCES = 8  # each one costs a request to every node


class DetailPane(TextPane):
    """Shows one object. Script output is fetched when the object or its state changes, and is never polled."""

    def __init__(self, model: AppModel, title: str, max_events: int) -> None:
        super().__init__(title, model.glyphs, id="detail")
        self.model = model
        self.max_events = max_events
        self._key = ""
        self._outputs: list[OperationOutput] = []
        self._output_state: object = None  # the state of the resources for which `_outputs` was requested

    def show_object(self, key: str) -> None:
        """Show the current state of the object with this row key."""
        model = self.model
        status = self.model.status
        if key != self._key:
            self._key = key
            self._outputs = []
            self._output_state = None
            self.scroll_to(y=0, animate=False, immediate=True)
        if status is None or not key:
            self.show([])
            return
        self._update_output()
        view = model.build_view(self.text_width)
        lines = detail.render_page(status, model.events, key, view, self.max_events, model.failovers)
        self.show(lines + detail.render_latest_output(self._outputs, model.short_name))

    def _update_output(self) -> None:
        model = self.model
        status = self.model.status
        kind, __, name = self._key.partition(":")
        group_name, __, resource_name = name.partition("/") if kind == "resource" else (name, "", "")
        available = kind in ("group", "resource") and model.history_point is None and model.source.supports("output")
        group = status.find_group(group_name) if available and status else None
        if group is None:
            self._outputs = []
            self._output_state = None
            self.workers.cancel_group(self, "output")
            return
        resources = [item for item in group.resources if item.agent != "address" and resource_name in ("", item.name)]
        state = (model.source.target, model.stale, [(r.state, r.node, r.failcount) for r in resources])
        if state != self._output_state:
            self._output_state = state
            resources.sort(key=lambda item: not item.failcount)
            self._fetch_output(group.name, [item.name for item in resources[:MAX_FETCHED_RESOURCES]])

    @work(exclusive=True, group="output", exit_on_error=False)
    async def _fetch_output(self, group: str, resources: list[str]) -> None:
        await asyncio.sleep(FETCH_DELAY_S)
        try:
            client = self.model.get_client(self.model.source.target)
            self._outputs = [output for resource in resources for output in await client.get_output(group, resource)]
        except ControlError:
            self._outputs = []  # the logs page reports the error
        self.show_object(self._key)
