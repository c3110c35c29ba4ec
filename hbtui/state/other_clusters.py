"""Watch the health of the saved clusters that are not displayed, so that the top line can mark them.

The user has not asked for these connections, so they never prompt, and a login that was refused is not repeated, which
could lock the account. A subscription would deliver a status every second; one request per `POLL_INTERVAL_S` on a
connection that stays open costs this process next to nothing, and the node no further login.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct

from hbcore.api.client.public import MANUAL_RETRY_CODES, ControlError, connect, evaluate_health
from hbcore.api.schema.status import ClusterStatus
from hbtui.state.model import TOOL_NAME, AppModel

START_DELAY_S = 2.0  # the displayed cluster connects first
POLL_INTERVAL_S = 15.0
RETRY_INTERVAL_S = 30.0

Targets = tuple[str, ...]
_Identity = tuple[str, str, frozenset[tuple[str, int]]]


class _Verdict(Struct, frozen=True):
    """A cluster's health, and which cluster has answered; None if that is not known."""

    state: str
    identity: _Identity | None = None


def _identify(status: ClusterStatus) -> _Identity | None:
    """Two sites may have the same names throughout, but their daemons have not started in the same seconds.

    Pacemaker reports no incarnations, so its clusters cannot be told apart, and none is taken for the displayed one.
    """
    if not any(node.incarnation for node in status.nodes):
        return None
    return status.cluster, status.label, frozenset((node.name, node.incarnation) for node in status.nodes)


class OtherClusters:
    """One read-only connection to each saved cluster, other than the one in `model`."""

    def __init__(self, model: AppModel, on_change: Callable[[], None]) -> None:
        self._model = model
        self._on_change = on_change
        self._names: dict[Targets, str] = {}
        self._tasks: dict[Targets, asyncio.Task[None]] = {}
        self._verdicts: dict[Targets, _Verdict] = {}

    def follow(self, clusters: Mapping[str, Sequence[str]]) -> None:
        """Watch exactly these saved clusters. Call it again when the model's targets have changed."""
        displayed = set(self._model.targets)
        self._names = {tuple(targets): name for name, targets in clusters.items() if displayed.isdisjoint(targets)}
        for targets in self._tasks.keys() - self._names.keys():
            self._tasks.pop(targets).cancel()
            self._verdicts.pop(targets, None)
        for targets in self._names.keys() - self._tasks.keys():
            self._tasks[targets] = asyncio.create_task(self._watch(targets))

    async def close(self) -> None:
        tasks = list(self._tasks.values())
        self.follow({})
        await asyncio.gather(*tasks, return_exceptions=True)

    def list_unhealthy(self) -> list[tuple[str, str]]:
        """Return the name and the health state of each cluster that is not "ok", worst first."""
        if not self._verdicts:
            return []
        status = self._model.live_source.status
        displayed = (status and _identify(status)) or ()  # it may be saved under other targets
        return [
            (name, state)
            for state in ("critical", "warning", "unknown")
            for targets, name in self._names.items()
            if (verdict := self._verdicts.get(targets)) and verdict.state == state and verdict.identity != displayed
        ]

    async def _watch(self, targets: Targets) -> None:
        await asyncio.sleep(START_DELAY_S)
        candidates = list(targets)
        while candidates:
            fallback = _Verdict("unknown")
            for target in list(candidates):
                try:
                    fallback = await self._poll(targets, target)
                except ControlError as error:
                    if error.code in MANUAL_RETRY_CODES:
                        candidates.remove(target)
                    # Until another node has answered, the last verdict may be wrong.
                    if targets in self._verdicts:
                        self._record(targets, fallback)
            self._record(targets, fallback)
            await asyncio.sleep(RETRY_INTERVAL_S)

    async def _poll(self, targets: Targets, target: str) -> _Verdict:
        """Record the health that one node reports, until ControlError says that it no longer answers.

        A node without quorum cannot know whether the others serve. Its verdict is returned, so that they are asked.
        """
        async with connect(target, tool=TOOL_NAME, role="viewer") as client:
            while True:
                status = await client.get_full_status()
                verdict = _Verdict(evaluate_health(status).state, _identify(status))
                self._record(targets, verdict)
                if not status.quorum.quorate:
                    return verdict
                await asyncio.sleep(POLL_INTERVAL_S)

    def _record(self, targets: Targets, verdict: _Verdict) -> None:
        if self._verdicts.get(targets) != verdict:
            self._verdicts[targets] = verdict
            self._on_change()
