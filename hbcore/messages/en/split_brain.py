"""Messages about split brain and other conflicts between nodes, and how to resolve them."""

MESSAGES: dict[str, str] = {
    # Acknowledged alarms
    "alarm-seen": "alarm acknowledged: {alarm}",
    "alarm-of-all": "the nodes contradict each other ({about})",
    "alarm-seen-by": "acknowledged by {by} at {at}{reason}",
    "ack-none": "There is no alarm that nobody has acknowledged yet.",
    "help-ack": "say that you have seen the alarms: nobody gets messages about them again, unless a service stops",
    "help-ack-about": "only alarms about this node, link or group, as `hbctl status` names it",
    # Alarms
    "split-owners-heavy": "SPLIT-BRAIN: {group} runs on {one} AND {other}. Both write, and its data is at risk",
    "split-owners-light": "SPLIT-BRAIN: {group} runs on {one} AND {other}. Clients reach one or the other",
    "split-cut": "CUT: {sides} are alive, but do not hear each other",
    "split-and": " | ",
    "split-apart": "{one} and {other} do not hear each other, though other nodes hear both",
    "split-deaf": "{one} does not hear {other}, though {other} hears {one}. Heartbeats are lost on the way to {one}",
    "split-places": "{one} and {other} disagree on whether {group} is on {other}. They hear each other",
    # The TUI's alarm screen
    "tui-alarms": "Alarms",
    "tui-alarms-of": "Alarms of {node}",
    "tui-belief-says": "{node} hears",
    "tui-belief-head": "side   age    runs",
    "tui-belief-none": "no view: {why}",
    "tui-belief-ask": "Nothing here can tell whether {node} is alive. Look at its console, or reach it by another "
    "network: `hbtui root@{node}`.",
    "tui-choices": "What you can do",
    "tui-seen-reason": "what you found, or what you do about it (optional); Enter acknowledges the alarms",
    "tui-key-choose": "take a choice",
    "tui-key-seen": "acknowledge",
    "tui-key-back": "back",
    "tui-another-node": "{where} is {node}",
    "tui-still-speaks": "{node} is not off: it has just told this window how it is. Switch it off first.",
    "tui-band-key": "! to act",
    "tui-band-over": "It is over: {group} ran on {nodes} for {span}  ! to read",
    "tui-both": " and ",
    "tui-ran-twice": "{group} ran on {nodes} at the same time, from {since} to {until}. The nodes agree again.",
    "tui-past-data": "What the one that let go wrote in that time is only on its own disk. Compare the data before "
    "you delete anything.",
    "tui-band-runs": "{nodes}{votes} runs {groups}",
    "tui-band-votes": " ({votes} of {expected} votes)",
    "tui-band-nothing": "nothing",
    "tui-band-seen": "acknowledged by {by}",
    # Which side should keep running
    "split-keep-majority": "{node} should go on: it has the majority of the votes.",
    "split-keep-nobody": "No side has a majority of the votes, so no service runs. Mend the network first.",
    "split-keep-control": "{node} should go on: it reaches its ping node or router, and the other one does not.",
    "split-keep-first": "Compare the data before you choose. {node} has run {group} for longer.",
    "split-keep-light": "No data is at risk: {group} may run twice for a while. Mend the network.",
    "split-keep-runs": "Nothing runs twice. {node} should go on: it runs the services.",
    "split-keep-none": "Nothing runs twice, and nothing speaks for one of the sides.",
    # Recovery options and their consequences
    "split-mend": "Mend the network between {stays} and {goes}: {ways}",
    "split-mend-twice": "Once they hear each other, {keeps} keeps {groups}, since it took it over last, and the other "
    "node stops it by itself. What that one wrote meanwhile stays on its disk, and nobody merges it.",
    "split-mend-follows": "They agree again within a second. No service is interrupted.",
    "split-mend-starts": "Once a majority of the nodes hears each other, the services start there by themselves.",
    "split-stop": "Stop the cluster on {goes}",
    "split-stop-follows": "{goes} stops all its services in order, and keeps its data. {stays} goes on. What only "
    "{goes} ran is down until {stays} takes it over.",
    "split-stop-idle": "{goes} runs nothing now, and {stays} goes on. No service is interrupted.",
    "split-fence": "Switch {goes} off by its power switch",
    "split-fence-follows": "{goes} loses its power at once: what it had not written to disk is lost. {stays} runs all "
    "groups from then on.",
    "split-fence-votes": "{goes} loses its power at once. Services with data that wait for it start on the other side.",
    "split-off": "Switch {goes} off by hand, then confirm it",
    "split-off-follows": "There is no power switch for {goes}. Only confirm it once you have seen that it is off: "
    "{stays} takes over everything then, and a node that still runs would write, too.",
    "split-off-votes": "Services with data that wait for {goes} start on the other side then. Only confirm it once "
    "you have seen that it is off.",
    "split-wait": "Do nothing for now",
    "split-wait-twice": "{groups} goes on running on both nodes. Each minute more is written twice, and harder to "
    "merge.",
    "split-wait-follows": "All services go on where they are. If one of the nodes fails now, nobody may take over.",
    "split-wait-votes": "The side with the majority runs the services, and {goes} runs none until it is back.",
    "split-wait-nobody": "No service runs until then.",
    "split-wait-small": "All services go on where they are.",
    "split-firewall": "Let the heartbeats through on {one}",
    "split-firewall-follows": "It prints the rules that the firewall of {one} needs, and changes nothing. If they are "
    "there, look at the cable and the switch.",
    "split-restart": "Restart hbcored on {one}",
    "split-restart-follows": "It asks its services anew, and learns from {other} what is there. No service is stopped.",
}
