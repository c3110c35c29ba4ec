"""The exit status of `hbctl drbd fence-peer`, which DRBD takes as proof that its peer is excluded."""

from __future__ import annotations

import asyncio
import syslog
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.api.errors import ControlError
from hbcore.api.schema.actions import ExclusionAnswer, ExclusionParams
from hbcore.api.server.server import ApiServer
from hbcore.cli import hbctl
from hbcore.cli.operate import fence_peer
from tests.support.api.memory_backend import FakeBackend
from tests.support.drbd_stand_in import StandInDrbd
from tests.support.wait import async_until


class ScriptedBackend(FakeBackend):
    """A backend that gives the answers in order, and repeats the last one."""

    def __init__(self, *answers: ExclusionAnswer | Exception) -> None:
        super().__init__()
        self.answers, self.requests = list(answers), set[ExclusionParams]()

    async def request_exclusion(self, params: ExclusionParams) -> ExclusionAnswer:
        self.requests.add(params)
        if isinstance(answer := self.answers.pop(0) if len(self.answers) > 1 else self.answers[0], Exception):
            raise answer
        return answer


@pytest.fixture(autouse=True)
def drbd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[StandInDrbd]:
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    monkeypatch.setenv("DRBD_RESOURCE", "r0")
    monkeypatch.setattr(syslog, "syslog", lambda *_: None)
    monkeypatch.setattr(fence_peer, "DAEMON_TIMEOUT_S", 0.01)
    monkeypatch.setattr(fence_peer, "RECONNECT_INTERVAL_S", 0.01)
    yield (drbd := StandInDrbd(tmp_path, monkeypatch))
    drbd.close()


def start_handler() -> asyncio.Task[int]:
    return asyncio.create_task(asyncio.to_thread(hbctl.main, ["drbd", "fence-peer"]))


async def serve(backend: ScriptedBackend, handler: asyncio.Task[int] | None = None) -> int:
    server = ApiServer(backend)
    await server.start()
    try:
        return await (handler or start_handler())
    finally:
        await server.close()


@pytest.mark.parametrize(
    ("answer", "status"),
    [
        (ExclusionAnswer(result="peer-outdated"), 4),
        (ExclusionAnswer(result="peer-off"), 5),
        (ExclusionAnswer(result="refused"), 1),
        (ControlError("role-too-low", method="fence-peer", role="viewer", required_role="admin"), 1),
    ],
)
async def test_only_an_answer_gives_4_or_5(answer: ExclusionAnswer | Exception, status: int) -> None:
    backend = ScriptedBackend(ExclusionAnswer(result="pending"), answer)
    assert await serve(backend) == status
    assert [request.resource for request in backend.requests] == ["r0"], "one token for the whole call"


async def test_secondary_gives_up_without_a_daemon() -> None:
    assert await start_handler() == 1


async def test_disconnected_primary_waits_for_the_daemon(drbd: StandInDrbd) -> None:
    drbd.become("suspended")
    drbd.on(read="echo >>readings")
    handler, readings = start_handler(), drbd.directory / "readings"
    await async_until(lambda: handler.done() or (readings.exists() and len(readings.read_text()) > 2))
    assert await serve(ScriptedBackend(ExclusionAnswer(result="peer-off")), handler) == 5
