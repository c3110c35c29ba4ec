"""Groups in Pacemaker's configuration: words, changes, rules. Each result is one that Pacemaker itself accepts."""

from __future__ import annotations

import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Comment, Element

import pytest

from hbcore.api.errors import ControlError
from hbcore.lab.pacemaker import CIB_TEMPLATE, SERVICE_ADDRESS
from hbcore.pacemaker.cib import constraint_edit, groups, primitives
from hbcore.pacemaker.cib.groups import CibGroupSettings, CibMemberEdits
from hbcore.pacemaker.cib.primitives import PrimitiveSpec
from hbcore.pacemaker.tools import parse_xml

IP = "192.168.100.101/24"
DISK = "Filesystem::/dev/sdb1::/srv::ext4"
DUMMY = "ocf:heartbeat:Dummy"
SHOP = (IP, DISK, DUMMY)


def xml(text: str) -> Element:
    found = parse_xml(text)
    assert found is not None
    return found


def advice(_: PrimitiveSpec) -> Mapping[str, int]:
    return {"start": 60, "stop": 20}


@pytest.fixture
def cib() -> Element:
    """With the website, and the group `shop`."""
    made = xml(CIB_TEMPLATE.format(address=SERVICE_ADDRESS, fencing="false", agent="fence_lab"))
    assert groups.add(made, SHOP, CibGroupSettings(name="shop"), advice) == "shop"
    return made


def shown(cib: Element, name: str) -> list[str]:
    return groups.describe_all(cib)[name]


def accept(cib: Element, folder: Path) -> None:
    """Pacemaker's own judgement."""
    path = folder / "cib.xml"
    path.write_text(ElementTree.tostring(cib, encoding="unicode"))
    done = subprocess.run(["crm_verify", "--xml-file", path, "-V"], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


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
def test_a_word_is_a_primitive_and_the_same_word_again(word: str, again: str) -> None:
    wanted = primitives.parse(word)
    assert primitives.from_element(primitives.build_element("x", wanted, {})) == wanted
    assert primitives.format_spec(wanted) == (again or word)


@pytest.mark.parametrize(
    ("word", "code"),
    [
        ("192.168.1.999", "ipv4-octet"),
        ("httpd::80", "pcmk-word-arguments"),
        ("upstart:httpd", "pcmk-word"),
        ("ocf:heartbeat:Dummy::/run/x", "pcmk-word-named"),
    ],
)
def test_a_word_that_is_none_is_refused(word: str, code: str) -> None:
    with pytest.raises(ControlError) as refused:
        primitives.parse(word)
    assert refused.value.code == code


@pytest.mark.needs("crm_verify")
def test_a_new_group_has_names_times_and_rules(cib: Element, tmp_path: Path) -> None:
    ties = {"starts-after": ["website"], "never-with": ["website"], "home": ["node2"]}
    name = groups.add(cib, ["192.168.100.102", "httpd"], CibGroupSettings(note="for people", relations=ties), advice)
    assert (name, list(groups.get_members(cib, name))) == ("httpd", ["httpd-ip", "httpd-service"])
    assert shown(cib, name) == [
        "# for people", "httpd-ip: 192.168.100.102", "    times: start 60s", "httpd-service: httpd",
        "    times: start 60s", "httpd starts after website.", "httpd never runs where website runs.",
        "httpd prefers node2.",
    ]  # fmt: skip
    assert groups.add(cib, [DUMMY], CibGroupSettings(), advice) == "dummy", "one resource stands alone"
    assert groups.find_element(cib, "dummy").tag == "primitive"
    accept(cib, tmp_path)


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
def test_a_group_changes_as_wanted_and_nothing_else(
    cib: Element, wanted: CibMemberEdits, words: Sequence[str], tmp_path: Path
) -> None:
    website = ElementTree.tostring(groups.find_element(cib, "website"))
    constraint_edit.write_relations(cib, "shop", "starts-after", ["website"])
    assert groups.edit(cib, "shop", wanted, CibGroupSettings(), advice) == "shop"
    assert [primitives.format_spec(one) for one in groups.get_members(cib, "shop").values()] == words
    assert ElementTree.tostring(groups.find_element(cib, "website")) == website
    assert constraint_edit.read_relations(cib, "shop")["starts-after"] == ["website"]
    accept(cib, tmp_path)


def test_a_resource_that_only_moves_stays_the_same(cib: Element) -> None:
    """A new one in its place would be stopped and started."""
    groups.edit(
        cib, "shop", CibMemberEdits(dropped=["shop-ip"], added=[("shop-dummy", IP)]), CibGroupSettings(), advice
    )
    assert list(groups.get_members(cib, "shop")) == ["shop-disk", "shop-dummy", "shop-ip"]


@pytest.mark.needs("crm_verify")
def test_rules_follow_a_new_name_and_go_with_the_group(cib: Element, tmp_path: Path) -> None:
    constraint_edit.write_relations(cib, "website", "runs-with", ["shop"])
    assert groups.edit(cib, "shop", CibMemberEdits(), CibGroupSettings(name="store"), advice) == "store"
    assert "website runs where store runs." in shown(cib, "website")
    accept(cib, tmp_path)
    groups.delete(cib, "store")
    assert groups.list_names(cib) == ["website", "power"]
    assert not any("store" in line for line in shown(cib, "website"))
    accept(cib, tmp_path)


@pytest.mark.needs("crm_verify")
def test_one_resource_alone_becomes_a_group_when_another_comes(cib: Element, tmp_path: Path) -> None:
    groups.add(cib, [DUMMY], CibGroupSettings(name="alone", relations={"home": ["node1"]}), advice)
    name = groups.edit(cib, "alone", CibMemberEdits(added=[("alone", "httpd")]), CibGroupSettings(), advice)
    assert (name, list(groups.get_members(cib, name))) == ("alone-group", ["alone", "alone-group-httpd"])
    assert constraint_edit.read_relations(cib, name)["home"] == ["node1"]
    accept(cib, tmp_path)


def test_a_rule_with_more_to_it_is_neither_shown_nor_touched(cib: Element) -> None:
    place = cib.find(constraint_edit.CONSTRAINTS_PATH)
    assert place is not None
    for text in (
        '<rsc_order id="a" first="website" then="shop" kind="Optional"/>',
        '<rsc_colocation id="b" rsc="shop" with-rsc="website" score="200"/>',
        '<rsc_order id="c"><resource_set id="s"><resource_ref id="website"/><resource_ref id="shop"/></resource_set>'
        "</rsc_order>",
    ):
        place.append(xml(text))
    before = ElementTree.tostring(place)
    assert constraint_edit.read_relations(cib, "shop") == {
        "starts-after": [],
        "runs-with": [],
        "never-with": [],
        "home": [],
    }
    for kind in constraint_edit.RELATION_FORMS:
        constraint_edit.write_relations(cib, "shop", kind, [])
    assert ElementTree.tostring(place) == before


@pytest.mark.parametrize(
    ("name", "code"), [("shop", "pcmk-name-used"), ("2nd", "pcmk-name"), ("a b", "pcmk-name"), ("ä", "pcmk-name")]
)
def test_a_name_that_cannot_be_is_refused(cib: Element, name: str, code: str) -> None:
    with pytest.raises(ControlError) as refused:
        groups.add(cib, SHOP, CibGroupSettings(name=name), advice)
    assert refused.value.code == code


def test_nothing_is_left_without_a_resource(cib: Element) -> None:
    with pytest.raises(ControlError) as refused:
        groups.edit(
            cib, "shop", CibMemberEdits(dropped=["shop-ip", "shop-disk", "shop-dummy"]), CibGroupSettings(), advice
        )
    assert refused.value.code == "group-last-resource"


@pytest.mark.needs("crm_verify")
def test_each_new_part_has_a_name_of_its_own(cib: Element, tmp_path: Path) -> None:
    """A parameter may be called as a rule is, and a renamed group leaves its rules' names behind."""
    oracle = "ocf:heartbeat:oracle::sid=X::home=/opt/oracle"
    groups.add(cib, [oracle], CibGroupSettings(relations={"home": ["node1"]}), advice)
    constraint_edit.write_relations(cib, "shop", "starts-after", ["website"])
    groups.edit(cib, "shop", CibMemberEdits(), CibGroupSettings(name="store"), advice)
    groups.add(cib, [IP, DUMMY], CibGroupSettings(name="shop", relations={"starts-after": ["website"]}), advice)
    accept(cib, tmp_path)


def insert(cib: Element, path: str, text: str) -> None:
    place = cib.find(path)
    assert place is not None
    place.append(xml(text))


@pytest.mark.needs("crm_verify")
def test_what_else_names_a_group_follows_it_and_goes_with_it(cib: Element, tmp_path: Path) -> None:
    insert(cib, "configuration", '<tags><tag id="t"><obj_ref id="shop"/><obj_ref id="website"/></tag></tags>')
    insert(cib, "configuration", '<fencing-topology><fencing-level id="l" target="node1" index="1" devices="power"/>'
                                 "</fencing-topology>")  # fmt: skip
    groups.edit(cib, "shop", CibMemberEdits(), CibGroupSettings(name="store"), advice)
    accept(cib, tmp_path)
    groups.delete(cib, "store")
    assert "The fencing level l uses power." in shown(cib, "power")
    groups.delete(cib, "power")
    assert cib.find("configuration/fencing-topology/*") is None
    accept(cib, tmp_path)


def test_a_rule_that_is_lost_with_a_resource_is_shown(cib: Element) -> None:
    insert(cib, constraint_edit.CONSTRAINTS_PATH, '<rsc_order id="o" first="shop-dummy" then="website"/>')
    assert "website starts after shop-dummy." in shown(cib, "website")
    groups.edit(cib, "shop", CibMemberEdits(changed={"shop-dummy": "httpd"}), CibGroupSettings(), advice)
    assert "website starts after shop-dummy." not in shown(cib, "website")


def test_another_home_keeps_the_second_best_node(cib: Element) -> None:
    for node, score in (("node1", 200), ("node2", 100)):
        text = f'<rsc_location id="{node}" rsc="shop" node="{node}" score="{score}"/>'
        insert(cib, constraint_edit.CONSTRAINTS_PATH, text)
    insert(
        cib,
        constraint_edit.CONSTRAINTS_PATH,
        '<rsc_location id="r" rsc="shop" node="node3" score="300" role="Promoted"/>',
    )
    constraint_edit.write_relations(cib, "shop", "home", ["node2"])
    place = cib.find(constraint_edit.CONSTRAINTS_PATH)
    assert place is not None
    assert [(one.get("node"), one.get("score")) for one in place] == [
        ("node2", "200"), ("node1", "100"), ("node3", "300")
    ]  # fmt: skip


def test_what_a_resource_shares_stays(cib: Element) -> None:
    """Agent and parameters of a template; and what the tools of Pacemaker put into sets of their own."""
    insert(cib, groups.RESOURCES_PATH, '<primitive id="made" template="t"/>')
    with pytest.raises(ControlError) as refused:
        groups.edit(cib, "made", CibMemberEdits(changed={"made": DUMMY}), CibGroupSettings(), advice)
    assert refused.value.code == "pcmk-template"
    dummy = next(one for one in cib.iter("primitive") if one.get("id") == "shop-dummy")
    dummy.append(xml('<instance_attributes id="b"><nvpair id="x" name="state" value="/run/x"/></instance_attributes>'))
    word = f"{DUMMY}::state=/run/y::fake=1"
    groups.edit(cib, "shop", CibMemberEdits(changed={"shop-dummy": word}), CibGroupSettings(), advice)
    assert [one.get("id") for one in dummy.iter("nvpair")] == ["x", "shop-dummy-fake"]


def test_comments_stay_where_they_are(cib: Element) -> None:
    """A patch counts them: a resource would come to another place."""
    group = groups.find_element(cib, "shop")
    group.insert(0, Comment("one"))
    groups.edit(cib, "shop", CibMemberEdits(added=[("shop-ip", "192.168.100.104")]), CibGroupSettings(), advice)
    assert [one.get("id") for one in group] == [None, "shop-ip", "shop-ip-2", "shop-disk", "shop-dummy"]
    again = parse_xml(ElementTree.tostring(cib, encoding="unicode"))
    assert again is not None and len(groups.find_element(again, "shop")) == 5
