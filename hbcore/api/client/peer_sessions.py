"""Fetch the status of the nodes that the user did not name, and compare the views of all nodes.

Each such node is reached through the daemons' tunnel when the client runs on a cluster node, and otherwise by SSH to
its name. These sessions are read-only, never prompt and never block a screen. An unreachable node has a reason instead
of a view. `compared` does this once, so that a single command shows the same alarms as the TUI.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.split_brain import Contradiction, View, judge, view_of
from hbcore.api.analysis.split_brain_advice import alarms
from hbcore.api.client.connection import Client, connect
from hbcore.api.client.target import Target, parse, parse_host
from hbcore.api.errors import ControlError
from hbcore.api.schema import Status

LOOK_S = 1.0  # as often as hbcored speaks to a window
MOST = 8  # nodes that are asked so often: of more, each is asked less often
AGAIN_S = (1.0, 2.0, 5.0, 10.0)
NOT_AGAIN = frozenset(
    {"bad-target", "no-ssh", "host-key-unknown", "host-key-refused", "host-key-changed", "ssh-auth", "tui-another-node"}
)

STEP_S = 0.05
ANSWER_S = 1.0  # for the other nodes
COMPARE_S = 3.0


class Seen(Struct):
    """Of one node. `reason`: why there is no present view of it."""

    where: str
    view: View | None = None
    reason: str = ""


def way_to(node: str, target: str) -> Target:
    """From the one that is looked through, which is "" here. Raises ControlError bad-target, control-path-long."""
    through = parse(target)
    if not node:
        return through
    host = parse_host(node).host  # a name that a node told us: nothing else may be in it
    if through.socket is not None:
        return parse(str(Path(through.socket).parent / "nodes" / host))
    return Target(host=host, user=through.user, port=through.port)


class Beside:
    """`changed` is called when a node is seen, or is not any more, `took` with each status; `clock` is the model's. Who
    paints does so once a second anyway, and with many nodes each status would be one more time.
    """

    def __init__(
        self, tool: str, clock: Callable[[], float], changed: Callable[[], None],
        took: Callable[[Status], None] = lambda status: None,
    ) -> None:  # fmt: skip
        self.seen: dict[str, Seen] = {}
        self._tool, self._clock, self._changed, self._took = tool, clock, changed, took
        self._tasks: dict[str, asyncio.Task[None]] = {}

    def keep(self, nodes: Iterable[str], target: str) -> None:
        """Look at these nodes, and at no others."""
        wanted = set(nodes)
        for node in self._tasks.keys() - wanted:
            self._tasks.pop(node).cancel()
            del self.seen[node]
        for node in wanted - self._tasks.keys():
            self.seen[node] = Seen(node)
            self._tasks[node] = asyncio.create_task(self._follow(node, target))

    async def close(self) -> None:
        for task in self._tasks.values():
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=0.8)

    async def _follow(self, node: str, target: str) -> None:
        seen, failures = self.seen[node], 0
        while True:
            try:
                to = way_to(node, target)
                seen.where = str(to)
                async with connect(to, tool=self._tool, role="viewer") as client:
                    failures = 0
                    await self._look(client, node, seen)
            except ControlError as error:
                news, seen.reason = seen.reason != error.text, error.text
                if news:
                    self._changed()
                if error.code in NOT_AGAIN:  # a login that fails again and again locks an account
                    return
            await asyncio.sleep(AGAIN_S[min(failures, len(AGAIN_S) - 1)] * self._seldom)
            failures += 1

    @property
    def _seldom(self) -> float:
        """By how much the pauses are longer where there are many nodes."""
        return max(1.0, len(self._tasks) / MOST)

    async def _look(self, client: Client, node: str, seen: Seen) -> None:
        while True:
            every = LOOK_S * self._seldom
            status = await client.status()
            if node not in ("", status.node):  # the name leads to another machine from here
                raise ControlError("tui-another-node", where=seen.where, node=status.node)
            news = seen.view is None or bool(seen.reason)
            seen.view, seen.reason = view_of(status, self._clock(), every), ""
            self._took(status)
            if news:
                self._changed()
            await asyncio.sleep(every)


async def compared(client: Client, status: Status, target: str, tool: str) -> Status:
    """With the alarms that follow from what the other nodes say. Only where they seem to contradict each other it takes
    COMPARE_S, since one look at them shows them at different moments. `client`: who told `status`, at `target`.
    """
    if client.hello.abilities is not None and client.hello.abilities.engine != "hbcore":
        return status
    beside, begun = Beside(tool, time.monotonic, lambda: None), time.monotonic()
    beside.keep(["", *(node.name for node in status.nodes if node.name != status.node)], target)
    found: tuple[Contradiction, ...] = ()
    while True:
        await asyncio.sleep(STEP_S)
        now = time.monotonic()
        views = [seen.view for seen in beside.seen.values() if seen.view is not None]
        found = judge(views, found, now)
        waits = any(seen.view is None and not seen.reason for seen in beside.seen.values())
        if now - begun > (COMPARE_S if found else ANSWER_S) or (not waits and all(one.sure for one in found)):
            break
    await beside.close()
    return replace(status, alarms=[*alarms(views, found, view_of(status, now)), *status.alarms])
