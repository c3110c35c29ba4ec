"""Locate OCF resource agents, build their environment, and map heartbeat's wrapper scripts to them.

The environment follows the OCF resource agent API 1.0, section "Parameters". Agents are run by `script`, and their exit
codes are interpreted by `exit_status`.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from hbcore.agents.search_path import check_executable, iter_executables
from hbcore.model.config import WRAPPER_PARAMETERS
from hbcore.suggestions import find_closest

DEFAULT_ROOT = Path("/usr/lib/ocf")
DEFAULT_PROVIDER = "heartbeat"  # the provider that heartbeat's wrapper scripts used
ACTIONS = {
    "start": "start",
    "stop": "stop",
    "status": "monitor",
    "meta-data": "meta-data",
    "validate-all": "validate-all",
}
_FILESYSTEM_WRAPPER_DIGEST = "d879f30b352b15cb6ecc84813d7e862bcdda56daa8ce782ddd343bc6fab620cb"  # 3.0.6

# Parameters that agents of resource-agents 4.12 declare as required but do not need: the agent has a default or, for
# `fstype`, mount detects the value.
EFFECTIVELY_OPTIONAL_PARAMETERS = {
    (f"{DEFAULT_PROVIDER}:{kind}", name)
    for kind, name in (
        ("AoEtarget", "nic"),
        ("Filesystem", "fstype"),
        ("WinPopup", "hostfile"),
        ("Xen", "xmfile"),
        ("aliyun-vpc-move-ip", "interface"),
        ("aws-vpc-move-ip", "interface"),
        ("gcp-vpc-move-ip", "vpc_network"),
    )
}


def resolve_wrapper(kind: str, args: Sequence[str]) -> tuple[str, tuple[str, ...]] | None:
    """Translate a heartbeat wrapper script and its positional arguments into a call of an OCF agent.

    Returns:
        The agent as "heartbeat:TYPE" and its parameters as "NAME=VALUE". None if `kind` is not a known wrapper, or if
        there are too many arguments.
    """
    names = WRAPPER_PARAMETERS.get(kind)
    if names is None or len(args) > len(names):
        return None
    return f"{DEFAULT_PROVIDER}:{kind}", tuple(f"{name}={value}" for name, value in zip(names, args, strict=False))


def is_filesystem_wrapper(path: Path) -> bool:
    """True for heartbeat's own Filesystem script, which only calls the stock agent. An edited one is the user's."""
    if path.name != "Filesystem":
        return False
    try:
        code = re.sub(rb"(?m)^(#.*|\. \S+/hto-mapfuncs)$", b"", path.read_bytes())  # distributions differ in these
    except OSError:
        return False
    return hashlib.sha256(b" ".join(code.split())).hexdigest() == _FILESYSTEM_WRAPPER_DIGEST


def find(agent: str, root: Path = DEFAULT_ROOT) -> tuple[Path, str]:
    """Locate the agent "PROVIDER:TYPE".

    Returns:
        Its expected path, and a message code: "" if it is usable, `agent-missing`, or a code from `check_executable`.
    """
    provider, _, name = agent.partition(":")
    path = root / "resource.d" / provider / name
    code = check_executable(path)
    return path, "agent-missing" if code == "" else code or ""


def suggest_agent(agent: str, root: Path = DEFAULT_ROOT) -> str:
    """Return the installed agent whose "PROVIDER:TYPE" is most similar to `agent`, or "" if none is close."""
    wanted = agent.lower()[:128]
    # The type must be close by itself, because a common provider alone would make any two agents similar.
    similar = {name for name in iter_agents(root) if find_closest(wanted.partition(":")[2], [name.partition(":")[2]])}
    return find_closest(wanted, similar) or ""


def iter_agents(root: Path = DEFAULT_ROOT) -> Iterator[str]:
    """Yield all installed agents as "PROVIDER:TYPE", sorted."""
    for provider in sorted(_list_providers(root)):
        for name in sorted(iter_executables(root / "resource.d" / provider)):
            yield f"{provider}:{name}"


def _list_providers(root: Path) -> list[str]:
    try:
        return [entry.name for entry in os.scandir(root / "resource.d") if entry.is_dir()]
    except OSError:
        return []


def build_environment(
    agent: str,
    instance: str,
    params: Sequence[str],
    timeout_ns: int,
    scratch_dir: Path,
    root: Path = DEFAULT_ROOT,
    interval_ns: int = 0,
) -> Mapping[str, str]:
    """Return the OCF environment variables for one call of an agent.

    Args:
        agent: The agent as "PROVIDER:TYPE".
        instance: See `Resource.instance_name`.
        params: The resource's parameters as "NAME=VALUE".
        timeout_ns: The operation's timeout, which the agent receives in milliseconds.
        scratch_dir: An existing directory in which agents keep state until the next boot (HA_RSCTMP).
        root: The OCF_ROOT directory.
        interval_ns: The interval of a recurring monitor. With 0, a monitor is a probe, in which agents skip checks.
    """
    provider, _, name = agent.partition(":")
    pairs = (param.partition("=") for param in params)
    return {
        "OCF_ROOT": str(root),
        "OCF_RA_VERSION_MAJOR": "1",
        "OCF_RA_VERSION_MINOR": "0",
        "OCF_RESOURCE_INSTANCE": instance,
        "OCF_RESOURCE_PROVIDER": provider,
        "OCF_RESOURCE_TYPE": name,
        "OCF_RESKEY_CRM_meta_timeout": str(timeout_ns // 1_000_000),
        "OCF_RESKEY_CRM_meta_interval": str(interval_ns // 1_000_000),
        "HA_RSCTMP": str(scratch_dir),
        **{f"OCF_RESKEY_{key}": value for key, _, value in pairs},
    }
