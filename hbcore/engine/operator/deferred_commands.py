"""Complete or abandon the commands that wait for the fencing of a group's home (`CommandPlan.fenced_home`).

Fencing can take minutes. Meanwhile the home may reboot and rejoin, the target may fail, or another command may arrive.
The command is therefore planned again, and goes on only if it still takes the group from that node, now known to be
off. It is kept only in memory, so a daemon that restarts abandons it too.
"""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.engine.operator import failover, planner
from hbcore.engine.operator.postconditions import PendingCommand, Unmet
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.commands import CommandPlan
from hbcore.model.effects import LogEvent


def advance(state: EngineState, pending_commands: dict[int, PendingCommand], now_ns: int) -> None:
    """Execute or fail each deferred command whose fencing has ended, or whose home has rejoined."""
    for node, event in list(state.deferred_commands.items()):
        attempt = state.peers[node].fence_attempt
        if state.peers[node].state(now_ns) is PeerState.TWO_WAY:
            # The device may answer only now, because the home's power is back. It must not be told to cut it again.
            attempt.requested = False
            attempt.cancellable = bool(attempt.started_ns) and not attempt.cancelled
        elif attempt.requested or attempt.started_ns or attempt.confirmed_off_ns:
            continue
        del state.deferred_commands[node]
        plan = planner.plan_command(state, event.plan.command, now_ns)
        pending = pending_commands.get(event.command_id)
        if failure := _find_failure(state, plan, node, now_ns):
            group = plan.command.group
            unchanged = Unmet("failover-abandoned", (("group", group),), final=True)
            state.log.append(LogEvent(unchanged.code, unchanged.args, "warning", "move", group, event.actor))
            if pending is not None:
                pending.unmet, pending.failed_ns = [failure, unchanged], now_ns
            continue
        planner.execute_plan(state, pending_commands, replace(event, plan=plan), now_ns)
        if pending is not None:
            pending_commands[event.command_id].started_ns = pending.started_ns


def _find_failure(state: EngineState, plan: CommandPlan, node: str, now_ns: int) -> Unmet | None:
    """Return why the command must not go on after the attempt to fence `node`, or None. `plan` is its new plan."""
    peer, name = state.peers[node], plan.command.group
    error = peer.fence_attempt.error
    if error and peer.state(now_ns) is not PeerState.TWO_WAY:
        return Unmet("failover-fence-failed", (("node", node), ("error", error)), final=True)
    if node in state.live_peers(now_ns):
        return Unmet("failover-home-returned", (("node", node),), final=True)
    if name not in state.groups or failover.find_absent_home(state, state.groups[name], now_ns) != node:
        return Unmet("command-superseded", (("subject", name),), final=True)
    if plan.refused or plan.fenced_home:
        return Unmet("failover-state-changed", (("group", name), ("node", node)), final=True)
    return None
