"""Messages of the TUI's configuration tab and its forms."""

MESSAGES: dict[str, str] = {
    "tui-config-loading": "Loading...",
    "tui-config-no-history": "No changes have been made with hbctl or the TUI yet.",
    "tui-config-no-settings": "There are no settings.",
    "tui-config-no-alerts": "No alert recipients are configured. Press a to add one.",
    "tui-config-no-constraints": "There are no constraints between groups. Press a to add one.",
    "tui-config-no-files": "There are no configuration files.",
    "tui-config-manual-edits": "edited by hand since the last version",
    "tui-config-by-hand": "edited by hand",
    "tui-config-initial": "initial configuration",
    "tui-config-no-undo": "No command made this version, so there is nothing to undo.",
    "tui-config-rollback": "Roll back to version {version}",
    "tui-config-edit": "Edit {name}",
    "tui-config-not-text": "{name} contains control characters. Edit it with `hbctl config edit`.",
    "tui-field-example": "e.g. {example}",
    "tui-setting-title": "Set {key}",
    "tui-setting-reset": "Restore the default of {key}",
    "tui-setting-empty": "Leave it empty to use the default.",
    "tui-setting-one-word": "Enter one value, without spaces or #",
    "tui-setting-name": "The name of the cluster in headers, confirmations and alerts. A change stops nothing.",
    "tui-setting-profile": "A preset for the timers. The deadtime is 500 ms with standard, 100 ms with fast, 3 s with"
    " vm (for virtual machines), and 5 s with wan.",
    "tui-setting-keepalive": "The interval between heartbeats.",
    "tui-setting-warntime": "The silence after which a heartbeat is reported as late.",
    "tui-setting-deadtime": "The silence after which a node is considered lost and its groups fail over. A longer one"
    " tolerates longer stalls, and makes failover slower.",
    "tui-setting-initdead": "How long a starting node waits for its peers.",
    "tui-setting-deadping": "The silence after which a ping node is considered down.",
    "tui-setting-grace": "A shorter loss of contact causes no fencing, and stops no exclusive group.",
    "tui-setting-stop-allowance": "With two nodes and no fencing, how long an isolated node may take to stop a group "
    "that has `unfenced_disk: accept`.",
    "tui-setting-fence-delay": "With two nodes, how long one of them waits so that they do not fence each other. It "
    "must be longer than a fence device needs.",
    "tui-setting-auto-failback": "Whether groups return to their preferred node automatically when it recovers. A "
    "group's own failback setting takes precedence.",
    "tui-setting-ping": "The addresses of hosts, such as the gateway, that show whether a node can still reach the "
    "network. Separate several with spaces.",
    "tui-setting-guard": "Whether nftables blocks a virtual IP when its node's lease expires. With required, a node "
    "on which that is impossible does not run the group.",
    "tui-setting-arp-replies": "Choose untrusted if the network answers ARP for machines that are off, as in a cloud. "
    "Two nodes then need fencing for every group.",
    "tui-setting-watchdog": "A watchdog device, normally /dev/watchdog, that resets the machine if hbcored hangs.",
    "tui-setting-pair-watchdog": "A watchdog device, normally /dev/watchdog, or off. It applies only to two nodes with "
    "fence devices, and resets one that hangs.",
    "tui-setting-logfile": "The path of the log file.",
    "tui-setting-debugfile": "The path of the debug log.",
    "tui-setting-logfacility": "The syslog facility, such as local0.",
    "tui-setting-udpport": "The UDP port of the bcast and ucast heartbeat links.",
    "tui-setting-baud": "The speed of serial heartbeat links.",
    "tui-alert-add": "Add an alert recipient",
    "tui-alert-edit": "Replace the URL of {name}",
    "tui-alert-remove": "Remove the alert recipient {name}",
    "tui-alert-name-invalid": "Use up to 40 letters, digits, - and _",
    "tui-alert-delivered": "The test alert from {node} was delivered.",
    "tui-alert-undelivered": "{node} cannot deliver alerts: {reason}",
    "tui-constraint-add": "Add a constraint",
    "tui-constraint-remove": "Remove the constraint {constraint}",
    "tui-constraint-runs-with": "runs on the same node as (colocation)",
    "tui-constraint-prefers-apart": "avoids the node of (anti-colocation)",
    "tui-constraint-starts-after": "starts after (ordering)",
    "tui-constraint-same": "Choose another group",
    "tui-constraint-one-group": "A constraint needs two groups.",
    "tui-resource-disable": "Disable {resource}",
    "tui-resource-enable": "Enable {resource}",
}
