"""Everyday tasks of pcs, done by keys at 80x24 on one real Pacemaker cluster and judged by Pacemaker's tools.

Each docstring names the pcs command. Every test begins with the group `app` and the primary of `data` on node1. The TUI
reports success only once a change has taken effect, so results are checked without waiting.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from tests.support.cluster.pacemaker import (
    NODES,
    REQUIREMENTS,
    START_TIMEOUT_S,
    WEBHOOK_LOG,
    WEBHOOK_URL,
    SampleCluster,
    run_sample_cluster,
    start_webhook,
)
from tests.support.cluster.queries import until
from tests.support.tui import group_form
from tests.support.tui.tmux import NARROW, Tmux, has_dialog

pytestmark = [*REQUIREMENTS, pytest.mark.slow, pytest.mark.needs("tmux", "timeout"), pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def c() -> Iterator[SampleCluster]:
    with run_sample_cluster() as cluster:
        yield cluster


@pytest.fixture
def tmux(c: SampleCluster) -> Iterator[Tmux]:
    c.reset()
    with Tmux([c.lab.socket("node1")], NARROW, max_runtime_s=600) as session:
        session.shows("HEALTHY", "s Standby")
        yield session


def apply(tmux: Tmux, *texts: str) -> None:
    """Wait until the preview has these texts, and apply it."""
    tmux.until(lambda screen: all(text in re.sub(r"[\s│]+", " ", screen) for text in (*texts, "$ hbctl")))
    tmux.confirm()
    tmux.until(lambda screen: not has_dialog(screen))


def act(tmux: Tmux, row: str, key: str, *texts: str) -> None:
    tmux.select(row)
    tmux.press_until(key, has_dialog)
    apply(tmux, *texts)


def place(tmux: Tmux, row: str, key: str, node: str, *texts: str) -> None:
    """Move, ban or promote a group."""
    tmux.select(row)
    tmux.press_until(key, has_dialog)
    tmux.shows("$ hbctl")
    tmux.press_until("n", lambda screen: f"(•) {node}" in screen)
    apply(tmux, f"{row} {node}", *texts)


def submit(tmux: Tmux, values: dict[str, str], *texts: str) -> None:
    """Fill in the open form, and apply its review."""
    tmux.fill(values)
    tmux.press("C-r")
    apply(tmux, *texts)


def open_form(tmux: Tmux, key: str, row: str = "") -> None:
    if row:
        tmux.select(row)
    tmux.press_until(key, has_dialog)


def open_wizard(tmux: Tmux, row: str) -> None:
    """Press `e` only once, because a repeat would be typed into the wizard."""
    tmux.select("node1")  # a cursor that moves proves that keys are no longer dropped
    tmux.select(row)
    tmux.press("e")
    tmux.shows("^R Review")


def turn_page(tmux: Tmux) -> None:
    marker = re.compile(r"> ?\d|> Starts after")
    before = marker.findall(tmux.screen())
    tmux.press("PageDown")
    tmux.until(lambda screen: marker.findall(screen) not in ([], before))


def open_policy(tmux: Tmux, group: str) -> None:
    open_wizard(tmux, group)
    while "Starts after" not in tmux.screen():
        turn_page(tmux)


def expand(tmux: Tmux, group: str) -> None:
    tmux.select(group)
    tmux.press_until("Right", lambda screen: f"▾ {group}" in screen)


def test_01_status_shows_roles_scores_attributes_and_missing_instances(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs status --full`."""
    c.run("crm_attribute --node node2 --name db-replication --update streaming --lifetime reboot")
    tmux.shows("primary node1")
    tmux.select("node2")
    tmux.press("Enter")
    until(lambda: c.read_mon("node_attributes/node/attribute[@name='db-replication']"))
    attributes = c.read_mon("node_attributes/node[@name='node2']/attribute")
    tmux.shows(*(f"{item.get('name')}  {item.get('value')}" for item in attributes))
    tmux.press_until("Escape", lambda screen: "Details of" not in screen)

    c.run("crm_resource --resource data --ban --node node3")
    c.settle()
    assert c.locate("db") == ["node1", "node2"]
    tmux.shows("2 of 3")
    tmux.select("data")
    tmux.press("Enter")
    for node, role in (("node1", "promoted"), ("node2", "unpromoted")):
        (score,) = c.read_mon(f"node_attributes/node[@name='{node}']/attribute[@name='master-db']")
        pattern = re.compile(rf"db@{node} +started\s+{role}, promotion score {score.get('value')}\b")
        tmux.until(lambda screen: bool(pattern.search(screen)))  # noqa: B023
    tmux.shows("cli-ban-data-on-node3")
    assert "HEALTHY" not in tmux.screen()


def test_02_node_is_put_in_standby_and_back_online(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs node standby` and `unstandby`."""
    act(tmux, "node1", "s", "move app node1 →", "move data node1 →")
    assert c.read_mon("nodes/node[@name='node1'][@standby='true'][@resources_running='0']")
    assert c.locate("web") and c.locate("db", "Promoted")
    tmux.shows("s Online")
    act(tmux, "node1", "s", "start data node1")
    assert not c.read_mon("nodes/node[@standby='true']") and c.locate("db") == list(NODES)


def test_03_group_is_moved_banned_and_cleared(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource move`, `ban` and `clear`."""
    place(tmux, "app", "m", "node3", "node1 → node3")
    assert c.locate("disk") == c.locate("web") == ["node3"]
    place(tmux, "app", "B", "node3", "node3 →")
    assert c.locate("web") in (["node1"], ["node2"]) and c.read_mon("bans/ban[@resource='app'][@node='node3']")
    tmux.shows("banned")
    act(tmux, "app", "H")
    assert not c.read_cib("rsc_location")


def test_04_group_and_one_member_are_disabled_enabled_and_restarted(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource disable`, `enable` and `restart`."""
    disk = c.read_last_call("disk")
    expand(tmux, "app")
    act(tmux, "web", "d", "stop web node1")
    assert not c.locate("web") and c.read_mon("resources//resource[@id='web'][@target_role='Stopped']")
    tmux.shows("d Enable")
    act(tmux, "web", "d", "start web node1")
    assert c.locate("web") == ["node1"]
    web = c.read_last_call("web")
    act(tmux, "web", "R", "restart web node1")
    assert c.read_last_call("web") > web and c.locate("web") == ["node1"] and c.read_last_call("disk") == disk

    open_form(tmux, "X", "app")
    tmux.type_name("app")
    apply(tmux, "stop app node1")
    assert not c.locate("disk") and not c.locate("web")
    act(tmux, "app", "S", "start app")
    assert c.locate("disk") == c.locate("web") != []

    primary, replica = c.read_last_call("db"), c.read_last_call("db", "node2")
    expand(tmux, "data")
    act(tmux, "db@node2", "R", "restart data node2")
    assert c.read_last_call("db", "node2") > replica and c.read_last_call("db") == primary
    assert c.locate("db") == list(NODES) and not c.read_cib("rsc_location")


def test_05_failure_is_cleaned_up(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource cleanup`."""
    c.run("crm_resource --resource web --force-stop --force")
    until(lambda: c.read_mon("node_history//resource_history[@id='web'][@fail-count='1']"), START_TIMEOUT_S, 0.5)
    c.settle()
    tmux.select("app")
    tmux.shows("c Cleanup")
    act(tmux, "app", "c")
    assert not c.read_mon("failures/failure") and not c.read_mon("node_history//resource_history[@fail-count]")
    assert c.locate("web") == ["node1"]


def test_06_cluster_enters_and_leaves_maintenance(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs property set maintenance-mode`."""
    calls = c.read_last_call("web"), c.read_last_call("db")
    for mode, managed in (("on", "false"), ("off", "true")):
        tmux.press_until(":", lambda screen: "Search" in screen)
        tmux.press(*f"maintenance {mode}")
        tmux.shows(f"maintenance {mode} app")
        tmux.press("Enter")
        apply(tmux, f"$ hbctl maintenance {mode} ")
        assert bool(c.read_mon("summary/cluster_options[@maintenance-mode='true']")) is (mode == "on")
        assert {item.get("managed") for item in c.read_mon("resources//resource")} == {managed}
    assert (c.read_last_call("web"), c.read_last_call("db")) == calls


def test_07_end_of_maintenance_leaves_an_unmanaged_member_alone(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource meta maintenance=true`, and `maintenance=`."""
    act(tmux, "app", "M")
    assert c.read_mon("resources//resource[@id='disk'][@managed='false']")
    c.run("crm_resource --resource web --meta --set-parameter is-managed --parameter-value false")
    c.run("""cibadmin --modify --xml-text '<op id="web-monitor" enabled="false"/>'""")
    c.settle()
    tmux.shows("M End maintenance")
    act(tmux, "app", "M", "pcs resource manage web")
    assert [item.get("id") for item in c.read_mon("resources//resource[@managed='false']")] == ["web"]
    assert c.read_cib("op[@enabled='false']")


def test_08_group_is_created_and_deleted(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource create --group` and `delete`."""
    group_form.open_wizard(tmux)
    tmux.press("/", *"beat:dum", "Enter")
    tmux.shows("10s (default)", seconds=START_TIMEOUT_S)
    tmux.press("PageUp", *group_form.SECOND_VIP, "C-r")
    apply(tmux, "start app2")
    address, dummy = (item.attrib["id"] for item in c.read_cib("group[@id='app2']/primitive"))
    (node,) = c.locate(dummy)
    assert c.locate(address) == [node] and group_form.SECOND_VIP in c.run("ip address", node)

    sets = "".join(f'<resource_set id="{n}-set"><resource_ref id="{n}"/></resource_set>' for n in ("app2", "app"))
    c.add_constraint(f'<rsc_order id="sets" kind="Optional">{sets}</rsc_order>')
    group_form.delete_group(tmux, "app2")
    assert not c.read_cib("*[@id='app2']") and not c.locate(dummy) and c.locate("web") == ["node1"]
    assert group_form.SECOND_VIP not in c.run("ip address", node)


def test_09_parameter_is_changed_with_a_reload(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource update RESOURCE NAME=VALUE`."""
    # Pacemaker cannot reload a resource that a probe found running, as after the cleanup of an earlier test's failure.
    c.run("crm_resource --resource web --restart")
    c.settle()
    disk, web = c.read_last_call("disk"), c.read_last_call("web")
    expand(tmux, "app")
    open_wizard(tmux, "web")
    submit(tmux, {"fake": "two words"}, "reload")
    assert c.read_values("primitive[@id='web']/instance_attributes") == {"fake": "two words"}
    assert c.read_last_call("web") != web and c.read_last_call("disk") == disk and c.locate("web") == ["node1"]


def test_10_constraints_have_roles_and_scores(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs constraint colocation`, `order` and `location`."""
    tmux.press("5")
    tmux.shows("Constraints")
    tmux.press("Right", "Right")
    tmux.shows("GROUP OR NODE")
    for kind in ("colocation", "order"):
        open_form(tmux, "a")
        submit(tmux, {"Constraint": kind})
    assert c.read_cib("rsc_colocation[@rsc='app'][@with-rsc='data'][@with-rsc-role='Promoted'][@score='INFINITY']")
    assert c.read_cib("rsc_order[@first='data'][@first-action='promote'][@then='app']")

    open_form(tmux, "a")
    location = {"Group": "data", "Role": "promoted (primary)", "Constraint": "prefers", "Node": "node2", "Score": "900"}
    submit(tmux, location, "move data node1 → node2", "move app node1 → node2")
    assert c.read_cib("rsc_location[@rsc='data'][@role='Promoted'][@node='node2'][@score='900']")
    assert c.locate("web") == c.locate("db", "Promoted") == ["node2"]

    open_form(tmux, "e", "runs-with")
    submit(tmux, {"Role": "unpromoted"}, "move app node2 →")
    assert c.locate("web") in (["node1"], ["node3"]) and c.locate("db", "Promoted") == ["node2"]
    act(tmux, "runs-with", "DC")
    assert not c.read_cib("rsc_colocation")


def test_11_replica_is_promoted_and_its_group_follows(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource move --promoted`."""
    c.add_constraint('<rsc_colocation id="with" rsc="app" with-rsc="data" with-rsc-role="Promoted" score="INFINITY"/>')
    place(tmux, "data", "p", "node3", "move data node1 → node3", "move app node1 → node3")
    c.settle()
    assert c.locate("web") == c.locate("db", "Promoted") == ["node3"] and c.locate("db") == list(NODES)
    tmux.shows("primary node3")


def test_12_node_is_fenced(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs stonith fence`."""
    c.run("crm_resource --resource app --move --node node3")
    c.settle()
    tmux.until(lambda screen: bool(re.search("app +started +node3", screen)))
    open_form(tmux, "F", "node3")
    tmux.type_name("node3")
    apply(tmux, "move app node3 →")
    assert c.read_mon("fence_history/fence_event[@target='node3'][@status='success']")
    assert c.read_mon("nodes/node[@name='node3'][@online='false'][@unclean='false']")
    assert c.locate("web") in (["node1"], ["node2"])


def test_13_timeouts_and_meta_attributes_are_changed(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource update RESOURCE op` and `pcs resource meta`."""
    calls = c.read_last_call("web"), c.read_last_call("db")
    expand(tmux, "app")
    open_wizard(tmux, "web")
    submit(tmux, {"Monitor every": "5s", "Restarts": "2", "Start timeout": "2m", "Monitor timeout": "45s"})
    assert c.read_cib("primitive[@id='web']//op[@name='start'][@timeout='120s']")
    assert c.read_cib("primitive[@id='web']//op[@name='monitor'][@interval='5s'][@timeout='45s']")
    assert c.read_mon("node_history//resource_history[@id='web'][@migration-threshold='3']")

    open_policy(tmux, "app")
    submit(tmux, {"resource-stickiness": "500"})
    assert c.read_values("group[@id='app']/meta_attributes") == {"resource-stickiness": "500"}
    open_wizard(tmux, "data")
    turn_page(tmux)
    submit(tmux, {"Monitor primary every": "3s", "Promote timeout": "90s"})
    assert c.read_cib("primitive[@id='db']//op[@name='promote'][@timeout='90s']")
    until(lambda: c.read_cib("node_state[@uname='node1']//lrm_rsc_op[@id='db_monitor_3000'][@rc-code='8']"))
    assert (c.read_last_call("web"), c.read_last_call("db")) == calls


def test_14_resources_are_cloned_made_promotable_and_uncloned(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource clone`, `promotable` and `unclone`."""
    web = c.read_last_call("web")
    open_policy(tmux, "app")
    submit(tmux, {"Clone": "yes", "Instances": "2"}, "start app-clone")
    assert len(c.locate("web")) == 2 and c.read_last_call("web") == web
    open_policy(tmux, "app-clone")
    submit(tmux, {"Clone": "no:"})
    assert len(c.locate("web")) == 1 and not c.read_cib("clone/group")

    open_policy(tmux, "data")
    submit(tmux, {"Clone": "yes"})
    assert c.locate("db", "Started") == list(NODES)
    open_policy(tmux, "data")
    submit(tmux, {"Clone": "promotable"})
    assert len(c.locate("db", "Promoted")) == 1 and c.locate("db") == list(NODES)

    group_form.open_wizard(tmux)
    tmux.select("Clone")
    tmux.press("C-n")
    tmux.shows("press / to search")
    tmux.press("/", *"pacemaker:Stateful", "Enter")
    tmux.shows("ocf:pacemaker:Stateful", "Monitor every")
    submit(tmux, {}, "--clone promotable")
    assert len(c.locate("clone-stateful", "Promoted")) == 1 and c.locate("clone-stateful") == list(NODES)
    assert not c.read_mon("failures/failure")


def test_15_properties_defaults_and_node_attributes_are_set(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs property set`, `pcs resource defaults`, `pcs resource op defaults` and `pcs node attribute`."""
    expression = '<expression id="east" attribute="site" operation="eq" value="east"/>'
    c.add_constraint(f'<rsc_location id="site" rsc="app"><rule id="rule" score="50">{expression}</rule></rsc_location>')
    tmux.press("5")
    tmux.shows("resource default")
    open_form(tmux, "a")
    submit(tmux, {"Scope": "cluster property", "Name": "no-quorum-policy", "Value": "freeze"})
    assert c.read_mon("summary/cluster_options[@no-quorum-policy='freeze']")
    open_form(tmux, "e", "timeout")
    submit(tmux, {"timeout": "90s"})
    assert c.read_values("op_defaults") == {"timeout": "90s"}
    open_form(tmux, "a")
    submit(tmux, {"Scope": "node2", "Name": "site", "Value": "east"})
    assert c.read_mon("node_attributes/node[@name='node2']/attribute[@name='site'][@value='east']")
    assert c.locate("web") == ["node1"]

    open_form(tmux, "e", "resource-stickiness")
    submit(tmux, {"resource-stickiness": "1"}, "move app node1 → node2")
    assert c.read_values("rsc_defaults") == {"resource-stickiness": "1"} and c.locate("web") == ["node2"]
    tmux.press("Home")  # after the edit, the first rows may be scrolled out of view
    act(tmux, "no-quorum-policy", "DC")
    assert c.read_mon("summary/cluster_options[@no-quorum-policy='stop']")


def test_16_node_maintenance_override_and_undo(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs node maintenance` and `unmaintenance`."""
    act(tmux, "node2", "M")
    assert c.read_mon("nodes/node[@name='node2'][@maintenance='true']")
    tmux.shows("M End maintenance")
    act(tmux, "node2", "M")
    assert not c.read_mon("nodes/node[@maintenance='true']")
    open_form(tmux, "u")
    apply(tmux)
    assert c.read_mon("nodes/node[@name='node2'][@maintenance='true']")
    tmux.press_until("r", lambda screen: "OVERRIDE" in screen)
    open_form(tmux, "c")
    apply(tmux)
    assert not c.read_mon("nodes/node[@maintenance='true']")
    tmux.press_until("1", lambda screen: "FENCING   GROUPS" in screen)

    act(tmux, "app", "s", "move app node1 →")
    assert c.locate("web") in (["node2"], ["node3"])
    open_form(tmux, "u")
    tmux.shows("Refused", "hbctl online node1")  # the former primary may be stale
    tmux.close_dialog()
    open_form(tmux, "f")
    apply(tmux, "online node1")
    assert not c.read_mon("nodes/node[@standby='true']")


def test_17_alert_recipient_is_added_changed_tested_and_removed(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs alert recipient`."""
    start_webhook(c.lab)
    tmux.press("5")
    tmux.shows("Alerts")
    tmux.press("Right")
    tmux.hides("resource default")
    open_form(tmux, "a")
    tmux.press(*"ops", "Tab", *f"{WEBHOOK_URL}old", "C-r")
    apply(tmux)
    open_form(tmux, "e", "ops")
    tmux.press(*f"{WEBHOOK_URL}new", "C-r")
    apply(tmux)
    tmux.press_until("T", lambda screen: "POST /new" in c.run(f"cat {WEBHOOK_LOG}"))
    act(tmux, "ops", "DC")
    assert "ops" not in (c.lab.directory("node1", "config") / "hbcore.yaml").read_text()


def test_18_member_is_deleted(c: SampleCluster, tmux: Tmux) -> None:
    """`pcs resource delete`."""
    expand(tmux, "app")
    act(tmux, "web", "DC", "stop web node1")
    assert not c.read_cib("primitive[@id='web']") and c.locate("disk") == ["node1"]


def test_19_failover_is_previewed_and_a_node_is_fenced_from_its_tab(c: SampleCluster, tmux: Tmux) -> None:
    """`crm_simulate --node-fail` and `pcs stonith fence`."""
    open_form(tmux, "T", "app")
    tmux.shows("$ hbctl group test app", "y Apply")
    tmux.close_dialog()
    tmux.open_plan("node1", "T", "Test")
    tmux.shows("$ hbctl group test", "y Apply")
    tmux.close_dialog()
    tmux.press("D")
    tmux.until(lambda screen: bool(re.search("move +app +node1 →", screen)))
    tmux.press_until("4", lambda screen: "RUNS ON" in screen)
    open_form(tmux, "F", "node2")
    tmux.type_name("node2")
    apply(tmux)
    assert c.read_mon("fence_history/fence_event[@target='node2'][@status='success']")
