"""The channel's certificates, which each node makes for itself from the keys in authkeys.

Owns the way from a key to a certificate. All who have a key derive the same authority from it (HKDF, RFC 5869;
Ed25519, RFC 8032) and sign themselves a certificate with it, so that nothing has to be announced or stored. Invariant:
no private key touches a disk. Must not know TLS or connections.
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

PURPOSE = b"hbcore channel 1"
# The clocks of nodes may be wrong: their certificates are valid at any time.
_BEGIN = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
_END = datetime.datetime(9999, 12, 31, tzinfo=datetime.UTC)


class Authority(Struct, frozen=True):
    """`certificate`: DER, the same bytes on every node."""

    name: str
    key: Ed25519PrivateKey
    certificate: bytes


def authority(key: AuthKey, cluster: bytes) -> Authority:
    """`cluster`: ClusterConfig.cluster_id, so that two clusters with one key stay apart."""
    seed = HKDF(SHA256(), 32, cluster, PURPOSE).derive(key.secret)
    private = Ed25519PrivateKey.from_private_bytes(seed)
    name = hashlib.sha256(b"name" + seed).hexdigest()[:16]  # OpenSSL finds an issuer by its name
    return Authority(name, private, _signed(name, name, private, private, ca=True).public_bytes(Encoding.DER))


def issued(node: str, cluster: bytes, keys: Keyring) -> tuple[bytes, tuple[bytes, ...]]:
    """This node's new private key and certificate (PEM), and the certificates of all whom it trusts (DER). `keys` has a
    signer that is not crc.
    """
    signer = authority(keys.signing_key, cluster)
    private = Ed25519PrivateKey.generate()
    secret = private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    own = secret + _signed(node, signer.name, private, signer.key, ca=False).public_bytes(Encoding.PEM)
    return own, tuple(authority(key, cluster).certificate for key in keys.keys if key.secret)


def _signed(subject: str, issuer: str, key: Ed25519PrivateKey, by: Ed25519PrivateKey, *, ca: bool) -> x509.Certificate:
    of, from_ = (x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)]) for name in (subject, issuer))
    made = x509.CertificateBuilder().subject_name(of).issuer_name(from_).public_key(key.public_key())
    made = made.serial_number(1 if ca else x509.random_serial_number()).not_valid_before(_BEGIN).not_valid_after(_END)
    made = made.add_extension(x509.BasicConstraints(ca, 0 if ca else None), critical=True)
    return made.sign(by, None)
