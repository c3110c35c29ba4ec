"""Editing groups in the CIB: resource specs, members and constraints.

The tests inspect the edited XML, and validate it with Pacemaker's crm_verify.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping, Sequence
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Comment, Element

import pytest

from hbcore.admin.change.cib import CibDraft, _diff_cibs, mask_cib_secrets
from hbcore.admin.groups import cib_editor
from hbcore.api.errors import ControlError
from hbcore.api.requests.group import EditGroup, GroupSettings, ResourceAddition
from hbcore.api.requests.resource import AddResource
from hbcore.lab.pacemaker import CIB_TEMPLATE, SERVICE_ADDRESS
from hbcore.pacemaker.cib import constraint_edit, groups, policies, primitives
from hbcore.pacemaker.cib.groups import CibGroupSettings, CibMemberEdits
from hbcore.pacemaker.cib.primitives import PrimitiveSpec
from hbcore.pacemaker.tools import parse_xml
from tests.support.pacemaker.verify import assert_valid_cib

IP = "192.168.100.101/24"
DISK = "Filesystem::/dev/sdb1::/srv::ext4"
DUMMY = "ocf:heartbeat:Dummy"
SHOP = (IP, DISK, DUMMY)


def xml(text: str) -> Element:
    element = parse_xml(text)
    assert element is not None
    return element


def recommended_timeouts(_: PrimitiveSpec) -> Mapping[str, int]:
    return {"start": 60, "stop": 20}


@pytest.fixture
def cib() -> Element:
    """Return a CIB with the groups `website` and `shop`."""
    root = xml(CIB_TEMPLATE.format(address=SERVICE_ADDRESS, fencing="false", agent="fence_lab", nodes=""))
    assert groups.add(root, SHOP, CibGroupSettings(name="shop"), recommended_timeouts) == "shop"
    return root


def describe(cib: Element, name: str) -> list[str]:
    return groups.describe_all(cib)[name]


def assert_valid(cib: Element, folder: Path) -> None:
    """Assert that crm_verify accepts the CIB."""
    path = folder / "cib.xml"
    path.write_text(ElementTree.tostring(cib, encoding="unicode"))
    assert_valid_cib(path)


@pytest.mark.parametrize(
    ("word", "again"),
    [
        ("192.168.1.2", ""),
        ("192.168.1.2/24/eth0", ""),
        ("IPaddr2::192.168.1.2/24", "192.168.1.2/24"),
        ("fe80::1/64/eth0", ""),
        (DISK, ""),
        ("Filesystem::10.0.0.1:/data::/srv::nfs::noatime", ""),
        ("Filesystem::[2001:db8::5]:/data::/srv::nfs", ""),
        ("httpd", ""),
        ("lsb:httpd", "httpd"),
        ("lsb:apache", ""),  # `apache` alone is the OCF agent
        ("apache::/etc/apache2.conf", "ocf:heartbeat:apache::configfile=/etc/apache2.conf"),
        ("ocf:Dummy", DUMMY),
        ("ocf:heartbeat:mysql::datadir=/srv/my data::log=/var/log/mysql.log", ""),
        ("ocf:heartbeat:IPaddr2::ip=192.168.1.2::lvs_support=true", ""),
        ("ocf:heartbeat:Route::destination=fe80::/64::device=eth0", ""),
        ("systemd:apache2", ""),
        ("stonith:fence_ipmilan::ip=10.0.0.9::username=admin", ""),
    ],
)
def test_resource_spec_round_trips_through_a_primitive(word: str, again: str) -> None:
    spec = primitives.parse(word)
    assert primitives.from_element(primitives.build_element("x", spec, {})) == spec
    assert primitives.format_spec(spec) == (again or word)


def test_fence_device_is_monitored_less_often_than_a_service() -> None:
    elements = (primitives.build_element("x", primitives.parse(word), {}) for word in ("stonith:fence_redfish", DUMMY))
    assert [op.get("interval") for element in elements for op in element.iter("op")] == ["60s", "10s"]


@pytest.mark.parametrize(
    ("word", "code"),
    [
        ("192.168.1.999", "ipv4-octet"),
        ("httpd::80", "pcmk-parameters-ocf-only"),
        ("upstart:httpd", "pcmk-bad-resource"),
        ("ocf:heartbeat:Dummy::/run/x", "pcmk-parameter-unnamed"),
    ],
)
def test_invalid_resource_spec_is_rejected(word: str, code: str) -> None:
    with pytest.raises(ControlError) as caught:
        primitives.parse(word)
    assert caught.value.code == code


@pytest.mark.needs("crm_verify")
def test_new_group_gets_ids_timeouts_and_constraints(cib: Element, tmp_path: Path) -> None:
    relations = {"starts-after": ["website"], "prefers-apart": ["website"], "home": ["node2"]}
    name = groups.add(
        cib,
        ["192.168.100.102", "httpd"],
        CibGroupSettings(note="for people", relations=relations),
        recommended_timeouts,
    )
    assert (name, list(groups.get_members(cib, name))) == ("httpd", ["httpd-ip", "httpd-service"])
    assert describe(cib, name) == [
        "# for people",
        "httpd-ip: 192.168.100.102",
        "    timeouts: start 60s",
        "httpd-service: httpd",
        "    timeouts: start 60s",
        "httpd starts after website.",
        "httpd avoids the node of website if possible.",
        "httpd prefers node2.",
    ]
    assert groups.add(cib, [DUMMY], CibGroupSettings(), recommended_timeouts) == "dummy", (
        "a single resource is not wrapped in a group"
    )
    assert groups.find_element(cib, "dummy").tag == "primitive"
    assert_valid(cib, tmp_path)


@pytest.mark.parametrize(
    ("wanted", "words"),
    [
        (CibMemberEdits(changed={"shop-ip": "192.168.100.103/24"}), ["192.168.100.103/24", DISK, DUMMY]),
        (CibMemberEdits(dropped=["shop-disk"]), [IP, DUMMY]),
        (CibMemberEdits(added=[("shop-ip", "192.168.100.104"), ("shop-ip", "192.168.100.105")]),
         [IP, "192.168.100.104", "192.168.100.105", DISK, DUMMY]),
        (CibMemberEdits(added=[("", "httpd")]), ["httpd", *SHOP]),
        (CibMemberEdits(changed={"shop-dummy": "httpd"}), [IP, DISK, "httpd"]),
        (CibMemberEdits(dropped=["shop-ip"], added=[("shop-dummy", IP)]), [DISK, DUMMY, IP]),
        (CibMemberEdits(dropped=["shop-ip"], added=[("shop-ip", IP)]), [*SHOP]),
        (CibMemberEdits(changed={"shop-dummy": "httpd"}, added=[("shop-dummy", "systemd:nginx")]),
         [IP, DISK, "httpd", "systemd:nginx"]),
    ],
)  # fmt: skip
@pytest.mark.needs("crm_verify")
def test_member_edit_leaves_other_groups_and_constraints_unchanged(
    cib: Element, wanted: CibMemberEdits, words: Sequence[str], tmp_path: Path
) -> None:
    website = ElementTree.tostring(groups.find_element(cib, "website"))
    constraint_edit.write_relations(cib, "shop", "starts-after", ["website"])
    assert groups.edit(cib, "shop", wanted, CibGroupSettings(), recommended_timeouts) == "shop"
    assert [primitives.format_spec(element) for element in groups.get_members(cib, "shop").values()] == words
    assert ElementTree.tostring(groups.find_element(cib, "website")) == website
    assert constraint_edit.read_relations(cib, "shop")["starts-after"] == ["website"]
    assert_valid(cib, tmp_path)


def test_reordered_resource_keeps_its_id(cib: Element) -> None:
    """A new ID would make Pacemaker stop and start the resource."""
    groups.edit(
        cib,
        "shop",
        CibMemberEdits(dropped=["shop-ip"], added=[("shop-dummy", IP)]),
        CibGroupSettings(),
        recommended_timeouts,
    )
    assert list(groups.get_members(cib, "shop")) == ["shop-disk", "shop-dummy", "shop-ip"]


@pytest.mark.needs("crm_verify")
def test_constraints_follow_group_rename_and_deletion(cib: Element, tmp_path: Path) -> None:
    constraint_edit.write_relations(cib, "website", "runs-with", ["shop"])
    assert groups.edit(cib, "shop", CibMemberEdits(), CibGroupSettings(name="store"), recommended_timeouts) == "store"
    assert "website runs on the same node as store." in describe(cib, "website")
    assert_valid(cib, tmp_path)
    groups.delete(cib, "store")
    assert groups.list_names(cib) == ["website", "power"]
    assert not any("store" in line for line in describe(cib, "website"))
    assert_valid(cib, tmp_path)


@pytest.mark.needs("crm_verify")
def test_standalone_primitive_becomes_a_group_when_a_member_is_added(cib: Element, tmp_path: Path) -> None:
    groups.add(cib, [DUMMY], CibGroupSettings(name="alone", relations={"home": ["node1"]}), recommended_timeouts)
    name = groups.edit(
        cib, "alone", CibMemberEdits(added=[("alone", "httpd")]), CibGroupSettings(), recommended_timeouts
    )
    assert (name, list(groups.get_members(cib, name))) == ("alone-group", ["alone", "alone-group-httpd"])
    assert constraint_edit.read_relations(cib, name)["home"] == ["node1"]
    assert_valid(cib, tmp_path)


def test_complex_constraints_are_neither_listed_nor_modified(cib: Element) -> None:
    parent = cib.find(constraint_edit.CONSTRAINTS_PATH)
    assert parent is not None
    for text in (
        '<rsc_order id="a" first="website" then="shop" kind="Optional"/>',
        '<rsc_colocation id="b" rsc="shop" with-rsc="website" score="200"/>',
        '<rsc_order id="c"><resource_set id="s"><resource_ref id="website"/><resource_ref id="shop"/></resource_set>'
        "</rsc_order>",
    ):
        parent.append(xml(text))
    before = ElementTree.tostring(parent)
    assert constraint_edit.read_relations(cib, "shop") == {
        "starts-after": [],
        "runs-with": [],
        "prefers-apart": [],
        "home": [],
    }
    for kind in constraint_edit.RELATIONS:
        constraint_edit.write_relations(cib, "shop", kind, [])
    assert ElementTree.tostring(parent) == before


@pytest.mark.parametrize(
    ("name", "code"), [("shop", "pcmk-name-used"), ("2nd", "pcmk-name"), ("a b", "pcmk-name"), ("ä", "pcmk-name")]
)
def test_invalid_or_duplicate_group_name_is_rejected(cib: Element, name: str, code: str) -> None:
    with pytest.raises(ControlError) as caught:
        groups.add(cib, SHOP, CibGroupSettings(name=name), recommended_timeouts)
    assert caught.value.code == code


def test_removing_all_members_is_rejected(cib: Element) -> None:
    with pytest.raises(ControlError) as caught:
        groups.edit(
            cib,
            "shop",
            CibMemberEdits(dropped=["shop-ip", "shop-disk", "shop-dummy"]),
            CibGroupSettings(),
            recommended_timeouts,
        )
    assert caught.value.code == "group-last-resource"


@pytest.mark.needs("crm_verify")
def test_generated_ids_are_unique(cib: Element, tmp_path: Path) -> None:
    """A parameter may have the same name as a relation, and a renamed group keeps its old constraint IDs."""
    oracle = "ocf:heartbeat:oracle::sid=X::home=/opt/oracle"
    groups.add(cib, [oracle], CibGroupSettings(relations={"home": ["node1"]}), recommended_timeouts)
    constraint_edit.write_relations(cib, "shop", "starts-after", ["website"])
    groups.edit(cib, "shop", CibMemberEdits(), CibGroupSettings(name="store"), recommended_timeouts)
    groups.add(
        cib, [IP, DUMMY], CibGroupSettings(name="shop", relations={"starts-after": ["website"]}), recommended_timeouts
    )
    assert_valid(cib, tmp_path)


def insert(cib: Element, path: str, text: str) -> None:
    parent = cib.find(path)
    assert parent is not None
    parent.append(xml(text))


@pytest.mark.needs("crm_verify")
def test_tags_and_fencing_levels_follow_rename_and_deletion(cib: Element, tmp_path: Path) -> None:
    insert(cib, "configuration", '<tags><tag id="t"><obj_ref id="shop"/><obj_ref id="website"/></tag></tags>')
    insert(
        cib,
        "configuration",
        '<fencing-topology><fencing-level id="l" target="node1" index="1" devices="power"/></fencing-topology>',
    )
    groups.edit(cib, "shop", CibMemberEdits(), CibGroupSettings(name="store"), recommended_timeouts)
    assert_valid(cib, tmp_path)
    groups.delete(cib, "store")
    assert "Fencing level l uses power." in describe(cib, "power")
    groups.delete(cib, "power")
    assert cib.find("configuration/fencing-topology/*") is None
    assert_valid(cib, tmp_path)


def test_constraint_lost_with_a_replaced_member_disappears_from_the_description(cib: Element) -> None:
    insert(cib, constraint_edit.CONSTRAINTS_PATH, '<rsc_order id="o" first="shop-dummy" then="website"/>')
    assert "website starts after shop-dummy." in describe(cib, "website")
    groups.edit(cib, "shop", CibMemberEdits(changed={"shop-dummy": "httpd"}), CibGroupSettings(), recommended_timeouts)
    assert "website starts after shop-dummy." not in describe(cib, "website")


def test_changing_the_preferred_node_keeps_the_old_one_as_second_choice(cib: Element) -> None:
    for node, score in (("node1", 200), ("node2", 100)):
        text = f'<rsc_location id="{node}" rsc="shop" node="{node}" score="{score}"/>'
        insert(cib, constraint_edit.CONSTRAINTS_PATH, text)
    insert(
        cib,
        constraint_edit.CONSTRAINTS_PATH,
        '<rsc_location id="r" rsc="shop" node="node3" score="300" role="Promoted"/>',
    )
    constraint_edit.write_relations(cib, "shop", "home", ["node2"])
    parent = cib.find(constraint_edit.CONSTRAINTS_PATH)
    assert parent is not None
    assert [(element.get("node"), element.get("score")) for element in parent] == [
        ("node2", "200"),
        ("node1", "100"),
        ("node3", "300"),
    ]


def test_edit_rejects_templated_resource_and_reuses_existing_nvpairs(cib: Element) -> None:
    """A template's agent and parameters are shared. Pacemaker's tools put parameters into their own attribute sets."""
    insert(cib, groups.RESOURCES_PATH, '<primitive id="made" template="t"/>')
    with pytest.raises(ControlError) as caught:
        groups.edit(cib, "made", CibMemberEdits(changed={"made": DUMMY}), CibGroupSettings(), recommended_timeouts)
    assert caught.value.code == "pcmk-template"
    dummy = next(element for element in cib.iter("primitive") if element.get("id") == "shop-dummy")
    dummy.append(xml('<instance_attributes id="b"><nvpair id="x" name="state" value="/run/x"/></instance_attributes>'))
    spec_text = f"{DUMMY}::state=/run/y::fake=1"
    groups.edit(
        cib, "shop", CibMemberEdits(changed={"shop-dummy": spec_text}), CibGroupSettings(), recommended_timeouts
    )
    assert [element.get("id") for element in dummy.iter("nvpair")] == ["x", "shop-dummy-fake"]


def test_xml_comments_keep_their_position(cib: Element) -> None:
    """Positions in a CIB patch count comments, so dropping one would misplace a resource."""
    group = groups.find_element(cib, "shop")
    group.insert(0, Comment("one"))
    groups.edit(
        cib, "shop", CibMemberEdits(added=[("shop-ip", "192.168.100.104")]), CibGroupSettings(), recommended_timeouts
    )
    assert [element.get("id") for element in group] == [None, "shop-ip", "shop-ip-2", "shop-disk", "shop-dummy"]
    reparsed = parse_xml(ElementTree.tostring(cib, encoding="unicode"))
    assert reparsed is not None and len(groups.find_element(reparsed, "shop")) == 5


def test_adding_to_a_standalone_resource_can_be_repeated_but_not_in_another_position(cib: Element) -> None:
    groups.add(cib, ["192.168.100.102"], CibGroupSettings(name="vip"), recommended_timeouts)
    draft = CibDraft(cib, [], [])
    for resource in ("lsb:first", "lsb:second", "lsb:first"):
        assert cib_editor.add_resource(draft, AddResource(group="vip", resource=resource)) == "vip-group"
    *_, last = members = groups.get_members(cib, "vip-group")
    assert len(members) == 3
    with pytest.raises(ControlError) as refusal:
        cib_editor.add_resource(draft, AddResource(group="vip", resource="lsb:first", after=last))
    assert refusal.value.code == "resource-exists"


def test_storage_is_not_appended_to_a_service(cib: Element) -> None:
    draft = CibDraft(cib, [], [])
    cib_editor.add_resource(draft, AddResource(group="shop", resource="lsb:db"))
    with pytest.raises(ControlError) as refusal:
        cib_editor.add_resource(draft, AddResource(group="shop", resource="LVM::data"))
    assert refusal.value.code == "storage-needs-position"
    cib_editor.add_resource(draft, AddResource(group="shop", resource="LVM::data", after=""))
    assert "LVM" in cib_editor.list_members(draft, "shop")[0].texts[0]


def test_second_instance_of_an_agent_is_announced_unless_it_is_an_address(cib: Element) -> None:
    draft = CibDraft(cib, [], [])
    for resource in ("192.168.100.105/24", DUMMY, f"{DUMMY}::state=/run/x"):
        cib_editor.add_resource(draft, AddResource(group="shop", resource=resource))
    assert [note.code for note in draft.notes] == ["resource-second-instance"]


def test_rename_can_be_repeated_but_changes_no_other_group(cib: Element) -> None:
    draft, rename = CibDraft(cib, [], []), EditGroup(group="shop", settings=GroupSettings(name="store"))
    assert [cib_editor.edit_named_group(draft, rename) for _ in range(2)] == ["store", "store"]
    with pytest.raises(ControlError) as refusal:
        cib_editor.edit_named_group(draft, EditGroup(group="shop", settings=GroupSettings(name="website", note="x")))
    assert refusal.value.code == "unknown-group"


def test_diff_hides_all_of_a_password_that_looks_like_two_parameters(cib: Element) -> None:
    before = copy.deepcopy(cib)
    groups.update_member(cib, "shop-dummy", {"passwd": "a::rest=of-it", "state": "/run/x"}, {})
    text = "\n".join(mask_cib_secrets(dict(_diff_cibs(before, cib)), before, cib)["shop"])
    assert "state=/run/x" in text and "of-it" not in text


def test_reordered_resource_keeps_its_id_and_its_policy_is_read_back(cib: Element) -> None:
    policy = {"monitor_interval": "30s", "stop_timeout": "99s", "restarts": "2", "failure_timeout": "60s"}
    settings = GroupSettings(policy=[f"3:{key}={value}" for key, value in policy.items()])
    request = EditGroup(
        group="shop",
        settings=settings,
        start_order=["shop-dummy", "shop-disk"],
        add=[ResourceAddition(resource="192.168.100.102", after="")],
        set=[("shop-dummy", f"{DUMMY}::fake=1")],
    )
    cib_editor.edit_group(CibDraft(cib, [], []), "shop", request)
    members = list(groups.find_element(cib, "shop").iter("primitive"))
    assert [member.get("id") for member in members[1:]] == ["shop-ip", "shop-dummy", "shop-disk"]
    assert primitives.from_element(members[2]).parameters == {"fake": "1"}
    assert policy.items() <= policies.read_policy(members[2]).items()
