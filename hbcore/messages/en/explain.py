"""Messages of `hbctl simulate explain`: how a cluster handles each fault, compared with heartbeat 3.

Codes that start with "when-" name a fault. "behavior-" describes this cluster's behavior, "quorum-" its behavior under
majority voting, and "heartbeat3-" that of heartbeat 3 with the same configuration.
"""

from hbcore.messages.plural import Plural

FAULTS = {
    "when-power": "An active node loses power",
    "when-frozen": "All hbcored processes on an active node freeze or are killed (CPU starvation, SIGSTOP, kill -9)",
    "when-process": "One of the two hbcored processes on an active node crashes or hangs",
    "when-paused": "The hypervisor pauses an active node and later resumes it",
    "when-one-link": "One heartbeat link fails",
    "when-all-links": "All heartbeat links fail while both nodes are running",
    "when-interface": "The active node loses the virtual IP's network, but another heartbeat link still works",
    "when-ping": "The ping node goes down",
    "when-idle": "An idle node reboots or loses power",
    "when-boot": "Both nodes boot at the same time, or one boots alone",
    "when-quorum-lost": "Quorum is lost because too many nodes fail or are isolated",
    "when-partition": "The network is partitioned while all nodes are running",
    "when-witness": "A witness fails",
    "when-boot-quorum": "The nodes boot",
    "when-shutdown": "hbcored is stopped, or the node is shut down or put in standby",
    "when-service": "A service crashes",
    "when-start": "A service fails to start",
    "when-stop": "A service fails to stop",
}

TWO_NODE = {
    "behavior-power-non-exclusive": "{groups}: the peer takes over about {takeover} after the last heartbeat, plus "
    "script run time. It waits {deadtime}, announces the takeover, and probes the network for the virtual IP",
    "behavior-power-exclusive": "{groups}: the peer takes over about {takeover} after the last heartbeat, plus script "
    "run time, if neither the virtual IP nor the host has responded by then",
    "behavior-power-no-vip": "{groups}: the peer takes over about {takeover} after the last heartbeat, plus script "
    "run time, if the host has not responded by then (there is no virtual IP to probe)",
    "behavior-power-manual": "exception: {group} fails over only when you run `hbctl group start {group}` (takeover in "
    "hbcore.yaml)",
    "behavior-power-delayed": "exception: {group} fails over only after its node has been unreachable for {after}, or "
    "when you run `hbctl group start {group}` (takeover in hbcore.yaml)",
    "behavior-power-ping": "a node takes over only if ping target {ping} has responded to it continuously for "
    "{deadtime}",
    "behavior-failback-on": (
        "when the node returns, its groups fail back once it has been stable for {stable_time} (auto_failback on)"
    ),
    "behavior-failback-off": "when the node returns, its groups do not fail back (auto_failback off)",
    "behavior-failback-manual": "exception: {groups} will not fail back until you run `hbctl group move` (failback: "
    "manual)",
    "behavior-failback-delayed": "{group} fails back only after the node has been stable for {delay} (failback: after)",
    "behavior-failback-auto": "exception: {groups} will fail back automatically (failback: auto)",
    "behavior-frozen-guarded": "{groups}: the kernel blocks the virtual IP {delay} after the last lease renewal "
    "(requires nftables, see H6). The peer takes over about {takeover} after the last heartbeat, so the nodes never "
    "answer at the same time",
    "behavior-frozen-unguarded": "{groups}: the kernel does not block the virtual IP (no guard), so it may stay "
    "active for another {valid}. The peer waits that long and raises an alarm",
    "behavior-frozen-no-vip": "{groups}: there is no virtual IP to block, and the host still responds. The peer "
    "raises an alarm and waits for `hbctl fence confirm NODE`",
    "behavior-frozen-exclusive": "{groups}: keeps running unmanaged. The host still responds, so the peer raises an "
    "alarm and waits for `hbctl fence confirm NODE`",
    "behavior-fenced": "{groups}: the node is fenced after {grace} without heartbeats, and the group starts elsewhere "
    "as soon as a fence device confirms it. Without confirmation, an alarm is raised and the group waits for `hbctl "
    "fence confirm NODE`",
    "behavior-fence-delay": "{groups}: if both nodes run such groups, the one with fewer (on a tie, the one whose name "
    "sorts last) waits {extra_delay} longer before fencing, to avoid a fence race",
    "behavior-process": "a crashed process is restarted immediately and adopts the running resources. If a process "
    "hangs, non-exclusive groups fail over after {timeout}; exclusive groups keep running unmanaged",
    "behavior-paused": "while paused: same as when all hbcored processes freeze. After it resumes: see protection gap "
    "H5 below",
    "behavior-one-link": "no failover. After {deadtime} the link is marked down and an alarm is raised",
    "behavior-only-link": "{link} is the only heartbeat link, so this is the same as all links failing (next fault)",
    "behavior-partition-non-exclusive": "{groups}: no failover while the active node answers for the virtual IP, "
    "which is probed once a second. An alarm is raised",
    "behavior-partition-exclusive": "{groups}: no failover while the active node or its virtual IP still responds to "
    "probes. An alarm is raised",
    "behavior-partition-no-vip": "{groups}: no failover while the active node still responds to probes. An alarm is "
    "raised",
    "behavior-partition-ping": "if the active node cannot reach {ping} either, it removes its virtual IPs {lease} "
    "after the last ping reply and stops its other resources {deadtime} later. If the peer can reach the ping node, "
    "it takes over about {takeover} after the last heartbeat. An exclusive group is stopped only after the node has "
    "been isolated for {grace}, and then fails over as after a power loss",
    "behavior-partition-gateway": "no ping node is configured, so hbcored checks the gateway of the virtual IP's "
    "network. Without a gateway, an isolated node keeps its groups while the peer also starts them",
    "behavior-interface-ping": "if only the peer can reach {ping}, groups move to it gracefully after {deadtime}, "
    "exclusive groups after {grace}",
    "behavior-interface-gateway": "if only the peer can reach the gateway of the virtual IP's network, groups move to "
    "it gracefully after {deadtime}, exclusive groups after {grace}. Otherwise there is no failover",
    "behavior-ping": "no failover. Once neither node has reached the ping node for {deadtime}, it is ignored until it "
    "responds again",
    "behavior-idle": "no failover",
    "behavior-boot-both": "as soon as the nodes exchange heartbeats, each group starts on its preferred node",
    "behavior-boot-alone": "a node that boots alone waits for {initdead}, starts the groups for which it is the "
    "preferred node, and starts the rest {deadtime} later. It probes the network before each start",
    "behavior-boot-fenced": "{groups}: a node that boots alone waits for {initdead}, and then until a fence device "
    "reports that its peer is off. If the peer is on, check it and run `hbctl node fence NODE`",
    "behavior-shutdown": "its groups are stopped gracefully and started immediately on another node. Downtime is the "
    "run time of the scripts. Standby lasts until `hbctl online`",
    "behavior-service": Plural(
        "{resources}detected within {interval}. The service and the resources after it in the group are restarted; the "
        "virtual IP stays up. After more than {restarts} failure within {failure_timeout}, the group fails over",
        "{resources}detected within {interval}. The service and the resources after it in the group are restarted; the "
        "virtual IP stays up. After more than {restarts} failures within {failure_timeout}, the group fails over",
        by="restarts",
    ),
    "behavior-service-move": "{resources}detected within {interval}. The group fails over immediately",
    "behavior-service-ignore": "{resources}detected within {interval} and reported; no action is taken",
    "behavior-service-unmonitored": "{resources}not detected, because monitoring is disabled",
    "behavior-address": "a virtual IP that is removed externally is added again automatically",
    "behavior-start": "the group's other resources are stopped and the group fails over. If it fails on all nodes, "
    "the start is retried at increasing intervals",
    "behavior-start-hangs": "{resources}a hung start counts as failed after {limit}",
    "behavior-stop": Plural(
        "the stop is tried {tries} time. The group is then blocked with an alarm, and cannot start on any node until "
        "`hbctl group cleanup`. Other groups are unaffected",
        "the stop is tried {tries} times, one second apart. The group is then blocked with an alarm, and cannot start "
        "on any node until `hbctl group cleanup`. Other groups are unaffected",
        by="tries",
    ),
    "behavior-stop-fenced": "{groups}: if the stop still fails after {grace}, the node is fenced by another node that "
    "can run the group",
    "behavior-stop-hangs": "{resources}a hung stop is killed after {limit} and counts as failed",
}

MAJORITY = {
    "quorum-power-non-exclusive": "{groups}: starts on the next node in its list just over {after} after the last "
    "heartbeat, plus script run time",
    "quorum-power-watchdog": "{groups}: starts on the next node in its list about {after} after the last heartbeat. "
    "By then the watchdog has reset any host that was still running it",
    "quorum-power-unfenced": "{groups}: the cluster cannot verify that the node is off. An alarm is raised, and the "
    "group waits until the node returns, or until you check it and run `hbctl fence confirm NODE`",
    "quorum-same-as-power-loss": "same as a power loss",
    "quorum-frozen-guarded": "{groups}: the kernel blocks the virtual IP {delay} after the last lease renewal, before "
    "another node starts the group (requires nftables, see H6 in `hbctl status --wide`)",
    "quorum-frozen-unguarded": "{groups}: the kernel does not block the virtual IP (no guard), so it may stay active "
    "for another {valid}. The other nodes wait that long",
    "quorum-minority-non-exclusive": "{groups}: stops after {lease}, and restarts automatically once {majority} nodes "
    "are connected",
    "quorum-minority-watchdog": "{groups}: stops after {grace}, and restarts once {majority} nodes are connected. If "
    "the stop fails, the watchdog resets the host within another {watchdog}",
    "quorum-minority-exclusive": "{groups}: keeps running where it is; if it stops, no node without quorum can start "
    "it",
    "quorum-partition": "the partition with at least {majority} nodes runs all groups, taking them over as after a "
    "power loss. The other partition loses quorum, as described above",
    "quorum-even-split": "in an even split, neither partition has quorum: use an odd number of nodes to avoid this",
    "quorum-witness": Plural(
        "no failover; the cluster can tolerate {left} more node failure",
        "no failover; the cluster can tolerate {left} more node failures",
        by="left",
    ),
    "quorum-witness-no-margin": "no failover, but quorum is lost if one more node fails",
    "quorum-interface-ping": "the group moves gracefully to a node that can reach {ping}",
    "quorum-interface-gateway": "the group moves gracefully to a node that can reach the gateway of the virtual IP's "
    "network, if there is one",
    "quorum-boot": "once {majority} nodes are connected and {deadtime} has passed since startup, each group starts on "
    "its preferred node. A node that boots alone starts nothing",
}

HEARTBEAT = {
    "heartbeat3-power": "the peer takes over all groups {deadtime} after the last heartbeat, without checking that "
    "the node is off",
    "heartbeat3-power-legacy": "without auto_failback in ha.cf, the legacy protocol applies: a returning node takes "
    "its groups back",
    "heartbeat3-frozen": "the peer takes over all groups after {deadtime}, while services and virtual IPs stay up on "
    "the frozen node: split brain until an operator intervenes",
    "heartbeat3-process": "if the master control process dies, its resources keep running unmanaged and the peer also "
    "starts them",
    "heartbeat3-same": "same behavior",
    "heartbeat3-partition": "each node declares the other dead after {deadtime} and runs all groups (split brain). "
    "When the links recover, both stop everything, wait {restart}, and restart",
    "heartbeat3-interface": "no failover, because ipfail is not in use",
    "heartbeat3-interface-ipfail": "ipfail compares how many ping nodes each node can reach. When one is declared dead "
    "({deadping}), the node that reaches fewer gives up all groups {damping} later",
    "heartbeat3-ping": "no failover, because both nodes are affected equally",
    "heartbeat3-boot": "each node waits until all nodes and ping nodes have responded, or for {initdead}. Nodes that "
    "boot together wait another 10 s, then each starts the groups for which it is the preferred node",
    "heartbeat3-shutdown": "stopping heartbeat has the same effect. hb_standby is silently ignored during any "
    "transition, and standby is not persistent",
    "heartbeat3-service": "not detected",
    "heartbeat3-start": "the whole group is stopped. After 30 s, all groups whose preferred node is the peer move "
    "there, regardless of which group failed. A hung script blocks everything for up to an hour",
    "heartbeat3-stop": "after 11 attempts, if status still reports the service as running, the host is rebooted "
    "immediately without syncing its disks",
}

COMMAND_OUTPUT = {
    "help-explain": "describe how this cluster handles each fault, compared with heartbeat 3",
    "help-simulate-explain": "Describe how the cluster handles each kind of fault. The description follows from the "
    "configuration, and is compared with the behavior of heartbeat 3.",
    "example-simulate-explain": "hbctl simulate explain\nhbctl simulate explain --host root@node1",
    "explain-other-release": "The node's configuration cannot be read by this release of hbctl ({error}). Run the "
    "command on the node.",
    "help-explain-dir": "configuration directory (default: /etc/ha.d)",
    "explain-config-error": "{location}: {error} (fix this and try again; `hbctl check {path}` lists all errors)",
    "explain-cluster": "cluster {cluster}: {nodes}",
    "explain-timing": "heartbeats every {keepalive} on {links}; a node is unreachable after {deadtime} without one",
    "explain-link": "{device} ({target})",
    "explain-link-broadcast": "{device} (broadcast)",
    "explain-link-serial": "{device} ({baud} baud, every {interval})",
    "explain-ping": "ping nodes: {ping}",
    "explain-no-ping": "no ping node",
    "explain-lease": "an active node holds a lease of {lease}, renewed with every heartbeat. The kernel blocks a "
    "virtual IP at most {token_lifetime} after its lease expires",
    "explain-votes": (
        "{votes} voting nodes, {majority} needed for quorum: {tolerated_failures} can fail at the same time"
    ),
    "explain-witness": "witness (votes, but runs no groups): {names}",
    "explain-node-order": "{preferred_node}, then {others}",
    "explain-groups": "groups",
    "explain-no-groups": "no groups are configured, so none of these faults causes a failover",
    "explain-group": "{group}: preferred node {preferred_node}; {exclusivity}: {reason}",
    "explain-resources": "{resources}",
    "explain-heartbeat": "heartbeat 3: {text}",
    "explain-policy": "custom settings for {resource} in hbcore.yaml (defaults in parentheses): {settings}",
    "explain-resource-in-group": "{resource} in {group}",
    "explain-subject": "{names}: ",
    "explain-gap": "protection gap {gap}: {groups}{text}",
}

MESSAGES: dict[str, str] = FAULTS | TWO_NODE | MAJORITY | HEARTBEAT | COMMAND_OUTPUT
