"""Clones, roles, monitors and the result of every verb, with Pacemaker's real tools and scheduler on a CIB file."""

from __future__ import annotations

import asyncio
import io
import re
from pathlib import Path

import pytest

from hbcore.admin.dispatch import AdminContext, apply_change, preview_change
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.analysis.risks import list_risks
from hbcore.api.requests.resource import DisableResource, EnableResource
from hbcore.api.schema.actions import Action, ActionPlan
from hbcore.api.schema.base import ActorInfo
from hbcore.api.undo_id import UndoRecord, encode_record
from hbcore.cli.render import Colorizer
from hbcore.cli.status_text import format_status
from hbcore.messages import format_message
from hbcore.model.undo import MAX_SCORE, Setting, SettingKind, StateChange
from hbcore.pacemaker import planner, snapshot, undo
from hbcore.pacemaker.backend import PacemakerBackend
from hbcore.pacemaker.status import Observation
from hbtui.views import detail
from hbtui.views.forecast import Forecast
from hbtui.views.glyphs import UNICODE
from hbtui.views.overview import GroupTable
from hbtui.views.rows import ViewContext
from tests.support.pacemaker.file_cluster import (
    QUORUMTOOL_OUTPUT,
    SteppedCluster,
    get_refusal,
    list_codes,
    list_problems,
)
from tests.support.pacemaker.samples import APP, DB, DRBD_FENCE, PREFERS_A, WITH_PRIMARY, meta, primitive

pytestmark = [pytest.mark.needs("crm_mon", "crm_simulate"), pytest.mark.slow]


@pytest.fixture
def c(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SteppedCluster:
    return SteppedCluster(tmp_path, monkeypatch)


def list_effects(plan: ActionPlan) -> set[tuple[str, str, str | None, str | None]]:
    return {(item.kind, item.subject, item.node, item.to) for item in plan.effects[1:]}


# -- Status ------------------------------------------------------------------------------------------------------------


def test_clone_without_primary_is_critical_and_names_the_constraint(c: SteppedCluster) -> None:
    c.start(DB + APP, WITH_PRIMARY + DRBD_FENCE)
    clone = c.read_group("dbs")
    assert list_problems(c) == {"pcmk-failover-blocked": "warning"} and clone.primaries == ["a"]
    assert {item.node: item.promotion_score for item in clone.placements} == {"a": 10, "b": 5, "c": 5}
    c.run("crm_standby --node a --update on")
    c.transition()
    clone, app = c.read_status().groups
    assert list_problems(c)["pcmk-no-primary"] == "critical"
    assert clone.is_down and "drbd-fence" in clone.reasons[0].text
    assert [reason.code for reason in app.reasons] == ["pcmk-why-needs-primary"]


def test_standby_or_ban_that_keeps_a_group_down_is_lifted_first(c: SteppedCluster) -> None:
    c.start(APP, "".join(f'<rsc_location id="not-{n}" rsc="app" node="{n}" score="-INFINITY"/>' for n in "ab"))
    c.run("crm_standby --node a --update on")  # lifting this one would not help
    c.run("crm_standby --node c --update on")
    c.run("crm_resource --resource app --ban --node c")
    c.transition()
    for expected in (Action(verb="group-unpin", group="app"), Action(verb="online", node="c")):
        assert list_incidents(c.read_status())[0].action.action == expected
        c.execute(expected)
    assert c.read_group("app").node == "c"


def test_missing_instances_are_listed_with_their_reasons(c: SteppedCluster) -> None:
    c.start(DB, DRBD_FENCE.replace(' role="Master"', ""))
    clone = c.read_group("dbs")
    assert (clone.state, clone.started_instances, clone.instances) == ("started", 1, 3)
    stopped = {item.name: item.reasons[0].text for item in clone.resources if item.state == "stopped"}
    assert list(stopped) == ["db@b", "db@c"] and all("drbd-fence" in text for text in stopped.values())
    assert list_problems(c) == {"pcmk-instances": "warning"}
    status = c.read_status()
    view = ViewContext(UNICODE)
    page = detail.render_detail(status, [], "group:dbs", view)
    for text in (str(page), str(format_status(status, Colorizer(io.StringIO()), 0.0, wide=True))):
        assert "1 of 3" in text and "promotion score 10" in text
    assert "1 of 3" in str(GroupTable().build(status, view, {"dbs": clone.resources}, ["dbs"]))
    c.run("crm_resource --resource dbs --meta --set-parameter clone-max --parameter-value 1")
    assert list_problems(c) == {}


def test_node_attributes_are_shown_without_secrets(c: SteppedCluster) -> None:
    c.start(APP)
    c.run("crm_attribute --type nodes --node a --name db-password --update hunter2")
    assert c.read_status().nodes[0].attributes == {"db-password": "****", "master-db": "10"}


def test_watchdog_fencing_needs_no_device(c: SteppedCluster) -> None:
    c.start(APP)
    c.run("crm_attribute --name stonith-enabled --update true")
    assert "pcmk-why-no-device" in list_problems(c)
    c.run("crm_attribute --name have-watchdog --update true")
    assert list_problems(c) == {} and c.read_status().protection.level == "none"
    c.run("crm_attribute --name stonith-watchdog-timeout --update 10s")
    assert c.read_status().protection.level == "full"


# -- Moves and promotions ----------------------------------------------------------------------------------------------


def test_promotion_is_previewed_as_a_move_and_does_not_fail_back(c: SteppedCluster) -> None:
    c.start(DB + APP, WITH_PRIMARY)
    action = Action(verb="group-promote", group="dbs", node="b")
    assert list_effects(c.plan(action)) == {("move", "dbs", "a", "b"), ("move", "app", "a", "b")}
    c.run("crm_attribute --type status --node b --name master-db --update 10")
    result = c.execute(action)
    assert (result.ok, list_codes(result), c.read_group("dbs").primaries) == (True, [], ["b"])
    assert "INFINITY" not in c.run("cibadmin --query --xpath //rsc_location")


def test_promotion_that_would_not_happen_now_is_refused(c: SteppedCluster) -> None:
    c.start(DB, DRBD_FENCE)
    plan = c.plan(Action(verb="group-promote", group="dbs", node="b"))
    assert plan.refusal is not None and "drbd-fence" in plan.refusal.text
    c.run("cibadmin --delete --xpath //rsc_location")
    c.run("crm_attribute --type status --node b --name master-db --delete")
    assert get_refusal(c.plan(Action(verb="group-promote", group="dbs", node="b"))) == "pcmk-would-not-promote"
    assert get_refusal(c.plan(Action(verb="group-move", group="dbs", node="c"))) == "pcmk-move-replica"


def test_promotion_with_an_old_schema_works_or_asks_for_an_upgrade(c: SteppedCluster) -> None:
    """The crm_resource of Pacemaker 2.1.5 writes the role Promoted, which that schema lacks."""
    c.start(DB)
    text = re.sub('validate-with="[^"]*"', 'validate-with="pacemaker-3.0"', c.path.read_text())
    c.path.write_text(text.replace('role="Promoted"', 'role="Master"'))  # Pacemaker 3's crm_simulate has upgraded it
    action = Action(verb="group-promote", group="dbs", node="b")
    if c.run("crm_mon --version").startswith("Pacemaker 2."):
        assert get_refusal(c.plan(action)) == "pcmk-old-schema"
    else:
        assert c.execute(action).ok and c.read_group("dbs").primaries == ["b"]


@pytest.mark.parametrize("duration_s", [0, 3600])
def test_moved_group_stays_where_it_is_after_a_failover(c: SteppedCluster, duration_s: int) -> None:
    c.start(APP, PREFERS_A)
    action = Action(verb="group-move", group="app", node="b", duration_s=duration_s)
    assert c.execute(action).ok and not c.plan(action).changed
    for value in ("on", "off"):
        c.run(f"crm_standby --node b --update {value}")
        c.transition()
    status = c.read_status()
    assert status.groups[0].node == "a"
    assert [(item.node, item.expires is not None) for item in status.location_overrides] == [("b", duration_s > 0)]


def test_pin_stays_mandatory_if_the_group_would_leave_again(c: SteppedCluster) -> None:
    c.start(APP, '<rsc_location id="home" rsc="disk" node="a" score="5000"/>')
    result = c.execute(Action(verb="group-move", group="app", node="b"))
    c.transition()
    assert (result.ok, list_codes(result), c.read_group("app").node) == (True, ["pcmk-pin-mandatory"], "b")


def test_move_to_the_current_node_pins_and_to_a_standby_node_is_refused(c: SteppedCluster) -> None:
    c.start(APP, PREFERS_A)
    assert c.execute(Action(verb="group-move", group="app", node="a")).ok
    assert [(item.kind, item.node) for item in c.read_status().location_overrides] == [("pin", "a")]
    c.run("crm_standby --node b --update on")
    assert get_refusal(c.plan(Action(verb="group-move", group="app", node="b"))) == "pcmk-would-not-move"


def test_failed_move_removes_its_pin(c: SteppedCluster) -> None:
    c.start(APP, PREFERS_A)
    result = c.execute(Action(verb="group-move", group="app", node="b"), interference="crm_standby -N b -v on")
    assert not result.ok and c.read_status().location_overrides == []


# -- Postconditions ----------------------------------------------------------------------------------------------------

SET_META = "crm_resource --resource app --meta --set-parameter {} --parameter-value {}"
UNMANAGE = SET_META.format("is-managed", "false")
# For each action: a command that prepares the cluster, and one that defeats the action after it has been accepted.
CASES = {
    "standby": (Action(verb="standby", node="a"), "", UNMANAGE),
    "online": (Action(verb="online", node="b"), "crm_attribute -t status -N b -n standby -v on",
               "crm_standby -N b -v on"),
    "ban": (Action(verb="group-ban", group="app", node="a"), "", UNMANAGE),
    "unpin": (Action(verb="group-unpin", group="app"), "crm_resource -r app --ban -N c",
              "crm_resource -r app --ban -N b"),
    "stop": (Action(verb="group-stop", group="app"), "", UNMANAGE),
    "start": (Action(verb="group-start", group="app"), SET_META.format("target-role", "Stopped"),
              "crm_resource -r web --meta -p target-role -v Stopped"),
    "group-on": (Action(verb="maintenance-on", group="app"), "", SET_META.format("maintenance", "false")),
    "group-off": (Action(verb="maintenance-off", group="app"), SET_META.format("maintenance", "true"),
                  "crm_attribute -n maintenance-mode -v true"),
    "maintenance-on": (Action(verb="maintenance-on"), "", "crm_attribute -n maintenance-mode -D"),
    "maintenance-off": (Action(verb="maintenance-off", node="a"), "crm_attribute -t nodes -N a -n maintenance -v true",
                        "crm_attribute -t status -N a -n maintenance -v true"),
}  # fmt: skip


@pytest.mark.parametrize(("action", "preparation", "interference"), CASES.values(), ids=CASES)
def test_action_succeeds_only_if_it_has_its_effect(
    c: SteppedCluster, action: Action, preparation: str, interference: str
) -> None:
    c.start(APP, PREFERS_A)
    if preparation:
        c.run(preparation)
        c.transition()
    prepared = c.path.read_text()
    assert not c.execute(action, interference=interference).ok
    c.path.write_text(prepared)
    result = c.execute(action)
    assert result.ok, result


def test_fencing_and_restart_fail_if_their_tools_succeed_without_effect(c: SteppedCluster) -> None:
    c.start(APP, PREFERS_A)
    assert list_codes(c.execute(Action(verb="fence", node="b"))) == ["pcmk-not-fenced"]
    assert c.execute(Action(verb="fence", node="b"), interference=f"crm_simulate -x {c.path} -d b -O {c.path}").ok
    c.replace_tool("crm_resource", "")
    assert list_codes(c.execute(Action(verb="group-restart", group="app"))) == ["pcmk-result-not-restarted"]


def test_cleanup_fails_if_the_failure_remains(c: SteppedCluster) -> None:
    c.start(APP, PREFERS_A)
    c.transition("--op-inject web_monitor_10000@a=7")
    c.replace_tool("crm_resource", "")
    assert not c.plan(Action(verb="cleanup", group="app", resource="disk")).changed
    assert list_codes(c.execute(Action(verb="cleanup", group="app"))) == ["pcmk-result-failures"]


def test_standby_fails_without_a_new_primary_but_not_for_a_group_that_was_down(c: SteppedCluster) -> None:
    c.start(DB + APP, DRBD_FENCE + '<rsc_ticket id="t" rsc="app" ticket="berlin"/>')
    assert c.execute(Action(verb="standby", node="c")).ok
    assert list_codes(c.execute(Action(verb="standby", node="a"))) == ["pcmk-result"]


def test_end_of_maintenance_keeps_unmanaged_members_and_disabled_monitors(c: SteppedCluster) -> None:
    c.start(APP.replace('id="web-monitor"', 'id="web-monitor" enabled="false"'))
    assert list_problems(c) == {"pcmk-monitor-disabled": "warning"}  # ClusterLabs/pcs#604
    c.run("crm_resource --resource web --meta --set-parameter is-managed --parameter-value false")
    c.run(SET_META.format("maintenance", "true"))
    end = Action(verb="maintenance-off", group="app")
    (warning,) = c.plan(end).warnings
    assert warning.code == "pcmk-left-unmanaged"
    assert c.execute(end).ok and not c.find("nvpair[@name='maintenance']")
    assert c.find("nvpair[@name='is-managed'][@value='false']") and c.find("op[@enabled='false']")
    assert c.plan(end).unchanged == warning


def test_start_overrides_duplicate_and_default_target_roles(c: SteppedCluster) -> None:
    """ClusterLabs/crmsh#720."""
    c.start(primitive("d", more=meta("m1", "target-role", "Stopped") + meta("m2", "target-role", "Stopped")))
    c.path.write_text(c.path.read_text().replace('"resource-stickiness" value="100"', '"target-role" value="Stopped"'))
    action = Action(verb="group-start", group="d")
    assert c.execute(action).ok and c.read_group("d").state == "started" and not c.plan(action).changed


def test_background_command_ignores_a_shadow_cib(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CIB_shadow", "test")
    assert planner.spawn_command(planner.CrmCommand(live_argv=["sh", "-c", 'test -z "$CIB_shadow"'])).wait() == 0


# -- Single members ----------------------------------------------------------------------------------------------------


def test_restart_of_one_member_or_instance_previews_only_that(c: SteppedCluster) -> None:
    c.start(DB + APP, PREFERS_A)
    assert list_effects(c.plan(Action(verb="group-restart", group="app", resource="web"))) == {
        ("move", "web", "a", "a")
    }
    plan = c.plan(Action(verb="group-restart", group="dbs", resource="db@c"))
    assert list_effects(plan) == {("move", "dbs", "c", "c")}


def test_status_marks_the_instance_on_an_unfenced_lost_node(c: SteppedCluster) -> None:
    c.start(DB)
    c.run("crm_attribute --name stonith-enabled --update true")
    c.run(f"crm_simulate --xml-file {c.path} --node-fail c --save-output {c.path}")
    assert "a,b,c(unknown)" in str(format_status(c.read_status(), Colorizer(io.StringIO()), 0.0))


def test_restart_is_refused_while_an_instance_is_on_an_unfenced_lost_node(c: SteppedCluster) -> None:
    c.start(DB)
    c.run("crm_attribute --name stonith-enabled --update true")
    c.run("crm_attribute --name have-watchdog --update true")  # without any means of fencing, nothing would start
    c.run(f"crm_simulate --xml-file {c.path} --node-fail c --save-output {c.path}")
    assert get_refusal(c.plan(Action(verb="group-restart", group="dbs"))) == "pcmk-result-unclean"
    assert not get_refusal(c.plan(Action(verb="group-restart", group="dbs", resource="db@b")))


def test_one_member_is_disabled_and_enabled(c: SteppedCluster, tmp_path: Path) -> None:
    def change(request: DisableResource | EnableResource) -> list[tuple[str, str]]:
        context = AdminContext(config_dir=tmp_path, is_pacemaker=True, wait=False)
        preview = preview_change(request, context)
        assert apply_change(request, context, preview.base, lambda message: None).changed
        c.transition()
        return [(effect.kind, effect.subject) for effect in preview.effects]

    c.start(APP, PREFERS_A)
    assert change(DisableResource(resource="web")) == [("stop", "web")]
    group = c.read_group("app")
    assert (group.state, [item.disabled for item in group.resources]) == ("started", [False, True])
    assert list_problems(c) == {"health-resource-disabled": "warning"}
    assert change(EnableResource(resource="web")) == [("start", "web")] and list_problems(c) == {}


# -- Quorum ------------------------------------------------------------------------------------------------------------


def test_node_loss_in_a_two_node_cluster_fails_over(c: SteppedCluster) -> None:
    c.start(APP, PREFERS_A, nodes="ab")
    c.replace_tool("corosync-quorumtool", f"sed -e '/^Quorum:/s/2/1/' -e '/votes:/s/3/2/' {QUORUMTOOL_OUTPUT}")
    plan = c.plan(Action(verb="if-off", node="a"))
    assert [warning.code for warning in plan.warnings] == ["pcmk-quorum-kept"]
    assert [(effect.kind, effect.node) for effect in plan.effects] == [("start", "b")]


# -- The forecast of a node's failure ----------------------------------------------------------------------------------

FENCE_DEVICE = '<primitive id="power" class="stonith" type="fence_dummy"/>'
ENABLE_FENCING = "crm_attribute --name stonith-enabled --update true"


def forecast_app(c: SteppedCluster) -> list[str]:
    """Return the kinds of the effects that the dashboard shows while the group "app" on node a is selected."""
    forecast = Forecast("a", "app", c.plan(Action(verb="if-off", node="a")))
    return [effect.kind for effect in forecast.list_effects(c.read_status())]


@pytest.mark.parametrize("role", ["Started", "Stopped"])
def test_group_waits_if_its_node_cannot_be_fenced(c: SteppedCluster, role: str) -> None:
    c.start(APP + FENCE_DEVICE, PREFERS_A)
    c.run(ENABLE_FENCING)
    assert forecast_app(c) == ["move"]
    c.run(f"crm_resource --resource power --meta --set-parameter target-role --parameter-value {role}")
    c.transition()
    c.replace_tool("stonith_admin", "")
    assert forecast_app(c) == ["blocked"]


@pytest.mark.parametrize(
    "command",
    [
        "crm_attribute --name maintenance-mode --update true",
        "crm_attribute --node a --name maintenance --update true",
        "crm_resource --resource app --meta --set-parameter is-managed --parameter-value false",
    ],
)
def test_unmanaged_group_stops_with_its_node(c: SteppedCluster, command: str) -> None:
    c.start(APP + FENCE_DEVICE, PREFERS_A)
    c.run(ENABLE_FENCING)
    c.run(command)
    assert forecast_app(c) == ["stop"]


def test_unmanaged_clone_loses_its_primary_with_its_node(c: SteppedCluster) -> None:
    c.start(DB)
    c.run("crm_attribute --name maintenance-mode --update true")
    for node, kinds in (("a", ["stop"]), ("b", [])):
        forecast = Forecast(node, plan=c.plan(Action(verb="if-off", node=node)))
        assert [effect.kind for effect in forecast.list_effects(c.read_status())] == kinds


def test_group_with_a_disabled_member_fails_over_under_its_own_name(c: SteppedCluster) -> None:
    c.start(APP, PREFERS_A)
    c.run("crm_resource --resource web --meta --set-parameter target-role --parameter-value Stopped")
    c.transition()
    assert forecast_app(c) == ["start"]


def test_disabled_fencing_endangers_the_data_of_every_group_but_the_fence_devices(c: SteppedCluster) -> None:
    c.start(APP + FENCE_DEVICE, PREFERS_A)
    (risk,) = list_risks(c.read_status())
    assert (risk.name, risk.endangers) == ("fencing-disabled", format_message("risk-stake-data", groups="app"))


# -- Undo --------------------------------------------------------------------------------------------------------------


def test_commands_are_undone_in_reverse_order(c: SteppedCluster) -> None:
    def read_state() -> object:
        return undo.read_settings(Observation.from_snapshot(asyncio.run(snapshot.capture()))), len(
            c.find("rsc_location")
        )

    c.start(DB + primitive("web"))
    home = c.locate("web")[0]
    other, third = sorted(set("abc") - {home})
    history = []
    for action in (
        Action(verb="standby", node=home),
        Action(verb="online", node=home),
        Action(verb="group-move", group="web", node=home, duration_s=3600),
        Action(verb="group-unpin", group="web"),
        Action(verb="group-ban", group="web", node=home),
        Action(verb="group-promote", group="dbs", node=other if c.locate("db", "Promoted") != [other] else third),
        Action(verb="group-stop", group="web"),
        Action(verb="maintenance-on"),
    ):
        state = read_state()
        assert c.execute(action).ok, action
        history.append((state, Action(verb="undo", undo_id=c.undo_id)))
    assert get_refusal(c.plan(history[2][1])) == "undo-changed"
    for state, action in reversed(history):
        result = c.execute(action)
        c.transition()
        assert result.ok and read_state() == state, result
        assert c.plan(action).unchanged is not None
    assert not c.plan(Action(verb="group-restart", group="web")).undo_id


def test_move_replaces_the_constraint_of_an_undo_that_nobody_waited_for(c: SteppedCluster) -> None:
    async def submit(action: Action) -> None:
        assert (await (await PacemakerBackend.create()).execute_action(action, ActorInfo())).accepted

    c.start(primitive("web"))
    move = Action(verb="group-move", group="web", node=min(set("abc") - {*c.locate("web")}))
    assert c.execute(move).ok
    asyncio.run(submit(Action(verb="undo", undo_id=c.undo_id)))
    c.transition()
    assert c.execute(move).ok and c.locate("web") == [move.node]


def test_forged_ban_cannot_force_a_promotion(c: SteppedCluster) -> None:
    c.start(DB)
    node = c.locate("db", "Unpromoted")[0]
    ban = StateChange(SettingKind.BAN, f"dbs@{node}", Setting(node, score=MAX_SCORE, promoted=True))
    assert get_refusal(c.plan(Action(verb="undo", undo_id=encode_record(UndoRecord((ban,)))))) == "undo-invalid"


def test_wait_that_is_shorter_than_one_poll_reports_a_finished_action(c: SteppedCluster) -> None:
    """The TUI waits in short steps, and the scheduler takes seconds on a large or busy cluster."""

    async def run() -> bool:
        server = await PacemakerBackend.create()
        response = await server.execute_action(Action(verb="standby", node="b"), ActorInfo())
        return any([(await server.wait_settled(response.command_id, 0.005)).done for _ in range(2)])

    c.start("", nodes="ab")
    assert asyncio.run(run())
