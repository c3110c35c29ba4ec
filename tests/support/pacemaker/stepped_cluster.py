"""Run the backend and Pacemaker's real tools on a CIB file (`CIB_file`).

Unlike with `file_cluster`, the test decides when the scheduler acts, so it can interfere with an accepted action.
"""

from __future__ import annotations

import asyncio
import os
import shlex
import shutil
import subprocess
import time
from pathlib import Path
from xml.etree.ElementTree import Element

import pytest

from hbcore.api.schema import Action, ActionPlan, ActorInfo, ClusterStatus, GroupStatus, SettleResult
from hbcore.pacemaker import backend, history, tools
from hbcore.pacemaker.snapshot import CRM_MON_ARGV, PacemakerSnapshot
from hbcore.pacemaker.status import build_status
from tests.support.paths import ROOT

QUORUMTOOL_OUTPUT = ROOT / "tests/data/pacemaker/quorumtool.txt"  # of three nodes
_CIB = """<cib crm_feature_set="3.16.1" validate-with="{schema}" epoch="5" num_updates="1" admin_epoch="0"
  have-quorum="1" dc-uuid="1"><configuration>
  <crm_config><cluster_property_set id="cib-bootstrap-options">
    <nvpair id="fencing" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
  <nodes>{nodes}</nodes><resources>{resources}</resources><constraints>{constraints}</constraints>
  <rsc_defaults><meta_attributes id="defaults"><nvpair id="sticky" name="resource-stickiness" value="100"/>
  </meta_attributes></rsc_defaults></configuration><status>{states}</status></cib>"""
_STATE = """<node_state id="{0}" uname="{1}" in_ccm="true" crmd="online" join="member" expected="member">
  <transient_attributes id="{0}"><instance_attributes id="status-{0}">
    <nvpair id="status-{0}-master-db" name="master-db" value="{2}"/></instance_attributes></transient_attributes>
</node_state>"""


def parse_xml(text: str) -> Element:
    element = tools.parse_xml(text)
    assert element is not None
    return element


def run_tool(path: Path, *argv: str) -> str:
    environment = {**tools.build_environment(), "CIB_file": str(path)}
    return subprocess.run(argv, env=environment, capture_output=True, text=True, check=True).stdout


def status_from_file(path: Path, mon_output: str = "") -> ClusterStatus:
    """Return the status of a cluster with this CIB. crm_mon is run unless its output is given."""
    mon, cib = parse_xml(mon_output or run_tool(path, *CRM_MON_ARGV)), parse_xml(path.read_text())
    return build_status(PacemakerSnapshot(mon, cib, {}), history.parse_operations(cib), time.time())


class SteppedCluster:
    """A cluster that consists of a CIB file. `transition` lets the scheduler act, and every operation succeeds.

    The nodes are a, b and c. The resource `db` has the promotion score 10 on a, and 5 on the others.
    """

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.path, self._bin = directory / "cib.xml", directory / "bin"
        self._bin.mkdir()
        for name in ("crm_mon", "cibadmin", "crm_simulate", "crm_resource", "crm_attribute"):
            self.replace_tool(name, f'CIB_file=${{CIB_file:-{self.path}}} exec {shutil.which(name)} "$@"')
        self.replace_tool("corosync-quorumtool", f"cat {shlex.quote(str(QUORUMTOOL_OUTPUT))}")
        self.replace_tool("corosync-cmapctl", "")
        self.replace_tool("stonith_admin", "echo power")
        monkeypatch.setenv("PATH", f"{self._bin}:{os.environ['PATH']}")
        monkeypatch.setattr(tools, "TIMEOUT_S", 300.0)  # for a busy machine
        for name in ("POLL_INTERVAL_S", "REACTION_TIME_S"):
            monkeypatch.setattr(backend, name, 0.0)

    def replace_tool(self, name: str, script: str) -> None:
        (self._bin / name).write_text(f"#!/bin/sh\n{script}\n")
        (self._bin / name).chmod(0o755)

    def start(
        self, resources: str, constraints: str = "", *, nodes: str = "abc", schema: str = "pacemaker-3.9"
    ) -> None:
        numbered = list(enumerate(nodes, 1))
        self.path.write_text(
            _CIB.format(
                schema=schema,
                nodes="".join(f'<node id="{number}" uname="{name}"/>' for number, name in numbered),
                states="".join(_STATE.format(number, name, 10 if name == "a" else 5) for number, name in numbered),
                resources=resources,
                constraints=constraints,
            )
        )
        self.transition()

    def run(self, command: str) -> str:
        return run_tool(self.path, *shlex.split(command))

    def add_constraint(self, xml: str) -> None:
        run_tool(self.path, "cibadmin", "--create", "--scope", "constraints", "--xml-text", xml)

    def transition(self, options: str = "") -> None:
        self.run(f"crm_simulate --xml-file {self.path} {options} --simulate --save-output {self.path}")

    def read_status(self) -> ClusterStatus:
        return status_from_file(self.path)

    def read_group(self, name: str) -> GroupStatus:
        return next(group for group in self.read_status().groups if group.name == name)

    def plan(self, action: Action) -> ActionPlan:
        async def run() -> ActionPlan:
            return await (await backend.PacemakerBackend.create()).plan_action(action)

        return asyncio.run(run())

    def execute(self, action: Action, *, interference: str = "") -> SettleResult:
        """Execute an action, run the command `interference`, let the scheduler act and return the result."""

        async def run() -> SettleResult:
            server = await backend.PacemakerBackend.create()
            response = await server.execute_action(action, ActorInfo())
            assert response.accepted, response.plan.refusal
            if interference:
                self.run(interference)
            self.transition()
            result = await server.wait_settled(response.command_id, 120)
            assert result.done
            return result

        return asyncio.run(run())
