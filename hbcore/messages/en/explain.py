"""Messages of `hbctl explain`: how a cluster handles each fault, compared with heartbeat 3.

Codes that start with "when-" name a fault. "x-" describes this cluster's behavior, "m-" its behavior under majority
voting, and "hb-" that of heartbeat 3 with the same configuration.
"""

from hbcore.messages.plural import Plural

FAULTS = {
    "when-power": "A node that runs groups loses its power",
    "when-frozen": "All processes of hbcored on such a node freeze or are killed (no processor time, SIGSTOP, kill -9)",
    "when-process": "One of the two processes of hbcored there dies, or hangs",
    "when-paused": "The hypervisor pauses such a node and resumes it later",
    "when-one-link": "One of several paths of the heartbeats is cut",
    "when-all-links": "All paths of the heartbeats are cut, and both nodes live",
    "when-card": "The node that runs the group loses the network of the address, while heartbeats still arrive by "
    "another one",
    "when-ping": "The ping node is switched off",
    "when-idle": "A node that runs nothing reboots or loses its power",
    "when-boot": "Both nodes boot at the same time, or one boots alone",
    "when-minority": "So many nodes fail or are cut off that no majority is left",
    "when-parted": "The network breaks in two, and all nodes live",
    "when-witness": "A witness fails",
    "when-boots": "The nodes boot",
    "when-leave": "hbcored is stopped, the machine is shut down, or an operator says standby",
    "when-service": "A service dies",
    "when-start": "A service does not start",
    "when-stop": "A service does not stop",
}

TWO_NODE = {
    "x-power-light": "{groups}: the other node takes over about {takeover} after the last heartbeat. It waits "
    "{deadtime}, announces that it takes over, and asks on the network whether anybody has the address. The time of "
    "the scripts comes on top",
    "x-power-heavy": "{groups}: the other node takes over about {takeover} after the last heartbeat, if neither the "
    "address nor the machine has answered in that time. The time of the scripts comes on top",
    "x-power-bare": "{groups}: the other node takes over about {takeover} after the last heartbeat, if the machine "
    "has not answered in that time (there is no address to ask for). The time of the scripts comes on top",
    "x-power-by-order": "{group}: but it is taken over only by your order, `hbctl group start {group}` (takeover in "
    "hbcore.yaml)",
    "x-power-later": "{group}: but it is taken over only once its owner is lost for {after}, or by your order, `hbctl "
    "group start {group}` (takeover in hbcore.yaml)",
    "x-power-ping": "the node that takes over must have reached {ping} without a break for {deadtime}",
    "x-back-on": "when the node is back, its groups return to it once it has been well for {well} (auto_failback on)",
    "x-back-off": "when the node is back, its groups stay where they are (auto_failback off)",
    "x-back-manual": "exception: {groups} will not move back until you run `hbctl group move` (failback: manual)",
    "x-back-auto": "exception: {groups} will move back automatically (failback: auto)",
    "x-frozen-gated": "{groups}: the kernel silences the address {silent} after the last renewal of the lease (this "
    "needs nftables, see H6). The other node takes over about {takeover} after the last heartbeat, so both never "
    "answer at the same time",
    "x-frozen-open": "{groups}: the kernel does not guard the address, so it may answer for {valid} more. The other "
    "node waits so long, and raises an alarm",
    "x-frozen-bare": "{groups}: nothing can silence it, and its machine answers. The other node raises an alarm and "
    "waits for `hbctl fence NODE --confirm-off`",
    "x-frozen-heavy": "{groups}: it goes on there without a manager. The other node sees that the machine lives, "
    "raises an alarm, and waits for `hbctl fence NODE --confirm-off`",
    "x-fenced": "{groups}: after {grace} of silence another node fences this one, and the group starts elsewhere as "
    "soon as the device confirms it. If no device does, an alarm is raised and the group waits for `hbctl fence NODE "
    "--confirm-off`",
    "x-fenced-both": "{groups}: of two nodes that only lost each other, the one that runs fewer of these groups waits "
    "{behind} longer, so that they do not switch each other off",
    "x-process": "a process that died is started again at once, and takes charge of what runs. If one hangs, light "
    "groups are given to another node after {hung}; heavy ones go on without a manager",
    "x-paused": "while it is paused: the same as when all of hbcored freezes there. When it is resumed: see H5 below",
    "x-one-link": "nothing moves. After {deadtime} the link is shown as down, with an alarm",
    "x-one-path": "{link} is the only path, so the next fault applies",
    "x-cut-veto": "{groups}: nothing moves as long as the owner answers for the address on the network, which is "
    "asked once a second. An alarm says so",
    "x-cut-heavy": "{groups}: nothing moves as long as the owner answers for the address, or its machine answers at "
    "all. An alarm says so",
    "x-cut-block": "{groups}: nothing moves as long as the owner's machine answers. An alarm says so",
    "x-cut-ping": "if the owner does not reach {ping} either, it removes its addresses {lease} after the last answer, "
    "and stops the rest {deadtime} later. If the other node reaches it, that one has them about {takeover} after the "
    "last heartbeat. An exclusive group runs {grace} longer, and is taken over as after a power loss",
    "x-cut-gateway": "no ping node is named, so hbcored asks the gateway of an address's network, where there is "
    "one. Where there is none, an owner that is cut off goes on, and the other node takes over, too",
    "x-card-ping": "the owner does not reach {ping} and the other node does: groups are handed over in order after "
    "{deadtime}, exclusive ones after {grace}",
    "x-card-gateway": "if the network of the address has a gateway that only the other node reaches, groups are "
    "handed over in order after {deadtime}, exclusive ones after {grace}. Otherwise nothing moves",
    "x-ping": "nothing moves. When neither node has reached it for {deadtime}, it no longer counts in a decision "
    "until it answers again",
    "x-idle": "nothing moves",
    "x-boot-both": "as soon as they hear each other, every group starts at home",
    "x-boot-alone": "a node that hears nobody waits for {initdead}, then starts the groups that are at home there, "
    "and {deadtime} later the rest. Before each start it asks on the network",
    "x-leave": "its groups are stopped in order, and another node starts them at once. They are away as long as "
    "the scripts take. Standby lasts until `hbctl online`",
    "x-service": Plural(
        "{who}noticed within {every}. It is stopped and started again, together with what started after it in its "
        "group; the address stays. After more than {restarts} failure within {forget} the group moves to another node",
        "{who}noticed within {every}. It is stopped and started again, together with what started after it in its "
        "group; the address stays. After more than {restarts} failures within {forget} the group moves to another "
        "node",
        by="restarts",
    ),
    "x-service-move": "{who}noticed within {every}. The group moves to another node at once",
    "x-service-ignore": "{who}noticed within {every} and reported. Nothing else is done",
    "x-service-never": "{who}not noticed, since its status is never asked",
    "x-address": "an address that somebody removes is added again",
    "x-start": "the rest of its group is stopped, and another node starts the group. If it starts on none, the nodes "
    "are retried at growing intervals",
    "x-start-hangs": "{who}a start that hangs counts as failed after {limit}",
    "x-stop": Plural(
        "it is tried {tries} time. Then the group is blocked there, with an alarm, and starts nowhere until `hbctl "
        "group clear`. Other groups go on",
        "it is tried {tries} times, a second apart. Then the group is blocked there, with an alarm, and starts "
        "nowhere until `hbctl group clear`. Other groups go on",
        by="tries",
    ),
    "x-stop-fenced": "{groups}: if the stop still fails after {grace}, another node that can run the group fences "
    "this one",
    "x-stop-hangs": "{who}a stop that hangs is ended after {limit}, and counts as failed",
}

MAJORITY = {
    "m-light": "{groups}: starts on the next node of its list a little more than {after} after the last heartbeat. The "
    "time of the scripts comes on top",
    "m-watched": "{groups}: starts on the next node of its list about {after} after the last heartbeat. By then the "
    "watchdog has restarted a machine that still ran it",
    "m-waits": "{groups}: nobody can know that the machine is off. So the group waits, with an alarm, until the "
    "machine is back, or until you have looked and say `hbctl fence NODE --confirm-off`",
    "m-as-power": "the same as when the machine loses its power",
    "m-silenced": "{groups}: the kernel silences the address {silent} after the last renewal of the lease, before "
    "another node starts the group (this needs nftables, see H6 in `hbctl status -v`)",
    "m-expires": "{groups}: the kernel does not guard the address, so it may answer for {valid} more. The others wait "
    "so long",
    "m-minority-light": "{groups}: stops {lease} later, and starts by itself as soon as {majority} nodes hear each "
    "other",
    "m-minority-watched": "{groups}: stops after {grace}, and starts again as soon as {majority} nodes hear each "
    "other. If it cannot be stopped, the watchdog resets the machine within another {watchdog}",
    "m-minority-heavy": "{groups}: goes on where it runs, and starts nowhere",
    "m-parted": "the side with {majority} nodes or more runs everything, and takes over from the other side as when "
    "machines lose their power. On the other side there is no majority, as above",
    "m-even": "if both sides have as many nodes, neither has a majority: an odd number of nodes avoids that",
    "m-witness": "nothing moves, and {left} more may fail",
    "m-witness-last": "nothing moves, but now no other node may fail",
    "m-card": "the group is handed over in order to a node that reaches {ping}",
    "m-card-gateway": "the group is handed over in order to a node that reaches the gateway of the address's network, "
    "where there is one",
    "m-boot": "as soon as {majority} nodes hear each other, and {deadtime} after the start, every group starts at "
    "home. A node that hears nobody starts nothing",
}

HEARTBEAT = {
    "hb-power": "the other node takes everything {deadtime} after the last heartbeat, without asking whether this "
    "one is off",
    "hb-power-legacy": "without auto_failback in ha.cf the old protocol applies: a node that comes back takes its "
    "groups back",
    "hb-frozen": "the other node takes everything after {deadtime}, while services and addresses go on here, too: "
    "both run them until a person ends it",
    "hb-process": "if its control process ends, what it ran goes on without a manager, and the other node starts it, "
    "too",
    "hb-same": "the same",
    "hb-cut": "each node calls the other dead after {deadtime} and takes everything, so both run all of it. When the "
    "paths are back, both stop everything, wait {restart}, and start again",
    "hb-card": "nothing happens: without ipfail nobody acts on it",
    "hb-card-ipfail": "ipfail compares the ping nodes that each side reaches: when one is called dead ({deadping}), "
    "the side that reaches fewer gives everything away {damping} later",
    "hb-ping": "nothing moves, since both sides reach as few",
    "hb-boot": "each waits until every node and ping node was heard, or for {initdead}. Two that start together wait "
    "10 s more, and then take what is at home there",
    "hb-leave": "the same for a stop. hb_standby is ignored without a word while anything is under way, and standby "
    "is not remembered",
    "hb-service": "not noticed",
    "hb-start": "the whole group is stopped. After 30 s all groups that are not at home here go to the other node, "
    "whichever failed. A script that hangs holds everything up, for an hour at most",
    "hb-stop": "after 11 attempts the machine is rebooted at once, without writing its disks, if status says that "
    "the service runs",
}

COMMAND_OUTPUT = {
    "help-explain": "say in plain words what this cluster does on each fault, and what heartbeat did",
    "help-explain-dir": "directory of the configuration (default /etc/ha.d)",
    "explain-wrong": "{where}: {what} (correct that, then explain again; `hbctl check {path}` shows all mistakes)",
    "explain-cluster": "cluster {cluster}: {nodes}",
    "explain-beat": "a heartbeat every {keepalive} on {links}; a node that is silent for {deadtime} counts as lost",
    "explain-link": "{device} ({target})",
    "explain-link-all": "{device} (broadcast)",
    "explain-line": "{device} ({baud} baud, there each {pace})",
    "explain-ping": "ping nodes: {ping}",
    "explain-no-ping": "no ping node",
    "explain-lease": "a node that runs a group holds a lease of {lease}, renewed with every heartbeat. The kernel "
    "silences an address at most {ticket} after the lease ended",
    "explain-votes": "{votes} nodes vote, and {majority} are a majority: {spare} may fail at the same time",
    "explain-witness": "{names} only votes, and runs no group",
    "explain-else": "{home}, else on {others}",
    "explain-groups": "groups",
    "explain-no-groups": "there is no group, so none of this moves anything",
    "explain-group": "{group}: at home on {home}; {weight}: {why}",
    "explain-resources": "{resources}",
    "explain-heartbeat": "heartbeat 3: {text}",
    "explain-care": "hbcore.yaml changes how {resource} is looked after (default in brackets): {listed}",
    "explain-of": "{resource} of {group}",
    "explain-who": "{names}: ",
    "explain-hole": "not protected ({hole}): {whose}{text}",
}

MESSAGES: dict[str, str] = FAULTS | TWO_NODE | MAJORITY | HEARTBEAT | COMMAND_OUTPUT
