"""Test the defaults that the wizard shows, and the note about fencing in its review."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.dispatch import AdminContext
from hbcore.admin.groups import defaults, protection
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.api.requests.group import AddGroup, GroupSettings
from hbcore.api.requests.inventory import ListGroupDefaults, PlannedResource
from hbcore.model.config import SECOND
from hbcore.pacemaker.tools import parse_xml
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.config.profiles import parse_valid

CIB = """<cib validate-with="pacemaker-3.9"><configuration>
<crm_config><cluster_property_set id="a"><nvpair id="b" name="stonith-enabled" value="no"/></cluster_property_set>
</crm_config>
<resources><primitive id="db" class="systemd" type="mariadb"/><primitive id="web" class="systemd" type="nginx"/>
</resources>
<rsc_defaults><meta_attributes id="c"><nvpair id="d" name="migration-threshold" value="3"/></meta_attributes>
</rsc_defaults></configuration></cib>"""


@pytest.fixture
def context(tmp_path: Path) -> AdminContext:
    return AdminContext(config_dir=write_config(tmp_path / "ha.d", BASE), local_only=True)


def build_query(specs: list[str], options: dict[str, str], *, is_new: bool = True) -> ListGroupDefaults:
    resources = [PlannedResource(spec=spec, is_new=is_new) for spec in specs]
    return ListGroupDefaults(resources=resources, is_new=is_new, options=options)


@pytest.mark.parametrize("options", [{}, {"exclusive": "true"}])
@pytest.mark.parametrize("services", [[], ["nginx"], ["ocf:heartbeat:pgsql::start_opt=-p 5433"], ["drbddisk::r0"]])
def test_defaults_are_what_a_new_group_gets(
    context: AdminContext, services: list[str], options: dict[str, str]
) -> None:
    specs = ["10.0.0.5", *services]
    shown = defaults.list_hbcored_defaults(build_query(specs, options), context)
    editor = GroupFileEditor(context)
    editor.add_group(AddGroup(resources=specs, settings=GroupSettings(options=options)))
    group = editor.config.groups[-1]
    assert shown.options | options == {
        "exclusive": str(group.exclusive).lower(),
        "failback": "manual" if group.failback is False else "auto",
        "guard": "auto" if group.is_gated else "off",
    }
    for member, resource in zip(shown.members, group.resources, strict=True):
        assert member["start_timeout"] == f"{resource.policy.start_ns // SECOND}s"
        assert member["stop_timeout"] == f"{resource.policy.stop_ns // SECOND}s"


def test_existing_group_inherits_the_failback_of_the_cluster(context: AdminContext) -> None:
    query = build_query(["10.0.0.5", "nginx"], {}, is_new=False)
    assert defaults.list_hbcored_defaults(query, context).options["failback"] == "auto"


def test_exclusivity_is_unknown_while_a_service_is_missing(context: AdminContext) -> None:
    assert defaults.list_hbcored_defaults(build_query(["10.0.0.5", ""], {}), context).options == {}


@pytest.mark.parametrize(
    "spec", ["10.0.", "db", "10.0.0.5", "Filesystem::::/srv::ext4", "drbddisk", "a\\", "#", "a::****", "a\nb c", "ocf:"]
)
def test_unfinished_input_is_answered(context: AdminContext, spec: str) -> None:
    query = build_query([spec, "10.0.0.5", "db"], {"exclusive": "false"})
    assert len(defaults.list_hbcored_defaults(query, context).members) == 3


def test_pacemaker_defaults_and_fencing_come_from_the_cib() -> None:
    cib = parse_xml(CIB)
    assert cib is not None
    query = build_query(["", "stonith:fence_xvm"], {"meta.priority": "5"})
    blank, device = defaults.list_pacemaker_defaults(query, cib).members
    assert (blank["restarts"], blank["stop_timeout"], blank["meta.priority"]) == ("2", "20s", "5")
    assert device["monitor_interval"] == "60s"
    assert [note.code for note in protection.list_pacemaker_notes(cib, "db")] == ["review-fencing-disabled"]
    assert protection.list_pacemaker_notes(cib, "web") == []


@pytest.mark.parametrize(("nodes", "code"), [(["node1"], "review-unfenced"), (["node1", "node2"], "review-fenced")])
def test_group_is_fenced_only_if_every_server_is(nodes: list[str], code: str) -> None:
    yaml = "fencing:\n" + "".join(f"  {node}: {{agent: fence_ipmilan, ip: {node}-bmc}}\n" for node in nodes)
    before = parse_valid("", yaml, "node1 10.0.0.1 old\n")
    after = parse_valid("", yaml, "node1 10.0.0.1 old\nnode1 10.0.0.2 db\nnode1 10.0.0.3\n")
    assert [note.code for note in protection.list_hbcored_notes(before, after)] == [code]


UNFENCING = """<primitive id="scsi" class="stonith" type="fence_scsi"><meta_attributes id="e">
<nvpair id="f" name="provides" value="unfencing"/></meta_attributes></primitive>"""
PRIMARY = """<clone id="dbs"><meta_attributes id="e"><nvpair id="f" name="promotable" value="true"/></meta_attributes>
<primitive id="primary" class="ocf" provider="pacemaker" type="Stateful"/></clone>
<primitive id="plain" class="ocf" provider="pacemaker" type="Stateful">
<operations><op id="g" name="monitor" interval="30s"/></operations></primitive>"""


@pytest.mark.parametrize(
    ("enabled", "device", "expected"), [("no", "", "quorum"), ("yes", "", "fencing"), ("yes", UNFENCING, "unfencing")]
)
def test_default_of_requires_follows_from_the_fencing(enabled: str, device: str, expected: str) -> None:
    cib = parse_xml(CIB.replace('"no"', f'"{enabled}"').replace("<resources>", f"<resources>{device}"))
    assert cib is not None
    found = defaults.list_pacemaker_defaults(build_query(["", "stonith:fence_xvm"], {}, is_new=False), cib)
    assert [item["meta.requires"] for item in (found.options, *found.members)] == [expected, expected, "quorum"]


def test_existing_resource_has_a_default_for_the_monitor_of_its_primary() -> None:
    cib = parse_xml(CIB.replace("<resources>", f"<resources>{PRIMARY}"))
    assert cib is not None
    resources = [PlannedResource(spec="ocf:pacemaker:Stateful", is_new=False, name=n) for n in ("primary", "plain")]
    found = defaults.list_pacemaker_defaults(ListGroupDefaults(resources=resources, is_new=False), cib)
    assert [member["promoted_monitor_interval"] for member in found.members] == ["never", "31s"]
