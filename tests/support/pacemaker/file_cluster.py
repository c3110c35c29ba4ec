"""A Pacemaker cluster without daemons: the real tools work on a CIB file, and crm_simulate executes each transition."""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element

import pytest

from hbcore.admin import dispatch
from hbcore.api.errors import ControlError
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema import ApplyResult, DraftResult
from hbcore.cli import tree
from hbcore.cli.command import Invocation
from hbcore.pacemaker import tools
from hbcore.pacemaker.tools import parse_xml

NODES = ("node1", "node2", "node3")
TOOLS = ("cibadmin", "crm_attribute", "crm_mon", "crm_simulate", "crm_verify")
COROSYNC_TOOLS = ("corosync-cmapctl", "corosync-quorumtool")  # they report nothing
WRAPPER = """#!/bin/sh
[ -z "$CIB_file" ] || exec {tool} "$@"
export CIB_file={cib}
{tool} "$@" || exit
[ "$1" != --patch ] || {simulate} --xml-file {cib} --simulate $(cat {cib}.options) --save-output {cib} >/dev/null
[ "$1" != --patch ] || [ ! -s {cib}.options ] || {simulate} --xml-file {cib} --simulate --save-output {cib} >/dev/null
exit 0
"""
CIB = """<cib crm_feature_set="3.16.1" validate-with="{schema}" epoch="1" num_updates="0" admin_epoch="0"
 have-quorum="1" dc-uuid="1"><configuration>
<crm_config><cluster_property_set id="cib-bootstrap-options">
  <nvpair id="fencing" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes>{nodes}</nodes><resources>{resources}</resources><constraints>{constraints}</constraints>
</configuration><status>{states}</status></cib>"""
NODE_STATE = '<node_state id="{}" uname="{}" in_ccm="true" crmd="online" join="member" expected="member"/>'


class FileCluster:
    """Three online nodes. Until the test ends, the tools on PATH take the file for the live cluster.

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
        """Create the cluster with this XML. The default schema is the newest that the installed Pacemaker has."""
        self.path = folder / "cib.xml"
        self.context = dispatch.AdminContext(config_dir=folder, is_pacemaker=True, wait=False)
        self.previewed = DraftResult(command="")
        schema = schema or self.run_xml("cibadmin", "--empty").attrib["validate-with"]
        nodes = "".join(f'<node id="{n}" uname="{name}"/>' for n, name in enumerate(NODES, 1))
        states = "".join(NODE_STATE.format(n, name) for n, name in enumerate(NODES, 1))
        self.path.write_text(
            CIB.format(schema=schema, nodes=nodes, states=states, resources=resources, constraints=constraints)
        )
        self.run("crm_simulate", "--xml-file", str(self.path), "--simulate", "--save-output", str(self.path))
        Path(f"{self.path}.options").touch()
        (folder / "bin").mkdir()
        for name in (*TOOLS, *COROSYNC_TOOLS):
            script = WRAPPER.format(tool=shutil.which(name), cib=self.path, simulate=shutil.which("crm_simulate"))
            (folder / "bin" / name).write_text(script if name in TOOLS else "#!/bin/sh\n")
            (folder / "bin" / name).chmod(0o755)
        monkeypatch.setattr(tools, "TIMEOUT_S", 300.0)  # for a busy machine
        monkeypatch.setenv("PATH", f"{folder / 'bin'}:{os.environ['PATH']}")

    def run(self, *argv: str) -> str:
        result = subprocess.run(argv, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result
        return result.stdout

    def run_xml(self, *argv: str) -> Element:
        root = parse_xml(self.run(*argv))
        assert root is not None
        return root

    def hbctl(self, line: str) -> int:
        """Run a command in this process and return its exit code. Raises ControlError if it is refused."""
        words = shlex.split(line)
        command = tree.load_command(path := " ".join(words[:2]))
        invocation = Invocation(yes=True)
        invocation.open_channel = lambda host=None: contextlib.nullcontext(self)  # type: ignore[method-assign]
        with command.make_context(path, words[2:], obj=invocation) as context:
            return int(command.invoke(context))

    def change(self, line: str) -> DraftResult:
        """Run a command that must change the CIB to one that crm_verify accepts, and return its preview."""
        before = self.path.read_text()
        assert self.hbctl(line) == 0 and self.path.read_text() != before, self.previewed
        self.run("crm_verify", "--xml-file", str(self.path), "--verbose")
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

    def find(self, path: str) -> list[Element]:
        """Return the elements at a path that may begin anywhere in the configuration."""
        root = parse_xml(self.path.read_text())
        assert root is not None
        return root.findall(f"configuration//{path}")

    def locate(self, resource: str, role: str = "") -> list[str]:
        """Return the nodes on which crm_mon shows a resource, in any role or in the given one."""
        items = self.run_xml("crm_mon", "--output-as=xml").iterfind(f"resources//resource[@id='{resource}']")
        return sorted(n.attrib["name"] for item in items if role in ("", item.get("role")) for n in item.iter("node"))

    # -- The channel of hbctl ------------------------------------------------------------------------------------------

    def query(self, request: QueryRequest[Any]) -> Any:
        return dispatch.run_query(request, self.context)

    def preview(self, request: ChangeRequest) -> DraftResult:
        self.previewed = dispatch.preview_change(request, self.context)
        return self.previewed

    def apply(self, request: ChangeRequest, base: str, on_progress: dispatch.ProgressCallback, **_: Any) -> ApplyResult:
        return dispatch.apply_change(request, self.context, base, on_progress)
