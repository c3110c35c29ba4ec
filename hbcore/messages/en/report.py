"""Messages of the status history, the recorder, `hbctl report` and `hbctl replay`."""

from __future__ import annotations

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "history-unreadable": "Cannot read the history in {path}: {reason}.",
    "history-node-unreachable": "{node} is not responding.",
    "history-gap": "There is no history from {since} to {until}.",
    "history-more-gaps": Plural(
        "The history has {count} shorter gap as well.",
        "The history has {count} shorter gaps as well.",
    ),
    "history-damaged": Plural(
        "{count} damaged record in the history of {node} was skipped.",
        "{count} damaged records in the history of {node} were skipped.",
    ),
    "history-unread-files": Plural(
        "{count} file in the history of {node} is unreadable or from a newer release, and was kept: {path}",
        "{count} files in the history of {node} are unreadable or from a newer release, and were kept, such as {path}",
    ),
    # hbctl report
    "help-report-since": "start time: 2h, 3d (ago), 14:05, or a date (default: 2h)",
    "help-report-until": "end time (default: now)",
    "help-report-output": "write the report to this file",
    "report-nothing": "No history is available from any node.",
    "report-written": "Report written to {path}.",
    "report-title": "Cluster {cluster}, {since} to {until}, reported by {node}",
    "report-split-brains": "GROUPS THAT RAN ON TWO NODES",
    "report-outages": "OUTAGES",
    "report-no-outages": "No outage was recorded.",
    "report-no-outages-covered": "No outage was recorded in the time that the history covers.",
    "report-outages-unknown": "The outages of this period are unknown.",
    "report-covers-all": "The history covers the whole period.",
    "report-covers-part": "The history covers only {duration} of this period.",
    "report-incomplete-group": "{group} was started too often for every outage to be logged.",
    "report-older": Plural(
        "{count} older outage omitted: narrow the period with --since and --until.",
        "{count} older outages omitted: narrow the period with --since and --until.",
    ),
    "report-outage": "{group} was down from {at} for {duration}, until {node} started it.",
    "report-outage-ended": "{group} was down from {at} for {duration}.",
    "report-outage-ongoing": "{group} has been down since {at}.",
    "report-outage-unconfirmed": "{group} may have been down since {at}.",
    "report-stop-reason": "stopping on {node} ({reason})",
    "report-totals": "TOTAL DOWNTIME",
    "report-total": "{group}: {duration}",
    "report-total-planned": "{group}: {duration}, of which {planned} was planned",
    "report-see-also": "`hbctl status` shows the current state, and `hbctl events --since TIME` every event.",
    "report-missing": "The history of {node} is missing: {reason}",
    "report-clock-ahead": "The clock on {node} is {duration} ahead. Its timestamps have been adjusted.",
    "report-clock-behind": "The clock on {node} is {duration} behind. Its timestamps have been adjusted.",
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
    "replay-as-recorded": "these are the decisions that hbcored {recorded_version} has recorded",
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
