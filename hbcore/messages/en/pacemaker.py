"""Messages of the Pacemaker backend."""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # Connecting to Pacemaker
    "pcmk-stopped": "Pacemaker does not run on this machine ({said}). Start it: systemctl start pacemaker, or pcs "
    "cluster start.",
    "pcmk-not-permitted": "Only root and members of the group haclient may look at Pacemaker on this machine.",
    "pcmk-unreadable": "Pacemaker's tools gave an answer that is no XML. Look at it: crm_mon -1 --output-as=xml",
    # Why a resource is not running
    "pcmk-why-no-dc": "No node coordinates the cluster now, since it is still starting or has lost its majority, so "
    "nothing is decided.",
    "pcmk-why-no-quorum": "This part of the cluster has no majority of the votes, so it runs no resources.",
    "pcmk-why-no-device": "Pacemaker starts nothing, since fencing is switched on and no fencing device is configured. "
    "Configure one. Only for a trial without shared data: crm_attribute --name stonith-enabled --update false",
    "pcmk-why-stop-all": "The cluster's option stop-all-resources keeps everything stopped.",
    "pcmk-why-maintenance": "The cluster is in maintenance mode: it starts, stops and repairs nothing.",
    "pcmk-why-stopped": "{name} was stopped on request. Start it: hbctl group start {name}",
    "pcmk-why-stopped-member": "{name} alone was stopped on request. Start it: crm_resource --resource {name} --meta "
    "--delete-parameter target-role",
    "pcmk-why-unmanaged": "{name} is not managed (is-managed=false), so the cluster does not start it.",
    "pcmk-why-ticket": "It needs a ticket that this cluster does not hold: {tickets}.",
    "pcmk-why-after": "It starts after {other}, which does not run.",
    "pcmk-why-needs": "It needs {other}, which does not run.",
    "pcmk-why-nowhere": "No node can run it: {reasons}.",
    "pcmk-why-nowhere-failed": "No node can run it: {reasons}. Once that is mended, let the cluster try again: hbctl "
    "cleanup {name}",
    "pcmk-why-wrong": "Its parameters are wrong, so no node can start it: {why}. Change them: hbctl group edit. Then: "
    "hbctl cleanup {name}",
    "pcmk-why-failed": "It failed on {node}: {why}. Nothing else is known to stand against it. Let the cluster try "
    "again: hbctl cleanup {name}",
    "pcmk-why-unclean": "It may still run on {node}, which is lost. It starts elsewhere only after {node} was fenced.",
    "pcmk-why-unknown": "Nothing known stands against it, so it should start within seconds. If it does not, the "
    "scheduler's scores tell why: crm_simulate --live-check --show-scores",
    "pcmk-why-twice": "It runs on several nodes at the same time: {nodes}. Look at its data before anything else.",
    "pcmk-why-orphan": "{name} is no longer in the configuration and still runs.",
    "pcmk-why-blocked": "The cluster does nothing with it until a person has looked: {why}. Then: hbctl cleanup {name}",
    "pcmk-op-failed": "The last {task} on {node} failed: {why}",
    "pcmk-failed-before": "It runs. Before, {task} failed on {node}: {why}",
    "pcmk-failed-somehow": "no reason is known",
    "pcmk-group-unmanaged": "The cluster only watches it, and neither starts nor stops it.",
    # Why a node cannot run a resource
    "pcmk-not-unclean": "{node} is lost and may still run something",
    "pcmk-not-offline": "{node} is offline",
    "pcmk-not-joined": "{node} is just joining",
    "pcmk-not-leaving": "{node} is shutting down",
    "pcmk-not-maintained": "{node} is in maintenance",
    "pcmk-not-standby": "{node} is in standby",
    "pcmk-not-healthy": "the health of {node} is red",
    "pcmk-not-failed": "on {node} it failed: {why}",
    "pcmk-not-banned": "{id} keeps it off {node}",
    "pcmk-not-banned-until": "{id} keeps it off {node} until {until}",
    "pcmk-not-allowed": "no rule allows it on {node}",
    # Nodes and links
    "pcmk-node-fencing": "It is being switched off (fenced).",
    "pcmk-node-unclean": "It is lost, and may still run its resources. They start elsewhere only after it was fenced.",
    "pcmk-node-fenced": "It was switched off (fenced).",
    "pcmk-node-left": "Its cluster software was stopped in order.",
    "pcmk-node-maintenance": "The cluster starts, stops and repairs nothing there.",
    "pcmk-node-on-fail": "A resource failed there whose on-fail is standby.",
    "pcmk-node-health": "Its health is red, so the cluster may keep resources off it.",
    "pcmk-link-down": "Corosync gets no answer on this link. Its cable or switch, or the node itself, is down.",
    # Alarms
    "pcmk-alarm-unclean": "{node} is lost. Its resources wait until it was switched off (fenced). If you are sure that "
    "it is off: hbctl fence {node} --confirm-off",
    "pcmk-alarm-not-fenced": "{node} is lost, and no fencing device could switch it off. Its resources wait. Why: "
    "stonith_admin --history {node}. If you are sure that it is off: hbctl fence {node} --confirm-off",
    "pcmk-alarm-fencing": "{node} is being switched off (fenced), and its resources start elsewhere afterwards. Where "
    "that does not end, and you are sure that it is off: hbctl fence {node} --confirm-off",
    "pcmk-alarm-failed": "{resource}: {task} failed on {nodes}: {why}. Once that is mended: hbctl cleanup {resource}",
    # Protection gaps
    "pcmk-hole-off": "Fencing is switched off (stonith-enabled=false): after a cut both parts may run the same "
    "resource.",
    "pcmk-hole-none": "No fencing device is configured: a lost node cannot be switched off.",
    "pcmk-hole-node": "No fencing device can switch these nodes off: {nodes}. Where one of them is lost, its groups "
    "wait for a person.",
    "pcmk-hole-stopped": "No fencing device runs: a lost node cannot be switched off.",
    # Events
    "pcmk-done": "{resource}: {task} on {node}",
    "pcmk-failed": "{resource}: {task} on {node} failed: {why}",
    "pcmk-fenced": "{node}: {action} asked for by {by}: {state}",
    "pcmk-changed": "The configuration was changed with {tool} on {node}",
    # Operator commands
    "pcmk-no-order": "This cannot be ordered from here yet. Pacemaker's own tools can: crm_resource, pcs, crm.",
    "pcmk-no-undo": "Pacemaker keeps its former configurations in /var/lib/pacemaker/cib. Take back a change of a "
    "group by `hbctl group edit`.",
    "pcmk-majority": Plural(
        "A majority remains: {left} vote of the {needed} that it takes.",
        "A majority remains: {left} votes of the {needed} that it takes.",
        by="left",
    ),
    "pcmk-no-majority": Plural(
        "No majority remains: {left} vote, and it takes {needed}. Everything would stop.",
        "No majority remains: {left} votes, and it takes {needed}. Everything would stop.",
        by="left",
    ),
    "pcmk-no-group": "The cluster has no {group}.",
    "pcmk-no-room": "There is no room for a copy of the configuration: {path}: {error}",
    "pcmk-not-there": "{node} is not there now.",
    "pcmk-not-waited-for": "Nothing waits for {node} to be switched off.",
    "pcmk-no-device": "No fencing device can switch {node} off. Configure one, for example with hbctl group add "
    "stonith:AGENT. Where you have seen that {node} is off: hbctl fence {node} --confirm-off",
    "pcmk-switched-off": "{node} loses its power at once, and nothing on it is saved. Device: {devices}",
    "pcmk-not-fenced": "{node} was not switched off. Why: stonith_admin --history {node}. Where you have seen that it "
    "is off: hbctl fence {node} --confirm-off",
    "pcmk-ended": "{command} ended with exit code {exit}.",
    "pcmk-needs-node": "Name the node: {command} NODE",
    "pcmk-refused": "Pacemaker refuses it: {why}",
    "pcmk-runs": "{command}",
    "pcmk-because": "{reasons}",
    "pcmk-only-watched": "The cluster only watches {group}, and neither starts nor stops it. First: hbctl group manage "
    "{group}, or hbctl maintenance off",
    "pcmk-there-already": "{group} runs on {node} already.",
    "pcmk-settled-on": "{group} runs on: {nodes}.",
    "pcmk-parameter": "Pacemaker knows no parameter {name} of a fencing device.",
    "pcmk-settled": "{group}: {state}. {why}",
    # Editing groups
    "pcmk-word": "`{word}` is no resource. Write an address, a service, or CLASS:NAME with one of: {known}.",
    "pcmk-word-arguments": "`{word}`: only OCF agents take parameters. Write ocf:PROVIDER:NAME::PARAMETER=VALUE.",
    "pcmk-word-named": "`{word}`: {given} needs the name of its parameter, like ip={given}.",
    "pcmk-name": "{name} cannot be the name of a group: write a letter, then letters, digits, dots, dashes.",
    "pcmk-name-used": "The configuration has something else called {name}. Choose another name.",
    "pcmk-one-only": "{group} is one resource, and not a group. Create the new resource as a group: hbctl group add",
    "pcmk-one-name": "{group} is one resource, which keeps its name.",
    "pcmk-option": "Pacemaker has nothing like {option}.",
    "pcmk-forbidden": "Pacemaker's schema forbids it: {why}",
    "pcmk-wrong": "Nothing was changed, since Pacemaker could not run it like this.",
    "pcmk-address-used": "{ip} is the address of {group} already.",
    "pcmk-no-script": "There is no script {kind} in /etc/init.d.",
    "pcmk-no-script-near": "There is no script {kind} in /etc/init.d. Did you mean {near}?",
    "pcmk-no-fence-agent": "{name} does not describe itself. Debian's package fence-agents has the usual ones; they "
    "are listed by: hbctl agents --class stonith",
    "pcmk-host_list": "The nodes that it can switch off, with blanks between; without it the device is asked.",
    "pcmk-host_map": "Where the device has other names for the nodes: node1:plug1;node2:plug2",
    "pcmk-not-stopped": "Nothing was changed. What is taken away has to be stopped first, and this does not stop: "
    "{names}. {why}",
    "pcmk-interrupted": "it starts after what is taken away",
    "pcmk-times": "times: {times}",
    "pcmk-rule-starts-after": "{group} starts after {other}.",
    "pcmk-rule-runs-with": "{group} runs where {other} runs.",
    "pcmk-rule-never-with": "{group} never runs where {other} runs.",
    "pcmk-rule-other": "The rule {id} is about {names}.",
    "pcmk-rule-level": "The fencing level {id} uses {device}.",
    "pcmk-template": "{name} has its agent or its parameters from elsewhere in the configuration. Change it with "
    "Pacemaker's own tools.",
    "pcmk-rule-home": "{group} prefers {other}.",
    "pcmk-busy": "Pacemaker still has something to do.",
}
