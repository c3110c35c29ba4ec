"""`hbctl key renew`: rotate the key that signs heartbeats on all nodes, without losing a heartbeat.

There are three steps, each completed on all nodes before the next: add the new key, sign with it, and remove the old
keys. The nodes accept each other's heartbeats throughout, so an interrupted rotation can simply be run again. Keys are
never printed or passed on a command line. The receiving side is `hbcore.admin.change.receive`.
"""

from __future__ import annotations

import argparse
import asyncio
import re
import secrets
from collections.abc import Sequence
from pathlib import Path

from hbcore.admin.change.receive import (
    AUTHKEYS_FILE,
    FileOffer,
    InstallFilesReply,
    InstallFilesRequest,
    OfferedFile,
    OfferReply,
    compute_file_digest,
)
from hbcore.admin.change.reload_keys import reload_authkeys
from hbcore.admin.check.preflight import get_local_node_name
from hbcore.admin.new_config import KEY_BYTES
from hbcore.admin.remote_hbctl import RemoteHbctl
from hbcore.api.client.public import ControlError, parse_host
from hbcore.api.sanitize import sanitize_text
from hbcore.cli.output import print_json, print_lines
from hbcore.config.load import load_config
from hbcore.config.parsers import authkeys
from hbcore.host.storage import atomic_file
from hbcore.messages import format_message
from hbcore.model.keys import Keyring


def run_key_renew(args: argparse.Namespace) -> int:
    """Rotate the key on all nodes and return 0.

    Nodes are updated in name order, and each replaces authkeys only if it is unchanged since the previous step. Of two
    concurrent rotations, at most one therefore reaches the second step, and until then all nodes sign with the old key.

    Raises:
        ControlError: The local configuration is invalid, or a node is unreachable or refuses the file.
    """
    config_dir = Path(args.config).absolute()
    local_node = get_local_node_name()
    loaded = load_config(config_dir, local_node)
    if loaded.config is None or loaded.keys is None:
        raise ControlError("key-config-invalid", path=config_dir)
    path = (config_dir / AUTHKEYS_FILE).resolve()
    text = path.read_text()
    nodes = sorted([local_node, *(args.nodes or [node for node in loaded.config.nodes if node != local_node])])
    digests = {
        node: compute_file_digest(text.encode()) if node == local_node else asyncio.run(_sync_remote_keys(node, text))
        for node in nodes
    }
    for number, step_text in enumerate(build_rotation_steps(text, loaded.keys, secrets.token_hex(KEY_BYTES)), 1):
        for node in nodes:
            if node == local_node:
                _replace_local_keys(path, step_text, digests[node], local_node)
            else:
                asyncio.run(_sync_remote_keys(node, step_text, digests[node]))
            digests[node] = compute_file_digest(step_text.encode())
        if not args.json:
            print_lines([format_message(f"key-step-{number}", nodes=", ".join(nodes))])
    if args.json:
        print_json({"nodes": nodes})
    return 0


def _replace_local_keys(path: Path, text: str, expected_digest: str, local_node: str) -> None:
    if compute_file_digest(path.read_bytes()) != expected_digest:
        raise ControlError(
            "key-not-accepted", node=local_node, reason=format_message("review-changed", name=AUTHKEYS_FILE)
        )
    atomic_file.write_bytes(path, text.encode(), 0o600)
    if reason := asyncio.run(reload_authkeys()):
        raise ControlError("key-not-accepted", node=local_node, reason=reason)


def build_rotation_steps(text: str, keys: Keyring, secret: str) -> list[str]:
    """Return the three successive texts of authkeys that rotate the key, with comments preserved.

    The first adds the new key, the second signs with it, and the third removes the old keys.

    Args:
        text: The current text of authkeys.
        keys: The keys in `text`.
        secret: The secret of the new key.

    Raises:
        ControlError: All key IDs are in use.
    """
    key_id = min(set(range(1, authkeys.MAX_KEY_ID + 1)) - {key.id for key in keys.keys}, default=0)
    if not key_id:
        raise ControlError("key-limit-reached", max=authkeys.MAX_KEY_ID)
    with_new_key = f"{text.rstrip()}\n{key_id} sha256 {secret}\n"
    signing_with_new = re.sub(r"(?m)^([ \t]*auth[ \t]+)[0-9]+", rf"\g<1>{key_id}", with_new_key, count=1)
    old_ids = "|".join(str(key.id) for key in keys.keys)
    return [
        with_new_key,
        signing_with_new,
        re.sub(rf"(?m)^[ \t]*0*({old_ids})[ \t]+(crc|md5|sha1|sha256)\b.*\n", "", signing_with_new),
    ]


async def _sync_remote_keys(node: str, text: str, expected_digest: str = "") -> str:
    """Offer `text` to a node as its authkeys, and return the digest of the file that it had before.

    If `expected_digest` is given, the node also installs and reloads the file. Otherwise nothing changes.

    Raises:
        ControlError: The node is unreachable or refuses the file, or its digest is not `expected_digest`.
    """
    from hbcore.api.client.ssh import build_remote_command, create_ssh_transport
    from hbcore.cli.prompts import get_host_key_prompt

    transport = create_ssh_transport(parse_host(node), build_remote_command("receive"), get_host_key_prompt())
    try:
        session = RemoteHbctl(transport, node, "propagate-invalid-reply")
        await session.open()
        comparison = await session.call(FileOffer([OfferedFile(AUTHKEYS_FILE, text.encode())]), OfferReply)
        if comparison.error or comparison.refused:
            raise ControlError(
                "key-not-accepted",
                node=node,
                reason=sanitize_text(comparison.error or _get_first_line(comparison.problems), 500),
            )
        if not expected_digest:
            return comparison.files[0].digest
        if comparison.files[0].digest != expected_digest:
            raise ControlError(
                "key-not-accepted", node=node, reason=format_message("review-changed", name=AUTHKEYS_FILE)
            )
        result = await session.call(InstallFilesRequest(True, reload_keys=True), InstallFilesReply)
        if result.error:
            raise ControlError("key-not-accepted", node=node, reason=sanitize_text(result.error, 500))
        return expected_digest
    finally:
        transport.close()
        await transport.wait_closed()


def _get_first_line(lines: Sequence[str]) -> str:
    return lines[0] if lines else "-"
