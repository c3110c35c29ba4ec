"""`hbctl doctor` and previews on servers with real systemd, accounts and firewalls."""

from __future__ import annotations

import json
from typing import Any

import pytest

from tests.support.cluster.containers import VIP
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin

__all__ = ["admin"]  # fixtures

pytestmark = [*NEEDS_SERVERS, pytest.mark.slow]
SETUP = ("cluster", "setup", "node1", "node2", "--profile", "vm", "--yes")
# Its name resembles neither the resource's nor a unit's.
ADD_ACCOUNT = "groupadd -g 4950 keeper && useradd -r -u {uid} -g keeper keeper"
INSTALL_TARGET = r"""set -e
printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/tgt.service
systemctl enable --now tgt
install -D /dev/stdin /usr/lib/ocf/resource.d/site/iSCSITarget <<'EOF'
#!/bin/sh
case $1 in
start) systemctl is-active tgt && touch /run/target;;
stop) rm -f /run/target;;
monitor) [ -e /run/target ] || exit 7;;
esac
EOF
"""
BLOCK_TUNNEL = "nft 'add table t; add chain t c {type filter hook input priority 0;}; add rule t c tcp dport 694 drop'"


def list_problems(findings: list[Any]) -> set[tuple[str, str]]:
    return {(finding["node"], finding["code"]) for finding in findings if finding["severity"] != "note"}


def test_owner_of_shared_files_with_another_uid_is_reported_from_either_node_and_refused_by_node_add(
    admin: Workstation,
) -> None:
    node1, node2 = admin.add_server(), admin.add_server()
    for server, uid in ((node1, 4950), (node2, 4120)):
        server.run(f"{ADD_ACCOUNT.format(uid=uid)} && mkdir /srv/db")
    admin.run(*SETUP)
    disk = "Filesystem::none::/srv/db::tmpfs"
    node1.run(f"hbctl group add {VIP} {disk} --name db --prefer node1 --exclusive false --yes")
    node1.run("mkdir /srv/db/15 && install -d -o keeper -g keeper /srv/db/15/main")
    for host, peer in (("node1", "node2"), ("node2", "node1")):
        findings = admin.run_json("doctor", "--host", host, "--peer", peer, code=1)
        assert list_problems(findings) == {("node2", "account-user-differs")}
    assert "unchecked-unmounted" in {finding["code"] for finding in admin.run_json("doctor", "--host", "node2")}

    node2.run("usermod -u 4950 keeper")
    findings = admin.run_json("doctor", "--host", "node2", "--peer", "node1")
    assert not [finding for finding in findings if finding["code"] in ("unchecked-unmounted", "unchecked-scan")]

    admin.add_server().run(f"{ADD_ACCOUNT.format(uid=4120)} && mkdir /srv/db")
    report = admin.run_json("node", "add", "node3", "--host", "node1", "--yes", code=1)
    assert ("node3", "account-user-differs") in list_problems(report["findings"]["node3"])


def test_unit_whose_name_resembles_an_agent_is_left_alone_and_setup_tries_the_tcp_port(admin: Workstation) -> None:
    node1, node2 = admin.add_server(), admin.add_server()
    for server in (node1, node2):
        server.run(INSTALL_TARGET)
    node2.run(BLOCK_TUNNEL)
    findings = admin.run_json(*SETUP, "--dry-run")["findings"]
    blocked = [node for node, found in findings.items() for item in found if item["code"] == "setup-tunnel-blocked"]
    assert blocked == ["node2"]
    node2.run("nft delete table t")
    admin.run(*SETUP)

    report = node1.run(f"hbctl group add {VIP} ocf:site:iSCSITarget --prefer node1 --exclusive false --yes --json")
    assert "adopt-unit-unknown" in {finding["code"] for finding in json.loads(report)["findings"]["node2"]}
    examined = admin.run("doctor", "--host", "node1", "--peer", "node2", "--json")
    assert "unchecked-starter" in {finding["code"] for finding in json.loads(examined)}
    assert "tgt" not in report + examined
    assert node2.run("systemctl is-enabled tgt; systemctl is-active tgt").split() == ["enabled", "active"]
