"""Test which copies of new resources are kept, stopped and restarted."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.admin.change.adoption import (
    AdoptionPlan,
    ClusterPlacement,
    build_inspection,
    check_disabled_mounts,
    plan_adoption,
)
from hbcore.api.requests.adoption import ServiceCopy, ServiceState
from hbcore.config.load import parse_draft
from hbcore.model.config import GroupDef

VIP = "10.0.0.9"
DISK = "Filesystem::/dev/sdb::/srv::ext4"


def build_files(haresources: str) -> dict[str, bytes]:
    return {"ha.cf": b"node a b\nbcast eth0\n", "haresources": haresources.encode()}


def plan(resources: str, running: dict[str, str], old: str = "", frozen: tuple[str, ...] = ()) -> AdoptionPlan:
    """Plan a group for node a. `running` names what runs on each node, and the `old` groups run where they prefer."""
    old_groups = parse_draft(build_files(old)).groups
    inspection = build_inspection(build_files(f"a {VIP} {resources}\n"), old_groups)
    copies = {
        node: [ServiceCopy(resource=r, state="running" if r.name in names else "stopped") for r in inspection.resources]
        for node, names in running.items()
    }
    placement = ClusterPlacement(
        owners={VIP: "a"}, running={group.prefer[0]: [group] for group in old_groups}, frozen_nodes=frozen
    )
    return plan_adoption(inspection, copies, placement)


def list_stops(planned: AdoptionPlan) -> dict[str, list[str]]:
    return {node: [ref.name for ref in request.stop] for node, request in planned.requests.items()}


def test_owner_keeps_its_copies_and_others_stop_in_reverse_order() -> None:
    planned = plan("mysql app", {"a": "mysql app", "b": "mysql app"})
    assert list_stops(planned) == {"b": ["app", "mysql"]}
    assert [message.code for message in planned.summary] == ["adopt-keeps", "adopt-keeps"]
    assert {warning.code for warning in planned.findings["b"]} == {"adopt-separate-data"}


def test_stopping_the_only_copy_gives_a_warning() -> None:
    for name in ("mysql", "nginx"):
        planned = plan(name, {"a": "", "b": name})
        assert [warning.code for warning in planned.findings["b"]] == ["adopt-starts-elsewhere"]


def test_restart_is_announced_for_a_new_or_managed_service_behind_a_new_disk() -> None:
    for old in ("", f"a {VIP} mysql\n"):
        assert plan(f"{DISK} mysql", {"a": "mysql"}, old).summary[-1].code == "adopt-restarts"


def test_service_of_another_group_or_on_a_node_in_maintenance_is_not_stopped() -> None:
    assert not plan("systemd:nginx", {"a": "", "b": "nginx"}, old="b 10.0.0.8 nginx\n").requests
    assert not plan("systemd:nginx", {"a": "", "b": "nginx"}, frozen=("b",)).requests


def test_disk_of_a_readdressed_group_is_not_adopted_again() -> None:
    old = f"a 10.0.0.8 {DISK} mysql\n"
    inspection = build_inspection(build_files(f"a {VIP} {DISK} mysql\n"), parse_draft(build_files(old)).groups)
    assert [ref.name for ref in inspection.resources] == ["mysql"]
    assert not plan(f"{DISK} mysql", {"a": "Filesystem mysql"}, old).summary


def test_group_stays_with_its_drbd_primary() -> None:
    planned = plan("drbddisk::r0 mysql", {"a": "mysql", "b": "drbddisk mysql"})
    assert planned.owners == {VIP: "b"}
    assert list_stops(planned) == {"a": ["mysql"]}


def test_service_that_another_group_runs_under_an_alias_is_not_stopped() -> None:
    assert not plan("systemd:apache2", {"a": "", "b": "apache2"}, old="b 10.0.0.8 httpd\n").requests


def plan_node_b(states: dict[str, ServiceState], owners: dict[str, str]) -> AdoptionPlan:
    inspection = build_inspection(build_files(f"a {VIP} {DISK} mysql app\n"))
    copies = [ServiceCopy(resource=ref, state=states.get(ref.name, "stopped")) for ref in inspection.resources]
    return plan_adoption(inspection, {"b": copies}, ClusterPlacement(owners=owners))


def test_nothing_is_stopped_while_the_owner_is_unknown() -> None:
    planned = plan_node_b({"mysql": "running"}, {})
    assert not planned.requests
    assert [warning.code for warning in planned.findings["b"]] == ["adopt-owner-unknown"]


def test_disk_is_not_unmounted_beneath_a_service_that_may_be_running() -> None:
    planned = plan_node_b({"Filesystem": "running", "mysql": "unknown", "app": "running"}, {VIP: "a"})
    assert list_stops(planned) == {"b": ["app"]}
    assert [warning.code for warning in planned.findings["b"]][:2] == ["adopt-maybe-in-use", "adopt-state-unknown"]


def test_joining_node_is_not_advised_to_copy_its_files_to_the_disk() -> None:
    inspection = build_inspection(build_files(f"a {VIP} {DISK}\n"))
    copies = {"b": [ServiceCopy(resource=ref, state="stopped", hides_data=True) for ref in inspection.resources]}
    assert plan_adoption(inspection, copies, ClusterPlacement(owners={VIP: "a"})).findings["b"]
    assert not plan_adoption(inspection, copies, ClusterPlacement(owners={VIP: "a"}, is_joining=True)).findings["b"]


@pytest.mark.parametrize(("before", "after"), [(True, True), (True, False), (False, True)])
def test_disabled_mount_keeps_its_disk(before: bool, after: bool) -> None:
    def parse(device: str, is_disabled: bool, hidden_files: str = "refuse") -> tuple[GroupDef, ...]:
        entry = f"{{hidden_files: {hidden_files}, resources: {{Filesystem: {{disabled: {str(is_disabled).lower()}}}}}}}"
        files = build_files(f"a {VIP} Filesystem::{device}::/srv/new::ext4\n")
        return parse_draft({**files, "hbcore.yaml": f"schema: 1\ngroups: {{{VIP}: {entry}}}\n".encode()}).groups

    old = parse("/dev/old", before)
    drafts = (parse("/dev/new", after), parse("/dev/old", after), parse("/dev/new", after, "accept"))
    assert [len(list(check_disabled_mounts(old, groups))) for groups in drafts] == [1, 0, 0]


HIDING = {"hides_data": True}
REPLACED = {"state": "running", "other_device": "/dev/old"}


@pytest.mark.parametrize(
    ("first", "second", "old_device", "errors"),
    [
        ({**HIDING, "disk_contents": "other"}, {**HIDING, "disk_contents": "same"}, "", ["adopt-hides-data"]),
        (HIDING, {**HIDING, "disk_contents": "same"}, "", []),
        (HIDING, {}, "", ["adopt-disk-unreadable"]),
        ({"mount_point_unreadable": True}, {}, "", ["adopt-may-hide-data"]),
        ({**HIDING, "disk_contents": "other"}, {"state": "running"}, "", []),
        ({**HIDING, "disk_contents": ""}, {}, "", []),  # a script mounts it
        ({**HIDING, "disk_contents": "other"}, {}, "/dev/new", []),
        ({}, {**REPLACED, "disk_contents": "same"}, "/dev/old", []),
        ({}, {**REPLACED, "disk_contents": "other"}, "/dev/old", ["adopt-replaces-data"]),
        ({**HIDING, "disk_contents": "same"}, {}, "/dev/old", ["adopt-replaces-data"]),
    ],
)
def test_new_disk_must_have_the_files_that_it_hides_or_replaces(
    first: dict[str, Any], second: dict[str, Any], old_device: str, errors: list[str]
) -> None:
    files = build_files(f"a {VIP} Filesystem::/dev/new::/srv/new::ext4\n")
    old_groups = parse_draft(build_files(f"a {VIP} Filesystem::{old_device}::/srv/new::xfs\n")).groups
    placement = ClusterPlacement(
        owners={VIP: "b"},
        running={"b": old_groups} if old_device else {},
        old_devices={"/srv/new": old_device} if old_device else {},
    )
    accepting = {**files, "hbcore.yaml": f"schema: 1\ngroups: {{{VIP}: {{hidden_files: accept}}}}\n".encode()}
    for inspection, expected in ((build_inspection(files), errors), (build_inspection(accepting), [])):
        unread = ServiceCopy(resource=inspection.resources[0], disk_contents="unread")
        copies = {"a": [replace(unread, **first)], "b": [replace(unread, **second)]}
        findings = plan_adoption(inspection, copies, placement).findings
        assert [item.code for found in findings.values() for item in found if item.severity == "error"] == expected
