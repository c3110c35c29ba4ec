"""The logs of services and the filters of `hbctl events`, on servers with a real systemd and journald."""

from __future__ import annotations

import grp
import json
from typing import Any

import pytest

from hbcore.history.journal import MAX_MESSAGE_BYTES
from tests.support.cluster.containers import NET, VIP
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin

__all__ = ["admin"]  # fixtures

pytestmark = NEEDS_SERVERS
INSTALL_UNIT = r"""set -e
cat >/etc/queue.sh <<'EOF'
[ ! -e /broken ] || { echo "no spool on $(hostname)"; journalctl --sync; exit 1; }
printf 'serving \033]0;title\007 with password=hunter22 on %s\n' "$(hostname)"
yes xyz | head -700 | tr '\n' -; echo
journalctl --sync
EOF
printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=sh /etc/queue.sh\n' >/etc/systemd/system/queue.service
systemctl start systemd-journald
"""
SEND_CALLS = """rm -f /reply; (cat /calls; until grep -qs '"id":1' /reply; do sleep 0.1; done) | hbctl stdio >/reply"""


def list_messages(logs: Any, node: str) -> list[str]:
    return [entry["text"] for item in logs["journals"] if item["node"] == node for entry in item["entries"]]


@pytest.mark.slow
def test_journal_is_followed_to_the_node_that_takes_over(admin: Workstation) -> None:
    node1, node2 = servers = [admin.add_server(), admin.add_server()]
    for server in servers:
        server.run(INSTALL_UNIT)
    admin.run("cluster", "setup", "--profile", "vm", "node1", "node2", "--yes")
    queue = "systemd:queue --policy queue:monitor_interval=never"
    node1.run(f"hbctl group add {NET}.101 {queue} --name jobs --prefer node1 --yes")

    def read_logs() -> Any:
        return json.loads(node2.run("hbctl resource logs queue --json", check=False))

    until(lambda: any("xyz" in text for text in list_messages(read_logs(), "node1")), 60)
    messages = list_messages(read_logs(), "node1")
    (greeting,) = (text for text in messages if text.startswith("serving"))
    assert greeting.isprintable() and greeting.endswith("node1") and "hunter22" not in greeting
    assert max(map(len, messages)) == MAX_MESSAGE_BYTES

    def call(role: str, resource: str) -> Any:
        params = {"group": f"{NET}.101", "resource": resource, "node": "node1"}
        calls = [{"method": "hello", "params": {"role": role}}, {"id": 1, "method": "journal", "params": params}]
        node2.path("/calls").write_text("".join(f"{json.dumps(item)}\n" for item in calls))
        node2.run(SEND_CALLS)
        return json.loads(node2.path("/reply").read_text().splitlines()[-1])

    assert call("operator", "queue")["error"]["data"] == "role-too-low"
    assert call("admin", "hbcored")["error"]["data"] == "journal-no-resource"

    node2.run("setsid hbctl resource logs queue --follow </dev/null >/followed 2>&1 &")
    until(lambda: "serving" in node2.run("cat /followed", check=False), 60)
    node1.run("touch /broken; hbctl group restart jobs --yes", check=False)
    until(lambda: "on node2" in node2.run("grep serving /followed"), 60)
    until(lambda: "no spool on node1" in node2.run("cat /followed"), 60)
    assert node2.run("grep -c 'serving.*on node1' /followed") == "1\n"
    assert "no spool on node1" in list_messages(read_logs(), "node1"), "the node where it failed is included"

    (event,) = node2.run("hbctl events --group jobs --node node1 --severity error --limit 1 --json").splitlines()
    assert json.loads(event)["code"] == "start-failed"


INSTALL_HAPROXY = r"""set -e
systemctl start systemd-journald.socket systemd-journald
printf 'frontend health\n    bind 127.0.0.1:8404\n    monitor-uri /health\n' >>/etc/haproxy/haproxy.cfg
mkdir -p /run/haproxy
systemctl enable --now haproxy
"""


@pytest.mark.slow
@pytest.mark.needs("haproxy")
def test_cause_is_found_for_a_service_that_the_group_only_checks(admin: Workstation) -> None:
    node1, node2 = servers = [admin.add_server(), admin.add_server()]
    for server in servers:
        server.run(INSTALL_HAPROXY)
    admin.run("cluster", "setup", "--profile", "vm", "node1", "node2", "--address", VIP, "--name", "proxy", "--yes")
    node1.run("hbctl group check proxy --http http://127.0.0.1:8404/health --interval 1s --yes")
    node1.run("echo a private line >/var/log/haproxy.log; sed -i s/monitor-uri/monitor-url/ /etc/haproxy/haproxy.cfg")
    node1.run("systemctl restart haproxy", check=False)

    def read_logs() -> Any:
        return json.loads(node2.run("hbctl group logs proxy --json", check=False))

    cause = until(lambda: read_logs()["cause"], 60)
    assert cause["node"] == "node1" and "unknown keyword 'monitor-url'" in cause["text"]
    until(lambda: len(read_logs()["journals"]) == 2, 60)
    failed, running = read_logs()["journals"]
    assert [(item["node"], item["unit"]) for item in (failed, running)] == [
        ("node1", "haproxy.service"),  # nothing listens there
        ("node2", "haproxy.service"),
    ]
    assert [entry["text"] for file in failed["files"] for entry in file["entries"]] == ["a private line"]
    assert node1.execute("grep -rs 'a private line' /var/lib/hbcore /run/hbcore").stdout == ""


START_PACEMAKER = f"""set -e
groupadd --force --gid {{haclient}} haclient
mkdir -p /etc/corosync/uidgid.d
rm -f /var/lib/pacemaker/cib/*
cat >/etc/corosync/corosync.conf <<'EOF'
totem {{{{\nversion: 2\ncluster_name: logs\ntoken: 10000\n}}}}
quorum {{{{\nprovider: corosync_votequorum\n}}}}
system {{{{\nsched_rr: no\nmove_to_root_cgroup: no\n}}}}
nodelist {{{{
node {{{{\nname: node1\nnodeid: 1\nring0_addr: {NET}.1\n}}}}
node {{{{\nname: node2\nnodeid: 2\nring0_addr: {NET}.2\n}}}}
}}}}
EOF
systemctl start corosync pacemaker
"""
ADD_RESOURCE = """crm_attribute --name stonith-enabled --update false && crm_standby --node node2 --update on &&
cibadmin --create --scope resources --xml-text '<primitive id="jobs" class="systemd" type="queue"/>'"""


@pytest.mark.slow
@pytest.mark.needs("pacemakerd", "corosync", "crm_mon")
def test_pacemaker_journal_is_read_over_ssh_from_the_node_that_runs_the_unit(admin: Workstation) -> None:
    node1, node2 = servers = [admin.add_server(), admin.add_server()]
    for server in servers:
        server.run(INSTALL_UNIT + START_PACEMAKER.format(haclient=grp.getgrnam("haclient").gr_gid))
    until(lambda: node1.execute("crm_mon --one-shot | grep 'Online.*node1 node2'").returncode == 0, 120)
    node1.run(ADD_RESOURCE)
    until(lambda: node2.execute("crm_mon --one-shot | grep 'Started node1'").returncode == 0, 120)
    logs = admin.run_json("resource", "logs", "jobs", "--host", "node2")
    assert any(text.startswith("serving") for text in list_messages(logs, "node1"))
    assert list_messages(admin.run_json("group", "logs", "jobs", "--host", "node2"), "node1")
    (excerpt,) = json.loads(node2.run("hbctl resource logs jobs --json", check=False))["journals"]
    assert excerpt["error"]["code"] == "journal-other-node"
