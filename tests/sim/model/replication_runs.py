"""The searches and mutations of the DRBD model, and their report.

Of the `CONFIGURATIONS`, only the first fails over without an operator. The mutation of R8 overwrites acknowledged
writes, and the others serve stale data. `make test` runs the quick searches and all mutations.
"""

from __future__ import annotations

import time

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.policy.replication_rules import ReplicaInputs
from hbcore.model.replication import DiskState
from tests.sim.model.replication import Fault, Model, Node, Result, Setup
from tests.tools.digest import RAW_RESULTS, current_commit

REPORT = RAW_RESULTS / "model-drbd.txt"

FENCED, UNFENCED = Setup(), Setup(can_fence=False)
DEFAULT_POLICY = Setup(protected=(False, False))
MIXED = Setup(protected=(True, False))  # the group can move without a fault, so this covers both directions
CONFIGURATIONS = {
    "protected, with fencing": FENCED,
    "protected, without fencing": UNFENCED,
    "default policy": DEFAULT_POLICY,
    "only A protected": MIXED,
}


class ReplicationRun(Struct, frozen=True):
    """One search. `rule` names the safety rule that a mutation removes."""

    name: str
    setup: Setup
    faults: int
    rule: str = ""

    def search(self) -> Result:
        return Model(self.setup).search(self.faults)


def _limit(setup: Setup, *faults: Fault) -> Setup:
    return replace(setup, faults=frozenset(faults))


QUICK_RUNS = (
    *(ReplicationRun(name, setup, 2 if setup is FENCED else 1) for name, setup in CONFIGURATIONS.items()),
    ReplicationRun("late fence result", _limit(FENCED, Fault.HEARTBEATS, Fault.LINK, Fault.LATE_FENCE), 3),
    ReplicationRun("peer without a disk", _limit(replace(DEFAULT_POLICY, can_fence=False), Fault.POWER, Fault.DISK), 3),
)
FULL_RUNS = (
    *(ReplicationRun(name, setup, 3) for name, setup in CONFIGURATIONS.items()),
    *(
        ReplicationRun(f"{name}, late readings", replace(setup, late_readings=True), 2)
        for name, setup in CONFIGURATIONS.items()
    ),
)


def _take_silence_for_proof(inputs: ReplicaInputs, node: Node) -> ReplicaInputs:
    return replace(inputs, peer_off=not node.in_contact)


def _answer_without_asking(inputs: ReplicaInputs, node: Node) -> ReplicaInputs:
    return replace(inputs, peer_outdated=node.in_contact)


def _promote_outdated_disk(inputs: ReplicaInputs, node: Node) -> ReplicaInputs:
    return replace(inputs, confirmed=node.proof and inputs.replica.disk is DiskState.OUTDATED)


def _take_proof_for_current_data(inputs: ReplicaInputs, node: Node) -> ReplicaInputs:
    is_trusted = node.proof and inputs.replica.disk is DiskState.CONSISTENT
    return replace(inputs, replica=replace(inputs.replica, disk=DiskState.UP_TO_DATE)) if is_trusted else inputs


def _reuse_proof(inputs: ReplicaInputs, node: Node) -> ReplicaInputs:
    return replace(inputs, peer_off=node.proof)


def _ignore_peer_protection(inputs: ReplicaInputs, node: Node) -> ReplicaInputs:
    return replace(inputs, peer_protected=True)


# Each mutation is searched with only the faults that it needs, and within the bounds of one of FULL_RUNS.
_CUT, _POWER = _limit(UNFENCED, Fault.LINK), _limit(UNFENCED, Fault.POWER)
_CUT_AND_POWER = _limit(UNFENCED, Fault.LINK, Fault.POWER)
_PARTITION = _limit(FENCED, Fault.LINK, Fault.HEARTBEATS)
MUTATIONS = (
    ReplicationRun("asynchronous replication", replace(_CUT_AND_POWER, synchronous=False), 2, "R1"),
    ReplicationRun(
        "silence proves that the peer is off", replace(_PARTITION, distort=_take_silence_for_proof), 2, "R2"
    ),
    ReplicationRun("an old power-off proof is reused", replace(_PARTITION, distort=_reuse_proof), 2, "R2"),
    ReplicationRun("I/O is not suspended", replace(_CUT_AND_POWER, suspends=False), 2, "R3"),
    ReplicationRun("the handler does not wait for the peer", replace(_CUT, distort=_answer_without_asking), 1, "R3"),
    ReplicationRun(
        "`outdate` is not read back", replace(_CUT, late_readings=True, is_excluded=lambda _: True), 2, "R3"
    ),
    ReplicationRun(
        "the peer's protection is ignored",
        replace(_CUT_AND_POWER, protected=MIXED.protected, distort=_ignore_peer_protection),
        2,
        "R3",
    ),
    ReplicationRun(
        "an Outdated disk is promoted once the peer is off",
        replace(_CUT_AND_POWER, distort=_promote_outdated_disk),
        2,
        "R4",
    ),
    ReplicationRun("a disk is UpToDate after a boot", replace(_POWER, verifies_after_boot=False), 2, "R5"),
    ReplicationRun(
        "an unverified disk excludes its peer", replace(_POWER, distort=_take_proof_for_current_data), 2, "R6"
    ),
    ReplicationRun("an exit code counts after a reconnection", replace(_CUT, ignores_late_answers=False), 2, "R7"),
    ReplicationRun(
        "a split brain is resolved automatically",
        replace(_CUT_AND_POWER, faults=frozenset({Fault.LINK, Fault.CONFIRMATION}), keeps_split_brain=False),
        3,
        "R8",
    ),
)


def count_outages(setup: Setup, result: Result) -> tuple[int, int]:
    """Return how many of the visited states are in sync, and how many dead ends a power loss in them can lead to."""
    model = Model(setup)
    in_sync = list(filter(model.is_in_sync, result.states))
    return len(in_sync), len(model.find_outages(in_sync))


def write_report() -> bool:
    """Run all searches and mutations, and write the report. Return True if every result is as expected."""
    searches, mutations, passed = [], [], True
    for run in FULL_RUNS:
        started = time.process_time()
        result = run.search()
        outcome = f"{result.violation}: {'; '.join(result.path)}" if result.violation else "none"
        failover = "needs an operator"
        if run.setup.can_fence and all(run.setup.protected):
            in_sync, outages = count_outages(run.setup, result)
            failover = f"{outages} dead ends" if outages else f"automatic from all {in_sync} states in sync"
            passed &= not outages
        passed &= not result.violation
        seconds = time.process_time() - started
        searches.append(
            f"| {run.name} | {run.faults} | {len(result.states):,} | {seconds:.0f} | {outcome} | {failover} |"
        )
        print(searches[-1], flush=True)
    for run in MUTATIONS:
        result = run.search()
        passed &= bool(result.violation)
        mutations.append(f"| {run.rule} | {run.name} | {result.violation or 'NONE'} |")
        print(mutations[-1], "; ".join(result.path), flush=True)
    lines = [
        f"Commit: {current_commit()}",
        "",
        "| configuration | faults | states | seconds | violation | failover after a power loss |",
        "|---|---|---|---|---|---|",
        *searches,
        "",
        "| rule | mutation | result |",
        "|---|---|---|",
        *mutations,
    ]
    REPORT.parent.mkdir(parents=True, exist_ok=True)
    REPORT.write_text("\n".join(lines) + "\n")
    print(f"wrote {REPORT}")
    return passed
