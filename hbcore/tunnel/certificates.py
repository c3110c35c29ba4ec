"""Derive the tunnel's certificates from the keys in authkeys.

Every node derives the same certificate authority from a shared key (HKDF, RFC 5869; Ed25519, RFC 8032) and uses it to
issue its own certificate. Nothing has to be distributed or stored, and no private key is ever written to disk.
"""

from __future__ import annotations

import datetime
import hashlib

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from msgspec import Struct

from hbcore.model.keys import AuthKey, Keyring

HKDF_INFO = b"hbcore channel 1"
# A node's clock may be wrong, so the certificates are valid at all times.
_NOT_BEFORE = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
_NOT_AFTER = datetime.datetime(9999, 12, 31, tzinfo=datetime.UTC)


class CertificateAuthority(Struct, frozen=True):
    """The authority derived from one key. `certificate` is DER-encoded and identical on every node."""

    name: str
    key: Ed25519PrivateKey
    certificate: bytes


def derive_authority(key: AuthKey, cluster_id: bytes) -> CertificateAuthority:
    """Derive the certificate authority from `key`. `cluster_id` keeps clusters that use the same key apart."""
    seed = HKDF(SHA256(), 32, cluster_id, HKDF_INFO).derive(key.secret)
    private_key = Ed25519PrivateKey.from_private_bytes(seed)
    name = hashlib.sha256(b"name" + seed).hexdigest()[:16]  # OpenSSL finds an issuer by its name
    return CertificateAuthority(
        name, private_key, _sign_certificate(name, name, private_key, private_key, ca=True).public_bytes(Encoding.DER)
    )


def issue_certificate(node: str, cluster_id: bytes, keys: Keyring) -> tuple[bytes, tuple[bytes, ...]]:
    """Generate a private key and a certificate for this node.

    Args:
        node: The node's name, which becomes the certificate's common name.
        cluster_id: `ClusterConfig.cluster_id`.
        keys: The keys from authkeys. The signing key must not use the crc method, which has no secret.

    Returns:
        The private key and the certificate as one PEM string, and the DER certificates of all trusted authorities.
    """
    signer = derive_authority(keys.signing_key, cluster_id)
    private_key = Ed25519PrivateKey.generate()
    key_pem = private_key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    node_pem = key_pem + _sign_certificate(node, signer.name, private_key, signer.key, ca=False).public_bytes(
        Encoding.PEM
    )
    return node_pem, tuple(derive_authority(key, cluster_id).certificate for key in keys.keys if key.secret)


def _sign_certificate(
    subject: str, issuer: str, key: Ed25519PrivateKey, issuer_key: Ed25519PrivateKey, *, ca: bool
) -> x509.Certificate:
    subject_name, issuer_name = (
        x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)]) for name in (subject, issuer)
    )
    builder = x509.CertificateBuilder().subject_name(subject_name).issuer_name(issuer_name).public_key(key.public_key())
    builder = (
        builder.serial_number(1 if ca else x509.random_serial_number())
        .not_valid_before(_NOT_BEFORE)
        .not_valid_after(_NOT_AFTER)
    )
    builder = builder.add_extension(x509.BasicConstraints(ca, 0 if ca else None), critical=True)
    return builder.sign(issuer_key, None)
