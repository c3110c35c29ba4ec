"""Pacemaker accepts an exported cluster, and its scheduler places the groups where hbcored's simulator does.

Both start all nodes, and then lose and regain each node in turn.
"""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from functools import cache
from itertools import groupby
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.export.conversion import Handover
from hbcore.admin.export.convert import PacemakerExport
from hbcore.admin.keepalived.importer import KeepalivedFile, Twin, import_keepalived
from hbcore.admin.migration import cib as migration_cib
from hbcore.admin.new_config import create_files
from hbcore.api.errors import ControlError
from hbcore.api.requests.migration import MigratedResource, MigrationPlan
from hbcore.config.load import load_config
from hbcore.model.config import ClusterConfig, Severity
from hbcore.model.timing import PROFILES
from hbcore.pacemaker.cib.attributes import find_effective_name, read_property
from hbcore.pacemaker.options import fetch_cluster_properties
from hbcore.pacemaker.tools import parse_xml
from tests.support.config.export import export as export_for
from tests.support.config.export import render_fencing, write_cluster
from tests.support.pacemaker.file_cluster import CibFile, locate_resource
from tests.support.paths import ROOT
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.checker import InvariantChecker
from tests.support.sim.invariants.majority import MajorityChecker

pytestmark = [pytest.mark.slow, pytest.mark.needs("crm_verify", "crm_simulate", "corosync")]

DATA = ROOT / "tests/data"
SOURCES = sorted([*(path.parent for path in DATA.rglob("ha.cf")), *DATA.glob("keepalived/*.conf")])
SOURCES.remove(DATA / "saved")  # one sample of each file format, not a complete configuration
# Between them, these have every agent, warning and kind of group that the exports of SOURCES have.
COMPARED_SOURCES = {
    DATA / "keepalived/18-plain.conf",
    DATA / "keepalived/30-checks-hooks.conf",
    DATA / "keepalived/34-hooks.conf",
    DATA / "trees/chinatree-installer",
    DATA / "trees/serchaofan-active-active",
    DATA / "tutorial/2-nfs/ha.d",
}
SETTLE_S = 25  # simulated; longer than any takeover or failback with the timers of the profile "wan"
# The reasons that remain once every node has a fence device.
REFUSALS = {"export-drbd", "export-check-required"}
A, B, C = "10.0.0.101", "10.0.0.102", "10.0.0.103"
THREE_GROUPS = f"node1 {A}/24 httpd named\nnode2 {B}/24 mysql\nnode3 {C}/24"
SAME_NODE = f"node1 {A}/24 httpd named\nnode1 {B}/24 mysql"
LINK_CHECK = "checks: {up: {link: eth1}}\n"
Placement = dict[str, str]  # the node of each running group


def fenced(count: int, groups: str = "") -> str:
    return render_fencing([f"node{number}" for number in range(1, count + 1)]) + f"groups: {{{groups}}}\n"


CLUSTERS = {  # haresources, hbcore.yaml and the number of nodes
    "preferences": (THREE_GROUPS, fenced(4, f"{A}: {{prefer: [node4, node3]}}, {B}: {{failback: manual}}"), 4),
    "together": (THREE_GROUPS, fenced(3, f"{A}: {{runs_with: {C}}}, {B}: {{runs_with: {A}, failback: manual}}"), 3),
    "after": (THREE_GROUPS, fenced(3, f"{A}: {{starts_after: [{B}, {C}]}}"), 3),
    "apart": (THREE_GROUPS, fenced(3, f"{A}: {{prefers_apart: {B}}}"), 3),
    "apart-two-nodes": (SAME_NODE, fenced(2, f"{B}: {{prefers_apart: {A}, failback: manual}}"), 2),
    "disabled": (
        SAME_NODE,
        fenced(2, f"{A}: {{resources: {{named: {{disabled: true}}}}}}, {B}: {{runs_with: {A}}}"),
        2,
    ),
    "witness": (SAME_NODE, fenced(3, f"{A}: {{name: mysql}}") + "witness: [node2]", 3),
    "limited": (THREE_GROUPS, fenced(3, f"{A}: {{nodes: [node1, node3]}}, {B}: {{nodes: [node2, node3]}}"), 3),
    "unfenced-witness": (f"node1 {A}/24 httpd", "witness: [node2]", 3),
    "quorum-device": (SAME_NODE, fenced(2) + "witness: [node3]", 3),
    "majority-of-two": (f"node1 {A}/24 httpd", "quorum: majority", 2),
    "link-checks": (SAME_NODE, LINK_CHECK + fenced(2, f"{A}: {{checks: up}}, {B}: {{checks: up, all_fail: stop}}"), 2),
    "fence-levels": (
        f"node1 {A}/24 httpd named\nnode1 {B}/24",  # hbcored would not trust fence_scsi for a database without disks
        "fencing:\n  node1: {agent: fence_scsi, devices: /dev/sdb}\n  node2:\n  - {agent: fence_sbd, devices: /dev/sdc}"
        "\n  - together: [{agent: fence_apc, plug: 1, password_file: secrets/key}, {agent: fence_apc, plug: 2}]",
        2,
    ),
}
# hbcored avoids moves of a prefers_apart group that Pacemaker's scores cause (docs/reference/pacemaker.md).
DISPLACED_CLUSTERS = {
    "all-apart": (THREE_GROUPS, fenced(3, f"{A}: {{prefers_apart: [{B}, {C}]}}, {B}: {{prefers_apart: {C}}}"), 3),
    "apart-same-node": (SAME_NODE, fenced(3, f"{A}: {{prefers_apart: {B}}}"), 3),
}


@cache
def list_installed_properties() -> list[str]:
    return list(asyncio.run(fetch_cluster_properties()))


def export(config_dir: Path, handover: Handover | None = None) -> PacemakerExport:
    return export_for(config_dir, handover, list_installed_properties())


class Scheduler:
    """An exported cluster, on which crm_simulate executes each transition. All nodes are started at first."""

    def __init__(self, result: PacemakerExport, directory: Path) -> None:
        assert not result.is_refused, result.problems
        self._result, self.cib = result, directory / "cib.xml"
        self.cib.write_text(result.files["cib.xml"].text)
        run_tool("crm_verify", "--xml-file", self.cib)
        self.nodes = re.findall(r"\bname: (.*)", result.files["corosync.conf"].text)
        self.placement: Placement = {}
        self.run(*(f"--node-up={node}" for node in self.nodes))

    def run(self, *changes: str, quorum: bool = True) -> Placement:
        """Apply options of crm_simulate, and return the placement after the transition."""
        output = self.cib.with_name("next.xml")
        options = ("--xml-file", self.cib, "--output-as=xml", f"--quorum={quorum}".lower(), "--save-output", output)
        if changes:  # Pacemaker 3 computes no actions in the run that injects something
            run_tool("crm_simulate", *options, *changes)
            output.replace(self.cib)
        report = parse_xml(run_tool("crm_simulate", *options, "--simulate"))
        output.replace(self.cib)
        assert report is not None
        self.actions = [(item.get("action"), item.get("resource")) for item in report.iterfind("actions/rsc_action")]
        self.placement = {}
        for name, group_id in self._result.group_ids.items():
            members = report.iterfind(f"revised_cluster_status/resources/group[@id='{group_id}']/resource")
            enabled = [member for member in members if member.get("target_role") != "Stopped"]
            nodes = {",".join(node.get("name", "") for node in member.iter("node")) for member in enabled}
            assert len(nodes) <= 1, f"group {name} runs in part"
            if any(nodes):
                self.placement[name] = nodes.pop()
        return self.placement

    def reboot(self, node: str) -> Placement:
        """Let a lost node join again. Unlike the controller, crm_simulate would keep the history of an unfenced one."""
        run_tool("cibadmin", "--delete", f"--xpath=//node_state[@uname='{node}']/lrm", cib=self.cib)
        return self.run(f"--node-up={node}")

    def set_attribute(self, node: str, name: str, value: str) -> Placement:
        options = ("--type=status", f"--node={node}", f"--name={name}", f"--update={value}")
        run_tool("crm_attribute", *options, cib=self.cib)
        return self.run()


def run_tool(*argv: str | Path, cib: Path | None = None) -> str:
    env = {**os.environ, **({"CIB_file": str(cib)} if cib else {})}
    result = subprocess.run(argv, env=env, capture_output=True, text=True, check=False, timeout=120)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def iter_pacemaker_placements(config: ClusterConfig, result: PacemakerExport, directory: Path) -> Iterator[Placement]:
    scheduler = Scheduler(result, directory)
    conf = result.files["corosync.conf"].text
    votes = conf.count("nodeid:") + conf.count("votes: 1")
    yield scheduler.placement
    for node in config.nodes:
        is_member = node in scheduler.nodes
        yield scheduler.run(*[f"--node-fail={node}"] * is_member, quorum=votes > 2 or "two_node: 1" in conf)
        yield scheduler.reboot(node) if is_member else scheduler.run()


def iter_hbcored_placements(config: ClusterConfig) -> Iterator[Placement]:
    # Placement does not depend on the timers, and slow ones are cheap to simulate.
    groups = tuple(replace(group, failback_delay_ns=0) for group in config.groups)
    config = replace(config, timing=PROFILES["wan"], groups=groups)
    world = SimWorld(config, MajorityChecker() if config.uses_majority else InvariantChecker(check_accuracy=False))
    machines = {machine.name: machine for machine in world.machines}

    def settle() -> Placement:
        world.run(SETTLE_S * max(1 + len(group.prefers_apart) for group in groups))  # each move delays the next
        return {g.name: world.machines[index].name for g in config.groups for index in world.active_nodes(g.name)}

    for machine in world.machines:
        machine.boot()
    yield settle()
    for node in config.nodes:
        machines[node].power_off()
        yield settle()
        machines[node].boot()
        yield settle()


def assert_same_placement(config_dir: Path, directory: Path) -> None:
    config = load_config(config_dir).config
    assert config is not None
    placements = list(iter_pacemaker_placements(config, export(config_dir), directory))
    assert len(placements[0]) == len(config.groups)
    assert placements == list(iter_hbcored_placements(config))


def copy_source(source: Path, config_dir: Path) -> bool:
    """Copy or import a configuration from the test data, and return whether it is valid."""
    if source.is_dir():
        shutil.copytree(source, config_dir)
        for authkeys in config_dir.glob("authkeys"):
            authkeys.chmod(0o600)
    else:
        with create_files(config_dir, import_keepalived({"lb1": KeepalivedFile(str(source))}, Twin("lb2")).texts):
            pass
    return load_config(config_dir).config is not None


@pytest.mark.parametrize("source", SOURCES, ids=lambda path: str(path.relative_to(DATA)))
def test_valid_test_data_is_placed_or_refused_with_a_reason(
    source: Path, tmp_path: Path, record_property: Callable[[str, object], None]
) -> None:
    config_dir, outcome = tmp_path / "ha.d", "placed"
    if not copy_source(source, config_dir):
        record_property("outcome", "invalid")
        return
    result = export(config_dir)
    if "export-exclusive-unfenced" in {problem.code for problem in result.problems}:
        config = load_config(config_dir).config
        assert result.is_refused and config is not None
        yaml, outcome = config_dir / "hbcore.yaml", "placed with fencing"
        yaml.write_text((yaml.read_text() if yaml.exists() else "schema: 1\n") + render_fencing(config.nodes))
        result = export(config_dir)
    errors = [problem for problem in result.problems if problem.severity is Severity.ERROR]
    assert all(error.code in REFUSALS and error.location.line for error in errors), errors
    assert result.is_refused == bool(errors)
    record_property("outcome", errors[0].code if errors else outcome)
    if source in COMPARED_SOURCES:
        assert_same_placement(config_dir, tmp_path)
    elif not errors:
        assert Scheduler(result, tmp_path).placement.keys() == result.group_ids.keys()


@pytest.mark.parametrize("name", CLUSTERS)
def test_cluster_is_placed_alike(name: str, tmp_path: Path) -> None:
    groups, yaml, nodes = CLUSTERS[name]
    assert_same_placement(write_cluster(tmp_path, groups, yaml, nodes=nodes), tmp_path)


@pytest.mark.parametrize("name", DISPLACED_CLUSTERS)
def test_displaced_groups_are_spread_alike(name: str, tmp_path: Path) -> None:
    groups, yaml, nodes = DISPLACED_CLUSTERS[name]
    config_dir = write_cluster(tmp_path, groups, yaml, nodes=nodes)
    config = load_config(config_dir).config
    assert config is not None
    exported = list(iter_pacemaker_placements(config, export(config_dir), tmp_path))
    simulated = list(iter_hbcored_placements(config))
    assert exported[0] == simulated[0]
    for theirs, ours in zip(exported, simulated, strict=True):
        assert len(theirs) == len(ours) == len(config.groups)
        assert len(set(theirs.values())) == len(set(ours.values()))


@pytest.mark.parametrize("name", ["preferences", "apart-two-nodes"])
def test_fence_device_runs_on_its_target_only_as_a_last_resort(name: str, tmp_path: Path) -> None:
    groups, yaml, nodes = CLUSTERS[name]
    scheduler = Scheduler(export(write_cluster(tmp_path, groups, yaml, nodes=nodes)), tmp_path)

    def locate_device(target: str) -> str:
        mon = parse_xml(run_tool("crm_mon", "--output-as=xml", cib=scheduler.cib))
        assert mon is not None
        (node,) = locate_resource(mon, f"fence-{target}")
        return node

    for lost in scheduler.nodes:
        scheduler.run(f"--node-fail={lost}")
        assert locate_device(lost) != lost
        scheduler.reboot(lost)
        assert all(locate_device(node) != node for node in scheduler.nodes)


@pytest.mark.parametrize("name", ["preferences", "quorum-device", "apart-two-nodes"])
def test_corosync_accepts_the_configuration(name: str, tmp_path: Path) -> None:
    groups, yaml, nodes = CLUSTERS[name]
    files = export(write_cluster(tmp_path, groups, yaml, nodes=nodes)).files
    (tmp_path / "authkey").write_text(files["authkey"].text)
    # Corosync must find its key, and this host among the nodes.
    conf = files["corosync.conf"].text.replace("totem {", f"totem {{\nkeyfile: {tmp_path}/authkey")
    (tmp_path / "corosync.conf").write_text(conf.replace("name: node1", f"name: {os.uname().nodename}"))
    run_tool("corosync", "-t", "-c", tmp_path / "corosync.conf")


@pytest.mark.parametrize(
    ("nodes", "failing"), [(2, ["node1"]), (3, ["node1"]), (3, ["node2"]), (3, ["node1", "node2"])]
)
@pytest.mark.parametrize("failback", ["auto", "manual"])
def test_failed_dependent_moves_its_primary_alike(
    nodes: int, failing: list[str], failback: str, tmp_path: Path
) -> None:
    yaml = fenced(nodes, f"{A}: {{failback: {failback}}}, {B}: {{runs_with: {A}}}, {C}: {{runs_with: {A}}}")
    config_dir = write_cluster(tmp_path, f"{SAME_NODE}\nnode1 {C}/24", yaml, nodes=nodes)
    config = load_config(config_dir).config
    assert config is not None
    result = export(config_dir)
    scheduler = Scheduler(result, tmp_path)
    world = SimWorld(replace(config, timing=PROFILES["wan"]), MajorityChecker())
    for machine in world.machines:
        if machine.name in failing:
            machine.agents[B, "mysql"] = AgentBehavior(failing=frozenset({"start"}))
            scheduler.set_attribute(machine.name, f"fail-count-{result.resource_ids[B, 'mysql']}#start_0", "INFINITY")
        machine.boot()
    world.run(2 * SETTLE_S)
    assert len(scheduler.placement) == len(config.groups)
    assert scheduler.placement == {
        name: world.machines[index].name for name in (A, B, C) for index in world.active_nodes(name)
    }


def test_ordered_dependent_stops_before_its_primary(tmp_path: Path) -> None:
    result = export(write_cluster(tmp_path, SAME_NODE, fenced(2, f"{B}: {{runs_with: {A}, starts_after: {A}}}")))
    scheduler = Scheduler(result, tmp_path)
    run_tool("crm_attribute", "--node=node1", "--name=standby", "--update=on", cib=scheduler.cib)
    transition = run_tool("crm_simulate", "--simulate", "--xml-file", scheduler.cib)
    groups = {resource_id: group for (group, _), resource_id in result.resource_ids.items()}
    stopped = [groups[name] for name in re.findall(r"Resource action: (\S+) +stop", transition) if name in groups]
    assert [group for group, _ in groupby(stopped)] == [B, A]


def test_ordered_dependent_does_not_run_without_a_disabled_service(tmp_path: Path) -> None:
    groups = f"{A}: {{resources: {{named: {{disabled: true}}}}}}, {B}: {{runs_with: {A}, starts_after: {A}}}"
    assert Scheduler(export(write_cluster(tmp_path, SAME_NODE, fenced(2, groups))), tmp_path).placement == {A: "node1"}


def test_group_leaves_a_disconnected_node_unless_all_are(tmp_path: Path) -> None:
    config_dir = write_cluster(tmp_path, f"node1 {A}/24 httpd named", ha_cf="auto_failback off")
    scheduler = Scheduler(export(config_dir), tmp_path)
    assert scheduler.set_attribute("node2", "ping", "1") == {A: "node1"}  # node1 has not reported yet
    assert scheduler.set_attribute("node1", "ping", "0") == {A: "node2"}
    assert scheduler.set_attribute("node2", "ping", "0") == {A: "node2"}


def test_failing_link_check_moves_groups_and_stops_only_those_that_ask_for_it(tmp_path: Path) -> None:
    scheduler = Scheduler(export(write_cluster(tmp_path, *CLUSTERS["link-checks"][:2])), tmp_path)
    assert scheduler.set_attribute("node1", "check-up", "0") == {A: "node2", B: "node2"}
    assert scheduler.set_attribute("node2", "check-up", "0").keys() == {A}


def test_after_waits_for_the_other_group_but_does_not_follow_its_stop(tmp_path: Path) -> None:
    config_dir = write_cluster(tmp_path, SAME_NODE, fenced(2, f"{A}: {{starts_after: {B}}}"))
    scheduler = Scheduler(export(config_dir), tmp_path)
    stop = ("--meta", "--set-parameter=target-role", "--parameter-value=Stopped")
    run_tool("crm_resource", f"--resource=group-{B}", *stop, cib=scheduler.cib)
    assert scheduler.run() == {A: "node1"}
    assert scheduler.run("--node-fail=node1") == {}


def test_handover_acts_only_after_maintenance_and_then_keeps_the_overrides(tmp_path: Path) -> None:
    groups = f"node1 {A}/24 httpd\nnode1 {B}/24 named\nnode1 {C}/24"
    result = export(
        write_cluster(tmp_path, groups, fenced(3), nodes=3),
        Handover(frozenset({"node1"}), frozenset({C}), {A: "node3"}),
    )
    scheduler = Scheduler(result, tmp_path)
    assert not scheduler.actions
    running = {(A, A): "node3", (A, "httpd"): "node3", (B, B): "node2", (B, "named"): "node2"}
    probes = [f"--op-inject={result.resource_ids[key]}_monitor_0@{node}=0" for key, node in running.items()]
    assert scheduler.run(*probes) == {A: "node3", B: "node2"} and not scheduler.actions
    fencing = find_effective_name(migration_cib.parse(scheduler.cib.read_text()), "stonith-enabled")
    for name, value in ((fencing, "true"), ("maintenance-mode", "false")):
        run_tool("crm_attribute", "--type=crm_config", f"--name={name}", f"--update={value}", cib=scheduler.cib)
    assert scheduler.run() == {A: "node3", B: "node2"}
    assert scheduler.actions and not {resource for _, resource in scheduler.actions} & {*result.resource_ids.values()}


def test_pinned_group_still_leaves_a_disconnected_node(tmp_path: Path) -> None:
    config_dir = write_cluster(tmp_path, f"node1 {A}/24 httpd named", nodes=3)
    scheduler = Scheduler(export(config_dir, Handover(pins={A: "node3"})), tmp_path)
    run_tool("crm_attribute", "--type=crm_config", "--name=maintenance-mode", "--update=false", cib=scheduler.cib)
    assert scheduler.run() == {A: "node3"}
    assert scheduler.set_attribute("node3", "ping", "0") == {A: "node1"}


def test_migration_accepts_a_fenced_cluster_with_a_node_in_standby(tmp_path: Path) -> None:
    result = export(write_cluster(tmp_path, f"node1 {A}/24", fenced(2)), Handover(standby=frozenset({"node2"})))
    nodes = ["node1", "node2"]
    plan = MigrationPlan(id="0" * 16, cluster="c", nodes=nodes, witnesses=[], resources=[], uses_fencing=True, basis="")
    migration_cib.check_forecast(migration_cib.parse(result.files["cib.xml"].text), plan, {})


def test_migration_is_refused_if_pacemaker_would_move_a_resource(tmp_path: Path) -> None:
    result = export(write_cluster(tmp_path, f"node1 {A}/24", fenced(2)), Handover(standby=frozenset({"node2"})))
    address = MigratedResource(group=A, name=A, instance=A, id=result.resource_ids[A, A])
    nodes = ["node1", "node2"]
    plan = MigrationPlan(
        id="0" * 16, cluster="c", nodes=nodes, witnesses=[], resources=[address], uses_fencing=True, basis=""
    )
    with pytest.raises(ControlError) as raised:
        migration_cib.check_forecast(migration_cib.parse(result.files["cib.xml"].text), plan, {address.id: "node2"})
    assert raised.value.code == "migration-would-interrupt"


def test_ping_clone_has_no_missing_instance_for_a_witness(tmp_path: Path) -> None:
    groups, yaml, nodes = CLUSTERS["witness"]
    scheduler = Scheduler(export(write_cluster(tmp_path, groups, yaml, nodes=nodes)), tmp_path)
    report = parse_xml(run_tool("crm_mon", "--output-as=xml", "--inactive", cib=scheduler.cib))
    assert report is not None
    assert [item.get("active") for item in report.iterfind("resources/clone/resource")] == ["true", "true"]


def test_exported_cib_can_be_committed_as_it_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """What the first DC writes to the CIB is lost if it then adopts the copy of a joining node."""
    path = CibFile(tmp_path, monkeypatch).path
    path.write_text(export(write_cluster(tmp_path, SAME_NODE, fenced(2))).files["cib.xml"].text)
    migration_cib.set_properties(migration_cib.parse(path.read_text()), {"dc-deadtime": "7s"})
    assert read_property(migration_cib.parse(path.read_text()), "dc-deadtime") == "7s"
