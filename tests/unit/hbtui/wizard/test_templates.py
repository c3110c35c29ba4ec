"""The group form's words: what is read from the files is written the same, and each template makes a right group."""

from __future__ import annotations

import pytest

from hbcore.api.schema import AgentParameter, NodeInventory, ServiceInfo
from hbtui.wizard import choices, templates
from hbtui.wizard.form import GroupFormData
from hbtui.wizard.templates import KINDS, TEMPLATES


@pytest.mark.parametrize(
    ("word", "kind"),
    [
        ("192.168.100.100/24/eth0", "address"),
        ("2001:db8::10/64", "address"),
        ("Filesystem::/dev/sdb1::/srv::ext4", "disk"),
        ("Filesystem::192.168.100.9:/data::/srv::nfs::ro", "disk"),
        ("ocf:heartbeat:mysql::datadir=/srv/mysql", "database"),
        ("ocf:heartbeat:mysql::datadir=/srv/mysql::user=me", "other"),  # a parameter that the form has no field for
        ("ocf:heartbeat:mysql", "database"),
        ("systemd:apache2", "service"),
        ("IPaddr2::10.0.0.1/24/eth0", "other"),
        ("httpd", "service"),
        ("lsb:httpd", "other"),
        ("ocf:heartbeat:Dummy::state=", "other"),
    ],
)
def test_a_word_comes_out_as_it_went_in(word: str, kind: str) -> None:
    part = templates.parse_spec(word)
    assert (part.kind.key, part.spec) == (kind, word)


def test_the_templates_make_what_an_administrator_would_have_written() -> None:
    given = {"address": "10.0.0.5", "device": "/dev/sdb1", "service": "systemd:apache2", "word": "httpd",
             "servers": "10.0.0.11, 10.0.0.12"}  # fmt: skip
    made = {}
    for one in TEMPLATES:
        parts = [templates.new_resource(kind) for kind in one.kinds]
        for part in parts:
            part.values.update({key: value for key, value in given.items() if key in part.values})
        made[one.key] = GroupFormData("", parts, {"home": "", "note": "the shop"}).args
    assert made["web"] == ["add", "10.0.0.5", "systemd:apache2", "--note", "the shop"]
    assert made["balancer"] == [
        "add", "10.0.0.5", "ldirectord::ldirectord.cf", "--note", "the shop", "--servers", "10.0.0.11, 10.0.0.12",
    ]  # fmt: skip
    assert made["web-database"][1:5] == [
        "10.0.0.5", "Filesystem::/dev/sdb1::/srv/data::ext4",
        "ocf:heartbeat:mysql::datadir=/srv/data/mysql::log=/var/log/mysql.log",
        "systemd:apache2",
    ]  # fmt: skip


def test_a_changed_group_is_said_by_what_differs() -> None:
    before = ["10.0.0.5", "Filesystem::/dev/sdb1::/srv::ext4", "httpd"]
    parts = [templates.parse_spec(word) for word in before]
    assert GroupFormData("", parts, {}, "10.0.0.5", before).args == ["edit", "10.0.0.5"]
    parts[1].values["options"] = "noatime"
    del parts[2]
    parts.insert(1, templates.new_resource("address"))
    parts[1].values["address"] = "10.0.0.6"
    sheet = GroupFormData(
        "", parts, {"home": "node2", "note": ""}, "10.0.0.5", before, {"home": "node1", "note": "old"}
    )
    assert sheet.args == [
        "edit", "10.0.0.5", "--home", "node2", "--note", "", "--drop", "httpd", "--add", "10.0.0.6", "--after",
        "10.0.0.5", "--set", before[1], f"{before[1]}::noatime",
    ]  # fmt: skip
    assert set(KINDS) >= {kind for one in TEMPLATES for kind in one.kinds}


def test_an_agents_parameters_are_fields_and_what_it_does_not_know_stays() -> None:
    def known(name: str, *, required: bool = False) -> AgentParameter:
        return AgentParameter(name=name, required=required, type="string", default=None, short="", about="")

    text = "ocf:heartbeat:mysql::user=me::datadri=/srv"
    part = templates.resource_from_agent(text, [known("config", required=True), known("user")])
    assert part.spec == text
    assert [(one.key, one.required) for one in part.kind.fields] == [
        ("user", False),
        ("datadri", False),
        ("config", True),
    ]
    part.values |= {"config": "/etc/my.cnf", "user": ""}
    assert part.spec == "ocf:heartbeat:mysql::datadri=/srv::config=/etc/my.cnf"


def test_another_order_is_said_by_what_moved() -> None:
    before = ["10.0.0.5", "httpd", "named"]
    parts = [templates.parse_spec(word) for word in (before[0], before[2], before[1])]
    assert GroupFormData("", parts, {}, "10.0.0.5", before).args == [
        "edit", "10.0.0.5", "--drop", "httpd", "--add", "httpd", "--after", "named",
    ]  # fmt: skip


def test_a_value_leads_to_others() -> None:
    disk, database = templates.new_resource("disk"), templates.new_resource("database")

    def after(key: str, value: str) -> list[tuple[str, str]]:
        return [(name, new) for _, name, new in templates.dependent_changes([disk, database], disk, key, value)]

    assert after("device", "10.0.0.9:/data") == [("fstype", "nfs")] and after("device", "/dev/sdb1") == []
    assert after("directory", "/data") == [("datadir", "/data/mysql")]
    database.values["datadir"] = "/elsewhere"
    assert after("directory", "/data") == []


def test_the_web_server_that_all_nodes_have_and_no_group_uses() -> None:
    def node(name: str, *words: str) -> NodeInventory:
        return NodeInventory(node=name, services=[ServiceInfo(word=word) for word in words], disks=[])

    both = [
        node("node1", "mine", "systemd:apache2", "systemd:nginx"),
        node("node2", "systemd:nginx", "systemd:apache2"),
    ]
    assert choices.find_web_server(both, set()) == "systemd:apache2"
    assert choices.find_web_server(both, {"apache2.service"}) == "systemd:nginx"
    assert choices.find_web_server([both[0], node("node2")], set()) == choices.find_web_server([], set()) == ""
    assert choices.list_choices("services", both, None, [])[0] == ("mine", "mine   only on node1")
