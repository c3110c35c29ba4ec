"""Validate DRBD groups, and check them against reports of DRBD's configuration."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.check.drbd import diagnose_groups, find_hbctl
from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.admin.load_config import load_valid_config
from hbcore.config.edit import group_edit
from hbcore.config.load import load_config
from hbcore.drbd.config import ConfigReport, examine_output
from hbcore.model.config import ClusterConfig, Problem, Severity, StaleData
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.paths import ROOT

GROUP = "node1 drbddisk::r0 Filesystem::/dev/drbd0::/srv/data::ext4\n"
HA_CF = "bcast eth0\nnode node1 node2\n"
GOOD = ConfigReport(
    readable=True, hosts=("node1", "Node2"), devices=("/dev/drbd0",), ping_interval_s=3, wait_timeout_s=30
)


def write(directory: Path, haresources: str = GROUP, ha_cf: str = "", yaml: str = "") -> Path:
    files = {"haresources": haresources, "ha.cf": HA_CF + ha_cf, "hbcore.yaml": f"schema: 1\n{yaml}\n"}
    return write_config(directory / "ha.d", {**BASE, **files})


def load(directory: Path) -> ClusterConfig:
    config = load_config(directory).config
    assert config is not None
    return config


def diagnose(directory: Path, report: ConfigReport = GOOD) -> list[Problem]:
    config = load(directory)
    return list(diagnose_groups(config, config.groups, {"r0": report}, directory))


def list_codes(directory: Path, report: ConfigReport = GOOD) -> list[str]:
    return [problem.code.removeprefix("drbd-check-") for problem in diagnose(directory, report)]


@pytest.mark.parametrize(
    ("files", "errors"),
    [
        ({"haresources": "node1 drbddisk\n"}, ["drbddisk-argument"]),
        ({"haresources": "node1 drbddisk::all\n"}, ["drbddisk-argument"]),
        ({"haresources": "node1 drbddisk::r0::r1\n"}, ["drbddisk-argument"]),
        ({"haresources": f"node1 drbddisk::{'r' * 65}\n"}, ["drbddisk-argument"]),
        ({"haresources": f"{GROUP}node2 10.0.0.5 drbddisk::r0\n"}, ["drbddisk-duplicate"]),
        ({"ha_cf": "node node3\n"}, ["drbddisk-node-count"]),
        ({"ha_cf": "node node3\n", "yaml": "witness: [node3]"}, []),
        ({"yaml": "groups: {'drbddisk::r0': {exclusive: false}}"}, ["drbddisk-not-exclusive"]),
        ({"haresources": "node1 httpd\n", "yaml": "groups: {httpd: {stale_data: confirm}}"}, ["stale-data-no-drbd"]),
    ],
)
def test_invalid_drbd_group_is_an_error(tmp_path: Path, files: dict[str, str], errors: list[str]) -> None:
    problems = load_config(write(tmp_path, **files)).problems
    assert [problem.code for problem in problems if problem.severity is Severity.ERROR] == errors


@pytest.mark.parametrize(
    ("ha_cf", "yaml", "is_automatic"),
    [("", "", False), ("auto_failback on\n", "", True), ("", "groups: {'drbddisk::r0': {failback: auto}}", True)],
)
def test_failback_is_manual_unless_requested(tmp_path: Path, ha_cf: str, yaml: str, is_automatic: bool) -> None:
    config = load(write(tmp_path, ha_cf=ha_cf, yaml=yaml))
    assert config.has_auto_failback(config.groups[0]) is is_automatic


def test_stale_data_survives_an_edit_that_changes_the_id_of_the_group(tmp_path: Path) -> None:
    files = group_edit.edit(group_edit.GroupFiles(GROUP), 0, group_edit.GroupEdit(options={"stale_data": "allow"}))
    files = group_edit.edit(files, 0, group_edit.GroupEdit(added=[(-1, "10.0.0.5")]))
    (group,) = load(write(tmp_path, files.haresources, yaml=files.yaml.replace("schema: 1", ""))).groups
    assert (group.name, group.stale_data) == ("10.0.0.5", StaleData.ALLOW)


@pytest.mark.parametrize(
    ("yaml", "codes", "waits"),
    [
        ("", ["drbd-no-power-fencing"], True),
        (
            "fencing: {node1: {agent: fence_scsi, devices: /dev/sdb}, node2: {agent: fence_ipmilan}}",
            ["drbd-no-power-fencing"],
            True,
        ),
        ("fencing: {node1: {agent: fence_ipmilan}, node2: {agent: fence_ipmilan}}", [], False),
        ("groups: {'drbddisk::r0': {stale_data: allow}}", ["drbd-stale-allowed"], False),
    ],
)
def test_missing_power_fencing_is_reported(tmp_path: Path, yaml: str, codes: list[str], waits: bool) -> None:
    directory = write(tmp_path, yaml=yaml)
    assert [p.code for p in run_preflight(directory, check_host=False).problems if p.code.startswith("drbd")] == codes
    config = load_valid_config(directory, "export")[0]
    assert any(map(config.list_unfenced_replicas, config.groups)) is waits


def test_missing_settings_are_printed_with_their_file_and_the_path_of_hbctl(tmp_path: Path) -> None:
    report = examine_output("r0", (ROOT / "tests/data/drbd/config/dump-8.4-defaults.txt").read_text(), "")
    problems = {problem.code: problem for problem in diagnose(write(tmp_path), report)}
    (line,) = format_problems([problems["drbd-check-add-settings"]])
    assert "/etc/drbd.d/r0.res:3" in line and line.endswith(f'fence-peer "{find_hbctl()} drbd fence-peer"; }}')
    assert {"drbd-check-waits-at-boot", "drbd-check-ping-interval"} < problems.keys()


def test_unreadable_configuration_is_one_error(tmp_path: Path) -> None:
    assert [problem.severity for problem in diagnose(write(tmp_path), examine_output("r0", "", ""))] == [Severity.ERROR]


def test_host_problems_are_reported(tmp_path: Path) -> None:
    directory = write(tmp_path)
    assert list_codes(directory) == []
    assert list_codes(directory, replace(GOOD, hosts=("node1", "node3"))) == ["other-hosts"]
    assert list_codes(directory, replace(GOOD, promotes_at_boot=True)) == ["promoted-at-boot"]
    assert list_codes(directory, replace(GOOD, promotes_on_open=True)) == ["auto-promote"]
    config = load(directory)
    (problem,) = diagnose_groups(config, config.groups, {"r0": GOOD}, directory, disabled={"r0"})
    assert problem.code == "drbd-check-not-enabled"
    (directory / "resource.d").mkdir(exist_ok=True)
    (directory / "resource.d/drbddisk").write_text("#!/bin/sh\n")
    assert list_codes(directory) == ["script-unused"]


@pytest.mark.parametrize(
    ("resources", "codes"),
    [
        ("drbddisk::r0 Filesystem::/dev/drbd1::/srv/data::ext4", ["mount-other"]),
        ("drbddisk::r0 Filesystem::/dev/drbd/by-res/r1/0::/srv/data::ext4", ["mount-other"]),
        ("drbddisk::r0 Filesystem::/dev/drbd/by-res/r0/0::/srv/data::ext4", []),
        ("drbddisk::r0 Filesystem::/dev/drbd0::/srv/log::ext4", ["own-file"]),
    ],
)
def test_file_system_must_match_its_drbd_resource(tmp_path: Path, resources: str, codes: list[str]) -> None:
    assert list_codes(write(tmp_path, f"node1 {resources}\n", "logfile /srv/log/ha-log\n")) == codes


@pytest.mark.parametrize(("fstype", "warns"), [("etx4", True), ("ext4", False), ("wekafs", False)])
def test_mistyped_file_system_is_reported_away_from_a_node(tmp_path: Path, fstype: str, warns: bool) -> None:
    directory = write(tmp_path, f"node1 drbddisk::r0 Filesystem::/dev/drbd0::/srv::{fstype}\n")
    assert ("mount-fstype-near" in [p.code for p in run_preflight(directory, check_host=False).problems]) is warns
