"""Operator commands: impact plans, overrides and what-if forecasts.

A command such as `hbctl standby` does not start or stop resources itself. It passes through three stages:

1. `planner.plan_command` works out the command's impact without changing any state. The plan lists the steps to show to
   the operator, the overrides to set and the expected location of each affected group, or the reason for a refusal.
2. `planner.execute_plan` stores the plan's overrides in the `OverrideSet` (see `overrides`). Heartbeats replicate them,
   and `hbcore.engine.policy` on each node acts on them. A fence command can also mark a peer directly.
3. `postconditions` verifies that the command has taken effect, so that a client can wait for its result.

`repetition` recognizes a command that is already in force, and verifies its postcondition without executing it.
`failover` decides whether a group may leave an absent home, and `deferred_commands` waits for the fencing of that.
`pins` tracks whether a move is still pending. `undo` reads and restores what a command has changed.

`what_if` forecasts the effect of node failures, for `simulate node-loss` and for the plans of fencing and shutdown.
"""
