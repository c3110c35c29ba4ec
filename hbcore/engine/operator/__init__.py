"""Operator commands: impact plans, overrides and what-if forecasts.

A command such as `hbctl standby` does not start or stop resources itself. It passes through three stages in `planner`:

1. `plan_command` works out the command's impact without changing any state. The plan lists the steps to show to the
   operator, the overrides to set and the expected location of each affected group, or the reason for a refusal.
2. `execute_plan` stores the plan's overrides in the `OverrideSet` (see `overrides`). Heartbeats replicate them, and
   `hbcore.engine.policy` on each node acts on them. A fence command can also mark a peer directly.
3. `update_pending_commands` compares the cluster with the expected locations, so that a client can wait for completion.

`what_if` forecasts the effect of node failures, for `hbctl whatif` and for the plans of fencing and shutdown.
"""
