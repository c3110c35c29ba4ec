"""Rotate the heartbeat key and the tunnel key on all nodes. This runs in the client.

There are three steps, each completed on all nodes before the next: add the new keys, sign with them, and remove the old
keys. The nodes accept each other's heartbeats and certificates throughout, so an interrupted rotation can simply be run
again. A node that had no tunnel credential gets one. Keys are never printed or passed on a command line.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Callable, Mapping, Sequence

from msgspec.structs import replace

from hbcore.admin.cluster_nodes import ClusterNodes, require_applied, require_identity, require_preview
from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.admin.handlers.config_files import compute_files_digest
from hbcore.admin.new_config import KEY_BYTES
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.config_files import HostFiles, InstallFiles, ReadHostFiles
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.config.load import parse_draft
from hbcore.config.parsers import authkeys, tunnel_key
from hbcore.file_text import decode_text, encode_text
from hbcore.messages.coded_text import coded
from hbcore.model.keys import Keyring
from hbcore.paths import KEY_FILES, is_in_image
from hbcore.tunnel import credentials

AUTHKEYS_FILE = "authkeys"


def plan_rotation(nodes: ClusterNodes) -> ChangePlan:
    """Plan replacing the keys of all nodes, starting from the first node's authkeys.

    Nodes are updated in name order, and each replaces its keys only if they are unchanged since the previous step. Of
    two concurrent rotations, at most one therefore reaches the second step, and until then the old keys sign.

    Raises:
        ControlError: A node is unreachable, would refuse the file, or has an authkeys that is invalid or does not
            match the first node's. Replacing that one node at a time could partition the cluster. Or the nodes disagree
            about which of them are witnesses, or a server fails `require_identity`.
    """
    if nodes.errors and is_in_image():  # SSH would reach the hosts, which have no hbctl
        raise ControlError("image-rotate-key")
    for node, error in nodes.errors.items():
        raise ControlError("key-not-accepted", node=node, reason=error)
    hosts = {node: channel.query(ReadHostFiles()) for node, channel in nodes.channels.items()}
    current = {node: _parse_authkeys(node, host) for node, host in hosts.items()}
    text, keys = current[nodes.first]
    for node, (_, other) in current.items():
        if not keys.is_compatible_with(other):
            raise ControlError("key-differs", node=node, first=nodes.first)
    original = hosts[nodes.first].files[AUTHKEYS_FILE]
    texts = build_rotation_steps(text, keys, secrets.token_hex(KEY_BYTES))
    requests = {
        node: [
            InstallFiles(files={AUTHKEYS_FILE: encode_text(step, original), **credential}, reload_keys=True)
            for step, credential in zip(texts, steps, strict=True)
        ]
        for node, steps in _build_credential_steps(hosts, _list_witnesses(hosts, nodes)).items()
    }
    for node, channel in nodes.channels.items():
        try:
            require_preview(channel, requests[node][0])
        except ControlError as error:
            raise ControlError("key-not-accepted", node=node, reason=error) from None
    bases = {
        node: compute_files_digest({name: host.files.get(name) for name in KEY_FILES}) for node, host in hosts.items()
    }
    names = ", ".join(nodes.channels)

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        changed = False
        for index in range(len(texts)):
            for node, channel in nodes.channels.items():
                request = requests[node][index]
                try:
                    require_applied(channel, request, on_progress, bases[node])
                except ControlError as error:
                    return ApplyResult(
                        changed=changed, refusal=make_message("key-not-accepted", node=node, reason=error)
                    )
                changed = True
                bases[node] = compute_files_digest(request.files)
            on_progress(make_message(f"key-step-{index + 1}", nodes=names))
        return ApplyResult(changed=True, messages=[make_message("key-rotated", nodes=names)])

    steps = [make_message("key-plan", nodes=names)]
    details = {"nodes": list(nodes.channels)}
    preview = DraftResult(command="hbctl cluster rotate-key", steps=steps, details=details, cluster=nodes.cluster_name)
    return ChangePlan(preview, apply)


def add_rotation(removal: ChangePlan, connect: Callable[[], ClusterNodes]) -> ChangePlan:
    """Return a plan that rotates the keys after the removal of a node, which would otherwise keep its powers.

    The removal stands if the rotation fails, because it may be urgent and needs no SSH. The nodes then keep their
    alarm; see `hbcore.daemon.monitors.key_holders`.

    Args:
        removal: The plan of the removal.
        connect: Connects to the remaining nodes. It is called only after the removal, so that it leaves that node out.
    """

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        result = removal.apply(on_progress)
        others = [message for message in result.messages if message.code != "node-removed-has-keys"]
        if others == result.messages:  # no node was removed
            return result
        try:
            rotation = plan_rotation(connect()).apply(on_progress)
        except ControlError as error:
            rotation = ApplyResult(refusal=error.message)
        if rotation.refusal is not None:
            failure = make_message("node-keys-not-rotated", reason=rotation.refusal.coded)
            return replace(result, messages=[*result.messages, failure])
        return replace(result, messages=[*others, *rotation.messages])

    steps = [*removal.preview.steps, make_message("node-step-rotate")]
    return ChangePlan(replace(removal.preview, steps=steps), apply) if removal.preview.changed else removal


def _list_witnesses(hosts: Mapping[str, HostFiles], nodes: ClusterNodes) -> Sequence[str]:
    """Return the witnesses. All nodes must agree, or one could obtain the tunnel key by editing its files or name."""
    witnesses = parse_draft(hosts[nodes.first].files).witnesses
    for node, host in hosts.items():
        config = parse_draft(host.files)
        if set(config.witnesses) != set(witnesses):
            raise ControlError("key-roles-differ", node=node, first=nodes.first)
        for claimed_node, ssh_host in nodes.ssh_hosts.items():
            require_identity(config, ssh_host, claimed_node)
    return witnesses


def _build_credential_steps(
    hosts: Mapping[str, HostFiles], witnesses: Sequence[str]
) -> dict[str, list[dict[str, bytes | None]]]:
    """Return each node's credential files for the three steps. Nothing is taken from a witness."""
    new_key = tunnel_key.generate_key()
    server_keys = {node: credentials.read_keys(host.files) for node, host in hosts.items() if node not in witnesses}
    all_keys = list(dict.fromkeys(key for keys in server_keys.values() for key in keys))
    steps = {}
    for node in hosts:
        old_keys = server_keys.get(node) or all_keys
        steps[node] = [
            credentials.build_files(keys, node, is_witness=node in witnesses)
            for keys in ([*old_keys, new_key], [new_key, *old_keys], [new_key])
        ]
    return steps


def _parse_authkeys(node: str, source: HostFiles) -> tuple[str, Keyring]:
    text = decode_text(source.files.get(AUTHKEYS_FILE))
    if (keys := authkeys.parse(text)[0]) is None:
        raise ControlError(
            "key-config-invalid",
            coded("setup-on-node", node=node, text=coded("key-config-invalid", path=source.config_dir)),
        )
    return text, keys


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
