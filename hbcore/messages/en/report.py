"""Messages of the status history, the recorder, `hbctl report` and `hbctl replay`."""

from __future__ import annotations

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "past-unread": "What this node wrote down in {path} cannot be read now: {why}.",
    "past-none": "Pacemaker keeps no such record: `crm_report` collects what it has.",
    "past-unheard": "It cannot be asked now.",
    # hbctl report
    "help-report": "what happened: one page in plain words, from what all nodes wrote down",
    "help-report-since": "from when on: 2h, 3d (ago), 14:05, or a date (default: 2h)",
    "help-report-until": "until when (default: now)",
    "help-report-output": "write the page into this file",
    "report-nothing": "No node has written anything down.",
    "report-written": "The report is in {path}.",
    "report-head": "Cluster {cluster}, {since} to {until}, told by {node}",
    "report-verdict-down": "SOMETHING DOES NOT RUN: {groups}. See the first line of WHAT TO DO.",
    "report-verdict-unsure": "NOBODY CAN SEE WHETHER THIS RUNS: {groups}. See the first line of WHAT TO DO.",
    "report-verdict-moving": "Being started or stopped just now: {groups}. Ask again in a moment.",
    "report-verdict-away": "All services run. But {node} takes nothing over now, so the next fault may stop them.",
    "report-verdict-open": "All services run. But something is still broken, and the next fault may stop them: mend it "
    "soon.",
    "report-verdict-well": "All services run, and nothing is broken any more.",
    # Current state
    "report-now": "HOW IT IS NOW",
    "report-runs": "{group} runs on {node}.",
    "report-starts": "{group} is being started on {node}.",
    "report-stops": "{group} is being stopped on {node}.",
    "report-unsure": "{group} may still run on {node}: nobody can see it.",
    "report-down": "{group} DOES NOT RUN.",
    "report-stopped": "{group} is stopped, as somebody ordered.",
    "report-away": "Not heard: {node}. If one more node fails, services may stop.",
    # Recommended actions
    "report-do": "WHAT TO DO",
    "report-do-down": "Bring {group} back: {why}.",
    "report-do-unsure": "Find out whether {group} still runs on {node}, and do not start it elsewhere before you know: "
    "two at once destroy data. Here it is {why}.",
    "report-do-left": "Start hbcored on {node} again when the work there is done: `systemctl start hbcored`.",
    "report-do-standby": "End the standby of {node} when the work there is done: `hbctl online {node}`.",
    "report-no-reason": "`hbctl status` says why",
    "report-do-node": "Look at {about}: has it power, and does its network work? If it runs: `systemctl status "
    "hbcored` there. It joins by itself once hbcored runs.",
    "report-do-node-cut": "Look at the network between {about} and {node}: both run, and do not hear each other.",
    "report-do-service": "Correct what made {about} fail on {node} (see above), then: `hbctl group clear {about}`. "
    "Until then it cannot run there.",
    "report-do-service-stuck": "Stop {about} by hand on {node} (see above), then there: `hbctl group clear {about}`. "
    "Until then no node may start it.",
    "report-do-link": "Look at the cable, the network cards and the switch of {about}. The nodes need it when the "
    "other way fails, too.",
    "report-why-booted": "Find out why the machine {about} stopped at {at}: `journalctl -b -1 -e` there shows its last "
    "lines. If they just end, it lost its power or froze.",
    "report-why-restarted": "Find out why hbcored ended on {about} at {at}: `journalctl -u hbcored` there.",
    "report-why-froze": "Find out why {about} did not run at {at}: was the virtual machine paused, or the host "
    "overloaded?",
    "report-why-cut": "Find out what cut the network between {about} and {node} at {at}.",
    "report-why-off": "Ask {about} what happened at {at}: it cannot be asked from here now.",
    "report-why-service": "Find out why {about} failed on {node}: `hbctl output` shows what its script printed.",
    # Impact
    "report-lost": "WHAT WAS LOST",
    "report-gone": "{group} could not be used for {span}.",
    "report-gone-still": "{group} could not be used for {span}, and still cannot.",
    "report-gone-none": "Nothing: no service was interrupted.",
    "report-twice": "DATA MAY BE DAMAGED: {group} ran on two nodes at {at}. Compare what both wrote before you go on.",
    "report-twice-light": "{group} ran on two nodes for a moment at {at}. That does it no harm, as its weight says.",
    "report-never-twice": "No service ran on two nodes at once.",
    # Timeline
    "report-none": "NOTHING WENT WRONG",
    "report-one": "WHAT HAPPENED: one fault",
    "report-older": Plural(
        "{count} older one is left out: ask for a shorter time with --since and --until.",
        "{count} older ones are left out: ask for a shorter time with --since and --until.",
    ),
    "report-many": "WHAT HAPPENED: {count} faults, the first one first",
    "report-node-off": "{about} was lost. It has lost its power or its whole network, or it hangs.",
    "report-node-booted": "The machine {about} stopped, and was started again later.",
    "report-node-restarted": "hbcored ended on {about}, and was started again later.",
    "report-node-froze": "{about} froze: the machine, or hbcored on it, did not run for a while, and went on later.",
    "report-node-cut": "{about} and {node} did not hear each other, though both ran.",
    "report-service": "{about} failed on {node}.",
    "report-service-unstartable": "{about} failed on {node}, and did not start there again.",
    "report-service-stuck": "{about} failed on {node}, and did not stop there, so no other node may start it.",
    "report-link": "Heartbeats no longer came by {about}, one of several ways between the nodes.",
    "report-says": "{node} says: {text}",
    "report-lasts": "It is not over, after {span}.",
    "report-lasts-service": "It still cannot run there, after {span}.",
    "report-over": "It was over at {at}, after {span}.",
    "report-over-service": "It could run there again at {at}, after {span}.",
    "report-harmless": "No service was interrupted by it.",
    "report-waits": "{group} was not taken over, since it may still run on {node}.",
    "report-outage": "{group} could not be used from {at} for {span}, until {node} had started it.",
    "report-noticed": "{group} could not be used from {at}, when that was noticed, for {span}, until {node} had "
    "started it.",
    "report-outage-still": "{group} cannot be used since {at}.",
    "report-ordered": "INTERRUPTED ON PURPOSE (by an order, or on the way home)",
    "report-evidence": "EVIDENCE: the events of all nodes",
    "report-missing": "What {node} wrote down is missing here: {why}",
    "report-ahead": "The clock of {node} is {span} ahead. Its times are corrected here.",
    "report-behind": "The clock of {node} is {span} behind. Its times are corrected here.",
    "report-left-out": Plural(
        "{count} older event is left out: --json has it.", "{count} older events are left out: --json has them."
    ),
    # The recorder and `hbctl replay`
    "recording-ended": "this node records its decisions no more, until hbcored is started again: {error}",
    "help-replay": "play recorded decisions again, and say whether hbcored would decide the same",
    "help-replay-file": "a recording, e.g. from a bug report (default: this node's own)",
    "help-replay-since": "this node's own recordings since then, e.g. 10m, 3d or 03:15 (default: the last hour)",
    "replay-none": "there is no recording in {path} of that time; hbcored keeps the last hour, and what is near an "
    "incident",
    "replay-no-recording": "{path} cannot be played: hbcored {release} does not understand it ({why})",
    "replay-file": "{path}: {node}, hbcored {release}",
    "replay-other-release": "it was recorded by hbcored {then}, and is played by {now}, which may decide otherwise",
    "replay-start": "{group}: starts {resource}",
    "replay-stop": "{group}: stops {resource}",
    "replay-fence": "has the power of {node} switched off",
    "replay-gone": "all is stopped, and hbcored ends",
    "replay-failure": "hbcored failed: {error}",
    "replay-same": Plural(
        "{steps} steps, {decisions} decision: the same",
        "{steps} steps, {decisions} decisions: the same",
        by="decisions",
    ),
    "replay-quiet": Plural(
        "{steps} step, nothing was decided: the same", "{steps} steps, nothing was decided: the same", by="steps"
    ),
    "replay-differs": "{steps} steps, and in {count} of them it is decided otherwise now. The first one, at {at}:",
    "replay-then": "  then: {what}",
    "replay-now": "  now:  {what}",
    "replay-nothing": "nothing",
    "replay-broke": "It could not be played to its end: {why}",
}
