"""Rotate the key that signs heartbeats on all nodes, without losing a heartbeat. This runs in the client.

There are three steps, each completed on all nodes before the next: add the new key, sign with it, and remove the old
keys. The nodes accept each other's heartbeats throughout, so an interrupted rotation can simply be run again. Keys are
never printed or passed on a command line.
"""

from __future__ import annotations

import re
import secrets

from hbcore.admin.channel import AdminChannel
from hbcore.admin.cluster_nodes import ClusterNodes, require_applied, require_preview
from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.admin.handlers.config_files import compute_files_digest
from hbcore.admin.new_config import KEY_BYTES
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.config_files import InstallFiles, ReadHostFiles
from hbcore.api.schema import ApplyResult, DraftResult
from hbcore.config.parsers import authkeys
from hbcore.messages.coded_text import coded
from hbcore.model.keys import Keyring

AUTHKEYS_FILE = "authkeys"


def plan_rotation(nodes: ClusterNodes) -> ChangePlan:
    """Plan replacing the keys of all nodes, starting from the first node's authkeys.

    Nodes are updated in name order, and each replaces authkeys only if it is unchanged since the previous step. Of two
    concurrent rotations, at most one therefore reaches the second step, and until then all nodes sign with the old key.

    Raises:
        ControlError: A node is unreachable, would refuse the file, or has an authkeys that is invalid or does not
            match the first node's. Replacing that one node at a time could partition the cluster.
    """
    for node, error in nodes.errors.items():
        raise ControlError("key-not-accepted", node=node, reason=error)
    current = {node: _read_authkeys(node, channel) for node, channel in nodes.channels.items()}
    text, keys = current[nodes.first]
    for node, (_, other) in current.items():
        if keys.signing_key not in other.keys or other.signing_key not in keys.keys:
            raise ControlError("key-differs", node=node, first=nodes.first)
    requests = [
        InstallFiles(files=_encode_authkeys(step), reload_keys=True)
        for step in build_rotation_steps(text, keys, secrets.token_hex(KEY_BYTES))
    ]
    for node, channel in nodes.channels.items():
        try:
            require_preview(channel, requests[0])
        except ControlError as error:
            raise ControlError("key-not-accepted", node=node, reason=error) from None
    bases = {node: compute_files_digest(_encode_authkeys(old)) for node, (old, _) in current.items()}
    names = ", ".join(nodes.channels)

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        changed = False
        for number, request in enumerate(requests, 1):
            for node, channel in nodes.channels.items():
                try:
                    require_applied(channel, request, on_progress, bases[node])
                except ControlError as error:
                    return ApplyResult(
                        changed=changed, refusal=make_message("key-not-accepted", node=node, reason=error)
                    )
                changed, bases[node] = True, compute_files_digest(request.files)
            on_progress(make_message(f"key-step-{number}", nodes=names))
        return ApplyResult(changed=True, messages=[make_message("key-rotated", nodes=names)])

    steps, details = [make_message("key-plan", nodes=names)], {"nodes": list(nodes.channels)}
    return ChangePlan(DraftResult(command="hbctl cluster rotate-key", steps=steps, details=details), apply)


def _read_authkeys(node: str, channel: AdminChannel) -> tuple[str, Keyring]:
    source = channel.query(ReadHostFiles())
    text = source.files.get(AUTHKEYS_FILE, b"").decode("utf-8", "surrogateescape")
    if (keys := authkeys.parse(text)[0]) is None:
        raise ControlError(
            "key-config-invalid",
            coded("setup-on-node", node=node, text=coded("key-config-invalid", path=source.config_dir)),
        )
    return text, keys


def _encode_authkeys(text: str) -> dict[str, bytes | None]:
    return {AUTHKEYS_FILE: text.encode("utf-8", "surrogateescape")}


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
    signing_with_new = re.sub(r"(?m)^([ \t]*auth[ \t]+)[0-9]+", rf"\g<1>{key_id}", with_new_key)
    old_ids = "|".join(str(key.id) for key in keys.keys)
    return [
        with_new_key,
        signing_with_new,
        re.sub(rf"(?m)^[ \t]*0*({old_ids})[ \t]+(crc|md5|sha1|sha256)\b.*\n", "", signing_with_new),
    ]
