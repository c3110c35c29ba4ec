"""Reject OCF resources that serve only after the `promote` action, which hbcored never runs.

Such a resource would start as a replica, and its monitor would report success. Several agents declare `promote` but
also run a single instance, so the decision depends on the agent and its parameters. The tables follow the source of
resource-agents 4.12 and 4.18, and apply to an agent of that name from any provider.
"""

from __future__ import annotations

from pathlib import Path

from hbcore.agents import metadata
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import ResolvedAgent
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import Resource

# Agents that run a single instance unless one of these parameters is set. Each has the values that need no promotion.
REPLICATION_PARAMETERS: dict[str, dict[str, tuple[str, ...]]] = {
    "mysql": {"replication_user": (), "replication_passwd": ()},
    "pgsql": {"rep_mode": ("none", "slave")},  # "slave" is a permanent standby of a primary outside the cluster
    "redis": {"wait_last_known_master": ("false", "no", "off", "0"), "tunnel_port_map": ()},
    "SAPInstance": {"ERS_InstanceName": ()},
    "db2": {},  # HADR is configured in the database, not in the agent
    "portblock": {},  # outside a promotable clone, its start applies `action`
}
ALWAYS_PROMOTABLE = ("galera", "mariadb")  # they call ocf_is_ms only to refuse to start without promotion


def requires_promotion(path: Path) -> bool:
    """True if the OCF agent in this file needs promotion, whatever its parameters are."""
    if path.name in REPLICATION_PARAMETERS or not metadata.declares_promote(path):
        return False
    return path.name in ALWAYS_PROMOTABLE or not metadata.detects_promotable_mode(path)


def check_promotion(agent: ResolvedAgent, resource: Resource, line: int, findings: ProblemReport) -> None:
    """Add an error to `findings` if the resource needs promotion, or a warning if its agent leaves that open."""
    if agent.kind is not AgentClass.OCF or not metadata.declares_promote(agent.path):
        return
    agent_type = agent.name.rpartition(":")[2]
    if (parameters := REPLICATION_PARAMETERS.get(agent_type)) is not None:
        given = {name: value for name, _, value in (arg.partition("=") for arg in agent.args)}
        if names := [name for name, harmless in parameters.items() if given.get(name, "") not in ("", *harmless)]:
            findings.error(line, "agent-promotable-param", resource=resource.name, name=names[0])
    elif not requires_promotion(agent.path):
        findings.warning(line, "agent-maybe-promotable", resource=resource.name, agent=f"ocf:{agent.name}")
    else:
        findings.error(line, "agent-promotable", resource=resource.name, agent=f"ocf:{agent.name}")
