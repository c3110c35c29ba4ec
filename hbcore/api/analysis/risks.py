"""List the risks of a cluster: standing weaknesses that exist even while it is healthy.

A risk is a protection gap, a node without a fence device, or a group that does not fail over automatically. An
administrator can accept one, for the nodes and groups that it affects at that time. It is open again as soon as it
affects another.

Acceptance changes only how a risk is displayed. This module is the only reader of `ClusterStatus.accepted_risks`, and
neither the engine nor the evaluation of health and alarms may import it.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, get_args

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.summary import list_addresses
from hbcore.api.command_support import COMMAND_SUPPORT
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus, GroupStatus, RiskAcceptance
from hbcore.messages import CATALOG, format_message
from hbcore.messages.coded_text import get_argument
from hbcore.messages.i18n import first_sentence

UNFENCED_NODE, MANUAL_FAILOVER = "unfenced-node", "manual-failover"

_Stake = Literal["data", "address", "availability"]


class _RiskKind(Struct, frozen=True):
    """The risk that a protection gap stands for.

    Attributes:
        name: Its key in hbcore.yaml.
        harms_data: An exclusive group can run twice, or on stale data.
        duplicates_addresses: A virtual IP can be active on two nodes.
    """

    name: str
    harms_data: bool = True
    duplicates_addresses: bool = True

    def find_stake(self, group: GroupStatus) -> _Stake:
        """Return the worst that is at stake for a group."""
        if self.harms_data and group.exclusive:
            return "data"
        return "address" if self.duplicates_addresses and list_addresses(group) else "availability"


def _define_downtime_risk(name: str) -> _RiskKind:
    return _RiskKind(name, harms_data=False, duplicates_addresses=False)


_RISK_BY_GAP = {  # by the code in `Protection.gaps`
    "H1": _RiskKind("no-fencing"),
    "H2": _RiskKind("partition"),
    "H3": _RiskKind("no-ping-node"),
    "H4": _RiskKind("hung-node"),
    "H5": _RiskKind("paused-vm"),
    "H6": _RiskKind("no-guard"),
    "H7": _RiskKind("weak-key"),
    "H8": _RiskKind("stale-data"),
    "H8-allowed": _RiskKind("stale-data"),
    "unfenced": _define_downtime_risk(UNFENCED_NODE),
    "lockout": _define_downtime_risk("uncovered-storage"),
    "no-status": _RiskKind("no-status", duplicates_addresses=False),
    "no-process": _define_downtime_risk("no-status"),
    "no-watchdog": _define_downtime_risk("no-watchdog"),
    "blind": _RiskKind("unanswered-probes"),
    "suspended": _RiskKind("ping-unreachable"),
    "pcmk-gap-disabled": _RiskKind("fencing-disabled"),
    "pcmk-gap-no-device": _define_downtime_risk("no-fencing"),
    "pcmk-gap-node": _define_downtime_risk(UNFENCED_NODE),
    "pcmk-gap-stopped": _define_downtime_risk("fencing-stopped"),
}
RISK_NAMES = tuple(dict.fromkeys((*(kind.name for kind in _RISK_BY_GAP.values()), MANUAL_FAILOVER)))
_GUARD_DISABLED = "guard: off"  # as the error of gap H6; any other error concerns only the responding node

RiskState = Literal["open", "accepted", "resolved"]


class Risk(Struct, frozen=True, kw_only=True):
    """One kind of risk, with everything that it affects.

    Attributes:
        name: The stable identifier, such as "paused-vm".
        state: "accepted" if an acceptance covers all of `nodes` and `groups`. "resolved" if only an acceptance is left.
        title: A short description.
        explanation: What can happen.
        fix: How to remove the risk; "" if there is no advice.
        gap: The code of the protection gap; "" if it is not one.
        nodes: The affected nodes.
        groups: The IDs of the affected groups.
        endangers: What is at stake, as in "the addresses of web", with the nodes if the risk is specific to them.
        uncovered: The names of the affected nodes and groups that `acceptance` does not cover.
        acceptance: The entry in hbcore.yaml, if there is one.
    """

    name: str
    state: RiskState
    title: str
    explanation: str = ""
    fix: str = ""
    gap: str = ""
    nodes: list[str] = []
    groups: list[str] = []
    endangers: str = ""
    uncovered: list[str] = []
    acceptance: RiskAcceptance | None = None


class _Target(Struct, frozen=True):
    """A group that a risk affects, and what it stands to lose."""

    group: GroupStatus
    stake: _Stake


class _Exposure(Struct, frozen=True):
    """A risk before acceptance is considered. `nodes` is empty unless the risk is specific to some nodes."""

    name: str
    explanation: str
    targets: list[_Target]
    nodes: list[str] = []
    gap: str = ""

    @property
    def groups(self) -> list[GroupStatus]:
        return [target.group for target in self.targets]


def list_risks(status: ClusterStatus) -> list[Risk]:
    """Return the risks in the current language, the resolved ones last. Accepting a risk does not change the order."""
    acceptances = {acceptance.risk: acceptance for acceptance in status.accepted_risks}
    risks = [_build_risk(item, acceptances.pop(item.name, None), status) for item in _find_exposures(status)]
    return risks + [
        Risk(name=name, state="resolved", title=_find_text("title", name) or name, acceptance=acceptance)
        for name, acceptance in acceptances.items()
    ]


def list_open_risks(status: ClusterStatus) -> list[Risk]:
    """Return the risks that are not accepted, or only for some of what they affect."""
    return [risk for risk in list_risks(status) if risk.state == "open"]


def describe_risk(risk: Risk) -> list[str]:
    """Return the sentences that explain a risk and its fix."""
    if risk.state == "resolved":
        return [format_message("risk-resolved")]
    return [risk.explanation, *([format_message("risk-fix", text=risk.fix)] if risk.fix else [])]


def describe_acceptance(risk: Risk) -> list[str]:
    """Return the sentences that say who accepted a risk and why, and what that does not cover."""
    if (acceptance := risk.acceptance) is None:
        return []
    code = "risk-accepted-by" if acceptance.by and acceptance.date else "risk-accepted"
    accepted = format_message(code, user=acceptance.by, date=acceptance.date, reason=acceptance.reason)
    return [accepted, *([format_message("risk-uncovered", names=", ".join(risk.uncovered))] if risk.uncovered else [])]


def _find_exposures(status: ClusterStatus) -> Iterator[_Exposure]:
    services = [group for group in status.groups if group.kind != "fencing"]
    groups_by_gap: dict[str, list[GroupStatus]] = {}
    for group in services:
        protection = status.protection if status.is_pacemaker else group.protection  # its gaps concern all groups
        for gap in protection.gaps:
            groups_by_gap.setdefault(gap.code, []).append(group)
    unfenced = _list_unfenced_nodes(status)
    exposures: dict[str, _Exposure] = {}
    for gap in status.protection.gaps:
        kind = _RISK_BY_GAP.get(gap.code) or _RiskKind(gap.code)
        nodes = _list_gap_nodes(gap, status)
        targets = [_Target(group, kind.find_stake(group)) for group in groups_by_gap.get(gap.code, [])]
        if kind.name == UNFENCED_NODE:
            unfenced = nodes or unfenced
        elif first := exposures.get(kind.name):  # several gaps can be one risk, which has one acceptance
            exposures[kind.name] = replace(
                first, explanation=f"{first.explanation}; {gap.text}", targets=first.targets + targets
            )
        else:
            exposures[kind.name] = _Exposure(kind.name, gap.text, targets, nodes, gap.code)
    yield from exposures.values()
    if unfenced:
        explanation = format_message("risk-explanation-unfenced-node", nodes=", ".join(unfenced))
        presumed = {group.name for group in groups_by_gap.get("H1", [])}  # a pair takes these over without fencing
        exposed = [group for group in services if group.exclusive and not set(unfenced) <= set(group.excluded_nodes)]
        targets = [_Target(g, "data" if g.name in presumed else "availability") for g in exposed]
        yield _Exposure(UNFENCED_NODE, explanation, targets, unfenced)
    if manual := [group for group in services if group.takeover == "manual" and group.target_state == "started"]:
        targets = [_Target(group, "availability") for group in manual]
        yield _Exposure(MANUAL_FAILOVER, format_message("risk-explanation-manual-failover"), targets)


def _list_unfenced_nodes(status: ClusterStatus) -> list[str]:
    """Return the nodes that may run a group and lack a fence device, provided that another node has one."""
    fenced = {device.node for device in status.fence_devices}
    eligible = {node for group in status.groups for node in group.prefer} if fenced else set()
    if exclusive := [set(group.excluded_nodes) for group in status.groups if group.exclusive]:
        eligible -= set.intersection(*exclusive)  # no takeover waits for these
    return [node.name for node in status.nodes if node.name in eligible - fenced]


def _list_gap_nodes(gap: Message, status: ClusterStatus) -> list[str]:
    """Return the nodes to which a gap is specific, if any."""
    if gap.code == "H6":
        return [] if get_argument(gap.coded, "error") == _GUARD_DISABLED else [status.node]
    nodes = get_argument(gap.coded, "nodes") or get_argument(gap.coded, "peer")
    return nodes.split(", ") if nodes else []


def _build_risk(exposure: _Exposure, acceptance: RiskAcceptance | None, status: ClusterStatus) -> Risk:
    nodes = exposure.nodes or sorted({node for group in exposure.groups for node in group.prefer})
    uncovered = []
    if acceptance is not None:
        covered_groups = set(acceptance.groups)
        uncovered = [node for node in nodes if node.lower() not in map(str.lower, acceptance.nodes)]
        groups = exposure.groups
        if exposure.name == "paused-vm":  # a property of the machines; only data at stake calls for a new decision
            groups = [group for group in groups if group.exclusive]
        uncovered += [group.display_name for group in groups if group.name not in covered_groups]
    fix = _find_text("fix", exposure.name)
    if exposure.name == MANUAL_FAILOVER:
        fix = _find_single_fix(exposure.groups, status) or fix
    if status.is_pacemaker and exposure.name in ("no-fencing", UNFENCED_NODE):
        fix = format_message("risk-add-stonith", command=COMMAND_SUPPORT["fence add"].alternative)
    return Risk(
        name=exposure.name,
        state="open" if acceptance is None or uncovered else "accepted",
        title=_find_text("title", exposure.name) or first_sentence(exposure.explanation).rstrip("."),
        explanation=exposure.explanation,
        fix=fix,
        gap=exposure.gap,
        nodes=nodes,
        groups=[group.name for group in exposure.groups],
        endangers=_describe_stake(exposure, status),
        uncovered=uncovered,
        acceptance=acceptance,
    )


def _find_single_fix(groups: list[GroupStatus], status: ClusterStatus) -> str:
    """Return the fix if all of these groups wait for an operator for one and the same reason; otherwise ""."""
    if status.is_pacemaker or any(status.list_group_replicas(group) for group in groups):
        return ""
    fenced = {device.node for device in status.fence_devices}
    if all(group.home and fenced.issuperset(group.prefer) for group in groups):
        return format_message("risk-fix-has-home")
    if not fenced and not any(group.home for group in groups):
        return format_message("risk-fix-awaits-proof")
    return ""


def _describe_stake(exposure: _Exposure, status: ClusterStatus) -> str:
    """Return what a risk endangers, the worst first."""
    names_by_stake: dict[_Stake, dict[str, None]] = {stake: {} for stake in get_args(_Stake)}
    for target in exposure.targets:
        names_by_stake[target.stake][target.group.display_name] = None
    text = format_message("risk-stake-separator").join(
        format_message(f"risk-stake-{stake}", groups=", ".join(names))
        for stake, names in names_by_stake.items()
        if names
    )
    nodes = ", ".join(status.short_names.get(node, node) for node in exposure.nodes)
    if text and nodes:
        return format_message("risk-stake-nodes", stake=text, nodes=nodes)
    return text or nodes


def _find_text(part: str, name: str) -> str:
    """Return the title or fix of a risk, or "" if it has none, as when a newer release reports it."""
    code = f"risk-{part}-{name}"
    return format_message(code) if code in CATALOG else ""
