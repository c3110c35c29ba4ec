"""Random keys and clicks while the cluster changes, the connection is lost, and the role changes.

The TUI must raise no exception, and send no command other than one whose plan the open dialog shows. A seed fixes the
inputs but not their timing, so a failure lists the steps that led to it.
"""

from __future__ import annotations

import asyncio
import random
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace
from textual import events
from textual.geometry import Size

from hbcore.api.analysis.status_delta import stabilize
from hbcore.api.client.public import ControlError
from hbcore.api.schema.actions import Action, ActionPlan, ActionResponse
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.events import HistoryRecord
from hbcore.api.schema.status import ClusterStatus
from hbtui.state.model import AppModel
from screens.dialogs.confirm import ConfirmDialog
from tests.support.tui.memory_cluster import NODE1, NODE2, degraded_status, healthy_status, large_status
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui
from tests.support.tui.untrusted_status import hostile_status

COMMON_KEYS = ["escape"] * 6 + ["down", "y", "enter"] * 3 + ["up", "tab", "end", "1", "s", "n", "f"]
EXCLUDED_IDS = ("ui.quit", "ui.suspend")
SIZES = (NARROW, WIDE, NARROW, WIDE, (41, 11), (20, 5))


def build_statuses() -> list[ClusterStatus]:
    healthy = healthy_status()
    lost = replace(healthy.nodes[1], state="unclean", contact="lost")
    return [
        healthy,
        degraded_status(),
        replace(healthy, groups=[], links=[]),
        replace(healthy, nodes=[healthy.nodes[0], lost], groups=[replace(healthy.groups[0], state="unknown")]),
        hostile_status("[/x]"),
        large_status(3, 6, 2),
    ]


class Monkey:
    """The source of random input and faults.

    Attributes:
        steps: What it has done so far.
        unconfirmed: The commands that were sent without a matching plan on screen.
    """

    def __init__(self, tui: TuiDriver, seed: int) -> None:
        self.tui, self.random = tui, random.Random(seed)
        self.steps: list[str] = []
        self.unconfirmed: list[Action] = []
        self.statuses = build_statuses()
        self.keys = sorted(
            {key for a in tui.app.all_actions if a.id not in EXCLUDED_IDS for key in tui.app.get_keys(a)}
        )

    def check_command(self, action: Action) -> None:
        dialogs = [screen for screen in self.tui.app.screen_stack if isinstance(screen, ConfirmDialog)]
        operations = [dialog.operation for dialog in dialogs if dialog.sent_at is not None]
        if action.verb != "acknowledge" and not any(
            isinstance(operation.preview, ActionPlan)
            and (operation.preview.action, operation.preview.digest) == (action.verb, action.plan_digest)
            and operation.command == replace(action, plan_digest=None, reason="")
            for operation in operations
        ):
            self.unconfirmed.append(action)

    async def step(self) -> None:
        kinds = (self.press, self.click, self.change_status, self.resize, self.disconnect, self.change_role)
        (kind,) = self.random.choices(kinds, (66, 20, 8, 2, 2, 2))
        self.steps.append(kind())
        await asyncio.sleep(self.random.choice((0, 0.01, 0.05)))
        if (delivery := self.tui.app._input_task) is not None:
            await asyncio.shield(delivery)

    def send(self, event: events.Event) -> None:
        assert self.tui.app._driver is not None
        self.tui.app._driver.send_message(event)

    def press(self) -> str:
        keys = [
            self.random.choice(self.random.choice((COMMON_KEYS, self.keys))) for _ in range(self.random.randint(1, 2))
        ]
        for key in keys:
            self.send(events.Key(key, None))
        return " ".join(keys)

    def click(self) -> str:
        width, height = self.tui.app.size
        x, y = (
            self.random.randrange(width),
            self.random.choice((1, height - 1, *self.random.choices(range(height), k=3))),
        )
        button = self.random.choice((1, 1, 1, 3))
        for event_type in (events.MouseDown, events.MouseUp) * self.random.choice((1, 1, 2)):
            self.send(event_type(None, x, y, 0, 0, button, False, False, False))
        return f"click:{x},{y},{button}"

    def change_status(self) -> str:
        cluster, index = self.tui.cluster, self.random.randrange(len(self.statuses))
        cluster.current_status = replace(self.statuses[index], generation=cluster.current_status.generation + 1)
        cluster.emit_event("node", "changed", about=self.random.choice((NODE1, NODE2)), severity="warning")
        status = cluster.get_status()
        cluster.records += [
            HistoryRecord(at=status.at, snapshot=stabilize(status, None)),
            HistoryRecord(at=status.at, event=cluster.log[-1]),
        ]
        cluster.publish()
        return f"status:{index}"

    def resize(self) -> str:
        size = Size(*self.random.choice(SIZES))
        self.tui.app._driver._size = size  # type: ignore[union-attr]
        self.send(events.Resize(size, size))
        return f"size:{size.width}x{size.height}"

    def disconnect(self) -> str:
        if (client := self.tui.app.model.find_client(str(self.tui.socket))) is not None:
            client.close()
        return "disconnect"

    def change_role(self) -> str:
        """Reconnect with another role, which the server then enforces."""
        role = self.random.choice((None, None, "operator", "viewer"))
        for session in self.tui.app.feed._sessions.values():
            session._role = role  # type: ignore[assignment]
        return f"{self.disconnect()}:{role}"


@pytest.mark.parametrize(
    ("seed", "count"), [(0, 60), *(pytest.param(seed, 300, marks=pytest.mark.slow) for seed in (1, 2, 3))]
)
async def test_random_input_raises_nothing_and_sends_only_confirmed_commands(
    seed: int, count: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def refuse(method: str, params: ApiStruct) -> ApiStruct:
        raise ControlError("tui-not-connected")

    async def act(model: AppModel, target: str, action: Action) -> ActionResponse:
        monkey.check_command(action)
        return await original_act(model, target, action)

    def ignore(*arguments: Any, **options: Any) -> None:
        pass

    original_act = AppModel.act
    monkeypatch.setattr(AppModel, "act", act)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    async with running_tui(NARROW, step_s=0.01) as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", refuse)
        for name in ("exit", "action_suspend", "launch_demo", "switch_cluster", "deliver_screenshot"):
            monkeypatch.setattr(tui.app, name, ignore)
        # Typed letters must not be contacted as hosts.
        monkeypatch.setattr("screens.setup.flow.Flow._start_task", ignore)
        monkeypatch.setattr("screens.pages.clusters.ClustersPage.save_cluster", ignore)
        monkey = Monkey(tui, seed)
        for _ in range(count):
            await asyncio.wait_for(monkey.step(), 60)
            assert not tui.app.return_code and not monkey.unconfirmed, monkey.steps[-30:]
