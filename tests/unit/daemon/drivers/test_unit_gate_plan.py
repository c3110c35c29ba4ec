"""Which units get a gate, and what it requires."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.config.load import load_config
from hbcore.config.parsers.haresources import parse_unit
from hbcore.daemon.drivers.unit_gate_plan import plan_gates, plan_mount_gates
from hbcore.host.unit_gates import UnitGate, render_gate
from hbcore.model.config import GroupDef, Resource, ResourcePolicy

UNIT = "mariadb.service"
DATABASE = Resource("mariadb", "systemd", UNIT)
SCRIPT = Resource("mysql", "script", "mysql")


def make_mount(directory: str) -> Resource:
    return Resource(directory, "script", "Filesystem", ("/dev/sdb", directory, "ext4"))


def make_group(*resources: Resource, exclusive: bool = True) -> GroupDef:
    return GroupDef("group", ("node1",), resources, exclusive)


def test_unit_needs_a_permit_and_only_the_earlier_mounts() -> None:
    mount_unit = Resource("logs", "systemd", r"srv-db\x2dlogs.mount")
    group = make_group(make_mount("/data/"), mount_unit, DATABASE, make_mount("/backup"))
    assert plan_gates([group], {DATABASE: UNIT}) == {UNIT: UnitGate(True, frozenset({"/data", "/srv/db-logs"}))}


def test_disabled_unit_keeps_its_gate() -> None:
    group = replace(make_group(make_mount("/data")), disabled=(DATABASE,))
    assert plan_gates([group], {DATABASE: UNIT}) == {UNIT: UnitGate(True, frozenset({"/data"}))}


def test_init_script_has_the_gate_of_its_unit() -> None:
    assert plan_gates([make_group(SCRIPT)], {SCRIPT: UNIT}) == {UNIT: UnitGate(True)}
    gates = plan_gates([make_group(make_mount("/data"), SCRIPT)], {SCRIPT: UNIT})
    assert gates == {UNIT: UnitGate(True, frozenset({"/data"}))}


@pytest.mark.parametrize(
    ("agent", "args", "expected"),
    [
        ("pgsql", ["pgdata=/var/lib/postgresql/15/main/"], "postgresql@15-main"),
        ("pgsql", ["pgdata=/srv/db", "config=/etc/postgresql/9.6/shop/postgresql.conf"], "postgresql@9.6-shop"),
        ("pgsql", ["pgdata=/var/lib/pgsql/16/data"], "postgresql-16"),
        ("pgsql", ["pgdata=/srv/db"], ""),
        ("mysql", [], "mariadb mysql mysqld"),
        ("mysql", ["datadir=/var/lib/mysql-shop"], ""),
    ],
)
def test_unit_with_the_data_of_an_ocf_agent_has_a_gate(agent: str, args: list[str], expected: str) -> None:
    resource = Resource(agent, "ocf", f"heartbeat:{agent}", tuple(args))
    assert plan_gates([make_group(resource)], {}) == {f"{unit}.service": UnitGate(True) for unit in expected.split()}
    assert not plan_gates([make_group(resource, exclusive=False)], {})


def test_database_with_two_agents_is_refused_and_its_unit_can_still_start(tmp_path: Path) -> None:
    (tmp_path / "ha.cf").write_text("bcast eth0\nnode node1 node2\n")
    agent = "ocf:heartbeat:mysql::datadir=/var/lib/mysql"
    (tmp_path / "haresources").write_text(f"node1 192.0.2.1 {agent}\nnode2 192.0.2.2 systemd:mariadb\n")
    loaded = load_config(tmp_path)
    assert "service-two-agents" in [problem.code for problem in loaded.problems if problem.is_refusal]
    assert loaded.draft is not None
    groups = loaded.draft.groups
    assert plan_gates(groups, {groups[1].resources[1]: UNIT}) == {UNIT: UnitGate(True)}


def test_per_node_service_and_instance_of_an_init_script_have_no_gate() -> None:
    for resource in (replace(DATABASE, policy=ResourcePolicy(per_node=True)), replace(SCRIPT, args=("shop",))):
        assert not plan_gates([make_group(make_mount("/data"), resource)], {resource: UNIT})


def test_service_that_a_nonexclusive_group_uses_under_any_name_has_no_gate() -> None:
    groups = [make_group(make_mount("/data"), DATABASE), make_group(SCRIPT, exclusive=False)]
    for ordered in (groups, groups[::-1]):
        assert not plan_gates(ordered, {DATABASE: UNIT, SCRIPT: "mysql.service"})


def test_unit_can_start_under_both_definitions_during_an_edit() -> None:
    groups = [make_group(make_mount(directory), DATABASE) for directory in ("/old", "/new")]
    assert plan_gates(groups, {DATABASE: UNIT}) == {UNIT: UnitGate(True)}


def test_percent_sign_is_not_a_specifier() -> None:
    assert "AssertPathIsMountPoint=/100%%n\n" in render_gate(UNIT, UnitGate(False, frozenset({"/100%n"})))


def make_dependent(name: str, primary: str, *resources: Resource) -> GroupDef:
    return replace(make_group(*resources), name=name, runs_with=(primary,), starts_after=(primary,))


def test_ordered_dependent_needs_the_mounts_of_its_primaries() -> None:
    primaries = [make_group(make_mount("/data")), make_dependent("logs", "group", make_mount("/logs"))]
    dependent = make_dependent("db", "logs", DATABASE)
    assert plan_gates([dependent, *primaries], {DATABASE: UNIT})[UNIT].mount_points == {"/data", "/logs"}
    for unordered in (replace(dependent, runs_with=()), replace(dependent, starts_after=())):
        assert not plan_gates([unordered, *primaries], {DATABASE: UNIT})[UNIT].mount_points
    edited = make_dependent("group", "logs", make_mount("/new"))
    assert plan_gates([dependent, *primaries, edited], {DATABASE: UNIT})[UNIT].mount_points == {"/logs"}


def test_fstab_entry_of_an_exclusive_group_is_neither_checked_nor_mounted() -> None:
    fstab = "/dev/sda1 / ext4 defaults 0 1\nUUID=12-ab /srv/my\\040db/ ext4 noauto 0 2\n"
    fsck = r"systemd-fsck@dev-disk-by\x2duuid-12\x2dab.service"
    mount = r"srv-my\x20db.mount"
    automount = r"srv-my\x20db.automount"
    assert plan_mount_gates([make_group(make_mount("/srv/my db"))], fstab).keys() == {fsck, mount, automount}
    assert plan_mount_gates([make_group(Resource(mount, "systemd", mount))], fstab).keys() == {fsck}
    assert plan_mount_gates([make_group(make_mount("/srv/my db"), DATABASE)], "").keys() == {mount, automount}
    assert not plan_mount_gates([make_group(make_mount("/srv/my db"), exclusive=False)], fstab)


def test_name_whose_gate_would_apply_to_other_units_is_refused() -> None:
    for name in ("postgresql@", "systemd-.service"):
        assert not isinstance(parse_unit(name), Resource)


def test_mount_gates_follow_a_symbolic_link(tmp_path: Path) -> None:
    link = tmp_path / "data"
    link.symlink_to("/srv/pg")
    gates = plan_mount_gates([make_group(make_mount(str(link)))], f"/dev/sdb {link} ext4 defaults 0 2")
    assert gates.keys() == {"srv-pg.mount", "srv-pg.automount", "systemd-fsck@dev-sdb.service"}


def test_mount_gates_ignore_repeated_slashes() -> None:
    gates = plan_mount_gates([make_group(make_mount("//srv//pg/"))], "/dev/sdb /srv/pg ext4 defaults 0 2")
    assert gates.keys() == {"srv-pg.mount", "srv-pg.automount", "systemd-fsck@dev-sdb.service"}


def test_mount_gates_follow_no_link_that_another_user_can_replace(tmp_path: Path) -> None:
    shared = tmp_path / "shared"
    (shared / "data").mkdir(parents=True)
    shared.chmod(0o777)
    (tmp_path / "own").symlink_to("shared/data")
    groups = [
        make_group(make_mount(str(directory))) for directory in (shared / "data", tmp_path / "own", Path("/srv/db"))
    ]
    fstab = f"/dev/sdc /srv/other ext4 defaults 0 2\n/dev/sdd {shared}/local ext4 defaults 0 2\n"
    gates = plan_mount_gates(groups, fstab)
    assert len(gates) == 4

    (shared / "data").rmdir()
    (shared / "data").symlink_to("/srv/other")
    (shared / "local").symlink_to("/srv/db")
    assert plan_mount_gates(groups, fstab) == gates
