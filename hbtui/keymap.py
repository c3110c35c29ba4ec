"""Every key of the window: one table of actions with stable ids.

Owns ids, default keys, labels, and which actions change the cluster. Invariant: whatever changes the cluster has
`mutates` set and goes through one gate (model.Model.request), so a viewer cannot reach it by any key.
Keys are remapped by id with a dict {id: "keys"}, Textual's keymap. Not used as defaults, since tmux, screen, vim or an
input method eat them: Ctrl+A B D J K H L S Space, Alt+letters, F10, F11.
Must not know widgets.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct
from textual.binding import Binding


class Key(Struct, frozen=True):
    """`action` is the method action_<action> of the app. `footer` 0: never in the footer, else its place there.
    `needs`: the verb, edit or answer of hbcore.api.schema.Abilities without which there is no such key.
    """

    id: str
    keys: str
    label: str
    action: str
    help: str
    mutates: bool = False
    footer: int = 0
    demo: bool = False
    needs: str = ""


KEYS = (
    Key("node.standby", "s,f5", "Standby", "standby", "Node to standby, or online again; plan first", True, 1,
        needs="standby"),
    Key("group.takeover", "t,f6", "Takeover", "takeover", "Bring groups to the selected node; plan first", True, 2,
        needs="takeover"),
    Key("group.move", "m", "Move", "move", "Move the group to another node; plan first", True, 3, needs="group-move"),
    Key("group.failback", "H", "Home", "home", "Clear the pin, send the group home; plan first", True, 5,
        needs="group-clear"),
    Key("group.start", "S", "Start", "start", "Start the group; plan first", True, needs="group-start"),
    Key("group.stop", "X", "Stop", "stop", "Stop the group; plan first, type its name", True, needs="group-stop"),
    Key("group.add", "a", "Add", "add_group", "Add a group: choose a template, fill in the form", True, 4, needs="add"),
    Key("group.edit", "e", "Edit", "edit_group", "Change the group in the same form", True, 4, needs="edit"),
    Key("group.delete", "delete", "Delete", "delete_group", "Delete the group; review first, type its name", True, 4,
        needs="delete"),
    Key("group.cleanup", "c", "Cleanup", "cleanup", "Forget the failures of the group or resource; plan first", True,
        needs="cleanup"),
    Key("node.fence", "F", "Fence", "fence", "Switch the node off, or confirm that it is; type its name", True,
        needs="fence"),
    Key("node.whatif", "D", "What if", "what_if", "What would follow if the node died", False, 9,
        needs="if-off"),
    Key("ui.links", "x", "Links", "links", "Every node to every node, each link with its latencies, from both ends"),
    Key("ui.overrides", "r", "Overrides", "overrides", "Groups pinned or stopped, nodes in standby: by whom, why"),
    Key("ui.undo", "u", "Undo", "undo", "Take back what this window did last; plan first", True, 9),
    Key("ui.ran", "at", "Log", "ran", "The hbctl lines of what this window did, to copy"),
    Key("ui.fleet", "0", "Clusters", "fleet", "Several clusters side by side; Enter goes to one"),
    Key("ui.settings", "comma", "Settings", "settings", "Colours, glyphs and keys"),
    Key("ui.filter", "slash", "Filter", "filter", "Filter: words !word state:failed node:n moved:yes", False, 6),
    Key("ui.command", "colon,ctrl+p", "Command", "command_palette", "All actions and objects, by typing", False, 7),
    Key("ui.events", "l", "Events", "events", "Events of the selection only; again or Esc: all", False, 8),
    Key("ui.output", "p", "Output", "output", "What the scripts of the group or resource printed, on all nodes",
        needs="output"),
    Key("ui.servers", "b", "Servers", "servers", "The servers behind the load balancers: drain, add, remove one",
        needs="directors"),
    Key("ui.zoom", "z,plus,underscore", "Zoom", "zoom", "Zoom the pane, and back", False, 9),
    Key("ui.help", "question_mark,f1", "Help", "help", "This list; Enter runs the line", False, 10),
    Key("ui.quit", "q,ctrl+q", "Quit", "quit", "Quit; a running plan goes on", False, 11),
    Key("ui.suspend", "ctrl+z", "Shell", "suspend", "Back to the shell; `fg` returns"),
    Key("ui.back", "escape", "Back", "go_back", "Clear filter, then zoom, then one level up"),
    Key("ui.fold", "o", "Fold", "fold", "Show or hide the resources of the group"),
    Key("ui.copy", "y", "Copy", "copy", "Copy the hbctl line for the selection (OSC 52)"),
    Key("past.before", "left_square_bracket", "Before", "past(-1)", "The past: one event back, all as it was then",
        needs="past"),
    Key("past.after", "right_square_bracket", "After", "past(1)", "The past: the next event", needs="past"),
    Key("past.trouble", "left_curly_bracket", "Trouble", "past_trouble(-1)", "The past: the warning or error before",
        needs="past"),
    Key("past.next_trouble", "right_curly_bracket", "Next trouble", "past_trouble(1)",
        "The past: the next warning or error", needs="past"),
    Key("past.live", "L", "Live", "live", "Back to the present", needs="past"),
    Key("ui.alarm", "exclamation_mark", "Alarms", "alarm", "All alarms, who believes what, and what you can do"),
    Key("pane.next", "tab,right", "Next pane", "pane_next(1)", "Next pane"),
    Key("pane.previous", "shift+tab,left", "Previous pane", "pane_next(-1)", "Previous pane"),
    Key("pane.nodes", "1", "Nodes", "pane(1)", "Pane 1: nodes, links, ping nodes"),
    Key("pane.groups", "2", "Groups", "pane(2)", "Pane 2: groups and resources"),
    Key("pane.detail", "3", "Detail", "pane(3)", "Pane 3: detail of the selection"),
    Key("pane.events", "4", "Events", "pane(4)", "Pane 4: events"),
    Key("pane.protection", "5", "Protection", "pane(5)", "Pane 5: protection, holes, values chosen by us"),
    Key("demo.power", "P,f2", "Power owner", "demo_power", "Power off the owner; again: power it on", demo=True,
        footer=1),
    Key("demo.cut", "C,f3", "Cut beats", "demo_cut", "Cut heartbeats both ways; again: mend", demo=True, footer=2),
    Key("demo.oneway", "O,f4", "One way", "demo_oneway", "Cut them one way, then the other way", demo=True, footer=3),
    Key("demo.freeze", "Z,f7", "Freeze owner", "demo_freeze", "Freeze all of ours on the owner", demo=True, footer=4),
    Key("demo.ping", "N,f9", "Ping node", "demo_ping", "Ping node off; again: on", demo=True, footer=5),
    Key("demo.heal", "A,f12", "Heal all", "demo_heal", "Undo all of it", demo=True, footer=6),
)  # fmt: skip
BY_ID = {key.id: key for key in KEYS}
BY_ACTION = {key.action.partition("(")[0]: key for key in KEYS}

_SHOWN = {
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


def bindings() -> list[Binding]:
    return [Binding(key.keys, key.action, key.label, id=key.id, show=False) for key in KEYS]


def keys_of(key: Key, remapped: Mapping[str, str]) -> list[str]:
    """As printed, the first one first: ["s", "F5"]."""
    names = remapped.get(key.id, key.keys).split(",")
    return [
        _SHOWN.get(name, name.upper() if name[:1] == "f" and name[1:].isdigit() else _control(name)) for name in names
    ]


def _control(name: str) -> str:
    return "^" + name[5:].upper() if name.startswith("ctrl+") else name
