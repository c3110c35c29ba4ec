"""The actions that leave the screen to another program: a shell on a node, and the user's own commands.

They act with the user's own logins, and not through the cluster's API, so the user's role does not restrict them.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping, Sequence
from functools import partial

from msgspec.structs import replace
from textual.app import SuspendNotSupported

from hbcore.api.client.public import ControlError, build_login_argv
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.keymap import parse_key
from hbtui.state.model import AppModel
from hbtui.terminal import foreground, job_control
from hbtui.user_commands import VARIABLES, UserCommand
from screens.base import BaseApp, UiAction
from screens.pages.settings import find_key_conflict

SSH_ERROR = 255  # ssh(1): an error of ssh itself; any other status is that of the remote shell
# The kinds of row that can supply each placeholder.
_KINDS = {
    "resource": ("resource", "log"),
    "group": ("group", "resource", "log"),
    "node": ("node", "group", "resource", "link", "fence", "log"),
}
_RESERVED_KEYS = ("enter", "escape", "tab", "shift+tab", "ctrl+c")  # widgets handle them before any action


def list_selected_names(model: AppModel) -> dict[str, str]:
    """Return the names of the selected node, group and resource, by placeholder, as far as there are any."""
    kind, __, path = model.selection.partition(":")
    if kind == "log":
        __, group, resource = path.split("/", 2)
    else:
        selected = model.selected_group() if kind in _KINDS["group"] else None
        group, resource = selected.name if selected else "", model.selected_resource() or ""
    node = model.selected_node()
    names = {"node": node.name if node else "", "group": model.display_names.get(group, group), "resource": resource}
    return {placeholder: name for placeholder, name in names.items() if name}


def _find_node_blocker(app: BaseApp) -> str | None:
    if app.shown_demo is not None:  # its nodes run no sshd, and their names may be those of real hosts
        return format_message("tui-shell-demo")
    return None if app.model.selected_node() is not None else format_message("tui-command-needs-node")


def _build_node_argv(app: BaseApp, node: str, command: Sequence[str]) -> list[str]:
    """Return the command line that runs a command on a node, or a shell if it is empty.

    Raises:
        ControlError: The node's name is not a host name.
    """
    local = app.model.store.sources.get("")
    is_own_account = foreground.find_sudo_user() is None
    # Few hosts permit a login to themselves. Without a shell behind the TUI, the account may be meant to have none.
    if local is not None and local.node == node and is_own_account and job_control.can_suspend():
        return list(command) or [os.environ.get("SHELL") or "/bin/sh"]
    if (route := app.find_ssh_route(node)) is None:
        raise ControlError("bad-target", target=node)
    return build_login_argv(route, command, may_share=is_own_account)


def _run(app: BaseApp, title: str, argv: Sequence[str], variables: Mapping[str, str], *, is_shell: bool) -> None:
    """Run a program on the terminal, and keep its output there if the user has not seen it yet."""
    error = ""
    try:
        with app.suspend():
            foreground.announce(title)
            try:
                status = foreground.run_in_foreground(argv, variables)
            except OSError as failure:  # `suspend` would not resume after an exception
                error = format_message("tui-command-not-started", program=argv[0], reason=failure.strerror)
            except ControlError as failure:
                error = str(failure)
            else:
                if not is_shell or status == SSH_ERROR:
                    foreground.wait_for_enter(status)
    except SuspendNotSupported:
        error = format_message("tui-command-no-terminal")
    app.discard_typeahead()  # it was meant for the program
    if error:
        app.notify(error, severity="error")


def open_shell(app: BaseApp) -> None:
    node = list_selected_names(app.model)["node"]
    try:
        argv = _build_node_argv(app, node, ())
    except ControlError as error:
        app.notify(str(error), severity="warning")
    else:
        _run(app, format_message("tui-shell-opening", node=node), argv, {}, is_shell=True)


# -- The user's commands -----------------------------------------------------------------------------------------------


def run_command(command: UserCommand, app: BaseApp) -> None:
    names = list_selected_names(app.model)
    variables = {variable: names.get(placeholder, "") for placeholder, variable in VARIABLES.items()}
    try:
        argv = command.expand(names)
        title = f"{names['node'] if command.is_remote else ''}$ {shlex.join(argv)}"
        if command.is_remote:  # sshd accepts no variables by default
            argv = _build_node_argv(app, names["node"], ["env", *map("=".join, variables.items()), *argv])
    except ControlError as error:
        app.notify(str(error), severity="warning")
    else:
        _run(app, title, argv, variables, is_shell=False)


def _find_command_blocker(command: UserCommand, app: BaseApp) -> str | None:
    if "node" in command.required_names and (blocker := _find_node_blocker(app)):
        return blocker
    is_complete = command.required_names <= list_selected_names(app.model).keys()
    return None if is_complete else format_message("tui-action-not-offered")


def build_command_actions(app: BaseApp, commands: Sequence[UserCommand]) -> tuple[list[UiAction], list[str]]:
    """Return an action for each command, and a message for each key that cannot be used.

    A command never takes a key from another action, because a habit would then run it. It stays in the action menu.
    `app.all_actions` must not contain the previous commands.
    """
    actions: list[UiAction] = []
    errors = []
    for number, command in enumerate(commands, 1):
        kinds = next((kinds for name, kinds in _KINDS.items() if name in command.required_names), ())
        action = UiAction(
            f"command.{number}",
            "",
            command.label,
            partial(run_command, command),
            shlex.join(command.argv),
            "commands",
            kinds,
            footer=9,
            blocker=partial(_find_command_blocker, command),
            live_label=partial(lambda label, __: label, command.label),  # the user's text is not translated
        )
        key = parse_key(command.key)
        if key is None:
            problem = format_message("tui-command-bad-key", key=command.key, label=command.label)
        elif other := _("Cursor") if key in _RESERVED_KEYS else find_key_conflict(app, action, key, actions):
            problem = format_message("tui-command-key-in-use", key=command.key, other=other, label=command.label)
        else:
            problem, action = "", replace(action, keys=key)
        errors += [f"{command.location}: {problem}"] if problem else []
        actions.append(action)
    return actions, errors


ACTIONS = (
    UiAction("node.shell", "dollar_sign", "Shell", open_shell, "Open a shell on the node, with your own SSH login",
             "nodes", _KINDS["node"], footer=7, blocker=_find_node_blocker),
)  # fmt: skip
