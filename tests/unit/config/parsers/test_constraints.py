"""`together`, `apart` and `after` in hbcore.yaml."""

from __future__ import annotations

import pytest

from hbcore.config.parsers.constraints import ConstraintEntries, apply_constraints
from hbcore.config.syntax.lines import LocatedWord, ProblemReport
from hbcore.model.config import GroupDef

NODES = ("node1", "node2")
GROUPS = (GroupDef("10.0.0.1", NODES, (), title="db"), GroupDef("10.0.0.2", NODES, ()), GroupDef("10.0.0.3", NODES, ()))


def said(**kinds: str) -> ConstraintEntries:
    return tuple((kind, LocatedWord(word, 7)) for kind, word in kinds.items())


def test_groups_are_called_by_either_name_and_the_later_one_gives_way() -> None:
    found = ProblemReport("hbcore.yaml")
    first, second, third = apply_constraints(
        GROUPS, {"10.0.0.1": said(apart="10.0.0.3"), "10.0.0.2": said(together="db", after="10.0.0.3")}, found
    )
    assert found.finish() == () and first.related_groups == ()
    assert (second.together, second.after, third.apart) == (("10.0.0.1",), ("10.0.0.3",), ("10.0.0.1",))
    assert len({group.digest() for group in (second, GROUPS[1])}) == 2, "the nodes have to agree in it"


@pytest.mark.parametrize(
    ("relations", "code"),
    [
        ({"10.0.0.1": said(together="10.0.0.2"), "10.0.0.2": said(after="db")}, "related-circle"),
        ({"10.0.0.2": said(together="db", apart="db")}, "related-both"),
        ({"10.0.0.1": said(together="10.0.0.2", apart="10.0.0.2")}, "related-both"),
        ({"10.0.0.3": said(together="10.0.0.2", apart="db"), "10.0.0.2": said(together="db")}, "related-both"),
        ({"10.0.0.2": said(together="db"), "10.0.0.3": said(together="db", apart="10.0.0.2")}, "related-both"),
    ],
)
def test_what_cannot_be_is_refused(relations: dict[str, ConstraintEntries], code: str) -> None:
    found = ProblemReport("hbcore.yaml")
    apply_constraints(GROUPS, relations, found)
    assert [(one.code, one.location.line) for one in found.finish()] == [(code, 7)]
