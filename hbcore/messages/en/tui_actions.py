"""Messages of the TUI's actions, help and confirmation dialog."""

from __future__ import annotations

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # The confirmation dialog
    "tui-confirm-title": "{title}?",
    "tui-title-acknowledge": "End the alarm for {group}",
    "tui-title-maintenance-on": "Start maintenance of {subject}",
    "tui-title-maintenance-off": "End maintenance of {subject}",
    "tui-whole-cluster": "the cluster",
    "tui-downtime": "{time}; open connections are reset",
    "tui-downtime-none": "none",
    "tui-downtime-stopped": "until it is started again",
    "tui-downtime-final": "what stops is not started again",
    "tui-downtime-removed": "permanent: the group is removed",
    "tui-downtime-unknown": "while the groups stop and start; open connections are reset",
    "tui-move-order": "stop {stops} on {source}, then start {starts} on {destination}",
    "tui-plan-more": Plural("{lines} more line; d shows all", "{lines} more lines; d shows all", by="lines"),
    "tui-plan-press-y": "Press y to apply this, or Esc to cancel.",
    "tui-plan-too-early": "You pressed y before this was shown. Read it, and press y again.",
    "tui-plan-other-node": "Now connected through {node}. Review the plan again.",
    "tui-plan-running": "Running for {elapsed}; it continues if you close this dialog.",
    "tui-stay-until-moved": "until I move it",
    "tui-stay-until-cleared": "until I clear it",
    "tui-stay-for": "for",
    # Why an action is disabled
    "tui-action-not-offered": "This action does not apply to the current view or selection.",
    "tui-tab-unused": "The tab {tab} is hidden, because the cluster has nothing to show there.",
    "tui-tab-unsupported": "The tab {tab} is hidden, because the cluster's backend does not support it.",
    "tui-blocked-backend": "Use `{alternative}`. The cluster's backend does not support this action.",
    "tui-blocked-maintenance": "{group} is in maintenance.",
    "tui-blocked-running": "{group} is already running.",
    "tui-blocked-stopped": "{group} is already stopped.",
    "tui-blocked-not-running": "{group} is not running.",
    "tui-blocked-not-pinned": "{group} is not pinned.",
    "tui-blocked-not-promotable": "{group} is not promotable.",
    "tui-blocked-no-single-node": "{group} does not run on exactly one node.",
    "tui-blocked-not-online": "{node} is not online.",
    "tui-blocked-own-node": "{node} cannot fence itself, and no other server is connected. Run hbtui on one.",
    "tui-fence-through": "The command is sent to {other}, because {node} cannot do this.",
    "tui-fence-own-host": "This TUI is lost together with {node}. Check the result on {other}.",
    # The action menu, the help and the palette
    "tui-actions-for": "Actions for {name}",
    "tui-section-nodes": "Nodes",
    "tui-section-groups": "Groups and resources",
    "tui-section-cluster": "Cluster",
    "tui-section-configuration": "Configuration",
    "tui-section-navigation": "Navigation",
    "tui-section-history": "History",
    "tui-section-session": "Session",
    "tui-section-demo": "Demo",
    "tui-help-search": "Type to search",
    "tui-help-no-match": "No action matches.",
    "tui-help-cursor": "Down, up, first, last; also the arrow and page keys",
    "tui-help-open": "Open the selected row",
    "tui-help-mouse": "Click rows, tabs and keys; right-click for actions",
    "tui-palette-search": "Search actions, nodes and groups, or enter a time",
    # Pages
    "tui-output-title": "Logs of {name}",
    "tui-whatif-marked": "(marked)",
}
