"""Messages of the status history, the recorder, `hbctl report` and `hbctl replay`."""

from __future__ import annotations

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "history-unreadable": "Cannot read the history in {path}: {reason}.",
    "history-node-unreachable": "{node} is not responding.",
    # hbctl report
    "help-report-since": "start time: 2h, 3d (ago), 14:05, or a date (default: 2h)",
    "help-report-until": "end time (default: now)",
    "help-report-output": "write the report to this file",
    "report-nothing": "No history is available from any node.",
    "report-written": "Report written to {path}.",
    "report-title": "Cluster {cluster}, {since} to {until}, reported by {node}",
    "report-verdict-down": "NOT RUNNING: {groups}. See the first item under RECOMMENDED ACTIONS.",
    "report-verdict-unsure": "STATE UNKNOWN: {groups}. See the first item under RECOMMENDED ACTIONS.",
    "report-verdict-moving": "Starting or stopping: {groups}. Check again in a moment.",
    "report-verdict-no-standby": "All services are running, but {node} cannot take over, so another fault may cause an "
    "outage.",
    "report-verdict-unresolved": "All services are running, but a fault is unresolved, and another may cause an "
    "outage. Fix it soon.",
    "report-verdict-ok": "All services are running, and there are no unresolved faults.",
    # Current state
    "report-current-state": "CURRENT STATE",
    "report-group-running": "{group} is running on {node}.",
    "report-group-starting": "{group} is starting on {node}.",
    "report-group-stopping": "{group} is stopping on {node}.",
    "report-group-unknown": "{group} may still be running on {node}: its state is unknown.",
    "report-down": "{group} is NOT RUNNING.",
    "report-stopped": "{group} was stopped by an operator.",
    "report-offline": "Offline: {node}. Another node failure may cause an outage.",
    # Recommended actions
    "report-actions": "RECOMMENDED ACTIONS",
    "report-action-down": "Restore {group}: {reason}.",
    "report-action-unknown": "Check whether {group} is still running on {node} before starting it elsewhere: running "
    "it twice can corrupt data. Status: {reason}.",
    "report-group-maintenance": "{group} is in maintenance.",
    "report-verdict-maintenance": "In maintenance, without failover: {groups}.",
    "report-action-left": "Start hbcored on {node} when maintenance is finished: `systemctl start hbcored`.",
    "report-action-standby": "Bring {node} out of standby when maintenance is finished: `hbctl online {node}`.",
    "report-no-reason": "see `hbctl status` for the cause",
    "report-action-node": "Check the power and network of {subject}. If it is up, run `systemctl status hbcored` on "
    "it. It rejoins automatically once hbcored is running.",
    "report-action-node-cut": "Check the network between {subject} and {node}: both are up, but cannot reach each "
    "other.",
    "report-action-service": "Fix the failure of {subject} on {node} (see above), then run `hbctl group cleanup "
    "{subject}`. Until then it cannot run on that node.",
    "report-action-service-stuck": "Stop {subject} manually on {node} (see above), then run `hbctl group cleanup "
    "{subject}` on that node. Until then no node can start it.",
    "report-action-link": "Check the cable, interfaces and switch for heartbeat link {subject}. It is needed if "
    "another link fails.",
    "report-investigate-booted": "Find out why {subject} went down at {at}: run `journalctl -b -1 -e` on it. If the "
    "log ends abruptly, it lost power or froze.",
    "report-investigate-restarted": (
        "Find out why hbcored exited on {subject} at {at}: run `journalctl -u hbcored` on that node."
    ),
    "report-investigate-froze": "Find out why {subject} stalled at {at}: check for a paused virtual machine or an "
    "overloaded host.",
    "report-investigate-cut": "Find out what caused the network partition between {subject} and {node} at {at}.",
    "report-investigate-off": "Check the logs on {subject} around {at}: its event history could not be fetched.",
    "report-investigate-service": "Find out why {subject} failed on {node}: `hbctl resource logs` shows the script "
    "output.",
    # Impact
    "report-impact": "IMPACT",
    "report-downtime": "{group} was down for {duration}.",
    "report-downtime-ongoing": "{group} was down for {duration} and is still down.",
    "report-no-downtime": "No service was interrupted.",
    "report-split-brain": "DATA MAY BE CORRUPTED: {group} ran on two nodes at {at}. Compare the data written by each "
    "before continuing.",
    "report-split-brain-non-exclusive": "{group} briefly ran on two nodes at {at}. This is harmless for a "
    "non-exclusive group.",
    "report-no-split-brain": "No service ran on two nodes at once.",
    # Timeline
    "report-no-faults": "NO FAULTS",
    "report-timeline-one": "TIMELINE: 1 fault",
    "report-older": Plural(
        "{count} older fault omitted: narrow the period with --since and --until.",
        "{count} older faults omitted: narrow the period with --since and --until.",
    ),
    "report-timeline-many": "TIMELINE: {count} faults, oldest first",
    "report-node-off": "{subject} became unreachable: it lost power or all network connectivity, hung, or was fenced.",
    "report-node-booted": "{subject} went down and later rebooted.",
    "report-node-restarted": "hbcored exited on {subject} and was later restarted.",
    "report-node-froze": "{subject} stalled: the host or hbcored froze and later resumed.",
    "report-node-cut": "Network partition between {subject} and {node}: both nodes stayed up.",
    "report-service": "{subject} failed on {node}.",
    "report-service-unstartable": "{subject} failed on {node} and could not be started on that node.",
    "report-service-stuck": "{subject} failed on {node} and could not be stopped, so no other node can start it.",
    "report-link": "Heartbeat link {subject} failed while another link was still up.",
    "report-quote": "{node} reports: {text}",
    "report-unresolved": "Unresolved after {duration}.",
    "report-unresolved-service": "The group still cannot run on that node after {duration}.",
    "report-resolved": "Resolved at {at}, after {duration}.",
    "report-resolved-service": "The group could run on that node again at {at}, after {duration}.",
    "report-harmless": "No service was interrupted.",
    "report-failover-blocked": "{group} did not fail over because it may still be running on {node}.",
    "report-outage": "{group} was down from {at} for {duration}, until {node} started it.",
    "report-outage-detected": "{group} was down from {at} (time of detection) for {duration}, until {node} started it.",
    "report-outage-ongoing": "{group} has been down since {at}.",
    "report-planned": "PLANNED INTERRUPTIONS (operator commands and failback)",
    "report-evidence": "EVENTS FROM ALL NODES",
    "report-missing": "The history of {node} is missing: {reason}",
    "report-clock-ahead": "The clock on {node} is {duration} ahead. Its timestamps have been adjusted.",
    "report-clock-behind": "The clock on {node} is {duration} behind. Its timestamps have been adjusted.",
    "report-events-omitted": Plural(
        "{count} older event omitted: use --json to see it.",
        "{count} older events omitted: use --json to see them.",
    ),
    # The recorder and `hbctl replay`
    "recording-disabled": "recording for `hbctl replay` is disabled until hbcored restarts: {error}",
    "help-replay": "Replay a node's recorded events through the engine. This prints its decisions, and checks that "
    "they match the recorded ones.",
    "example-replay": "hbctl replay --since 10m\nhbctl replay --host root@node1",
    "help-replay-file": "recording file, e.g. from a bug report (default: this node's recordings)",
    "help-replay-since": "replay this node's recordings from this time, e.g. 10m, 3d or 03:15 (default: the last hour)",
    "replay-none": "no recording in {path} for that period; hbcored keeps only the last hour and the time around "
    "incidents",
    "replay-no-recording": "{path} cannot be replayed: not a valid recording for hbcored {release} ({reason})",
    "replay-file": "{path}: {node}, hbcored {release}",
    "replay-other-release": (
        "recorded by hbcored {recorded_version}, replayed by {current_version}; decisions may differ"
    ),
    "replay-start": "{group}: starting {resource}",
    "replay-stop": "{group}: stopping {resource}",
    "replay-fence": "fencing {node}",
    "replay-shutdown": "all resources stopped; hbcored exiting",
    "replay-failure": "hbcored failed: {error}",
    "replay-same": Plural(
        "{steps} steps, {decisions} decision: replay matches",
        "{steps} steps, {decisions} decisions: replay matches",
        by="decisions",
    ),
    "replay-quiet": Plural(
        "{steps} step, no decisions: replay matches",
        "{steps} steps, no decisions: replay matches",
        by="steps",
    ),
    "replay-differs": "replay differs in {count} of {steps} steps, first at {at}:",
    "replay-recorded": "  recorded: {effect}",
    "replay-replayed": "  replayed: {effect}",
    "replay-nothing": "nothing",
    "replay-aborted": "replay aborted: {reason}",
}
