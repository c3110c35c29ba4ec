"""Raise the alarms of a group with a `patroni` check. Each node speaks for its own member, and the leader for all."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from hbcore.api.analysis.alarms import RaiseAlarm
from hbcore.api.schema.status import CheckStatus
from hbcore.engine.state import EngineState


def add_patroni_alarms(state: EngineState, checks: Iterable[CheckStatus], alarm: RaiseAlarm) -> None:
    """Raise an alarm for whatever keeps a failover from being lossless, or from being known to be."""
    for check in checks:
        if (report := check.patroni) is None or not state.is_enabled(check.group):
            continue
        name = check.group
        args = {"group": state.groups[name].definition.display_name, "node": state.node_name}
        if report.error:
            alarm("alarm-patroni-unknown", name, reason=report.coded, **args)
        elif report.own is None:
            alarm("alarm-patroni-unlisted", name, member=report.member, **args)
        elif not report.own.is_running:
            alarm("alarm-patroni-member", name, state=report.own.state, **args)
        elif report.watchdog_failed:
            alarm("alarm-patroni-watchdog", name, **args)
        if not report.is_leader:
            continue
        if report.paused:
            alarm("alarm-patroni-paused", name, **args)
        if not report.synchronous:
            alarm("alarm-patroni-async", name, **args)
        elif not any(member.in_sync for member in report.members):
            alarm("alarm-patroni-blocked" if report.strict else "alarm-patroni-no-replica", name, **args)


def add_password_alarms(state: EngineState, unusable: Mapping[str, str], alarm: RaiseAlarm) -> None:
    """Raise an alarm for each group whose password is in `unusable`, which has the reason by path."""
    for group in state.config.list_groups_of(state.node_name):
        for _, path in group.patroni_check.secrets if group.patroni_check else ():
            if path in unusable:
                args = {"group": group.display_name, "node": state.node_name, "path": path}
                alarm("alarm-patroni-password", group.name, reason=unusable[path], **args)
