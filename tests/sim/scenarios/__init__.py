"""Kinds of simulator runs, on the simulated cluster of `tests.support.sim`.

`scenario_file` runs a scripted two-node scenario. The others draw a run from a seed. `registry` has their modules and
weights:

- lasting: groups of many shapes under commands and faults. Some faults interrupt a transition; others last.
- edits: edits by command, by hand, with `--local` and with `--force`. A dropped change is a violation too.
- stepwise: commands, service crashes and agent failures. The cluster stabilizes after each event.
- degraded: a node fails, leaves or returns while its peers are slow, crash, or lack their disks or the gateway.
- lifecycle: two to five nodes with fence devices, and a database that is edited, moved and found running. No overlap is
  excused.
- limited: another scenario, with groups that are limited to some nodes.
- replication: databases on DRBD, with two nodes or two and a witness. A lost write is a violation too.
- two-node: two nodes without fencing, under the network faults that the protection gaps describe.
- majority: three to seven nodes with several groups, constraints and watchdogs.
- membership: nodes are added and removed during the faults.

A `Swarm` limits each run to a few features. Add new faults and commands to `actions`, and kinds of groups to `shapes`.
`drills` aims actions at one transition, and `routine` checks their exact effect on a healthy cluster.
"""
