"""The keys that authenticate heartbeats, as listed in authkeys.

A secret must never appear in a repr, a log or an error message.
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

MIN_STRONG_KEY_BITS = 128  # shorter keys allow forged heartbeats (docs/design/index.md#protection-gaps, H7)
MIN_GENERATED_KEY_DIGITS = 16  # 64 bits, as the instructions for heartbeat commonly generate
RELOADED_CODE = "authkeys-reloaded"
INCOMPATIBLE_CODE = "reload-keys-incompatible"
RELOAD_RESULT_CODES = (RELOADED_CODE, INCOMPATIBLE_CODE, "authkeys-invalid")  # the events that answer a SIGHUP


class AuthMethod(StrEnum):
    """A signature algorithm.

    CRC has no key and provides no security. MD5 and SHA1 are HMACs, as in heartbeat. SHA256 is an hbcore extension.
    """

    CRC = "crc"
    MD5 = "md5"
    SHA1 = "sha1"
    SHA256 = "sha256"


class AuthKey(Struct, frozen=True):
    """One key from authkeys. `secret` is empty for CRC."""

    id: int
    method: AuthMethod
    secret: bytes = b""

    def __repr__(self) -> str:
        return f"AuthKey(id={self.id}, method={self.method!r})"

    def __rich_repr__(self) -> list[tuple[str, object]]:
        """Hide the secret, which msgspec's default implementation would show."""
        return [("id", self.id), ("method", self.method)]

    @property
    def bits(self) -> int:
        """The estimated strength: 4 bits per character for a hexadecimal secret, otherwise 6. CRC has 0."""
        return len(self.secret) * (4 if self._is_hexadecimal else 6)

    @property
    def is_guessable(self) -> bool:
        """True if one captured heartbeat is enough to find the key by trying. That includes CRC, which has none.

        A short key that is not hexadecimal is nearly always a word or two, for which `bits` is far too high.
        """
        is_generated = self._is_hexadecimal and len(self.secret) >= MIN_GENERATED_KEY_DIGITS
        return self.bits < MIN_STRONG_KEY_BITS and not is_generated

    @property
    def _is_hexadecimal(self) -> bool:
        return all(char in b"0123456789abcdefABCDEF" for char in self.secret)


class Keyring(Struct, frozen=True):
    """All keys from authkeys. Each is accepted for verification; the `auth` line selects the one that signs."""

    signing_key_id: int
    keys: tuple[AuthKey, ...]

    def find(self, key_id: int) -> AuthKey | None:
        for key in self.keys:
            if key.id == key_id:
                return key
        return None

    @property
    def signing_key(self) -> AuthKey:
        key = self.find(self.signing_key_id)
        assert key is not None, "a Keyring's signer is listed"
        return key

    def is_compatible_with(self, other: Keyring) -> bool:
        """True if nodes with these two keyrings accept each other's heartbeats."""
        return self.signing_key in other.keys and other.signing_key in self.keys

    @property
    def weakest_bits(self) -> int:
        """The estimated strength in bits of the weakest accepted key. A low value is reported as protection gap H7."""
        return min(key.bits for key in self.keys)
