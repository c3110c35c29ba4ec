"""Key rotation on real configuration directories, judged by whether the nodes would accept each other."""

from __future__ import annotations

from contextlib import ExitStack, nullcontext
from itertools import permutations
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.channel import AdminChannel, LocalChannel
from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.cluster_nodes import ClusterNodes, open_nodes
from hbcore.admin.dispatch import AdminContext, ProgressCallback
from hbcore.admin.key_rotation import plan_rotation
from hbcore.api.errors import ControlError
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.host import DescribeNode, NodeDescription
from hbcore.api.schema.changes import ApplyResult
from hbcore.config.load import load_tunnel_credential
from hbcore.config.parsers import authkeys
from hbcore.host.storage.secret_files import write_secret
from hbcore.model.keys import Keyring
from hbcore.tunnel import credentials
from hbcore.tunnel.certificates import issue_bundle
from tests.support.tls import handshake

NODES = ("node1", "node2", "node3")
ROLES = {"node1": "server", "node2": "witness", "node3": "server"}  # the witness is written between the servers
WRITES = 3 * len(NODES)
OLD_TUNNEL_KEY = b"k" * 32
OLD, OTHER = (f"auth 1\n1 sha256 {digit * 64}\n" for digit in "ab")


class Directories:
    """The directories of two servers and a witness, which must accept each other after every write."""

    def __init__(self, root: Path, *texts: str) -> None:
        self.root = root
        self.writes_left = 0
        self.is_checked = True
        for node, text in zip(NODES, texts, strict=True):
            (root / node).mkdir()
            (root / node / "ha.cf").write_text("mcast eth0 225.0.0.1 694 1 0\nnode node1 node2 node3\n")
            (root / node / "haresources").write_text("")
            (root / node / "authkeys").write_text(text)
            (root / node / "authkeys").chmod(0o600)
            (root / node / "hbcore.yaml").write_text("schema: 1\nwitness: [node2]\n")
            for name, data in credentials.build_files([OLD_TUNNEL_KEY], node, is_witness=node == "node2").items():
                if data is not None:
                    write_secret(root / node / name, data)

    def read_bundle(self, node: str) -> bytes:
        credential = load_tunnel_credential(self.root / node)
        return credential.bundle or issue_bundle(node, "server", credential.keys)

    def assert_connected(self) -> None:
        assert all(one.signing_key in other.keys for one, other in permutations(self.read_keys(), 2))
        for one, other in permutations(NODES, 2):
            proved = handshake(self.read_bundle(one), self.read_bundle(other), names=(one, other))
            assert proved == (ROLES[one], ROLES[other])

    def read_keys(self) -> list[Keyring]:
        keyrings = [authkeys.parse((self.root / node / "authkeys").read_text())[0] for node in NODES]
        return [keyring for keyring in keyrings if keyring is not None]

    def rotate(self, first: str, writes: int = WRITES) -> ApplyResult:
        """Rotate the key, losing the connection after this number of writes."""
        self.writes_left = writes
        descriptions = {first: NodeDescription(node=first, cluster="shop", nodes=list(NODES), is_running=False)}
        nodes = ClusterNodes(first, {node: FailingChannel(self, node) for node in NODES}, descriptions, {})
        return plan_rotation(nodes).apply(lambda message: None)


class FailingChannel(LocalChannel):
    def __init__(self, cluster: Directories, node: str) -> None:
        super().__init__(AdminContext(config_dir=cluster.root / node))
        self._cluster = cluster

    def apply(
        self, request: ChangeRequest, base: str, on_progress: ProgressCallback, *, reason: str = "", wait: bool = True
    ) -> ApplyResult:
        if not self._cluster.writes_left:
            raise ControlError("lost", "connection lost")
        self._cluster.writes_left -= 1
        result = super().apply(request, base, on_progress)
        if self._cluster.is_checked:
            self._cluster.assert_connected()
        return result


@pytest.fixture(autouse=True)
def node_without_daemon(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_NODE", "node1")
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))


@pytest.mark.system
@pytest.mark.parametrize(
    ("writes", "first"),
    [
        pytest.param(writes, first, marks=() if (writes, first) == (5, "node3") else pytest.mark.slow)
        for writes in range(1, WRITES)
        for first in ("node1", "node3")
    ],
)
def test_interrupted_rotation_can_be_repeated_from_either_node(tmp_path: Path, writes: int, first: str) -> None:
    cluster = Directories(tmp_path, OLD, OLD, OLD)
    assert cluster.rotate("node1", writes).refusal is not None
    earlier = {key.secret for keyring in cluster.read_keys() for key in keyring.keys}
    earlier_tunnel_keys = {OLD_TUNNEL_KEY, *load_tunnel_credential(tmp_path / "node1").keys}
    assert cluster.rotate(first).refusal is None
    (keyring,) = set(cluster.read_keys())
    assert len(keyring.keys) == 1 and keyring.signing_key.secret not in earlier
    for key in earlier_tunnel_keys:
        for node in NODES:
            assert handshake(cluster.read_bundle(node), issue_bundle("node2", "server", [key]))[1] == ""


def test_former_server_loses_the_tunnel_key(tmp_path: Path) -> None:
    cluster = Directories(tmp_path, OLD, OLD, OLD)
    cluster.is_checked = False
    write_secret(tmp_path / "node2/tunnel.key", (tmp_path / "node1/tunnel.key").read_bytes())
    problems = run_preflight(tmp_path / "node2", "node2").problems
    assert "tunnel-key-on-witness" in {problem.code for problem in problems}
    assert cluster.rotate("node1").refusal is None
    cluster.assert_connected()
    assert [path.name for path in tmp_path.glob("node2/tunnel*")] == ["tunnel.pem"]


@pytest.mark.parametrize(("text", "mode"), [("a passphrase", 0o600), ("ab" * 32, 0o644)])
def test_unusable_tunnel_key_is_reported_and_replaced(tmp_path: Path, text: str, mode: int) -> None:
    cluster = Directories(tmp_path, OLD, OLD, OLD)
    cluster.is_checked = False
    (tmp_path / "node1/tunnel.key").write_text(text)
    (tmp_path / "node1/tunnel.key").chmod(mode)
    assert not load_tunnel_credential(tmp_path / "node1").keys
    result = run_preflight(tmp_path / "node1", "node1")
    assert result.config is not None and "tunnel.key" in {problem.location.file for problem in result.problems}
    assert cluster.rotate("node1").refusal is None
    cluster.assert_connected()


def test_witness_cannot_declare_itself_a_server(tmp_path: Path) -> None:
    cluster = Directories(tmp_path, OLD, OLD, OLD)
    (tmp_path / "node2/hbcore.yaml").unlink()
    with pytest.raises(ControlError) as error:
        cluster.rotate("node2")
    assert error.value.code == "key-roles-differ"


@pytest.mark.parametrize(
    ("first", "hosts"), [("node2", ()), ("node1", ("root@node2.example.com",)), ("node1", ("10.0.0.2",))]
)
def test_witness_cannot_take_the_name_of_a_server(tmp_path: Path, first: str, hosts: tuple[str, ...]) -> None:
    cluster = Directories(tmp_path, OLD, OLD, OLD)
    channels = {node: FailingChannel(cluster, node) for node in NODES}
    impostor = FailingChannel(cluster, "node2")
    claims: dict[AdminChannel, str] = {channel: node for node, channel in channels.items()}
    claims[impostor] = "node3"

    def describe(channel: AdminChannel) -> NodeDescription:
        return replace(channel.query(DescribeNode()), node=claims[channel])

    with ExitStack() as stack, pytest.raises(ControlError) as error:
        entry = impostor if first == "node2" else channels[first]
        plan_rotation(
            open_nodes(
                stack,
                entry,
                lambda host, status: nullcontext(channels.get(host, impostor)),
                hosts,
                describe,
                first_host=first,
            )
        )
    assert error.value.code == "propagate-unnamed-server"


def test_key_that_was_edited_on_one_node_is_not_loaded(tmp_path: Path) -> None:
    with pytest.raises(ControlError) as error:
        Directories(tmp_path, OTHER, OLD, OLD).rotate("node1")
    assert error.value.code == "key-differs"


@pytest.mark.system
def test_repeated_auth_line_selects_the_new_key(tmp_path: Path) -> None:
    assert Directories(tmp_path, f"auth 1\n{OLD}", OLD, OLD).rotate("node1").refusal is None


def test_rotation_replaces_crc_before_hbcored_has_ever_started(tmp_path: Path) -> None:
    cluster = Directories(tmp_path, *["auth 1\n1 crc\n"] * 3)
    assert run_preflight(tmp_path / "node1", "node1").config is None
    assert cluster.rotate("node1").refusal is None
    assert run_preflight(tmp_path / "node1", "node1").config is not None
