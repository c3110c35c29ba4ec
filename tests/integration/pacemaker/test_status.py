"""The cluster status built for Pacemaker, from the output of the real crm_mon on CIB files (`CIB_file`).

The tests check only the resulting `ClusterStatus`. No cluster runs; tests/cluster/pacemaker/test_backend.py uses one.
"""

from __future__ import annotations

import subprocess
from pathlib import Path
from xml.etree import ElementTree

import pytest

from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.messages.coded_text import coded
from hbcore.pacemaker.cib import groups
from tests.support.pacemaker.file_cluster import parse_xml, status_from_file

pytestmark = pytest.mark.needs("crm_mon")
DUMMY = '<primitive id="{id}" class="ocf" provider="pacemaker" type="Dummy">{more}</primitive>'
CIB = """<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.0" epoch="5" num_updates="1" admin_epoch="0"
  have-quorum="{quorum}" dc-uuid="1">
<configuration>
  <crm_config><cluster_property_set id="options">{options}
    <nvpair id="fencing" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
  <nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes>
  <resources>{resources}</resources>
  <constraints>{constraints}</constraints>
</configuration>
<status>{tickets}
  <node_state id="1" uname="a" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1"><lrm_resources>
    {history}</lrm_resources></lrm></node_state>
  <node_state id="2" uname="b" in_ccm="true" crmd="online" join="member" expected="member"/>
</status></cib>"""
HISTORY = """<lrm_resource id="{id}" type="Dummy" class="ocf" provider="pacemaker">
  <lrm_rsc_op id="{id}_last_0" operation_key="{id}_{task}_0" operation="{task}" transition-key="1:1:0:x" call-id="5"
   transition-magic="0:{code};1:1:0:x" rc-code="{code}" op-status="0" interval="0" last-rc-change="1700000000"
   exec-time="20" exit-reason="{why}"/></lrm_resource>"""
STOPPED = """<lrm_rsc_op id="{id}_last_0" operation_key="{id}_stop_0" operation="stop" transition-key="2:2:0:x"
  call-id="6" transition-magic="0:0;2:2:0:x" rc-code="0" op-status="0" interval="0" last-rc-change="1700000001"
  exec-time="20"/></lrm_resource>"""


def meta(name: str, value: str) -> str:
    return f'<meta_attributes id="m-{name}"><nvpair id="n-{name}" name="{name}" value="{value}"/></meta_attributes>'


def make_status(
    directory: Path,
    resources: str,
    constraints: str = "",
    options: str = "",
    quorum: int = 1,
    history: str = "",
    tickets: str = "",
) -> ClusterStatus:
    path = directory / "cib.xml"
    parts = {"resources": resources, "constraints": constraints, "options": options, "history": history}
    path.write_text(CIB.format(quorum=quorum, tickets=tickets, **parts))
    return status_from_file(path)


def explanations(group: GroupStatus) -> str:
    return " ".join(
        message.text
        for message in [*group.reasons, *(reason for resource in group.resources for reason in resource.reasons)]
    )


DB = DUMMY.format(id="db", more="")
WEB = DUMMY.format(id="web", more="")
REASONS = {
    "target_role_stopped": ({"resources": DUMMY.format(id="db", more=meta("target-role", "Stopped"))},
                            "db was stopped by an operator. Start it: hbctl group start db"),
    "target_role_in_lower_case": ({"resources": DUMMY.format(id="db", more=meta("target-role", "stopped"))},
                                         "db was stopped by an operator"),
    "banned_by_name_pattern": (
        {"resources": DB, "constraints": '<rsc_location id="x" rsc-pattern="^d" node="a" score="-INFINITY"/>'
         '<rsc_location id="y" rsc-pattern="b$" node="b" score="-INFINITY"/>'}, "x bans it from a; y bans it from b"),
    "invalid_parameters": (
        {"resources": DB, "history": HISTORY.format(id="db", task="start", code=6, why="no device eth9")
         .replace("last_0", "last_failure_0").replace("</lrm_resource>", STOPPED.format(id="db"))},
        "No node can start it because its parameters are invalid: no device eth9"),
    "no_quorum": ({"resources": DB, "quorum": 0}, "partition has no quorum"),
    "stop_all_resources": ({"resources": DB, "options": '<nvpair id="s" name="stop-all-resources" value="true"/>'},
                             "stopped by the cluster option stop-all-resources"),
    "maintenance": ({"resources": DB, "options": '<nvpair id="s" name="maintenance-mode" value="true"/>'},
                    "in maintenance mode"),
    "missing_ticket": ({"resources": DB, "constraints": '<rsc_ticket id="t" rsc="db" ticket="berlin"/>'},
                            "a ticket that is not granted to this cluster: berlin"),
    "opt_in_cluster": ({"resources": DB, "options": '<nvpair id="s" name="symmetric-cluster" value="false"/>'},
                          "no location constraint allows it on a; no location constraint allows it on b"),
    "banned_from_every_node": (
        {"resources": DB, "constraints": '<rsc_location id="x" rsc="db" node="a" score="-INFINITY"/>'
         '<rsc_location id="y" rsc="db" node="b" score="-INFINITY"/>'}, "x bans it from a; y bans it from b"),
    "stopped_dependency": (
        {"resources": DUMMY.format(id="db", more=meta("target-role", "Stopped")) + WEB,
         "constraints": '<rsc_order id="o" first="db" then="web"/>'}, "Depends on db, which is not running."),
}  # fmt: skip


@pytest.mark.parametrize(("cluster", "says"), REASONS.values(), ids=REASONS)
def test_stopped_group_explains_why(cluster: dict[str, str], says: str, tmp_path: Path) -> None:
    group = make_status(tmp_path, **cluster).groups[-1]  # type: ignore[arg-type]
    assert group.state == "stopped" and says in explanations(group), group


def test_group_names_the_stopped_member_that_blocks_the_others(tmp_path: Path) -> None:
    group_xml = f'<group id="shop">{DUMMY.format(id="db", more=meta("target-role", "Stopped"))}{WEB}</group>'
    (group,) = make_status(tmp_path, group_xml).groups
    assert group.reasons[0].code == "pcmk-why-stopped-member"
    assert group.resources[1].reasons[0].text == "Starts after db, which is not running."


def test_failure_alarm_includes_the_agents_exit_reason(tmp_path: Path) -> None:
    history = HISTORY.format(id="db", task="start", code=1, why="the disk is full")
    status = make_status(tmp_path, DB, history=history)
    assert "db: start failed on a: the disk is full" in status.alarms[0].text


def test_resource_detail_hides_secrets_and_is_truncated(tmp_path: Path) -> None:
    def detail(**parameters: str) -> str:
        pairs = "".join(f'<nvpair id="p-{name}" name="{name}" value="{value}"/>' for name, value in parameters.items())
        db = DUMMY.format(id="db", more=f'<instance_attributes id="i">{pairs}</instance_attributes>')
        return make_status(tmp_path, db).groups[0].resources[0].detail

    assert detail(passwd="hunter2", device="/dev/sdb1") == "/dev/sdb1"
    assert detail(access_key="hunter2") == ""
    assert detail(options="username=joe,password=hunter2") == "options=username=joe,password=****"
    assert len(detail(config="x" * 100_000)) == 200


def test_non_decimal_call_id_is_tolerated(tmp_path: Path) -> None:
    """A superscript two satisfies `str.isdigit`, but `int` rejects it."""
    history = HISTORY.format(id="db", task="start", code=0, why="").replace('call-id="5"', 'call-id="²"')
    assert make_status(tmp_path, DB, history=history).groups[0].node == "a"


@pytest.mark.needs("crm_simulate")
def test_temporary_stop_for_a_change_expires(tmp_path: Path) -> None:
    """The node that makes the change may lose power while the group is stopped for it."""
    path = tmp_path / "cib.xml"
    history = HISTORY.format(id="db", task="start", code=0, why="")
    target_role = meta("target-role", "Started")
    text = CIB.format(
        quorum=1,
        tickets="",
        constraints="",
        options="",
        history=history,
        resources=DUMMY.format(id="db", more=target_role),
    )
    actions = []
    for until in ("2000-01-01T00:00:00Z", "2100-01-01T00:00:00Z"):
        cib = parse_xml(text)
        groups.hold_stopped(cib, "db", until)
        path.write_text(ElementTree.tostring(cib, encoding="unicode"))
        argv = ["crm_simulate", "--xml-file", str(path), "--run", "--output-as=xml"]
        output = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
        actions.append([action.get("action") for action in parse_xml(output).iterfind("actions/rsc_action")])
        groups.release_holds(cib, ["db"])
        assert "held" not in ElementTree.tostring(cib, encoding="unicode")
    assert "stop" not in actions[0] and "stop" in actions[1], actions


def test_clone_lists_its_nodes_and_instances(tmp_path: Path) -> None:
    history = HISTORY.format(id="db", task="start", code=0, why="")
    (clone,) = make_status(tmp_path, f'<clone id="all">{DB}</clone>', history=history).groups
    assert (clone.kind, clone.nodes, clone.instances) == ("clone", ["a"], 2)
    assert {resource.name: resource.state for resource in clone.resources} == {"db@a": "started", "db@b": "stopped"}


@pytest.mark.parametrize(("connected", "code"), [("1", "pcmk-alarm-unclean-alive"), ("0", "pcmk-alarm-unclean")])
def test_unclean_node_is_unreachable_only_if_corosync_has_lost_it(tmp_path: Path, connected: str, code: str) -> None:
    cib = parse_xml(CIB.format(quorum=1, tickets="", constraints="", options="", history="", resources=DB))
    cib.findall(".//nvpair[@id='fencing']")[0].set("value", "true")
    cib.findall("status")[0].remove(cib.findall("status/node_state[@uname='b']")[0])
    path = tmp_path / "cib.xml"
    path.write_text(ElementTree.tostring(cib, encoding="unicode"))
    status = status_from_file(path, corosync={"Node ID": "1", "stats.knet.node2.link0.connected": connected})
    (alarm,) = (alarm for alarm in status.alarms if alarm.code == "pcmk-node-unclean")
    assert (alarm.subject, alarm.text) == ("b", coded(code, node="b"))


@pytest.mark.parametrize(("task", "state"), [("start", "started"), ("promote", "unknown")], ids=["clone", "primary"])
def test_instance_on_an_unfenced_lost_node_is_unknown(tmp_path: Path, task: str, state: str) -> None:
    clone = f'<clone id="all">{meta("promotable", str(task == "promote").lower())}{DB}</clone>'
    history = HISTORY.format(id="db", task=task, code=0, why="")
    cib = parse_xml(CIB.format(quorum=1, tickets="", constraints="", options="", history=history, resources=clone))
    cib.findall(".//nvpair[@id='fencing']")[0].set("value", "true")
    lost, survivor = cib.findall("status/node_state")
    lost.attrib |= {"in_ccm": "false", "crmd": "offline"}
    replica = HISTORY.format(id="db", task="start", code=0, why="")
    survivor.append(parse_xml(f'<lrm id="2"><lrm_resources>{replica}</lrm_resources></lrm>'))
    cib.set("dc-uuid", "2")
    path = tmp_path / "cib.xml"
    path.write_text(ElementTree.tostring(cib, encoding="unicode"))
    (group,) = status_from_file(path).groups
    assert {instance.node: instance.state for instance in group.placements} == {"a": "unknown", "b": "started"}
    assert group.state == state
