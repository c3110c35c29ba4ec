"""Test the group wizard's data model: resource specs, templates and the hbctl arguments that a form produces."""

from __future__ import annotations

import pytest

from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings, ResourceAddition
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
def test_resource_spec_round_trips_through_the_form(word: str, kind: str) -> None:
    resource = templates.parse_spec(word)
    assert (resource.kind.key, resource.spec) == (kind, word)


def test_templates_produce_the_expected_add_request() -> None:
    values = {
        "address": "10.0.0.5",
        "device": "/dev/sdb1",
        "service": "systemd:apache2",
        "word": "httpd",
        "servers": "10.0.0.11, 10.0.0.12",
    }
    requests = {}
    for template in TEMPLATES:
        resources = [templates.new_resource(kind) for kind in template.kinds]
        for resource in resources:
            resource.values.update({key: value for key, value in values.items() if key in resource.values})
        requests[template.key] = GroupFormData("", resources, {"prefer": "", "note": "the shop"}).request
    settings = GroupSettings(note="the shop")
    assert requests["web"] == AddGroup(resources=["10.0.0.5", "systemd:apache2"], settings=settings)
    assert requests["balancer"] == AddGroup(
        resources=["10.0.0.5", "ldirectord::ldirectord.cf"], settings=settings, servers=["10.0.0.11", "10.0.0.12"]
    )
    assert list(requests["web-database"].list_arguments())[:4] == [
        "10.0.0.5",
        "Filesystem::/dev/sdb1::/srv/data::ext4",
        "ocf:heartbeat:mysql::datadir=/srv/data/mysql::log=/var/log/mysql.log",
        "systemd:apache2",
    ]


def test_edit_request_contains_only_the_changes() -> None:
    before = ["10.0.0.5", "Filesystem::/dev/sdb1::/srv::ext4", "httpd"]
    resources = [templates.parse_spec(spec) for spec in before]
    assert GroupFormData("", resources, {}, "10.0.0.5", before).request == EditGroup(group="10.0.0.5")
    resources[1].values["options"] = "noatime"
    del resources[2]
    resources.insert(1, templates.new_resource("address"))
    resources[1].values["address"] = "10.0.0.6"
    form = GroupFormData(
        "",
        resources,
        {"prefer": "node2", "note": "", "runs-with": "a, b"},
        "10.0.0.5",
        before,
        {"prefer": "node1", "note": "old"},
    )
    assert form.request == EditGroup(
        group="10.0.0.5",
        settings=GroupSettings(prefer="node2", note="", runs_with=["a", "b"]),
        drop=["httpd"],
        add=[ResourceAddition(resource="10.0.0.6", after="10.0.0.5")],
        set=[(before[1], f"{before[1]}::noatime")],
    )
    assert set(KINDS) >= {kind for template in TEMPLATES for kind in template.kinds}


def test_agent_parameters_become_fields_and_unknown_ones_are_kept() -> None:
    def parameter(name: str, *, required: bool = False) -> AgentParameter:
        return AgentParameter(name=name, required=required, type="string", default=None, summary="", description="")

    text = "ocf:heartbeat:mysql::user=me::datadri=/srv"
    resource = templates.resource_from_agent(text, [parameter("config", required=True), parameter("user")])
    assert resource.spec == text
    assert [(field.key, field.required) for field in resource.kind.fields] == [
        ("user", False),
        ("datadri", False),
        ("config", True),
    ]
    resource.values |= {"config": "/etc/my.cnf", "user": ""}
    assert resource.spec == "ocf:heartbeat:mysql::datadri=/srv::config=/etc/my.cnf"


def test_reordering_drops_and_re_adds_the_moved_resource() -> None:
    before = ["10.0.0.5", "httpd", "named"]
    resources = [templates.parse_spec(spec) for spec in (before[0], before[2], before[1])]
    assert GroupFormData("", resources, {}, "10.0.0.5", before).request == EditGroup(
        group="10.0.0.5", drop=["httpd"], add=[ResourceAddition(resource="httpd", after="named")]
    )


def test_changing_a_field_updates_dependent_defaults() -> None:
    disk, database = templates.new_resource("disk"), templates.new_resource("database")

    def changes_after(key: str, value: str) -> list[tuple[str, str]]:
        return [(name, new) for _, name, new in templates.dependent_changes([disk, database], disk, key, value)]

    assert (
        changes_after("device", "10.0.0.9:/data") == [("fstype", "nfs")] and changes_after("device", "/dev/sdb1") == []
    )
    assert changes_after("directory", "/data") == [("datadir", "/data/mysql")]
    database.values["datadir"] = "/elsewhere"
    assert changes_after("directory", "/data") == []


def test_suggested_web_server_is_unused_and_installed_on_all_nodes() -> None:
    def node(name: str, *words: str) -> NodeInventory:
        return NodeInventory(node=name, services=[ServiceInfo(name=word) for word in words], disks=[])

    inventories = [
        node("node1", "mine", "systemd:apache2", "systemd:nginx"),
        node("node2", "systemd:nginx", "systemd:apache2"),
    ]
    assert choices.find_web_server(inventories, set()) == "systemd:apache2"
    assert choices.find_web_server(inventories, {"apache2.service"}) == "systemd:nginx"
    assert choices.find_web_server([inventories[0], node("node2")], set()) == choices.find_web_server([], set()) == ""
    assert choices.list_choices("services", inventories, None, [])[0] == ("mine", "mine   only on node1")
