"""The engine's handling of DRBD replicas, on the simulator's DRBD. Its invariants report any lost write."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.replicas import Replica
from hbcore.engine.operator.repetition import find_repetition
from hbcore.engine.policy import ownership_transfer, replication
from hbcore.engine.policy.replication_rules import select_promotion_mode
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import SECOND, AllFail, CheckDef, CheckKind, FenceDevice, StaleData, Timing
from hbcore.model.effects import OutdateReplica, RunOperation
from hbcore.model.events import ExclusionRequested, OperationOutcome, OutdateFinished, ReplicaChanged
from hbcore.model.override import OutdateOverride
from hbcore.model.replication import DiskState, ExclusionResult, PromotionMode, ReplicaState
from tests.support.engine.replicated import GROUP, VOLUME, ReplicatedSim, boot_replicated, replicated_config
from tests.support.sim.cluster.daemon import AgentBehavior

slow = pytest.mark.slow
# The first tier runs each test with two nodes. The rules are the same with a witness, but ownership is not.
with_and_without_witness = pytest.mark.parametrize("witness", [False, pytest.param(True, marks=slow)])
SETTLE_S = 12  # longer than the grace period, and than a fence or takeover after it


def plan(sim: ReplicatedSim, number: int, command: Command) -> CommandPlan:
    engine = sim.node(number).engine
    assert engine is not None
    return engine.plan(sim.node(number).now, command)


def confirm_off(sim: ReplicatedSim, number: int, node: str) -> None:
    """Confirm on a node that another one is off, as soon as that is accepted."""
    sim.until(lambda: sim.node(number).run_command("fence", node) == "")


def assert_never_promoted(sim: ReplicatedSim, number: int, blocker: str) -> None:
    sim.run(SETTLE_S)
    assert replication.find_local_blocker(sim.state(number), sim.group(number), sim.node(number).now) == blocker
    assert replication.authorize_promotion(sim.state(number), VOLUME, sim.node(number).now) is None
    assert not sim.drbd(number).primary
    assert not {"group-started", "start-failed", "start-replica-refused"} & set(sim.codes(number))


# -- Eligibility -------------------------------------------------------------------------------------------------------


@pytest.mark.rule("R4")
@with_and_without_witness
def test_outdated_replica_is_not_promoted_by_a_confirmation_or_a_command(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    sim.outdate_node2()
    sim.lose(1)
    sim.run(SETTLE_S)
    assert "fencing" not in sim.codes(2)
    confirm_off(sim, 2, "node1")
    for verb in ("takeover", "group-start", "cleanup"):
        sim.node(2).run_command(verb, group=GROUP)
    sim.node(2).run_command("group-move", "node2", GROUP)
    assert_never_promoted(sim, 2, Blocker.REPLICA_STALE)


@pytest.mark.rule("R5")
@with_and_without_witness
def test_replica_that_boots_alone_is_unverified(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    sim.lose(2)
    sim.lose(1)
    sim.boot(2)
    confirm_off(sim, 2, "node1")
    assert_never_promoted(sim, 2, Blocker.REPLICA_UNVERIFIED)


@slow
def test_forced_quorum_does_not_promote_an_outdated_replica() -> None:
    sim = boot_replicated(replicated_config(witness=True, fencing=False))
    sim.outdate_node2()
    sim.lose(1)
    sim.node(3).power_off()
    for node in ("node1", "node3"):
        confirm_off(sim, 2, node)
    sim.until(lambda: sim.node(2).run_command("force-quorum") == "")
    assert_never_promoted(sim, 2, Blocker.REPLICA_STALE)


@slow
@pytest.mark.parametrize("witness", [False, True])
@pytest.mark.parametrize("all_fail", AllFail)
def test_failing_check_does_not_move_the_group_to_an_outdated_replica(all_fail: AllFail, witness: bool) -> None:
    checks = (CheckDef("db", CheckKind.TCP, "localhost:3306"),)
    sim = boot_replicated(replicated_config(witness=witness, checks=checks, all_fail=all_fail))
    sim.outdate_node2()
    sim.node(1).failing_checks.add("db")
    assert_never_promoted(sim, 2, Blocker.REPLICA_STALE)
    assert sim.writers() == ([1] if all_fail is AllFail.KEEP else [])


@slow
@pytest.mark.parametrize("witness", [False, True])
def test_outdated_replica_is_no_last_resort_after_failed_starts(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    sim.outdate_node2()
    sim.node(1).agents[GROUP, "mysqld"] = AgentBehavior(failing=frozenset({"start"}))
    sim.node(1).kill_services()
    sim.until(lambda: sim.codes(1).count("start-failed") >= 2, 700)
    assert_never_promoted(sim, 2, Blocker.REPLICA_STALE)


@with_and_without_witness
def test_running_primary_is_not_stopped_when_its_state_becomes_unknown(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    for state in (ReplicaState(), ReplicaState(DiskState.DISKLESS, primary=True), ReplicaState(split_brain=True)):
        sim.node(1).send_event(ReplicaChanged(VOLUME, state))
        sim.run(2)
    assert sim.writers() == [1] and not {"moving", "group-stopped"} & set(sim.codes(1))


@with_and_without_witness
def test_moves_are_refused_on_both_nodes_until_the_replica_has_resynced(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    sim.outdate_node2()
    moves = (Command(CommandVerb.STANDBY, "node1"), Command(CommandVerb.MOVE, "node2", GROUP))
    for number, command in [
        *((number, move) for number in range(1, 3 + witness) for move in moves),
        (2, Command(CommandVerb.TAKEOVER)),
    ]:
        assert plan(sim, number, command).refused, (number, command)
    sim.world.network.heal()
    sim.until(lambda: sim.drbd(2).disk is DiskState.INCONSISTENT)
    assert plan(sim, 1, moves[0]).refused
    assert "group-stopped" not in sim.codes(1)
    sim.until(lambda: sim.node(1).run_command("standby", "node1") == "")
    sim.until(lambda: sim.writers() == [2])


def test_primary_refuses_a_move_before_the_replica_notices_the_broken_connection() -> None:
    sim = boot_replicated(replicated_config(), protected=False)
    sim.world.network.cut_replication()
    sim.drbd(1).disconnect()
    sim.until(lambda: not sim.group(1).replicas[0].state.connected)
    assert sim.drbd(2).connected
    refusal = plan(sim, 1, Command(CommandVerb.STANDBY, "node1"))
    assert dict(refusal.refused_args)["reason"] == Blocker.PEER_REPLICA_NOT_IN_SYNC


@slow
@pytest.mark.parametrize("witness", [False, True])
@pytest.mark.parametrize("pinned", [False, True])
def test_failback_waits_for_the_resync(pinned: bool, witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness, failback=True))
    for target in (2, 1) if pinned else ():
        assert sim.node(1).run_command("group-move", f"node{target}", GROUP) == ""
        sim.run(5)
        assert sim.writers() == [target]
    sim.world.log.clear()
    sim.lose(1)
    sim.until(lambda: sim.writers() == [2])
    sim.world.network.cut_replication()
    sim.boot(1)
    sim.run(40)
    assert sim.writers() == [2] and "group-stopped" not in sim.codes(2)
    sim.world.network.heal()
    sim.until(lambda: sim.writers() == [1])


@with_and_without_witness
def test_group_returns_to_the_standby_node_if_replication_breaks_during_the_move(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    sim.node(1).agents[GROUP, "mysqld"] = AgentBehavior(stop_ns=4 * SECOND)
    assert sim.node(1).run_command("standby", "node1") == ""
    sim.until(lambda: sim.group(1).phase is GroupPhase.STOPPING)
    sim.cut_replication()
    sim.until(lambda: "group-started" in sim.codes(1))
    assert sim.writers() == [1]
    sim.world.network.heal()
    sim.until(lambda: sim.writers() == [2])


@pytest.mark.rule("R5")
def test_disk_that_was_upgraded_by_a_peer_without_a_disk_stays_unverified() -> None:
    replica = Replica(VOLUME)
    for state in (
        ReplicaState(DiskState.OUTDATED),
        ReplicaState(DiskState.UP_TO_DATE, DiskState.DISKLESS, connected=True),
        ReplicaState(DiskState.UP_TO_DATE),
    ):
        replica.record_state(state, 0, SECOND)
        assert replica.state.disk is not DiskState.UP_TO_DATE
    replica.record_state(ReplicaState(DiskState.UP_TO_DATE, DiskState.UP_TO_DATE, connected=True), 0, SECOND)
    assert replica.state.disk is DiskState.UP_TO_DATE


@pytest.mark.rule("R5")
def test_failed_reading_does_not_verify_a_disk() -> None:
    replica = Replica(VOLUME)
    upgraded = ReplicaState(DiskState.UP_TO_DATE, DiskState.DISKLESS, connected=True)
    for state in (ReplicaState(DiskState.OUTDATED), upgraded, ReplicaState(), ReplicaState(DiskState.UP_TO_DATE)):
        replica.record_state(state, 0, SECOND)
    assert replica.unverified and replica.state.disk is DiskState.CONSISTENT


def test_unverified_disk_is_outdated_when_the_connection_ends() -> None:
    sim = boot_replicated(replicated_config())
    sim.lose(1)
    sim.until(lambda: not sim.group(2).replicas[0].state.connected)
    upgraded = ReplicaState(DiskState.UP_TO_DATE, DiskState.DISKLESS, connected=True)
    for state in (ReplicaState(DiskState.OUTDATED), upgraded, sim.drbd(2).state):
        sim.node(2).send_event(ReplicaChanged(VOLUME, state))
    sim.until(lambda: sim.drbd(2).disk is DiskState.OUTDATED, 1)


@pytest.mark.rule("R5")
@pytest.mark.parametrize("resumed", [True, False], ids=["reload", "restart"])
def test_disk_stays_unverified_if_the_connection_ends_while_hbcored_is_down(resumed: bool) -> None:
    sim = boot_replicated(replicated_config())
    sim.lose(1)
    sim.until(lambda: not sim.group(2).replicas[0].state.connected)
    upgraded = ReplicaState(DiskState.UP_TO_DATE, DiskState.DISKLESS, connected=True)
    for state in (ReplicaState(DiskState.OUTDATED), upgraded):
        sim.node(2).send_event(ReplicaChanged(VOLUME, state))
    successor = Engine(sim.node(2).config, "node2", sim.state(2).to_stored(), SECOND, resumed=resumed)
    effects = successor.step(SECOND, ReplicaChanged(VOLUME, ReplicaState(DiskState.UP_TO_DATE)))
    ((_, replica),) = replication.iter_replicas(successor.state)
    assert replica.state.disk is DiskState.CONSISTENT
    assert any(isinstance(effect, OutdateReplica) for effect in effects)


@pytest.mark.parametrize("saw_the_loss", [True, False])
def test_restarted_survivor_takes_over_only_if_it_saw_a_protected_peer_disconnect(saw_the_loss: bool) -> None:
    sim = boot_replicated(replicated_config())
    if not saw_the_loss:
        sim.node(2).kill_hbcored()
    sim.lose(1)
    sim.run(1)
    sim.node(2).kill_hbcored()
    sim.node(2).start_hbcored()
    sim.run(20)
    assert sim.writers() == []
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.run(5)
    assert sim.writers() == ([2] if saw_the_loss else [])


def test_only_copy_is_not_outdated_because_a_primary_without_a_disk_runs_the_group() -> None:
    sim = boot_replicated(replicated_config())
    sim.drbd(1).disk = DiskState.DISKLESS
    sim.run(1)
    sim.cut_replication()
    sim.run(4)
    assert sim.drbd(2).disk is DiskState.UP_TO_DATE and not sim.blocker(2)


def test_monitor_that_cannot_read_the_role_does_not_restart_the_group(monkeypatch: pytest.MonkeyPatch) -> None:
    sim, monitors = boot_replicated(replicated_config()), []
    driver = sim.node(1).daemon.drbd  # type: ignore[union-attr]

    def fail(run: RunOperation, replica: object) -> None:
        monitors.append(run)
        driver._finish(run, OperationOutcome.UNKNOWN)

    monkeypatch.setattr(driver, "_read_status", fail)
    sim.until(lambda: len(monitors) == 2)
    sim.run(1)
    assert sim.writers() == [1] and not any(entry.failures for entry in sim.group(1).lifecycle.resources)


# -- Outdating the peer ------------------------------------------------------------------------------------------------


def get_outdate(sim: ReplicatedSim, node: int) -> OutdateOverride:
    override = sim.state(node).overrides.get(OutdateOverride, VOLUME)
    assert override is not None
    return override


def is_asked(sim: ReplicatedSim, node: int) -> bool:
    """True if the node has a request to outdate a replica that has not been answered."""
    override = sim.state(node).overrides.get(OutdateOverride, VOLUME)
    return override is not None and not override.done


@pytest.mark.rule("R3")
@with_and_without_witness
def test_writes_resume_only_after_the_peer_has_read_back_that_it_is_outdated(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    sim.world.network.cut_replication()
    sim.drbd(1).disconnect()
    sim.until(lambda: is_asked(sim, 2))
    token = sim.drbd(1).handlers[0].token
    sim.node(2).send_event(OutdateFinished(VOLUME, token, sim.drbd(2).state))  # it had no effect
    sim.node(2).send_event(OutdateFinished(VOLUME, "ff" + token, ReplicaState(DiskState.OUTDATED)))
    assert is_asked(sim, 2) and get_outdate(sim, 2).token == token
    sim.node(2).send_event(ReplicaChanged(VOLUME, sim.drbd(2).state))
    sim.until(sim.writers)
    assert sim.drbd(2).disk is DiskState.OUTDATED
    assert get_outdate(sim, 1).done and get_outdate(sim, 1).token == token
    assert sim.codes(1).count("replica-peer-outdated") == 1 and "fencing-replica" not in sim.codes(1)


@pytest.mark.rule("R7")
def test_answer_to_an_earlier_call_does_not_count() -> None:
    sim = boot_replicated(replicated_config(fencing=False))
    sim.outdate_node2()
    sim.world.network.heal()
    sim.until(lambda: sim.group(1).replicas[0].state.is_peer_in_sync)
    assert get_outdate(sim, 1).done
    sim.lose(2)
    sim.run(3)
    assert sim.writers() == [] and sim.group(1).replicas[0].is_handler_waiting


def test_request_is_void_once_its_author_is_lost() -> None:
    sim = boot_replicated(replicated_config())
    sim.world.network.cut_replication()
    sim.drbd(1).disconnect()
    sim.until(lambda: is_asked(sim, 2))
    sim.node(1).power_off()
    sim.until(lambda: sim.writers() == [2])
    assert "replica-outdated" not in sim.codes(2)


def test_outdating_is_logged_once_if_the_peer_asks_after_the_replica_has_outdated_itself() -> None:
    sim = boot_replicated(replicated_config())
    sim.world.network.cut_replication()
    sim.drbd(2).disconnect()
    sim.until(lambda: sim.drbd(2).disk is DiskState.OUTDATED)
    sim.run(20)
    assert "replica-peer-outdated" in sim.codes(1) and sim.codes(2).count("replica-outdated") == 1


def test_replica_outdates_itself_if_its_peer_has_no_handler() -> None:
    sim = boot_replicated(replicated_config(), protected=False)
    sim.cut_replication()
    sim.until(lambda: sim.drbd(2).disk is DiskState.OUTDATED, 5)


@with_and_without_witness
def test_replica_that_notices_a_power_loss_before_the_deadtime_does_not_outdate_itself(witness: bool) -> None:
    timing = Timing(SECOND, 5 * SECOND, 10 * SECOND, 20 * SECOND, 10 * SECOND)
    sim = boot_replicated(replace(replicated_config(witness=witness), timing=timing))
    sim.run(5)
    sim.lose(1)
    sim.until(lambda: sim.writers() == [2])
    assert sim.codes(2).count("fenced") == 1


# -- Fencing the peer --------------------------------------------------------------------------------------------------


@pytest.mark.rule("R2")
@with_and_without_witness
def test_lost_replica_is_fenced_without_a_restart_of_the_hanging_database(witness: bool) -> None:
    config = replicated_config(witness=witness)
    resources = tuple(
        replace(one, policy=replace(one.policy, monitor_ns=SECOND, status_ns=SECOND))
        for one in config.groups[0].resources
    )
    sim = boot_replicated(replace(config, groups=(replace(config.groups[0], resources=resources),)))
    sim.lose(2)
    sim.until(sim.writers)
    assert "fenced" in sim.codes(1) + (sim.codes(3) if witness else [])
    sim.run(3)
    assert "replica-peer-off" in sim.codes(1)
    assert not {"resource-failed", "group-stopped", "group-started"} & set(sim.codes(1))


@slow
@pytest.mark.parametrize("witness", [False, True])
def test_replica_whose_daemon_has_left_is_fenced_when_replication_breaks(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    sim.node(2).request_shutdown()
    sim.run(5)
    sim.cut_replication()
    sim.until(sim.writers, 10)
    assert "fenced" in sim.codes(1)


@slow
@pytest.mark.parametrize("is_off", [False, True])
def test_replica_that_was_never_heard_is_only_queried(is_off: bool) -> None:
    sim = boot_replicated(replicated_config())
    sim.node(2).kill_hbcored()
    sim.node(1).kill_hbcored()
    sim.node(1).start_hbcored()
    sim.run(SETTLE_S)
    if is_off:
        sim.lose(2)
    sim.cut_replication()
    sim.run(80)
    assert (sim.node(2).powered, sim.writers()) == ((False, [1]) if is_off else (True, []))


@pytest.mark.rule("R2")
@with_and_without_witness
def test_replica_that_has_reconnected_since_it_was_fenced_is_fenced_again(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    sim.cut_heartbeats(2)
    sim.lose(2)
    sim.until(sim.writers)
    sim.boot(2)
    sim.until(lambda: sim.group(1).replicas[0].state.is_peer_in_sync)
    sim.cut_replication()
    sim.until(sim.writers)
    assert sim.codes(1).count("fenced") == 2


@pytest.mark.rule("R2")
def test_fence_proves_nothing_if_drbd_connects_before_its_result_arrives() -> None:
    sim = boot_replicated(replicated_config())
    sim.lose(2)
    sim.until(lambda: sim.state(1).is_being_fenced("node2"))
    for state in (ReplicaState(DiskState.UP_TO_DATE, DiskState.UP_TO_DATE, True, connected=True), sim.drbd(1).state):
        sim.node(1).queue_event(ReplicaChanged(VOLUME, state))
    sim.until(sim.writers)
    assert sim.codes(1).count("fenced") == 2


def time_out_promotion(fence_delay_s: int) -> ReplicatedSim:
    """Return a pair whose survivor has lost the proof of its takeover, and has given up waiting for another one."""
    config = replicated_config()
    (group,) = config.groups
    resources = tuple(replace(one, policy=replace(one.policy, start_ns=2 * SECOND)) for one in group.resources)
    timing = replace(config.timing, fence_delay_ns=fence_delay_s * SECOND)
    sim = boot_replicated(replace(config, groups=(replace(group, resources=resources),), timing=timing))
    sim.lose(1)
    sim.until(lambda: "taken-over" in sim.codes(2))
    sim.node(2).kill_daemon()
    sim.until(lambda: "start-failed" in sim.codes(2))
    sim.world.log.clear()
    return sim


@pytest.mark.parametrize("fence_delay_s", [5, 10, pytest.param(30, marks=slow)])
def test_peer_is_fenced_once_for_the_next_start_if_a_promotion_times_out_before_the_turn(fence_delay_s: int) -> None:
    sim = time_out_promotion(fence_delay_s)
    sim.until(lambda: "fenced" in sim.codes(2), 4 * fence_delay_s)
    sim.world.log.clear()
    sim.until(lambda: sim.writers() == [2], 90)
    assert not {"fenced", "start-failed"} & set(sim.codes(2))


def test_peer_is_not_fenced_for_a_failed_promotion_once_the_group_is_stopped() -> None:
    sim = time_out_promotion(5)
    assert sim.node(2).run_command("group-stop", group=GROUP) == ""
    sim.run(25)
    assert "fenced" not in sim.codes(2)


@slow
@pytest.mark.parametrize("witness", [False, True])
def test_storage_fence_does_not_prove_that_the_replica_is_off(witness: bool) -> None:
    config = replicated_config(witness=witness)
    sim = boot_replicated(replace(config, fencing=tuple(FenceDevice(node, "fence_scsi") for node in config.nodes)))
    sim.lose(2)
    sim.run(4)
    assert sim.node(1).run_command("fence", "node2", device=True) == ""
    sim.run(2 * SETTLE_S)
    assert sim.codes(1).count("fenced") == 1 and sim.writers() == []
    confirm_off(sim, 1, "node2")
    sim.until(sim.writers, 10)


@slow
@pytest.mark.parametrize("witness", [False, True])
def test_handler_is_answered_but_nobody_is_fenced_during_maintenance(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    assert sim.node(1).run_command("maintenance-on", group=GROUP) == ""
    sim.run(2)
    sim.outdate_node2()
    sim.world.network.heal()
    sim.until(lambda: sim.group(1).replicas[0].state.is_peer_in_sync)
    sim.lose(2)
    sim.run(2 * SETTLE_S)
    assert sim.writers() == [] and "fenced" not in sim.codes(1)
    confirm_off(sim, 1, "node2")
    sim.until(sim.writers, 10)


@with_and_without_witness
def test_confirmation_must_be_repeated_after_drbd_has_reconnected(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness, fencing=False))
    command = Command(CommandVerb.FENCE, "node2")
    sim.cut_heartbeats(2)
    for _ in range(2):
        sim.until(lambda: sim.group(1).replicas[0].state.is_peer_in_sync)
        sim.lose(2)
        sim.run(6)
        assert sim.writers() == []
        assert find_repetition(sim.state(1), plan(sim, 1, command), sim.node(1).now) is None
        confirm_off(sim, 1, "node2")
        sim.until(sim.writers, 10)
        sim.run(1)
        assert find_repetition(sim.state(1), plan(sim, 1, command), sim.node(1).now) is not None
        sim.boot(2)


@slow
@pytest.mark.parametrize("witness", [False, True])
def test_takeover_without_a_fence_device_waits_for_a_confirmation(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness, fencing=False))
    sim.lose(1)
    assert_never_promoted(sim, 2, Blocker.REPLICA_PEER_UNFENCED)
    confirm_off(sim, 2, "node1")
    sim.until(lambda: sim.writers() == [2], 15)


# -- Shutdown ----------------------------------------------------------------------------------------------------------


@with_and_without_witness
def test_shutdown_waits_until_the_peer_has_started_the_group(witness: bool) -> None:
    """The peer may revert a promotion if DRBD has disconnected by the time that it reads the result."""
    sim = boot_replicated(replicated_config(witness=witness))
    for service in sim.volume.users:
        sim.node(2).agents[service] = AgentBehavior(start_ns=2 * SECOND)
    sim.node(1).request_shutdown()
    sim.until(lambda: sim.node(1).clean_exit, 10)
    assert sim.writers() == [2]


def test_shutdown_hands_over_to_a_peer_whose_own_release_was_never_accepted() -> None:
    """A release remains unaccepted if it arrives just after the rebooted owner has confirmed its stored ownership."""
    sim = boot_replicated(replicated_config())
    ownership_transfer.release_ownership(sim.state(2), sim.group(2), sim.node(2).now)
    sim.run(5)
    assert sim.group(2).ownership.released and sim.writers() == [1]
    sim.node(1).request_shutdown()
    sim.until(lambda: sim.node(1).clean_exit, 10)
    assert sim.drbd(2).primary


@slow
def test_shutdown_does_not_wait_long_for_a_promotion_that_hangs() -> None:
    sim = boot_replicated(replicated_config())
    sim.node(2).agents[GROUP, f"drbddisk::{VOLUME}"] = AgentBehavior(hanging=frozenset({"start"}))
    sim.node(1).request_shutdown()
    sim.until(lambda: sim.node(1).clean_exit, replication.HANDOVER_WAIT_NS / SECOND + 3)


# -- Accepting stale data ----------------------------------------------------------------------------------------------


@with_and_without_witness
def test_default_policy_needs_a_confirmed_promotion_after_a_power_loss(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness), protected=False)
    assert sim.node(2).run_command("drbd-promote", group=GROUP) == "promote-not-needed"
    sim.lose(1)
    assert_never_promoted(sim, 2, Blocker.REPLICA_UNCONFIRMED)
    assert sim.node(2).run_command("drbd-promote", group=GROUP) == ""
    sim.until(lambda: sim.writers() == [2])
    assert "fenced" in sim.codes(2) and not sim.group(2).replicas[0].confirmed_until_ns


def test_promotion_in_a_pair_without_fencing_says_that_it_needs_a_confirmation() -> None:
    sim = boot_replicated(replicated_config(fencing=False), protected=False)
    sim.lose(1)
    sim.until(lambda: sim.blocker(2) == Blocker.REPLICA_UNCONFIRMED)
    sim.run(SETTLE_S)
    preview = plan(sim, 2, Command(CommandVerb.DRBD_PROMOTE, group=GROUP))
    assert "promote-awaits-confirmation" in dict(preview.warnings) and not preview.expected
    assert sim.node(2).run_command("drbd-promote", group=GROUP) == ""
    sim.run(SETTLE_S)
    assert sim.writers() == []
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.until(lambda: sim.writers() == [2])


@slow
@pytest.mark.parametrize("witness", [False, True])
def test_outdated_replica_is_promoted_on_command_only_while_the_current_one_is_down(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    sim.outdate_node2()
    assert sim.node(2).run_command("drbd-promote", group=GROUP) == "promote-peer-current"
    sim.lose(1)
    sim.run(SETTLE_S)
    preview = plan(sim, 2, Command(CommandVerb.DRBD_PROMOTE, group=GROUP))
    assert "promote-loses-writes" in dict(preview.warnings) and preview.steps[0].code == "plan-fence-first"
    assert sim.node(2).run_command("drbd-promote", group=GROUP) == ""
    sim.until(lambda: sim.writers() == [2])


def test_permission_to_promote_expires_and_never_applies_to_an_inconsistent_disk() -> None:
    sim = boot_replicated(replicated_config())
    sim.outdate_node2()
    sim.lose(1)
    sim.world.fence_devices_fail = True
    sim.until(lambda: sim.node(2).run_command("drbd-promote", group=GROUP) == "")
    state, group, now_ns = sim.state(2), sim.group(2), sim.node(2).now
    inputs = replication.collect_inputs(state, group, group.replicas[0], now_ns)
    assert select_promotion_mode(inputs) is PromotionMode.FORCE
    assert (
        replication.find_local_blocker(state, group, now_ns + replication.CONFIRMATION_TTL_NS) == Blocker.REPLICA_STALE
    )
    sim.node(2).send_event(ReplicaChanged(VOLUME, ReplicaState(DiskState.INCONSISTENT)))
    assert sim.blocker(2) == Blocker.REPLICA_UNUSABLE
    assert sim.node(2).run_command("drbd-promote", group=GROUP) == "cannot-move"


@pytest.mark.parametrize(
    ("witness", "protected"),
    [(False, False), pytest.param(True, False, marks=slow), pytest.param(False, True, marks=slow)],
)
def test_allowing_stale_data_makes_the_takeover_automatic(witness: bool, protected: bool) -> None:
    config = replicated_config(witness=witness, fencing=witness, stale_data=StaleData.ALLOW, accepts_unfenced_disk=True)
    sim = boot_replicated(config, protected=protected)
    sim.lose(1)
    sim.until(lambda: sim.writers() == [2])


@slow
def test_allowing_stale_data_does_not_promote_an_outdated_replica() -> None:
    sim = boot_replicated(replicated_config(stale_data=StaleData.ALLOW))
    sim.outdate_node2()
    sim.lose(1)
    assert_never_promoted(sim, 2, Blocker.REPLICA_STALE)


def test_manual_promotion_beside_a_primary_fails_instead_of_suspending_io_forever() -> None:
    sim = boot_replicated(replicated_config())
    assert sim.node(1).run_command("maintenance-on", group=GROUP) == ""
    sim.until(lambda: sim.group(1).frozen and sim.group(2).frozen)
    sim.world.network.cut_replication()
    sim.drbd(2).disconnect()
    sim.node(2).send_event(ReplicaChanged(VOLUME, sim.drbd(2).state))
    sim.drbd(2).promoting = True  # this blocks `drbdadm outdate`
    sim.node(2).send_event(ExclusionRequested(VOLUME, "a1"))
    request = sim.group(2).replicas[0].request
    assert request is not None
    sim.until(lambda: request.result, 10)
    assert request.result is ExclusionResult.REFUSED
