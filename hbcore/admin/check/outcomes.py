"""Say what happens to each group if its node loses power, for `hbctl config check`, setup and previews.

This is not a preflight check, because pulse runs those and must not load the engine.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from hbcore.admin.check import drbd
from hbcore.config.syntax.values import format_time
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.operator.what_if import forecast_from_config
from hbcore.model.commands import PlanStep
from hbcore.model.config import SECOND, ClusterConfig, GroupDef, Problem, Severity, SourceLocation
from hbcore.model.timing import STANDARD

SLOW_DEADTIME_NS = 10 * SECOND  # heartbeat tutorials recommend 30 s; the wan profile uses 5 s
# By the code of the forecast's step. It is a warning if a group stays down although no setting asks for that.
OUTCOMES: dict[str, tuple[Severity, str]] = {
    "": (Severity.NOTE, "power-loss-timed"),
    "after-watchdog": (Severity.NOTE, "power-loss-timed"),
    "after-probe": (Severity.NOTE, "power-loss-unfenced"),
    "after-fencing": (Severity.NOTE, "power-loss-fenced"),
    "plan-awaits-leader": (Severity.NOTE, "power-loss-leader"),
    "no-node-left": (Severity.NOTE, "power-loss-no-node"),
    "takeover-after-delay": (Severity.NOTE, "power-loss-delayed"),
    Blocker.HOME_ABSENT: (Severity.NOTE, "power-loss-manual"),
    Blocker.AFTER: (Severity.NOTE, "power-loss-dependent"),
    Blocker.TOGETHER: (Severity.NOTE, "power-loss-dependent"),
    "waits-for-fencing": (Severity.WARNING, "power-loss-confirm"),
    Blocker.REPLICA_PEER_UNFENCED: (Severity.WARNING, "power-loss-drbd-unfenced"),
    Blocker.REPLICA_UNCONFIRMED: (Severity.WARNING, "power-loss-drbd-unprotected"),
}


def list_outcomes(
    config: ClusterConfig,
    previous: ClusterConfig | None = None,
    *,
    check_host: bool = True,
    locations: Mapping[str, str] | None = None,
) -> list[Problem]:
    """Return one outcome for each group, and then the remedy if the deadtime makes them slow.

    Args:
        config: A valid configuration.
        previous: The valid one that it replaces. A group is left out if neither it nor its outcome changes.
        check_host: Read this host's DRBD configuration. Otherwise it is assumed to rule out stale data.
        locations: See `forecast_from_config`.
    """
    unprotected = drbd.list_unprotected_groups(config) if check_host else []
    steps = forecast_from_config(config, unprotected, locations)
    groups = [group for group in config.groups if group.name in steps]
    if previous is not None:
        old_steps = forecast_from_config(previous, unprotected, locations)
        unchanged = {group.digest() for group in previous.groups if old_steps.get(group.name) == steps.get(group.name)}
        groups = [group for group in groups if group.digest() not in unchanged]
    outcomes = [_describe(config, group, steps[group.name]) for group in groups]
    if any(steps[group.name].kind == "move" for group in groups):
        outcomes += _check_deadtime(config)
    return outcomes


def describe_outcome(config: ClusterConfig, group: GroupDef) -> Problem | None:
    """Return the outcome for one group without DRBD, or None if a valid configuration gives it no node."""
    step = forecast_from_config(config).get(group.name)
    return _describe(config, group, step) if step else None


def _describe(config: ClusterConfig, group: GroupDef, step: PlanStep) -> Problem:
    awaits_fence = step.kind == "move" and step.outage_ns < 0  # possibly for a group that this one depends on
    severity, code = OUTCOMES["after-fencing" if awaits_fence else step.code]
    if code == "power-loss-confirm" and step.node in config.fenceable_nodes:
        code = "power-loss-confirm-storage"
    if code == "power-loss-confirm" and not config.uses_majority:  # a watchdog proves nothing to a single peer
        code = "power-loss-confirm-pair"
    if code == "power-loss-manual" and config.fence_method(step.node, group) == "manual":
        code = "power-loss-manual-confirm"
    args = {
        "group": group.display_name,
        "node": step.node,
        "to": step.to,
        "delay": format_time(max(step.outage_ns, group.takeover_delay_ns)),
        "allowance": format_time(config.timing.stop_allowance_ns),
    }
    return Problem(group.location, severity, code, tuple(args.items()))


def _check_deadtime(config: ClusterConfig) -> Iterator[Problem]:
    if config.timing.deadtime_ns >= SLOW_DEADTIME_NS:
        args = (("deadtime", format_time(config.timing.deadtime_ns)), ("default", format_time(STANDARD.deadtime_ns)))
        yield Problem(SourceLocation("ha.cf"), Severity.NOTE, "deadtime-slow", args)
