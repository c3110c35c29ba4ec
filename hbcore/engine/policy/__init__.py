"""Policy: the rules that decide where a resource group runs.

The controller passes the `EngineState`, a group and the current time to these modules. They update ownership and votes,
but never start or stop a resource, and perform no I/O.

Ownership is decided in one of two modes, which both implement `interface.OwnershipPolicy`:

* `two_node` follows the decision table in `two_node_table`, whose inputs come from `two_node_inputs`.
  `ownership_transfer` moves ownership between the nodes.
* `majority` decides by vote. It applies to three or more nodes, and to two nodes with `quorum: majority`.
  `forced_quorum` lets the last survivor run groups on its own vote.

The other modules serve both modes:

* `eligibility` decides which nodes can run a group, and `exclusion` where else it may still be running.
* `target_placement` says where each group belongs, and `placement` decides when its owner moves it there.
* `health` turns the results of health checks into eligibility and ranking.
* `constraints` evaluates `runs_with`, `starts_after` and `prefers_apart`.
* `dependents` stops a group before the one that it runs with and starts after.
* `influence` keeps a group off the nodes on which a group that runs with it cannot run.
* `home` keeps a group with manual failover on one node, and `delayed_takeover` waits longer for a lost owner.
* `interruption` tells an outage from a planned move, for the status.
* `maintenance` freezes a group, and adopts it again afterwards.
* `fencing` fences a node that is unreachable or has failed to stop a group. `fence_causes` says why, and `fence_turns`
  which node of a pair goes first. `self_fencing` lets the watchdog reset this node instead.
* `arp_trust` discards the probe replies that a network sends in place of a node that is off.
* `admission` decides whether new group definitions may be committed.
* `moves` orders the two versions that move a resource between groups.
* `reconfiguration` decides when a new node list may be loaded.
* `protection_gaps` lists the faults that a group is not protected against.

The pages listed in docs/design/index.md specify the rules.
"""
