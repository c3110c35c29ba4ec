"""`hbctl key renew`: another key signs the heartbeats of all nodes, and none of them misses a beat.

Owns the three steps: every node learns the new key beside the old ones; every node signs with it; the old ones go.
Between two steps all nodes understand each other, so a renewal that was interrupted is begun again. Invariant: no key
is on a command line or printed. Must not know SSH, nor how a node replaces its file (hbcore/admin/change/receive.py).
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
from hbcore.admin.remote_hbctl import RemoteHbctl
from hbcore.api.client.public import ControlError, parse_host
from hbcore.api.sanitize import sanitize_text
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.config.load import load_config
from hbcore.config.parsers import authkeys
from hbcore.host.storage import atomic_file
from hbcore.messages import format_message
from hbcore.model.keys import Keyring

BYTES = 32  # of the new key, as `hbctl init` makes it


def renew(args: argparse.Namespace) -> int:
    """Exit code. Raises ControlError: the files here are wrong, or a node cannot be reached or refuses.

    Each node replaces the very file that it had before, in the order of the nodes' names: of two renewals at the same
    time at most one goes on to the second step, and until then all nodes sign with the old key.
    """
    folder = Path(args.config).absolute()
    me = get_local_node_name()
    found = load_config(folder, me)
    if found.config is None or found.keys is None:
        raise ControlError("key-wrong-here", path=folder)
    path = (folder / AUTHKEYS_FILE).resolve()
    text = path.read_text()
    nodes = sorted([me, *(args.nodes or [node for node in found.config.nodes if node != me])])
    before = {
        node: compute_file_digest(text.encode()) if node == me else asyncio.run(_put(node, text)) for node in nodes
    }
    for number, step in enumerate(steps(text, found.keys, secrets.token_hex(BYTES)), 1):
        for node in nodes:
            if node == me:
                _put_here(path, step, before[node], me)
            else:
                asyncio.run(_put(node, step, before[node]))
            before[node] = compute_file_digest(step.encode())
        if not args.json:
            put_lines([format_message(f"key-step-{number}", nodes=", ".join(nodes))])
    if args.json:
        put_json({"nodes": nodes})
    return 0


def _put_here(path: Path, text: str, before: str, me: str) -> None:
    if compute_file_digest(path.read_bytes()) != before:
        raise ControlError("key-kept", node=me, why=format_message("review-changed", name=AUTHKEYS_FILE))
    atomic_file.write_bytes(path, text.encode(), 0o600)
    if why := asyncio.run(reload_authkeys()):
        raise ControlError("key-kept", node=me, why=why)


def steps(text: str, keys: Keyring, secret: str) -> list[str]:
    """authkeys after each step: with the new key; signing with it; without the others. Comments stay."""
    number = min(set(range(1, authkeys.MAX_KEY_ID + 1)) - {key.id for key in keys.keys}, default=0)
    if not number:
        raise ControlError("key-no-number", most=authkeys.MAX_KEY_ID)
    known = f"{text.rstrip()}\n{number} sha256 {secret}\n"
    signs = re.sub(r"(?m)^([ \t]*auth[ \t]+)[0-9]+", rf"\g<1>{number}", known, count=1)
    old = "|".join(str(key.id) for key in keys.keys)
    return [known, signs, re.sub(rf"(?m)^[ \t]*0*({old})[ \t]+(crc|md5|sha1|sha256)\b.*\n", "", signs)]


async def _put(node: str, text: str, before: str = "") -> str:
    """The digest of what is there. It is replaced where `before` is given, and is that digest.

    Raises ControlError where the node does not take it.
    """
    from hbcore.api.client.ssh import build_remote_command, create_ssh_transport
    from hbcore.cli.prompts import asker

    wire = create_ssh_transport(parse_host(node), build_remote_command("receive"), asker())
    try:
        link = RemoteHbctl(wire, node, "propagate-unlike")
        await link.open()
        seen = await link.call(FileOffer([OfferedFile(AUTHKEYS_FILE, text.encode())]), OfferReply)
        if seen.error or seen.refused:
            raise ControlError("key-kept", node=node, why=sanitize_text(seen.error or _first(seen.wrong), 500))
        if not before:
            return seen.files[0].digest
        if seen.files[0].digest != before:
            raise ControlError("key-kept", node=node, why=format_message("review-changed", name=AUTHKEYS_FILE))
        taken = await link.call(InstallFilesRequest(True, reread=True), InstallFilesReply)
        if taken.error:
            raise ControlError("key-kept", node=node, why=sanitize_text(taken.error, 500))
        return before
    finally:
        wire.close()
        await wire.wait_closed()


def _first(lines: Sequence[str]) -> str:
    return lines[0] if lines else "-"
