"""Roles in constraints, and the references that a deleted resource leaves behind."""

from __future__ import annotations

from xml.etree.ElementTree import Element

import pytest

from hbcore.api.errors import ControlError
from hbcore.pacemaker.cib import clones, constraint_edit, groups
from hbcore.pacemaker.tools import parse_xml

RESOURCES = """<primitive id="a"/><primitive id="b"/><primitive id="c"/><clone id="locks"><primitive id="dlm"/></clone>
<clone id="db"><primitive id="pg"/><meta_attributes id="m"><nvpair id="n" name="promotable" value="on"/>
</meta_attributes></clone>"""


def build_cib(constraints: str = "", schema: str = "pacemaker-3.9", tags: str = "") -> Element:
    sections = f"<resources>{RESOURCES}</resources><constraints>{constraints}</constraints><tags>{tags}</tags>"
    cib = parse_xml(f'<cib validate-with="{schema}"><configuration>{sections}</configuration></cib>')
    assert cib is not None
    return cib


def build_sets(*members: str) -> str:
    references = ("".join(f'<resource_ref id="{name}"/>' for name in names) for names in members)
    return "".join(f'<resource_set id="s{index}">{text}</resource_set>' for index, text in enumerate(references))


@pytest.mark.parametrize(
    ("schema", "relation", "attributes"),
    [
        ("pacemaker-3.6", "a runs-with db", {"with-rsc-role": "Master"}),
        ("pacemaker-3.10", "a runs-with pg", {"with-rsc-role": "Promoted"}),
        ("pacemaker-4.0", "db prefers-apart a", {"rsc-role": "Promoted"}),
        ("pacemaker-4.0", "db runs-with locks", {}),
        ("pacemaker-4.0", "a starts-after db", {"first-action": "promote", "then-action": "start"}),
        ("pacemaker-4.0", "db starts-after a", {}),
    ],
)
def test_promotable_clone_stands_for_its_promoted_role(schema: str, relation: str, attributes: dict[str, str]) -> None:
    cib, (group, kind, other) = build_cib(schema=schema), relation.split()
    constraint_edit.write_relations(cib, group, kind, [other])
    (element,) = cib.iterfind("configuration/constraints/*")
    assert {name: value for name, value in element.items() if name.endswith(("role", "action"))} == attributes
    assert len(constraint_edit.read_relations(cib, group)[kind]) == 1


@pytest.mark.parametrize(
    ("constraints", "remaining"),
    [
        (f'<rsc_order id="o">{build_sets("a", "b", "c")}</rsc_order>', ["o", "s1", "b", "s2", "c"]),
        (f'<rsc_order id="o">{build_sets("a", "b")}</rsc_order>', []),
        (f'<rsc_location id="o">{build_sets("ab")}</rsc_location>', ["o", "s0", "b"]),
        (f'<rsc_order id="o">{build_sets("a", "b", "c")}</rsc_order><rsc_ticket id="t"><resource_set id-ref="s0"/>'
         '</rsc_ticket><rsc_ticket id="u"><resource_set id-ref="s1"/></rsc_ticket>',
         ["o", "s1", "b", "s2", "c", "u", None]),
        ('<rsc_order id="o" first="tag" then="b"/>', []),
    ],
)  # fmt: skip
def test_deletion_leaves_no_empty_set_or_dangling_reference(constraints: str, remaining: list[str | None]) -> None:
    cib = build_cib(constraints, tags='<tag id="tag"><obj_ref id="a"/></tag>')
    groups.delete(cib, "a")
    assert [element.get("id") for element in cib.iterfind("configuration/constraints//*")] == remaining


def test_clone_stays_promotable_while_a_set_names_its_role() -> None:
    cib = build_cib(
        '<rsc_order id="o"><resource_set id="s" action="promote"><resource_ref id="db"/></resource_set></rsc_order>'
    )
    with pytest.raises(ControlError) as refusal:
        clones.set_mode(cib, groups.find_element(cib, "db"), "yes")
    assert refusal.value.code == "pcmk-clone-constraint"


def test_group_option_does_not_weaken_a_mandatory_anti_colocation() -> None:
    cib = build_cib('<rsc_colocation id="x" rsc="a" with-rsc="b" score="-INFINITY"/>')
    constraint_edit.write_relations(cib, "a", "prefers-apart", ["b"])
    assert [element.get("score") for element in cib.iter("rsc_colocation")] == ["-INFINITY"]
