"""Read a host's settings from ssh_config.

`ssh -G` is preferred, because it understands the full syntax; paramiko's parser is the fallback. ssh cannot mistake a
host name for an option, because `parse_host` rejects a leading "-".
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
from msgspec.structs import replace

from hbcore.api.client.target import ConnectionTarget

_QUERY_TIMEOUT_S = 5.0
MAX_INCLUDE_DEPTH = 3  # also ends Include loops
_DEFAULT_IDENTITIES = ("id_ed25519", "id_ecdsa", "id_rsa")
_UNSET_VALUES = ("", "none", "no")
_ACCEPT_NEW_VALUES = ("accept-new", "no", "off", "false")  # `ssh -G` prints "no" and "off" as "false"
# Those of OpenSSH's default host key algorithms that paramiko implements.
_HOST_KEY_ALGORITHMS = (
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "rsa-sha2-512",
    "rsa-sha2-256",
)
# These affect which host keys are trusted, and only ssh implements them.
_OPENSSH_ONLY_KEYWORDS = (
    "CheckHostIP",
    "GSSAPIKeyExchange",
    "Include",  # seen only by the fallback parser, which does not follow it
    "KnownHostsCommand",
    "NoHostAuthenticationForLocalhost",
    "RevokedHostKeys",
    "VerifyHostKeyDNS",
)
_ROUTE_KEYWORDS = ("bindaddress", "bindinterface", "controlpath")


class SshSettings(Struct, frozen=True):
    """The effective SSH settings for one host.

    Attributes:
        host: The host name or address to connect to (HostName).
        host_key_name: The name to look up in known_hosts: HostKeyAlias, or else `host`.
        identities: The private key files (IdentityFile).
        identities_only: Offer only those of the agent's keys that are in `identities` (IdentitiesOnly).
        user_known_hosts: The files of UserKnownHostsFile.
        global_known_hosts: The files of GlobalKnownHostsFile.
        host_key_algorithms: Those of HostKeyAlgorithms that the built-in client implements, in order of preference.
        min_rsa_bits: The size of the smallest acceptable RSA host key (RequiredRSASize).
        jump_hosts: The ProxyJump hosts, nearest first.
        proxy_command: The ProxyCommand, or "".
        has_other_route: ssh may reach the host although a plain connection does not: from another source address, or
            through a shared connection.
        accept_new: Trust and save the key of an unknown host without asking (StrictHostKeyChecking accept-new or no).
        refuse_new: Refuse an unknown host without asking (StrictHostKeyChecking yes).
        unsupported: The name of a host key setting that the built-in client cannot honor, or "".
    """

    host: str
    port: int
    user: str
    host_key_name: str
    identities: tuple[Path, ...]
    identities_only: bool
    user_known_hosts: tuple[Path, ...]
    global_known_hosts: tuple[Path, ...]
    host_key_algorithms: tuple[str, ...]
    min_rsa_bits: int
    jump_hosts: tuple[str, ...] = ()
    proxy_command: str = ""
    has_other_route: bool = False
    accept_new: bool = False
    refuse_new: bool = False
    unsupported: str = ""


def load_ssh_settings(target: ConnectionTarget) -> SshSettings:
    """Return the settings for `target`. Its own user and port take precedence over ssh_config."""
    if options := _query_ssh(target):
        return _build_settings(target, options)
    if shutil.which("ssh"):
        # It has rejected the configuration, or a `Match exec` is slow, so the effective settings are unknown.
        with suppress(Exception):  # paramiko may reject it too, with various exceptions
            return replace(_build_settings(target, _parse_with_paramiko(target)), unsupported="ssh_config")
        return replace(_build_settings(target, {}), unsupported="ssh_config")
    return _build_settings(target, _parse_with_paramiko(target))


def list_ssh_hosts() -> list[str]:
    """Return the Host names in the user's ssh_config that are not patterns, in file order."""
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
                with suppress(RuntimeError):  # ~USER with an unknown user
                    for included in sorted(glob.glob(str(path.parent / Path(pattern).expanduser()))):
                        yield from _iter_host_aliases(Path(included), depth - 1)


def _query_ssh(target: ConnectionTarget) -> dict[str, list[str]]:
    """Return the values that `ssh -G` prints for each keyword, or {} if ssh is missing or fails.

    The values reflect Include, Match and all defaults.
    """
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

    def get_paths(keyword: str, default: str) -> tuple[Path, ...]:
        return tuple(_expand_path(value) for value in options.get(keyword, [default])[0].split() if value != "none")

    host = target.address or get_option("hostname", target.host)
    ssh_dir = Path.home() / ".ssh"
    identities = [_expand_path(value) for value in options.get("identityfile", []) if value not in _UNSET_VALUES]
    user_files = get_paths("userknownhostsfile", "~/.ssh/known_hosts ~/.ssh/known_hosts2")
    global_files = get_paths("globalknownhostsfile", "/etc/ssh/ssh_known_hosts /etc/ssh/ssh_known_hosts2")
    algorithm_list = get_option("hostkeyalgorithms", ",".join(_HOST_KEY_ALGORITHMS))
    algorithms = tuple(name for name in algorithm_list.split(",") if name in _HOST_KEY_ALGORITHMS)
    strictness = options.get("stricthostkeychecking", [""])[0].lower()
    unsupported = [name for name in _OPENSSH_ONLY_KEYWORDS if get_option(name.lower(), "false") != "false"]
    if not algorithms or algorithm_list.startswith(("+", "-", "^")):
        unsupported.append("HostKeyAlgorithms")
    if not all(map(_is_literal_path, user_files)):
        unsupported.append("UserKnownHostsFile")
    if not all(map(_is_literal_path, global_files)):
        unsupported.append("GlobalKnownHostsFile")
    return SshSettings(
        host=host,
        port=int(get_option("port", "22")),
        user=target.user or get_option("user") or getpass.getuser(),
        host_key_name=target.address or get_option("hostkeyalias", host),
        identities=tuple(identities or [ssh_dir / name for name in _DEFAULT_IDENTITIES]),
        identities_only=get_option("identitiesonly") == "yes",
        user_known_hosts=user_files,
        global_known_hosts=global_files,
        host_key_algorithms=algorithms,
        min_rsa_bits=int(get_option("requiredrsasize", "1024")),
        jump_hosts=tuple(
            hop.strip().removeprefix("ssh://") for hop in get_option("proxyjump").split(",") if hop.strip()
        ),
        proxy_command=get_option("proxycommand"),
        has_other_route=any(map(get_option, _ROUTE_KEYWORDS)),
        accept_new=strictness in _ACCEPT_NEW_VALUES,
        refuse_new=strictness in ("yes", "true"),
        unsupported=next(iter(unsupported), ""),
    )


def _is_literal_path(path: Path) -> bool:
    """False if a path has unexpanded tokens, or may be part of a name with spaces, which `ssh -G` does not quote."""
    return path.is_absolute() and not set(str(path)) & set("%$")


def _expand_path(text: str) -> Path:
    return Path(os.path.expanduser(text.strip('"').replace("%d", str(Path.home()))))  # Path's would raise for ~UNKNOWN
