"""Pacemaker clusters without daemons: the real tools work on a CIB file, and crm_simulate executes each transition.

A `FileCluster` runs hbctl's configuration changes, and its scheduler follows each one at once. In a `SteppedCluster`,
the test decides when the scheduler acts, so it can interfere with an accepted action.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shlex
import shutil
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element

import pytest

from hbcore.admin import dispatch
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.errors import ControlError
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.actions import Action, ActionPlan, SettleResult
from hbcore.api.schema.base import ActorInfo
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.cli import command_group
from hbcore.cli.command import Invocation
from hbcore.pacemaker import backend, history, tools
from hbcore.pacemaker.snapshot import CRM_MON_ARGV, PacemakerSnapshot
from hbcore.pacemaker.status import build_status
from tests.support.daemon.incidents import check_incidents
from tests.support.pacemaker.verify import assert_valid_cib
from tests.support.paths import ROOT

NODES = ("node1", "node2", "node3")
QUORUMTOOL_OUTPUT = ROOT / "tests/data/pacemaker/quorumtool.txt"  # of three nodes
_CIB = """<cib crm_feature_set="3.16.1" validate-with="{schema}" epoch="5" num_updates="1" admin_epoch="0"
  have-quorum="1" dc-uuid="1"><configuration>
  <crm_config><cluster_property_set id="cib-bootstrap-options">
    <nvpair id="fencing" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
  <nodes>{nodes}</nodes>{sections}</configuration><status>{states}</status></cib>"""
_STATE = '<node_state id="{}" uname="{}" in_ccm="true" crmd="online" join="member" expected="member"/>'
_STICKINESS = """<rsc_defaults><meta_attributes id="defaults">
  <nvpair id="sticky" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>"""
_FOLLOWING_CIBADMIN = """[ -z "$CIB_file" ] || exec {cibadmin} "$@"
CIB_file={cib} {cibadmin} "$@" || exit
[ "$1" = --patch ] || exit 0
crm_simulate --xml-file {cib} --simulate $(cat {cib}.options) --save-output {cib} >/dev/null
[ ! -s {cib}.options ] || crm_simulate --xml-file {cib} --simulate --save-output {cib} >/dev/null
exit 0"""


def parse_xml(text: str) -> Element:
    element = tools.parse_xml(text)
    assert element is not None
    return element


def run_tool(path: Path, *argv: str) -> str:
    environment = {**tools.build_environment(), "CIB_file": str(path)}
    return subprocess.run(argv, env=environment, capture_output=True, text=True, check=True).stdout


def status_from_file(path: Path, mon_output: str = "", corosync: Mapping[str, str] | None = None) -> ClusterStatus:
    """Return the status of a cluster with this CIB. crm_mon is run unless its output is given."""
    mon, cib = parse_xml(mon_output or run_tool(path, *CRM_MON_ARGV)), parse_xml(path.read_text())
    status = build_status(PacemakerSnapshot(mon, cib, dict(corosync or {})), history.parse_operations(cib), time.time())
    check_incidents(status)
    return status


def locate_resource(mon: Element, resource: str, role: str = "") -> list[str]:
    """Return the nodes on which crm_mon's output shows a resource, in any role or in the given one."""
    items = mon.iterfind(f"resources//resource[@id='{resource}']")
    return sorted(n.attrib["name"] for item in items if role in ("", item.get("role")) for n in item.iter("node"))


class CibFile:
    """A CIB file that the tools on PATH take for the live cluster, until the test ends."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.path, self._bin = directory / "cib.xml", directory / "bin"
        self._bin.mkdir()
        for name in ("crm_mon", "cibadmin", "crm_simulate", "crm_resource", "crm_attribute", "crm_verify"):
            self.replace_tool(name, f'CIB_file=${{CIB_file:-{self.path}}} exec {shutil.which(name)} "$@"')
        self.replace_tool("corosync-quorumtool", f"cat {shlex.quote(str(QUORUMTOOL_OUTPUT))}")
        self.replace_tool("corosync-cmapctl", "")
        self.replace_tool("stonith_admin", "echo power")
        monkeypatch.setenv("PATH", f"{self._bin}:{os.environ['PATH']}")
        monkeypatch.setattr(tools, "TIMEOUT_S", 300.0)  # for a busy machine

    def replace_tool(self, name: str, script: str) -> None:
        (self._bin / name).write_text(f"#!/bin/sh\n{script}\n")
        (self._bin / name).chmod(0o755)

    def write(self, nodes: Sequence[str], schema: str, resources: str, constraints: str, defaults: str = "") -> None:
        """Create the file, with all nodes online. The schema "" is the newest that the installed Pacemaker has."""
        self.path.write_text(
            _CIB.format(
                schema=schema or parse_xml(self.run("cibadmin --empty")).attrib["validate-with"],
                nodes="".join(f'<node id="{number}" uname="{name}"/>' for number, name in enumerate(nodes, 1)),
                states="".join(_STATE.format(number, name) for number, name in enumerate(nodes, 1)),
                sections=f"<resources>{resources}</resources><constraints>{constraints}</constraints>{defaults}",
            )
        )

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

    def find(self, path: str) -> list[Element]:
        """Return the elements at a path that may begin anywhere in the configuration."""
        return parse_xml(self.path.read_text()).findall(f"configuration//{path}")

    def locate(self, resource: str, role: str = "") -> list[str]:
        return locate_resource(parse_xml(self.run("crm_mon --output-as=xml")), resource, role)


class FileCluster(CibFile):
    """Three online nodes whose scheduler acts after every patch.

    Attributes:
        context: The context for administrative requests.
        previewed: The latest preview that `hbctl` has requested.
    """

    def __init__(
        self,
        folder: Path,
        monkeypatch: pytest.MonkeyPatch,
        schema: str = "",
        resources: str = "",
        constraints: str = "",
    ) -> None:
        script = _FOLLOWING_CIBADMIN.format(cibadmin=shutil.which("cibadmin"), cib=folder / "cib.xml")
        super().__init__(folder, monkeypatch)
        self.context = dispatch.AdminContext(config_dir=folder, is_pacemaker=True, wait=False)
        self.previewed = DraftResult(command="")
        self.replace_tool("cibadmin", script)
        Path(f"{self.path}.options").touch()
        self.write(NODES, schema, resources, constraints)
        self.transition()

    def hbctl(self, line: str) -> int:
        """Run a command in this process and return its exit code. Raises ControlError if it is refused."""
        words = shlex.split(line)
        command = command_group.load_command(path := " ".join(words[:2]))
        invocation = Invocation(yes=True)
        invocation.open_channel = lambda *_, **__: contextlib.nullcontext(self)  # type: ignore[method-assign]
        with command.make_context(path, words[2:], obj=invocation) as context:
            return int(command.invoke(context))

    def change(self, line: str) -> DraftResult:
        """Run a command that must change the CIB to one that crm_verify accepts, and return its preview."""
        before = self.path.read_text()
        assert self.hbctl(line) == 0 and self.path.read_text() != before, self.previewed
        assert_valid_cib(self.path)
        assert "pcmk-verify" not in self.list_findings(), self.previewed
        return self.previewed

    def refuse(self, line: str) -> str:
        """Run a command that must fail and change nothing, and return the code of its error."""
        before = self.path.read_text()
        try:
            assert self.hbctl(line) == 1, self.previewed
            code = self.list_findings("error")[0]
        except ControlError as error:
            code = error.code
        assert self.path.read_text() == before
        return code

    def fail_operation(self, key: str) -> None:
        """Let an operation such as "web_start_0" fail in later transitions, with an error that rules out all nodes."""
        Path(f"{self.path}.options").write_text(" ".join(f"--op-fail {key}@{node}=6" for node in NODES))

    def is_unchanged_by(self, line: str) -> bool:
        return self.hbctl(f"{line} --dry-run") == 0 and not self.previewed.changed

    def list_findings(self, severity: str = "warning") -> list[str]:
        return [f.code for findings in self.previewed.findings.values() for f in findings if f.severity == severity]

    # -- The channel of hbctl ------------------------------------------------------------------------------------------

    def query(self, request: QueryRequest[Any]) -> Any:
        return dispatch.run_query(request, self.context)

    def preview(self, request: ChangeRequest) -> DraftResult:
        self.previewed = dispatch.preview_change(request, self.context)
        return self.previewed

    def apply(self, request: ChangeRequest, base: str, on_progress: dispatch.ProgressCallback, **_: Any) -> ApplyResult:
        return dispatch.apply_change(request, self.context, base, on_progress)


class SteppedCluster(CibFile):
    """A cluster whose scheduler acts only in `transition`, where every operation succeeds.

    The nodes are a, b and c. The resource `db` has the promotion score 10 on a, and 5 on the others.
    """

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(directory, monkeypatch)
        self.undo_id = ""  # of the last action that was executed
        for name in ("POLL_INTERVAL_S", "REACTION_TIME_S"):
            monkeypatch.setattr(backend, name, 0.0)

    def start(
        self, resources: str, constraints: str = "", *, nodes: str = "abc", schema: str = "pacemaker-3.9"
    ) -> None:
        self.write(nodes, schema, resources, constraints, _STICKINESS)
        for node in nodes:
            self.run(f"crm_attribute --type status --node {node} --name master-db --update {10 if node == 'a' else 5}")
        self.transition()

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
            self.undo_id = response.plan.undo_id
            if interference:
                self.run(interference)
            self.transition()
            result = await server.wait_settled(response.command_id, 120)
            assert result.done
            return result

        return asyncio.run(run())


def list_problems(c: SteppedCluster) -> dict[str, str]:
    """Return the state of each health problem, by its code."""
    return {problem.code: problem.state for problem in evaluate_health(c.read_status()).problems}


def list_codes(result: SettleResult) -> list[str]:
    return [message.code for message in result.messages]


def get_refusal(plan: ActionPlan) -> str:
    return plan.refusal.code if plan.refusal is not None else ""
