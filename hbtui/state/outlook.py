"""Fetch what the dashboard shows besides the status: the forecast of a node's failure, and the groups' recent past.

Painting asks for them and never waits. An answer that is missing or out of date is requested in the background, so
nothing is requested that is not on screen. An idle dashboard renews each answer once a minute.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from hbcore.api.client.public import ControlError, OutageCollector, build_timelines, find_outages, find_serving_groups
from hbcore.api.schema.actions import Action, ActionPlan
from hbcore.api.schema.status import ClusterStatus
from hbtui.state.model import AppModel
from hbtui.views.forecast import Forecast
from hbtui.views.timeline import STRIP_DURATION_S, RecentPast

MAX_AGE_S = 60.0
FORECAST_INTERVAL_S = 1.0  # while the cluster keeps changing; Pacemaker runs its scheduler for each forecast
HISTORY_INTERVAL_S = 5.0  # while groups keep starting and stopping
MAX_SURPLUS_S = 3600.0  # the history is fetched anew once this much of it has left the strip

T = TypeVar("T")


class _Answer(Generic[T]):
    """The latest answer to one question.

    Attributes:
        value: None until there is an answer, and after a request has failed.
        has_failed: Whether the last request has failed.
    """

    def __init__(self, min_interval_s: float, on_change: Callable[[], object]) -> None:
        self.value: T | None = None
        self.has_failed = False
        self._min_interval_s = min_interval_s
        self._on_change = on_change
        self._premise: object = None
        self._requested_at = float("-inf")
        self._task: asyncio.Task[None] | None = None

    def renew(self, premise: object, now: float, fetch: Callable[[], Awaitable[T]]) -> None:
        """Call `fetch` in the background if the answer is too old, or was given under another `premise`."""
        max_age_s = MAX_AGE_S if premise == self._premise else self._min_interval_s
        if now - self._requested_at >= max_age_s and (self._task is None or self._task.done()):
            self._premise = premise
            self._requested_at = now
            self._task = asyncio.create_task(self._receive(fetch))

    async def _receive(self, fetch: Callable[[], Awaitable[T]]) -> None:
        try:
            self.value = await fetch()
        except ControlError:
            self.value = None
        self.has_failed = self.value is None
        self._on_change()

    def cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()


def _resolve_selection(row_key: str, status: ClusterStatus) -> tuple[str, str]:
    """Return the node and the group's ID that a row of the overview stands for. Each is "" if there is none."""
    kind, _, name = row_key.partition(":")
    if kind == "node":
        return name, ""
    if kind == "resource":
        name = name.partition("/")[0]
    group = status.find_group(name)
    if group is None:
        return "", ""
    return group.node or "", group.name


class Outlook:
    """The forecasts and the recent past of the cluster that is displayed. `on_change` is called when one arrives."""

    def __init__(self, model: AppModel, on_change: Callable[[], object]) -> None:
        self._model = model
        self._on_change = on_change
        self.reset()

    def reset(self) -> None:
        """Discard the answers about the previous cluster."""
        self._store = self._model.store
        self._plans: dict[str, _Answer[ActionPlan]] = {}  # by node
        self._past = _Answer[RecentPast](HISTORY_INTERVAL_S, self._on_change)
        self._collectors: dict[str, OutageCollector] = {}  # only that of the current target, whose clock it uses

    def cancel(self) -> None:
        """Cancel the requests that are in progress."""
        self._past.cancel()
        for answer in self._plans.values():
            answer.cancel()

    def _get_live_status(self) -> ClusterStatus | None:
        model = self._model
        if model.store is not self._store:
            self.cancel()
            self.reset()
        return None if model.history_point is not None else model.status

    def get_forecast(self) -> Forecast | None:
        """Return the forecast for what the overview has selected; None if that is on no single node, or it failed."""
        model = self._model
        status = self._get_live_status()
        if status is None or model.stale:
            return None
        node, group = _resolve_selection(model.overview_selection, status)
        if not node:
            return None
        if node not in self._plans:
            self._plans[node] = _Answer(FORECAST_INTERVAL_S, self._on_change)
        answer = self._plans[node]
        target = model.source.target
        premise = target, status.generation, model.store.event_count
        answer.renew(premise, model.clock(), lambda: model.plan(target, Action(verb="if-off", node=node)))
        return None if answer.has_failed else Forecast(node, group, answer.value)

    def get_recent_past(self) -> RecentPast | None:
        """Return the groups' last 24 hours, or None if a past status is displayed."""
        model = self._model
        status = self._get_live_status()
        if status is None:
            return None
        target = model.source.target
        if not model.stale:
            premise = target, find_serving_groups(status)
            self._past.renew(premise, model.clock(), lambda: self._fetch_past(target, status))
        return self._past.value or RecentPast(status.at)

    async def _fetch_past(self, target: str, status: ClusterStatus) -> RecentPast:
        since = status.at - STRIP_DURATION_S
        collector = self._collectors.get(target)
        if collector is None or not 0 <= since - collector.since < MAX_SURPLUS_S:
            collector = OutageCollector(since, with_up=True)
            self._collectors = {target: collector}
        history = await collector.update(self._model.get_client(target), status)
        return RecentPast(status.at, build_timelines(history.up, find_outages(history.events, status)))
