"""Derive the tunnel's certificates from a shared key.

Every holder of a key derives the same certificate authority from it (HKDF, RFC 5869; Ed25519, RFC 8032). The nodes'
private keys are derived too, so issuing a witness's certificate again changes no file.
"""

from __future__ import annotations

import datetime
import hashlib
from collections.abc import Sequence

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from msgspec import Struct

from hbcore.api.schema.protocol import PeerCredential

HKDF_INFO = b"hbcore tunnel 1 "
# A node's clock may be wrong, so the certificates are valid at all times.
_NOT_BEFORE = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
_NOT_AFTER = datetime.datetime(9999, 12, 31, tzinfo=datetime.UTC)


class Identity(Struct, frozen=True):
    """The subject or the issuer of a certificate."""

    name: x509.Name
    key: Ed25519PrivateKey


def issue_bundle(node: str, credential: PeerCredential, keys: Sequence[bytes], salt: bytes = b"") -> bytes:
    """Return a node's private key, its certificate and the certificates of the trusted authorities, in PEM format.

    Args:
        node: The node's name, which becomes the certificate's common name.
        credential: Becomes its organizational unit.
        keys: The keys of the trusted authorities. The first one issues the certificate.
        salt: Keeps clusters that use the same key apart.
    """
    authorities = [_derive_authority(key, salt) for key in keys]
    unit = x509.NameAttribute(x509.NameOID.ORGANIZATIONAL_UNIT_NAME, credential)
    name = x509.Name([unit, x509.NameAttribute(x509.NameOID.COMMON_NAME, node)])
    seed = _derive_seed(keys[0], salt, f"{credential} {node}")
    subject = Identity(name, Ed25519PrivateKey.from_private_bytes(seed))
    parts = [subject.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())]
    parts.append(sign_certificate(subject, authorities[0]))
    parts += (sign_certificate(authority, authority) for authority in authorities)
    return b"".join(parts)


def sign_certificate(subject: Identity, issuer: Identity) -> bytes:
    """Return a certificate in PEM format. Only a self-signed one may issue others."""
    is_authority = subject is issuer
    builder = x509.CertificateBuilder(
        issuer_name=issuer.name,
        subject_name=subject.name,
        public_key=subject.key.public_key(),
        serial_number=int.from_bytes(hashlib.sha256(subject.name.public_bytes()).digest()[:16]),
        not_valid_before=_NOT_BEFORE,
        not_valid_after=_NOT_AFTER,
    )
    builder = builder.add_extension(x509.BasicConstraints(is_authority, 0 if is_authority else None), critical=True)
    return builder.sign(issuer.key, None).public_bytes(Encoding.PEM)


def _derive_authority(key: bytes, salt: bytes) -> Identity:
    name = _derive_seed(key, salt, "name").hex()[:16]  # OpenSSL finds an issuer by its name
    private_key = Ed25519PrivateKey.from_private_bytes(_derive_seed(key, salt, "authority"))
    return Identity(x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)]), private_key)


def _derive_seed(key: bytes, salt: bytes, purpose: str) -> bytes:
    return HKDF(SHA256(), 32, salt or None, HKDF_INFO + purpose.encode()).derive(key)
