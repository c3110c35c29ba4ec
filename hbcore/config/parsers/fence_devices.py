"""`fencing` in hbcore.yaml: what switches each node off.

    fencing:
      node1: {agent: fence_ipmilan, ip: 10.0.0.11, username: admin, password_file: /etc/ha.d/ipmi.secret}
      node2:                                   # the next device is tried where the one before failed
        - {agent: fence_ipmilan, ip: 10.0.0.12, username: admin, password_file: /etc/ha.d/ipmi.secret}
        - together:                            # two power supplies: both have to be off
          - {agent: fence_apc, ip: 10.0.0.20, plug: 4, username: apc, password_file: /etc/ha.d/apc.secret}
          - {agent: fence_apc, ip: 10.0.0.21, plug: 4, username: apc, password_file: /etc/ha.d/apc.secret}
      node3: {agent: fence_scsi, devices: /dev/disk/by-id/wwn-0x5000c500a1b2c3d4}   # no power: its disks are locked

Owns that shape. Invariant: a secret stands in a file of its own, never here: this file is shown, kept in versions, and
readable for everybody. Must not run an agent, nor know its options, but for those that name shared disks.
"""

from __future__ import annotations

import hashlib
import re

import yaml

from hbcore.config.syntax.lines import Findings
from hbcore.config.syntax.values import Fault, time_ns
from hbcore.config.syntax.yaml_tree import choice, entries_of, line_of
from hbcore.model.config import RESET_ONLY_FENCE_AGENTS, SECOND, STORAGE_FENCE_AGENTS, FenceDevice, SourceLocation

AGENT = re.compile(r"fence_[a-z0-9_]+")
SECRET = re.compile(r"pass(w|phrase)|secret|token|community", re.IGNORECASE)
FILE = "_file"
KEY = re.compile(r"[1-9a-f][0-9a-f]{0,15}")  # agents compare it as text, without zeros in front
ACTIONS = ("reboot", "off")
TOGETHER = "together"
MOST = 64


def devices(nodes: dict[str, yaml.Node], found: Findings) -> tuple[FenceDevice, ...]:
    """`nodes`: what stands below `fencing`, by node. What is at fault is told and left out."""
    made = []
    for node, below in nodes.items():
        for entry in below.value if isinstance(below, yaml.SequenceNode) else [below]:
            several = _several(entry)
            number = line_of(entry) if several else 0
            made += [device for one in several or [entry] if (device := _device(node, one, number, found)) is not None]
    _keys(made, found)
    if len(made) > MOST:
        found.error(made[MOST].location.line, "fencing-many", most=MOST)
    return tuple(made[:MOST])


def _several(entry: yaml.Node) -> list[yaml.Node]:
    """Those below `together`, none where it is one device."""
    for key, below in entry.value if isinstance(entry, yaml.MappingNode) else ():
        if key.value == TOGETHER and isinstance(below, yaml.SequenceNode):
            return list(below.value)
    return []


def _device(node: str, below: yaml.Node, together: int, found: Findings) -> FenceDevice | None:
    entries = entries_of(below, found, f"fencing of {node}", None, ())
    line = line_of(below)
    agent = _word(entries.pop("agent", None))
    if AGENT.fullmatch(agent) is None:
        found.error(line, "fencing-agent", node=node, agent=agent or "none")
        return None
    action, _ = choice(entries, "action", ACTIONS, found)
    timeout = entries.pop("timeout", None)
    timeout_ns = 60 * SECOND if timeout is None else time_ns(_word(timeout))
    if isinstance(timeout_ns, Fault):
        found.error(line, timeout_ns.code, option="timeout", **dict(timeout_ns.args))
        return None
    entries.pop("action", None)
    files = {name for name in entries if name.endswith(FILE) and SECRET.search(name)}  # not a key's, as identity_file
    options = {name: _word(value) for name, value in entries.items() if name not in files}
    for name, value in options.items():
        if SECRET.search(name):
            found.error(line_of(entries[name]), "fencing-secret", option=name)
        elif not value or "\n" in value:
            found.error(line_of(entries[name]), "fencing-value", option=name)
    if agent in (*STORAGE_FENCE_AGENTS, *RESET_ONLY_FENCE_AGENTS):
        _disks(node, agent, options, line, found)
    secrets = {name.removesuffix(FILE): _word(value) for name, value in entries.items() if name in files}
    for name, path in secrets.items():
        if not path.startswith("/"):
            found.error(line_of(entries[name + FILE]), "fencing-path", option=name + FILE, path=path or "none")
    return FenceDevice(
        node, agent, tuple(options.items()), tuple(secrets.items()), timeout_ns, action != "off", together,
        SourceLocation(found.file, line),
    )  # fmt: skip


def _disks(node: str, agent: str, options: dict[str, str], line: int, found: Findings) -> None:
    """Checks `devices` and `key`, and fills in `port` and `key` where they were left out. A key is only a number that
    no other node has.
    """
    if not options.get("devices"):
        found.error(line, "fencing-disks", agent=agent)
        options["devices"] = ""
    if agent == "fence_sbd":
        options.setdefault("port", node)
    elif agent == "fence_scsi":
        options.setdefault("key", "b" + hashlib.sha256(node.encode()).hexdigest()[:7])
    if agent in STORAGE_FENCE_AGENTS and KEY.fullmatch(options.get("key", "")) is None:
        found.error(line, "fencing-key", node=node, key=options.pop("key", "none"))


def _keys(devices: list[FenceDevice], found: Findings) -> None:
    """Of two nodes with one key, locking out the one would lock out the other. A node has one such device."""
    of: dict[str, str] = {}
    for device in devices:
        key = dict(device.options).get("key", "")
        if not device.is_storage_fence or not key:
            continue
        if device.node in of.values():
            found.error(device.location.line, "fencing-locks-twice", node=device.node)
        elif key in of:
            found.error(device.location.line, "fencing-key-twice", node=device.node, other=of[key], key=key)
        of.setdefault(key, device.node)


def _word(node: yaml.Node | None) -> str:
    return str(node.value).strip() if isinstance(node, yaml.ScalarNode) else ""
