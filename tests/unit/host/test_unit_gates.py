"""Which units get a gate, and what it requires."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.host.unit_gates import UnitGate, plan_gates, render_gate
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


def test_init_script_needs_only_its_mounts() -> None:
    assert not plan_gates([make_group(SCRIPT)], {SCRIPT: UNIT})
    gates = plan_gates([make_group(make_mount("/data"), SCRIPT)], {SCRIPT: UNIT})
    assert gates == {UNIT: UnitGate(False, frozenset({"/data"}))}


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
