"""Messages of `hbctl explain`: how a cluster handles each fault, compared with heartbeat 3.

Codes that start with "when-" name a fault. "x-" describes this cluster's behavior, "m-" its behavior under majority
voting, and "hb-" that of heartbeat 3 with the same configuration.
"""

from hbcore.messages.plural import Plural

FAULTS = {
    "when-power": "An active node loses power",
    "when-frozen": "All hbcored processes on an active node freeze or are killed (CPU starvation, SIGSTOP, kill -9)",
    "when-process": "One of the two hbcored processes on an active node crashes or hangs",
    "when-paused": "The hypervisor pauses an active node and later resumes it",
    "when-one-link": "One heartbeat link fails",
    "when-all-links": "All heartbeat links fail while both nodes are running",
    "when-card": "The active node loses the virtual IP's network, but another heartbeat link still works",
    "when-ping": "The ping node goes down",
    "when-idle": "An idle node reboots or loses power",
    "when-boot": "Both nodes boot at the same time, or one boots alone",
    "when-minority": "Quorum is lost because too many nodes fail or are isolated",
    "when-parted": "The network is partitioned while all nodes are running",
    "when-witness": "A witness fails",
    "when-boots": "The nodes boot",
    "when-leave": "hbcored is stopped, or the node is shut down or put in standby",
    "when-service": "A service crashes",
    "when-start": "A service fails to start",
    "when-stop": "A service fails to stop",
}

TWO_NODE = {
    "x-power-light": "{groups}: the peer takes over about {takeover} after the last heartbeat, plus script run time. "
    "It waits {deadtime}, announces the takeover, and probes the network for the virtual IP",
    "x-power-heavy": "{groups}: the peer takes over about {takeover} after the last heartbeat, plus script run time, "
    "if neither the virtual IP nor the host has responded by then",
    "x-power-bare": "{groups}: the peer takes over about {takeover} after the last heartbeat, plus script run time, "
    "if the host has not responded by then (there is no virtual IP to probe)",
    "x-power-by-order": "exception: {group} fails over only when you run `hbctl group start {group}` (takeover in "
    "hbcore.yaml)",
    "x-power-later": "exception: {group} fails over only after its node has been unreachable for {after}, or when you "
    "run `hbctl group start {group}` (takeover in hbcore.yaml)",
    "x-power-ping": "the node that takes over must have reached {ping} continuously for {deadtime}",
    "x-back-on": "when the node returns, its groups fail back once it has been stable for {well} (auto_failback on)",
    "x-back-off": "when the node returns, its groups do not fail back (auto_failback off)",
    "x-back-manual": "exception: {groups} will not fail back until you run `hbctl group move` (failback: manual)",
    "x-back-auto": "exception: {groups} will fail back automatically (failback: auto)",
    "x-frozen-gated": "{groups}: the kernel blocks the virtual IP {silent} after the last lease renewal (requires "
    "nftables, see H6). The peer takes over about {takeover} after the last heartbeat, so the nodes never answer at "
    "the same time",
    "x-frozen-open": "{groups}: the virtual IP has no kernel guard and may stay active for another {valid}. The peer "
    "waits that long and raises an alarm",
    "x-frozen-bare": "{groups}: there is no virtual IP to block, and the host still responds. The peer raises an "
    "alarm and waits for `hbctl fence NODE --confirm-off`",
    "x-frozen-heavy": "{groups}: keeps running unmanaged. The host still responds, so the peer raises an alarm and "
    "waits for `hbctl fence NODE --confirm-off`",
    "x-fenced": "{groups}: the node is fenced after {grace} without heartbeats, and the group starts elsewhere as "
    "soon as a fence device confirms it. Without confirmation, an alarm is raised and the group waits for `hbctl "
    "fence NODE --confirm-off`",
    "x-fenced-both": "{groups}: to avoid a fence race, the node running fewer of these groups waits {behind} longer "
    "before fencing its peer",
    "x-process": "a crashed process is restarted immediately and adopts the running resources. If a process hangs, "
    "non-exclusive groups fail over after {hung}; exclusive groups keep running unmanaged",
    "x-paused": "while paused: same as when all hbcored processes freeze. After it resumes: see H5 below",
    "x-one-link": "no failover. After {deadtime} the link is marked down and an alarm is raised",
    "x-one-path": "{link} is the only link, so the next fault applies",
    "x-cut-veto": "{groups}: no failover while the active node answers for the virtual IP, which is probed once a "
    "second. An alarm is raised",
    "x-cut-heavy": "{groups}: no failover while the virtual IP or the active node's host responds. An alarm is raised",
    "x-cut-block": "{groups}: no failover while the active node's host responds. An alarm is raised",
    "x-cut-ping": "if the active node cannot reach {ping} either, it removes its virtual IPs {lease} after the last "
    "reply and stops its other resources {deadtime} later. If the peer can reach it, the peer takes over about "
    "{takeover} after the last heartbeat. An exclusive group runs {grace} longer, then fails over as after a power "
    "loss",
    "x-cut-gateway": "no ping node is configured, so hbcored checks the gateway of the virtual IP's network. Without "
    "a gateway, an isolated node keeps its groups while the peer also starts them",
    "x-card-ping": "if only the peer can reach {ping}, groups move to it gracefully after {deadtime}, exclusive "
    "groups after {grace}",
    "x-card-gateway": "if only the peer can reach the gateway of the virtual IP's network, groups move to it "
    "gracefully after {deadtime}, exclusive groups after {grace}. Otherwise there is no failover",
    "x-ping": "no failover. Once neither node has reached it for {deadtime}, it is ignored until it responds again",
    "x-idle": "no failover",
    "x-boot-both": "as soon as the nodes exchange heartbeats, each group starts on its preferred node",
    "x-boot-alone": "a node that boots alone waits for {initdead}, starts the groups that prefer it, and starts the "
    "rest {deadtime} later. It probes the network before each start",
    "x-leave": "its groups are stopped gracefully and started immediately on another node. Downtime is the run time "
    "of the scripts. Standby lasts until `hbctl online`",
    "x-service": Plural(
        "{who}detected within {every}. The service and the resources after it in the group are restarted; the virtual "
        "IP stays up. After more than {restarts} failure within {failure_timeout}, the group fails over",
        "{who}detected within {every}. The service and the resources after it in the group are restarted; the virtual "
        "IP stays up. After more than {restarts} failures within {failure_timeout}, the group fails over",
        by="restarts",
    ),
    "x-service-move": "{who}detected within {every}. The group fails over immediately",
    "x-service-ignore": "{who}detected within {every} and reported; no action is taken",
    "x-service-never": "{who}not detected, because monitoring is disabled",
    "x-address": "a virtual IP that is removed is added again",
    "x-start": "the rest of the group is stopped and the group fails over. If it fails on all nodes, they are retried "
    "at increasing intervals",
    "x-start-hangs": "{who}a hung start counts as failed after {limit}",
    "x-stop": Plural(
        "the stop is tried {tries} time. The group is then blocked with an alarm, and cannot start on any node until "
        "`hbctl group clear`. Other groups are unaffected",
        "the stop is tried {tries} times, one second apart. The group is then blocked with an alarm, and cannot start "
        "on any node until `hbctl group clear`. Other groups are unaffected",
        by="tries",
    ),
    "x-stop-fenced": "{groups}: if the stop still fails after {grace}, the node is fenced by another node that can "
    "run the group",
    "x-stop-hangs": "{who}a hung stop is killed after {limit} and counts as failed",
}

MAJORITY = {
    "m-light": "{groups}: starts on the next node in its list just over {after} after the last heartbeat, plus script "
    "run time",
    "m-watched": "{groups}: starts on the next node in its list about {after} after the last heartbeat. By then the "
    "watchdog has reset any host that was still running it",
    "m-waits": "{groups}: the cluster cannot verify that the node is off. An alarm is raised, and the group waits "
    "until the node returns, or until you check it and run `hbctl fence NODE --confirm-off`",
    "m-as-power": "same as a power loss",
    "m-silenced": "{groups}: the kernel blocks the virtual IP {silent} after the last lease renewal, before another "
    "node starts the group (requires nftables, see H6 in `hbctl status -v`)",
    "m-expires": "{groups}: the virtual IP has no kernel guard and may stay active for another {valid}. The other "
    "nodes wait that long",
    "m-minority-light": "{groups}: stops after {lease}, and restarts automatically once {majority} nodes are connected",
    "m-minority-watched": "{groups}: stops after {grace}, and restarts once {majority} nodes are connected. If the "
    "stop fails, the watchdog resets the host within another {watchdog}",
    "m-minority-heavy": "{groups}: keeps running where it is, but is not started anywhere",
    "m-parted": "the partition with at least {majority} nodes runs all groups, taking them over as after a power "
    "loss. The other partition loses quorum, as described above",
    "m-even": "in an even split, neither partition has quorum: use an odd number of nodes to avoid this",
    "m-witness": Plural(
        "no failover; the cluster can tolerate {left} more node failure",
        "no failover; the cluster can tolerate {left} more node failures",
        by="left",
    ),
    "m-witness-last": "no failover, but one more node failure will lose quorum",
    "m-card": "the group moves gracefully to a node that can reach {ping}",
    "m-card-gateway": "the group moves gracefully to a node that can reach the gateway of the virtual IP's network, "
    "if there is one",
    "m-boot": "once {majority} nodes are connected and {deadtime} has passed since startup, each group starts on its "
    "preferred node. A node that boots alone starts nothing",
}

HEARTBEAT = {
    "hb-power": "the peer takes over all groups {deadtime} after the last heartbeat, without checking that the node "
    "is off",
    "hb-power-legacy": "without auto_failback in ha.cf, the legacy protocol applies: a returning node takes its "
    "groups back",
    "hb-frozen": "the peer takes over all groups after {deadtime}, while services and virtual IPs stay up on the "
    "frozen node: split brain until an operator intervenes",
    "hb-process": "if the master control process dies, its resources keep running unmanaged and the peer also starts "
    "them",
    "hb-same": "same behavior",
    "hb-cut": "each node declares the other dead after {deadtime} and runs all groups (split brain). When the links "
    "recover, both stop everything, wait {restart}, and restart",
    "hb-card": "no failover, because ipfail is not in use",
    "hb-card-ipfail": "ipfail compares how many ping nodes each node can reach. When one is declared dead "
    "({deadping}), the node that reaches fewer gives up all groups {damping} later",
    "hb-ping": "no failover, because both nodes are affected equally",
    "hb-boot": "each node waits until all nodes and ping nodes have responded, or for {initdead}. Nodes that boot "
    "together wait another 10 s, then start the groups that prefer them",
    "hb-leave": "same for a stop. hb_standby is silently ignored during any transition, and standby is not persistent",
    "hb-service": "not detected",
    "hb-start": "the whole group is stopped. After 30 s, all groups that prefer the peer move to it, regardless of "
    "which one failed. A hung script blocks everything for up to an hour",
    "hb-stop": "after 11 attempts, if status still reports the service as running, the host is rebooted immediately "
    "without syncing its disks",
}

COMMAND_OUTPUT = {
    "help-explain": "describe how this cluster handles each fault, compared with heartbeat 3",
    "help-explain-dir": "configuration directory (default: /etc/ha.d)",
    "explain-wrong": "{where}: {what} (fix this and try again; `hbctl check {path}` lists all errors)",
    "explain-cluster": "cluster {cluster}: {nodes}",
    "explain-beat": "heartbeats every {keepalive} on {links}; a node is unreachable after {deadtime} without one",
    "explain-link": "{device} ({target})",
    "explain-link-all": "{device} (broadcast)",
    "explain-line": "{device} ({baud} baud, every {pace})",
    "explain-ping": "ping nodes: {ping}",
    "explain-no-ping": "no ping node",
    "explain-lease": "an active node holds a lease of {lease}, renewed with every heartbeat. The kernel blocks a "
    "virtual IP at most {ticket} after its lease expires",
    "explain-votes": "{votes} voting nodes, {majority} needed for quorum: {spare} can fail at the same time",
    "explain-witness": "witness (votes, but runs no groups): {names}",
    "explain-else": "{home}, then {others}",
    "explain-groups": "groups",
    "explain-no-groups": "no groups are configured, so none of these faults causes a failover",
    "explain-group": "{group}: preferred node {home}; {exclusivity}: {why}",
    "explain-resources": "{resources}",
    "explain-heartbeat": "heartbeat 3: {text}",
    "explain-care": "custom settings for {resource} in hbcore.yaml (defaults in parentheses): {listed}",
    "explain-of": "{resource} in {group}",
    "explain-who": "{names}: ",
    "explain-hole": "protection gap {hole}: {whose}{text}",
}

MESSAGES: dict[str, str] = FAULTS | TWO_NODE | MAJORITY | HEARTBEAT | COMMAND_OUTPUT
