"""What the engine wants done together is one piece of work, and its answers are one step."""

from __future__ import annotations

import asyncio
import tempfile

from msgspec.structs import replace

from hbcore.daemon.loop import DaemonLoop
from hbcore.engine.effect_dispatch import batch_effects
from hbcore.ipc import protocol
from hbcore.model.config import SECOND, Address, Resource
from hbcore.model.effects import AnnounceAddress, Effect, LogEvent, RunOperation, SendProbe
from hbcore.model.events import Event, OperationFinished, OperationOutcome
from tests.support.daemon.pulse_hello import make_hello
from tests.support.engine.two_nodes import two_node_config
from tests.support.net.netns import in_namespace, ip


def run(op: int, operation: str = "start", agent: str = "address") -> RunOperation:
    name = f"10.20.0.{op}"
    return RunOperation(
        op, "web", Resource(name, agent, "IPaddr", address=Address(name, 24, "eth0")), operation, SECOND
    )


def test_neighbours_of_one_kind_stand_together_and_the_order_stays() -> None:
    effects: list[Effect] = [
        run(1),
        run(2),
        LogEvent("x"),
        run(3),
        run(4, "stop"),
        run(5, "stop"),
        run(6, agent="script"),
        run(7, agent="script"),
        AnnounceAddress("eth0", "a"),
        AnnounceAddress("eth0", "b"),
        AnnounceAddress("eth1", "c"),
        SendProbe(1, "eth0", "s", ("a",)),
        SendProbe(2, "eth0", "s", ("b",)),
        SendProbe(3, "eth0", "s", ("c",), neighbours=True),
        LogEvent("x"),
        LogEvent("x"),
    ]
    together = batch_effects(effects)
    assert [effect for some in together for effect in some] == effects
    assert [len(some) for some in together] == [2, 1, 1, 2, 1, 1, 2, 1, 2, 1, 1, 1]


@in_namespace
def test_the_answers_to_many_are_one_step() -> None:
    ip("link add eth0 type veth peer name eth1")
    ip("link set eth0 up")
    steps: asyncio.Queue[list[OperationFinished]] = asyncio.Queue()

    class Told(DaemonLoop):
        def _step_engine(self, *facts: Event) -> None:
            if dones := [fact for fact in facts if isinstance(fact, OperationFinished)]:
                steps.put_nowait(dones)
            super()._step_engine(*facts)

    async def lives_and_leaves(folder: str) -> None:
        ours, theirs = protocol.create_socket_pair()
        with ours, theirs:
            words = make_hello(replace(two_node_config(), groups=()), folder)
            manager = Told(theirs, words, {"state": folder, "runtime": folder}, [])
            daemon = asyncio.create_task(manager.run())
            manager._execute([run(op) for op in range(1, 101)])
            dones = await asyncio.wait_for(steps.get(), 60)
            assert [(done.op, done.outcome) for done in dones] == [(op, OperationOutcome.OK) for op in range(1, 101)]
            protocol.IpcChannel(ours).send(protocol.SignalReceived("leave"))
            assert await asyncio.wait_for(daemon, 60) == 0

    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(lives_and_leaves(folder))
