"""Which plans need consent, with Pacemaker's real tools and scheduler on a CIB file."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.dispatch import AdminContext, preview_change
from hbcore.api.requests.config import SetSetting
from hbcore.api.schema.actions import Action
from tests.support.pacemaker.file_cluster import QUORUMTOOL_OUTPUT, SteppedCluster
from tests.support.pacemaker.samples import APP, PREFERS_A

pytestmark = [pytest.mark.needs("crm_mon", "crm_simulate"), pytest.mark.slow]

DEVICE = '<primitive id="power" class="stonith" type="fence_dummy"/>'


@pytest.fixture
def c(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SteppedCluster:
    return SteppedCluster(tmp_path, monkeypatch)


def start_with_fencing(c: SteppedCluster) -> None:
    c.start(APP + DEVICE, PREFERS_A)
    c.run("crm_attribute --name stonith-enabled --update true")


def lose_node(c: SteppedCluster, node: str) -> None:
    c.run(f"crm_simulate --xml-file {c.path} --node-fail {node} --save-output {c.path}")


@pytest.mark.parametrize(("operation", "needs_consent"), [("web_stop_0", True), ("web_monitor_10000", False)])
def test_cleanup_needs_consent_only_after_a_failed_stop(c: SteppedCluster, operation: str, needs_consent: bool) -> None:
    c.start(APP, PREFERS_A)
    c.run(f"crm_simulate --xml-file {c.path} --op-inject {operation}@a=1 --save-output {c.path}")
    plan = c.plan(Action(verb="cleanup", group="app"))
    assert (plan.changed, plan.needs_consent) == (True, needs_consent)


def test_end_of_maintenance_needs_consent_if_it_gets_a_node_fenced(c: SteppedCluster) -> None:
    start_with_fencing(c)
    c.run("crm_attribute --name maintenance-mode --update true")
    assert not c.plan(Action(verb="maintenance-off")).needs_consent
    lose_node(c, "c")
    assert c.plan(Action(verb="maintenance-off")).needs_consent


def test_fencing_that_is_due_anyway_does_not_make_a_stop_dangerous(c: SteppedCluster) -> None:
    start_with_fencing(c)
    lose_node(c, "c")
    for action in (Action(verb="group-stop", group="app"), Action(verb="standby", node="a")):
        plan = c.plan(action)
        assert plan.changed and not plan.needs_consent, plan
    assert c.plan(Action(verb="fence", node="c", confirm_off=True)).needs_consent


def test_disabling_fencing_needs_consent_while_a_node_waits_for_it(c: SteppedCluster, tmp_path: Path) -> None:
    start_with_fencing(c)
    request, context = (
        SetSetting(key="stonith-enabled", values=["false"]),
        AdminContext(config_dir=tmp_path, is_pacemaker=True),
    )
    preview = preview_change(request, context)
    assert preview.changed and preview.hazard is None, preview
    lose_node(c, "a")
    hazard = preview_change(request, context).hazard
    assert hazard is not None and (hazard.message.code, hazard.name) == ("hazard-unfenced-start", "a")


def test_confirmation_is_outdated_if_the_node_has_rejoined_and_is_lost_again(c: SteppedCluster) -> None:
    start_with_fencing(c)
    lose_node(c, "c")
    action = Action(verb="fence", node="c", confirm_off=True)
    confirmed = c.plan(action)
    assert confirmed.changed and c.plan(action).digest == confirmed.digest
    c.replace_tool("corosync-quorumtool", f"sed 's/1[.]d/1.15/' {QUORUMTOOL_OUTPUT}")
    assert c.plan(action).digest != confirmed.digest


def test_consent_outlasts_the_retry_of_a_failed_start(c: SteppedCluster) -> None:
    c.write("abc", "pacemaker-3.9", APP, PREFERS_A)
    c.run("crm_attribute --name start-failure-is-fatal --update false")
    c.transition("--op-fail web_start_0@a=1")
    action = Action(verb="group-move", group="app", node="c")
    before_stop = c.plan(action)
    c.run(f"crm_simulate --xml-file {c.path} --op-inject web_stop_0@a=0 --save-output {c.path}")
    after_stop = c.plan(action)
    assert before_stop.changed and before_stop.effects != after_stop.effects
    assert before_stop.digest == after_stop.digest
