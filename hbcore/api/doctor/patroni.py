"""Diagnose the settings of Patroni that decide whether a failover can lose commits."""

from __future__ import annotations

import re
from collections.abc import Iterator

from hbcore.api.doctor.rules import DoctorFinding, FindingSeverity
from hbcore.api.node_facts import NodeFacts, PatroniFact

# Earlier releases overwrite the leader key in etcd without comparing it (https://github.com/patroni/patroni/pull/2689).
MIN_VERSION = (3, 0, 3)


def diagnose_patroni(facts: NodeFacts) -> Iterator[DoctorFinding]:
    """Yield the findings for each Patroni that a group follows on one node."""
    for fact in facts.patroni:
        args = {"group": fact.group, "version": fact.version, "reason": fact.error}
        for severity, code, fix in _list_problems(fact):
            yield DoctorFinding(facts.node, severity, code, fix, args)


def _list_problems(fact: PatroniFact) -> Iterator[tuple[FindingSeverity, str, str]]:
    if fact.error:
        yield "note" if fact.is_http else "warning", "dr-patroni-unknown", ""
        return
    if tuple(map(int, re.findall(r"\d+", fact.version)[:3])) < MIN_VERSION:
        yield "error", "dr-patroni-version", "fix-patroni-version"
    if not fact.is_synchronous:
        yield "error", "dr-patroni-async", "fix-patroni-async"
    if fact.has_watchdog_failed:
        yield "error", "dr-patroni-watchdog-failed", "fix-patroni-watchdog-failed"
    elif fact.requires_watchdog is None:
        yield "note", "dr-patroni-watchdog-unknown", ""
    elif not fact.requires_watchdog:
        yield "warning", "dr-patroni-no-watchdog", "fix-patroni-no-watchdog"
    if fact.is_http:
        yield "note", "dr-patroni-http", "fix-patroni-http"
