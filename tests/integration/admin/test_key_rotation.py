"""Key rotation on real configuration directories, judged by whether the nodes would accept each other's heartbeats."""

from __future__ import annotations

from itertools import product
from pathlib import Path

import pytest

from hbcore.admin.channel import LocalChannel
from hbcore.admin.cluster_nodes import ClusterNodes
from hbcore.admin.dispatch import AdminContext, ProgressCallback
from hbcore.admin.key_rotation import plan_rotation
from hbcore.api.errors import ControlError
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.schema import ApplyResult
from hbcore.config.parsers import authkeys
from hbcore.model.keys import Keyring

NODES = ("node1", "node2")
OLD, OTHER = (f"auth 1\n1 sha256 {digit * 64}\n" for digit in "ab")


class Pair:
    """The directories of two nodes, which must accept each other's signing key after every write."""

    def __init__(self, root: Path, *texts: str) -> None:
        self.root, self.writes_left = root, 0
        for node, text in zip(NODES, texts, strict=True):
            (root / node).mkdir()
            (root / node / "ha.cf").write_text("mcast eth0 225.0.0.1 694 1 0\nnode node1 node2\n")
            (root / node / "haresources").write_text("")
            (root / node / "authkeys").write_text(text)
            (root / node / "authkeys").chmod(0o600)

    def read_keys(self) -> list[Keyring]:
        keyrings = [authkeys.parse((self.root / node / "authkeys").read_text())[0] for node in NODES]
        return [keyring for keyring in keyrings if keyring is not None]

    def rotate(self, first: str, writes: int = 6) -> ApplyResult:
        """Rotate the key, losing the connection after this number of writes."""
        self.writes_left = writes
        nodes = ClusterNodes(first, {node: FailingChannel(self, node) for node in NODES}, {}, {})
        return plan_rotation(nodes).apply(lambda message: None)


class FailingChannel(LocalChannel):
    def __init__(self, pair: Pair, node: str) -> None:
        super().__init__(AdminContext(config_dir=pair.root / node))
        self._pair = pair

    def apply(
        self, request: ChangeRequest, base: str, on_progress: ProgressCallback, *, reason: str = "", wait: bool = True
    ) -> ApplyResult:
        if not self._pair.writes_left:
            raise ControlError("lost", "connection lost")
        self._pair.writes_left -= 1
        result = super().apply(request, base, on_progress)
        one, other = self._pair.read_keys()
        assert one.signing_key in other.keys and other.signing_key in one.keys
        return result


@pytest.fixture(autouse=True)
def node_without_daemon(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_NODE", "node1")
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))


@pytest.mark.parametrize(("writes", "first"), list(product((1, 3, 5), NODES)))
def test_interrupted_rotation_can_be_repeated_from_either_node(tmp_path: Path, writes: int, first: str) -> None:
    pair = Pair(tmp_path, OLD, OLD)
    assert pair.rotate("node1", writes).refusal is not None
    earlier = {key.secret for keyring in pair.read_keys() for key in keyring.keys}
    assert pair.rotate(first).refusal is None
    one, other = pair.read_keys()
    assert one == other and len(one.keys) == 1 and one.signing_key.secret not in earlier


def test_key_that_was_edited_on_one_node_is_not_loaded(tmp_path: Path) -> None:
    with pytest.raises(ControlError) as error:
        Pair(tmp_path, OTHER, OLD).rotate("node1")
    assert error.value.code == "key-differs"


def test_repeated_auth_line_selects_the_new_key(tmp_path: Path) -> None:
    assert Pair(tmp_path, f"auth 1\n{OLD}", OLD).rotate("node1").refusal is None
