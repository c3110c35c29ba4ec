"""Dispatch the engine's effects to a handler. Shared by the daemon, the simulator and the model checker.

Every effect is dispatched, in the order in which the engine emitted it. Adjacent effects that can be executed as one
job are passed in a single call.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Sequence
from typing import Protocol, assert_never

from hbcore.model.effects import (
    AnnounceAddress,
    CancelFence,
    CancelHook,
    Effect,
    FenceNode,
    GroupRecord,
    LogEvent,
    OutdateReplica,
    PermitFence,
    PersistState,
    PublishReport,
    ReportEvidence,
    RunHook,
    RunOperation,
    SendProbe,
    SetLeases,
    Shutdown,
    WriteRecord,
)


class EffectHandler(Protocol):
    """The executor of effects. No method may block: long-running work reports its result as an event."""

    def send_to_pulse(self, message: PublishReport | SetLeases | ReportEvidence) -> None: ...

    def run_script(self, run: RunOperation) -> None: ...

    def run_addresses(self, runs: Sequence[RunOperation]) -> None:
        """Run the same operation on several address resources."""

    def run_hook(self, run: RunHook) -> None: ...

    def cancel_hook(self, op: int) -> None: ...

    def probe(self, probes: Sequence[SendProbe]) -> None:
        """Send probes that share an interface and options. Each one gets its own ProbeFinished event."""

    def persist(self, persist: PersistState) -> None: ...

    def write_record(self, record: GroupRecord) -> None:
        """Replace the group's record, or erase it if it has no resources. This is complete when the call returns."""

    def fence(self, fence: FenceNode) -> None:
        """Fence a node. A FenceFinished event always follows, even if the node has no fencing device."""

    def permit_fence(self, permit: PermitFence) -> None: ...

    def cancel_fence(self, node: str) -> None: ...

    def outdate_replica(self, outdate: OutdateReplica) -> None: ...

    def announce(self, device: str, ips: Sequence[str]) -> None: ...

    def log_event(self, event: LogEvent) -> None: ...

    def shut_down(self, clean: bool) -> None:
        """End the daemon. `clean` is False if a group could not be stopped and released."""


def dispatch_effects(effects: Iterable[Effect], handler: EffectHandler) -> None:
    """Call the handler's method for each batch of effects, in order (see `batch_effects`)."""
    for batch in batch_effects(effects):
        match effect := batch[0]:
            case PublishReport() | SetLeases() | ReportEvidence():
                handler.send_to_pulse(effect)
            case RunOperation() if _is_address_operation(effect):
                handler.run_addresses([item for item in batch if isinstance(item, RunOperation)])
            case RunOperation():
                handler.run_script(effect)
            case RunHook():
                handler.run_hook(effect)
            case CancelHook(op):
                handler.cancel_hook(op)
            case SendProbe():
                handler.probe([item for item in batch if isinstance(item, SendProbe)])
            case PersistState():
                handler.persist(effect)
            case WriteRecord(record):
                handler.write_record(record)
            case FenceNode():
                handler.fence(effect)
            case PermitFence():
                handler.permit_fence(effect)
            case CancelFence(node):
                handler.cancel_fence(node)
            case OutdateReplica():
                handler.outdate_replica(effect)
            case AnnounceAddress(device):
                handler.announce(device, [item.ip for item in batch if isinstance(item, AnnounceAddress)])
            case LogEvent():
                handler.log_event(effect)
            case Shutdown(clean):
                handler.shut_down(clean)
            case _:
                assert_never(effect)


def batch_effects(effects: Iterable[Effect]) -> list[list[Effect]]:
    """Group adjacent effects that can be executed as one job, preserving their order.

    A batch is the same operation on several addresses, probes with the same interface and options, or announcements on
    one interface. Any other effect is a batch of its own.
    """
    return [list(batch) for _, batch in itertools.groupby(effects, _batch_key)]


def _batch_key(effect: Effect) -> object:
    match effect:
        case RunOperation(operation=operation, timeout_ns=timeout_ns) if _is_address_operation(effect):
            return RunOperation, operation, timeout_ns
        case SendProbe():
            return SendProbe, effect.device, effect.source, effect.confirm, effect.neighbours, effect.attempts
        case AnnounceAddress(device):
            return AnnounceAddress, device
        case _:
            return object()  # equal to no other key, so never batched


def _is_address_operation(run: RunOperation) -> bool:
    return run.resource.agent == "address"
