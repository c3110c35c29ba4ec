"""The files with which a node proves that it is a server or a witness (docs/design/administration.md#tunnel).

A server has tunnel.key, with one key per line. The first issues its certificate, and all are trusted. A witness has
tunnel.pem: its private key and certificate, followed by the certificates of the trusted authorities.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hbcore.config.load import parse_draft
from hbcore.config.parsers import tunnel_key
from hbcore.file_text import decode_text
from hbcore.paths import TUNNEL_KEY, TUNNEL_PEM


def read_keys(files: Mapping[str, bytes | None]) -> list[bytes]:
    """Return the keys in the tunnel.key among `files`; none if it is missing or invalid."""
    return tunnel_key.parse(decode_text(files.get(TUNNEL_KEY)))


def build_files(keys: Sequence[bytes], node: str, *, is_witness: bool) -> dict[str, bytes | None]:
    """Return a node's credential by file name, followed by None for the file that it must not have."""
    if not is_witness:
        return {TUNNEL_KEY: tunnel_key.render(keys).encode(), TUNNEL_PEM: None}
    from hbcore.tunnel.certificates import issue_bundle  # slow to load

    return {TUNNEL_PEM: issue_bundle(node, "witness", keys), TUNNEL_KEY: None}


def derive_files(files: Mapping[str, bytes | None], node: str) -> dict[str, bytes | None]:
    """Like `build_files`, with the keys and the node's role from a server's `files`.

    The result is empty if they have no key or do not list the node.
    """
    config = parse_draft(files)
    keys = read_keys(files)
    if not keys or node not in config.nodes:
        return {}
    return build_files(keys, node, is_witness=node in config.witnesses)
