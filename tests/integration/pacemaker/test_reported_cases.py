"""False OKs and false successes that users of pcs, crmsh and Hawk have reported, with Pacemaker's tools on a CIB file.

They come from trying these reports in the trackers at github.com/ClusterLabs: pcs 18, 46, 84, 107, 194, 215, 233, 572,
697 and 853; crmsh 155, 462, 477, 859, 1043, 1425 and 2147; hawk 194.
"""

from __future__ import annotations

import asyncio
import re
from pathlib import Path

import msgspec
import pytest

from hbcore.admin.dispatch import AdminContext, preview_change
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.analysis.risks import list_risks
from hbcore.api.command_support import COMMAND_SUPPORT, PACEMAKER, is_supported
from hbcore.api.requests.config import SetSetting
from hbcore.api.requests.resource import DisableResource
from hbcore.api.schema.actions import Action, PlannedEffect, SettleResult
from hbcore.pacemaker import postconditions
from hbcore.pacemaker.backend import PacemakerBackend
from tests.support.pacemaker.file_cluster import (
    QUORUMTOOL_OUTPUT,
    SteppedCluster,
    get_refusal,
    list_codes,
    list_problems,
    parse_xml,
)
from tests.support.pacemaker.samples import APP, DB, PREFERS_A, meta, primitive

pytestmark = pytest.mark.needs("crm_mon", "crm_simulate")


@pytest.fixture
def c(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SteppedCluster:
    return SteppedCluster(tmp_path, monkeypatch)


def edit_cib(c: SteppedCluster, pattern: str, replacement: str) -> None:
    text, count = re.subn(pattern, replacement, c.path.read_text())
    assert count
    c.path.write_text(text)


def list_backend_problems() -> list[str]:
    """Return the codes of the problems in a new backend's first status, which is what `hbctl health` evaluates."""
    return [problem.code for problem in evaluate_health(asyncio.run(PacemakerBackend.create()).get_status()).problems]


def wait_for_change(group: str, *effects: PlannedEffect, timeout_s: float = 120.0) -> SettleResult:
    async def wait() -> SettleResult:
        return await (await PacemakerBackend.create()).wait_for_config_change(group, effects, timeout_s, ())

    return asyncio.run(wait())


# -- Health ------------------------------------------------------------------------------------------------------------


def inject(c: SteppedCluster, *results: str) -> None:
    """Record the results of operations, without letting the scheduler react."""
    c.run(f"crm_simulate -x {c.path} {' '.join(f'--op-inject {result}' for result in results)} --save-input {c.path}")


@pytest.mark.parametrize("member", [primitive("web"), APP], ids=["primitive", "group"])
def test_clone_is_down_only_without_a_serving_instance(c: SteppedCluster, member: str) -> None:
    c.start(f'<clone id="all">{member}</clone>')
    inject(c, "web_monitor_10000@c=7")
    clone = c.read_group("all")
    assert (clone.state, clone.started_instances) == ("started", 2)
    assert list_problems(c) == {"pcmk-instances": "warning", "pcmk-failed": "warning"}
    inject(c, "web_monitor_10000@a=7", "web_monitor_10000@b=7")
    assert c.read_group("all").is_down


@pytest.mark.parametrize(("failure", "is_down"), [("db_monitor_10000@c=1", False), ("db_monitor_11000@a=9", True)])
def test_promotable_clone_serves_only_through_its_primary(c: SteppedCluster, failure: str, is_down: bool) -> None:
    c.start(DB)
    inject(c, failure)
    assert c.read_group("dbs").is_down is is_down
    assert ("critical" in list_problems(c).values()) is is_down


def test_instance_that_cannot_stop_is_reported_and_fails_a_command(c: SteppedCluster) -> None:
    c.start(f'<clone id="all">{primitive("web")}</clone>')
    c.run("crm_standby --node c --update on")
    inject(c, "web_stop_0@c=1")
    assert c.read_group("all").state == "started" and "pcmk-instances" in list_problems(c)
    assert not wait_for_change("all").ok


def test_failed_guest_node_has_not_stopped_cleanly(c: SteppedCluster) -> None:
    c.start(primitive("vm", more=meta("guest", "remote-node", "guest1")))
    inject(c, "vm_monitor_10000@a=7")
    (guest,) = (node for node in c.read_status().nodes if node.name == "guest1")
    assert [reason.code for reason in guest.reasons] == ["pcmk-node-failed"]


@pytest.mark.parametrize(
    ("shared", "expected"),
    [
        ('name="monitor" interval="10s"', set()),
        ('name="monitor" interval="0min"', set()),
        ('name="monitor" interval="10s" enabled="false"', {"pcmk-monitor-disabled"}),
        ('name="start" interval="0"', {"pcmk-monitor-missing"}),
    ],
    ids=["enabled", "probe only", "disabled", "missing"],
)
def test_shared_and_inherited_monitors_are_checked(c: SteppedCluster, shared: str, expected: set[str]) -> None:
    agent = 'class="ocf" provider="pacemaker" type="Dummy"'
    own = '<operations><op id="own" name="monitor" interval="20s"/></operations>'
    c.start(
        f'<template id="base" {agent}><operations id="ops"><op id="shared" {shared}/></operations></template>'
        f'<primitive id="referring" {agent}><operations id-ref="ops"/></primitive>'
        f'<primitive id="derived" template="base"/><primitive id="overriding" template="base">{own}</primitive>'
    )
    alarms = {(alarm.code, alarm.subject) for alarm in c.read_status().alarms}
    assert alarms == {(code, group) for code in expected for group in ("referring", "derived")}


@pytest.mark.parametrize(
    ("pattern", "replacement", "expected"),
    [
        ('"11s"', '"10s"', {"dbs"}),
        ('"11s"', '"10000ms"', {"dbs"}),
        ('"10s"', '"1d"', {"app", "dbs"}),
        ('"10s"', '"0.5s"', {"app", "dbs"}),
        ('"10s"', '"2 Minutes"', set()),
        ('"10s"', '"PT10S"', set()),
        ('"10s"', '"P1DT1M"', set()),
        ('"10s"', '"P1D"', {"app", "dbs"}),
        ('"11s"', '"PT10S"', {"dbs"}),
        ('"10s"', '"10\u017f"', {"app", "dbs"}),  # a letter that matches "s" if case is ignored
        ('"10s"', '"PT0.5S"', {"app", "dbs"}),
        ('"10s"', '"PT"', {"app", "dbs"}),
        ('"10s"', '"10s" role="Started"', {"dbs"}),
        ('"10s"', '"10s" role="Slave"', {"app"}),
    ],
)
def test_monitor_that_the_scheduler_ignores_is_missing(
    c: SteppedCluster, pattern: str, replacement: str, expected: set[str]
) -> None:
    c.start((DB + APP).replace(pattern, replacement))
    cib, unmonitored = parse_xml(c.path.read_text()), set()
    for group, resource in (("app", "web"), ("dbs", "db")):
        for node in c.locate(resource):
            history = cib.iterfind(f"status/node_state[@uname='{node}']//lrm_resource[@id='{resource}']/lrm_rsc_op")
            if all(op.get("interval") == "0" for op in history):
                unmonitored.add(group)
    assert unmonitored == expected
    assert {alarm.subject for alarm in c.read_status().alarms if alarm.code == "pcmk-monitor-missing"} == expected


def test_monitor_whose_interval_has_a_sign_counts_as_missing_with_every_release(c: SteppedCluster) -> None:
    """Pacemaker 2.1.5 ignores it, and 3.0.3 runs it."""
    c.start(APP.replace('"10s"', '"+5"'))
    assert list_problems(c) == {"pcmk-monitor-missing": "warning"}


def test_template_monitor_is_not_merged_with_shared_operations(c: SteppedCluster) -> None:
    agent = 'class="ocf" provider="pacemaker" type="Dummy"'
    monitor, start = '<op id="m" name="monitor" interval="10s"/>', '<op id="s" name="start" interval="0"/>'
    c.start(
        f'<template id="watched" {agent}><operations id="monitors">{monitor}</operations></template>'
        f'<template id="referring" {agent}><operations id-ref="monitors"/></template>'
        f'<primitive id="own" template="referring"><operations id="starts">{start}</operations></primitive>'
        '<primitive id="shared" template="watched"><operations id-ref="starts"/></primitive>'
        '<primitive id="plain" template="referring"/>'
    )
    assert re.findall(r'<lrm_rsc_op id="(\w+)_monitor_10000"', c.path.read_text()) == ["plain"]
    alarms = {(alarm.code, alarm.subject) for alarm in c.read_status().alarms}
    assert alarms == {("pcmk-monitor-missing", "own"), ("pcmk-monitor-missing", "shared")}


def test_missing_monitor_is_a_warning_unless_its_interval_is_zero(c: SteppedCluster) -> None:
    """ClusterLabs/pcs#215."""
    c.start(DB + APP)
    edit_cib(c, '<op id="(web-monitor|db-promoted)"[^>]*>', "")
    edit_cib(c, '(id="disk-monitor" name="monitor") interval="10s"', r'\1 interval="0s"')
    alarms = c.read_status().alarms
    assert {(alarm.code, alarm.subject) for alarm in alarms} == {("pcmk-monitor-missing", g) for g in ("dbs", "app")}
    assert not any("disk" in alarm.text for alarm in alarms)


def test_group_without_an_eligible_node_is_a_warning_unless_it_is_confined_to_its_node(c: SteppedCluster) -> None:
    c.start(APP, PREFERS_A)
    edit_cib(c, "</constraints>", '</constraints><tags><tag id="all"><obj_ref id="app"/></tag></tags>')
    c.add_constraint('<rsc_location id="not-c" rsc="all" node="c" score="-INFINITY"/>')
    assert list_problems(c) == {}
    c.add_constraint('<rsc_location id="cli-ban-web-on-b" rsc="web" node="b" score="-INFINITY"/>')
    assert list_problems(c) == {"pcmk-failover-blocked": "warning"}
    edit_cib(c, "cli-ban-web-on-b", "not-b")
    health = evaluate_health(c.read_status())
    assert (health.state, health.manual_failover) == ("ok", ["app"])


@pytest.mark.slow
def test_two_nodes_that_need_both_votes_are_a_warning(c: SteppedCluster) -> None:
    c.start(APP, PREFERS_A, nodes="ab")
    c.replace_tool("corosync-quorumtool", f"sed '/votes:/s/3/2/' {QUORUMTOOL_OUTPUT}")
    assert list_backend_problems() == ["failover-no-votes"]
    c.replace_tool("corosync-quorumtool", f"sed -e '/^Quorum:/s/2/1/' -e '/votes:/s/3/2/' {QUORUMTOOL_OUTPUT}")
    assert list_backend_problems() == []


@pytest.mark.slow
def test_node_that_no_device_covers_is_a_warning_from_the_first_status(c: SteppedCluster) -> None:
    targets = '<instance_attributes id="i"><nvpair id="n" name="pcmk_host_map" value="a:1;B:2"/></instance_attributes>'
    c.start(f'<primitive id="power" class="stonith" type="fence_legacy">{targets}</primitive>')
    c.run("crm_attribute --name stonith-enabled --update true")
    assert list_backend_problems() == ["pcmk-gap-node"]
    c.run("crm_resource --resource power --set-parameter pcmk_host_list --parameter-value c")
    assert list_backend_problems() == []


@pytest.mark.parametrize(
    ("target", "levels", "is_fenceable"),
    [
        ('target="a"', ["psu1,psu2"], False),
        ('target="a"', ["psu1,deleted"], False),
        ('target="a"', ["psu2"], False),
        ('target-pattern="^[ab]"', ["psu1,psu2"], False),
        ('target-attribute="rack" target-value="1"', ["psu1,psu2"], False),
        ('target="a"', ["psu1,psu2", "psu1"], True),
        ('target="b"', ["psu1,psu2"], True),
    ],
)
def test_node_with_fencing_levels_needs_one_whose_devices_all_cover_it(
    c: SteppedCluster, target: str, levels: list[str], is_fenceable: bool
) -> None:
    c.start(
        "".join(
            f'<primitive id="{name}" class="stonith" type="fence_legacy"><instance_attributes id="{name}-set">'
            f'<nvpair id="{name}-hosts" name="pcmk_host_list" value="{hosts}"/></instance_attributes></primitive>'
            for name, hosts in (("psu1", "a b c"), ("psu2", "b c"))
        )
    )
    c.run("crm_attribute --name stonith-enabled --update true")
    c.run("crm_attribute --node a --name rack --update 1")
    topology = "".join(
        f'<fencing-level id="level{index}" index="{index}" {target} devices="{devices}"/>'
        for index, devices in enumerate(levels, 1)
    )
    edit_cib(c, "</configuration>", f"<fencing-topology>{topology}</fencing-topology></configuration>")
    assert list_problems(c) == ({} if is_fenceable else {"pcmk-gap-node": "warning"})
    status = c.read_status()
    advice = [item.action.command for item in list_incidents(status)] + [risk.fix for risk in list_risks(status)]
    refused = [command for command in COMMAND_SUPPORT if not is_supported(command, PACEMAKER)]
    assert not [text for text in advice for command in refused if f"hbctl {command}" in text]


@pytest.mark.slow
def test_running_orphan_is_a_warning(c: SteppedCluster) -> None:
    """ClusterLabs/pcs#194."""
    c.start(primitive("d"))
    edit_cib(c, "(?s)<primitive .*</primitive>", "")
    assert list_problems(c) == {"pcmk-why-orphan": "warning"}


@pytest.mark.slow
def test_passwords_are_masked_in_exit_reasons_and_properties(c: SteppedCluster) -> None:
    """ClusterLabs/crmsh#155."""
    c.start(APP, PREFERS_A)
    c.run("crm_resource --resource web --set-parameter password --parameter-value 'hunter2 two'")
    c.run("crm_attribute --name api_token --update swordfish")
    c.run(f"crm_simulate --xml-file {c.path} --op-inject web_monitor_10000@a=1 --save-output {c.path}")
    edit_cib(c, 'exit-reason="[^"]+"', 'exit-reason="cannot log in with hunter2 two"')
    text = msgspec.json.encode(asyncio.run(PacemakerBackend.create()).get_status()).decode()
    assert "cannot log in" in text and "api_token" in text
    assert "hunter2" not in text and "swordfish" not in text


# -- Commands ----------------------------------------------------------------------------------------------------------


def test_node_without_quorum_refuses_changes_except_cluster_properties(c: SteppedCluster, tmp_path: Path) -> None:
    """ClusterLabs/hawk#194."""
    c.start(APP)
    edit_cib(c, 'have-quorum="1"', 'have-quorum="0"')
    context = AdminContext(config_dir=tmp_path, is_pacemaker=True)
    assert get_refusal(c.plan(Action(verb="group-stop", group="app"))) == "pcmk-refused-isolated"
    refusal = preview_change(DisableResource(resource="web"), context).refusal
    assert refusal is not None and refusal.code == "pcmk-refused-isolated"
    preview = preview_change(SetSetting(key="no-quorum-policy", values=["ignore"]), context)
    assert "pcmk-change-isolated" in [item.code for items in preview.findings.values() for item in items]


@pytest.mark.slow
def test_cleanup_finds_a_fail_count_on_another_node(c: SteppedCluster) -> None:
    """ClusterLabs/crmsh#477."""
    c.start(APP, PREFERS_A)
    action = Action(verb="cleanup", group="app")
    assert not c.plan(action).changed
    c.run("crm_attribute --type status --node b --name fail-count-web#monitor_10000 --update INFINITY")
    assert c.plan(action).changed


@pytest.mark.slow
def test_unpin_removes_the_pin_of_a_member(c: SteppedCluster) -> None:
    c.start(APP, '<rsc_location id="cli-prefer-web" rsc="web" node="b" score="INFINITY"/>')
    assert [(item.group, item.node) for item in c.read_status().location_overrides] == [("app", "b")]
    assert c.execute(Action(verb="group-unpin", group="app")).ok and "cli-prefer" not in c.path.read_text()


@pytest.mark.slow
def test_move_with_another_duration_changes_the_expiry(c: SteppedCluster) -> None:
    c.start(APP, PREFERS_A)
    expiries = set()
    for duration_s in (600, 7200):
        assert c.execute(Action(verb="group-move", group="app", node="b", duration_s=duration_s)).ok
        expiries |= {item.expires for item in c.read_status().location_overrides}
    assert len(expiries) == 2


@pytest.mark.slow
def test_stop_and_start_leave_shared_sets_and_templates_alone(c: SteppedCluster) -> None:
    stopped = meta("t", "target-role", "Stopped")
    c.start(
        primitive("owner", more=meta("shared", "target-role", "Started"))
        + primitive("user", more='<meta_attributes id-ref="shared"/>')
        + f'<template id="base" class="ocf" provider="pacemaker" type="Dummy">{stopped}</template>'
        + '<primitive id="derived" template="base"/>'
    )
    for verb, group, running in (
        ("group-stop", "owner", {"user"}),
        ("group-start", "derived", {"user", "derived"}),
        ("group-stop", "user", {"derived"}),
        ("group-start", "owner", {"owner", "derived"}),
    ):
        assert c.execute(Action(verb=verb, group=group)).ok
        assert {item.name for item in c.read_status().groups if item.state == "started"} == running


@pytest.mark.slow
def test_group_on_a_node_in_maintenance_counts_as_unmanaged(c: SteppedCluster) -> None:
    """ClusterLabs/crmsh#859."""
    c.start(APP, PREFERS_A)
    c.run("crm_attribute --type nodes --node a --name maintenance --update true")
    assert get_refusal(c.plan(Action(verb="group-restart", group="app"))) == "pcmk-refused-unmanaged"
    assert list_codes(wait_for_change("app")) == ["pcmk-change-deferred"]
    assert "pcmk-result-stop-pending" in list_codes(c.execute(Action(verb="group-stop", group="app")))


@pytest.mark.slow
def test_change_that_an_unmanaged_member_blocks_fails(c: SteppedCluster) -> None:
    """ClusterLabs/pcs#572."""
    c.start(APP, PREFERS_A)
    c.run("crm_resource --resource web --meta --set-parameter is-managed --parameter-value false")
    c.add_constraint('<rsc_location id="not-a" rsc="app" node="a" score="-INFINITY"/>')
    result = wait_for_change("app", PlannedEffect(kind="blocked", subject="disk", node="a"))
    assert not result.ok and list_codes(result)[0] == "pcmk-result-blocked"


@pytest.mark.slow
def test_new_clone_gets_time_to_set_its_promotion_score(c: SteppedCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    c.start(DB.replace('"db"', '"late"'))  # only `db` has promotion scores
    monkeypatch.setattr(postconditions, "PROMOTION_SCORE_WAIT_S", 3600.0)
    assert not wait_for_change("dbs", timeout_s=3).done
    monkeypatch.setattr(postconditions, "PROMOTION_SCORE_WAIT_S", 0.0)
    result = wait_for_change("dbs")
    assert result.done and not result.ok
