"""A managed unit that follows hbcored through other units is refused, and raises an alarm."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.check import units as unit_checks
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import ResolvedAgent
from hbcore.config.syntax.lines import ProblemReport
from hbcore.daemon.monitors.units import check_units
from hbcore.host import services
from tests.support.config.profiles import parse_valid


@pytest.mark.parametrize(("state", "has_cycle"), [("active", True), ("inactive", False)])
def test_unit_after_a_target_that_waits_for_hbcored_is_reported(
    monkeypatch: pytest.MonkeyPatch, state: str, has_cycle: bool
) -> None:
    properties = {
        "hbcored.service": "ActiveState=active\nBefore=report.service",
        "report.service": f"ActiveState={state}\nBefore=multi-user.target",
        "multi-user.target": "ActiveState=active\nBefore=app.service",
        "app.service": "ActiveState=active\nAfter=multi-user.target\nBefore=hbcored.service\nExecStart={ path=/a ;",
    }

    def show(*args: str) -> str:
        names = args[args.index("--") + 1 :]
        return "\n\n".join(f"Id={name}\nLoadState=loaded\n{properties[name]}" for name in names)

    monkeypatch.setattr(services, "has_systemd", lambda: True)
    monkeypatch.setattr(services, "_run_systemctl", show)
    (group,) = parse_valid("", "", "node1 10.0.0.1 systemd:app\n").groups
    _, app = group.resources
    alarms = [(warning.code, warning.args["other"]) for warning in check_units([group], {app: app.kind}, {}).warnings]
    assert alarms == [("alarm-unit-order", "report.service")] * has_cycle

    findings = ProblemReport("haresources")
    agent = ResolvedAgent(AgentClass.SYSTEMD, Path("/lib/systemd/system", app.kind), (), app.kind)
    unit_checks.check_units([unit_checks.ConfiguredAgent(agent, app, 1, group)], findings)
    assert [problem.code for problem in findings.finish() if problem.is_refusal] == ["unit-order-cycle"] * has_cycle
