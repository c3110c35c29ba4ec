"""The container image refuses what needs the host's services or disks, or would outlast a killed container."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from hbcore import paths
from hbcore.admin.channel import LocalChannel, ThreadedChannel
from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.dispatch import AdminContext, preview_change
from hbcore.admin.image_config import render_keys
from hbcore.api.command_support import COMMAND_SUPPORT, IMAGE_REFUSALS
from hbcore.api.doctor.examine import ExaminedNode, diagnose_nodes
from hbcore.api.node_facts import NodeFacts
from hbcore.api.requests.host import InstallService, StopDaemon
from tests.support.config.invalid_configs import write_config

HA_CF = "ucast eth0 10.0.0.2\nnode node1 node2 node3\n"
GROUP = "schema: 1\ngroups:\n  10.0.0.100: "


@pytest.fixture(autouse=True)
def marker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "marker"
    path.touch()
    monkeypatch.setattr(paths, "IMAGE_MARKER", str(path))
    return path


def list_refusals(tmp_path: Path, resources: str, yaml: str = "", ha_cf: str = "", *, is_committed: bool) -> list[str]:
    shared = {"haresources": f"node1 10.0.0.100 {resources}\n", "hbcore.yaml": yaml or "schema: 1\n"}
    directory = write_config(tmp_path / "ha.d", {"ha.cf": HA_CF + ha_cf, **render_keys(bytes(range(32))), **shared})
    script = directory / "resource.d/cloud-ip"
    script.parent.mkdir(exist_ok=True)
    script.write_text('#!/bin/sh\ncase "$1" in status) echo stopped; exit 3 ;; esac\n')
    script.chmod(0o755)
    committed = {name: text.encode() for name, text in shared.items()} if is_committed else None
    result = run_preflight(directory, "node1", joining=is_committed, committed=committed)
    assert result.draft is not None and result.draft.groups
    refusals = [problem.code for problem in result.problems if problem.code.startswith("image-")]
    assert not refusals or result.config is None
    return refusals


@pytest.mark.parametrize("is_committed", [False, True])
@pytest.mark.parametrize(
    ("resources", "yaml", "ha_cf", "expected"),
    [
        ("10.0.0.101", "", "", []),
        ("cloud-ip", GROUP + "{exclusive: false}", "", []),
        ("cloud-ip", "", "", ["image-exclusive"]),
        ("", GROUP + "{exclusive: true}", "", ["image-exclusive"]),
        ("systemd:nginx", "", "", ["image-resource"]),
        ("apache2", "", "", ["image-resource"]),
        ("lsb:ssh", "", "", ["image-resource"]),
        ("ocf:heartbeat:Dummy", "", "", ["image-resource"]),
        ("Filesystem::/dev/sdb1::/srv::ext4", "", "", ["image-resource"]),
        ("drbddisk::r0", "", "", ["image-resource"]),
        ("ldirectord", "", "", ["image-resource"]),
        ("IPsrcaddr::10.0.0.100", "", "", ["image-resource"]),
        ("", GROUP + "{checks: [web]}\nchecks:\n  web: {systemd: nginx}", "", ["image-systemd-check"]),
        ("", "", "watchdog /dev/watchdog\n", ["image-watchdog"]),
    ],
)
def test_only_addresses_and_own_scripts_are_accepted(
    tmp_path: Path, resources: str, yaml: str, ha_cf: str, expected: list[str], is_committed: bool
) -> None:
    assert list_refusals(tmp_path, resources, yaml, ha_cf, is_committed=is_committed) == expected


def test_witness_ignores_the_resources_of_the_servers(tmp_path: Path) -> None:
    files = {"haresources": "node2 10.0.0.100 systemd:nginx\n", "hbcore.yaml": "schema: 1\nwitness: [node1]\n"}
    directory = write_config(tmp_path / "ha.d", {"ha.cf": HA_CF, **render_keys(bytes(range(32))), **files})
    assert "image-resource" not in [problem.code for problem in run_preflight(directory, "node1").problems]
    assert "image-resource" in [problem.code for problem in run_preflight(directory, "node2").problems]


def test_other_systems_are_not_restricted(tmp_path: Path, marker: Path) -> None:
    marker.unlink()
    assert list_refusals(tmp_path, "systemd:nginx", is_committed=False) == []


def test_commands_that_act_on_the_host_are_refused(tmp_path: Path) -> None:
    assert IMAGE_REFUSALS.keys() <= COMMAND_SUPPORT.keys()
    previews = [
        preview_change(request, AdminContext(config_dir=tmp_path)) for request in (StopDaemon(), InstallService())
    ]
    assert [preview.refusal and preview.refusal.code for preview in previews] == [
        "image-command-runtime",
        "image-command",
    ]


def test_doctor_gives_no_advice_that_needs_ssh(tmp_path: Path) -> None:
    facts = NodeFacts(node="node1", uname="node1", config_dir=str(tmp_path), nodes=["node1", "node2"])
    channel = ThreadedChannel(LocalChannel(AdminContext(config_dir=tmp_path)))
    findings = asyncio.run(diagnose_nodes(ExaminedNode(channel, facts, 0, 0), {}))
    assert [finding.fix for finding in findings if finding.node == "node2"] == ["fix-unchecked-container"]
