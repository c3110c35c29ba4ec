"""Messages about DRBD replication."""

MESSAGES: dict[str, str] = {
    # Why a group cannot run on a node
    "why-replica-unknown": "the state of DRBD on {node} is unknown: see `hbctl drbd status`",
    "why-replica-split-brain": "DRBD has detected a split brain: resolve it with `hbctl drbd recover {group}`",
    "why-replica-unusable": "the DRBD replica on {node} is down, has no disk or has not finished its resync",
    "why-replica-stale": "the DRBD replica on {node} is outdated: {peer} has the only current copy. Bring {peer} "
    "back and restore the replication link",
    "why-replica-unverified": "the DRBD replica on {node} has not been compared with that of {peer} since it was "
    "attached, and may be stale. Bring {peer} back and restore the replication link",
    "why-replica-unconfirmed": "DRBD's configuration cannot rule out that the replica on {node} is stale. To promote "
    "it anyway, run `hbctl drbd promote {group}` on {node}",
    "why-replica-peer-unfenced": "DRBD may be promoted only once {peer} is known to be off, and it has no power fence "
    "device. If it is off, run `hbctl fence confirm {peer}`",
    "why-peer-replica-not-in-sync": "the DRBD replica on {peer} is not connected and UpToDate",
    "why-start-replica-refused": "its DRBD replica could not be promoted safely",
    "cause-start-replica-refused": "DRBD replica not current",
    "replica-not-eligible": "{group} cannot start on {node}, because its DRBD replica is not known to be current",
    # Events of the engine
    "replica-outdated": "{group}: DRBD resource {resource} is disconnected, and was marked as outdated on this node",
    "replica-peer-outdated": "{group}: DRBD resource {resource} continues without {peer}, whose replica is outdated",
    "replica-peer-off": "{group}: DRBD resource {resource} continues without {peer}, which is off",
    "fencing-replica": "fencing {node}: DRBD has lost its connection to it, and cannot continue until it is off",
    "gap-H8": "DRBD is not configured to rule out stale data on both nodes, so every failover needs a confirmation: "
    "`hbctl check` prints the lines to add",
    "gap-H8-allowed": "`stale_data: allow` permits promoting a DRBD replica that may lack acknowledged writes",
    # Promotion of stale data
    "asked-drbd-promote": "promotion of possibly stale DRBD data confirmed for {about}",
    "promote-no-drbd": "{group} has no DRBD resource",
    "promote-other-node": "run this command on {node}, whose replica is to be promoted",
    "promote-not-needed": "the DRBD replica of {group} on {node} needs no confirmation",
    "promote-peer-current": "{other} has a current replica of {group}, and runs it or can start it",
    "promote-loses-writes": "the replica on {node} is outdated. Every write that {other} has acknowledged since "
    "replication stopped will be missing",
    "promote-may-lose-writes": "if {other} acknowledged writes after replication stopped, they will be missing",
    "promote-may-split": "if the copies differ when {other} returns, DRBD reports a split brain, and one of them has "
    "to be discarded",
}
