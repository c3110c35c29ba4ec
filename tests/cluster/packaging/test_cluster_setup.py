"""`hbctl cluster setup` and `hbctl node add` on fresh servers with real systemd, sshd and Apache.

Judged by the page that a client gets from the virtual IP, which names the node that serves it, and by the servers'
files and units.
"""

from __future__ import annotations

import itertools
import json
from typing import Any

import pytest

from tests.support.cluster.containers import NET, VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import (
    ADD_SUDO_USER,
    BLOCK_HEARTBEATS,
    NEEDS_SERVERS,
    UNIT_STATES,
    Workstation,
    admin,
)
from tests.support.processes.questions import CLUSTER_NAME

__all__ = ["admin"]  # fixtures

pytestmark = NEEDS_SERVERS
# With `vm`, a busy test machine does not move the group.
SETUP = ("cluster", "setup", "node1", "node2", "--address", VIP, "--service", "apache2", "--profile", "vm")
OTHER_SETUP = ("cluster", "setup", "node1", "node2", "--address", f"{NET}.101")


def read_config(server: Container) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in server.path("/etc/ha.d").glob("*") if path.is_file()}


def list_errors(report: Any) -> set[tuple[str, str]]:
    findings = (finding for found in report["findings"].values() for finding in found)
    return {(finding["node"], finding["code"]) for finding in findings if finding["severity"] == "error"}


def test_setup_serves_a_page_and_then_changes_nothing(admin: Workstation) -> None:
    servers = [admin.add_server(), admin.add_server("ens3")]
    report = admin.run_json(*SETUP, "--yes")
    assert report["changed"] and admin.network.fetch_page() == "node1"
    assert "power-loss-timed" in [message["code"] for message in report["summary"]]
    configs = [read_config(server) for server in servers]
    assert configs[0]["authkeys"].split()[-1].decode() not in json.dumps(report)
    for server in servers:
        assert server.run(UNIT_STATES, check=False).split() == ["enabled", "disabled", "active"]
        assert len(server.run("getent group haclient haviewer").split()) == 2
    assert not admin.run_json(*SETUP)["changed"]
    refusal = admin.run_json(*OTHER_SETUP, "--yes", "--overwrite", code=1)
    assert refusal["error"]["code"] == "setup-other-cluster-running"
    assert [read_config(server) for server in servers] == configs


@pytest.mark.slow
def test_setup_asks_about_an_unlisted_service_and_a_script_gets_a_warning(admin: Workstation) -> None:
    servers = [admin.add_server(), admin.add_server()]
    for server in servers:
        server.path("/etc/systemd/system/cache.service").write_text("[Service]\nExecStart=sleep infinity\n")
    setup = ("cluster", "setup", "node1", "node2", "--address", VIP, "--service", "cache", "--profile", "vm")

    def list_codes(*options: str) -> set[str]:
        report = admin.run_json(*setup, "--dry-run", *options)
        return {item["code"] for item in (*report["summary"], *report["findings"].get("node1", ()))}

    assert {"overlap-assumed", "power-loss-confirm-pair"} <= list_codes()
    assert {"overlap-assumed", "power-loss-timed"} & list_codes("--exclusive", "false") == {"power-loss-timed"}
    admin.answer_questions(setup, ["y", "y"])
    assert not servers[1].status()["groups"][0]["exclusive"]
    assert [server.status()["label"] for server in servers] == [CLUSTER_NAME] * 2
    admin.answer_questions(setup, [])
    assert "setup-name-kept" in list_codes("--cluster-name", "other", "--overwrite")
    assert admin.run_json(*setup, "--cluster-name", "a b", code=2)["error"]["code"] == "init-option"
    assert admin.run_json(*setup, "--exclusive", "true", code=1)["error"]["code"] == "setup-other-cluster-running"
    admin.answer_questions(("--host", "node2", "resource", "add", "cache", "systemd:apache-htcacheclean"), ["", "n"], 1)


@pytest.mark.slow
def test_failed_checks_and_dry_run_change_nothing(admin: Workstation) -> None:
    node1, node2 = admin.add_server(), admin.add_server()
    node1.run(BLOCK_HEARTBEATS)  # on the sender, where the receiver's rules do not show it
    node2.run("rm /lib/systemd/system/apache2.service /etc/init.d/apache2")
    report = admin.run_json(*SETUP[:5], f"{NET}.254", "--ping", f"{NET}.253", *SETUP[6:], "--yes", code=1)
    assert {(node, code.removesuffix("-near")) for node, code in list_errors(report)} == {
        ("node2", "setup-heartbeats-blocked"),
        ("node2", "unit-missing"),
        ("node1", "setup-address-in-use"),
    }
    node1.run("nft delete table t")
    node2.path("/lib/systemd/system/apache2.service").write_text(node1.run("systemctl cat apache2"))
    assert "stop apache2" in admin.run(*SETUP, "--dry-run")
    assert admin.run_json(*SETUP, code=1)["error"]["code"] == "setup-needs-yes"
    assert admin.run_json(*SETUP[:3], f"{NET}.1", code=1)["error"]["code"] == "setup-same-name"
    for server in (node1, node2):
        assert not server.path("/etc/ha.d").exists() and server.run("systemctl is-active apache2") == "active\n"


@pytest.mark.slow
def test_setup_that_is_killed_after_each_step_resumes(admin: Workstation) -> None:
    servers = [admin.add_server(), admin.add_server()]
    keys = set()
    for _ in range(8):  # each of the two servers needs its files, its unit, its services released, and a start
        with admin.start(*SETUP, "--yes") as process:
            assert process.stdout is not None
            output = list(itertools.takewhile(lambda line: not line.startswith("[2/"), process.stdout))
            process.kill()
        assert any(line.startswith("[1/") for line in output), output
        keys.add(read_config(servers[0])["authkeys"])
        until(lambda: not any(server.run("pgrep hbcore-job", check=False) for server in servers), 120)
        if all(server.execute("systemctl is-active hbcored").returncode == 0 for server in servers):
            break
    admin.run(*SETUP, "--yes")
    assert admin.network.fetch_page() == "node1"
    assert [read_config(server)["authkeys"] for server in servers] == [*keys, *keys]
    assert not admin.run_json(*SETUP)["changed"]


@pytest.mark.slow
def test_other_cluster_is_replaced_only_with_overwrite_and_is_backed_up(admin: Workstation) -> None:
    _, node2 = admin.add_server(), admin.add_server()
    node2.run(f"hbctl config init --peer elsewhere --address {NET}.99 && echo '# old' >/etc/ha.d/ldirectord.cf")
    old = read_config(node2)
    assert admin.run_json(*SETUP, "--yes", code=1)["error"]["code"] == "setup-other-cluster"
    assert read_config(node2) == old
    admin.run(*SETUP, "--yes", "--overwrite")
    assert admin.network.fetch_page() == "node1"
    new = read_config(node2)
    assert {name.partition(".before-")[0]: data for name, data in new.items() if ".before-" in name} == old
    assert "ldirectord.cf" not in new


@pytest.mark.slow
def test_stopped_cluster_that_is_overwritten_loses_its_overrides(admin: Workstation) -> None:
    admin.add_server()
    admin.add_server()
    admin.run(*SETUP, "--yes")
    admin.run("group", "move", "apache2", "node2", "--host", "node1")
    admin.run("standby", "node1", "--host", "node1")
    admin.run("cluster", "stop", "--all", "--host", "node1")
    admin.run(*SETUP, "--name", "shop", "--overwrite", "--yes")
    assert admin.network.fetch_page() == "node1"
    clone = admin.add_server()
    clone.run("hostname node2")
    refusal = admin.run_json("node", "add", "node3", "--host", "node1", "--yes", code=1)
    assert refusal["error"]["code"] == "setup-name-in-use" and not clone.path("/etc/ha.d").exists()


@pytest.mark.slow
@pytest.mark.needs("sudo")
def test_added_node_is_started_with_its_secrets_and_its_missing_fence_device_is_flagged(admin: Workstation) -> None:
    node1, node2, node3 = admin.add_server(), admin.add_server(), admin.add_server("ens3")
    admin.run(*SETUP, "--yes")
    devices = "".join(f"  node{n}: {{agent: fence_xvm, password_file: secrets/pdu}}\n" for n in (1, 2))
    for server in (node1, node2, node3):
        server.run("printf '#!/bin/sh\\n' >/usr/sbin/fence_xvm; chmod +x /usr/sbin/fence_xvm")
        server.run(ADD_SUDO_USER)
    node1.run("cd /etc/ha.d; umask 077; mkdir secrets; echo hunter2 >secrets/pdu; sed -i s,/24/eth0,/24, haresources")
    yaml = f"schema: 1\nprofile: vm\ngroups: {{{VIP}: {{exclusive: true}}}}\nfencing:\n{devices}"
    node1.path("/etc/ha.d/hbcore.yaml").write_text(yaml)
    admin.run("config", "copy", "--host", "node1", "--yes")
    node1.run("hbctl config apply --yes")
    add = ("node", "add", "node3", "--host", "alice@node1", "--sudo", "--yes")
    report = admin.run_json(*add)
    assert "alarm-config-outdated" not in {alarm["code"] for alarm in node1.status()["alarms"]}
    assert report["joined"] and [message["code"] for message in report["missing"]] == ["node-not-fenced"]
    assert node3.run(UNIT_STATES, check=False).split() == ["enabled", "disabled", "active"]
    assert node3.run("cat /etc/ha.d/secrets/pdu; stat -c %a /etc/ha.d/secrets/pdu") == "hunter2\n600\n"
    assert "node-not-fenced" in node1.run("hbctl config check --json", check=False)
    assert "node-not-fenced" in node1.run("hbctl doctor --json", check=False)
    assert "unfenced" in {gap["code"] for gap in node1.status()["protection"]["gaps"]}
    assert "node3 has no fence device" in admin.run(*add)
    node3.shut_down()
    remove = ("node", "remove", "node3", "--host", "alice@node1", "--sudo")
    assert [admin.run_json(*remove)["changed"] for _ in range(2)] == [True, False]
    assert admin.network.fetch_page() == "node1"


@pytest.mark.slow
def test_witness_votes_and_keeps_its_own_services(admin: Workstation) -> None:
    node1, _, witness = admin.add_server(), admin.add_server(), admin.add_server()
    admin.run(*SETUP, "--witness", "node3", "--test-failover", "--yes")
    assert admin.network.fetch_page() == "node1" and node1.status()["quorum"]["votes"] == 3
    assert witness.run("systemctl is-enabled apache2; systemctl is-active apache2").split() == ["enabled", "active"]
    assert not admin.run_json(*SETUP, "--witness", "node3")["changed"]
    assert [name for name in read_config(witness) if name.startswith("tunnel")] == ["tunnel.pem"]
    witness.run("rm /etc/ha.d/tunnel.pem")
    assert admin.run_json("node", "add", "node3", "--witness", "--host", "node1", "--yes")["changed"]
    admin.run("group", "edit", VIP, "--name", "shop", "--host", "node1", "--yes")


@pytest.mark.slow
def test_server_without_the_software_is_added_once_the_group_is_limited(admin: Workstation) -> None:
    _, _, node3 = admin.add_server(), admin.add_server(), admin.add_server()
    admin.run(*SETUP, "--yes")
    edit, add = ("group", "edit", "apache2", "--host", "node1", "--yes"), ("node", "add", "node3", "--host", "node1")
    admin.run(*edit, "--exclusive", "true")
    unit = "/usr/lib/systemd/system/apache2.service"
    node3.run(f"systemctl disable --now apache2; mv {unit} /root/unit; mv /etc/init.d/apache2 /root/script")
    node3.run("systemctl daemon-reload")
    assert "--nodes node1,node2" in json.dumps(admin.run_json(*add, "--yes", code=1))
    admin.run(*edit, "--nodes", "node1,node2")
    assert admin.run_json(*add, "--yes")["joined"] and admin.network.fetch_page() == "node1"

    states = "systemctl is-enabled apache2; systemctl is-active apache2"
    node3.run(f"mv /root/unit {unit}; mv /root/script /etc/init.d/apache2; systemctl daemon-reload")
    node3.run("systemctl enable --now apache2")  # it is this server's own, so no gate refuses it
    assert node3.run(states).split() == ["enabled", "active"]
    admin.run(*edit, "--nodes", "")
    until(lambda: any(node3.path("/etc/systemd/system/apache2.service.d").glob("*")))
    assert node3.run(states, check=False).split() == ["disabled", "inactive"]
    assert admin.network.fetch_page() == "node1"


@pytest.mark.slow
def test_unit_that_is_replaced_with_its_init_script_returns_to_systemd(admin: Workstation) -> None:
    """The script calls systemctl, which would wait for hbcored to exit if the unit were still ordered before it."""
    node1, _ = admin.add_server(), admin.add_server()
    policy = "systemctl show --property=Restart --value apache2"
    original = node1.run(policy)
    admin.run(*SETUP, "--yes")
    assert node1.run(policy) == "no\n" != original
    node1.run("hbctl resource remove systemd:apache2 --yes && hbctl resource add apache2 apache2 --yes")
    until(lambda: node1.run(policy) == original and admin.network.fetch_page() == "node1", 60)
    node1.run("timeout 30 systemctl stop hbcored")
    assert node1.run("systemctl is-active apache2", check=False) == "inactive\n"
