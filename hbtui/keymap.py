"""The table of the TUI's global key bindings.

Each binding has a stable ID, by which users remap it in a Textual keymap (`{id: "keys"}`). Every action that changes
the cluster has `mutates` set and goes through `AppModel.act` or `AppModel.apply`, so a viewer cannot trigger it with
any key.

These keys are not used as defaults, because tmux, screen, vim or an input method intercepts them: Ctrl+A, B, D, J, K,
H, L, S and Space, Alt+letter, F10 and F11.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct
from textual.binding import Binding


class KeyBinding(Struct, frozen=True):
    """An action with its default keys and its labels.

    Attributes:
        id: The stable ID used for remapping.
        keys: The default keys, as comma-separated Textual key names.
        label: The short label for the footer.
        action: A Textual action string, which calls the app's method `action_<name>`.
        help: The description in the list of keys.
        mutates: Whether the action changes the cluster.
        footer_order: The position in the footer, or in the demo bar for a demo key; 0 omits it from the footer.
        demo: Whether the binding exists only in the demo.
        requires: The backend capability (see `StatusSource.supports`) without which it is hidden; "" for none.
    """

    id: str
    keys: str
    label: str
    action: str
    help: str
    mutates: bool = False
    footer_order: int = 0
    demo: bool = False
    requires: str = ""


KEYS = (
    KeyBinding("node.standby", "s,f5", "Standby", "standby",
               "Put node in standby or online; plan first", True, 1, requires="standby"),
    KeyBinding("group.takeover", "t,f6", "Takeover", "takeover",
               "Move groups to the selected node; plan first", True, 2, requires="takeover"),
    KeyBinding("group.move", "m", "Move", "move",
               "Move the group to another node; plan first", True, 3, requires="group-move"),
    KeyBinding("group.failback", "H", "Failback", "failback",
               "Clear the pin and fail back; plan first", True, 5, requires="group-clear"),
    KeyBinding("group.start", "S", "Start", "start", "Start the group; plan first", True, requires="group-start"),
    KeyBinding("group.stop", "X", "Stop", "stop",
               "Stop the group; plan first, type its name", True, requires="group-stop"),
    KeyBinding("group.restart", "R", "Restart", "restart",
               "Restart the group or resource in place; plan first", True, requires="group-restart"),
    KeyBinding("group.add", "a", "Add", "add_group",
               "Add a group from a template", True, 4, requires="add"),
    KeyBinding("group.edit", "e", "Edit", "edit_group", "Edit the group", True, 4, requires="edit"),
    KeyBinding("group.delete", "delete", "Delete", "delete_group",
               "Delete the group; review first, type its name", True, 4, requires="delete"),
    KeyBinding("group.cleanup", "c", "Cleanup", "cleanup",
               "Clear the failures of the group or resource; plan first", True, requires="cleanup"),
    KeyBinding("node.fence", "F", "Fence", "fence",
               "Fence the node, or confirm that it is off; type its name", True, requires="fence"),
    KeyBinding("node.whatif", "D", "What if", "what_if",
               "Preview the impact of a node failure", False, 9, requires="if-off"),
    KeyBinding("ui.links", "x", "Links", "links",
               "Heartbeat links and latencies between all nodes"),
    KeyBinding("ui.overrides", "r", "Overrides", "overrides",
               "Pinned or stopped groups and standby nodes: who and why"),
    KeyBinding("ui.undo", "u", "Undo", "undo", "Undo this session's last action; plan first", True, 9),
    KeyBinding("ui.log", "at", "Log", "command_log", "This session's actions as hbctl commands"),
    KeyBinding("ui.clusters", "0", "Clusters", "clusters", "List saved clusters; Enter switches to one"),
    KeyBinding("ui.settings", "comma", "Settings", "settings", "Theme, glyphs and keys"),
    KeyBinding("ui.filter", "slash", "Filter", "filter", "Filter: words !word state:failed node:n moved:yes", False, 6),
    KeyBinding("ui.command", "colon,ctrl+p", "Command", "command_palette",
               "Search all actions and objects", False, 7),
    KeyBinding("ui.events", "l", "Events", "events", "Events of the selection only; again or Esc: all", False, 8),
    KeyBinding("ui.output", "p", "Output", "output",
               "Script output of the group or resource, from all nodes", requires="output"),
    KeyBinding("ui.servers", "b", "Servers", "servers",
               "Load balancer real servers: drain, add, remove", requires="directors"),
    KeyBinding("ui.zoom", "z,plus,underscore", "Zoom", "zoom", "Toggle pane zoom", False, 9),
    KeyBinding("ui.help", "question_mark,f1", "Help", "help", "This list; Enter runs an entry", False, 10),
    KeyBinding("ui.quit", "q,ctrl+q", "Quit", "quit", "Quit; running plans continue", False, 11),
    KeyBinding("ui.suspend", "ctrl+z", "Shell", "suspend", "Suspend to shell; `fg` resumes"),
    KeyBinding("ui.back", "escape", "Back", "go_back", "Clear the filter, unzoom, or go back"),
    KeyBinding("ui.fold", "o", "Fold", "fold", "Show or hide the resources of the group"),
    KeyBinding("ui.copy", "y", "Copy", "copy", "Copy the selection's hbctl command (OSC 52)"),
    KeyBinding("history.previous", "left_square_bracket", "Previous event", "history(-1)",
               "History: previous event", requires="history"),
    KeyBinding("history.next", "right_square_bracket", "Next event", "history(1)",
               "History: next event", requires="history"),
    KeyBinding("history.previous_problem", "left_curly_bracket", "Previous problem", "history_problem(-1)",
               "History: previous warning or error", requires="history"),
    KeyBinding("history.next_problem", "right_curly_bracket", "Next problem", "history_problem(1)",
               "History: next warning or error", requires="history"),
    KeyBinding("history.live", "L", "Live", "live", "Leave the history view", requires="history"),
    KeyBinding("ui.alarm", "exclamation_mark", "Alarms", "alarms",
               "Alarms, each node's view, and recovery options"),
    KeyBinding("pane.next", "tab,right", "Next pane", "pane_next(1)", "Next pane"),
    KeyBinding("pane.previous", "shift+tab,left", "Previous pane", "pane_next(-1)", "Previous pane"),
    KeyBinding("pane.nodes", "1", "Nodes", "pane(1)", "Pane 1: nodes, links, ping nodes"),
    KeyBinding("pane.groups", "2", "Groups", "pane(2)", "Pane 2: groups and resources"),
    KeyBinding("pane.detail", "3", "Detail", "pane(3)", "Pane 3: details of the selection"),
    KeyBinding("pane.events", "4", "Events", "pane(4)", "Pane 4: events"),
    KeyBinding("pane.protection", "5", "Protection", "pane(5)", "Pane 5: protection level, gaps, defaults"),
    KeyBinding("demo.power", "P,f2", "Power", "demo_power",
               "Power off the active node; again: on", demo=True, footer_order=1),
    KeyBinding("demo.cut", "C,f3", "Cut heartbeats", "demo_cut",
               "Cut all heartbeats; again: restore", demo=True, footer_order=2),
    KeyBinding("demo.oneway", "O,f4", "One way", "demo_oneway",
               "Cut heartbeats one way; again: reverse", demo=True, footer_order=3),
    KeyBinding("demo.freeze", "Z,f7", "Freeze", "demo_freeze",
               "Freeze hbcored on the active node", demo=True, footer_order=4),
    KeyBinding("demo.ping", "N,f9", "Ping node", "demo_ping", "Ping node off; again: on", demo=True, footer_order=5),
    KeyBinding("demo.heal", "A,f12", "Heal all", "demo_heal", "Undo all faults", demo=True, footer_order=6),
)  # fmt: skip
BY_ID = {key.id: key for key in KEYS}
BY_ACTION = {key.action.partition("(")[0]: key for key in KEYS}

_KEY_LABELS = {
    "slash": "/",
    "colon": ":",
    "question_mark": "?",
    "exclamation_mark": "!",
    "at": "@",
    "comma": ",",
    "delete": "Del",
    "space": "Space",
    "plus": "+",
    "left_square_bracket": "[",
    "right_square_bracket": "]",
    "left_curly_bracket": "{",
    "right_curly_bracket": "}",
    "underscore": "_",
    "escape": "Esc",
    "tab": "Tab",
    "shift+tab": "S-Tab",
    "left": "Left",
    "right": "Right",
}


def build_bindings() -> list[Binding]:
    """Return `KEYS` as Textual bindings."""
    return [Binding(key.keys, key.action, key.label, id=key.id, show=False) for key in KEYS]


def format_keys(key: KeyBinding, remapped: Mapping[str, str]) -> list[str]:
    """Return the display names of a binding's keys after remapping, primary key first: ["s", "F5"]."""
    names = remapped.get(key.id, key.keys).split(",")
    return [
        _KEY_LABELS.get(name, name.upper() if name[:1] == "f" and name[1:].isdigit() else _format_ctrl_key(name))
        for name in names
    ]


def _format_ctrl_key(name: str) -> str:
    return "^" + name[5:].upper() if name.startswith("ctrl+") else name
