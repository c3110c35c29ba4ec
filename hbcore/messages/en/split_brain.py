"""Messages about split brain and other conflicts between nodes, and how to resolve them."""

MESSAGES: dict[str, str] = {
    # Acknowledged alarms
    "alarm-acknowledged": "alarm acknowledged: {alarm}",
    "alarm-conflicting-states": "the nodes report conflicting states ({subject})",
    "alarm-acknowledged-by": "acknowledged by {by} at {at}{reason}",
    "ack-none": "No unacknowledged alarms.",
    "help-ack-about": "only alarms for this node, link or group, as named in `hbctl status`",
    # Alarms
    "alarm-split-brain": "{group} ran on two nodes at once ({nodes}), so its data may be corrupted",
    "split-brain-exclusive": "SPLIT-BRAIN: {group} runs on {node} AND {other}. Both are writing; data is at risk",
    "split-brain-non-exclusive": "SPLIT-BRAIN: {group} runs on {node} AND {other}. Clients may reach either node",
    "split-partition": "PARTITION: {sides} are up but disconnected",
    "split-separator": " | ",
    "split-partial-partition": "{node} and {other} cannot reach each other, although other nodes reach both",
    "split-one-way": "{node} receives no heartbeats from {other}. The opposite direction works",
    "split-location-mismatch": "{node} and {other} disagree on whether {group} is running on {other}. Heartbeats "
    "between them work",
    # The TUI's alarm screen
    "tui-alarms": "Alarms",
    "tui-other-alarms": "Other incidents",
    "tui-alarm-since": "since {at}",
    "tui-already-acknowledged": "The incident is already acknowledged.",
    "tui-nothing-to-acknowledge": "The incident has no alarm to acknowledge.",
    "tui-incident-no-view": "No other screen has more about this incident.",
    "tui-incident-no-command": "This incident has no command to preview.",
    "tui-option-no-command": "This option has no command. Follow the description below the table.",
    "tui-node-view-title": "{node} sees",
    "tui-node-view-header": "AGE    GROUPS",
    "tui-node-view-side": "SIDE",
    "tui-node-view-votes": "VOTES",
    "tui-node-view-stale": "no data for {age}",
    "tui-node-view-last-groups": "last seen running: {groups}",
    "tui-node-view-no-data": "no data: {reason}",
    "tui-node-view-hint": "Cannot determine whether {node} is up. Check its console, or connect over another network: "
    "`hbtui root@{node}`.",
    "tui-recovery-options": "Recovery options",
    "tui-ack-comment": "comment (optional)   Enter: acknowledge   Esc: back",
    "tui-another-node": "{target} connects to the wrong node ({node})",
    "tui-node-still-up": "{node} is not off: it has just reported its status to this TUI. Power it off first.",
    "tui-banner-key": "! options",
    "tui-banner-resolved": "Resolved: {group} ran on {nodes} for {duration}  ! details",
    "tui-and": " and ",
    "tui-split-brain-resolved": "{group} ran on {nodes} at the same time, from {since} to {until}. The conflict is "
    "resolved.",
    "tui-split-brain-data": "Data written during that time by the node that gave up the group exists only on that "
    "node's disk. Compare the data before you delete anything.",
    "tui-banner-runs": "{nodes}{votes} runs {groups}",
    "tui-banner-votes": " ({votes} of {expected} votes)",
    "tui-banner-nothing": "nothing",
    "tui-banner-acknowledged": "acknowledged by {by}",
    # Which side should keep running
    "split-keep-majority": "Keep {node} running: that side has quorum.",
    "split-keep-no-quorum": "No partition has quorum, so nothing can start. Exclusive groups may still be running. "
    "Repair the network.",
    "split-keep-ping": "Keep {node} running: it reaches its ping node or gateway, and its peer does not.",
    "split-keep-leader": "Keep {node} running: its service is the leader for {group}. Repair the network.",
    "split-keep-exclusive": "Keep {node} running: the other side runs no exclusive group. Repair the network.",
    "split-keep-oldest": "Compare the data before you choose. {node} has been running {group} longer.",
    "split-keep-non-exclusive": "No data is at risk: {group} is non-exclusive. Repair the network.",
    "split-keep-active": "No group runs on both sides. Keep {node} running: it runs the most groups.",
    "split-keep-none": "No group runs on both sides, so you can keep either side running.",
    # Recovery options and their consequences
    "split-repair": "Repair the network between {survivor} and {victim} (failed links: {links})",
    "split-repair-duplicate": "Once they reconnect, {owner} keeps {groups} because it took over last, and the other "
    "node stops its copy automatically. Data written by that node stays on its disk and is not merged.",
    "split-repair-crossed": "Once they reconnect, each group stays on the node that took it over last: {owners}. The "
    "other copy is stopped automatically. Data written by that copy stays on its node's disk and is not merged.",
    "split-repair-maintenance": "A group in maintenance is not stopped automatically. After the nodes reconnect, check "
    "{groups} on both, and stop any second copy manually.",
    "split-repair-effect": "The nodes resynchronize within a second. No service is interrupted.",
    "split-repair-no-quorum": "Services start automatically once quorum is restored.",
    "split-stop": "Stop the cluster on {victim}",
    "split-stop-effect": "{victim} stops its services cleanly and keeps its data. {survivor} keeps running. Groups "
    "that ran only on {victim} are down until {survivor} takes over. For an exclusive group, that can require "
    "repairing the network, or fencing {victim}. Groups in maintenance are not stopped.",
    "split-stop-idle": "{victim} runs no groups, and {survivor} keeps running. No service is interrupted.",
    "split-fence": "Fence {victim}",
    "split-fence-effect": "{victim} is fenced immediately; unsaved data is lost. {survivor} then runs all groups.",
    "split-fence-quorum": "{victim} is fenced immediately. Exclusive groups waiting for it start on the other side.",
    "split-confirm-off": "Power off {victim} manually, then confirm",
    "split-confirm-off-effect": "{victim} has no fence device. Confirm only after verifying that it is off: "
    "{survivor} then takes over all groups, and both nodes would write if {victim} were still running.",
    "split-confirm-off-quorum": "Exclusive groups waiting for {victim} then start on the other side. Confirm only "
    "after verifying that it is off.",
    "split-wait": "Do nothing for now",
    "split-wait-duplicate": "Both nodes keep running {groups}. The longer this lasts, the harder the data is to merge.",
    "split-wait-effect": "All services stay where they are. If a node fails now, failover may not happen.",
    "split-wait-quorum": "{victim} starts nothing until it rejoins. Exclusive groups may still be running there.",
    "split-wait-no-quorum": "Nothing starts until quorum is restored. Exclusive groups may still be running.",
    "split-wait-no-change": "All services stay where they are.",
    "split-firewall": "Allow heartbeats through the firewalls of {node} and its peer",
    "split-firewall-effect": "Prints the firewall rules that {node} needs, without changing anything. If they are "
    "already in place, check the cable and the switch.",
    "split-restart": "Restart hbcored on {node}",
    "split-restart-effect": "hbcored probes its resources again and resynchronizes with {other}. No service is "
    "stopped.",
}
