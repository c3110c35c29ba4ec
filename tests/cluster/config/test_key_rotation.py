"""`hbctl key renew` over real SSH: both nodes get a new key, neither loses its peer, and the key is never logged."""

from __future__ import annotations

import sys

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, assert_no_event, event_codes, read_ha_log
from tests.support.paths import ROOT

pytestmark = pytest.mark.needs("sshd", "ssh", "ssh-keygen")
DIR = "/etc/ha.d"
PREPARE = f"""
set -e
mkdir -p /run/sshd
ssh-keygen -q -t ed25519 -N '' -f {DIR}/host
cat > {DIR}/sshd_config <<.
HostKey {DIR}/host
AuthorizedKeysFile {DIR}/authorized_keys
StrictModes no
UsePAM no
PermitRootLogin prohibit-password
PidFile none
.
$(command -v sshd || echo /usr/sbin/sshd) -f {DIR}/sshd_config
"""


def _set_up_ssh(c: Cluster) -> None:
    """Allow root on node1 to run commands on node2."""
    client_dir, server_dir = (c.directory(node, "config") for node in HOST)
    assert c.run("node1", "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{DIR}/id").code == 0
    (server_dir / "authorized_keys").write_text((client_dir / "id.pub").read_text())
    result = c.run("node2", "sh", "-c", PREPARE)
    assert result.code == 0, result
    host = (server_dir / "host.pub").read_text()
    (client_dir / "known_hosts").write_text(f"{HOST['node2']} {host}")
    (client_dir / "ssh_config").write_text(
        f"Host *\n  User root\n  IdentityFile {DIR}/id\n  IdentitiesOnly yes\n  UserKnownHostsFile {DIR}/known_hosts\n"
    )


def test_key_renew_replaces_weak_key_on_both_nodes_without_peer_loss() -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        _set_up_ssh(c)
        remote = f"env PYTHONPATH={ROOT} {sys.executable} -m hbcore.cli.hbctl"
        settings = [f"HBCORE_SSH_CONFIG={DIR}/ssh_config", f"HBCORE_REMOTE={remote}"]
        result = c.run("node1", "env", *settings, sys.executable, "-m", "hbcore.cli.hbctl", "key", "renew", timeout=60)
        assert result.code == 0 and len(result.out.splitlines()) == 3, result
        texts = {(c.directory(node, "config") / "authkeys").read_text() for node in HOST}
        (text,) = texts
        assert text.startswith("auth 1\n1 sha256 ") and len(text.split()[-1]) == 64 and len(text.splitlines()) == 2
        for node in HOST:
            assert event_codes(c, node).count("authkeys-reloaded") == 3
            assert_no_event(c, node, {"peer-lost"})
            assert text.split()[-1] not in read_ha_log(c, node) + result.out + result.err
