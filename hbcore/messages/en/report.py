"""Messages of the status history, the recorder, `hbctl report` and `hbctl replay`."""

from __future__ import annotations

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "past-unread": "Cannot read the history in {path}: {why}.",
    "past-none": "History is not available with Pacemaker: use `crm_report` instead.",
    "past-unheard": "{node} is not responding.",
    # hbctl report
    "help-report": "summarize recent faults from the history of all nodes",
    "help-report-since": "start time: 2h, 3d (ago), 14:05, or a date (default: 2h)",
    "help-report-until": "end time (default: now)",
    "help-report-output": "write the report to this file",
    "report-nothing": "No history is available from any node.",
    "report-written": "Report written to {path}.",
    "report-head": "Cluster {cluster}, {since} to {until}, reported by {node}",
    "report-verdict-down": "NOT RUNNING: {groups}. See the first item under RECOMMENDED ACTIONS.",
    "report-verdict-unsure": "STATE UNKNOWN: {groups}. See the first item under RECOMMENDED ACTIONS.",
    "report-verdict-moving": "Starting or stopping: {groups}. Check again in a moment.",
    "report-verdict-away": "All services are running, but {node} cannot take over, so another fault may cause an "
    "outage.",
    "report-verdict-open": "All services are running, but a fault is unresolved, and another may cause an outage. Fix "
    "it soon.",
    "report-verdict-well": "All services are running, and there are no unresolved faults.",
    # Current state
    "report-now": "CURRENT STATE",
    "report-runs": "{group} is running on {node}.",
    "report-starts": "{group} is starting on {node}.",
    "report-stops": "{group} is stopping on {node}.",
    "report-unsure": "{group} may still be running on {node}: its state is unknown.",
    "report-down": "{group} is NOT RUNNING.",
    "report-stopped": "{group} was stopped by an operator.",
    "report-away": "Offline: {node}. Another node failure may cause an outage.",
    # Recommended actions
    "report-do": "RECOMMENDED ACTIONS",
    "report-do-down": "Restore {group}: {why}.",
    "report-do-unsure": "Check whether {group} is still running on {node} before starting it elsewhere: running it "
    "twice can corrupt data. Status: {why}.",
    "report-do-left": "Start hbcored on {node} when maintenance is finished: `systemctl start hbcored`.",
    "report-do-standby": "Bring {node} out of standby when maintenance is finished: `hbctl online {node}`.",
    "report-no-reason": "see `hbctl status` for the cause",
    "report-do-node": "Check the power and network of {about}. If it is up, run `systemctl status hbcored` on it. It "
    "rejoins automatically once hbcored is running.",
    "report-do-node-cut": "Check the network between {about} and {node}: both are up, but cannot reach each other.",
    "report-do-service": "Fix the failure of {about} on {node} (see above), then run `hbctl group clear {about}`. "
    "Until then it cannot run on that node.",
    "report-do-service-stuck": "Stop {about} manually on {node} (see above), then run `hbctl group clear {about}` on "
    "that node. Until then no node can start it.",
    "report-do-link": "Check the cable, interfaces and switch for {about}. The nodes depend on it if another link "
    "fails.",
    "report-why-booted": "Find out why {about} went down at {at}: run `journalctl -b -1 -e` on it. If the log ends "
    "abruptly, it lost power or froze.",
    "report-why-restarted": "Find out why hbcored exited on {about} at {at}: run `journalctl -u hbcored` on that node.",
    "report-why-froze": "Find out why {about} stalled at {at}: check for a paused virtual machine or an overloaded "
    "host.",
    "report-why-cut": "Find out what caused the network partition between {about} and {node} at {at}.",
    "report-why-off": "Check the logs on {about} around {at}: its history is currently unavailable.",
    "report-why-service": "Find out why {about} failed on {node}: `hbctl output` shows the script output.",
    # Impact
    "report-lost": "IMPACT",
    "report-gone": "{group} was down for {span}.",
    "report-gone-still": "{group} was down for {span} and is still down.",
    "report-gone-none": "No service was interrupted.",
    "report-twice": "DATA MAY BE CORRUPTED: {group} ran on two nodes at {at}. Compare the data written by each before "
    "continuing.",
    "report-twice-light": "{group} briefly ran on two nodes at {at}. This is harmless for a non-exclusive group.",
    "report-never-twice": "No service ran on two nodes at once.",
    # Timeline
    "report-none": "NO FAULTS",
    "report-one": "TIMELINE: 1 fault",
    "report-older": Plural(
        "{count} older fault omitted: narrow the period with --since and --until.",
        "{count} older faults omitted: narrow the period with --since and --until.",
    ),
    "report-many": "TIMELINE: {count} faults, oldest first",
    "report-node-off": "{about} became unreachable: it lost power, lost all network connectivity, or hung.",
    "report-node-booted": "{about} went down and later rebooted.",
    "report-node-restarted": "hbcored exited on {about} and was later restarted.",
    "report-node-froze": "{about} stalled: the host or hbcored froze and later resumed.",
    "report-node-cut": "Network partition between {about} and {node}: both nodes stayed up.",
    "report-service": "{about} failed on {node}.",
    "report-service-unstartable": "{about} failed on {node} and could not be started on that node.",
    "report-service-stuck": "{about} failed on {node} and could not be stopped, so no other node can start it.",
    "report-link": "Heartbeat link {about} failed while another link was still up.",
    "report-says": "{node} reports: {text}",
    "report-lasts": "Unresolved after {span}.",
    "report-lasts-service": "Still unable to run on that node after {span}.",
    "report-over": "Resolved at {at}, after {span}.",
    "report-over-service": "Able to run on that node again at {at}, after {span}.",
    "report-harmless": "No service was interrupted.",
    "report-waits": "{group} did not fail over because it may still be running on {node}.",
    "report-outage": "{group} was down from {at} for {span}, until {node} started it.",
    "report-noticed": "{group} was down from {at} (time of detection) for {span}, until {node} started it.",
    "report-outage-still": "{group} has been down since {at}.",
    "report-ordered": "PLANNED INTERRUPTIONS (operator commands and failback)",
    "report-evidence": "EVENTS FROM ALL NODES",
    "report-missing": "The history of {node} is missing: {why}",
    "report-ahead": "The clock on {node} is {span} ahead. Its timestamps have been adjusted.",
    "report-behind": "The clock on {node} is {span} behind. Its timestamps have been adjusted.",
    "report-left-out": Plural(
        "{count} older event omitted: use --json to see it.",
        "{count} older events omitted: use --json to see them.",
    ),
    # The recorder and `hbctl replay`
    "recording-ended": "decision recording is disabled until hbcored restarts: {error}",
    "help-replay": "replay a recording and check whether hbcored makes the same decisions",
    "help-replay-file": "recording file, e.g. from a bug report (default: this node's recordings)",
    "help-replay-since": "replay this node's recordings from this time, e.g. 10m, 3d or 03:15 (default: the last hour)",
    "replay-none": "no recording in {path} for that period; hbcored keeps only the last hour and the time around "
    "incidents",
    "replay-no-recording": "{path} cannot be replayed: not a valid recording for hbcored {release} ({why})",
    "replay-file": "{path}: {node}, hbcored {release}",
    "replay-other-release": "recorded by hbcored {then}, replayed by {now}; decisions may differ",
    "replay-start": "{group}: starting {resource}",
    "replay-stop": "{group}: stopping {resource}",
    "replay-fence": "fencing {node}",
    "replay-gone": "all resources stopped; hbcored exiting",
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
    "replay-then": "  recorded: {what}",
    "replay-now": "  replayed: {what}",
    "replay-nothing": "nothing",
    "replay-broke": "replay aborted: {why}",
}
