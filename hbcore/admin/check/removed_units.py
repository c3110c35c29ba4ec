"""Reject a change after which systemd would start a unit of an exclusive group on every node.

A unit that loses its gate is disabled, but that does not keep another unit from pulling it in
(docs/design/resources.md#gates).
"""

from __future__ import annotations

from pathlib import Path

from hbcore.agents.lookup import AgentPaths, map_units
from hbcore.config.syntax.lines import ProblemReport
from hbcore.daemon.drivers.unit_gate_plan import plan_gates, plan_mount_gates
from hbcore.host.services import find_starter, has_systemd
from hbcore.model.config import ClusterConfig, Problem


def find_problems(old: ClusterConfig, new: ClusterConfig, config_dir: Path, node: str) -> tuple[Problem, ...]:
    """Return an error for each gated unit that the change removes, and that a unit of this host would then start."""
    findings = ProblemReport("haresources")
    if not has_systemd() or node in new.witnesses:
        return ()
    old_gates, _ = _list_units(old, config_dir)
    new_gates, managed = _list_units(new, config_dir)
    removed = old_gates - new_gates - managed
    try:
        for unit in sorted(removed):
            # A resource may go on pulling in a service, as nfs-server does with its helpers. It may not pull in a
            # mount, which nothing would unmount when the group moves.
            if starter := find_starter(unit, removed, managed if unit.endswith(".mount") else set()):
                findings.error(0, "unit-left-pulled-in", unit=unit, starter=starter)
    except OSError as error:
        findings.warning(0, "units-unchecked", reason=error.strerror)
    return findings.finish()


def _list_units(config: ClusterConfig, config_dir: Path) -> tuple[set[str], set[str]]:
    """Return the units that have a gate, and those that are resources."""
    units = map_units(config.groups, AgentPaths(config_dir))
    return {*plan_gates(config.groups, units), *plan_mount_gates(config.groups, "")}, set(units.values())
