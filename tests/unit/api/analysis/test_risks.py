"""Which risks a status has, and what an acceptance covers."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.risks import list_open_risks, list_risks
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus, FenceDeviceStatus, Protection, RiskAcceptance
from hbcore.cli.render import Colorizer
from hbcore.cli.status_text import format_status
from hbcore.config.edit import group_edit
from hbcore.config.parsers import hbcore_yaml
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded
from tests.support.tui.memory_cluster import NODE1, NODE2, degraded_status, healthy_status


class ForcedColorizer(Colorizer):
    def __init__(self) -> None:
        self.enabled = True


def accept_all(status: ClusterStatus) -> ClusterStatus:
    acceptances = [
        RiskAcceptance(risk=risk.name, reason="lab", nodes=risk.nodes, groups=risk.groups)
        for risk in list_risks(status)
    ]
    assert acceptances
    return replace(status, accepted_risks=acceptances)


def with_gap(status: ClusterStatus, code: str, **args: str) -> ClusterStatus:
    protection = Protection(level="none", gaps=[Message(code=code, text=coded(f"gap-{code}", **args))])
    return replace(status, protection=protection, groups=[replace(g, protection=protection) for g in status.groups])


def fence_only(status: ClusterStatus, node: str) -> ClusterStatus:
    return replace(status, fence_devices=[FenceDeviceStatus(node=node, agent="fence_apc", checked_at=status.at)])


def with_one_group(*, exclusive: bool) -> ClusterStatus:
    status = healthy_status()
    return replace(status, groups=[replace(status.groups[0], title="web", exclusive=exclusive)])


@pytest.mark.parametrize(
    ("home", "is_fenced", "fix"),
    [(None, False, "awaits-proof"), (NODE1, True, "has-home"), (NODE1, False, "manual-failover")],
)
def test_fix_for_a_group_that_needs_an_operator_names_its_cause(home: str | None, is_fenced: bool, fix: str) -> None:
    status = with_one_group(exclusive=True)
    devices = [FenceDeviceStatus(node=node.name, agent="fence_apc") for node in status.nodes if is_fenced]
    status = replace(status, fence_devices=devices, groups=[replace(status.groups[0], takeover="manual", home=home)])
    (risk,) = (risk for risk in list_risks(status) if risk.name == "manual-failover")
    assert risk.fix == format_message(f"risk-fix-{fix}")


@pytest.mark.parametrize(
    ("gap", "exclusive", "stake"),
    [
        ("H5", True, "data"),
        ("H5", False, "address"),
        ("no-status", True, "data"),  # a second copy would go unnoticed
        ("no-status", False, "availability"),
        ("no-process", True, "availability"),
    ],
)
def test_risk_names_the_worst_that_it_can_do_to_a_group(gap: str, exclusive: bool, stake: str) -> None:
    (risk,) = list_risks(with_gap(with_one_group(exclusive=exclusive), gap))
    assert risk.endangers == format_message(f"risk-stake-{stake}", groups="web")


@pytest.mark.parametrize(("gap", "stake"), [("H1", "data"), ("H5", "availability")])
def test_node_without_a_fence_device_endangers_data_if_a_pair_takes_over_regardless(gap: str, stake: str) -> None:
    *_, risk = list_risks(fence_only(with_gap(with_one_group(exclusive=True), gap), NODE1))
    assert risk.name == "unfenced-node"
    assert format_message(f"risk-stake-{stake}", groups="web") in risk.endangers


def test_acceptance_does_not_cover_a_later_exclusive_group() -> None:
    status = accept_all(with_gap(healthy_status(), "H5"))
    assert list_open_risks(status) == []
    added = replace(status.groups[0], name="192.0.2.9", title="mail", exclusive=False)
    assert list_open_risks(replace(status, groups=[*status.groups, added])) == [], "the machines are the same"
    added = replace(added, exclusive=True)
    (risk,) = list_open_risks(replace(status, groups=[*status.groups, added]))
    assert (risk.name, risk.uncovered) == ("paused-vm", ["mail"])


def test_acceptance_does_not_cover_another_node() -> None:
    status = accept_all(fence_only(healthy_status(), NODE1))
    assert [(risk.name, risk.uncovered) for risk in list_open_risks(fence_only(status, NODE2))] == [
        ("unfenced-node", [NODE1])
    ]
    broken_guard = accept_all(with_gap(healthy_status(), "H6", error="no nf_tables", seconds="5"))
    assert [risk.uncovered for risk in list_open_risks(replace(broken_guard, node=NODE2))] == [[NODE2]]
    disabled_guard = accept_all(with_gap(healthy_status(), "H6", error="guard: off", seconds="5"))
    assert list_open_risks(replace(disabled_guard, node=NODE2)) == []


def test_acceptance_of_a_fixed_risk_is_listed_as_resolved() -> None:
    status = with_gap(accept_all(with_gap(healthy_status(), "H5")), "H3")
    assert [(risk.name, risk.state) for risk in list_risks(status)] == [
        ("no-ping-node", "open"),
        ("paused-vm", "resolved"),
    ]


def test_acceptance_changes_neither_health_nor_alarms() -> None:
    status = fence_only(degraded_status(), NODE1)
    assert status.alarms and evaluate_health(accept_all(status)) == evaluate_health(status)
    before, after = (format_status(item, ForcedColorizer(), 0.0) for item in (status, accept_all(status)))
    assert before[: before.index("")] == after[: after.index("")]


def test_status_of_a_healthy_cluster_highlights_only_open_risks() -> None:
    def is_highlighted(status: ClusterStatus) -> bool:
        return any(
            color in line for line in format_status(status, ForcedColorizer(), 0.0) for color in ("[31m", "[33m")
        )

    status = fence_only(healthy_status(), NODE1)
    assert is_highlighted(status) and not is_highlighted(accept_all(status))


def test_acceptance_follows_a_renamed_group_and_ends_with_a_deleted_one() -> None:
    yaml = "schema: 1\naccepted_risks:\n  paused-vm: {reason: lab, groups: [192.0.2.1, 192.0.2.2]}\n"
    files = group_edit.GroupFiles("a 192.0.2.1\na 192.0.2.2\n", yaml)
    files = group_edit.delete(group_edit.edit(files, 0, group_edit.GroupEdit(replaced={0: "192.0.2.3"})), 1)
    parsed, problems = hbcore_yaml.parse(files.yaml)
    assert not problems and [accepted.groups for accepted in parsed.accepted_risks] == [("192.0.2.3",)]


def test_acceptance_without_a_reason_is_an_error() -> None:
    parsed, problems = hbcore_yaml.parse("schema: 1\naccepted_risks:\n  paused-vm: {nodes: [a]}\n")
    assert not parsed.accepted_risks and [problem.code for problem in problems] == ["no-value"]
