"""Test that adjacent effects of one kind run as a batch, whose results reach the engine in one step."""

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


def make_operation(op: int, operation: str = "start", agent: str = "address") -> RunOperation:
    name = f"10.20.0.{op}"
    return RunOperation(
        op, "web", Resource(name, agent, "IPaddr", address=Address(name, 24, "eth0")), operation, SECOND
    )


def test_adjacent_effects_of_one_kind_are_batched_in_order() -> None:
    effects: list[Effect] = [
        make_operation(1),
        make_operation(2),
        LogEvent("x"),
        make_operation(3),
        make_operation(4, "stop"),
        make_operation(5, "stop"),
        make_operation(6, agent="script"),
        make_operation(7, agent="script"),
        AnnounceAddress("eth0", "a"),
        AnnounceAddress("eth0", "b"),
        AnnounceAddress("eth1", "c"),
        SendProbe(1, "eth0", "s", ("a",)),
        SendProbe(2, "eth0", "s", ("b",)),
        SendProbe(3, "eth0", "s", ("c",), neighbours=True),
        LogEvent("x"),
        LogEvent("x"),
    ]
    batches = batch_effects(effects)
    assert [effect for batch in batches for effect in batch] == effects
    assert [len(batch) for batch in batches] == [2, 1, 1, 2, 1, 1, 2, 1, 2, 1, 1, 1]


@in_namespace
def test_results_of_a_batch_reach_the_engine_in_one_step() -> None:
    ip("link add eth0 type veth peer name eth1")
    ip("link set eth0 up")
    steps: asyncio.Queue[list[OperationFinished]] = asyncio.Queue()

    class RecordingLoop(DaemonLoop):
        def _step_engine(self, *events: Event) -> None:
            if results := [event for event in events if isinstance(event, OperationFinished)]:
                steps.put_nowait(results)
            super()._step_engine(*events)

    async def run_daemon(folder: str) -> None:
        pulse_sock, daemon_sock = protocol.create_socket_pair()
        with pulse_sock, daemon_sock:
            hello = make_hello(replace(two_node_config(), groups=()), folder)
            daemon_loop = RecordingLoop(daemon_sock, hello, {"state": folder, "runtime": folder}, [])
            daemon = asyncio.create_task(daemon_loop.run())
            daemon_loop._execute([make_operation(op) for op in range(1, 101)])
            results = await asyncio.wait_for(steps.get(), 60)
            assert [(result.op, result.outcome) for result in results] == [
                (op, OperationOutcome.OK) for op in range(1, 101)
            ]
            protocol.IpcChannel(pulse_sock).send(protocol.SignalReceived("leave"))
            assert await asyncio.wait_for(daemon, 60) == 0

    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(run_daemon(folder))
