"""The process that carries out one node's part in a roll. It watches the nodes in order, and acts only in its own turn.

Invariants:

- A turn begins only after every earlier node has signaled "done", which is final, and while every node has a worker for
  the same roll and attempt. A node has one record and one worker, so no turns overlap in rolls that share a node.
- Only the reboot that the worker has requested continues a roll. After any other interruption, the worker stops.

It imports everything when it starts, because the command may upgrade hbtui itself.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Collection
from typing import Any

from msgspec.structs import replace

from hbcore import set_process_name
from hbcore.admin.load_config import load_valid_config
from hbcore.admin.roll import host, planning, readiness, signals, storage, user_command
from hbcore.admin.roll.cluster import LocalCluster, build_pin, get_earlier_pin, list_origins, list_returns
from hbcore.api.action_commands import format_action
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.roll import RollRecord, TurnState
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus, RollStep
from hbcore.messages.time_format import format_duration
from hbcore.pacemaker import patches
from hbcore.paths import get_config_dir

POLL_INTERVAL_S = 1.0
GRACE_S = 30.0  # a node that has just come online needs some heartbeats and checks before it is eligible
NOTICE_S = 3.0  # a shorter wait is not reported
RESTORE_TIMEOUT_S = 120.0  # after an unexpected boot, the node must first rejoin
REBOOT_NOTICE_S = 2.5  # lets the other nodes and the clients read the last output and the reason for the silence


class RollStoppedError(Exception):
    """The roll must not go on. Unlike a `ControlError`, this is never waited out."""

    def __init__(self, code: str, **args: object) -> None:
        super().__init__(code)
        self.message = make_message(code, **args)


class RollWorker:
    """One attempt of a roll on this node."""

    def __init__(self, record: RollRecord) -> None:
        self.record = record
        self.node = record.node
        self.options = record.plan.options
        self.order = record.plan.order
        self.turn = record.plan.turns[self.order.index(record.node)]
        self.cluster = LocalCluster(record.reason, self._report_wait)
        # The others have given up on this node, and an operator may since have stopped its groups on purpose.
        is_returning = record.has_begun and record.step == "rebooting"
        self._is_late = is_returning and time.time() - record.step_at > self.options.timeout
        self._detection_s = 0.0  # for this long after the command, a passing check says nothing about it

    async def run(self, *, has_booted: bool) -> None:
        """Follow the roll to its end, or record why it has stopped."""
        try:
            self._begin(has_booted=has_booted)
            await signals.publish(self.record)
            for index in range(self.record.turns_done, len(self.order)):
                await (self._take_turn() if self.order[index] == self.node else self._watch(self.order[index]))
                self._save(turns_done=index + 1, watched_step="waiting")
        except (RollStoppedError, ControlError) as error:
            await self._stop(error.message)
        except OSError as error:
            await self._stop(ControlError.from_os_error(error).message)
        finally:
            await self.cluster.close()

    def _begin(self, *, has_booted: bool) -> None:
        if has_booted and self.record.step == "rebooting":
            self._update_state(has_rebooted=True)
            self._save(step="joining", step_at=time.time())
            host.start_cluster_manager(is_pacemaker=self.record.is_pacemaker)
        elif self.record.has_begun and self.record.step != "done":
            raise RollStoppedError("roll-interrupted", node=self.node)
        self._save(has_begun=True)

    # -- The record ----------------------------------------------------------------------------------------------------

    @property
    def state(self) -> TurnState:
        return self.record.state or TurnState()

    @property
    def down(self) -> Collection[str]:
        """The groups that are down because this turn has stopped them."""
        return (*self.state.stopped, *self.turn.dependents) if self.state.stopped else ()

    def _save(self, **changes: Any) -> None:
        with storage.lock():  # a request may have abandoned the roll meanwhile
            self.record = replace(storage.read_record() or self.record, **changes)
            storage.write_record(self.record)

    def _update_state(self, **changes: Any) -> None:
        self._save(state=replace(self.state, **changes))

    def _check_abandoned(self) -> None:
        if (storage.read_record() or self.record).is_abandoned:
            raise RollStoppedError("roll-abandoned")

    async def _enter(self, step: RollStep) -> None:
        self._check_abandoned()
        self._save(step=step, step_at=time.time(), obstacle=None)
        storage.append_log(make_message(f"roll-step-{step}", node=self.node))
        await signals.publish(self.record)

    async def _stop(self, failure: Message) -> None:
        """Record the failure. A group that cannot run elsewhere does not stay down until an operator has time."""
        if self.record.step not in ("waiting", "done"):
            storage.append_log(failure)
        self._save(failure=failure, obstacle=None)
        await signals.publish(self.record)
        deadline = time.monotonic() + RESTORE_TIMEOUT_S
        while self.state.stopped and not self._is_late:
            try:
                await self._pin_moved_groups()
                await self._end_standby()
                await self._start_manual_groups()
            except ControlError as error:
                if error.code == "roll-action-failed" or time.monotonic() > deadline:
                    storage.append_log(error.message)
                    return
                await asyncio.sleep(NOTICE_S)

    # -- Waiting -------------------------------------------------------------------------------------------------------

    async def _watch(self, node: str) -> None:
        """Wait until another node is done. Its command may take any time, but its absence may not."""
        distance = abs(self.order.index(self.node) - self.order.index(node))
        interval_s = POLL_INTERVAL_S * max(1, distance // 2)  # dozens of nodes must not keep that one busy
        seen_at = time.monotonic()
        while True:
            self._check_abandoned()
            if (signal := await signals.read_signal(self.record, node)) is not None:
                if signal.step == "done":
                    return
                if signal.is_stopped:
                    raise RollStoppedError("roll-peer-stopped", node=node)
                if signal.step != self.record.watched_step:
                    self._save(watched_step=signal.step)
                seen_at = time.monotonic()
            if time.monotonic() - seen_at > self.options.timeout:
                code = "roll-not-returned" if self.record.watched_step == "rebooting" else "roll-peer-silent"
                raise RollStoppedError(code, node=node, duration=format_duration(self.options.timeout))
            await asyncio.sleep(interval_s)

    async def _await(self, find_obstacle: Callable[[], Awaitable[Message | None]], *, is_patient: bool) -> None:
        """Wait until there is no obstacle. A `ControlError` counts as one, since the daemon may be starting.

        The limit is the roll's timeout, but without `is_patient` only for an obstacle that ends by itself. It does not
        apply while a replica catches up, which can take hours.
        """
        began = progress_at = excused_at = time.monotonic()
        previous = None
        while True:
            self._check_abandoned()
            try:
                obstacle = await find_obstacle()
            except ControlError as error:
                obstacle = error.message
            if obstacle is None:
                self._report_wait(None)
                return
            now = time.monotonic()
            if obstacle.code == readiness.RESYNCING and obstacle != previous:
                progress_at = now
            is_temporary = is_patient or obstacle.code in readiness.TEMPORARY_CODES
            if is_temporary:
                excused_at = now
            if now - excused_at > GRACE_S or (is_temporary and now - progress_at > self.options.timeout):
                raise RollStoppedError("roll-blocked", node=self.node, obstacle=obstacle.coded)
            if now - began > NOTICE_S:
                self._report_wait(obstacle)
            previous = obstacle
            await asyncio.sleep(POLL_INTERVAL_S)

    def _report_wait(self, obstacle: Message | None) -> None:
        earlier = self.record.obstacle
        if obstacle is not None and (earlier is None or obstacle.code != earlier.code):
            storage.append_log(make_message("roll-waiting", obstacle=obstacle.coded))
        if obstacle != earlier:
            self._save(obstacle=obstacle)

    async def _find_peer_obstacle(self) -> Message | None:
        """Return which node has no worker for this attempt. Raises RollStoppedError if one has stopped the roll."""
        obstacle = None
        for node in self.order:
            if node != self.node:
                signal = await signals.read_signal(self.record, node)
                if signal is None:
                    obstacle = obstacle or make_message("roll-peer-missing", node=node)
                elif signal.is_stopped:
                    raise RollStoppedError("roll-peer-stopped", node=node)
        return obstacle

    async def _require_ready(self) -> ClusterStatus:
        """Return the status. Raises ControlError unless all nodes take part, and all services and replicas are up."""
        status = await self.cluster.get_status()
        obstacle = readiness.find_cluster_obstacle(status, self.order, self.down) or await self._find_peer_obstacle()
        if obstacle is not None:
            raise ControlError.from_message(obstacle)
        return status

    # -- This node's turn ----------------------------------------------------------------------------------------------

    async def _take_turn(self) -> None:
        """Do what remains of the turn. After a failure, the node is evacuated again before any further work."""
        must_run = bool(self.options.run) and not self.state.has_run
        must_reboot = self.options.reboot and not self.state.has_rebooted
        if not self.options.reboot and not self.record.is_pacemaker:  # after a boot, every result is new
            config, _, _ = load_valid_config(get_config_dir(), "roll")
            self._detection_s = readiness.compute_detection_s(config, self.node)
        if must_run or must_reboot:
            await self._enter("checking")
            await self._await(self._find_turn_obstacle, is_patient=False)
            await self._enter("evacuating")
            await self._evacuate()
        if must_run:
            await self._await(self._find_work_obstacle, is_patient=False)
            await self._enter("running")
            await self._run_command()
        if must_reboot:
            await self._await(self._find_work_obstacle, is_patient=False)  # the command may have taken an hour
            await self._enter("rebooting")
            await self._reboot()
        if self.record.step != "done":
            await self._enter("joining")
            await self._await(self._find_join_obstacle, is_patient=True)
            await self._enter("returning")
            await self._return_groups()
            await self._enter("done")
        await self.cluster.close()

    async def _find_turn_obstacle(self) -> Message | None:
        status = await self._require_ready()
        if not self.state.stopped:  # otherwise their dependents are missing from the forecast
            turn = await planning.plan_turn(await self.cluster.get_client(), status, self.node, self.options)
            for name in sorted({*turn.manual, *turn.dependents} - {*self.turn.manual, *self.turn.dependents}):
                return make_message("roll-unplanned-stop", group=status.display_names[name])
        return None

    async def _evacuate(self) -> None:
        await self._prepare_changes()
        status = await self.cluster.get_status()
        if self.record.state is None:
            self._save(state=readiness.observe_node(status, self.node))
        local = [group for group in readiness.list_services(status) if group.node == self.node]
        for group in local:
            if target := self.options.place.get(group.name):
                await self._execute(planning.build_move(group, target))
        for group in local:
            if group.name in self.turn.manual:
                self._update_state(stopped=sorted({*self.state.stopped, group.name}))
                await self._execute(Action(verb="group-stop", group=group.name))
        await self._await(self._find_cluster_obstacle, is_patient=False)
        status = await self.cluster.get_status()
        standby = Action(verb="standby", node=self.node)
        plan = await self.cluster.plan(standby)
        planning.require_no_outage(plan.effects, status, self.node, self.down)
        origins = list_origins(plan, status)
        for group in status.groups:
            if group.name in origins and readiness.is_manual(group, status):  # the standby would change its home
                raise RollStoppedError("roll-unplanned-stop", group=group.display_name)
        self._update_state(origins=origins | self.state.origins, holds_standby=not self.state.was_standby)
        await self._execute(replace(standby, plan_digest=plan.digest))
        await self._await(self._find_cluster_obstacle, is_patient=False)
        if not self.state.standby_problems:
            self._update_state(standby_problems=readiness.list_problems(await self.cluster.get_status()))

    async def _find_cluster_obstacle(self) -> Message | None:
        return readiness.find_cluster_obstacle(await self.cluster.get_status(), self.order, self.down)

    async def _find_work_obstacle(self) -> Message | None:
        status = await self._require_ready()
        await planning.require_spare(await self.cluster.get_client(), status, self.node, self.down)
        return readiness.find_evacuation_obstacle(status, self.node)

    async def _run_command(self) -> None:
        await self.cluster.close()
        status = user_command.run(self.options.run)
        if status:
            code = "roll-command-failed" if status > 0 else "roll-command-killed"
            raise RollStoppedError(code, node=self.node, number=abs(status))
        self._update_state(has_run=True)

    async def _reboot(self) -> None:
        """Reboot. The shutdown ends this process, and the next one continues from the record."""
        await asyncio.sleep(REBOOT_NOTICE_S)
        await self._await(self._find_work_obstacle, is_patient=False)
        await self.cluster.close()
        host.reboot(self.node)
        await asyncio.sleep(self.options.timeout)
        raise RollStoppedError("roll-not-rebooted", node=self.node)

    async def _find_join_obstacle(self) -> Message | None:
        """A node that returns after the others have given up finds that they have stopped, and stays in standby."""
        status = await self._require_ready()
        if time.time() - self.record.step_at < self._detection_s:
            return make_message("roll-checks-pending", node=self.node)
        known = (*self.state.problems, *self.state.standby_problems, *readiness.list_standby_effects(status))
        return readiness.find_check_obstacle(status, self.node, self.state) or readiness.find_new_problem(status, known)

    async def _return_groups(self) -> None:
        await self._end_standby()
        await self._await(self._find_return_obstacle, is_patient=True)
        if self.state.pinned:
            await self._restore_pins()
            await self._await(self._find_return_obstacle, is_patient=True)
        if returns := list_returns(self.state.origins, status := await self.cluster.get_status()):
            groups = ", ".join(status.display_names[change.subject] for change in returns)
            storage.append_log(make_message("roll-returning-groups", groups=groups))
            await self._await(self._take_back, is_patient=False)
        await self._start_manual_groups()
        await self._await(self._find_final_obstacle, is_patient=True)

    async def _find_return_obstacle(self) -> Message | None:
        status = await self.cluster.get_status()
        obstacle = readiness.find_cluster_obstacle(status, self.order, self.down)
        return obstacle or readiness.find_instance_obstacle(status, self.node, self.state)

    async def _take_back(self) -> None:
        """Move the groups back. A refusal is waited out, but a move that has failed is not tried again."""
        try:
            if returns := list_returns(self.state.origins, await self.cluster.get_status()):
                await self.cluster.take_back(returns)
        except ControlError as error:
            if error.code == "roll-action-failed":
                raise RollStoppedError("roll-return-failed", node=self.node, reason=error) from None
            raise

    async def _find_final_obstacle(self) -> Message | None:
        status = await self.cluster.get_status()
        obstacle = readiness.find_cluster_obstacle(status, self.order)
        return obstacle or readiness.find_new_problem(status, self.state.problems)

    async def _prepare_changes(self) -> None:
        """Make sure that Pacemaker applies the next commands on all nodes, although one has just joined."""
        if self.record.is_pacemaker:
            await patches.align_versions()

    async def _pin_moved_groups(self) -> None:
        """Pin the groups that have left this node where they are, so that none fails back after a failed turn."""
        await self._prepare_changes()
        status = await self.cluster.get_status()
        for change in list_returns(self.state.origins, status):
            group = change.subject
            node = self.state.pinned.get(group, change.after.value)
            self._update_state(pinned={**self.state.pinned, group: node})
            earlier = get_earlier_pin(self.state.origins[group])
            await self.cluster.replace_pin(group, earlier, build_pin(group, node, status))

    async def _restore_pins(self) -> None:
        status = await self.cluster.get_status()
        for group, node in self.state.pinned.items():
            earlier = get_earlier_pin(self.state.origins[group])
            await self.cluster.replace_pin(group, build_pin(group, node, status), earlier)
        self._update_state(pinned={})

    async def _end_standby(self) -> None:
        await self._prepare_changes()
        if self.state.holds_standby:
            await self._execute(Action(verb="online", node=self.node))
            self._update_state(holds_standby=False)

    async def _start_manual_groups(self) -> None:
        for name in self.state.stopped:
            await self._execute(Action(verb="group-start", group=name))
            self._update_state(stopped=[other for other in self.state.stopped if other != name])

    async def _execute(self, action: Action) -> None:
        names = (await self.cluster.get_status()).display_names
        storage.append_log(make_message("roll-action", command=format_action(action, names)))
        await self.cluster.execute(action)


def main() -> None:
    set_process_name("hbcore-roll")
    if (has_booted := host.claim_worker_lock()) is None:
        return
    with storage.lock():
        record = storage.read_record()
    if record is not None and record.failure is None and not record.is_complete:
        asyncio.run(RollWorker(record).run(has_booted=has_booted))
    with contextlib.suppress(OSError):
        host.remove_unit()


if __name__ == "__main__":
    main()
