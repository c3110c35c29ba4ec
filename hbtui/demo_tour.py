"""Choose what the demo suggests next.

A step is done once its effect has been observed, however and in whichever order the user brought it about.
"""

from __future__ import annotations

from collections.abc import Callable, Container

from msgspec import Struct

from hbcore.api.schema.status import ClusterStatus
from hbtui.demo import Demo


class TourState(Struct, frozen=True):
    """What the steps are judged by. `tab` is the ID of the visible view."""

    demo: Demo
    status: ClusterStatus
    tab: str = "overview"
    in_history: bool = False
    is_hbcore: bool = True

    def find_node(self, state: str) -> str:
        """Return the name of a node in this state, or ""."""
        return next((node.name for node in self.status.nodes if node.state == state), "")

    def find_maintained_group(self) -> str:
        """Return the ID of a group in maintenance, or ""."""
        return next((group.name for group in self.status.groups if group.state == "maintenance"), "")


class TourStep(Struct, frozen=True):
    """One suggestion.

    Attributes:
        name: Its message is "tui-demo-try-NAME", with the arguments `key` and `name`.
        action_id: The action that it suggests.
        is_done: Whether its effect is visible now.
        find_row: Returns the key of the row to select first, or "".
        reverts: Whether it reverts the previous step. It is then suggested as soon as that is done.
        hbcore_only: Whether it is skipped in the Pacemaker demo, which has no health checks or stand-in services.
    """

    name: str
    action_id: str
    is_done: Callable[[TourState], object]
    find_row: Callable[[TourState], str] = lambda state: ""
    reverts: bool = False
    hbcore_only: bool = False


SHIPPED_GROUP_COUNT = 4

STEPS = (
    TourStep("power-off", "demo.power_off", lambda s: s.demo.powered_off_nodes, lambda s: f"node:{s.demo.web_node}"),
    TourStep("power-on", "demo.power_on", lambda s: not s.demo.powered_off_nodes,
             lambda s: f"node:{s.demo.powered_off_nodes[0]}", reverts=True),
    TourStep("hang", "demo.hang", lambda s: s.demo.hung_node and not s.demo.is_hung, hbcore_only=True),
    TourStep("standby", "node.standby", lambda s: s.find_node("standby"), lambda s: f"node:{s.demo.web_node}"),
    TourStep("online", "node.online", lambda s: not s.find_node("standby"),
             lambda s: f"node:{s.find_node('standby')}", reverts=True),
    TourStep("add", "group.add", lambda s: len(s.status.groups) > SHIPPED_GROUP_COUNT, hbcore_only=True),
    TourStep("maintenance", "group.maintenance", TourState.find_maintained_group,
             lambda s: next((f"group:{group.name}" for group in s.status.groups), "")),
    TourStep("maintenance-end", "group.maintenance_off", lambda s: not s.find_maintained_group(),
             lambda s: f"group:{s.find_maintained_group()}", reverts=True),
    TourStep("history", "history.previous", lambda s: s.in_history),
    TourStep("live", "history.live", lambda s: not s.in_history, reverts=True),
    TourStep("config", "tab.configuration", lambda s: s.tab == "configuration", hbcore_only=True),
    TourStep("risks", "tab.risks", lambda s: s.tab == "risks"),
    TourStep("help", "ui.help", lambda s: False),
)  # fmt: skip


class Tour:
    """The user's progress through the steps."""

    def __init__(self) -> None:
        self.done: set[str] = set()

    def advance(self, state: TourState, action_ids: Container[str]) -> TourStep | None:
        """Record the steps that are done in `state`, and return the one to suggest.

        `action_ids` are the actions that the backend supports and that have a key; no other is suggested.
        """
        pending: list[TourStep] = []
        if state.in_history:  # a past status proves nothing
            self.done.add("history")
            pending = [step for step in STEPS if step.name == "live"]
        else:
            for previous, step in zip((STEPS[-1], *STEPS), STEPS, strict=False):
                if step.name in self.done or (step.reverts and previous.name not in self.done):
                    continue
                if step.is_done(state):
                    self.done.add(step.name)
                elif state.is_hbcore or not step.hbcore_only:
                    pending.append(step)
        return min(
            (step for step in pending if step.action_id in action_ids), key=lambda s: not s.reverts, default=None
        )
