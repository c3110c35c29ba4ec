"""Look up a host in known_hosts files, as sshd(8) describes under "SSH_KNOWN_HOSTS FILE FORMAT".

paramiko's own parser ignores patterns, fails on markers, and keeps only one key of each type.
"""

from __future__ import annotations

import base64
import fnmatch
import hmac
from pathlib import Path

from msgspec import Struct

from hbcore.api.client.ssh_config import SshSettings
from hbcore.api.client.target import ConnectionTarget
from hbcore.paths import get_user_state_dir


class KnownKey(Struct, frozen=True):
    """One line of the known_hosts file `path`. `marker` is "@cert-authority", "@revoked" or ""."""

    path: Path
    marker: str
    key_type: str
    key_base64: str


class KnownHost(Struct, frozen=True):
    """A host's name as known_hosts spells it, and the lines that apply to it. A new host has none."""

    name: str
    keys: tuple[KnownKey, ...]


def hbtui_known_hosts_path() -> Path:
    """Return the file in which the built-in client saves accepted host keys. It never modifies ~/.ssh/known_hosts."""
    return get_user_state_dir() / "known_hosts"


def find_known_host(target: ConnectionTarget, settings: SshSettings) -> KnownHost:
    """Look up the first name in `target.known_as` that has a key, or else the name that ssh would use."""
    # An entry includes the port only if it is not 22 and there is no HostKeyAlias.
    has_port = settings.port != 22 and settings.host_key_name == settings.host
    paths = (*settings.user_known_hosts, *settings.global_known_hosts, hbtui_known_hosts_path())
    for host in (*target.known_as, settings.host_key_name):
        name = f"[{host}]:{settings.port}" if has_port else host
        keys = tuple(key for path in paths for key in _read_keys(path, name.lower()))
        if any(key.marker != "@revoked" for key in keys):
            break
    return KnownHost(name, keys)


def _read_keys(path: Path, name: str) -> list[KnownKey]:
    try:
        lines = path.read_text("utf-8", "replace").splitlines()
    except OSError:
        return []
    keys = []
    for fields in map(str.split, lines):
        if not fields or fields[0].startswith("#"):
            continue
        marker = fields.pop(0) if fields[0].startswith("@") else ""
        if len(fields) >= 3 and _matches(name, fields[0]):
            keys.append(KnownKey(path, marker, fields[1], fields[2]))
    return keys


def _matches(name: str, hosts: str) -> bool:
    """True if a hashed name, or a comma-separated list of patterns, covers `name`."""
    if hosts.startswith("|1|"):
        try:
            salt, digest = map(base64.b64decode, hosts.removeprefix("|1|").split("|"))
        except ValueError:
            return False
        return hmac.digest(salt, name.encode(), "sha1") == digest
    patterns = hosts.lower().replace("[", "[[]").split(",")  # only "*" and "?" are special
    matching = [pattern for pattern in patterns if fnmatch.fnmatchcase(name, pattern.removeprefix("!"))]
    return bool(matching) and not any(pattern.startswith("!") for pattern in matching)
