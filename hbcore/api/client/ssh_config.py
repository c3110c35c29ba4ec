"""What ssh_config says about a host: asked from `ssh -G`, which knows all of it, else from paramiko's parser.

Owns reading, not acting. Invariant: a host name never reaches ssh as an option (Target forbids a leading "-").
Must not know connections.
"""

from __future__ import annotations

import getpass
import glob
import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from hbcore.api.client.target import ConnectionTarget

_QUERY_TIMEOUT_S = 5.0
MAX_INCLUDE_DEPTH = 3  # files that include each other are read so deep
_DEFAULT_IDENTITIES = ("id_ed25519", "id_ecdsa", "id_rsa")
_UNSET_VALUES = ("", "none", "no")


class SshSettings(Struct, frozen=True):
    """`name`: what known_hosts calls it (HostKeyAlias or the host name). `jumps`: ProxyJump, nearest hop first."""

    host: str
    port: int
    user: str
    host_key_name: str
    identities: tuple[Path, ...]
    identities_only: bool
    known_hosts: tuple[Path, ...]
    jump_hosts: tuple[str, ...] = ()
    proxy_command: str = ""


def load_ssh_settings(target: ConnectionTarget) -> SshSettings:
    """For `to`, whose own user and port win over the files."""
    return _build_settings(target, _query_ssh(target) or _parse_with_paramiko(target))


def list_ssh_hosts() -> list[str]:
    """The names that a person gave to hosts in ssh_config: those without a wildcard, in their order."""
    config_path = os.environ.get("HBCORE_SSH_CONFIG")
    return list(
        dict.fromkeys(
            _iter_host_aliases(Path(config_path) if config_path else Path.home() / ".ssh/config", MAX_INCLUDE_DEPTH)
        )
    )


def _iter_host_aliases(path: Path, depth: int) -> Iterator[str]:
    try:
        lines = path.read_text("utf-8", "replace").splitlines()
    except OSError:
        return
    for line in lines:
        keyword, *values = line.replace("=", " ", 1).replace('"', "").split() or [""]
        if keyword.lower() == "host":
            yield from (name for name in values if not set(name) & set("*?!"))
        elif keyword.lower() == "include" and depth:
            for pattern in values:
                with suppress(RuntimeError):  # ~somebody, whom nobody knows here
                    for included in sorted(glob.glob(str(path.parent / Path(pattern).expanduser()))):
                        yield from _iter_host_aliases(Path(included), depth - 1)


def _query_ssh(target: ConnectionTarget) -> dict[str, list[str]]:
    """`ssh -G`: one "keyword value" a line, after Include, Match and all defaults. Empty where there is no ssh."""
    program = shutil.which("ssh")
    if program is None:
        return {}
    config = os.environ.get("HBCORE_SSH_CONFIG")
    argv = [program, "-G", *(["-F", config] if config else [])]
    argv += [
        *(["-p", str(target.port)] if target.port else []),
        *(["-l", target.user] if target.user else []),
        "--",
        target.host,
    ]
    try:
        result = subprocess.run(
            argv, capture_output=True, stdin=subprocess.DEVNULL, timeout=_QUERY_TIMEOUT_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired):
        return {}
    options: dict[str, list[str]] = {}
    for line in result.stdout.decode("utf-8", "replace").splitlines():
        keyword, _, value = line.partition(" ")
        options.setdefault(keyword, []).append(value)
    return options if result.returncode == 0 else {}


def _parse_with_paramiko(target: ConnectionTarget) -> dict[str, list[str]]:
    from paramiko import SSHConfig

    config = SSHConfig()
    config_path = os.environ.get("HBCORE_SSH_CONFIG")
    for path in [Path(config_path)] if config_path else [Path.home() / ".ssh/config", Path("/etc/ssh/ssh_config")]:
        try:
            with path.open(encoding="utf-8", errors="replace") as file:
                config.parse(file)
        except OSError:
            continue
    options = {
        keyword: value if isinstance(value, list) else [value] for keyword, value in config.lookup(target.host).items()
    }
    options |= {"port": [str(target.port)]} if target.port else {}
    return options | ({"user": [target.user]} if target.user else {})


def _build_settings(target: ConnectionTarget, options: Mapping[str, list[str]]) -> SshSettings:
    def get_option(keyword: str, default: str = "") -> str:
        value = options.get(keyword, [default])[0]
        return default if value in _UNSET_VALUES else value

    host = get_option("hostname", target.host)
    ssh_dir = Path.home() / ".ssh"
    identities = [_expand_path(value) for value in options.get("identityfile", []) if value not in _UNSET_VALUES]
    known_hosts = get_option("userknownhostsfile", str(ssh_dir / "known_hosts")).split()
    known_hosts += get_option("globalknownhostsfile", "/etc/ssh/ssh_known_hosts").split()
    return SshSettings(
        host=host,
        port=int(get_option("port", "22")),
        user=target.user or get_option("user") or getpass.getuser(),
        host_key_name=get_option("hostkeyalias", host),
        identities=tuple(identities or [ssh_dir / name for name in _DEFAULT_IDENTITIES]),
        identities_only=get_option("identitiesonly") == "yes",
        known_hosts=tuple(_expand_path(value) for value in known_hosts),
        jump_hosts=tuple(
            hop.strip().removeprefix("ssh://") for hop in get_option("proxyjump").split(",") if hop.strip()
        ),
        proxy_command=get_option("proxycommand"),
    )


def _expand_path(text: str) -> Path:
    return Path(text.strip('"').replace("%d", str(Path.home()))).expanduser()
