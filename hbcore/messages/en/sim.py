"""Messages of the simulator and of `hbctl simulate drill`: injected faults and their outcomes."""

from hbcore.messages.plural import Plural

FAULTS = {
    "fault-heartbeats-to": "heartbeats from {node} on {device} are dropped",
    "fault-heartbeats-from": "heartbeats to {node} on {device} are dropped",
    "fault-heartbeats-both": "heartbeats on {device} are dropped",
    "fault-all-heartbeats": "heartbeats on all links are dropped",
    "fault-cut-heartbeats": "heartbeats on these paths are dropped: {detail}",
    "fault-partition": "these nodes are cut off from the others: {detail}",
    "fault-firewall": "a firewall on {node} drops all incoming packets",
    "fault-interface-down": "{device} on {node} is unplugged",
    "fault-interface-silent": "{device} on {node} silently drops all frames",
    "fault-interface-no-tx": "{device} on {node} cannot send",
    "fault-interface-no-rx": "{device} on {node} cannot receive",
    "fault-flap": "{device} on {node} flaps every {ms} ms",
    "fault-switch": "the switch for {device} fails",
    "fault-pair": "the nodes cannot reach each other on {device}, but can reach other hosts",
    "fault-replication": "DRBD's replication link is cut",
    "fault-ping": "the ping node is down",
    "fault-ping-one": "only {node} cannot reach the ping node",
    "fault-foreign": "a host outside the cluster claims a virtual IP",
    "fault-noise-loss": "{permille} in 1000 frames are dropped",
    "fault-noise-slow": "heartbeats are delayed by {ms} ms",
    "fault-replay": "old heartbeats are replayed to {node}",
    "fault-freeze": "hbcored on {node} is frozen (SIGSTOP)",
    "fault-hang": "the daemon on {node} hangs",
    "fault-suspend-pulse": "the heartbeat process on {node} stalls; the daemon keeps running",
    "fault-pause": "the hypervisor pauses {node}",
    "fault-renew-pause": "the heartbeat process on {node} stalls for {ms} ms during a lease renewal",
    "fault-clock-step": "the wall clock on {node} jumps by {ms} s",
    "fault-power": "{node} loses power",
    "fault-power-wiped": "{node} loses power and its disk is wiped",
    "fault-power-stale": "{node} loses power and is restored from an old backup",
    "fault-kill-daemon": "the daemon on {node} is killed",
    "fault-kill-pulse": "the heartbeat process on {node} is killed",
    "fault-kill-hbcored": "all hbcored processes on {node} are killed; services keep running",
    "fault-shutdown": "hbcored on {node} is shut down",
    "fault-reboot": "{node} is shut down for a reboot",
    "fault-crash-point": "a crash while handling an event is scheduled on {node} ({detail})",
    "fault-disk-slow": "disk writes on {node} take {ms} ms",
    "fault-disk-full": "the disk on {node} is full",
    "fault-flush": "firewall rules on {node} are flushed (nft flush ruleset)",
    "fault-service": "services on {node} crash",
    "fault-address": "virtual IPs are removed from {node}",
    "fault-agent-fails": "scripts on {node} fail ({detail})",
    "fault-agent-hangs": "scripts on {node} hang ({detail})",
    "fault-slow-stop": "services on {node} are slow to stop",
    "fault-command": "operator command on {node}: {detail}",
    "fault-ends": "fault cleared: {fault}",
    "sim-crash-power": "{node} loses power while handling an event",
    "sim-crash-daemon": "the daemon on {node} crashes while handling an event",
    "sim-crash-freeze": "hbcored on {node} freezes while handling an event",
    "sim-crash-hang": "the daemon on {node} hangs while handling an event",
    "sim-crash-pulse": "the heartbeat process on {node} crashes while handling an event",
    "sim-healed": "all faults repaired, all nodes powered on",
    "sim-serving": "{node} is serving {group}",
    "sim-not-serving": "{node} stopped serving {group}",
    "sim-split-brain": "split brain: {group} is active on both nodes ({gap})",
    "sim-violation": "VIOLATION {invariant}: {text}",
}

DRILL = {
    "drill-progress": Plural(
        "{done} of {total} run, {speed}x real time, {left} s left (Ctrl-C for partial results)",
        "{done} of {total} runs, {speed}x real time, {left} s left (Ctrl-C for partial results)",
        by="total",
    ),
    "drill-minimizing": "seed {seed} failed, reducing to a minimal case: {tried} of {max} runs (Ctrl-C to skip)",
    "drill-cluster": "{cluster}: {nodes}; {groups}; keepalive {keepalive}, deadtime {deadtime}",
    "drill-guard-verified": "The kernel guard (nftables rules that block the virtual IPs if hbcored hangs) works on "
    "this node and is assumed to work on the others.",
    "drill-guard-unavailable": "Simulated without the kernel guard on either node (protection gap H6), because "
    "nftables returned {error} on this node: run `modprobe nf_tables` and retry as root.",
    "drill-guard-assumed": "The kernel guard is assumed to work for all nodes and groups, although it is not fully "
    "active on this node.",
    "drill-guard-untested": "The kernel guard is assumed to work on all nodes: testing it requires root on a cluster "
    "node. It uses nftables to block the virtual IPs if hbcored hangs.",
    "drill-drbd-verified": "DRBD has the recommended configuration on this node, and is assumed to have it on the "
    "other.",
    "drill-drbd-untested": "DRBD is assumed to have the recommended configuration: verifying that requires root on a "
    "node that has the replicas.",
    "drill-drbd-unprotected": "Simulated with DRBD's default policy on both nodes (protection gap H8), because its "
    "configuration on this node cannot rule out stale data: `hbctl config check` prints the lines to add.",
    "drill-drbd-link": "DRBD is simulated with its default timeouts, a link of its own and a resync of a few seconds. "
    "Losing an acknowledged write fails the drill, unless the group has `stale_data: allow`.",
    "drill-stale-data": "H8: `stale_data: allow` let stale DRBD data be promoted. Times that acknowledged writes were "
    "lost: {lost}; DRBD split brains, after which a group may stay down: {split}.",
    "drill-no-ping-node": "Simulated without a ping node (protection gap H3), because none is on the network of "
    "{groups}: add one. hbcored's fallback to the gateway is not simulated.",
    "drill-one-network": "Virtual IPs on {others} are simulated on {service} and share its faults.",
    "drill-ping-node-assumed": "The ping node is assumed to be on the network of {groups}; the configuration does not "
    "confirm this.",
    "drill-would-not-start": "hbcored would not start on this node: {first} (`hbctl config check {path}` lists all "
    "errors). Simulated anyway.",
    "drill-worker-killed": "a simulation process was killed, possibly out of memory: check the kernel log, and retry "
    "on one CPU (`taskset -c 0 hbctl simulate drill ...`)",
    "drill-summary": Plural(
        "Completed {runs} run, {simulated} of simulated time ({speed}x real time). Faults injected: {faults}",
        "Completed {runs} runs, {simulated} of simulated time ({speed}x real time). Faults injected: {faults}",
        by="runs",
    ),
    "drill-inconclusive": "INCONCLUSIVE: no run included a failover. Increase the number of runs (--seeds).",
    "drill-passed": "PASSED: no group ran on two nodes, except through protection gaps listed below; every start was "
    "authorized; after each run, every group was running on exactly one node within {bound}.",
    "drill-failed": Plural(
        "FAILED: {count} of {runs} run violated an invariant. This is a bug in hbtui: please report it with the "
        "output below.",
        "FAILED: {count} of {runs} runs violated an invariant. This is a bug in hbtui: please report it with the "
        "output below.",
        by="runs",
    ),
    "drill-recovery": Plural(
        "{group}: {count} unplanned outage; median {median}, 99th percentile {p99}, longest {longest}",
        "{group}: {count} unplanned outages; median {median}, 99th percentile {p99}, longest {longest}",
    ),
    "drill-unrecovered": "{group}: {count} of these outages lasted until the simulation repaired all faults, {after} "
    "into the run; without repair, the cluster would have recovered later or not at all",
    "drill-no-recovery": "{group}: no measurable unplanned outage",
    "drill-from-to": "{low} to {high}",
    "drill-over": "over {low}",
    "drill-gap": Plural(
        "{gap}: {count} split brain, longest {longest}. {text}",
        "{gap}: {count} split brains, longest {longest}. {text}",
    ),
    "drill-no-gaps": "No protection gap was triggered.",
    "drill-seed": "Seed {seed}, faults: {count}. Trace (seconds, node, event):",
    "drill-other-release": "The node's configuration cannot be read by this release of hbctl ({error}). Run the "
    "command on the node.",
    "drill-config-error": "{location}: {error} (fix this and try again; `hbctl config check {path}` lists all errors)",
    "drill-no-group": "{location}: {error} (then try again)",
}

# Short names of the fault kinds, for lists.
FAULT_KINDS = {
    "kind-heartbeats": "heartbeats dropped on one link, in one or both directions",
    "kind-all-heartbeats": "heartbeats dropped on all links",
    "kind-interface": "interface unplugged, dead, or unable to send or receive",
    "kind-flap": "interface flapping",
    "kind-switch": "switch failure",
    "kind-cut-heartbeats": "heartbeats dropped between some nodes, in one or both directions",
    "kind-partition": "network partition",
    "kind-pair": "nodes can reach other hosts, but not each other",
    "kind-replication": "DRBD replication link cut",
    "kind-ping": "ping node unreachable",
    "kind-foreign": "virtual IP claimed by a host outside the cluster",
    "kind-noise": "packet loss or delay",
    "kind-replay": "replayed and forged heartbeats",
    "kind-freeze": "hbcored frozen",
    "kind-hang": "daemon hung",
    "kind-pause": "virtual machine paused",
    "kind-renew-pause": "stall during a lease renewal",
    "kind-clock-step": "wall clock jump",
    "kind-power": "power loss, sometimes with a wiped or outdated disk",
    "kind-kill-daemon": "daemon killed",
    "kind-kill-pulse": "heartbeat process killed",
    "kind-kill-hbcored": "all hbcored processes killed",
    "kind-shutdown": "hbcored shut down and restarted",
    "kind-crash-point": "crash while handling an event",
    "kind-disk": "slow or full disk",
    "kind-flush": "firewall rules flushed (nft flush ruleset)",
    "kind-address": "virtual IPs removed manually",
    "kind-service": "service crash",
    "kind-firewall": "firewall drops all incoming packets",
    "kind-slow-stop": "services slow to stop",
    "kind-agent": "failing or hanging scripts",
    "kind-command": "operator commands",
}

PROTECTION_GAPS = {
    "drill-H1": "A paused or isolated node kept running a group that the kernel guard cannot block: only fencing "
    "prevents this.",
    "drill-H2": "All direct links failed while both nodes could reach the ping node: add an independent link.",
    "drill-H3": "All links failed and no ping node is configured: add a `ping` line.",
    "drill-H4": "A frozen node also lost its network and kept running a group that the kernel guard cannot block.",
    "drill-H5": "A paused virtual machine resumed and kept running its groups until its first heartbeat.",
    "drill-H6": "A node froze, and no kernel guard (nftables) blocked its virtual IPs.",
}

MESSAGES: dict[str, str] = FAULTS | DRILL | FAULT_KINDS | PROTECTION_GAPS
