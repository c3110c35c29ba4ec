"""Hosts that pass the checks of the setup flows, without SSH."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, TypeVar, cast

from hbcore.admin.provision.checklist import SUBJECTS, CheckIssue, Checklist
from hbcore.admin.provision.facade import CheckedPlan, ImportResult, ProvisionOutcome, ProvisionSession, SetupOptions
from hbcore.admin.provision.plan import ProvisionPlan, ProvisionStep
from hbcore.api.errors import make_message
from hbcore.api.requests.config_files import InstallFiles
from hbcore.messages import format_message

T = TypeVar("T")

KEEPALIVED_CONF = """\
vrrp_instance web {{
    interface eth0
    virtual_router_id 51
    priority {priority}
    virtual_ipaddress {{
        192.168.100.100/24
    }}
}}
"""


def write_keepalived_files() -> None:
    for node, priority in (("node1", 150), ("node2", 100)):
        Path(f"{node}.conf").write_text(KEEPALIVED_CONF.format(priority=priority))


def configure_this_host() -> None:
    Path("ha.d").mkdir()
    Path("ha.d/ha.cf").touch()


def _build_plan(*nodes: str) -> CheckedPlan:
    steps = [
        ProvisionStep(node, cast(Any, None), InstallFiles(files={}), "", [make_message(f"setup-step-{step}")])
        for step in ("write", "unit", "start")
        for node in nodes
    ]
    outcome = ProvisionOutcome(
        joined=True,
        messages=[make_message("setup-ready", nodes=", ".join(nodes))],
        missing=[make_message("node-not-fenced", node=nodes[-1])],
    )
    files = {"ha.cf": [f"node {' '.join(nodes)}", "mcast eth0 225.0.0.1"]}
    plan = ProvisionPlan(nodes=list(nodes), findings=[], steps=steps, files=files, verify=lambda *_: outcome)
    text = format_message("setup-will-fix", text=format_message("adopt-disable", unit="nginx"))
    checklist = Checklist(list(nodes), list(SUBJECTS), [CheckIssue("services", nodes[-1], "planned", "", text)])
    return CheckedPlan(checklist, plan, holders=nodes[:1])


class FakeProvisionSession(ProvisionSession):
    async def _call(self, function: Callable[[], T]) -> T:
        return function()

    async def check_cluster(self, options: SetupOptions) -> CheckedPlan:
        return _build_plan("node1", "node2")

    async def check_new_node(self, cluster: str, target: str, request: object, *, overwrite: bool) -> CheckedPlan:
        return _build_plan("node4")

    async def check_restart(self, target: str) -> CheckedPlan:
        return _build_plan("node1")

    async def check_installation(self, targets: Sequence[str], result: ImportResult) -> CheckedPlan:
        return _build_plan("node1", "node2")

    async def import_hosts(self, targets: Sequence[str], path: str) -> ImportResult:
        return await self.import_files(["node1=node1.conf", "node2=node2.conf"])

    async def run(self, plan: ProvisionPlan, on_step: Callable[[int], object]) -> ProvisionOutcome:
        return plan.verify(lambda message: None, 0.0)
