"""Messages of the simulator and of `hbctl drill`: injected faults and their outcomes."""

from hbcore.messages.plural import Plural

FAULTS = {
    "fault-beats-to": "heartbeats from {node} on {device} are dropped",
    "fault-beats-from": "heartbeats to {node} on {device} are dropped",
    "fault-beats-both": "heartbeats on {device} are dropped",
    "fault-all-beats": "heartbeats on all links are dropped",
    "fault-card-down": "{device} on {node} is unplugged",
    "fault-card-silent": "{device} on {node} silently drops all frames",
    "fault-card-no-tx": "{device} on {node} cannot send",
    "fault-card-no-rx": "{device} on {node} cannot receive",
    "fault-flap": "{device} on {node} flaps every {ms} ms",
    "fault-switch": "the switch for {device} fails",
    "fault-pair": "the nodes cannot reach each other on {device}, but can reach other hosts",
    "fault-ping": "the ping node is down",
    "fault-ping-one": "only {node} cannot reach the ping node",
    "fault-foreign": "a host outside the cluster claims a virtual IP",
    "fault-noise-loss": "{permille} in 1000 frames are dropped",
    "fault-noise-slow": "heartbeats are delayed by {ms} ms",
    "fault-replay": "old heartbeats are replayed to {node}",
    "fault-freeze": "hbcored on {node} is frozen (SIGSTOP)",
    "fault-hang": "the daemon on {node} hangs",
    "fault-still": "the heartbeat process on {node} stalls; the daemon keeps running",
    "fault-pause": "the hypervisor pauses {node}",
    "fault-renew-pause": "the heartbeat process on {node} stalls for {ms} ms during a lease renewal",
    "fault-wall": "the wall clock on {node} jumps by {ms} s",
    "fault-power": "{node} loses power",
    "fault-power-wiped": "{node} loses power and its disk is wiped",
    "fault-power-stale": "{node} loses power and is restored from an old backup",
    "fault-daemon": "the daemon on {node} is killed",
    "fault-pulse": "the heartbeat process on {node} is killed",
    "fault-ours": "all hbcored processes on {node} are killed; services keep running",
    "fault-leave": "hbcored on {node} is shut down",
    "fault-edge": "a mid-step crash is scheduled on {node} ({detail})",
    "fault-disk-slow": "disk writes on {node} take {ms} ms",
    "fault-disk-full": "the disk on {node} is full",
    "fault-flush": "firewall rules on {node} are flushed (nft flush ruleset)",
    "fault-service": "services on {node} crash",
    "fault-address": "virtual IPs are removed from {node}",
    "fault-agent-fails": "scripts on {node} fail ({detail})",
    "fault-agent-hangs": "scripts on {node} hang ({detail})",
    "fault-order": "operator command on {node}: {detail}",
    "fault-ends": "fault cleared: {what}",
    "sim-edge-power": "{node} loses power mid-step",
    "sim-edge-daemon": "the daemon on {node} crashes mid-step",
    "sim-edge-freeze": "hbcored on {node} freezes mid-step",
    "sim-edge-hang": "the daemon on {node} hangs mid-step",
    "sim-edge-pulse": "the heartbeat process on {node} crashes mid-step",
    "sim-healed": "all faults repaired, all nodes powered on",
    "sim-answers": "{node} is serving {group}",
    "sim-silent": "{node} stopped serving {group}",
    "sim-two-owners": "split brain: {group} is active on both nodes ({hole})",
    "sim-broken": "VIOLATION {invariant}: {text}",
}

DRILL = {
    "drill-progress": Plural(
        "{done} of {total} run, {speed}x real time, {left} s left (Ctrl-C for partial results)",
        "{done} of {total} runs, {speed}x real time, {left} s left (Ctrl-C for partial results)",
        by="total",
    ),
    "drill-shrinks": "seed {seed} failed, minimizing faults: {tried} of {most} runs (Ctrl-C to skip)",
    "drill-cluster": "{cluster}: {nodes}; {groups}; keepalive {keepalive}, deadtime {deadtime}",
    "drill-guard-here": "The kernel guard works on this node and is assumed to work on the others.",
    "drill-guard-none": "Simulated without the kernel guard on either node (protection gap H6), because nftables "
    "returned {error} on this node: run `modprobe nf_tables` and retry as root.",
    "drill-guard-taken": "The kernel guard is assumed to work for all nodes and groups, although it is not fully "
    "active on this node.",
    "drill-guard-unasked": "The kernel guard is assumed to work on all nodes: testing it requires root on a cluster "
    "node.",
    "drill-no-control": "Simulated without a ping node (protection gap H3), because none is on the network of "
    "{groups}: add one. hbcored's fallback to the gateway is not simulated.",
    "drill-one-network": "Virtual IPs on {others} are simulated on {service} and share its faults.",
    "drill-control-near": "The ping node is assumed to be on the network of {groups}; the configuration does not "
    "confirm this.",
    "drill-would-not-start": "hbcored would not start on this node: {first} (`hbctl check {path}` lists all errors). "
    "Simulated anyway.",
    "drill-worker": "a simulation process was killed, possibly out of memory: check the kernel log, and retry on one "
    "CPU (`taskset -c 0 hbctl drill ...`)",
    "drill-tried": Plural(
        "Completed {runs} run, {simulated} of simulated time ({speed}x real time). Faults injected: {faults}",
        "Completed {runs} runs, {simulated} of simulated time ({speed}x real time). Faults injected: {faults}",
        by="runs",
    ),
    "drill-none-taken": "INCONCLUSIVE: no run included a failover. Increase the number of runs (--seeds).",
    "drill-held": "PASSED: no group ran on two nodes, except through protection gaps listed below; every start was "
    "authorized; after each run, every group was running on exactly one node within {bound}.",
    "drill-broke": Plural(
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
    "drill-open": "{group}: {count} of these lasted until all faults were repaired at {after}; without repair, the "
    "cluster would have recovered later or not at all",
    "drill-no-recovery": "{group}: no measurable unplanned outage",
    "drill-from-to": "{low} to {high}",
    "drill-over": "over {low}",
    "drill-hole": Plural(
        "{hole}: {count} split brain, longest {longest}. {text}",
        "{hole}: {count} split brains, longest {longest}. {text}",
    ),
    "drill-no-holes": "No protection gap was triggered.",
    "drill-seed": "Seed {seed}, faults: {count}. Trace (seconds, node, event):",
    "drill-wrong": "{where}: {what} (fix this and try again; `hbctl check {path}` lists all errors)",
    "drill-no-group": "{where}: {what} (then try again)",
}

# Short names of the fault kinds, for lists.
FAULT_KINDS = {
    "kind-beats": "heartbeats dropped on one link, in one or both directions",
    "kind-all-beats": "heartbeats dropped on all links",
    "kind-card": "interface unplugged, dead, or unable to send or receive",
    "kind-flap": "interface flapping",
    "kind-switch": "switch failure",
    "kind-cut": "heartbeats dropped between some nodes, in one or both directions",
    "kind-part": "network partition",
    "kind-pair": "nodes can reach other hosts, but not each other",
    "kind-ping": "ping node unreachable",
    "kind-foreign": "virtual IP claimed by a host outside the cluster",
    "kind-noise": "packet loss or delay",
    "kind-replay": "replayed and forged heartbeats",
    "kind-freeze": "hbcored frozen",
    "kind-hang": "daemon hung",
    "kind-pause": "virtual machine paused",
    "kind-renew-pause": "stall during a lease renewal",
    "kind-wall": "wall clock jump",
    "kind-power": "power loss, sometimes with a wiped or outdated disk",
    "kind-daemon": "daemon killed",
    "kind-pulse": "heartbeat process killed",
    "kind-ours": "all hbcored processes killed",
    "kind-leave": "hbcored shut down and restarted",
    "kind-edge": "mid-step crash",
    "kind-disk": "slow or full disk",
    "kind-flush": "firewall rules flushed (nft flush ruleset)",
    "kind-address": "virtual IPs removed manually",
    "kind-service": "service crash",
    "kind-unplug": "switch port failure",
    "kind-firewall": "firewall drops all incoming packets",
    "kind-slow_stop": "services slow to stop",
    "kind-agent": "failing or hanging scripts",
    "kind-order": "operator commands",
}

PROTECTION_GAPS = {
    "drill-H1": "A paused or isolated node kept running a group that the kernel guard cannot block: only fencing "
    "prevents this.",
    "drill-H2": "All direct links failed while both nodes could reach the ping node: add an independent link.",
    "drill-H3": "All links failed and no ping node is configured: add a `ping` line.",
    "drill-H4": "A frozen node also lost its network and kept running a group that the kernel guard cannot block.",
    "drill-H5": "A paused virtual machine resumed and kept running its groups until its first heartbeat.",
    "drill-H6": "A node froze without the kernel guard.",
}

MESSAGES: dict[str, str] = FAULTS | DRILL | FAULT_KINDS | PROTECTION_GAPS
