"""No verb of the Pacemaker backend can report success unchecked."""

from __future__ import annotations

from hbcore.pacemaker.planner import VERBS, WHAT_IF_VERB
from hbcore.pacemaker.postconditions import GROUP_CHANGE_VERB, POSTCONDITIONS


def test_every_executable_verb_has_a_postcondition() -> None:
    assert set(POSTCONDITIONS) == {*VERBS, GROUP_CHANGE_VERB} - {WHAT_IF_VERB}
