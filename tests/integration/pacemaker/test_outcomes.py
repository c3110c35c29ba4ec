"""A command's result says what Pacemaker did, and an incident's next step says what to do about it."""

from __future__ import annotations

import asyncio
import shlex
import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.actions import Action, SettleResult
from hbcore.api.schema.base import ActorInfo
from hbcore.pacemaker.backend import PacemakerBackend
from tests.support.cluster.queries import until
from tests.support.pacemaker.file_cluster import FileCluster, SteppedCluster, get_refusal, list_codes
from tests.support.pacemaker.samples import APP, PREFERS_A, meta, primitive

pytestmark = pytest.mark.needs("crm_mon", "crm_simulate")
ENABLE_FENCING = "crm_attribute --name stonith-enabled --update true"
UNMANAGE = "crm_resource --resource web --meta --set-parameter is-managed --parameter-value false"
MOVE = Action(verb="group-move", group="app", node="b")


@pytest.fixture
def c(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SteppedCluster:
    cluster = SteppedCluster(tmp_path, monkeypatch)
    cluster.start(APP, PREFERS_A, nodes="ab")
    # Unlike the controller, crm_simulate counts a failed start as one failure.
    cluster.run("crm_resource --resource web --meta --set-parameter migration-threshold --parameter-value 1")
    return cluster


def fail_start(c: SteppedCluster, node: str) -> str:
    """Return the command that executes the next transition, in which `web` fails to start on the node."""
    return f"crm_simulate --xml-file {c.path} --simulate --op-fail web_start_0@{node}=1 --save-output {c.path}"


def get_text(result: SettleResult) -> str:
    return "\n".join(message.text for message in result.messages)


def get_next_step(c: SteppedCluster) -> str:
    return list_incidents(c.read_status())[0].action.text.text


def test_failed_move_names_the_operation_and_its_node(c: SteppedCluster) -> None:
    result = c.execute(MOVE, interference=fail_start(c, "b"))
    assert (result.ok, c.locate("web")) == (False, ["a"])
    assert list_codes(result) == ["pcmk-result-running", "pcmk-result-failed", "pcmk-pin-removed"]
    assert "web: start failed on b" in get_text(result)
    assert list_codes(c.execute(Action(verb="group-stop", group="app"))) == []  # that failure is no longer news


@pytest.mark.slow
def test_move_to_a_node_that_has_become_ineligible_says_why(c: SteppedCluster) -> None:
    result = c.execute(MOVE, interference="crm_attribute --type nodes --node b --name standby --update on")
    assert not result.ok and "b is in standby" in get_text(result)


@pytest.mark.slow
def test_success_mentions_a_start_that_has_failed_on_the_way(c: SteppedCluster) -> None:
    c.execute(Action(verb="group-stop", group="app"))
    result = c.execute(Action(verb="group-start", group="app"), interference=fail_start(c, "a"))
    assert (result.ok, list_codes(result), c.locate("web")) == (True, ["pcmk-result-failed"], ["b"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("obstacle", "remedy"),
    [
        (UNMANAGE, "pcs resource manage app"),
        (ENABLE_FENCING, "hbctl group add stonith:"),
        ("crm_attribute --type nodes --node a --name maintenance --update true", "hbctl maintenance off --node a"),
        ("crm_attribute --name maintenance-mode --update true", "`hbctl maintenance off`"),
    ],
)
def test_standby_that_leaves_a_group_running_names_the_remedy(c: SteppedCluster, obstacle: str, remedy: str) -> None:
    c.run(obstacle)
    result = c.execute(Action(verb="standby", node="a"))
    assert not result.ok and remedy in result.messages[-1].text and ".." not in get_text(result)


@pytest.mark.slow
def test_new_group_that_no_fence_device_lets_start_is_a_failure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = FileCluster(tmp_path, monkeypatch)
    cluster.run(ENABLE_FENCING)
    cluster.context = replace(cluster.context, wait=True)
    assert cluster.hbctl("group add ocf:pacemaker:Dummy --name web") == 1
    assert cluster.find("*[@id='web']") and "hbctl group add stonith:" in capsys.readouterr().err


def test_restart_is_refused_while_pacemaker_starts_nothing(c: SteppedCluster) -> None:
    c.run(ENABLE_FENCING)
    assert get_refusal(c.plan(Action(verb="group-restart", group="app"))) == "pcmk-why-no-device"


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::ResourceWarning")  # crm_resource outlasts the backend
def test_restart_ends_with_its_failed_start_although_crm_resource_still_waits(c: SteppedCluster) -> None:
    stop_all = f"CIB_file={c.path} {shutil.which('crm_attribute')} --name stop-all-resources --update"
    transition = shlex.join(["crm_simulate", "--xml-file", str(c.path), "--simulate", "--save-output", str(c.path)])
    steps = f"{stop_all} true; {transition}; {stop_all} false; {fail_start(c, 'a')}; {fail_start(c, 'b')}; {transition}"
    done = c.path.with_name("done")
    c.replace_tool("crm_resource", f"{steps}; touch {done}; while [ -e {done} ]; do sleep 0.1; done")

    async def restart() -> SettleResult:
        backend = await PacemakerBackend.create()
        response = await backend.execute_action(Action(verb="group-restart", group="app"), ActorInfo())
        await asyncio.to_thread(until, done.exists, 60)
        return await backend.wait_settled(response.command_id, 60)

    try:
        result = asyncio.run(restart())
    finally:
        done.unlink(missing_ok=True)
    assert (result.done, result.ok) == (True, False) and "web: start failed on a" in get_text(result)


@pytest.mark.parametrize(
    ("cause", "step"),
    [
        ("crm_resource --resource web --ban --node b", "hbctl group unpin app"),
        (UNMANAGE, "pcs resource manage app"),
        ("crm_resource -r app --meta --set-parameter maintenance -v true", "hbctl maintenance off --group app"),
        (
            f"cibadmin --create --scope rsc_defaults --xml-text '{meta('all', 'is-managed', 'false')}'",
            "hbctl config show",
        ),
        ("crm_attribute --name stop-all-resources --update true", "hbctl config set stop-all-resources false"),
    ],
)
def test_next_step_names_the_command_that_ends_the_incident(c: SteppedCluster, cause: str, step: str) -> None:
    c.run(cause)
    assert step in get_next_step(c)


def test_failed_group_must_be_managed_before_a_cleanup_can_start_it(c: SteppedCluster) -> None:
    c.run(UNMANAGE)
    c.transition("--op-inject web_monitor_10000@a=7")
    assert "pcs resource manage app" in get_next_step(c)


def test_next_step_ends_the_maintenance_of_the_node_not_that_of_the_cluster(c: SteppedCluster) -> None:
    c.run("crm_attribute --type nodes --node b --name maintenance --update true")
    (incident,) = list_incidents(c.read_status())
    assert incident.action.action == Action(verb="maintenance-off", node="b")


def test_bundle_whose_address_fails_blames_neither_its_other_parts_nor_its_guest_node(c: SteppedCluster) -> None:
    network = '<network ip-range-start="192.0.2.1" control-port="3121"/>'
    c.write("a", "", f'<bundle id="box"><podman image="web"/>{network}{primitive("web")}</bundle>', "")
    c.transition("--op-fail box-ip-192.0.2.1_start_0@a=6")
    c.transition()
    reasons = [item.reasons[0].text for item in c.read_group("box").resources[1:]]
    assert reasons == ["Starts after box-ip-192.0.2.1, which is not running."] * 3
    assert list_incidents(c.read_status())[-1].action.text.text.startswith("Start box-podman-0.")
