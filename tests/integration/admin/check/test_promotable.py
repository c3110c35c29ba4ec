"""`hbctl config check` rejects OCF resources that need promotion, judged with the installed resource-agents."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.check.promotable import check_promotion
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import ResolvedAgent
from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.storage.config_versions import VersionStore
from hbcore.model.config import Resource, Severity
from tests.support.config.invalid_configs import BASE, write_config


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/Stateful")
@pytest.mark.parametrize(
    ("resource", "code"),
    [
        ("Stateful", "agent-promotable"),
        ("galera::wsrep_cluster_address=gcomm://a,b", "agent-promotable"),
        ("mariadb::node_list=a", "agent-promotable"),
        ("conntrackd", "agent-promotable"),
        ("mysql::replication_user=repl", "agent-promotable-param"),
        ("pgsql::rep_mode=sync", "agent-promotable-param"),
        ("redis::wait_last_known_master=true", "agent-promotable-param"),
        ("mysql::datadir=/srv/mysql", ""),
        ("pgsql", ""),
        ("pgsql::rep_mode=none", ""),
        ("redis", ""),
        ("db2::instance=db2inst1", ""),
        ("oracle::sid=orcl", ""),
        ("Dummy", ""),
    ],
)
def test_only_a_resource_that_needs_promotion_is_rejected(resource: str, code: str, tmp_path: Path) -> None:
    files = {
        **BASE,
        "haresources": f"node1 192.168.100.100/24 Filesystem::/dev/null::/srv::ext4 ocf:heartbeat:{resource}\n",
    }
    result = run_preflight(write_config(tmp_path / "ha.d", files))
    assert [problem.code for problem in result.problems if "promotable" in problem.code] == ([code] if code else [])
    assert (result.config is None) == bool(code)


@pytest.mark.parametrize(("source", "severity"), [("", Severity.ERROR), ("ocf_is_ms && demote", Severity.WARNING)])
def test_unknown_agent_is_judged_by_its_source(source: str, severity: Severity, tmp_path: Path) -> None:
    (path := tmp_path / "store").write_text(f'<action timeout="90" name="promote" />\n{source}\n')
    findings, agent = ProblemReport("haresources"), ResolvedAgent(AgentClass.OCF, path, (), "site:store")
    check_promotion(agent, Resource("store", "ocf", "site:store"), 1, findings)
    assert [problem.severity for problem in findings.finish()] == [severity]


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/Stateful")
@pytest.mark.parametrize(
    ("resource", "directive", "code"),
    [
        ("ocf:heartbeat:Stateful", "", "agent-promotable"),
        ("ocf:removed:agent", "", "agent-missing"),
        ("ocf:heartbeat:Dummy::stat=/run/a", "", "ocf-param-near"),
        ("", "respawn root /nonexistent", "respawn-no-program"),
    ],
)
def test_changed_package_does_not_keep_a_node_from_starting_with_its_committed_version(
    resource: str, directive: str, code: str, tmp_path: Path
) -> None:
    files = {**BASE, "ha.cf": f"bcast lo\nnode node1 node2\n{directive}\n"}
    directory = write_config(tmp_path / "ha.d", {**files, "haresources": f"node1 10.0.0.1/24/lo {resource}\n"})

    def judge(*, joining: bool, is_committed: bool = True) -> tuple[bool, list[Severity]]:
        committed = VersionStore(directory).read_files() if is_committed else None
        result = run_preflight(directory, "node1", joining=joining, committed=committed)
        return result.config is not None, [problem.severity for problem in result.problems if problem.code == code]

    assert judge(joining=True, is_committed=False) == (False, [Severity.ERROR]), "a new configuration is still refused"
    assert judge(joining=True) == (True, [Severity.WARNING])
    assert judge(joining=False)[0] is (not directive)
