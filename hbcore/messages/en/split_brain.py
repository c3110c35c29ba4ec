"""Messages about split brain and other conflicts between nodes, and how to resolve them."""

MESSAGES: dict[str, str] = {
    # Acknowledged alarms
    "alarm-seen": "alarm acknowledged: {alarm}",
    "alarm-of-all": "the nodes report conflicting states ({about})",
    "alarm-seen-by": "acknowledged by {by} at {at}{reason}",
    "ack-none": "No unacknowledged alarms.",
    "help-ack": "acknowledge alarms: no further alerts are sent for them unless a service stops",
    "help-ack-about": "only alarms for this node, link or group, as named in `hbctl status`",
    # Alarms
    "split-owners-heavy": "SPLIT-BRAIN: {group} runs on {one} AND {other}. Both are writing; data is at risk",
    "split-owners-light": "SPLIT-BRAIN: {group} runs on {one} AND {other}. Clients may reach either node",
    "split-cut": "PARTITION: {sides} are up but cannot communicate",
    "split-and": " | ",
    "split-apart": "{one} and {other} cannot reach each other, although other nodes reach both",
    "split-deaf": "{one} receives no heartbeats from {other}. The opposite direction works",
    "split-places": "{one} and {other} disagree on whether {group} is on {other}. Heartbeats between them work",
    # The TUI's alarm screen
    "tui-alarms": "Alarms",
    "tui-alarms-of": "Alarms on {node}",
    "tui-belief-says": "{node} sees",
    "tui-belief-head": "side   age    groups",
    "tui-belief-none": "no data: {why}",
    "tui-belief-ask": "Cannot determine whether {node} is up. Check its console, or connect over another network: "
    "`hbtui root@{node}`.",
    "tui-choices": "Recovery options",
    "tui-seen-reason": "comment (optional); Enter acknowledges the alarms",
    "tui-key-choose": "select option",
    "tui-key-seen": "acknowledge",
    "tui-key-back": "back",
    "tui-another-node": "{where} is a different node ({node})",
    "tui-still-speaks": "{node} is not off: it has just reported its status to this TUI. Power it off first.",
    "tui-band-key": "! options",
    "tui-band-over": "Resolved: {group} ran on {nodes} for {span}  ! details",
    "tui-both": " and ",
    "tui-ran-twice": "{group} ran on {nodes} at the same time, from {since} to {until}. The conflict is resolved.",
    "tui-past-data": "Data written in that time by the node that stopped exists only on its own disk. Compare the "
    "data before you delete anything.",
    "tui-band-runs": "{nodes}{votes} runs {groups}",
    "tui-band-votes": " ({votes} of {expected} votes)",
    "tui-band-nothing": "nothing",
    "tui-band-seen": "acknowledged by {by}",
    # Which side should keep running
    "split-keep-majority": "Keep {node} running: that side has quorum.",
    "split-keep-nobody": "No partition has quorum, so nothing can start. Exclusive groups may still be running. "
    "Repair the network.",
    "split-keep-control": "Keep {node} running: it reaches its ping node or gateway, and its peer does not.",
    "split-keep-first": "Compare the data before you choose. {node} has been running {group} longer.",
    "split-keep-light": "No data is at risk: {group} is non-exclusive. Repair the network.",
    "split-keep-runs": "No group runs on both sides. Keep {node} running: it has the services.",
    "split-keep-none": "No group runs on both sides, and neither side is preferable.",
    # Recovery options and their consequences
    "split-mend": "Repair the network between {stays} and {goes}: {ways}",
    "split-mend-twice": "Once they reconnect, {keeps} keeps {groups} because it took over last, and the other node "
    "stops automatically. Data written by that node stays on its disk and is not merged.",
    "split-mend-follows": "The nodes resynchronize within a second. No service is interrupted.",
    "split-mend-starts": "Services start automatically once quorum is restored.",
    "split-stop": "Stop the cluster on {goes}",
    "split-stop-follows": "{goes} stops its services cleanly and keeps its data. {stays} keeps running. Groups that "
    "ran only on {goes} are down until {stays} takes over.",
    "split-stop-idle": "{goes} runs no groups, and {stays} keeps running. No service is interrupted.",
    "split-fence": "Fence {goes}",
    "split-fence-follows": "{goes} is powered off immediately; unsaved data is lost. {stays} then runs all groups.",
    "split-fence-votes": "{goes} is powered off immediately. Exclusive groups waiting for it start on the other side.",
    "split-off": "Power off {goes} manually, then confirm",
    "split-off-follows": "{goes} has no fence device. Confirm only after verifying that it is off: {stays} then takes "
    "over all groups, and both nodes would write if {goes} were still running.",
    "split-off-votes": "Exclusive groups waiting for {goes} then start on the other side. Confirm only after "
    "verifying that it is off.",
    "split-wait": "Do nothing for now",
    "split-wait-twice": "Both nodes keep running {groups}. The longer this lasts, the harder the data is to merge.",
    "split-wait-follows": "All services stay where they are. If a node fails now, failover may not happen.",
    "split-wait-votes": "{goes} starts nothing until it rejoins. Exclusive groups may still be running there.",
    "split-wait-nobody": "Nothing starts until quorum is restored. Exclusive groups may still be running.",
    "split-wait-small": "All services stay where they are.",
    "split-firewall": "Allow heartbeats through the firewall on {one}",
    "split-firewall-follows": "Prints the firewall rules that {one} needs, without changing anything. If they are "
    "already in place, check the cable and the switch.",
    "split-restart": "Restart hbcored on {one}",
    "split-restart-follows": "hbcored probes its resources again and resynchronizes with {other}. No service is "
    "stopped.",
}
