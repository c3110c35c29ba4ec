"""Every command, request, verb and TUI action has its backends declared, and is refused on any other."""

from __future__ import annotations

from pathlib import Path

from hbcore.admin import dispatch
from hbcore.api.command_support import COMMAND_SUPPORT, HBCORED, PACEMAKER, check_command, list_verbs
from hbcore.api.requests.host import ReloadDaemon
from hbcore.api.requests.registry import load_request_types
from hbcore.cli import command_group, tree
from hbcore.daemon.api.backend import ACKNOWLEDGE
from hbcore.engine.operator.planner import PLANNERS
from screens.app import HbApp
from tests.tools import hbctl_reference


def test_every_command_request_and_action_is_declared() -> None:
    assert COMMAND_SUPPORT.keys() == tree.COMMANDS.keys()
    assert {request.COMMAND.partition(" --")[0] for request in load_request_types().values()} <= COMMAND_SUPPORT.keys()
    assert not [
        action.id for action in HbApp().all_actions if action.mutates and action.requires not in COMMAND_SUPPORT
    ]
    assert set(list_verbs(HBCORED)) == {*PLANNERS, ACKNOWLEDGE}


def test_each_alternative_exists_on_the_other_backend() -> None:
    for path, support in COMMAND_SUPPORT.items():
        assert bool(support.only) == bool(support.alternative), path
        if support.alternative.startswith("hbctl "):
            alternative, rest = tree.split_command(support.alternative.split()[1:])
            options = {name for param in command_group.load_command(alternative).params for name in param.opts}
            assert COMMAND_SUPPORT[alternative].only != support.only, path
            assert {word for word in support.alternative.split() if word.startswith("--")} <= options, rest


def test_unsupported_and_undeclared_commands_are_refused(tmp_path: Path) -> None:
    preview = dispatch.preview_change(ReloadDaemon(), dispatch.AdminContext(config_dir=tmp_path, is_pacemaker=True))
    assert preview.refusal is not None and preview.refusal.code == "command-needs-hbcored"
    assert check_command("undeclared", HBCORED) and check_command("undeclared", PACEMAKER)


def test_table_in_the_pacemaker_guide_is_current() -> None:
    assert hbctl_reference.PACEMAKER_PAGE.read_text() == hbctl_reference.render_pacemaker_page(), "make generate"
