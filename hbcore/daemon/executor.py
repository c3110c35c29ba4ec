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
from hbcore.daemon.drivers.fencing import Power
from hbcore.daemon.drivers.guard import Gatekeeper
from hbcore.daemon.monitors.network_mounts import Shares
from hbcore.daemon.state_writer import Disk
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

SAYS_YES = (OperationOutcome.RUNNING, OperationOutcome.RUNNING_UNVERIFIED)
NEIGHBOURS = 3  # asked beside the rest where any of them is proof enough
LATE_START_PRIORITY = 1  # the lowest real-time priority, so pulse still comes first


class Step(Protocol):
    def __call__(self, *facts: Event) -> None: ...


class Hands:
    """As hbcore.engine.effect_dispatch asks for them. `step`: to the engine; `spawn` begins a job; `own`: our own
    addresses by device; `tell`: to pulse; `note`: into the log; `leave`: the end of this daemon.
    """

    def __init__(
        self,
        *,
        runner: ResourceRunner,
        addresses: VipManager,
        gates: Gatekeeper,
        shares: Shares,
        arp: NeighborService,
        disk: Disk,
        power: Power,
        step: Step,
        spawn: Callable[[Coroutine[Any, Any, None]], None],
        own: Callable[[], Mapping[str, tuple[str, ...]]],
        tell: Callable[[PublishReport | SetLeases | ReportEvidence], None],
        note: Callable[[LogEvent], object],
        leave: Callable[[bool], None],
    ) -> None:
        self.acting = 0  # starts and stops under way
        self.send_to_pulse = tell
        self.shut_down = leave
        self.announce = arp.announce
        self.fence, self.cancel_fence = power.fence, power.cancel
        self._note = note
        self._runner, self._addresses, self._gates, self._shares = runner, addresses, gates, shares
        self._arp, self._disk = arp, disk
        self._step, self._spawn, self._own = step, spawn, own
        self._address_starts = 0  # batches in progress
        self._late_results: deque[list[OperationFinished]] = deque()  # not reported yet; one entry per group
        self._boosted = False  # late starts are being repeated with real-time scheduling

    def log_event(self, event: LogEvent) -> None:
        self._note(event)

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
        self.acting += run.operation != "status"
        done = await self._runner.run(
            run.op, run.resource, run.operation, run.timeout_ns, run.not_after_ns, run.group
        )  # fmt: skip
        self.acting -= run.operation != "status"
        self._step(*await self._held_up([run], [done]))

    async def _run_addresses(self, runs: Sequence[RunOperation]) -> None:
        valid_s = {group: self._gates.valid_s(group) for group in {run.group for run in runs}}
        self.acting += runs[0].operation != "status"
        dones = await self._runner.run_addresses(runs, valid_s)
        self.acting -= runs[0].operation != "status"
        if runs[0].operation == "start":
            self._report_address_starts(runs, dones)
        else:
            self._step(*await self._held_up(runs, dones))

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

    async def _held_up(
        self, runs: Sequence[RunOperation], dones: Sequence[OperationFinished]
    ) -> list[OperationFinished]:
        """What does not run by its status may only wait for a share."""
        doubtful = {
            done.op: run.group for run, done in zip(runs, dones, strict=True)
            if run.operation == "status" and done.outcome not in SAYS_YES
        }  # fmt: skip
        groups = await self._shares.hold_up(set(doubtful.values()))
        return [
            replace(d, outcome=OperationOutcome.REMOTE_UNRESPONSIVE) if doubtful.get(d.op) in groups else d
            for d in dones
        ]

    async def _probe(self, probes: Sequence[SendProbe]) -> None:
        one = probes[0]
        known = await self._addresses.list_neighbors(one.device, NEIGHBOURS) if one.neighbours else []
        neighbours = {n.ip for n in known}
        targets = neighbours.union(*(probe.targets for probe in probes))
        own = self._own().get(one.device, ())
        result = await self._arp.probe(one.device, targets, one.source, one.confirm, one.attempts, other_sources=own)
        self._step(*(_probed(probe, result, neighbours) for probe in probes))

    async def _persist(self, persist: PersistState) -> None:
        self._step(StatePersisted(persist.seq, await self._disk.save(persist.stored)))


def _probed(probe: SendProbe, result: ProbeResult, neighbours: Collection[str]) -> ProbeFinished:
    if result.error:
        return ProbeFinished(probe.probe, result.started_ns, result.ended_ns, failed=True)
    targets = set(probe.targets)
    answers = tuple(ProbeReply(ip, a.mac, a.confirmed) for ip in sorted(targets) for a in result.replies[ip])
    others = any(result.replies[ip] for ip in neighbours if ip not in targets)
    return ProbeFinished(probe.probe, result.started_ns, result.ended_ns, answers, others)
