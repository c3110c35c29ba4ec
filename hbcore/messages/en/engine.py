"""Messages of the engine, the daemon and pulse: events, reasons, protection gaps, alarms and plans.

Codes that start with "why-" explain a group's placement or why it is not running; "hole-" codes are protection gaps.
"""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # -- Peers and links -----------------------------------------------------------------------------------------------
    "peer-two-way": "{node} and this node hear each other",
    "peer-one-way": "heartbeats from {node} arrive here, but {node} does not receive ours: check the firewall there "
    "(`hbctl firewall` prints the rules that it needs) and the network",
    "peer-lost": "{node} is lost: no heartbeat came from it within deadtime",
    "peer-not-met-of-many": "{node} has not been heard since this node started",
    "peer-not-met": "{node} has not been heard since this node started, so this node starts its groups, too",
    "peer-left-cleanly": "hbcored was stopped on {node}, so this node may start its groups",
    "peer-never": "nothing has been heard from {node} since this node started",
    "peer-restarted": "{node} restarted",
    "stalled": "hbcored did not run for {ms} ms (the machine was paused or overloaded) and could not receive "
    "heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into "
    "hbcore.yaml",
    "device-awaited": "there is no network device {device} on this node: hbcored waits for it ({uses})",
    "device-came": "the network device {device} is there now ({uses})",
    "carrier-up": "{device} has a link again",
    "mac-changed": "{device} has another hardware address: the addresses on it are announced again",
    "carrier-down": "{device} lost its link",
    "link-lost": "no heartbeat of {node} arrives by {link} any more; it is still heard by {left}",
    "link-back": "heartbeats of {node} arrive by {link} again",
    "heartbeat-late": "no heartbeat has come from {node} for {seconds} s; after {deadtime} s it counts as lost",
    "node-stopped": "hbcored was stopped on {node}: `systemctl start hbcored` there starts it again",
    "link-node-stopped": "hbcored was stopped there",
    "link-is-late": "the last heartbeat is later than warntime",
    "link-is-one-way": "heartbeats arrive here, but ours do not arrive there",
    "link-is-down": "no heartbeat arrived within deadtime",
    "arp-deaf": "{device}: ARP and NDP cannot be listened to ({error}): a conflict about an address there is not seen",
    "clients-told": Plural(
        "{ip}: {count} client connection to the other node was reset, so that the client connects anew",
        "{ip}: {count} client connections to the other node were reset, so that the clients connect anew",
    ),
    "clients-unseen": "this kernel does not list TCP connections ({error}: it needs inet_diag and tcp_diag). After a "
    "move, clients that wait for an answer learn of it only by their own timeout",
    "config-differs-now": "{node} runs by other files than this node. That is right for some seconds while a change is "
    "loaded. If it stays, `hbctl status` says what to do",
    "config-agrees": "the files of {node} are the same as this node's again",
    "rules-changed": "{node} passed on an operator's order",
    # -- Groups --------------------------------------------------------------------------------------------------------
    "group-started": "{group} is started",
    "group-stopped": "{group} is stopped ({why})",
    "group-found": "{group}: found running here: {resources}",
    "claiming": "{group}: this node is about to take it over",
    "claim-dropped": "{group}: the takeover was given up before anything was started",
    "taken-over": "{group}: this node takes it over, since {peer} is lost",
    "moving": "{group}: handing over to {to} ({why})",
    "right-passed": "{group}: {to} runs it from now on ({why})",
    "yielded": "{group}: it ran on both nodes. {peer} keeps it, and it is stopped here",
    "both-hold": "{group}: it runs on {peer}, too. This node keeps it, and {peer} has to stop it",
    "contest-over": "{group}: it runs on this node alone again, and its addresses are announced anew",
    "lapsed": "{group}: the network did not answer this node in time (it is cut off, or too slow), so its addresses "
    "are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time",
    "lapsed-late": "{group}: this node's heartbeat process was held up, so the kernel blocked the group's addresses. "
    "They are removed here",
    "found-shut": "{group}: its services run here, but clients cannot reach its addresses until this node hears the "
    "other one or counts it as lost",
    "guard-lost": "somebody removed the kernel's rules that guard the addresses (as `nft flush ruleset` does). They "
    "are installed again",
    "guard-restored": "the kernel guards the addresses again",
    "guard-none": "the kernel cannot block the addresses when hbcored freezes ({error}), so the other node would "
    "then take over later (H6). `modprobe nf_tables` mends that where the kernel has that module; hbcored works "
    "without",
    "lapse-reopened": "{group}: the other node neither runs it nor takes it over, so its addresses answer here again",
    "isolated": "{group}: no machine on its network answers this node, so it is stopped here",
    "one-way-claim": "{group}: the other node does not hear this one and takes the group over, so it is stopped here",
    "abandoned": "{group}: hbcored on this node hung or was down for too long, so the other node may take the group "
    "over. It is stopped here",
    "start-failed": "{group}: {resource} did not start on {node}: {detail}",
    "notice-failed": "{group}: {resource} could not send its message. The service is not affected: {detail}",
    "resource-failed": "{group}: {resource} failed on {node} while it ran (failure {count}): {detail}",
    "monitor-blind": "{group}: {resource} was started, but its script does not report that it runs, so hbcored "
    "cannot notice when it fails. Correct the `status` of the script. It said: {detail}",
    "status-unproved": "{group}: it is not certain that {resource} runs, since its `status` succeeds but prints "
    "nothing. So it is started once more, which does no harm if it runs",
    "stop-failed": "{group}: {resource} did not stop on {node}: {detail}",
    "stop-blocked": "{group}: {resource} did not stop, so no node may start the group. Stop {resource} by hand on "
    "this node, then: `hbctl group clear {group}`",
    "stop-slow": "{group} took {seconds} s to stop on {node}, longer than the stop allowance. After a loss of contact "
    "it could run on both nodes. Configure fencing, or raise `stop_allowance` under `timing` in hbcore.yaml",
    "failure-expired": "{group}: the failure on this node has expired, so the group may fail back to it",
    "pin-removed": "{group}: the pin to this node was removed, because the group failed here",
    "status-unknown": "{group}: it is not known whether {resource} runs: {detail}",
    "address-gone": "{group}: somebody removed {ip}; it is put on again",
    "vip-conflict": "{group}: IP address conflict: another machine (MAC {mac}) also uses {ip}, so clients may reach "
    "the wrong machine. Find it and give it another address; if it is a router, switch off its proxy ARP",
    "vip-conflict-director": "{group}: the machine with MAC {mac} answers for {ip}, too, so clients may reach it "
    "and not the load balancer. If it is a real server: `hbctl lvs real-server {address}` there. Else give it "
    "another address",
    "peer-answers": "{group}: {peer} gave it away, but still answers for {ip}. It is stopped here",
    "persist-again": "the state is written to disk again",
    "persist-failed": "this node cannot save its state to disk ({error}). The services continue, but after a restart "
    "this node may not know the latest orders: check the disk with /var/lib/hbcore",
    "leaving": "hbcored was told to stop: this node stops its groups, and the other node starts those that it can run",
    "group-blocked": "a resource did not stop on {node}, so no node may start the group. Stop the resource by hand "
    "on {node}, then: `hbctl group clear {group}`",
    "stopping-because": "stopping: {why}",
    # -- Operator commands ---------------------------------------------------------------------------------------------
    "asked-standby": "standby of {about} ({scope})",
    "asked-online": "{about} online again",
    "asked-takeover": "takeover ({scope}) to {about}",
    "takeover-waits": "{peer} is lost, and {group} waits before it is taken over (takeover in hbcore.yaml)",
    "asked-group-start": "start of {about}",
    "asked-group-stop": "stop of {about}",
    "asked-group-move": "move of {about}",
    "asked-group-clear": "clear of {about}",
    "asked-group-inherit": "{about}: the operator's orders now apply to the group that has this name in the files",
    "asked-cleanup": "failures in {about} are forgotten",
    "asked-fence": "{about} is declared off by the operator",
    "asked-power-off": "{about} is being switched off by its device",
    # -- Causes, shown in parentheses in an event ----------------------------------------------------------------------
    "cause-stopped-by-operator": "by the operator",
    "cause-pinned": "moved by the operator",
    "cause-namesake": "another live machine has this node's name",
    "cause-standby-here": "standby",
    "cause-start-failed": "it did not start",
    "cause-start-failed-here": "it failed here",
    "cause-start-unready": "the network device of its address is not there",
    "cause-script-missing-here": "a script is missing here",
    "cause-unlisted": "a node that is not in the list any more may still run it",
    "cause-unprobed": "its state on another node is unknown",
    "cause-active-elsewhere": "it has not stopped on another node",
    "cause-definition-changed": "its configuration has changed",
    "cause-resource-moved": "one of its resources may run in another group",
    "cause-disk-locked": "this node may not write to the shared disk",
    "cause-waits-for-group": "it waits for another group",
    "cause-follows-group": "it runs where another group runs",
    "cause-keeps-apart": "another group runs here",
    "cause-cut-off-here": "cut off from the ping node",
    "cause-host-unseen": "this node is still looking at its network devices and scripts",
    "cause-address-no-subnet": "no network device is in the subnet of its address",
    "cause-address-no-device": "the network device of its address is not there",
    "cause-address-no-device-near": "the network device of its address is not there",
    "cause-address-no-prefix": "no netmask for its address",
    "cause-address-device-down": "the network device of its address is down",
    "cause-address-on-port": "its network device is a port of a bridge or bond",
    "cause-config-differs": "the files differ",
    "cause-takeover-waits": "it waits to be taken over",
    "cause-leaving": "hbcored stops",
    "cause-failback": "failback",
    "cause-isolated-handover": "cut off from the ping node",
    "cause-one-way-claim": "the other node takes over",
    "cause-yielded": "the other node holds it",
    "cause-stop-fails": "a resource failed to stop",
    "cause-being-fenced": "this node is being fenced",
    "cause-lapsed": "the network did not answer in time",
    "cause-isolated": "no machine on its network answers",
    "cause-abandoned": "hbcored was silent for too long",
    "cause-peer-answers": "the other node still answers for its address",
    # -- Reasons for a group's placement -------------------------------------------------------------------------------
    "why-stopped-by-operator": "stopped by the operator; `hbctl group start {group}` starts it",
    "why-pinned": "moved to {at} by the operator; `hbctl group clear {group}` lets it go home",
    "why-stop-fails": "{failed_here}. It is tried again, and the other node has to wait",
    "why-namesake": "another live machine has this node's name: nothing is begun here",
    "why-standby-here": "{node} is in standby",
    "why-standby": "{node} is in standby",
    "why-start-failed-here": "{failed_here}. The node is retried after a delay. To retry now: `hbctl group clear "
    "{group}`",
    "why-start-failed-peer": "{failed_there}. The node is retried after a delay. To retry now: `hbctl group clear "
    "{group}`",
    "failed-somehow": "it failed on {node}: `hbctl events` there says why",
    "why-start-failed": "it did not start on this node",
    "why-start-unready": "the network device of its address is not there",
    "why-leaving": "hbcored stops",
    "why-config-differs": "the files of the two nodes define it differently: copy the right ones, then `hbctl "
    "restart` on both",
    "why-script-missing-here": "a script that it needs is missing on this node: `hbctl check` names it",
    "why-disk-locked": "this node may not write to the shared disk yet: an alarm in `hbctl status` says why",
    "why-unlisted": "{vote}, which is not in the list of nodes any more, may still run it. Make sure that it does "
    "not, then `hbctl group clear {group}` on this node",
    "why-unprobed": "its state on {unprobed} is unknown, so it is not started elsewhere. Run `hbctl status` there, or "
    "`hbctl fence NODE` if that node is down",
    "why-resource-held": "one of its resources still runs on {node} as part of {holder}. Stop that group to apply the "
    "change: `hbctl group stop {holder}`",
    "why-active-elsewhere": "it has not stopped on {active} yet. Run `hbctl status` there, or `hbctl fence NODE` if "
    "that node is down",
    "why-waits-for-group": "it starts after {after}, which does not run yet",
    "why-follows-group": "it runs on the node where {together} runs",
    "why-keeps-apart": "it keeps apart from {apart}, and another node can take it",
    "why-host-unseen": "this node has not looked at its own network devices and scripts yet",
    "why-address-no-subnet": "no network device of this node is in the subnet of its address yet",
    "why-address-no-device": "this node waits for the network device of its address",
    "why-address-no-device-near": "this node waits for the network device of its address",
    "why-address-no-prefix": "the netmask of its address is not known before its device has an address in that subnet",
    "why-address-device-down": "the network device of its address is down on this node",
    "why-address-on-port": "its network device is a port of a bridge or bond on this node, so nothing arrives there: "
    "`hbctl check` names the device to write",
    "why-takeover-waits": "its owner is lost, and it is taken over only by your order: `hbctl group start {group}`",
    "why-takeover-later": "its owner is lost. It is taken over at {later}, or now with `hbctl group start {group}`",
    "why-takeover-in-time": "it is taken over later, as `takeover` in hbcore.yaml says, or now with `hbctl group start "
    "{group}`",
    "why-definition-changed": "it was only partly running, and restarts with its new configuration",
    "why-resource-moved": "its configuration has changed, and one of its resources may run in another group on {peer}. "
    "Load the same configuration on all nodes, then stop and start the group",
    "why-later": "its resources have changed in the files: that takes effect at its next start or move",
    "why-peer-not-two-way": "{peer} and this node do not hear each other",
    "why-peer-lost": "{peer} is lost",
    "why-peer-left": "{peer} has left the cluster",
    "why-peer-standby": "{peer} is in standby",
    "why-target-standby": "{node} is in standby; `hbctl online {node}` first",
    "why-peer-not-ready": "{peer} is not ready for it yet",
    "why-peer-isolated": "{peer} does not reach {control}",
    "why-failback": "its home {home} is back",
    "why-failback-off": "it stays: failback is manual (auto_failback in ha.cf, or failback in hbcore.yaml)",
    "why-failback-waits": "it fails back to {home} once that node has been stable for long enough",
    "why-failback-damped": "automatic failback is off, because the group had to leave {home} again after three "
    "failbacks in ten minutes. When {home} is stable: `hbctl group clear {group}`",
    "why-failback-doubted": "it does not fail back to {home} until the recent failure there has expired. To fail back "
    "now: `hbctl group clear {group}`",
    "why-isolated-handover": "this node does not reach {control}, {peer} does",
    "why-one-way-claim": "the other node takes over",
    "why-yielded": "{peer} runs it",
    "why-lapsed": "the network did not answer this node in time",
    "why-isolated": "no machine on its network answers",
    "why-peer-answers": "{peer} still answers for its address",
    "why-abandoned": "hbcored was silent for too long, and the group was given away",
    "why-alone-no-control": "kept: {peer} is gone and {control} does not answer, but other machines on the network do",
    "why-stopping": "it is still being stopped here",
    "why-rival-claim": "{peer} takes it over at this moment",
    "why-less-preferred-waits": "this node waits one deadtime longer, since the group is at home on {home}",
    "why-claiming-now": "this node takes it over now",
    "why-vip-answers": "not taken over: {peer} is not heard, but the machine with MAC {holder} still answers for "
    "{ip}. Look at the network between the nodes",
    "why-no-majority": "not run here: a majority of the nodes has to agree, and this node does not reach one",
    "why-votes-soon": "not run here yet: hbcored has just started, and votes in a moment",
    "why-waits-for-proof": "{vote} may still run it, and is not heard. Look whether it is off. If it is: "
    "hbctl fence {vote} --confirm-off",
    "why-cut-off-here": "{node} does not reach the ping node or gateway of its network, and another node does",
    "why-no-carrier": "one of its interfaces has no carrier on {node}",
    "cause-no-carrier": "one of its interfaces lost its carrier",
    "alarm-carrier": "{device} has no carrier on {node}, so {group} runs there only if no other node can run it. "
    "Check the cable and the switch port",
    "why-witness-here": "{node} is a witness: it votes, and runs nothing",
    "why-no-quorum": "no majority of the nodes was reached any more",
    "cause-no-quorum": "no majority of the nodes was reached any more",
    "alarm-lost-of-many": "{node} is lost: no heartbeat arrives from it. Check its power and the network. Votes: "
    "{votes}, needed: {needed}",
    "alarm-no-majority": "this node reaches only {votes} of {expected} votes, counting its own. Without a majority no "
    "group starts here, but a running heavy group may keep running. If the other nodes are down and cannot be "
    "restored, run `hbctl cluster force-quorum` on a surviving server",
    # -- Forced quorum -------------------------------------------------------------------------------------------------
    "alarm-forced-quorum": "quorum is forced on {node}, so there is no failover and no protection against split brain. "
    "Restore the absent nodes, or replace them with `hbctl node replace`",
    "asked-force-quorum": "quorum is forced on {about}",
    "forced-quorum-ended": "forced quorum has ended",
    "mode-forced": "{node} runs groups on its own vote until it reboots or a majority of the nodes is back",
    "force-risk": "if {nodes} are in fact running, they may serve the same addresses and accept other configuration "
    "changes",
    "force-needs-fencing": "exclusive groups wait until {nodes} are off. Fence devices are used automatically; "
    "otherwise check each machine and run `hbctl fence NODE --confirm-off`",
    "force-two-nodes": "a two-node cluster does not use quorum. If the peer is off, run "
    "`hbctl fence NODE --confirm-off`",
    "force-already": "quorum is already forced on {node}",
    "force-has-quorum": "this node already has quorum",
    "force-witness": "{node} is a witness and cannot run groups. Force quorum on a server",
    "force-other-node": "quorum can be forced only locally. Run the command on {node}",
    "force-other-list": "a node with a different node list is sending heartbeats, so the cluster may be running "
    "without this node",
    "force-node-heard": "{node} is running: its heartbeats arrive, but it does not hear this node. Repair the network",
    "force-initdead": "{node} may still be booting. Try again once initdead has passed",
    "force-node-answers": "an absent node still answers on the network of {group}. Repair the heartbeat links, or "
    "power that node off",
    "force-watchdog": "{group} is still active here, and the other nodes rely on the watchdog to end it. Try again "
    "once it has stopped",
    "command-no-quorum": "{node} has no quorum, so no group can start or move. Restore the other nodes. If they are "
    "down for good, run `hbctl cluster force-quorum`",
    "why-unfenced": "quorum is forced, so it starts only after every absent node is fenced or confirmed off: "
    "`hbctl fence NODE --confirm-off`",
    "why-peer-no-quorum": "{peer} has no quorum: forced quorum applies only to this node",
    "why-control-lost": "not taken over: this node does not reach {control}, so it may itself be cut off",
    "why-control-unsteady": "not taken over yet: {control} must answer without a break for one deadtime",
    "why-machine-answers": "not taken over: {peer} is not heard, but its machine answers; "
    "make sure it is off, then `hbctl fence {peer} --confirm-off`",
    "why-vip-foreign": "not taken over yet: a foreign machine ({mac}) answers for {ip}",
    "why-initdead": "waiting for {peer} until initdead has passed",
    "why-one-way": "not taken over: {peer} is heard, but does not hear this node",
    "why-probing": "asking on the network who has its address",
    # -- Protection levels and gaps ------------------------------------------------------------------------------------
    "level-full": "a database moves only when the machine that ran it is proved to be off",
    "level-address": "a node that is lost cannot keep an address",
    "level-classic": "before a takeover a node asks on the network whether the other one still answers",
    "level-none": "nothing keeps two nodes from running a group at the same time",
    "hole-H1": "there is no fence device (`fencing` in hbcore.yaml), so this group could run on both nodes if its "
    "owner is paused, or is cut off and does not stop it in time",
    "hole-H2": "if every direct path between the nodes is cut while both still reach {control}, both nodes would run "
    "the group",
    "hole-H3": "there is no ping node and no gateway on its network, so a node that is cut off would take groups "
    "over: write `ping ADDRESS` with the router's address into ha.cf",
    "hole-H4": "if the node that runs this group freezes and its network fails as well, the other node takes over "
    "while the first one may still write to the disk: data can be damaged",
    "hole-H5": "a virtual machine that was paused goes on running the group for a moment, although the other node "
    "has taken it over",
    "hole-H6": "the kernel cannot block the address when hbcored freezes ({error}), so it may stay active on the "
    "failed node for up to {seconds} s. The other node waits for that time before it takes over",
    "hole-H7": "the weakest key in authkeys has only {bits} bits, so heartbeats could be forged: `hbctl key renew` "
    "makes a strong one",
    "hole-blind": "while {peer} runs the group, its address does not answer when this node asks for it (ARP or NDP). "
    "So before a takeover this node cannot see whether {peer} still runs the group: check arp_ignore and the firewall "
    "on {peer}",
    "hole-suspended": "neither node reaches {control}, so if the nodes lose contact, they cannot tell which one is "
    "cut off: check {control}",
    # -- Alarms --------------------------------------------------------------------------------------------------------
    "alarm-lost": "{node} is lost: no heartbeat arrives from it. Until it is back, no other node can take over the "
    "services of this one. Check the power and the network of {node}, and there: `systemctl status hbcored`",
    "alarm-not-met": "{node} has not been heard since this node started. Until it is, no other node can take over the "
    "services of this one. There: `systemctl start hbcored`; if it runs, check the network between the nodes",
    "alarm-one-way": "heartbeats from {node} arrive here, but {node} does not receive ours: check the firewall there "
    "(`hbctl firewall` prints the rules that it needs) and the network",
    "alarm-unheard": "no heartbeat from {node} arrives by {link}: {reason}",
    "alarm-link": "no heartbeat from {node} arrives by {link}, only by {left}. If {left} fails too, neither node can "
    "tell whether the other one is down: check the cable, the switch and the firewall of {link}",
    "alarm-unprobed": "{node} has not established whether {group} runs there, which can block a failover. Run "
    "`hbctl status` on {node}",
    "alarm-no-spare": "{peer} cannot take over {group} now: {failed_there}. Correct that, then: `hbctl group clear "
    "{group}`",
    "alarm-failed-earlier": "{group} failed on {nodes} recently, so a failover there may not succeed. `hbctl events` "
    "shows the cause. Fix it, then run `hbctl group clear {group}`",
    "alarm-unmanaged": "hbcored on {node} died. Its services still run there, but nobody looks after them: start "
    "hbcored there",
    "alarm-config": "the files of {node} differ from this node's ({where}). Until they are the same, a takeover uses "
    "the last settings of a group that both nodes had, and a new group does not start. If one was only not loaded yet, "
    "`hbctl restart` there is enough. Else `hbctl config copy` on the node with the right ones, then `hbctl restart` "
    "on "
    "both",
    "alarm-namesake": "another live machine (MAC {macs}) has this node's name, {node}: rename one of them",
    "alarm-beside": "two machines use the name {node}. This node works with the first one and ignores the one with "
    "MAC {macs}: rename that one",
    "alarm-refused": "this node takes no part in the cluster, since another machine (MAC {macs}) already uses its "
    "name, {node}: rename one of them, then restart hbcored here",
    "alarm-device": "{node} has no network device {device}: hbcored waits for it ({uses})",
    "alarm-renamed": "this machine is now called {now}, and {node} in ha.cf. hbcored goes on, but could not start "
    "again: hostnamectl set-hostname {node}",
    "alarm-disk": "{node} cannot write its state to disk ({error}). Running services continue, but with three or more "
    "nodes it cannot vote for or take over a heavy group. Check the file system of /var/lib/hbcore on {node}",
    "alarm-last-life": "hbcored on {node} works, but if it ends it cannot start again ({why}): reinstall hbtui "
    "there, then `hbctl restart`",
    "alarm-share": "{group}: {share} does not answer, so whatever reads {folder} on {node} waits: look at its server "
    "and the network to it",
    "alarm-control": "the ping node {control} does not answer this node. Until it does, this node may be unable to "
    "take over groups: check {control} and this node's network",
    "alarm-control-restless": "the ping node {control} answers only some questions of this node, so this node may be "
    "unable to take over groups. If it limits ICMP, exempt the nodes there, or write `profile: vm` into hbcore.yaml: "
    "then it is asked less often",
    # -- Plans ---------------------------------------------------------------------------------------------------------
    "mode-standby": "{node} takes nothing until `hbctl online {node}`",
    "mode-online": "{node} may run groups again",
    "pin-for": "stays on {node} until `hbctl group clear {group}`, for {hours} h at most",
    "stop-when-heard": "{node} does not hear this node now. The group stops there as soon as it does, and does not "
    "start here before",
    "pin-goes": "the rule that keeps it on {node} goes",
    "failures-go": "failures are forgotten",
    "failures-there-go": "failures that {node} counted are forgotten",
    "failback-again": "failback is automatic again",
    "start-if-free": "if nothing of {other} answers for its address. Otherwise nothing changes",
    "unlisted-goes": "{node} does not run it any more, as you say",
    "with-others": "since another group moves",
    "by-failback": "by failback, once its home has been well for two deadtimes",
    "move-may-fail": "it failed on {node} recently, and may fail there again",
    "declared-off": "{node} counts as off",
    "no-backup-left": "after this only {node} can run anything: its loss stops the service",
    "service-down": "{group} is down until it is started again",
    "may-start-there": "{other} cannot be told now: if it lives, it takes {group} over",
    "fence-word": "if {node} is in fact running, its groups will run twice and data on shared disks is lost",
    "already-standby": "{node} is in standby already",
    "other-standby": "{other} is in standby already: with both in standby nothing could run",
    "not-standby": "{node} is not in standby",
    "not-two-way": "{node} does not hear this node now, so it cannot be told",
    "no-other-node": "{group} could not go to {other}: {why}. To stop it: `hbctl group stop {group}`",
    "nothing-to-move": "{node} has no {scope} groups to give away",
    "all-here-already": "nothing to take over: all of it is on {node} already",
    "cannot-move": "{group} cannot go to {node}: {why}",
    "no-such-group": "there is no group {group}; there are: {known}",
    "no-such-node": "there is no node {node}; there are: {known}",
    "already-there": "{group} is on {node} already",
    "not-stopped": "{group} was not stopped by an operator: `hbctl status` says why it does not run",
    "runs-already": "{group} runs on {node} already",
    "group-is-there": "there is a group {group} now",
    "nothing-to-inherit": "nobody gave orders for {group}",
    "already-stopped": "{group} is stopped already",
    "nothing-to-clean": "nothing of {group} failed here, nor has the other node said so",
    "no-such-resource": "{group} has no resource {resource}; it has: {known}",
    "nothing-to-clear": "{group} has no rule, failure or damping to clear",
    "fence-self": "{node} is this node",
    "fence-heard": "{node} is not off: its heartbeats arrive ({heard})",
    "fence-probing": "{node} was lost a moment ago and is still being probed. Try again in a second",
    "fence-answers": "{node} answers for {ip} at this moment: it is not off",
    "fence-machine": "the machine of {node} answered a moment ago and may still run {group}: this node takes {group} "
    "over only once it does not answer",
    "bad-group-name": "{group} cannot be the name of a group",
    "too-many-rules": "the cluster already remembers {most} orders of operators",
    "fence-no-device": "no device switches {node} off (`fencing` in hbcore.yaml names one). If you have looked and it "
    "is off, add --confirm-off",
    "only-planned": "this is a question, not an order",
    "fence-begun": "{node} is being switched off already",
    "switched-off": "{node} loses its power at once, and nothing on it is saved",
    "after-device": "as soon as its device says that {node} is off",
    "after-watchdog": "by then the watchdog has restarted {node}",
    "after-silence": "if neither its address nor the machine of {node} answers any more",
    "no-node-left": "no other node can run it",
    "majority-left": Plural(
        "{left} of {votes} votes is left, and {majority} are a majority: the cluster goes on",
        "{left} of {votes} votes are left, and {majority} are a majority: the cluster goes on",
        by="left",
    ),
    "majority-gone": Plural(
        "{left} of {votes} votes is left, and {majority} are a majority: without it only what must not run twice "
        "goes on, and nothing starts",
        "{left} of {votes} votes are left, and {majority} are a majority: without it only what must not run twice "
        "goes on, and nothing starts",
        by="left",
    ),
    "mode-shutdown": "hbcored stops on {node}",
    "shutdown-loses-quorum": "without {node} the cluster has no quorum, and these groups would stop: {groups}",
    "shutdown-stops-groups": "without {node} no node can run these groups: {groups}",
    "nobody-left": "no node is left",
    "state-changed": "the state changed since this plan was made: look at the new plan",
    "unknown-verb": "there is no order {verb}; there are: {known}",
    "no-such-ticket": "order {ticket} is not known any more",
    "not-there-yet": "{group} is not started on {node} yet (here it is {state})",
    "failed-there": "{group} did not start on {node}: `hbctl status` says why",
    "not-stopped-yet": "{group} is not stopped yet",
    "not-started-yet": "{group} has not started on any reachable node yet",
    "stop-failed-there": "{group} failed to stop on {node}: see `hbctl status`",
    "stop-unconfirmed": "{node} has not received the command and may run {group}. If {node} is powered off: "
    "`hbctl fence {node} --confirm-off`",
    "group-in-transition": "{group} is still in state {state} on {node}",
    "group-still-active": "{group} is still active on {node}",
    "command-not-saved": "{node} has not saved the command to disk yet",
    "command-save-failed": "{node} could not save the command to disk. The command is being carried out, but a "
    "restart may revert it: check the disk with /var/lib/hbcore",
    "command-not-received": "{node} has not confirmed the command yet",
    "command-no-majority": "{node} has no quorum, so the command has not reached a majority of the nodes",
    "command-superseded": "a later command or a failover has replaced the setting for {subject}",
    "fence-pending": "{node} is not confirmed off yet",
    "fence-device-failed": "{node} could not be fenced: {error}",
    "fence-disproved": "{node} does not count as off: its heartbeats were received after the confirmation",
    "standby-by": "standby by {by}",
    "standby-because": "standby by {by}: {reason}",
    # -- The daemon and pulse ------------------------------------------------------------------------------------------
    "fencing": "{node} is lost and may still run a database or a file system: it is being switched off",
    "fence-cancelled": "fencing of {node} was cancelled because the node has recovered",
    "fencing-stop-failed": "fencing {node}: it failed to stop an exclusive group",
    "fencing-deaf": "fencing {node}: it runs an exclusive group but receives no traffic",
    "fenced": "{node} is off, or may not write any more, as its device confirms. Its groups may start here",
    "not-off": "{node} is heard, although {by} said that it is off: that was wrong, and counts no more",
    "fence-failed": "{node} could not be switched off: {error}. It is tried again in a minute. If you know that it is "
    "off: `hbctl fence {node} --confirm-off`",
    "alarm-fence-on": "{node} has not been heard since this node started, and its device does not say that it is off "
    "({error}), so what it may still run waits. Start hbcored there, or `hbctl fence {node}`",
    "alarm-fence-failed": "fencing {node} failed, so its groups are not started elsewhere: {error}. It is retried "
    "every minute; to retry now: `hbctl fence {node}`. If you have verified that it is off: `hbctl fence {node} "
    "--confirm-off`",
    "watchdog-none": "the watchdog of this machine does not run ({error}), so it does not restart the machine when "
    "hbcored freezes",
    "watchdog-runs": "the watchdog of this machine runs",
    "alarm-both": "{nodes} run groups only while both are up, since a change of the list of nodes is under way. If it "
    "was interrupted: `hbctl node cancel`, or the same command again",
    "alarm-watchdog": "the watchdog {device} of {node} does not run ({error}), so a database waits for you if this "
    "machine freezes",
    "alarm-disk-lock": "{node} may not write to its shared disk, so no database starts here: {error}. It is tried "
    "again all the time",
    "locked-out": "another node no longer heard {node} and locked it out of {disk}. This machine restarts now",
    "disk-key-not-yet": "its key is not registered yet",
    "alarm-power": "{agent}, which switches {node} off, does not answer: {error}. If {node} is lost now, its database "
    "waits for you",
    "why-fencing": "its previous node is being fenced",
    "why-still-answers": "its previous node was confirmed off, but the machine with MAC {holder} still answers for "
    "{ip}",
    "why-being-fenced": "the node is being fenced, so nothing starts on it until the result is known",
    "why-waits-for-stop": "{peer} is unreachable and has no fence device. The takeover waits until {peer} has had "
    "time to stop the group. If it is off: `hbctl fence {peer} --confirm-off`",
    "why-grace-period": "{peer} is unreachable, and is fenced unless it returns within the grace period",
    "daemon-started": "hbcored {version} started",
    "daemon-resumed": "hbcored's managing process was replaced; the services went on",
    "scripts-ended": Plural(
        "{count} script that the former hbcored had left running was ended; its resource is asked anew",
        "{count} scripts that the former hbcored had left running were ended; their resources are asked anew",
    ),
    "successor-failed": "the new hbcored did not start, so the old one goes on: `hbctl check` and the log say why",
    "successor-failed-managed": "the new hbcored did not start, so systemd now stops the old one and its services on "
    "this node. `hbctl check` shows the error. Next time use `hbctl restart`: if the new hbcored fails, the old one "
    "continues",
    "successor-dropped": "the restart was cancelled, since a process of hbcored died meanwhile, perhaps for lack of "
    "memory. The old hbcored continues, and the services are not affected. Make sure that 70 MB are free (free -m), "
    "then: hbctl restart",
    "successor-version": "the new hbcored cannot take over from this old version, which goes on: `hbctl stop`, then "
    "start it",
    "successor-cluster": "the files now name another cluster or another node, so this hbcored goes on: `hbctl stop`, "
    "then start it",
    "successor-without": "the new files do not name this node, {name}, so hbcored goes on by the old ones: `hbctl "
    "stop` ends it here",
    "successor-many": "the new files change more than one node of the list ({name}), so hbcored goes on by the old "
    "ones: change one node at a time with `hbctl node`",
    "successor-step": "two nodes cannot become three, or three two, in one step ({name}), so hbcored goes on by the "
    "old files: `hbctl node` does it in two",
    "successor-not-off": "the new files do not name {name}, which may still run, so hbcored goes on by the old ones: "
    "`hbctl stop` there, or if the machine is off, `hbctl fence {name} --confirm-off`; then `hbctl restart`",
    "successor-unheard": "the list of nodes cannot change while {name} is not heard, so hbcored goes on by the old "
    "files",
    "successor-differs": "the list of nodes cannot change while {name} runs by other files, so hbcored goes on by the "
    "old ones",
    "successor-votes": "the list of nodes cannot change while the nodes do not agree who has {name}, so hbcored goes "
    "on by the old files. Try again in a few seconds",
    "successor-late": "{name} did not load the new files within 60 s, so hbcored goes on by the old ones: `hbctl "
    "events` says why",
    "successor-exclusive": "the new configuration was not loaded: it moves a resource from the running heavy group "
    "{name} to a light group, which would start it twice. Run `hbctl group stop {name}`, then `hbctl restart`",
    "successor-later": "the change of {group} takes effect at its next start or move",
    "successor-orphans": "the new files were not loaded: they no longer have {resources} in group {group}, but it "
    "still runs here. Put it back into the files, or run `hbctl group stop {group}`; then `hbctl restart`",
    "pulse-died": "hbcored's heartbeat process died and is replaced",
    "pulse-abandons": "hbcored: the addresses of {groups} are removed: the network did not answer, or hbcored hangs",
    "said-again": Plural(
        "said {count} time more within {seconds} s, the last time: {last}",
        "said {count} times more within {seconds} s, the last time: {last}",
    ),
    "lines-lost": Plural(
        "{count} line is missing here: it could not be written in time",
        "{count} lines are missing here: they could not be written in time",
    ),
    "keys-taken": "authkeys read again: key {id} ({method}) signs",
    "keys-kept": "authkeys is wrong, the old keys stay in force: {problem}",
    "files-changed": "ha.cf, haresources or hbcore.yaml was changed. `hbctl restart` loads them",
    "hbcored-refuses": "hbcored did not start: {path} has the errors above. `hbctl check {path}` shows them again",
    "hbcored-about": "High-availability node: heartbeat, takeover, virtual addresses. Stays in the foreground.",
    "hbcored-config": "directory of ha.cf, authkeys and haresources",
    "hbcored-state": "directory of what survives a restart",
    "hbcored-runtime": "directory of the control socket",
    "hbcored-node": "name of this node (default: uname -n)",
    "hbcored-os-error": "hbcored: {path}: {error}",
    "socket-path-long": "hbcored: {path}/hbcore.sock is longer than {most} bytes: choose a shorter --runtime",
}
