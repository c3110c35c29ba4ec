"""A wizard template writes the same groups as the commands of its recipe.

Both run against files, without a cluster. Its three nodes need no fence devices for a shared disk.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from hbcore.admin.dispatch import AdminContext, apply_change, preview_change
from hbcore.admin.first_config import InitOptions, render_files
from hbcore.admin.groups.file_editor import read_group_definition
from hbcore.agents import lookup
from hbcore.cli import command_group
from hbtui.wizard.draft import GroupDraft
from hbtui.wizard.resources import ADDRESS_KEY, DEVICE_KEY, SERVICE_KEY
from hbtui.wizard.templates import TEMPLATES
from tests.support.cluster.containers import VIP
from tests.support.cluster.storage_recipe import DISK
from tests.support.command_lines import iter_command_lines
from tests.support.config.invalid_configs import write_config
from tests.support.forking import run_module
from tests.support.guides import read_recipe

EMPTY_CLUSTER = InitOptions("node1", ("node2", "node3"), (), (("eth0", ()),), "192.168.100.254", None, ())


class WizardEntry(NamedTuple):
    """What a user enters in the wizard for one group. `values` has further fields, by the resource's key in `PARTS`."""

    template: str
    name: str
    node: str = "node1"
    address: str = VIP
    values: Mapping[str, Mapping[str, str]] = {}


ENTRIES_BY_PAGE = {
    "kubernetes-api.md": [WizardEntry("k8s", "k8s")],
    "dns.md": [WizardEntry("dns", "dns1"), WizardEntry("dns", "dns2", "node2", "192.168.100.101")],
    "postgresql.md": [
        WizardEntry(
            "db", "db", values={"disk": {DEVICE_KEY: DISK}, "database": {SERVICE_KEY: "systemd:postgresql@15-main"}}
        )
    ],
    "mariadb.md": [
        WizardEntry("db", "db", values={"disk": {DEVICE_KEY: DISK}, "database": {SERVICE_KEY: "systemd:mariadb"}})
    ],
    "nfs.md": [WizardEntry("nfs", "nfs")],
    "container.md": [
        WizardEntry("container", "container", values={"disk": {DEVICE_KEY: DISK}, "container": {"check.tcp": "6379"}})
    ],
}


@pytest.fixture(autouse=True)
def placeholder_agents(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Let the recipes' units and agent be found, whatever this host has installed. Nothing starts them."""
    for unit in ("nfsdcld", "nfs-server", "nfs-mountd", "container", "postgresql@", "mariadb", "smbd"):
        (tmp_path / f"{unit}.service").write_text("[Service]\nExecStart=/bin/false\n")
    agent = tmp_path / "resource.d/heartbeat/LVM-activate"
    agent.parent.mkdir(parents=True)
    agent.write_text("#!/bin/sh\nexit 7\n")
    agent.chmod(0o755)
    find_agent = lookup.find_stock_agent
    monkeypatch.setattr(
        lookup,
        "find_stock_agent",
        lambda resource, paths: find_agent(resource, replace(paths, unit_dirs=(tmp_path,), ocf_root=tmp_path)),
    )


def follow_page(page: str, directory: Path) -> AdminContext:
    commands = list(
        iter_command_lines("".join(step.script for step in read_recipe(page, "Set it up")).replace("$DISK", DISK))
    )
    options = EMPTY_CLUSTER
    if commands[0][:2] == ["cluster", "setup"]:
        given = command_group.load_path("cluster setup").make_context("setup", commands.pop(0)[2:]).params
        options = replace(options, address=given["address"], name=given["name"])
    write_config(directory, render_files(options))
    for argv in commands:
        result = run_module("hbcore.cli.hbctl", [*argv, "--config", str(directory)])
        assert result.returncode == 0, result
    return AdminContext(config_dir=directory, local_only=True)


def follow_wizard(entries: list[WizardEntry], directory: Path) -> AdminContext:
    context = AdminContext(config_dir=write_config(directory, render_files(EMPTY_CLUSTER)), local_only=True)
    for entry in entries:
        template = next(template for template in TEMPLATES if template.name == entry.template)
        draft = GroupDraft()
        draft.select_template(template, [])
        draft.options |= {"name": entry.name, "prefer": entry.node}
        values = {"address": {ADDRESS_KEY: entry.address}, **entry.values}
        for part, resource in zip(template.parts, draft.resources, strict=True):
            draft.update_resource(resource, values.get(part, {}))
        request = draft.build_request()
        result = apply_change(request, context, preview_change(request, context).base, lambda message: None)
        assert result.refusal is None, result
    return context


@pytest.mark.needs("pg_virtualenv", "mariadbd")  # the programs and the user of their checks
@pytest.mark.parametrize("page", ENTRIES_BY_PAGE)
def test_template_writes_the_groups_of_its_recipe(page: str, tmp_path: Path) -> None:
    entries = ENTRIES_BY_PAGE[page]
    by_page = follow_page(page, tmp_path / "page")
    by_wizard = follow_wizard(entries, tmp_path / "wizard")
    for entry in entries:
        expected = read_group_definition(by_page, entry.name)
        assert expected.checks or any(member.check for member in expected.members)
        assert read_group_definition(by_wizard, entry.name) == expected


def test_samba_recipe_gets_its_check_from_the_profile(tmp_path: Path) -> None:
    *_, smbd = read_group_definition(follow_page("samba.md", tmp_path / "page"), "files").members
    assert smbd.check == {"tcp": "445"}
