"""OCF resource agents: where they are, what they are told, and which of them heartbeat's own scripts stood for.

Owns the environment of a call (OCF resource agent API 1.0, section "Parameters") and the table of heartbeat's wrappers
in resource.d, which took arguments by their place. Invariant: only looks, never runs. Must not know what an exit code
means (exit_status.py).
"""

from __future__ import annotations

import difflib
import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from hbcore.agents.search_path import check_executable, iter_executables

DEFAULT_ROOT = Path("/usr/lib/ocf")
DEFAULT_PROVIDER = "heartbeat"  # whose agents heartbeat's wrappers called
ACTIONS = {
    "start": "start",
    "stop": "stop",
    "status": "monitor",
    "meta-data": "meta-data",
    "validate-all": "validate-all",
}
# heartbeat 3.0.6's resource.d: its scripts without one of their own, and the parameters their arguments were, in order.
WRAPPER_PARAMETERS: dict[str, tuple[str, ...]] = {
    "AudibleAlarm": ("nodelist",),
    "Delay": ("startdelay",),
    "Filesystem": ("device", "directory", "fstype", "options"),
    "ICP": ("driveid", "device"),
    "IPsrcaddr": ("ipaddress",),
    "LVM": ("volgrpname",),
    "LinuxSCSI": ("scsi",),
    "MailTo": ("email", "subject"),
    "Raid1": ("raidconf", "raiddev"),
    "SendArp": ("ip", "nic"),
    "ServeRAID": ("serveraid", "mergegroup"),
    "WAS": ("config", "port"),
    "WinPopup": ("hostfile",),
    "Xinetd": ("service",),
    "apache": ("configfile",),
    "db2": ("instance",),
    "ids": ("informixdir", "informixserver", "onconfig"),
    "portblock": ("protocol", "portno", "action"),
}

# Parameters that an agent of resource-agents 4.12 calls required and does without: it has a value for them, and mount
# finds out the file system.
EFFECTIVELY_OPTIONAL_PARAMETERS = {
    (f"{DEFAULT_PROVIDER}:{kind}", name)
    for kind, name in (
        ("AoEtarget", "nic"), ("Filesystem", "fstype"), ("WinPopup", "hostfile"), ("Xen", "xmfile"),
        ("aliyun-vpc-move-ip", "interface"), ("aws-vpc-move-ip", "interface"), ("gcp-vpc-move-ip", "vpc_network"),
    )
}  # fmt: skip


def resolve_wrapper(kind: str, args: Sequence[str]) -> tuple[str, tuple[str, ...]] | None:
    """The agent ("heartbeat:TYPE") and its parameters ("NAME=VALUE") that a line of haresources meant, or None."""
    names = WRAPPER_PARAMETERS.get(kind)
    if names is None or len(args) > len(names):
        return None
    return f"{DEFAULT_PROVIDER}:{kind}", tuple(f"{name}={value}" for name, value in zip(names, args, strict=False))


def find(agent: str, root: Path = DEFAULT_ROOT) -> tuple[Path, str]:
    """Where "PROVIDER:TYPE" is, and the code of what is wrong there: "" | agent-missing | script-... as `fault_of`."""
    provider, _, name = agent.partition(":")
    path = root / "resource.d" / provider / name
    code = check_executable(path)
    return path, "agent-missing" if code == "" else code or ""


def suggest_agent(agent: str, root: Path = DEFAULT_ROOT) -> str:
    """An agent that is here and may be meant, or ""."""
    by_lowercase = {name.lower(): name for name in iter_agents(root)}
    provider, _, name = agent.lower().partition(":")
    matches = difflib.get_close_matches(f"{provider}:{name}"[:128], by_lowercase, 1, 0.6)
    return by_lowercase[matches[0]] if matches else ""


def iter_agents(root: Path = DEFAULT_ROOT) -> Iterator[str]:
    """All agents here, as "PROVIDER:TYPE", sorted."""
    for provider in sorted(_list_providers(root)):
        for name in sorted(iter_executables(root / "resource.d" / provider)):
            yield f"{provider}:{name}"


def _list_providers(root: Path) -> list[str]:
    try:
        return [entry.name for entry in os.scandir(root / "resource.d") if entry.is_dir()]
    except OSError:
        return []


def build_environment(
    agent: str, instance: str, params: Sequence[str], timeout_ns: int, scratch_dir: Path, root: Path = DEFAULT_ROOT
) -> Mapping[str, str]:
    """What the agent is told. `params`: "NAME=VALUE". `scratch`: existing folder where agents keep notes until the next
    boot (HA_RSCTMP).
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
        "OCF_RESKEY_CRM_meta_interval": "0",  # agents then say "stopped" where what they need is not there yet
        "HA_RSCTMP": str(scratch_dir),
        **{f"OCF_RESKEY_{key}": value for key, _, value in pairs},
    }
