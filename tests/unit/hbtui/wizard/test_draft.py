"""Test the wizard's data model: resource specs, templates, and the request that a draft produces."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.command_support import COMMAND_SUPPORT, HBCORED
from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings, ResourceAddition
from hbcore.api.schema.agents import AgentDetails, AgentParameter
from hbcore.api.schema.changes import DraftResult
from hbcore.api.schema.inventory import GroupConfigInfo, NodeInventory, ResourceConfigInfo, ServiceInfo
from hbcore.api.schema.replication import ConfigFinding
from hbtui.wizard.catalog import ResourceCatalog
from hbtui.wizard.draft import GroupDraft
from hbtui.wizard.fields import build_policy_fields, build_resource_fields, find_errors
from hbtui.wizard.findings import assign_findings
from hbtui.wizard.resources import ADDRESS_KEY, SERVICE_KEY, Problems, load_resource, parse_spec
from hbtui.wizard.templates import TEMPLATES, build_part
from tests.support.command_lines import iter_command_lines
from tests.support.paths import ROOT

TEMPLATES_BY_NAME = {template.name: template for template in TEMPLATES}
CONFIG = GroupConfigInfo(
    preferred_node="node1",
    title="web",
    resources=["10.0.0.5", "Filesystem::/dev/sdb1::/srv::ext4", "httpd"],
    members=[
        ResourceConfigInfo(name="10.0.0.5"),
        ResourceConfigInfo(name="Filesystem"),
        ResourceConfigInfo(name="httpd", policy={"stop_timeout": "99"}, check={"tcp": "127.0.0.1:80", "fall": "3"}),
    ],
    options={"failback": "after 5m", "exclusive": "true"},
    checks={"uplink": {"link": "eth1"}},
)


def load_site(specs: list[str], check: dict[str, str] | None = None) -> GroupDraft:
    """Return the draft of a configured group whose last resource has the check."""
    members = [ResourceConfigInfo(name=spec) for spec in specs[:-1]]
    members.append(ResourceConfigInfo(name=specs[-1], check=check or {}))
    return GroupDraft.from_config("web", replace(CONFIG, resources=specs, members=members))


def start(template: str) -> GroupDraft:
    draft = GroupDraft()
    draft.select_template(TEMPLATES_BY_NAME[template], ["web"])
    draft.update_resource(draft.resources[0], {ADDRESS_KEY: "10.0.0.5"})
    return draft


@pytest.mark.parametrize(
    ("spec", "kind"),
    [
        ("192.168.100.100/24/eth0", "address"),
        ("2001:db8::10/64", "address"),
        ("IPv6addr::2001:db8::10/64", "address"),
        ("Filesystem::192.168.100.9:/data::/srv::nfs::ro", "disk"),
        ("Filesystem::[2001:db8::9]:/data::/srv::nfs::ro", "service"),
        ("ocf:heartbeat:mysql::datadir=/srv/mysql::user=a::b", "agent"),
        ("ocf:heartbeat:Dummy::state=", "agent"),
        ("drbddisk::r0", "drbd"),
        ("systemd:apache2", "service"),
        ("named::x=1", "service"),
    ],
)
def test_unedited_spec_is_kept_verbatim(spec: str, kind: str) -> None:
    resource = load_resource(spec, ResourceConfigInfo(name="x"))
    assert (resource.kind, resource.spec) == (kind, spec)
    assert parse_spec(spec).spec == spec.removesuffix("::state=")


def test_device_follows_the_drbd_resource_unless_another_one_was_entered() -> None:
    draft = start("drbd")
    volume, disk = draft.resources[1:3]

    def choose(name: str) -> str:
        volume.values["arg.resource"] = name
        draft.fill_drbd_device(volume, {"r0": ["/dev/drbd0"], "r1": ["/dev/drbd1", "/dev/drbd2"]})
        return disk.values["arg.device"]

    assert [choose(name) for name in ("r0", "unknown", "r1")] == ["/dev/drbd0", "", "/dev/drbd1"]
    disk.values["arg.device"] = "/dev/vg0/data"
    assert choose("r0") == "/dev/vg0/data"


def test_drbd_template_is_offered_only_by_hbcored() -> None:
    assert COMMAND_SUPPORT[TEMPLATES_BY_NAME["drbd"].requires].only == HBCORED


def test_check_is_proposed_for_a_configured_web_server() -> None:
    draft = load_site(["10.0.0.5", "apache2"])
    draft.prepare_check(None)
    assert draft.build_request().settings.resource_check == [("apache2", "http=/")]


def test_templates_produce_one_request_with_their_checks() -> None:
    web, proxy, balancer = start("web"), start("proxy"), start("lb")
    web.resources[1].values[SERVICE_KEY] = "systemd:apache2"
    balancer.resources[1].values["servers"] = "10.0.0.11, 10.0.0.12"
    assert web.build_request() == AddGroup(
        resources=["10.0.0.5", "systemd:apache2"],
        settings=GroupSettings(name="web2", resource_check=[("apache2", "http=/")]),
    )
    assert proxy.build_request() == AddGroup(
        resources=["10.0.0.5"],
        settings=GroupSettings(name="proxy", check=[("proxy-run", "run=pgrep -x 'haproxy|nginx'")]),
    )
    assert balancer.build_request() == AddGroup(
        resources=["10.0.0.5", "ldirectord::ldirectord.cf"],
        settings=GroupSettings(name="lb"),
        servers=["10.0.0.11", "10.0.0.12"],
    )
    web.has_checks = False
    assert web.build_request().settings == GroupSettings(name="web2")


def test_patroni_template_matches_the_command_in_the_recipe() -> None:
    (argv,) = (argv for argv in iter_command_lines((ROOT / "docs/recipes/patroni.md").read_text()) if "--check" in argv)
    checks = [(argv[index + 1], argv[index + 2]) for index, word in enumerate(argv) if word == "--check"]
    settings = start("pg").build_request().settings
    assert (settings.options["all_fail"], sorted(settings.check)) == ("stop", sorted(checks))


def test_another_template_keeps_what_was_entered_but_not_the_old_defaults() -> None:
    draft = start("proxy")
    draft.options["note"] = "mine"
    draft.add_resource(parse_spec("named"))
    draft.select_template(TEMPLATES_BY_NAME["vip"], [])
    assert draft.build_request() == AddGroup(
        resources=["10.0.0.5", "named"], settings=GroupSettings(name="vip", note="mine")
    )


def start_database(*installed: ServiceInfo, used: str = "") -> GroupDraft:
    catalog = ResourceCatalog(["node1"])
    catalog.add_inventories([NodeInventory(node="node1", services=list(installed), disks=[])])
    draft = start("db")
    draft.suggest_services(catalog, [used], None)
    return draft


@pytest.mark.parametrize(
    ("unit", "directory"),
    [
        ("systemd:mariadb", "/var/lib/mysql"),
        ("systemd:postgresql@15-main", "/var/lib/postgresql"),
        ("systemd:postgresql", "/var/lib/pgsql"),
        ("systemd:postgresql-17", "/var/lib/pgsql"),
    ],
)
def test_database_template_uses_the_installed_unit_and_its_directory(unit: str, directory: str) -> None:
    _, disk, database = start_database(ServiceInfo(name="systemd:cron"), ServiceInfo(name=unit)).resources
    assert (database.spec, disk.arguments["directory"]) == (unit, directory)


def test_database_template_skips_wrappers_and_units_in_use() -> None:
    wrapper = ServiceInfo(name="systemd:postgresql", restriction="wrapper")
    draft = start_database(ServiceInfo(name="systemd:mariadb"), wrapper, used="mariadb.service")
    assert draft.resources[2].spec == ""


def test_mount_point_follows_the_database_unless_another_one_was_entered() -> None:
    draft = start_database(ServiceInfo(name="systemd:mariadb"))
    _, disk, database = draft.resources
    draft.update_resource(database, {"arg.service": "systemd:postgresql@15-main"})
    assert disk.arguments["directory"] == "/var/lib/postgresql"
    draft.update_resource(disk, {"arg.directory": "/srv/data"})
    draft.update_resource(database, {"arg.service": "systemd:mariadb"})
    assert disk.arguments["directory"] == "/srv/data"


def test_disk_adjusts_its_type_and_the_data_directory_without_systemd() -> None:
    draft = start_database(ServiceInfo(name="ocf:heartbeat:mysql"))
    draft.update_resource(draft.resources[1], {"arg.device": "10.0.0.9:/data", "arg.directory": "/data"})
    assert [resource.spec for resource in draft.resources[1:]] == [
        "Filesystem::10.0.0.9:/data::/data::nfs",
        "ocf:heartbeat:mysql::datadir=/data/mysql::log=/var/lib/mysql.log",
    ]


def test_edit_request_contains_only_the_changes() -> None:
    draft = GroupDraft.from_config("10.0.0.5", CONFIG)
    assert draft.build_request() == EditGroup(group="web")
    draft.resources[2].values |= {
        "policy.stop_timeout": "",
        "check.kind": "http",
        "check.tcp": "",
        "check.http": "http://a/",
    }
    draft.options |= {"failback-delay": "1m", "exclusive": "", "check0.kind": "", "runs-with": "a, b"}
    assert draft.build_request().settings == GroupSettings(
        options={"failback": "after 1m", "exclusive": ""},
        runs_with=["a", "b"],
        policy=["httpd:stop_timeout="],
        resource_check=[("httpd", "http=http://a/")],
        check=[("uplink", "")],
    )


def test_resources_are_added_moved_and_replaced_with_their_settings() -> None:
    draft = GroupDraft.from_config("10.0.0.5", CONFIG)
    __, disk, service = draft.resources
    draft.resources = [parse_spec("10.0.0.6"), service, disk]
    service.values[SERVICE_KEY] = "nginx"
    assert draft.build_request() == EditGroup(
        group="web",
        settings=GroupSettings(
            policy=["nginx:stop_timeout=99"], resource_check=[("nginx", "tcp=127.0.0.1:80"), ("nginx", "fall=3")]
        ),
        drop=["10.0.0.5"],
        add=[ResourceAddition(resource="10.0.0.6", after="")],
        set=[("httpd", "nginx")],
        start_order=["httpd", "Filesystem"],
    )


def test_rebased_draft_keeps_the_edits_of_both_sides() -> None:
    draft = GroupDraft.from_config("10.0.0.5", CONFIG)
    draft.resources[1].values["arg.fstype"] = "xfs"
    draft.resources[2].values["policy.stop_timeout"] = "5"
    draft.resources.insert(2, parse_spec("named"))
    draft.options |= {"note": "mine", "check0.link": "eth2"}
    newer = replace(
        CONFIG,
        resources=["10.0.0.5", "10.0.0.6", "Filesystem::/dev/sdb1::/data::ext4", "httpd"],
        members=[CONFIG.members[0], ResourceConfigInfo(name="10.0.0.6"), *CONFIG.members[1:]],
        checks={"other": {"tcp": "127.0.0.1:1"}, **CONFIG.checks},
        options=CONFIG.options | {"failback": "manual"},
    )
    assert draft.rebase(newer).build_request() == EditGroup(
        group="web",
        settings=GroupSettings(note="mine", policy=["httpd:stop_timeout=5"], check=[("uplink", "link=eth2")]),
        add=[ResourceAddition(resource="named", after="Filesystem")],
        set=[("Filesystem", "Filesystem::/dev/sdb1::/data::xfs")],
    )
    draft.resources = draft.resources[3:0:-1]
    assert draft.rebase(CONFIG).build_request() == draft.build_request()


@pytest.mark.parametrize(("count", "field"), [(3, "check.tcp"), (2, "check0.link")])
def test_health_check_of_an_address_is_that_of_the_service_or_the_group(count: int, field: str) -> None:
    draft = GroupDraft.from_config("10.0.0.5", replace(CONFIG, resources=CONFIG.resources[:count]))
    assert draft.prepare_check(draft.resources[0])[1] == field
    assert draft.build_request().settings == GroupSettings()


@pytest.mark.parametrize(("service", "field"), [("systemd:nginx", "check.http"), ("redis-server", "check.kind")])
def test_http_check_is_proposed_only_for_a_web_server(service: str, field: str) -> None:
    assert GroupDraft(resources=[parse_spec(service)]).prepare_check(None)[1] == field


def build_catalog(**defaults: str | None) -> ResourceCatalog:
    """Return a catalog with one agent, whose parameters are required unless they have a default."""
    parameters = [
        AgentParameter(name=name, required=default is None, type="string", default=default, summary="", description="")
        for name, default in defaults.items()
    ]
    catalog = ResourceCatalog([])
    catalog.agents["ocf:a:db"] = AgentDetails(
        name="ocf:a:db", kind="ocf", path="", summary="", description=[], parameters=parameters
    )
    return catalog


def test_required_parameters_come_first_and_unknown_ones_are_kept() -> None:
    resource = parse_spec("ocf:a:db::datadri=/srv::db_passwd=****")
    fields = build_resource_fields(resource, build_catalog(user="root", config=None), has_checks=False)
    assert [(field.key, field.kind) for field in fields[:4]] == [
        ("arg.config", "text"),
        ("arg.user", "text"),
        ("arg.datadri", "text"),
        ("arg.db_passwd", "secret"),
    ]
    assert list(find_errors(fields, {"arg.db_passwd": "a::b=c"})) == ["arg.config", "arg.db_passwd"]


@pytest.mark.parametrize(("severity", "of_address"), [("warning", Problems()), ("error", None)])
def test_missing_binary_is_shown_at_its_parameter(severity: str, of_address: Problems | None) -> None:
    draft, catalog = start("vip"), build_catalog(pgctl="/usr/bin/pg_ctl", user="root")
    draft.add_resource(parse_spec("ocf:a:db"))
    text = "couldn't find command: /usr/bin/pg_ctl"
    finding = ConfigFinding(severity=severity, code="", text=text, location="", values=["db", text])  # type: ignore[arg-type]
    fields = {resource: build_resource_fields(resource, catalog, has_checks=True) for resource in draft.resources}
    assign_findings(draft, DraftResult(command="", findings={"node1": [], "node2": [finding]}), fields)
    address, database = (resource.problems for resource in draft.resources)
    assert database is not None and database.errors | database.warnings == {"arg.pgctl": f"node2: {text}"}
    assert address == of_address


def test_availability_names_the_nodes_and_never_assumes_a_silent_one() -> None:
    def node(name: str, *services: str) -> NodeInventory:
        return NodeInventory(node=name, services=[ServiceInfo(name=service) for service in services], disks=[])

    catalog = ResourceCatalog(["node1", "node2", "node3"])
    catalog.add_inventories(
        [node("node1", "caddy", "systemd:apache2", "systemd:nginx"), node("node2", "systemd:nginx", "systemd:apache2")]
    )
    assert catalog.list_web_servers(["apache2.service"]) == ["systemd:nginx"]
    assert catalog.format_availability("caddy").endswith(" node2")
    assert catalog.format_availability("systemd:nginx").endswith(" node1, node2")


def test_first_address_goes_in_front_only_if_the_group_is_renamed_anyway() -> None:
    config = replace(CONFIG, resources=CONFIG.resources[1:], members=CONFIG.members[1:])
    assert GroupDraft.from_config("Filesystem", config).add_resource(parse_spec("10.0.0.6")) == 1
    draft = GroupDraft.from_config("10.0.0.5", CONFIG)
    del draft.resources[0]
    assert draft.add_resource(parse_spec("10.0.0.6")) == 0


def test_new_disk_goes_before_the_services() -> None:
    assert GroupDraft.from_config("10.0.0.5", CONFIG).add_resource(build_part("disk")) == 2
    draft = GroupDraft.from_config("10.0.0.5", CONFIG)
    draft.resources[:2] = [build_part("address")]
    assert draft.add_resource(build_part("disk")) == 1
    draft.resources.append(build_part("disk"))
    assert draft.add_resource(build_part("disk")) == 2


@pytest.mark.parametrize(
    ("spec", "option", "applies"),
    [
        ("Filesystem::files:/export::/srv::nfs", "guard", True),  # a share does not make its group exclusive
        ("Filesystem:://files/export::/srv::cifs", "guard", True),
        ("Filesystem::/dev/sdb1::/srv::ext4", "guard", False),
        ("Filesystem::/dev/sdb1::/srv::ext4", "disk-claim", True),
        ("ocf:heartbeat:Filesystem::device=/dev/sdb1::directory=/srv::fstype=ext4", "disk-claim", True),
        ("systemd:nginx", "disk-claim", False),
        ("Filesystem::files:/export::/srv::nfs", "hidden-files", True),
        ("systemd:srv.mount", "late-mount", True),
        ("systemd:nginx", "late-mount", False),
    ],
)
def test_option_is_shown_if_it_applies_to_the_group(spec: str, option: str, applies: bool) -> None:
    draft = GroupDraft(resources=[parse_spec("10.0.0.5"), parse_spec(spec)])
    (field,) = (field for field in build_policy_fields(draft, [], lambda _: True) if field.key == option)
    assert field.visible_if is not None and field.visible_if({option: ""}) == applies
