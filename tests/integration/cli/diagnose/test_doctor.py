"""Test `hbctl doctor`: collecting facts from real files and sockets, and turning them into findings."""

from __future__ import annotations

import json
import os
import socket
import string
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any, get_args

import msgspec
import pytest

from hbcore.admin.check import readiness
from hbcore.admin.doctor import collect
from hbcore.agents.lookup import AgentPaths
from hbcore.api.doctor.rules import DoctorFinding, diagnose_node, diagnose_pair, has_problems, sort_findings
from hbcore.api.node_facts import (
    ClusterManagerFact,
    ConfigFileDigest,
    ConfigProblemFact,
    FailedConnection,
    HeldGroupFact,
    LinkFact,
    NodeFacts,
    OccupiedPort,
    ServiceFact,
    UncheckedFact,
    UncheckedSubject,
)
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.config.load import load_config
from hbcore.host import procfs
from hbcore.host.storage import atomic_file, node_state
from hbcore.messages import CATALOG, format_message
from hbcore.model.config import SECOND
from hbcore.model.effects import StoredState
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.forking import run_module
from tests.support.paths import ROOT

RESOURCES = (
    "node1 192.168.100.100/24/eth0 Filesystem::/dev/sdb1::/srv/absent::ext4 apache2\nnode2 systemd:nginx.service\n"
)


def hbctl(*args: str, stdin: str = "", **env: str) -> subprocess.CompletedProcess[str]:
    return run_module("hbcore.cli.hbctl", args, env={**os.environ, **env}, stdin=stdin)


# -- collecting facts --------------------------------------------------------------------------------------------------


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """The root directory of a host without systemd, on which nothing is enabled or running."""
    host_root = tmp_path / "machine"
    for folder in ("etc/rc3.d", "etc/init.d", "proc"):
        (host_root / folder).mkdir(parents=True)
    write_script(host_root / "etc/init.d/apache2")
    return host_root


def write_script(path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("#!/bin/sh\necho $1\n")
    path.chmod(0o755)


def managed_services(root: Path, tmp_path: Path) -> set[tuple[str, bool, bool]]:
    folder = tmp_path / "ha.d"
    config = load_config(folder if folder.exists() else write_config(folder, {**BASE, "haresources": RESOURCES})).config
    assert config is not None
    paths = AgentPaths(folder, init_dir=root / "etc/init.d")
    return {(s.unit, s.enabled, s.running) for s in collect.find_managed_services(config.groups, paths, root)}


def add_process(root: Path, pid: int, name: str) -> None:
    (root / "proc" / str(pid)).mkdir(parents=True)
    (root / "proc" / str(pid) / "comm").write_text(f"{name}\n")


def test_without_systemd_services_are_found_from_rc_links(root: Path, tmp_path: Path) -> None:
    (root / "etc/rc3.d/K01apache2").symlink_to("../init.d/apache2")
    assert managed_services(root, tmp_path) == set()
    (root / "etc/rc3.d/S01apache2").symlink_to("../init.d/apache2")
    assert managed_services(root, tmp_path) == {("apache2", True, False)}


@pytest.mark.parametrize("name", ["httpd", "apache2"])
def test_service_with_a_similar_name_is_not_blamed_and_the_script_is_listed_as_unchecked(
    root: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.setenv("HBCORE_NODE", "node1")
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    config_dir = write_config(tmp_path / "ha.d", {**BASE, "haresources": f"node1 {name}\n"})
    write_script(config_dir / "resource.d" / name)
    (root / "etc/rc3.d/S01apache2").symlink_to("../init.d/apache2")
    add_process(root, 10, "apache2")
    facts = collect.collect_facts(config_dir, root)
    assert not facts.services
    assert {UncheckedFact("starter", name), UncheckedFact("init"), UncheckedFact("network")} <= set(facts.unchecked)


@pytest.mark.parametrize(("node", "is_server"), [("node2", True), ("node3", False)])
def test_witness_may_run_its_own_services_and_needs_no_mount_points(
    root: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, node: str, is_server: bool
) -> None:
    monkeypatch.setenv("HBCORE_NODE", node)
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    files = {"ha.cf": f"{BASE['ha.cf']}node node3\n", "hbcore.yaml": "schema: 1\nwitness: [node3]\n"}
    config_dir = write_config(tmp_path / "ha.d", {**BASE, **files, "haresources": RESOURCES})
    (root / "etc/rc3.d/S01apache2").symlink_to("../init.d/apache2")
    facts = collect.collect_facts(config_dir, root)
    assert bool(facts.mounts) is is_server
    assert bool(facts.services) is ("mount-point-missing" in {item.code for item in facts.problems}) is is_server


@pytest.mark.parametrize(
    ("format", "codes"), [(node_state.STATE_FORMAT, []), (node_state.STATE_FORMAT + 1, ["state-newer-format"])]
)
def test_state_that_prevents_a_start_is_an_error(
    root: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, format: int, codes: list[str]
) -> None:
    monkeypatch.setenv("HBCORE_NODE", "node1")
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))
    atomic_file.write(tmp_path / node_state.STATE_FILE, format, StoredState())
    findings = diagnose_node(collect.collect_facts(write_config(tmp_path / "ha.d", BASE), root))
    errors = [item for item in findings if item.severity == "error" and item.code.startswith("state-")]
    assert [item.code for item in errors] == codes
    assert all(item.format_text().startswith(f"{tmp_path}: state.json was written by a newer") for item in errors)


def test_other_cluster_managers_are_detected(root: Path) -> None:
    (root / "etc/rc3.d/S01keepalived").touch()
    add_process(root, 10, "corosync")
    add_process(root, 11, "pacemakerd")
    running = {name for _, name in procfs.list_processes(root)}
    assert set(collect.find_other_managers(root, running)) == {
        ClusterManagerFact("keepalived", False),
        ClusterManagerFact("corosync", True),
        ClusterManagerFact("pacemaker", True),  # the suggested fix names the unit
    }


@pytest.mark.parametrize(
    "line",
    [
        "Filesystem::/dev/sdb1::/srv/www::ext4",
        "ocf:heartbeat:Filesystem::device=/dev/sdb1::directory=/srv/www::fstype=ext4",
    ],
)
def test_missing_mount_point_is_detected(tmp_path: Path, line: str) -> None:
    files = {**BASE, "haresources": f"node1 {line}\n".replace("/srv", str(tmp_path))}
    config = load_config(write_config(tmp_path / "ha.d", files)).config
    assert config is not None
    assert "mount-point-missing" in {item.code for item in readiness.find_problems(config, tmp_path, "node1")}
    (tmp_path / "www").mkdir()
    assert "mount-point-missing" not in {item.code for item in readiness.find_problems(config, tmp_path, "node1")}


@pytest.mark.parametrize(("family", "address"), [(socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::")])
def test_owner_of_a_bound_udp_port_is_detected(family: int, address: str) -> None:
    with socket.socket(family, socket.SOCK_DGRAM) as sock:
        sock.bind((address, 0))
        port = sock.getsockname()[1]
        process_name = Path("/proc/self/comm").read_text().strip()
        assert list(procfs.find_udp_port_owners(Path("/"), {port})) == [(port, process_name)]
    assert list(procfs.find_udp_port_owners(Path("/"), {port})) == []


@pytest.mark.skipif(os.geteuid() != 0, reason="only root runs validate-all")
@pytest.mark.system
@pytest.mark.needs("unshare")
def test_validation_that_does_not_finish_is_listed_as_unchecked(tmp_path: Path) -> None:
    folder = write_config(tmp_path / "ha.d", {**BASE, "haresources": "node1 ocf:site:app\n"})
    agent = tmp_path / "lib/ocf/resource.d/site/app"
    write_script(agent)
    agent.write_text('#!/bin/sh\n[ "$1" != validate-all ] || kill -9 $$\n')
    script = f'mount -t overlay -o lowerdir={tmp_path}/lib:/usr/lib none /usr/lib && exec "$@"'
    argv = [sys.executable, "-m", "hbcore.cli.hbctl", "doctor", "--json", "--config", str(folder)]
    env = {**os.environ, "HBCORE_NODE": "node1", "HBCORE_RUNTIME": str(tmp_path)}
    command = ["unshare", "--mount", "sh", "-c", script, "sh", *argv]
    result = subprocess.run(command, env=env, capture_output=True, timeout=60, check=False)
    assert "agent-validation-unchecked" in {finding["code"] for finding in json.loads(result.stdout)}


def test_hostnames_are_resolved() -> None:
    assert set(collect.resolve_hostname("localhost")) <= {"127.0.0.1", "::1"} and collect.resolve_hostname("localhost")
    assert collect.resolve_hostname("no-such-name.invalid") == []


def test_address_is_reported_only_if_none_of_its_ports_accepts_a_connection() -> None:
    with socket.create_server(("127.0.0.2", 0)) as server, socket.socket() as closed:
        closed.bind(("", 0))
        ports = [closed.getsockname()[1], server.getsockname()[1]]
        failed = collect.find_failed_connections({"node2": ["127.0.0.2", "127.0.0.3"]}, ports)
    assert [(item.peer, item.address, item.port) for item in failed] == [("node2", "127.0.0.3", port) for port in ports]


# -- diagnosis ---------------------------------------------------------------------------------------------------------

HEALTHY = NodeFacts(
    node="node1",
    uname="node1",
    config_dir="/etc/ha.d",
    nodes=["node1", "node2"],
    resolved_addresses=["10.0.0.1"],
    addresses=["10.0.0.1", "127.0.0.1"],
    macs=["02:00:00:00:00:01"],
    daemon_running=True,
    local_groups=["web"],
)
PEER = msgspec.structs.replace(
    HEALTHY,
    node="node2",
    uname="node2",
    resolved_addresses=["10.0.0.2"],
    addresses=["10.0.0.2"],
    macs=["02:00:00:00:00:02"],
    local_groups=[],
)


def service(*, enabled: bool = False, runs: bool = False) -> ServiceFact:
    return ServiceFact("web", "apache2", "apache2.service", enabled, runs)


def with_changes(facts: NodeFacts, **changed: Any) -> NodeFacts:
    return msgspec.structs.replace(facts, **changed)


def codes(findings: Iterable[DoctorFinding]) -> list[str]:
    return sorted(finding.code.removeprefix("dr-") for finding in findings)


def test_two_healthy_nodes_have_no_findings() -> None:
    assert not [
        *diagnose_node(HEALTHY, PEER),
        *diagnose_node(PEER, HEALTHY),
        *diagnose_pair(HEALTHY, PEER, SECOND // 2, 0),
    ]


@pytest.mark.parametrize(
    ("changed", "code", "fix"),
    [
        ({"large_set": "filter blocked"}, "large-set", "ipset"),
        ({"listing_obstructed": True}, "many-rules", "different nodes"),
        ({"audited": True}, "audit-flood", "-a never,exclude -F msgtype=NETFILTER_CFG"),
        ({"daemon_running": False}, "daemon-stopped", "systemctl enable --now hbcored"),
        ({"enabled_at_boot": False}, "daemon-not-enabled", "systemctl enable hbcored"),
        ({"uname": "other"}, "node-name-override", "hostnamectl set-hostname node2"),
        ({"resolved_addresses": ["127.0.1.1"]}, "loopback", "10.0.0.2 node2"),
        ({"resolved_addresses": []}, "unresolved", "10.0.0.2 node2"),
        ({"services": [service(enabled=True)]}, "service-enabled", "systemctl disable apache2.service"),
        (
            {"services": [service(enabled=True, runs=True)]},
            "service-enabled-running",
            "systemctl disable --now apache2.service",
        ),
        ({"services": [service(runs=True)]}, "service-running", "systemctl stop apache2.service"),
        (
            {"managers": [ClusterManagerFact("keepalived", True)]},
            "manager-running",
            "systemctl disable --now keepalived",
        ),
        ({"managers": [ClusterManagerFact("heartbeat", False)]}, "manager-enabled", "systemctl disable heartbeat"),
        ({"occupied_ports": [OccupiedPort(694, "ha_old")]}, "port-in-use", "stop ha_old"),
        (
            {"failed_connections": [FailedConnection("node1", "10.0.0.1", 694, "Connection timed out")]},
            "tunnel-port-blocked",
            "hbctl system firewall",
        ),
    ],
)
def test_each_node_problem_yields_one_finding_with_a_fix(changed: dict[str, Any], code: str, fix: str) -> None:
    (finding,) = diagnose_node(with_changes(PEER, **changed), HEALTHY)
    assert (finding.node, finding.code.removeprefix("dr-")) == ("node2", code) and has_problems([finding])
    assert fix in format_message(finding.fix, **finding.args)


@pytest.mark.parametrize(
    ("daemon_running", "failback_node", "fixes"),
    [
        (False, "", ["fix-keepalived-order"]),
        (False, "node2", ["fix-keepalived-order", "fix-keepalived-prefer"]),
        (True, "", ["fix-manager"]),
    ],
)
def test_keepalived_master_gets_the_order_of_a_live_migration(
    daemon_running: bool, failback_node: str, fixes: list[str]
) -> None:
    facts = with_changes(
        HEALTHY,
        managers=[ClusterManagerFact("keepalived", True)],
        held_groups=[HeldGroupFact("web", failback_node)],
        daemon_running=daemon_running,
    )
    assert [finding.fix for finding in diagnose_node(facts) if "keepalived" in finding.code] == fixes


def test_daemon_alarms_become_one_finding() -> None:
    facts = with_changes(HEALTHY, alarms=["alarm-lost-node", "alarm-link"])
    assert [finding.code for finding in diagnose_node(facts)] == ["dr-alarms"]


@pytest.mark.parametrize("alarms", [[], ["alarm-link"]])
def test_each_critical_incident_is_an_error(alarms: list[str]) -> None:
    facts = with_changes(HEALTHY, alarms=alarms, critical_incidents=["web is down", "db is blocked"])
    assert [(item.code, item.severity) for item in diagnose_node(facts)] == [("dr-critical", "error")] * 2


def test_stopped_daemon_is_only_a_note_before_the_first_start() -> None:
    (finding,) = diagnose_node(with_changes(HEALTHY, daemon_running=False), with_changes(PEER, daemon_running=False))
    assert finding.code == "dr-daemon-stopped" and not has_problems([finding])
    findings = diagnose_node(with_changes(PEER, services=[service(runs=True)], daemon_running=False), HEALTHY)
    assert codes(findings) == ["daemon-stopped", "service-running-no-daemon"]


def test_differing_config_files_are_reported() -> None:
    local = with_changes(HEALTHY, files=[ConfigFileDigest("authkeys", "12ab"), ConfigFileDigest("ha.cf", "1" * 16)])
    remote = with_changes(PEER, files=[ConfigFileDigest("authkeys", "12ac"), ConfigFileDigest("ha.cf", "2" * 16)])
    assert codes(diagnose_pair(local, remote, 0, 0)) == ["config-differs", "keys-differ"]
    assert codes(diagnose_pair(local, with_changes(remote, files=local.files), 0, 0)) == []
    assert codes(diagnose_pair(with_changes(local, alarms=["alarm-config"]), remote, 0, 0)) == [], (
        "hbcored's own alarm already covers this"
    )


def test_unreadable_file_is_unchecked_and_a_file_that_only_the_peer_has_differs(tmp_path: Path) -> None:
    (tmp_path / "authkeys").mkdir()  # not even root can read it
    local = with_changes(HEALTHY, files=list(collect.compute_file_digests(tmp_path)))
    remote = with_changes(PEER, files=[ConfigFileDigest("authkeys", "12ac"), ConfigFileDigest("hbcore.yaml", "2" * 16)])
    for first, second in ((local, remote), (remote, local)):
        assert codes(diagnose_pair(first, second, 0, 0)) == ["config-differs", "unchecked-files"]


def test_running_service_is_not_blamed_if_the_daemon_cannot_be_asked() -> None:
    facts = with_changes(PEER, services=[service(runs=True)], unchecked=[UncheckedFact("daemon")])
    assert codes(diagnose_node(facts)) == ["unchecked-daemon"]


def test_ha_cf_may_differ_in_interface_names(tmp_path: Path) -> None:
    def compute_digests(ha_cf: str) -> list[ConfigFileDigest]:
        (tmp_path / "ha.cf").write_text(ha_cf)
        return list(collect.compute_file_digests(tmp_path))

    assert compute_digests("ucast eth0 10.0.0.1\n") == compute_digests("ucast ens3 10.0.0.1\n")
    assert compute_digests("ucast eth0 10.0.0.1\n") != compute_digests("ucast eth0 10.0.0.2\n")


def test_running_service_of_an_owned_group_is_not_a_finding() -> None:
    assert not list(diagnose_node(with_changes(HEALTHY, services=[service(runs=True)])))


@pytest.mark.parametrize("offset_ns", [3 * SECOND, -3 * SECOND])
def test_clock_offset_is_reported_only_beyond_the_measurement_error(offset_ns: int) -> None:
    assert codes(diagnose_pair(HEALTHY, PEER, offset_ns, SECOND)) == ["clock-skew"]
    assert codes(diagnose_pair(HEALTHY, PEER, offset_ns, 2 * SECOND)) == ["unchecked-clock"]


def test_duplicate_name_self_and_unknown_peer_are_distinguished() -> None:
    (finding,) = diagnose_pair(HEALTHY, with_changes(PEER, node="node1"), 0, 0)
    text = finding.format_text()
    assert finding.severity == "error" and "02:00:00:00:00:01" in text and "02:00:00:00:00:02" in text
    assert codes(diagnose_pair(HEALTHY, with_changes(HEALTHY), 0, 0)) == ["peer-is-self"]
    assert codes(diagnose_pair(HEALTHY, with_changes(PEER, node="node7"), 0, 0)) == ["unlisted-host"]


def test_link_and_ping_node_problems_are_found_by_comparing_nodes() -> None:
    local = with_changes(HEALTHY, pings=["10.0.0.2"])
    remote = with_changes(PEER, links=[LinkFact("eth0", "node1", "one-way", ""), LinkFact("eth1", "node1", "up", "")])
    assert codes(diagnose_pair(local, remote, 0, 0)) == ["link-down", "ping-member"]
    assert codes(diagnose_pair(with_changes(local, daemon_running=False), remote, 0, 0)) == ["ping-member"]


def test_link_to_a_third_node_is_no_problem_of_the_pair() -> None:
    local = with_changes(HEALTHY, links=[LinkFact("eth0", "node2", "up", ""), LinkFact("eth0#2", "node3", "down", "")])
    assert codes(diagnose_pair(local, PEER, 0, 0)) == []


def test_fix_for_missing_script_names_the_peer_that_has_it() -> None:
    missing = [
        ConfigProblemFact("/etc/ha.d/haresources:1", "error", "script-missing-near", "script httpd not found", "httpd")
    ]
    (finding,) = diagnose_node(with_changes(PEER, problems=missing), HEALTHY)
    assert finding.code == "script-missing-near" and "node1 has it" in format_message(finding.fix, **finding.args)
    (finding,) = diagnose_node(with_changes(PEER, problems=missing), with_changes(HEALTHY, problems=missing))
    assert not finding.fix


def test_findings_are_sorted_by_severity_and_notes_are_not_problems() -> None:
    findings = [
        *diagnose_node(
            with_changes(
                HEALTHY, unchecked=[UncheckedFact("sets")], uname="x", managers=[ClusterManagerFact("corosync", True)]
            )
        )
    ]
    assert [finding.severity for finding in sort_findings([*findings, *findings])] == ["error", "warning", "note"]
    assert not has_problems(diagnose_node(with_changes(HEALTHY, unchecked=[UncheckedFact("sets")])))


def test_every_finding_has_a_fully_formatted_message_and_fix() -> None:
    paths = [*ROOT.glob("hbcore/*/doctor/*.py"), *ROOT.glob("hbcore/admin/provision/*.py")]
    paths += [ROOT / "hbcore/cli/diagnose/doctor.py"]
    source = "".join(path.read_text() for path in paths)
    # These codes are composed; test_doctor_owners.py and test_doctor_service_files.py produce each of them.
    codes = [code for code in CATALOG if code.startswith(("dr-", "fix-"))]
    known = [code for code in codes if "-account-" not in code and not code.startswith("dr-service-file-")]
    assert len(known) > 40
    for code in known:
        assert f'"{code.partition("-")[2]}"' in source or f'"{code}"' in source or "-unchecked-" in code, code
    local = with_changes(
        HEALTHY,
        uname="x",
        resolved_addresses=[],
        services=[service(enabled=True)],
        managers=[ClusterManagerFact("cman", True)],
        occupied_ports=[OccupiedPort(1, "")],
        alarms=["alarm-link"],
        enabled_at_boot=False,
        failed_connections=[FailedConnection("a", "b", 1, "c")],
        pings=["10.0.0.2"],
        links=[LinkFact("eth0", "node3", "down", "")],
        unchecked=[UncheckedFact(subject, "a") for subject in get_args(UncheckedSubject)],
        files=[ConfigFileDigest("authkeys", "1"), ConfigFileDigest("ha.cf", "1")],
    )
    remote = with_changes(PEER, node="node3", files=[ConfigFileDigest("ha.cf", "2")])
    for finding in [*diagnose_node(local), *diagnose_node(local, remote), *diagnose_pair(local, remote, 9 * SECOND, 0)]:
        assert finding.code in CATALOG and finding.fix in ("", *CATALOG)
        for text in (finding.format_text(), finding.format_fix()):
            assert not [name for _, name, _, _ in string.Formatter().parse(text) if name], text


# -- command line ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "changed", [{"addresses": ["x"] * 257}, {"uname": "x" * 1001}, {"local_groups": [7]}, {"node": None}]
)
def test_out_of_bounds_facts_are_rejected(changed: dict[str, Any]) -> None:
    raw = msgspec.json.encode({**msgspec.to_builtins(HEALTHY), **changed})
    with pytest.raises(MalformedMessageError):
        decode(raw, NodeFacts)


def test_check_problems_are_reported_with_a_fix_and_without_keys(tmp_path: Path) -> None:
    files = {**BASE, "ha.cf": BASE["ha.cf"].replace("eth0", "eth77"), "authkeys": BASE["authkeys"]}
    folder = write_config(tmp_path / "ha.d", files)
    (folder / "authkeys").chmod(0o644)
    result = hbctl("doctor", "--config", str(folder), HBCORE_NODE="node1", HBCORE_RUNTIME=str(tmp_path))
    assert result.returncode == 1 and result.stderr == ""
    assert f"  fix: chmod 600 {folder}/authkeys\n" in result.stdout
    (folder / "authkeys").chmod(0o600)
    result = hbctl("doctor", "--config", str(folder), "--json", HBCORE_NODE="node1", HBCORE_RUNTIME=str(tmp_path))
    (missing,) = [finding for finding in json.loads(result.stdout) if finding["code"] == "device-missing"]
    assert missing["severity"] == "warning" and "lo" in missing["text"] and "ha.cf:5" in missing["fix"]
    assert "comes up later" in missing["fix"]
    assert "6b1f0c9a" not in result.stdout


def test_unreachable_peer_is_a_finding(tmp_path: Path) -> None:
    folder = write_config(tmp_path / "ha.d", BASE)
    result = hbctl(
        "doctor",
        "--config",
        str(folder),
        "--peer",
        "127.0.0.1:1",
        "--json",
        HBCORE_NODE="node1",
        HBCORE_RUNTIME=str(tmp_path),
    )
    (unreachable,) = [finding for finding in json.loads(result.stdout) if finding["code"] == "unchecked-peer"]
    assert result.returncode == 1 and "Cannot connect to" in unreachable["text"] and "ssh" in unreachable["fix"]


@pytest.mark.parametrize(("words", "code"), [(["--config", "/nonexistent"], 2), (["--host", "a b"], 2)])
def test_usage_error_is_a_one_line_message(words: list[str], code: int) -> None:
    result = hbctl("doctor", *words)
    assert result.returncode == code
    assert "Traceback" not in result.stderr and result.stderr.count("\n") == 1
