"""Test with real handshakes what each credential proves, and that none can be used to issue a better one."""

from __future__ import annotations

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from hbcore.tunnel.certificates import Identity, issue_bundle, sign_certificate
from hbcore.tunnel.tls import Authority
from tests.support.tls import handshake

FIRST, SECOND = b"a" * 32, b"b" * 32


@pytest.mark.parametrize(
    ("keys", "theirs", "salt", "met"),
    [
        ([FIRST], [FIRST], b"", True),
        ([FIRST, SECOND], [SECOND, FIRST], b"", True),  # key rotation
        ([FIRST], [SECOND], b"", False),
        ([FIRST], [SECOND, FIRST], b"", False),  # node1 does not have the second key yet
        ([FIRST], [FIRST], b"87654321", False),
    ],
)
def test_handshake_requires_a_listed_key_and_the_same_cluster(
    keys: list[bytes], theirs: list[bytes], salt: bytes, met: bool
) -> None:
    proved = handshake(issue_bundle("node1", "server", keys), issue_bundle("node2", "witness", theirs, salt))
    assert proved == (("server", "witness") if met else ("", ""))


def test_holder_of_authkeys_cannot_claim_to_be_a_server() -> None:
    bundles = [issue_bundle(node, "server", [FIRST]) for node in ("node1", "node2")]
    assert handshake(bundles[0], bundles[1], Authority.AUTHKEYS) == ("authkeys", "authkeys")


def test_witness_cannot_use_another_name() -> None:
    assert handshake(issue_bundle("node1", "server", [FIRST]), issue_bundle("node3", "witness", [FIRST]))[1] == ""


def test_witness_cannot_issue_a_certificate() -> None:
    bundle = issue_bundle("node2", "witness", [FIRST])
    key = load_pem_private_key(bundle, None)
    assert isinstance(key, Ed25519PrivateKey)
    name = x509.Name.from_rfc4514_string("CN=node2,OU=server")
    for issuer in x509.load_pem_x509_certificates(bundle):
        forged = sign_certificate(Identity(name, key), Identity(issuer.subject, key))
        assert handshake(issue_bundle("node1", "server", [FIRST]), forged + bundle) == ("", "")
