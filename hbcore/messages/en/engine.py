"""Messages of the engine, the daemon and pulse: events, reasons, protection gaps, alarms and plans.

Codes that start with "why-" explain a group's placement or why it is not running; "gap-" codes are protection gaps.
"""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # -- Peers and links -----------------------------------------------------------------------------------------------
    "peer-two-way": "{node} joined",
    "peer-one-way": "{node} sends heartbeats but does not receive them: check the network and both firewalls (`hbctl "
    "system firewall` prints the required rules)",
    "peer-lost": "{node} is unreachable (no heartbeat within deadtime)",
    "peer-not-seen": "{node} has not been seen since startup",
    "peer-left-cleanly": "hbcored was stopped on {node}, so its groups can be taken over",
    "peer-no-heartbeat": "no heartbeat from {node} since startup",
    "peer-unreadable": "heartbeats of an incompatible version of hbcored arrive: waiting for {node}, which is not "
    "fenced",
    "clock-differs": "the clock of {peer} differs by {seconds} s from that of {node}",
    "clock-changed": "the clock of {peer} now differs by {seconds} s from that of {node}",
    "peer-restarted": "{node} restarted",
    "stalled": "hbcored stalled for {ms} ms (host paused or overloaded) and could not receive heartbeats. The stall "
    "does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml",
    "interface-missing": "interface {device} does not exist; waiting for it ({uses})",
    "interface-available": "interface {device} is now available ({uses})",
    "carrier-up": "{device}: link is up",
    "mac-changed": "{device}: MAC address changed; announcing its virtual IPs again",
    "carrier-down": "{device}: link is down",
    "link-lost": "heartbeat link {link} to {node} is down; remaining links: {left}",
    "link-restored": "heartbeat link {link} to {node} is up again",
    "heartbeat-late": "no heartbeat from {node} for {seconds} s (deadtime is {deadtime} s)",
    "node-stopped": "hbcored was stopped on {node}: start it with `systemctl start hbcored`",
    "link-node-stopped": "hbcored was stopped on the peer",
    "link-is-late": "no heartbeat within warntime",
    "link-is-one-way": "heartbeats arrive from the peer but do not reach it",
    "link-is-down": "no heartbeat within deadtime",
    "arp-monitor-failed": "{device}: cannot monitor ARP and NDP ({error}), so IP address conflicts will not be "
    "detected",
    "connections-reset": Plural(
        "{ip}: reset {count} connection to the previous node so that the client reconnects",
        "{ip}: reset {count} connections to the previous node so that the clients reconnect",
    ),
    "connection-list-failed": "cannot list TCP connections ({error}; requires inet_diag and tcp_diag). After a "
    "failover, clients waiting for a reply will hang until they time out",
    "config-mismatch": "configuration of {node} differs: see `hbctl status`",
    "config-in-sync": "configuration of {node} is in sync again",
    "rules-changed": "overrides updated by {node} (such as standby, or a pinned or stopped group)",
    # -- Groups --------------------------------------------------------------------------------------------------------
    "group-started": "{group} started",
    "group-stopping": "{group}: stopping on {node} ({why})",
    "group-stopped": "{group} stopped ({why})",
    "group-found": "{group}: already running on {node}: {resources}",
    "claiming": "{group}: {node} is preparing to take over",
    "takeover-canceled": "{group}: takeover canceled before any resource was started",
    "takeover-vetoed": "{group}: no failover, because {peer} still answers for its virtual IP",
    "taken-over": "{group}: taken over by {node} because {peer} was unreachable",
    "moving": "{group}: moving to {to} ({why})",
    "handed-over": "{group}: handed over to {to} ({why})",
    "yielded": "{group}: was running on both nodes. Stopping it on {node}; {peer} keeps it",
    "both-hold": "{group}: split brain: also running on {peer}, which must stop it",
    "contest-over": "{group}: now running only on {node}, which announces its virtual IPs again",
    "lapsed": "{group}: lease expired on {node} (network down or too slow); removing its virtual IPs",
    "lease-expired-stall": "{group}: lease expired on {node} because the heartbeat process stalled. The kernel "
    "blocked the virtual IPs; removing them",
    "found-shut": "{group}: found running on {node} at startup; its virtual IPs stay blocked until the peer joins or "
    "is declared unreachable",
    "guard-lost": "the nftables rules that block the virtual IPs if hbcored hangs (kernel guard) were removed, for "
    "example by `nft flush ruleset`. Reinstalling them",
    "guard-restored": "the nftables rules that guard the virtual IPs (kernel guard) are active again",
    "guard-unavailable": "the kernel cannot block the virtual IPs if hbcored hangs ({error}), so failover would take "
    "longer (protection gap H6). hbcored continues without this guard; to enable it, try `modprobe nf_tables`",
    "lease-reacquired": "{group}: virtual IPs restored on {node}, because no other node has taken over",
    "isolated": "{group}: stopping on {node}, which cannot reach any host on the group's network",
    "one-way-claim": "{group}: stopping on {node}, because its heartbeats do not reach the peer, which is taking over",
    "abandoned": "{group}: stopping on {node}, where hbcored was hung or down for so long that the peer may take over",
    "start-failed": "{group}: {resource} failed to start on {node}: {detail}",
    "notification-failed": "{group}: {resource} could not send its notification. The service is not affected: {detail}",
    "resource-failed": "{group}: {resource} failed on {node} (failure {count}): {detail}",
    "resource-recovering": "{group}: {resource} is recovering from a crash on {node}",
    "status-unusable": "{group}: a failure of {resource} on {node} would not be noticed: {detail}",
    "alarm-not-installed": "{group} cannot start on {node}, because the agent of {resource} reports that a program or "
    "file is missing",
    "status-not-stopped": "{group}: {resource} should be stopped on {node}, but its status does not say so: {detail}",
    "probe-failed": "{group}: {resource} may be running in part on {node}, and will be stopped: {detail}",
    "stray-copy": "{group}: stopping {resources} on {node}, which the cluster did not start there",
    "restarting-in-order": "{group}: restarting {resources} on {node}, so that the resources start in order",
    "record-unwritable": "the running resources cannot be recorded ({error}), so scripts with `has_status: false` "
    "cannot start",
    "status-unconfirmed": "{group}: state of {resource} is uncertain, because its `status` action succeeds without "
    "output. Starting it again, which is harmless if it is running",
    "stop-failed": "{group}: {resource} failed to stop on {node}: {detail}",
    "stop-blocked": "{group}: blocked on all nodes because {resource} failed to stop. Stop {resource} manually on "
    "{node}, then run `hbctl group cleanup {group}`",
    "stop-slow": "{group} took {seconds} s to stop on {node}, longer than the peer waits before taking over (stop "
    "allowance). In a network partition it could run on both nodes",
    "failure-expired": "{group}: the failure on {node} has expired, so failback is allowed again",
    "restarting": "{group}: restarting {resource} and the services after it on {node}",
    "restarting-for-change": "{group}: restarting on {node} to apply a configuration change",
    "move-canceled": "{group}: move to {to} canceled, because that node is no longer available",
    "hook-failed": "{group}: {event} hook failed on {node}: {detail}",
    "hook-skipped": "{group}: {event} hook skipped or cut short on {node}, because the group's state has changed again",
    "hooks-interrupted": "{group}: a restart of the daemon interrupted hooks on {node}. Those for the current state "
    "will run",
    "pin-removed": "{group}: no longer pinned to {node}, because it failed there",
    "status-unknown": "{group}: state of {resource} is unknown: {detail}",
    "address-gone": "{group}: {ip} was removed externally; adding it again",
    "vip-conflict": "{group}: IP address conflict: another host (MAC {mac}) also uses {ip}, so clients may reach the "
    "wrong host",
    "vip-conflict-director": "{group}: another host (MAC {mac}) also answers for {ip}, so clients may bypass the load "
    "balancer",
    "peer-answers": "{group}: stopping on {node} to avoid an IP address conflict: {peer} released the group but still "
    "answers for {ip}",
    "persist-restored": "state is being saved to disk again",
    "persist-failed": "{node} cannot save its state to disk ({error}). Services keep running, but recent commands may "
    "be lost on restart: check the file system of /var/lib/hbcore",
    "leaving": "hbcored is shutting down on {node}: groups not in maintenance stop, and move where possible",
    "group-blocked": "blocked on all nodes because a resource failed to stop on {node}",
    "blocked-by-dependent": "{group} keeps its storage on {node}, because its dependent {dependent} failed to stop. "
    "Stop that group's resources manually, then run `hbctl group cleanup {dependent}`",
    "stopping-because": "stopping: {reason}",
    # -- Operator commands ---------------------------------------------------------------------------------------------
    "asked-standby": "standby requested for {about} ({scope})",
    "asked-online": "{about} set online",
    "asked-takeover": "takeover requested for {about} ({scope})",
    "asked-group-start": "start requested for {about}",
    "asked-group-stop": "stop requested for {about}",
    "asked-group-restart": "restart requested for {about}",
    "asked-group-move": "move requested for {about}",
    "asked-group-unpin": "removal of the pin requested for {about}",
    "asked-undo": "undo of a command requested",
    "asked-cleanup": "failures of {about} cleared",
    "asked-fence": "{about} confirmed off",
    "asked-power-off": "fencing requested for {about}",
    # -- Causes, shown in parentheses in an event ----------------------------------------------------------------------
    "cause-omitted": "configuration change",
    "cause-stopped-by-operator": "by operator",
    "cause-pinned": "moved by operator",
    "cause-duplicate-name": "duplicate node name",
    "cause-standby-here": "standby",
    "cause-start-failed": "start failed",
    "cause-start-failed-here": "resource failure",
    "cause-start-not-ready": "interface missing",
    "cause-secret-missing-here": "secret file unusable",
    "cause-sbd-stopped": "sbd not running",
    "cause-script-missing-here": "script missing",
    "cause-unlisted": "may still be running on a removed node",
    "cause-unprobed": "state unknown on another node",
    "cause-active-elsewhere": "still active on another node",
    "cause-change-pending": "waiting for a configuration change",
    "cause-group-removed": "removed from the configuration",
    "cause-disk-locked": "no write access to the shared disk",
    "cause-waits-for-group": "waiting for another group",
    "cause-follows-group": "colocated with another group",
    "cause-primary-stops": "the group that it depends on is interrupted",
    "cause-dependent-cannot-run": "a colocated group cannot run on the same node",
    "cause-keeps-apart": "kept apart from another group",
    "cause-isolated-here": "ping node unreachable",
    "cause-host-unseen": "interfaces and scripts not checked yet",
    "cause-address-no-subnet": "no interface in the virtual IP's subnet",
    "cause-address-no-device": "interface missing",
    "cause-address-no-prefix": "netmask of the virtual IP unknown",
    "cause-address-device-down": "interface down",
    "cause-address-ipv6-off": "IPv6 disabled",
    "cause-address-on-port": "interface is a bridge or bond member",
    "cause-config-differs": "configuration differs between nodes",
    "cause-edited-here": "resources edited by hand",
    "cause-witness-here": "node is a witness",
    "cause-node-excluded": "limited to other nodes",
    "cause-maintenance": "group in maintenance",
    "cause-node-maintenance": "node in maintenance",
    "cause-check-pending": "no health check result yet",
    "cause-still-answers": "another node still answers for the virtual IP",
    "cause-unfenced": "an offline node is not fenced",
    "cause-started-alone": "peer not seen since startup",
    "cause-takeover-scheduled": "failover deferred",
    "cause-not-home": "its home is another node",
    "cause-home-absent": "its home is unreachable",
    "cause-state-lost": "stored state lost",
    "cause-no-home": "it has no home",
    "cause-home-unconfirmed": "its home is unconfirmed",
    "cause-leaving": "hbcored shutting down",
    "cause-failback": "failback",
    "cause-isolated-handover": "ping node unreachable",
    "cause-one-way-claim": "the peer is taking over",
    "cause-yielded": "owned by another node",
    "cause-probe-failed": "a probe failed",
    "cause-stray-copy": "started outside the cluster",
    "cause-stop-fails": "a resource failed to stop",
    "cause-being-fenced": "node is being fenced",
    "cause-lapsed": "lease expired",
    "cause-isolated": "network unreachable",
    "cause-abandoned": "hbcored was unresponsive for too long",
    "cause-peer-answers": "the peer still answers for the virtual IP",
    # -- Reasons for a group's placement -------------------------------------------------------------------------------
    "why-omitted": "stopped for a configuration change",
    "why-stopped-by-operator": "stopped by operator; start it with `hbctl group start {group}`",
    "why-pinned": "moved to {preferred_node} by operator; `hbctl group unpin {group}` allows failback",
    "why-pinned-elsewhere": "pinned to {preferred_node} by operator; `hbctl group unpin {group}` removes the pin",
    "why-stop-kills": "stopping {resource} after a failure; it is killed in {seconds} s",
    "why-stop-times-out": "stopping {resource} after a failure; that times out in {seconds} s",
    "why-stop-fails": "{failed_here}. Retrying; no other node can start the group until it stops",
    "why-duplicate-name": "another host also uses the name {node}, so nothing starts on that node",
    "why-standby-here": "{node} is in standby",
    "why-standby": "{node} is in standby",
    "why-start-failed-here": "{failed_here}. The node is retried after a delay",
    "why-start-failed-peer": "{failed_there}. The node is retried after a delay",
    "failed-unknown-cause": "failed on {node}",
    "why-start-failed": "failed to start on {node}",
    "why-start-not-ready": "the interface for its virtual IP does not exist",
    "why-leaving": "hbcored is shutting down on {node}",
    "why-config-differs": "the nodes do not have the same configuration yet",
    "why-state-lost": "{node} has lost its stored state, so the group may have been stopped on purpose",
    "why-sbd-stopped": "sbd is not running on {node}, so fence_sbd could not reset that node",
    "why-script-missing-here": "a required script is missing on {node}",
    "why-secret-missing-here": "a required secret file is missing or unusable on {node}",
    "why-disk-locked": "{node} has no write access to the shared disk: see the alarms in `hbctl status`, or "
    "the warnings of `hbctl fence list`",
    "why-unlisted": "may still be running on {previous_owner}, which was removed from the cluster",
    "why-unprobed": "its state on {unprobed} is unknown, so it is not started elsewhere",
    "why-resource-held": "waiting until {holder} has stopped its old resources on {node}",
    "why-active-elsewhere": "it has not stopped on {active} yet. Run `hbctl status` there, or `hbctl node fence NODE` "
    "if that node is down",
    "why-waits-for-group": "waiting for {starts_after} to start",
    "why-primary-stops": "the group that it depends on is stopping, restarting or stopped",
    "why-primary-disabled": "depends on {other}, which has a disabled resource",
    "why-awaits-dependents": "waiting for {dependents} to stop",
    "why-follows-group": "colocated with {runs_with}",
    "why-dependent-cannot-run": "avoids a node on which a colocated group ({dependents}) has failed or cannot run. "
    "Repair that group and clean it up, or stop it",
    "why-dependent-waits": "is about to move, because a colocated group ({dependents}) cannot run on {node}",
    "why-keeps-apart": "avoids the node of {prefers_apart} (anti-colocation), and another node can run it",
    "why-host-unseen": "{node} has not checked its interfaces and scripts yet",
    "why-address-no-subnet": "{node} has no interface in the virtual IP's subnet yet",
    "why-address-no-device": "the interface for its virtual IP is missing on {node}",
    "why-address-no-prefix": "the netmask of its virtual IP is unknown until the interface has an address in that "
    "subnet",
    "why-address-device-down": "the interface for its virtual IP is down on {node}",
    "why-address-ipv6-off": "IPv6 is disabled on the interface for its virtual IP on {node}",
    "why-address-on-port": "its interface on {node} is a bridge or bond member and receives no traffic",
    "why-not-home": "failover is manual, so it runs only on its home, {home}",
    "why-home-absent": "failover is manual, and its home, {home}, is unavailable",
    "why-no-home": "failover is manual, and no node is its home",
    "why-home-unconfirmed": "failover is manual, and {home} cannot ask its peer whether the group has moved",
    "why-takeover-scheduled": "the node that ran it is unreachable. It fails over at {failover_time}",
    "why-takeover-after-delay": "fails over after the `failover` delay in hbcore.yaml, or now with `hbctl group move "
    "{group} NODE`",
    "why-change-awaits-nodes": "its new resources wait until the change is applied and probed on {nodes}. A node "
    "that stays unreachable is fenced, or needs `hbctl fence confirm NODE`",
    "why-change-frozen": "its new configuration takes effect when the maintenance ends",
    "why-change-pending": "its new resources may still be running under the previous configuration",
    "why-group-removed": "it has been removed from the configuration",
    "why-peer-not-two-way": "no two-way heartbeat with {peer}",
    "why-peer-lost": "{peer} is unreachable",
    "why-peer-left": "{peer} has left the cluster",
    "why-peer-standby": "{peer} is in standby",
    "why-target-standby": "{node} is in standby; run `hbctl online {node}` first",
    "why-peer-not-ready": "{peer} is not ready to run it yet",
    "why-peer-isolated": "{peer} cannot reach ping target {ping_target}",
    "why-failback": "it fails back to a node that ranks higher",
    "why-failback-off": "failback to {preferred_node} is manual: use `hbctl group move`",
    "why-failback-after-start": "fails back to {preferred_node} once it has finished starting",
    "why-failback-waits": "waits before failing back, to be sure that {preferred_node} stays up",
    "why-failback-damped": "automatic failback is suspended because the group is flapping: it left {preferred_node} "
    "again after three failbacks in ten minutes",
    "why-failback-failed-earlier": "fails back once the recent failure on {preferred_node} has expired. To fail back "
    "now: `hbctl group cleanup {group}`",
    "why-isolated-handover": "ping target {ping_target} is reachable from {peer} but not from the active node",
    "why-one-way-claim": "the peer is taking over",
    "why-yielded": "running on {peer}",
    "why-probe-failed": "a probe failed on {node}",
    "why-stray-copy": "started on {node} outside the cluster",
    "why-suspended": "not serving: the lease expired, so the virtual IPs are removed. The group resumes if the other "
    "nodes confirm in time that none has taken over; otherwise its services are stopped",
    "why-lapsed": "lease expired (network down or too slow)",
    "why-isolated": "no host on its network is reachable",
    "why-peer-answers": "{peer} still answers for its virtual IP",
    "why-abandoned": "hbcored was unresponsive for too long, so the group was released",
    "why-alone-no-ping-target": "kept running: {peer} and ping target {ping_target} are unreachable, but other hosts "
    "on the network respond",
    "why-probing-resources": "{node} has not yet found out whether its resources are running there",
    "why-home-unsettled": "failover is manual, and the nodes have yet to compare its home and write it to disk",
    "why-catching-up": "{node} first compares the operators' commands with the other nodes",
    "why-ownership-unverified": "{node} has not yet confirmed that no other node has taken it over",
    "why-peer-probing": "waiting for {peer} to check whether it runs there",
    "why-left-to-peer": "{node} waits for another node to start it",
    "why-owner-silent": "its owner {peer} is not heard, and no other node has taken it over",
    "why-owner-waits": "its owner {peer} has not started it. The status on {peer} has the details",
    "why-too-few-votes": "waiting for votes: too many nodes vote for another owner, or cannot vote on it yet",
    "why-owner-may-serve": "its previous node is unreachable, and may keep its virtual IP for a few seconds",
    "why-stopping": "still stopping on {node}",
    "why-peer-claim": "{peer} is taking over",
    "why-less-preferred-waits": "takeover is delayed by one more deadtime to give priority to the preferred node "
    "{preferred_node}",
    "why-claiming-now": "{node} is taking over",
    "why-vip-answers": "no failover: {peer} sends no heartbeats, but MAC {holder} still answers for {ip}",
    "why-no-majority": "cannot run on {node}: no quorum",
    "why-vote-pending": "cannot run on {node} yet: hbcored has just started and must wait briefly before it can vote",
    "why-waits-for-fencing": "{previous_owner} is unreachable and may still be running it",
    "why-isolated-here": "{node} cannot reach the group's ping node or gateway, but another node can",
    "why-no-carrier": "one of its interfaces has no carrier on {node}",
    "cause-no-carrier": "interface lost carrier",
    "alarm-carrier": "{device} has no carrier on {node}, so {group} runs there only if no other node can run it",
    "check-failed": "{group}: health check {check} failed on {node}: {detail}",
    "check-passed": "{group}: health check {check} passes on {node}",
    "check-result-lost": "{group}: health check {check} no longer has a result on {node}",
    "cause-check-failed-here": "health check failed",
    "cause-check-unknown-here": "health check has no result",
    "cause-less-healthy": "health checks pass only on another node",
    "why-check-failed-here": "a health check fails on {node}: {checks}",
    "why-check-unknown-here": "a health check has no result on {node}",
    "why-check-failed-peer": "a health check fails on {peer}",
    "why-check-unknown-peer": "a health check has no result on {peer}",
    "why-check-pending": "waiting for the first results of its health checks",
    "why-less-healthy": "its health checks pass on another node, but not on {node}",
    "why-no-healthy-node": "starts as soon as a node passes its health checks (all_fail: stop)",
    "why-failback-delayed": "fails back once {preferred_node} has been able to run it for {failback_delay}",
    "alarm-check-active": "{group} runs on {node}, where a health check fails",
    "alarm-check-standby": "A health check of {group} fails on {nodes}, so a failover there would not restore the "
    "service",
    "alarm-check-stopped": "{group} is stopped because a health check fails on {nodes} (all_fail: stop). It starts as "
    "soon as a node passes",
    "alarm-resource-check": "{group}: the health check of {resources} fails on {node}",
    "alarm-failure-ignored": "{group}: {resource} has failed on {node}, and `on_fail: ignore` prevents its recovery: "
    "{detail}",
    "alarm-stray-copy": "{group}: a stray copy of {resources} was found on {node}",
    "alarm-start-slow": "{resource} has been starting on {node} for over a minute, and may take up to {seconds} s",
    "alarm-network-awaited": "{group} is down, and waits for the network of {node}",
    "alarm-group-overdue": "{group} has not been running on any node for longer than its operations may take",
    "target-unhealthy": "{group} would move to {node}, where its health checks do not pass",
    "plan-moves-to-healthy-node": "a health check fails on its current node",
    "check-failed-on-node": "{group} was not started on {node}, because a health check fails there",
    "start-awaits-group": "{group} cannot start while {subject} is stopped. It starts automatically after "
    "`hbctl group start {subject}`",
    "start-no-healthy-node": "{group} cannot start until a node passes its health checks (all_fail: stop). It then "
    "starts automatically",
    "check-leader": "{group}: {node} has become the leader, according to check {check}",
    "check-follower": "{group}: {node} is not the leader, according to check {check}: {detail}",
    "cause-not-leader-here": "no longer the leader",
    "why-not-leader-here": "{node} is not the leader",
    "why-not-leader-peer": "{peer} is not the leader",
    "why-follows-leader": "follows the leader (check {checks}). Failover and data safety are up to the service that "
    "elects it, such as Patroni",
    "alarm-no-leader": "{group} is stopped because there is no healthy leader among {nodes}",
    "alarm-several-leaders": "The leader check of {group} passes on several nodes: {nodes}. The service may have a "
    "split brain, or the check does not test for leadership",
    "plan-starts-on-leader": "on the node that its check reports as the leader",
    "plan-awaits-leader": "until its service elects a new leader; it then starts there",
    "standby-may-lead": "{group} stops if {node} becomes the leader while in standby. Exclude it from the election, "
    "for example with Patroni's nofailover tag",
    "why-witness-here": "{node} is a witness: it votes but runs no groups",
    "why-node-excluded": "the group is limited to other nodes",
    "why-no-quorum": "quorum lost",
    "cause-no-quorum": "quorum lost",
    "alarm-lost-node-quorum": "{node} is unreachable (no heartbeat). Votes: {votes}, needed: {needed}",
    "alarm-no-majority": "{node} has no quorum ({votes} of {expected} votes). No group can start on it, but an active "
    "exclusive group may keep running",
    # -- Forced quorum -------------------------------------------------------------------------------------------------
    "alarm-forced-quorum": "quorum is forced on {node}, so there is no failover and no protection against split brain",
    "asked-maintenance-on": "maintenance requested for {about}",
    "asked-maintenance-off": "end of maintenance requested for {about}",
    "maintenance-began": "{group} is in maintenance and is no longer managed",
    "maintenance-adopted": "{group} was found running after maintenance and is adopted",
    "maintenance-ended": "maintenance of {group} has ended",
    "maintenance-running": "{group} is in maintenance on {node}: no recovery and no failover",
    "maintenance-partly-running": "{group} is only partly running. It is in maintenance, and is not recovered",
    "maintenance-not-running": "{group} is not known to be running. It is in maintenance, and is not started",
    "maintenance-owner-lost": "{group} is in maintenance, and its node {node} is unreachable; no other node takes over",
    "maintenance-pending": "maintenance of {group} is not in effect yet: waiting for {nodes} to store it",
    "maintenance-duplicate": "{group} stays in maintenance: its resources are running on {nodes}. It is adopted once "
    "they run on only one node",
    "maintenance-partly-moved": "{group} stays in maintenance: a part of it runs on {nodes}, which is not its home",
    "maintenance-unaccounted": "{group} stays in maintenance: it may be running on {nodes}, which cannot be reached",
    "maintenance-probing": "{group} stays in maintenance: its state on {nodes} is not known yet",
    "maintenance-adopting": "{group} is leaving maintenance; that needs quorum and a working state disk, and a "
    "failing health check is given time to recover",
    "maintenance-no-failover": "groups in maintenance are not recovered and do not fail over, even if their node dies",
    "maintenance-waits": "maintenance stays pending until {nodes} can be reached or is confirmed off",
    "maintenance-may-fence": "a node can still be fenced or reset by its watchdog because of these groups, which also"
    " stops the groups in maintenance: {groups}",
    "maintenance-no-majority": "maintenance needs a majority of the nodes; forced quorum is not enough",
    "maintenance-one-scope": "name either a node or a group, not both",
    "maintenance-of-node": "{group} is on {node}, which is in maintenance. Run `hbctl maintenance off --node {node}`",
    "maintenance-of-dependent": "{dependent} is in maintenance and depends on {group}. Run "
    "`hbctl maintenance off --group {dependent}` first",
    "already-in-maintenance": "maintenance is already on",
    "not-in-maintenance": "maintenance is not on",
    "group-in-maintenance": "{group} is in maintenance. Run `hbctl maintenance off` first. That starts its stopped "
    "services, so `systemctl mask` any that must not start, on every node",
    "reload-group-in-maintenance": "reload refused: the new configuration changes the resources or removes the node "
    "of {name}, which is in maintenance. Run `hbctl maintenance off`, then `hbctl system reload`",
    "mode-maintenance": "{node} accepts no groups until `hbctl maintenance off --node {node}`",
    "plan-maintenance-on": "left as it is: not started, stopped, restarted or moved",
    "plan-maintenance-off": "probed on every node, and adopted where it runs; its stopped resources are started",
    "plan-maintenance-off-unknown": "leaves maintenance; this node's configuration does not have it",
    "plan-maintenance-unmanaged": "in maintenance: keeps running without hbcored",
    "plan-maintenance-no-takeover": "in maintenance: no other node takes over",
    "why-maintenance": "the group is in maintenance",
    "why-node-maintenance": "the node is in maintenance and accepts no groups",
    "asked-force-quorum": "quorum is forced on {about}",
    "forced-quorum-ended": "forced quorum has ended",
    "mode-forced": "{node} runs groups without quorum until it reboots or a majority of the nodes is back",
    "force-risk": "if {nodes} are in fact running, they may serve the same addresses and accept other configuration "
    "changes",
    "force-needs-fencing": "exclusive groups wait until {nodes} are off. Fence devices are used automatically; "
    "otherwise check each machine and run `hbctl fence confirm NODE`",
    "force-two-nodes": "a two-node cluster does not use quorum. If the peer is off, run `hbctl fence confirm NODE`",
    "force-already": "quorum is already forced on {node}",
    "force-has-quorum": "this node already has quorum",
    "force-witness": "{node} is a witness and cannot run groups. Force quorum on a node that can",
    "force-other-node": "quorum can be forced only locally. Run the command on {node}",
    "force-node-list-differs": "a node configured with a different list of cluster nodes is sending heartbeats, so "
    "the cluster may be running without this node",
    "force-node-running": "{node} is running: it sends heartbeats but does not receive them. Repair the network",
    "force-initdead": "{node} may still be booting. Try again after the startup timeout (initdead)",
    "force-node-answers": "a node that appears offline still responds on the network of {group}. Repair the heartbeat "
    "links, or power that node off. If the network answers for it: `hbctl fence confirm NODE --ignore-arp`",
    "force-watchdog": "{group} is still active on this node, and the other nodes may be waiting for the watchdog to "
    "reset it. Try again once the group has stopped",
    "command-not-joined": "{node} has just started, and has not heard its peers yet. Try again when it has joined "
    "them, or after initdead",
    "command-duplicate-name": "This host has not joined the cluster, because another host is also called {node}. Run "
    "the command on another node, or remove the duplicate and restart hbcored here",
    "command-no-quorum": "{node} has no quorum, so no group can start or move. Restore the other nodes. If they are "
    "down for good, run `hbctl cluster force-quorum`",
    "why-unfenced": "quorum is forced, so it starts only after every offline node is fenced or confirmed off",
    "why-peer-no-quorum": "{peer} has no quorum: forced quorum applies only to this node",
    "why-ping-target-lost": "no failover: {node} cannot reach ping target {ping_target}, so it may itself be isolated",
    "why-ping-target-unstable": "no failover yet: ping target {ping_target} must first respond for one full deadtime",
    "why-host-answers": "no failover: {peer} sends no heartbeats, but the host still responds",
    "why-left-blocked": "no failover: it failed to stop on {peer}, and may still be running there",
    "why-node-list-differs": "not started: {peer} has not been heard, and another host has a different node list",
    "why-started-alone": "not started: {node} has not heard {peer} since it started",
    "why-timing-unconfirmed": "not started: {peer} has not confirmed this node's longer deadtime or grace period",
    "why-vip-foreign": "no failover yet: an unknown host (MAC {mac}) answers for {ip}",
    "why-unreadable": "not started: {peer} runs an incompatible version of hbcored, and may be running the group",
    "why-initdead": "waiting for {peer} to join, until the startup timeout (initdead) expires",
    "why-one-way": "no failover: {peer} sends heartbeats but does not receive them",
    "why-peer-late": "{peer} is silent, and counts as lost once the deadtime has ended",
    "why-probing": "checking whether its virtual IP is in use",
    # -- Protection levels and gaps ------------------------------------------------------------------------------------
    "level-full": "an exclusive group fails over only after its node is confirmed off",
    "level-address": "an unreachable node cannot keep a virtual IP",
    "level-two-node": "before a failover, the network is probed to see if the peer still responds",
    "level-none": "nothing prevents two nodes from running a group at the same time",
    "gap-H1": "it is taken over without proof that it has stopped, so the group could run on both nodes if the active "
    "node is paused, or is isolated and does not stop it in time",
    "gap-H2": "if all direct paths between the nodes fail while both still reach ping target {ping_target}, both "
    "nodes would run the group",
    "gap-H3": "the group's network has no ping node or gateway, so an isolated node would take over: add `ping "
    "ADDRESS` with the router's address to ha.cf",
    "gap-H4": "if the active node hangs and its network also fails, the peer takes over while the hung node may "
    "still write to the disk, which can corrupt data",
    "gap-H5": "a paused virtual machine briefly keeps running the group when it resumes, even after a failover",
    "gap-H6": "the kernel cannot block the virtual IP if hbcored hangs ({error}), so it may stay active on the "
    "failed node for up to {seconds} s. Failover is delayed by that time",
    "gap-H7": "the weakest key in authkeys has only {bits} bits, so heartbeats could be forged: replace it with "
    "`hbctl cluster rotate-key`",
    "gap-unfenced": "no fence device covers {nodes}, so a failure there cannot be resolved by fencing: add one with "
    "`hbctl fence add`",
    "gap-lockout": "the group does not keep all its data on the disks that storage fencing reserves, so a lockout is "
    "no proof that it has stopped",
    "gap-no-status": "a script with `has_status: false` is never probed or monitored, so its status reveals neither a "
    "failure nor a copy that was started outside the cluster",
    "gap-no-process": "a unit that stays active without a process (`RemainAfterExit=yes`) has no health check, so a "
    "failure of its service would not be noticed",
    "gap-no-watchdog": "no watchdog is active, so a hung owner needs an operator: its host still answers, and its "
    "groups wait for `hbctl node fence`",
    "gap-blind": "{peer} does not answer ARP or NDP probes for the virtual IP while it runs the group. A failover "
    "therefore cannot verify that the group has stopped: check arp_ignore and the firewall on {peer}",
    "gap-suspended": "neither node can reach ping target {ping_target}, so in a network partition they cannot tell "
    "which one is isolated: check {ping_target}",
    # -- Alarms --------------------------------------------------------------------------------------------------------
    "alarm-lost-node": "{node} is unreachable (no heartbeat). No redundancy until it is back",
    "alarm-left-blocked": "hbcored on {node} has exited after it failed to stop {group}: {reason}",
    "error-in-log": "the error is in the log of {node}",
    "alarm-node-not-seen": "{node} has not been seen since startup. No redundancy until it joins",
    "alarm-incompatible-version": "no heartbeat from {node} can be read: {source} runs an incompatible version of "
    "hbcored",
    "alarm-one-way": "{node} sends heartbeats but does not receive them",
    "alarm-no-heartbeat": "no heartbeat from {node} on {link}: {reason}",
    "alarm-link": "heartbeat link {link} to {node} is down, leaving only {left}. If that fails too, neither node can "
    "tell whether the other is down",
    "alarm-group-state-unknown": "the state of {group} on {node} is unknown, which can block a failover",
    "alarm-no-failover-target": "{peer} cannot take over {group}: {failed_there}",
    "alarm-failed-earlier": "{group} failed on {nodes} recently, so a failover there may not succeed",
    "alarm-change-incomplete": "{group} stays stopped until a configuration change is complete",
    "alarm-suspended": "{group} stays stopped until the cluster is started",
    "alarm-hook-failed": "{group}: hook failed on {node} ({events})",
    "alarm-unmanaged": "hbcored on {node} died. Its services are still running but are unmanaged",
    "config-settings-files": "ha.cf or hbcore.yaml",
    "alarm-config": "settings of {node} differ ({differences})",
    "alarm-duplicate-node-name": "duplicate node name: another host (MAC {macs}) is also called {node}",
    "alarm-duplicate-node-ignored": "two hosts use the node name {node}. The second one (MAC {macs}) is ignored",
    "alarm-join-refused": "{node} cannot join the cluster, because another host (MAC {macs}) already uses its name",
    "alarm-interface-missing": "interface {device} does not exist on {node}; waiting for it ({uses})",
    "alarm-hostname-changed": "the hostname is now {hostname}, but ha.cf has {node}. hbcored keeps running but would "
    "fail to restart",
    "alarm-disk": "{node} cannot write its state to disk ({error}). Running services continue, but with three or more "
    "nodes it cannot vote for or take over an exclusive group",
    "alarm-disk-full": "the file system of /var/lib/hbcore on {node} is full. The node's state has reserved space, but "
    "no history is recorded and configuration changes may fail",
    "alarm-restart-would-fail": "hbcored on {node} is running but would fail to restart ({reason})",
    "alarm-data-disk-full": "{group}: {paths} is full",
    "alarm-data-disk-slow": "{group}: a write to {paths} on {node} has not finished in time",
    "alarm-data-disk-read-only": "{group}: {paths} on {node} is read-only, although it is configured to be writable",
    "disk-io-error": "a write to {directory} failed with an I/O error",
    "disk-became-read-only": "{directory} has become read-only",
    "free-space": "Free space on the node that runs {group}",
    "free-space-without-service": "Free space on the node that runs {group}. If it cannot start, first run `hbctl "
    "resource disable {resource} --group {group}` and `hbctl group cleanup {group}`, and enable the resource afterward",
    "alarm-share": "{group}: {share} is not responding, so access to {directory} on {node} hangs",
    "alarm-tunnel": "{node} receives heartbeats from {peer}, but its TCP connections to that node fail ({reason})",
    "tunnel-stalls": "large packets get no answer",
    "alarm-ping-unreachable": "ping node {ping_target} is unreachable from {node}. That node may be unable to take "
    "over groups",
    "alarm-ping-flapping": "ping node {ping_target} responds only intermittently, so {node} may be unable to take "
    "over groups",
    # -- Plans ---------------------------------------------------------------------------------------------------------
    "mode-standby": "{node} accepts no groups until `hbctl online {node}`",
    "mode-online": "{node} can run groups again",
    "failover-may-lose-writes": "if the data of {group} is replicated, writes that {node} has not received are lost",
    "plan-new-home": "{node} becomes its home, and only a command moves it from there",
    "plan-pinned": "pinned to {node} until `hbctl group unpin {group}`",
    "plan-pinned-for": "pinned to {node} for {duration}, or until `hbctl group unpin {group}`",
    "move-expires": "after {duration}, {group} is stopped and moved back to {node}, unattended",
    "plan-restart": "restarts {resources}. Virtual IPs stay up. If a start fails, the group fails over",
    "plan-restart-after-address": "{address} is a virtual IP and is not restarted. Restarts the services after it: "
    "{resources}. If a start fails, the group fails over",
    "nothing-to-restart": "nothing to restart in {group}: no service is affected, and virtual IPs stay up",
    "restart-not-running": "{group} is not fully running: `hbctl status` shows why",
    "restart-config-differs": "configuration of {group} differs on {node}: run the command on that node",
    "plan-stop-kept": "{group} is already stopped, and now stays stopped after `hbctl cluster start --all`",
    "plan-stop-deferred": "{node} is unreachable. The group stops there once contact is restored, and does not start "
    "elsewhere before that",
    "plan-pin-removed": "no longer pinned to {node}",
    "plan-failures-cleared": "failures are cleared",
    "plan-node-failures-cleared": "failures on {node} are cleared",
    "plan-failback-resumed": "failback is automatic again",
    "plan-failback-wait-reset": "recent failbacks no longer lengthen the wait before the next one",
    "plan-start-if-vip-free": "only if {other} no longer holds the virtual IP",
    "plan-confirm-removed-node": "you confirm that the removed node {node} no longer runs the group",
    "plan-stops-with-primary": "stops first, because it depends on a group that stops or leaves",
    "plan-restarts-with-primary": "stops first and starts again, because it depends on a group that is interrupted",
    "plan-moves-with-other-group": "because another group moves",
    "by-failback": "fails back after a wait, to be sure that its preferred node stays up",
    "change-needs-home": "the change stops {group}, which needs to be running to get its home. Revert any edit of "
    "the files with `hbctl config discard`. Then run `hbctl group edit {group} --failover manual`, and repeat the "
    "change",
    "change-cannot-start": "the change would interrupt {group}, and no node could start it again. See `hbctl status`",
    "change-node-unreachable": "{node} is unreachable and may be running resources, so none can be added, removed or "
    "changed. Bring it back, or run `hbctl node fence {node}` if it has a fence device. If you are sure that it is "
    "off, run `hbctl fence confirm {node}`",
    "change-departure-in-doubt": "{node} has left the cluster, but not every node can confirm that, for example after "
    "a reboot. A change of resources could get it fenced. Run `hbctl cluster start` on {node}, or power it off and run "
    "`hbctl fence confirm {node}`",
    "change-awaits-earlier": "{node} has not applied an earlier change yet, and resources change one version at a "
    "time. See `hbctl status` on {node}, and then try again",
    "change-stop-failed": "{node} has failed to stop a resource that an earlier change made obsolete. Stop it by hand, "
    "run `hbctl group cleanup {group}` on {node}, and then try again",
    "plan-leaves-excluded": "because its node is no longer among its nodes",
    "plan-moves-by-constraint": "to satisfy a constraint between groups",
    "plan-moves-to-preferred": "fails back automatically to a node that ranks higher",
    "move-may-fail": "it failed on {node} recently, and may fail there again",
    "declared-off": "{node} counts as fenced until it rejoins",
    "no-backup-left": "no redundancy: only {node} can run groups after this",
    "service-down": "{group} is down until it is started again",
    "cleanup-confirms-stop": "this confirms that the resources that failed to stop on {nodes} have been stopped by "
    "hand. If one still runs although its status does not show it, {group} will run twice and can corrupt its data",
    "peer-may-take-over": "the command cannot reach {other}: if that node is running, it will take over {group}",
    "confirm-off-warning": "if {node} is in fact running, its groups will run on two nodes and corrupt data on shared "
    "disks",
    "started-alone-warning": "if {node} was replaced or missed a configuration change while it was down, its groups "
    "can run twice or use old data",
    "already-standby": "{node} is already in standby",
    "other-standby": "{other} is already in standby, so no node would be left to run groups",
    "not-standby": "{node} is not in standby",
    "no-two-way-heartbeat": "cannot send the command to {node}: no two-way heartbeat",
    "needs-explicit-move": "{group} has manual failover, and would stay on {node}. First run `hbctl group move "
    "{group} {other}` or `hbctl group stop {group}`",
    "needs-failover": "this command does not fail {group} over: {reason}",
    "failover-needs-confirmation": "{node} may still be running {group}, and no fence device can stop that. Make sure "
    "that it is off, run `hbctl fence confirm {node}`, and repeat this command",
    "failover-home-not-lost": "{node} may be running {group}, and has only just become unreachable or is still in "
    "contact with other nodes. Try again in a few seconds, or on another node",
    "failover-from-isolated": "{node} cannot reach its ping target, so it may be the isolated node. If {peer} has "
    "really failed, run `hbctl node fence {peer}` first",
    "needs-standby": "{group} has manual failover, and would stay on {node}. Run `hbctl standby {node}` while it is "
    "serving, or `hbctl group stop {group}`",
    "no-other-node": "cannot move {group} to {other}: {reason}. To stop it: `hbctl group stop {group}`",
    "nothing-to-move": "{node} has no groups to hand over (scope: {scope})",
    "nothing-to-take-over": "nothing to take over: the groups are already on {node}",
    "cannot-move": "cannot move {group} to {node}: {reason}",
    "no-such-group": "unknown group {group}; available: {known}",
    "no-such-node": "unknown node {node}; available: {known}",
    "already-on-node": "{group} is already on {node}",
    "not-stopped": "{group} was not stopped by an operator: `hbctl status` shows why it is not running",
    "already-starting": "{group} is already set to run",
    "already-confirmed-off": "{node} is already known to be off",
    "not-pinned": "{group} is not pinned to a node",
    "already-running": "{group} is already running on {node}",
    "already-stopped": "{group} is already stopped",
    "nothing-to-clean": "{group} has no known failures to clear",
    "no-such-resource": "{group} has no resource {resource}; available: {known}",
    "fence-self": "{node} is the local node and cannot fence itself",
    "fence-after-stall": "this node has just stalled, and may have missed heartbeats from {node}. Repeat the command",
    "fence-node-alive": "{node} is not off: it is sending heartbeats ({contact})",
    "node-unreadable": "{node} may be running: heartbeats of an incompatible version of hbcored arrive. Stop hbcored "
    "on their sender (see `hbctl health`), and try again after initdead",
    "fence-node-awaited": "{node} may still be starting. Try again when it is declared unreachable, after initdead",
    "fence-probing": "{node} has just become unreachable and is still being probed. Try again in a second",
    "fence-witness-unprobed": "a witness cannot check whether {node} still responds, and no server reports that it "
    "does not. Run this command on a server",
    "fence-excluded-unprobed": "only a node that may run the groups of {node} can check whether it still responds. "
    "Run this command on {other}",
    "witness-cannot-fence": "{node} is a witness, and has no access to fence devices. Run this command on a server",
    "fence-vip-responds": "{node} does not seem to be off: it still responds on {ip}. "
    "If it is off and the network answers for it, run `hbctl fence confirm {node} --ignore-arp`, and see "
    "`arp_replies: untrusted` in hbcore.yaml",
    "ignore-arp-warning": "ARP and NDP replies for {node} are ignored until it returns. They may be the only sign that "
    "the wrong machine was powered off",
    "fence-host-responds": "{node} responded a moment ago and may still be running {group}: failover waits until it "
    "stops responding",
    "too-many-overrides": "the cluster has reached its limit of {max} overrides",
    "fence-no-device": "{node} has no fence device (`fencing` in hbcore.yaml). If you have verified that it is off, "
    "run `hbctl fence confirm {node}`",
    "preview-only": "this action can only be previewed, not executed",
    "fence-in-progress": "{node} is already being fenced",
    "plan-power-off": "{node} is powered off or reset immediately; unsaved data is lost",
    "plan-lock-out": "{node} is locked out of the shared disks immediately; unsaved data is lost",
    "plan-lock-out-or-power-off": "{node} is locked out of the shared disks or powered off; unsaved data is lost",
    "after-fencing": "once {node} has been fenced",
    "after-watchdog": "after the watchdog has reset {node}",
    "after-probe": "if {node} and the virtual IP no longer respond to probes",
    "no-node-left": "no other node can run it",
    "quorum-kept": Plural(
        "quorum is kept: {left} of {votes} votes remains, {majority} needed",
        "quorum is kept: {left} of {votes} votes remain, {majority} needed",
        by="left",
    ),
    "quorum-lost": Plural(
        "quorum is lost: {left} of {votes} votes remains, {majority} needed; no group starts, and only exclusive "
        "groups may keep running",
        "quorum is lost: {left} of {votes} votes remain, {majority} needed; no group starts, and only exclusive "
        "groups may keep running",
        by="left",
    ),
    "mode-shutdown": "hbcored stops on {node}",
    "shutdown-loses-quorum": "without {node} the cluster has no quorum, and these groups would stop: {groups}",
    "shutdown-stops-groups": "without {node} no node can run these groups: {groups}",
    "no-nodes-remaining": "no node is left",
    "state-changed": "the cluster state has changed since this plan was made: review the new plan",
    "unknown-verb": "unsupported command {verb}; available: {known}",
    "no-such-command-id": "command {command_id} is unknown or has expired",
    "not-started-on-node": "{group} has not started on {node} yet (local state: {state})",
    "start-failed-on-node": "{group} failed to start on {node}: see `hbctl status`",
    "not-stopped-yet": "{group} has not stopped yet",
    "not-started-yet": "{group} has not started on any reachable node yet",
    "not-started-because": "{group} has not started: {reason}",
    "stop-failed-on-node": "{group} failed to stop on {node}: see `hbctl status`",
    "stop-unconfirmed": "{node} has not received the command and may run {group}. If {node} is powered off: `hbctl "
    "fence confirm {node}`",
    "group-in-transition": "{group} is still in state {state} on {node}",
    "group-still-probing": "{node} is still checking whether it runs {group}",
    "group-still-active": "{group} is still active on {node}",
    "command-not-saved": "{node} has not saved the command to disk yet",
    "command-save-failed": "{node} could not save the command to disk. The command is being executed, but a restart "
    "may revert it: check the file system of /var/lib/hbcore",
    "command-not-received": "{node} has not confirmed the command yet",
    "command-no-majority": "{node} has no quorum, so the command has not reached a majority of the nodes",
    "not-restarted-yet": "{group} has not been restarted on {node} yet",
    "restart-not-completed": "the restart of {group} on {node} could not begin or did not complete: see `hbctl status` "
    "and `hbctl events`",
    "command-superseded": "the command for {subject} is no longer in effect; `hbctl events` shows why",
    "fence-pending": "{node} is not confirmed off yet",
    "fence-device-failed": "{node} could not be fenced: {error}",
    "failover-fence-failed": "{node} could not be fenced: {error}. If you have verified that it is off, run `hbctl "
    "fence confirm {node}`, and repeat this command",
    "failover-home-returned": "{node} is sending heartbeats again",
    "failover-state-changed": "{group} can no longer start as planned, although {node} was fenced. Repeat this command",
    "failover-abandoned": "{group} was not failed over, and its home is unchanged",
    "fence-disproved": "{node} is not off: its heartbeats were received after the confirmation",
    "standby-by": "put in standby by {by}",
    "standby-because": "put in standby by {by}: {reason}",
    # -- The daemon and pulse ------------------------------------------------------------------------------------------
    "fencing": "fencing {node}: it is unreachable and may still be running a group",
    "fence-canceled": "fencing of {node} was canceled because it is no longer needed",
    "fencing-stop-failed": "fencing {node}: it failed to stop an exclusive group",
    "self-fencing": "{group}: failed to stop, so the watchdog will reset this node to let another one take over",
    "fencing-one-way": "fencing {node}: it may be running a group but has stopped receiving network traffic",
    # Only in the histories that 1.0.0 has stored.
    "fencing-standby": "fencing the standby {node}: it has stopped receiving heartbeats, and could fence the owner",
    "fenced": "{node} was fenced, as confirmed by its fence device",
    "confirm-off-revoked": "{node} is sending heartbeats although {by} confirmed it off; the confirmation is revoked",
    "fence-failed": "fencing {node} failed: {error}. If you have verified that it is off: `hbctl fence confirm {node}`",
    "alarm-not-confirmed-off": "{node} has not been seen since startup and its fence device does not report it off "
    "({error}), so groups that it may be running cannot start",
    "alarm-fence-failed": "fencing {node} failed, so its groups are not started elsewhere: {error}",
    "watchdog-inactive": "the watchdog is not active ({error}), so the host will not be reset if hbcored hangs",
    "softdog-loaded": "loaded the kernel module softdog, because the watchdog {device} was missing",
    "watchdog-active": "the watchdog is active",
    "alarm-membership-change": "a membership change is in progress, so {nodes} must both be up to run groups",
    "alarm-watchdog": "watchdog {device} on {node} is not active ({error}), so if that node hangs, failover of "
    "exclusive groups will need manual confirmation",
    "alarm-disk-unlisted": "{group} uses {disk}, which `devices` of {agent} for {node} omits, so storage fencing does "
    "not fail it over",
    "alarm-disk-missing": "{device} is missing, unreachable or not unique on {node}, so {group} cannot start there",
    "alarm-disk-reserved": "{disk} has a SCSI reservation but no storage fence device, so a node without a registered "
    "key cannot write to it",
    "alarm-disk-in-use": "{device} is in use on {node} while {group} runs on another node: {holder}",
    "alarm-disk-not-released": "{group} cannot stop on {node}, because {device} is still in use: {holder}",
    "disk-not-released": "{device} was unmounted, but is still in use: {holder}",
    "disk-ambiguous": "{device} matches several disks. Detach the clone, or name the disk by its path in "
    "/dev/disk/by-id",
    "disk-wrong-mount": "{other} is mounted on {directory} instead of {device}",
    "disk-stale-mount": "{device} was mounted here while another node used it: {holder}. Unmount it, and check the "
    "file system",
    "disk-holder-mount": "it is mounted on {directory}",
    "disk-holder-namespace": "it is mounted on {directory} in the mount namespace of process {pid} ({program})",
    "disk-holder-process": "process {pid} ({program}) has it open",
    "disk-holder-unknown": "the holder was not found, and may be a process with open files after `umount -l`",
    "alarm-disk-lock": "{node} has no write access to the shared disk, so it cannot start exclusive groups: {error}. "
    "Retrying continuously",
    "disk-fenced": "{node} has lost its reservation key on {disk}, so another node may have fenced it. Rebooting now",
    "disk-key-unregistered": "its SCSI reservation key is not registered yet",
    "alarm-secret-differs": "Secret file {paths} differs between {node} and {peer}, so a failover may fail",
    "alarm-keys-not-rotated": "{node} still accepts the keys that were on {nodes} before its removal from the cluster",
    "secret-fetched": "copied the missing secret file {path} from {peer}",
    "alarm-fence-device": "{node} cannot be fenced: {agent} is not responding: {error}. A failover that requires "
    "fencing it will need manual confirmation",
    "alarm-fence-ineffective": "{agent} cannot fence {node}: {error}",
    "alarm-fence-redundancy": "fence device {agent} of {node} is not responding: {error}. {node} can still be fenced "
    "with another device",
    "why-fencing-awaits-online": "its previous node is not fenced while every node that could take over is in standby",
    "why-fencing-no-successor": "its previous node is not fenced while no other node can run it",
    "why-peer-blocked": "it failed to stop on {blocked}",
    "why-peer-needed": "it failed to stop on {blocked}, which is not fenced: the other nodes could not replace it",
    "why-peer-spared": "it failed to stop on {blocked}, which {node} does not fence: {node} has restarted after a "
    "recent failure of its own, so they could fence each other in turn",
    "why-fencing": "waiting until its previous node is fenced",
    "why-fencing-withheld": "no failover: {peer} sends no heartbeats, but is not fenced while its host still answers",
    "why-still-answers": "not started: its previous node was confirmed off, but MAC {holder} still answers for {ip}",
    "why-being-fenced": "the node is being fenced, so nothing starts on it until the result is known",
    "why-waits-for-stop": "{peer} is unreachable and has no fence device. The takeover waits until {peer} has had "
    "time to stop the group. If it is off: `hbctl fence confirm {peer}`",
    "why-grace-period": "{peer} is unreachable, and is not fenced before the grace period has ended",
    "daemon-started": "hbcored {version} started",
    "daemon-reloaded": "hbcored reloaded; resources unaffected",
    "daemon-died": "an hbcored process crashed or hung, and was replaced; see `journalctl -u hbcored`",
    "orphaned-scripts-killed": Plural(
        "killed {count} script left running by the previous hbcored; probing its resource again",
        "killed {count} scripts left running by the previous hbcored; probing their resources again",
    ),
    "reload-failed": "the new hbcored failed to start, so the old one keeps running: see `hbctl config check` and the "
    "log",
    "reload-failed-systemd": "the new hbcored could not take over, so systemd is stopping the old one and its "
    "services: see the preceding event and `hbctl config check`. Next time use `hbctl system reload`, which keeps "
    "the old hbcored running if the new one fails",
    "reload-process-died": "reload canceled: an hbcored process died, possibly for lack of memory. The old hbcored "
    "keeps running, and services are not affected. Make sure that 70 MB are free (`free -m`), then run `hbctl system "
    "reload`",
    "reload-incompatible-version": "reload refused: the new hbcored is incompatible with the running one. Run `hbctl "
    "cluster stop --all`, install the new version on every node, and run `hbctl cluster start --all`",
    "reload-older-release": "reload refused: the new hbcored is an older release, which cannot read the stored state. "
    "The running one continues. Install the newer release again",
    "reload-name-changed": "reload refused: the cluster or node name has changed. Run `hbctl cluster stop`, then "
    "start hbcored",
    "reload-watchdog-changed": "reload refused: ha.cf no longer names the armed watchdog, which would reset this node. "
    "Run `hbctl cluster stop`, then start hbcored",
    "reload-keys-incompatible": "reload refused: the other nodes may not have the new key in authkeys, and would "
    "consider this node lost. Restore the file, then run `hbctl cluster rotate-key`",
    "reload-local-node-removed": "reload refused: the local node {name} is not in the new configuration. To take it "
    "out of the cluster, run `hbctl cluster stop`",
    "reload-multiple-node-changes": "reload refused: the new configuration changes more than one node ({name}). "
    "Change one node at a time with `hbctl node`",
    "reload-needs-two-steps": "reload refused: going from two nodes to three or back ({name}) changes the quorum mode "
    "and takes two steps. Use `hbctl node`",
    "reload-node-not-stopped": "reload refused: the new configuration removes {name}, which may still be running. Run "
    "`hbctl cluster stop` there or, if it is off, `hbctl fence confirm {name}`; then run `hbctl system reload`",
    "reload-node-unreachable": "reload refused: the node list cannot change while {name} is unreachable",
    "reload-timing-unconfirmed": "reload refused: {name} did not confirm the longer deadtime or grace period, and "
    "could take over too early. Restore the heartbeats or, if that node is off, run `hbctl fence confirm NODE`; "
    "then reload again",
    "reload-last-link": "reload refused: the edit of {location} leaves no heartbeat link to {name} that is known to "
    "work. Restore the old link, and remove it only once the new one works; see `hbctl link list`",
    "reload-config-mismatch": "reload refused: the node list cannot change while {name} has a different configuration",
    "reload-owner-disputed": "reload refused: the node list cannot change while the nodes disagree on the owner of "
    "{name}. Try again in a few seconds",
    "reload-timeout": "reload canceled: {name} did not load the new configuration within 60 s. See `hbctl events`",
    "reload-agent-missing": "reload refused: {name} is running, but its agent is missing or unusable. See `hbctl "
    "config check`, restore the agent, then run `hbctl system reload`",
    "reload-secret-unusable": "reload refused: a running group needs the secret file {name}, which is missing or "
    "unusable. See `hbctl config check`, correct the file, then run `hbctl system reload`",
    "pulse-died": "the heartbeat process of hbcored died; restarting it",
    "pulse-removes-vips": "hbcored: removing the virtual IPs of {groups}: the network is unreachable or hbcored is "
    "hung",
    "message-repeated": Plural(
        "message repeated {count} time in {seconds} s: {last}",
        "message repeated {count} times in {seconds} s, most recently: {last}",
    ),
    "log-lines-dropped": Plural(
        "{count} log line dropped: it could not be written in time",
        "{count} log lines dropped: they could not be written in time",
    ),
    "authkeys-reloaded": "authkeys reloaded; signing with key {id} ({method})",
    "authkeys-invalid": "authkeys is invalid; keeping the current keys: {problem}",
    "config-files-changed": "ha.cf, haresources or hbcore.yaml has changed. Run `hbctl system reload` to reload",
    "hbcored-config-invalid": "hbcored did not start: {path} has the errors above. To list them again, run `hbctl "
    "config check {path}`",
    "hbcored-about": "High-availability daemon: heartbeats, failover and virtual IPs. Runs in the foreground.",
    "hbcored-config": "directory with ha.cf, authkeys and haresources",
    "hbcored-state": "directory for persistent state",
    "hbcored-runtime": "directory for the control socket",
    "hbcored-node": "name of this node (default: uname -n)",
    "hbcored-os-error": "hbcored: {path}: {error}",
    "socket-path-long": "hbcored: {path}/hbcore.sock is longer than {max} bytes: choose a shorter --runtime",
}
