"""Execute the engine's effects on this host.

Resource operations, ARP probes and state writes run as asyncio tasks. Each task reports its result in one call of
`Engine.step()`, even if it handled many addresses. Only address starts that missed their deadline are reported
separately.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from itertools import chain
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from hbcore.agents.hooks import HookRunner
from hbcore.agents.runner import ResourceRunner
from hbcore.daemon.drivers.disks import ReleaseCheck, StandbyClaims
from hbcore.daemon.drivers.fencing import Fencer
from hbcore.daemon.drivers.guard import AddressGateManager
from hbcore.daemon.monitors.disk_space import DiskSpaceMonitor
from hbcore.daemon.monitors.network_mounts import NetworkMountMonitor
from hbcore.daemon.monitors.writable_mounts import WritableMountMonitor
from hbcore.daemon.priority import PriorityBoost
from hbcore.daemon.state_writer import StateWriter
from hbcore.host import clock
from hbcore.host.neighbor.probe import ProbeResult
from hbcore.host.neighbor.service import NeighborService
from hbcore.host.net.vip import VipManager
from hbcore.host.storage.resource_records import RecordStore
from hbcore.messages.coded_text import coded
from hbcore.model.config import MIN_START_NS
from hbcore.model.effects import (
    LogEvent,
    OutdateReplica,
    PersistState,
    PublishReport,
    ReportEvidence,
    RunHook,
    RunOperation,
    SendProbe,
    SetLeases,
)
from hbcore.model.events import (
    RUNNING_OUTCOMES,
    EngineStep,
    OperationFinished,
    OperationOutcome,
    ProbeFinished,
    ProbeReply,
    StatePersisted,
)

if TYPE_CHECKING:
    from hbcore.daemon.drivers.drbd import DrbdDriver

MAX_PROBED_NEIGHBORS = 3  # extra probe targets; a reply from any one of them is sufficient
RETRY_INTERVAL_S = 0.02  # lets a late script or hook begin before the next one is retried


class EffectExecutor:
    """The daemon's implementation of `hbcore.engine.effect_dispatch.EffectHandler`.

    Attributes:
        drbd: Outdates replicas; None until a group has one.
    """

    def __init__(
        self,
        *,
        runner: ResourceRunner,
        hooks: HookRunner,
        addresses: VipManager,
        gates: AddressGateManager,
        mounts: NetworkMountMonitor,
        claims: StandbyClaims,
        release_check: ReleaseCheck,
        disk_space: DiskSpaceMonitor,
        writable_mounts: WritableMountMonitor,
        arp: NeighborService,
        disk: StateWriter,
        records: RecordStore,
        fencer: Fencer,
        boost: PriorityBoost,
        step: EngineStep,
        spawn: Callable[[Coroutine[Any, Any, None]], None],
        local_ips: Callable[[], Mapping[str, tuple[str, ...]]],
        send_to_pulse: Callable[[PublishReport | SetLeases | ReportEvidence], None],
        log: Callable[[LogEvent], object],
        shut_down: Callable[[bool], None],
    ) -> None:
        """Connect the executor to the components that do the work.

        Args:
            runner: Runs resource operations.
            hooks: Runs hooks.
            addresses: Lists the neighbors to probe.
            gates: Provides the lifetime of each group's addresses.
            mounts: Detects hung network mounts.
            claims: Holds the disks of groups that run elsewhere.
            release_check: Verifies that an unmounted disk is no longer in use.
            disk_space: Detects full file systems.
            writable_mounts: Detects file systems that have failed.
            arp: Sends probes and announcements.
            disk: Writes the persistent state.
            records: Writes the records of the resources that may be running.
            fencer: Fences nodes.
            boost: Gives priority to the retries of late starts.
            step: Reports results to the engine.
            spawn: Starts a background task.
            local_ips: Returns this host's own addresses by interface.
            send_to_pulse: Sends a message to pulse.
            log: Writes to the event log.
            shut_down: Ends the daemon. Its argument is True if every group was stopped and released.
        """
        self._operation_count = 0  # starts, stops and hooks in progress; a batch of addresses counts as one
        self._long_starts: dict[int, int] = {}  # when each of those that are long starts began, by operation ID
        self.send_to_pulse = send_to_pulse
        self.shut_down = shut_down
        self.announce = arp.announce
        self.fence = fencer.fence
        self.permit_fence = fencer.permit
        self.cancel_fence = fencer.cancel
        self._hooks = hooks
        self.cancel_hook = hooks.cancel
        self._log = log
        self._records = records
        self.write_record = records.write
        self._runner = runner
        self._addresses = addresses
        self._gates = gates
        self._mounts = mounts
        self._claims = claims
        self._release_check = release_check
        self._disk_space = disk_space
        self._writable_mounts = writable_mounts
        self._arp = arp
        self._disk = disk
        self._boost = boost
        self.drbd: DrbdDriver | None = None
        self._step = step
        self._spawn = spawn
        self._local_ips = local_ips
        self._address_starts = 0  # batches in progress
        self._late_results: list[list[OperationFinished]] = []  # not reported yet; one entry per group
        self._retry_size = 1  # groups in the next report of late starts
        self._retry_lock = asyncio.Lock()

    @property
    def active_operations(self) -> int:
        """The number of operations for which a hot restart must wait. The next daemon can resume a long start."""
        resumable = sum(clock.now_ns() - began_ns >= MIN_START_NS for began_ns in self._long_starts.values())
        return self._operation_count - resumable

    def log_event(self, event: LogEvent) -> None:
        self._log(event)

    def run_script(self, run: RunOperation) -> None:
        self._spawn(self._run_script(run))

    def run_addresses(self, runs: Sequence[RunOperation]) -> None:
        self._address_starts += runs[0].operation == "start"
        self._spawn(self._run_addresses(runs))

    def outdate_replica(self, outdate: OutdateReplica) -> None:
        assert self.drbd is not None, "a node with a replica has the driver"
        self._spawn(self.drbd.outdate(outdate))

    def run_hook(self, run: RunHook) -> None:
        self._operation_count += 1  # at once, so that no hot restart begins between the commands of a hook
        self._spawn(self._run_hook(run))

    def probe(self, probes: Sequence[SendProbe]) -> None:
        self._spawn(self._probe(probes))

    def persist(self, persist: PersistState) -> None:
        self._spawn(self._persist(persist))

    async def _run_script(self, run: RunOperation) -> None:
        if run.operation == "start" and not run.resource.policy.has_status and not self._records.is_written(run.group):
            # After a crash, nothing would show that it runs.
            detail = coded("record-unwritable", error=self._records.error)
            self._step(OperationFinished(run.op, OperationOutcome.FAILED, detail))
            return
        self._release_check.prepare(run)
        if detail := self._claims.find_start_error(run):
            self._step(OperationFinished(run.op, OperationOutcome.FAILED, detail))
            return
        self._operation_count += run.operation != "status"
        await self._claims.wait_released(run)
        await self._writable_mounts.prepare(run)
        if run.is_long_start:
            self._long_starts[run.op] = clock.now_ns()
        result = await self._runner.run(
            run.op,
            run.resource,
            run.operation,
            run.timeout_ns,
            run.not_after_ns,
            run.group,
            interval_ns=run.interval_ns,
            is_exclusive=run.is_exclusive,
            due_ns=run.due_ns,
        )
        self._long_starts.pop(run.op, None)
        result = await self._release_check.verify(run, result)
        result = await self._writable_mounts.verify(run, result)
        if run.operation == "start" and result.outcome in (OperationOutcome.FAILED, OperationOutcome.UNKNOWN):
            await self._disk_space.measure(run.group)  # before the engine unmounts the group's disks
        self._operation_count -= run.operation != "status"
        (result,) = await self._mark_hung_mounts([run], [result])
        await self._report_script(result)

    async def _run_hook(self, run: RunHook) -> None:
        result = await self._hooks.run(run)
        self._operation_count -= 1
        await self._report_script(result)

    async def _report_script(self, result: OperationFinished) -> None:
        """Report the result of a script or hook to the engine. Late results are reported one at a time.

        Otherwise each retry would queue behind the reports of all the others, and miss its new deadline too.
        """
        if result.outcome is not OperationOutcome.LATE:
            self._step(result)
            return
        self._operation_count += 1  # a hot restart would mistake the waiting operation for an interrupted one
        async with self._retry_lock:
            self._operation_count -= 1
            self._boost.renew()
            self._step(result)
            await asyncio.sleep(RETRY_INTERVAL_S)

    async def _run_addresses(self, runs: Sequence[RunOperation]) -> None:
        valid_s = {group: self._gates.get_lifetime_s(group) for group in {run.group for run in runs}}
        self._operation_count += runs[0].operation != "status"
        results = await self._runner.run_addresses(runs, valid_s)
        self._operation_count -= runs[0].operation != "status"
        if runs[0].operation == "start":
            self._report_address_starts(runs, results)
        else:
            self._step(*await self._mark_hung_mounts(runs, results))

    def _report_address_starts(self, runs: Sequence[RunOperation], results: Sequence[OperationFinished]) -> None:
        """Report the results of a batch of address starts to the engine, and the late ones a few groups at a time.

        The engine retries a start that missed its deadline as soon as it is reported. On an overloaded host, retrying
        the whole batch would miss each new deadline too, and no address would ever start. The retries therefore begin
        with one group, and double in size until one is late again.
        """
        self._address_starts -= 1
        late: dict[str, list[OperationFinished]] = {}
        for run, result in zip(runs, results, strict=True):
            if result.outcome is OperationOutcome.LATE:
                late.setdefault(run.group, []).append(result)
        self._late_results.extend(late.values())
        if late:
            self._retry_size = 1
        if self._late_results:
            self._boost.renew()
        if others := [result for result in results if result.outcome is not OperationOutcome.LATE]:
            self._step(*others)
        while self._late_results and not self._address_starts:
            groups = self._late_results[: self._retry_size]
            del self._late_results[: self._retry_size]
            self._retry_size *= 2
            self._step(*chain.from_iterable(groups))

    async def _mark_hung_mounts(
        self, runs: Sequence[RunOperation], results: Sequence[OperationFinished]
    ) -> list[OperationFinished]:
        """Return the results, with REMOTE_UNRESPONSIVE for failed status checks of groups with a hung mount.

        Such a resource may be healthy and only blocked on the network share.
        """
        suspects = {
            result.op: run.group
            for run, result in zip(runs, results, strict=True)
            if run.operation == "status" and result.outcome not in RUNNING_OUTCOMES
        }
        hung = await self._mounts.poll_hung_groups(set(suspects.values()))
        return [
            replace(r, outcome=OperationOutcome.REMOTE_UNRESPONSIVE) if suspects.get(r.op) in hung else r
            for r in results
        ]

    async def _probe(self, probes: Sequence[SendProbe]) -> None:
        first = probes[0]
        targets = {ip for probe in probes for ip in probe.targets}
        # Exclude the probe targets from the limit: they rank first in the neighbor table, but may be unreachable.
        limit = MAX_PROBED_NEIGHBORS + len(targets)
        known = await self._addresses.list_neighbors(first.device, limit) if first.neighbours else []
        neighbors = [n.ip for n in known if n.ip not in targets][:MAX_PROBED_NEIGHBORS]
        targets.update(neighbors)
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
    neighbor_replied = any(result.replies[ip] for ip in neighbors)
    return ProbeFinished(probe.probe, result.started_ns, result.ended_ns, replies, neighbor_replied)
