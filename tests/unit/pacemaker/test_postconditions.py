"""No verb of the Pacemaker backend can report success unchecked."""

from __future__ import annotations

from hbcore.api.command_support import PACEMAKER, list_verbs
from hbcore.pacemaker.planner import WHAT_IF_VERB
from hbcore.pacemaker.postconditions import GROUP_CHANGE_VERB, POSTCONDITIONS


def test_every_executable_verb_has_a_postcondition() -> None:
    assert set(POSTCONDITIONS) == {*list_verbs(PACEMAKER), GROUP_CHANGE_VERB} - {WHAT_IF_VERB}
