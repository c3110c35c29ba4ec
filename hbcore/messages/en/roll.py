"""Messages of `hbctl cluster roll`, and of its page in the TUI."""

from hbcore.messages.plural import Plural

HELP = {
    "help-cluster-roll": "Patch and reboot the nodes, one at a time. Each node enters standby, runs the command, "
    "reboots, passes its checks and gets its groups back. The nodes carry on by themselves if the terminal closes, and "
    "stop at the first failure. It needs root on every node.",
    "example-cluster-roll": "hbctl cluster roll --run 'apt-get -y -o DPkg::Options::=--force-confold upgrade' "
    "--reboot\n"
    "hbctl cluster roll --reboot --dry-run\nhbctl cluster roll --follow",
    "help-roll-run": "run this with /bin/sh on each node, as root and without input",
    "help-roll-reboot": "reboot each node, after the command",
    "help-roll-stop-manual": "stop each group with manual failover while its node has its turn",
    "help-roll-place": "move this group to that node for good, instead of back; may be repeated",
    "help-roll-skip": "leave this node alone; may be repeated",
    "help-roll-timeout": "how long a node may take to return, and to pass its checks (default: 15m)",
    "help-roll-follow": "show the progress and output of the current or last roll",
    "help-roll-resume": "continue a roll that has stopped, with the step that has failed",
    "help-roll-abandon": "end the roll after its current step. Only the groups that it has stopped are started again",
    "roll-usage": "give --run or --reboot to start a roll, or only one of --follow, --resume and --abandon",
    "roll-usage-place": "--place needs GROUP=NODE, not {text}",
}

PREVIEW = {
    "roll-work-reboot": "Reboot each node in turn.",
    "roll-work-run": "On each node in turn, run as root: {command}",
    "roll-work-both": "On each node in turn, run as root, then reboot: {command}",
    "roll-turn": "{number}. {node}  {text}",
    "roll-turn-more": "{indent}  {text}",
    "roll-idle": "no group moves",
    "roll-stays-standby": "stays in standby",
    "roll-move": "{group} moves to {node} and back, {outage}",
    "roll-move-placed": "{group} moves to {node} and is pinned there, {outage}",
    "roll-restart": "{group} restarts on {node} twice, {outage}",
    "roll-unmeasured": "downtime unknown",
    "roll-stop-manual": "{group} is DOWN until {node} is back",
    "roll-stop-dependent": "{group} is DOWN meanwhile, because it needs a stopped group",
    "roll-hazard": "The roll acts as root on each of these nodes, and goes on without this terminal.",
    "roll-outage-warning": "{groups} will be down for the whole turn of {node}",
    "roll-waits-first": "the roll waits before its first turn: {obstacle}",
    "roll-join-step": "make {node} take part in the roll",
    "roll-leave-step": "end the roll on {node}",
    "roll-abandon-step": "End the roll. A command that is running is not interrupted. If the roll has stopped groups, "
    "their node then goes online to start them.",
}

REFUSALS = {
    "roll-nothing-to-do": "a roll needs a command, a reboot or both",
    "roll-bad-command": "the command is empty, longer than 16 KiB, or contains a NUL character",
    "roll-has-password": "the command contains a password, which every user of the nodes could see. Let the program "
    "read it from a file",
    "roll-no-nodes": "every node is skipped",
    "roll-witness-sees-secret": "the command contains a password, which the witness {node} must not get. Read it from "
    "a file, or skip that node",
    "roll-no-systemd": "{node} does not run systemd, so a roll cannot reboot it",
    "roll-unreachable": "a roll needs a connection to {node}: {error}",
    "roll-in-progress": "another roll is unfinished on {node}. See `hbctl cluster roll --follow`, or end it with "
    "`hbctl cluster roll --abandon`",
    "roll-still-active": "the roll has not stopped on {node}. See `hbctl cluster roll --follow`",
    "roll-none": "there is no unfinished roll",
    "roll-never": "no node that answers has taken part in a roll",
    "roll-record-unreadable": "{path} is damaged, or is from a later release. If no roll is in progress, delete it",
    "roll-worker-not-started": "the roll did not start on {node}. See `journalctl -u {unit}` there",
    "roll-manual-groups": "{groups} cannot leave {node}, because failover is manual. To consent to a stop for that "
    "node's turn, add --stop-manual, or select Manual groups in the TUI",
    "roll-cannot-place": "a roll cannot move {group} to {node}: it has manual failover, or does not run on a node of "
    "the roll",
    "roll-place-cycle": "no order of {nodes} gives that placement in two moves. Move one group afterward instead",
    "roll-too-many-moves": "{group} would move {count} times, because the standby of other nodes displaces it. Leave "
    "one of them out with --skip",
    "roll-needs-stickiness": "{group} would move {count} times, because Pacemaker rebalances the groups at each "
    "standby. To keep them in place: `hbctl config set resource-stickiness 100 --defaults resource`",
    "roll-loses-quorum": "the cluster cannot spare {node}: {reason}",
    "roll-standby-refused": "{node} cannot enter standby: {reason}",
    "roll-last-node": "{group} could not run without {node}",
    "roll-unplanned-stop": "{group} would have to stop, which the confirmed plan does not include",
    "roll-maintenance": "{name} is in maintenance",
    "roll-no-quorum": "{node} has no quorum, or only a forced one",
    "roll-node-absent": "{node} is not a member of the cluster now",
    "roll-group-down": "{group} should be running, but is not",
    "roll-cluster-busy": "the cluster is still starting, stopping or changing a group",
    "roll-replica-resyncing": "{resource} is resynchronizing {progress}",
    "roll-replica-not-in-sync": "the replica of {resource} on {node} is not in sync",
    "roll-not-standby": "{node} is no longer in standby",
    "roll-group-remains": "{group} may still be running on {node}",
    "roll-check-fails": "the health checks of {group} do not pass on {node}",
    "roll-checks-pending": "the health checks on {node} have yet to show the effect of the command",
    "roll-config-error": "{location}: {error}",
    "roll-instance-missing": "{group} has not started on {node}",
    "roll-peer-missing": "{node} does not report on this roll",
}

PROGRESS = {
    "roll-step-checking": "checking that the cluster can spare it",
    "roll-step-evacuating": "entering standby",
    "roll-step-running": "running the command",
    "roll-step-rebooting": "rebooting",
    "roll-step-joining": "waiting until it has rejoined and passes its checks",
    "roll-step-returning": "returning to service",
    "roll-step-done": "done",
    "roll-action": "{command}",
    "roll-returning-groups": "moving back: {groups}",
    "roll-waiting": "waiting: {obstacle}",
    "roll-output-cut": "the output is too long; only its last {count} lines follow, when the command ends",
    "roll-command-failed": "the command failed on {node} with exit status {number}",
    "roll-command-killed": "the command was killed on {node} by signal {number}",
    "roll-action-failed": "`{command}` did not succeed: {reason}",
    "roll-return-failed": "the groups did not return to {node}: {reason}",
    "roll-blocked": "{node} cannot go on: {obstacle}",
    "roll-not-rebooted": "{node} has not begun to reboot",
    "roll-not-returned": "{node} has not returned within {duration} of its reboot",
    "roll-peer-silent": "{node} has not reported on the roll for {duration}",
    "roll-peer-stopped": "the roll has stopped on {node}",
    "roll-interrupted": "{node} has restarted unexpectedly, or its roll process was killed",
    "roll-no-worker": "no node that answers is working on the roll",
    "roll-abandoned": "the roll was abandoned",
    "alarm-roll-stopped": "The roll has stopped: {reason}",
    "roll-stopped": "the roll has stopped: {reason}. Once that is repaired, continue with "
    "`hbctl cluster roll --resume`. To give up, run `hbctl cluster roll --abandon`",
    "roll-left-standby": "{node} is still in standby; `hbctl online {node}` ends that",
    "roll-left-pinned": "{group} is pinned to {host}, so that it does not return to {node}; "
    "`hbctl group unpin {group}` ends that",
    "roll-left-stopped": "{group} is DOWN. Once {node} is online, run `hbctl group start {group}`",
    "roll-state-running": "The roll is running: {done} of {count} nodes done. It needs no terminal.",
    "roll-state-abandoned": "The roll was abandoned, with {done} of {count} nodes done.",
    "roll-state-done": Plural("The roll is complete: {count} node done.", "The roll is complete: {count} nodes done."),
    "roll-continues": "The roll goes on. To see it again: `hbctl cluster roll --follow`",
    "roll-no-answer": "No node answers. Trying again; the roll does not depend on this connection.",
}

TUI = {
    "roll-label-waiting": "waiting",
    "roll-label-checking": "checking",
    "roll-label-evacuating": "to standby",
    "roll-label-running": "command",
    "roll-label-rebooting": "rebooting",
    "roll-label-joining": "rejoining",
    "roll-label-returning": "back online",
    "roll-label-done": "done",
    "roll-label-unknown": "no answer",
    "roll-tui-intro": "Each node in turn: standby, your command, reboot, checks, back online.",
    "roll-tui-banner": "A roll is running: the nodes are patched or rebooted in turn",
    "roll-tui-loading": "Asking the cluster for the plan...",
    "roll-tui-no-plan": "No plan for all nodes.",
    "roll-tui-refused": "A roll of all nodes would be refused: {reason}",
    "roll-tui-last": "Last roll, {time}: {outcome}",
    "roll-tui-last-log": "Log of the last roll",
    "roll-tui-started": "Roll of {time}, by {user}",
    "roll-tui-stopped": "The roll has stopped: {reason}",
    "roll-tui-down": "DOWN: {groups}",
    "roll-tui-plan": "Plan of a roll",
    "roll-tui-whole-turn": "the whole turn",
    "roll-tui-then-reboot": "then reboot",
    "roll-tui-start": "Start a roll",
    "roll-tui-resume": "Resume the roll",
    "roll-tui-abandon": "Abandon the roll",
    "roll-tui-sent": "the nodes have accepted it",
}

MESSAGES: dict[str, str] = HELP | PREVIEW | REFUSALS | PROGRESS | TUI
