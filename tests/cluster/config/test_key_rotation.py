"""`hbctl cluster rotate-key` over real SSH: both nodes get a new key, keep their peer, and never log the key."""

from __future__ import annotations

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.node_ssh import set_up_ssh
from tests.support.cluster.queries import HOST, assert_no_event, event_codes, read_ha_log

pytestmark = pytest.mark.needs("sshd", "ssh", "ssh-keygen")


def test_rotation_replaces_weak_key_on_both_nodes_without_peer_loss() -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        result = set_up_ssh(c, "node1", {"node2": HOST["node2"]})("cluster", "rotate-key")
        assert result.code == 0, result
        texts = {(c.directory(node, "config") / "authkeys").read_text() for node in HOST}
        (text,) = texts
        assert text.startswith("auth 1\n1 sha256 ") and len(text.split()[-1]) == 64 and len(text.splitlines()) == 2
        for node in HOST:
            assert event_codes(c, node).count("authkeys-reloaded") == 3
            assert_no_event(c, node, {"peer-lost"})
            assert text.split()[-1] not in read_ha_log(c, node) + result.out + result.err
