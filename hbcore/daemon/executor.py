"""What the engine wants done, done on this host: operations, probes, the disk, announcements, the log.

Owns what is under way. Invariant: each piece of work ends with one step of the engine, also where many addresses are
one piece; only late starts are reported separately. Must not know what is decided, nor when.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from typing import Any, Protocol

from msgspec.structs import replace

from hbcore.agents.runner import ResourceRunner
from hbcore.daemon.drivers.fencing import Fencer
from hbcore.daemon.drivers.guard import GateManager
from hbcore.daemon.monitors.network_mounts import NetworkMountMonitor
from hbcore.daemon.state_writer import StateWriter
from hbcore.host.neighbor.probe import ProbeResult
from hbcore.host.neighbor.service import NeighborService
from hbcore.host.net.vip import VipManager
from hbcore.host.process import realtime
from hbcore.model.effects import (
    LogEvent,
    PersistState,
    PublishReport,
    ReportEvidence,
    RunOperation,
    SendProbe,
    SetLeases,
)
from hbcore.model.events import Event, OperationFinished, OperationOutcome, ProbeFinished, ProbeReply, StatePersisted

RUNNING_OUTCOMES = (OperationOutcome.RUNNING, OperationOutcome.RUNNING_UNVERIFIED)
MAX_PROBED_NEIGHBORS = 3  # asked beside the rest where any of them is proof enough
LATE_START_PRIORITY = 1  # the lowest real-time priority, so pulse still comes first


class EngineStep(Protocol):
    def __call__(self, *events: Event) -> None: ...


class EffectExecutor:
    """As hbcore.engine.effect_dispatch asks for them. `step`: to the engine; `spawn` begins a job; `own`: our own
    addresses by device; `tell`: to pulse; `note`: into the log; `leave`: the end of this daemon.
    """

    def __init__(
        self,
        *,
        runner: ResourceRunner,
        addresses: VipManager,
        gates: GateManager,
        mounts: NetworkMountMonitor,
        arp: NeighborService,
        disk: StateWriter,
        fencer: Fencer,
        step: EngineStep,
        spawn: Callable[[Coroutine[Any, Any, None]], None],
        local_ips: Callable[[], Mapping[str, tuple[str, ...]]],
        send_to_pulse: Callable[[PublishReport | SetLeases | ReportEvidence], None],
        log: Callable[[LogEvent], object],
        shut_down: Callable[[bool], None],
    ) -> None:
        self.active_operations = 0  # starts and stops under way
        self.send_to_pulse = send_to_pulse
        self.shut_down = shut_down
        self.announce = arp.announce
        self.fence, self.cancel_fence = fencer.fence, fencer.cancel
        self._log = log
        self._runner, self._addresses, self._gates, self._mounts = runner, addresses, gates, mounts
        self._arp, self._disk = arp, disk
        self._step, self._spawn, self._local_ips = step, spawn, local_ips
        self._address_starts = 0  # batches in progress
        self._late_results: deque[list[OperationFinished]] = deque()  # not reported yet; one entry per group
        self._boosted = False  # late starts are being repeated with real-time scheduling

    def log_event(self, event: LogEvent) -> None:
        self._log(event)

    def run_script(self, run: RunOperation) -> None:
        self._spawn(self._run_script(run))

    def run_addresses(self, runs: Sequence[RunOperation]) -> None:
        self._address_starts += runs[0].operation == "start"
        self._spawn(self._run_addresses(runs))

    def probe(self, probes: Sequence[SendProbe]) -> None:
        self._spawn(self._probe(probes))

    def persist(self, persist: PersistState) -> None:
        self._spawn(self._persist(persist))

    async def _run_script(self, run: RunOperation) -> None:
        self.active_operations += run.operation != "status"
        result = await self._runner.run(
            run.op, run.resource, run.operation, run.timeout_ns, run.not_after_ns, run.group
        )  # fmt: skip
        self.active_operations -= run.operation != "status"
        self._step(*await self._mark_hung_mounts([run], [result]))

    async def _run_addresses(self, runs: Sequence[RunOperation]) -> None:
        valid_s = {group: self._gates.get_lifetime_s(group) for group in {run.group for run in runs}}
        self.active_operations += runs[0].operation != "status"
        results = await self._runner.run_addresses(runs, valid_s)
        self.active_operations -= runs[0].operation != "status"
        if runs[0].operation == "start":
            self._report_address_starts(runs, results)
        else:
            self._step(*await self._mark_hung_mounts(runs, results))

    def _report_address_starts(self, runs: Sequence[RunOperation], results: Sequence[OperationFinished]) -> None:
        """Report a batch of starts to the engine. Those that missed their deadline are reported one group at a time.

        The engine repeats a late start as soon as it learns of it. On an overloaded host, the whole batch would miss
        each new deadline too, and no address would ever start. Until all late starts have succeeded, the daemon also
        uses real-time scheduling if permitted, because routine work for many groups can exhaust its share of the CPU.
        """
        self._address_starts -= 1
        late: dict[str, list[OperationFinished]] = {}
        for run, result in zip(runs, results, strict=True):
            if result.outcome is OperationOutcome.LATE:
                late.setdefault(run.group, []).append(result)
        self._late_results.extend(late.values())
        if late and not self._boosted:
            self._boosted = not realtime.enable_scheduling(LATE_START_PRIORITY)
        if others := [result for result in results if result.outcome is not OperationOutcome.LATE]:
            self._step(*others)
        while self._late_results and not self._address_starts:
            self._step(*self._late_results.popleft())
        if self._boosted and not self._address_starts:
            self._boosted = False
            realtime.disable_scheduling()

    async def _mark_hung_mounts(
        self, runs: Sequence[RunOperation], results: Sequence[OperationFinished]
    ) -> list[OperationFinished]:
        """What does not run by its status may only wait for a share."""
        suspects = {
            result.op: run.group for run, result in zip(runs, results, strict=True)
            if run.operation == "status" and result.outcome not in RUNNING_OUTCOMES
        }  # fmt: skip
        hung = await self._mounts.poll_hung_groups(set(suspects.values()))
        return [
            replace(r, outcome=OperationOutcome.REMOTE_UNRESPONSIVE) if suspects.get(r.op) in hung else r
            for r in results
        ]

    async def _probe(self, probes: Sequence[SendProbe]) -> None:
        first = probes[0]
        known = await self._addresses.list_neighbors(first.device, MAX_PROBED_NEIGHBORS) if first.neighbours else []
        neighbors = {n.ip for n in known}
        targets = neighbors.union(*(probe.targets for probe in probes))
        local_ips = self._local_ips().get(first.device, ())
        result = await self._arp.probe(
            first.device, targets, first.source, first.confirm, first.attempts, other_sources=local_ips
        )
        self._step(*(_to_probe_event(probe, result, neighbors) for probe in probes))

    async def _persist(self, persist: PersistState) -> None:
        self._step(StatePersisted(persist.seq, await self._disk.save(persist.stored)))


def _to_probe_event(probe: SendProbe, result: ProbeResult, neighbors: Collection[str]) -> ProbeFinished:
    if result.error:
        return ProbeFinished(probe.probe, result.started_ns, result.ended_ns, failed=True)
    targets = set(probe.targets)
    replies = tuple(ProbeReply(ip, a.mac, a.confirmed) for ip in sorted(targets) for a in result.replies[ip])
    neighbor_replied = any(result.replies[ip] for ip in neighbors if ip not in targets)
    return ProbeFinished(probe.probe, result.started_ns, result.ended_ns, replies, neighbor_replied)
