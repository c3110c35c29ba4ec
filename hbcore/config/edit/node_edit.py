"""Add, remove or replace a node in the texts of ha.cf, haresources and hbcore.yaml.

The edits are idempotent and preserve all other text. `hbcore.engine.policy.reconfiguration` decides when a running
cluster may switch to the new node list.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from msgspec import Struct

from hbcore.config.edit import haresources_edit, yaml_edit
from hbcore.config.parsers import ha_cf, haresources, hbcore_yaml
from hbcore.config.syntax.lines import LocatedWord
from hbcore.model.config import Media

_UDPPORT = re.compile(r"\s*udpport\b", re.IGNORECASE)


class NodeEdit(Struct, frozen=True):
    """A change to the node list. If both `add` and `remove` are set, the new node replaces the old one.

    Attributes:
        add: The name of the new node, or "".
        remove: The name of the node to remove, or "".
        ucast: The new node's unicast links, each as "DEVICE ADDRESS".
        old_addresses: The addresses of the removed node, whose unicast links are deleted unless `ucast` has them.
    """

    add: str = ""
    remove: str = ""
    ucast: tuple[str, ...] = ()
    old_addresses: tuple[str, ...] = ()


def edit_ha_cf(text: str, change: NodeEdit) -> str:
    """Update the nodes and unicast links in ha.cf. A new node gets its own line after the existing ones.

    The first link of a medium fixes the port of all its links. If removing it would let a later `udpport` line take
    effect, the next link is moved above that line.
    """
    edited = _edit_nodes_and_links(text, change)
    for media, port in {link.media: link.port for link in ha_cf.parse(text)[0].links if link.is_unicast}.items():
        edited = _restore_port(edited, media, port)
    return edited


def _restore_port(text: str, media: Media, port: int) -> str:
    """Move the first link of `media` above one `udpport` line after another, until it has `port`."""
    while (first := next((link for link in ha_cf.parse(text)[0].links if link.media is media), None)) is not None:
        lines = text.split("\n")
        index = first.location.line - 1
        settings = [number for number, line in enumerate(lines[:index]) if _UDPPORT.match(line)]
        if first.port == port or not settings:
            break
        lines.insert(settings[-1], lines.pop(index))
        text = "\n".join(lines)
    return text


def _edit_nodes_and_links(text: str, change: NodeEdit) -> str:
    parsed = ha_cf.parse(text)[0]
    lines: list[str | None] = [*text.split("\n")]  # None for a deleted line
    for node in parsed.nodes:
        if node.word == change.remove:
            lines[node.line - 1] = _remove_node_name(lines[node.line - 1] or "", change.remove)
    stale = tuple(set(change.old_addresses) - {words.split()[-1] for words in change.ucast})
    for link in parsed.links:
        if link.is_unicast and link.target in stale:
            lines[link.location.line - 1] = None
    insertions = _plan_insertions(parsed, change, len(lines))
    new_lines = [part for number, line in enumerate(lines, 1) for part in (line, *insertions.get(number, ()))]
    edited = "\n".join(line for line in new_lines if line is not None)
    if edited == text:
        return text
    # The parser ignores a repeated node or link, which takes effect once the first one is gone.
    return _edit_nodes_and_links(edited, NodeEdit(remove=change.remove, old_addresses=stale))


def _plan_insertions(parsed: ha_cf.HaCf, change: NodeEdit, last_line: int) -> dict[int, list[str]]:
    """Return the new node's directives that ha.cf lacks, by the number of the line that they should follow."""
    after_nodes = max((node.line for node in parsed.nodes), default=last_line)
    after_links = max((link.location.line for link in parsed.links if link.is_unicast), default=after_nodes)
    insertions: dict[int, list[str]] = {after_nodes: [], after_links: []}
    if change.add and change.add not in {node.word for node in parsed.nodes}:
        insertions[after_nodes].append(f"node {change.add}")
    ucast = change.ucast
    devices = {link.device for link in parsed.links if link.is_network}
    if len(ucast) == len(devices) == 1:  # the only heartbeat interface may have another name on each node
        ucast = (f"{devices.pop()} {ucast[0].split()[-1]}",)
    existing_links = {f"{link.device} {link.target}" for link in parsed.links}
    insertions[after_links] += [f"ucast {words}" for words in ucast if words not in existing_links]
    return insertions


def _remove_node_name(line: str, name: str) -> str | None:
    """Remove a name from a whitespace- or comma-separated `node` line. Return None if no name remains."""
    remaining = re.sub(rf"[\s,]+{re.escape(name)}(?![^\s,#])", "", line, count=1, flags=re.IGNORECASE)
    return remaining if len(remaining.partition("#")[0].replace(",", " ").split()) > 1 else None


def edit_haresources(text: str, change: NodeEdit) -> str:
    """If a node is being replaced, make the new node the preferred node of the old node's groups."""
    if change.add and change.remove:
        for index, group in enumerate(haresources.parse(text)[0]):
            if group.node == change.remove:
                text = haresources_edit.replace_word(text, index, 0, change.add)
    return text


def edit_yaml(text: str, change: NodeEdit, *, witness: bool = False) -> str:
    """Update `witness`, `nodes`, `prefer` and `fencing` in hbcore.yaml. With `witness`, the new node is a witness."""
    parsed = hbcore_yaml.parse(text)[0] if text else hbcore_yaml.HbcoreYaml()
    old_witnesses = [entry.word for entry in parsed.witnesses]
    text = _set_node_list(text, ("witness",), old_witnesses, _apply_to_names(parsed.witnesses, change, append=witness))
    for options in parsed.groups:
        for key, entries in (("nodes", options.nodes), ("prefer", options.prefer)):
            old = [entry.word for entry in entries]
            text = _set_node_list(text, ("groups", options.group, key), old, _apply_to_names(entries, change))
    if change.remove and not change.add:  # only the operator knows a replacement's fence device
        text = yaml_edit.remove_key(text, yaml_edit.find_fencing_path(text, change.remove))
    return text


def set_group_nodes(text: str, group: str, nodes: Sequence[str]) -> str:
    """Set the `nodes` of a group in hbcore.yaml, or remove that key if there are none. `prefer` loses the others."""
    known = hbcore_yaml.parse(text)[0].groups if text else ()
    options = next((options for options in known if options.group == group), hbcore_yaml.GroupOptions(group))
    old, prefer = [entry.word for entry in options.nodes], [entry.word for entry in options.prefer]
    if set(old) != set(nodes):
        text = _set_node_list(text, ("groups", group, "nodes"), old, list(nodes))
    kept = [node for node in prefer if node in nodes or not nodes]
    return _set_node_list(text, ("groups", group, "prefer"), prefer, kept)


def _apply_to_names(names: Sequence[LocatedWord], change: NodeEdit, *, append: bool = False) -> list[str]:
    updated = [change.add if entry.word == change.remove else entry.word for entry in names]
    return [*filter(None, updated), *([change.add] if append and change.add not in updated else [])]


def _set_node_list(text: str, path: tuple[str, ...], old: list[str], new: list[str]) -> str:
    if old == new:
        return text
    return yaml_edit.set_value(text, path, f"[{', '.join(new)}]") if new else yaml_edit.remove_key(text, path)


def set_majority(text: str, *, enabled: bool) -> str:
    """Add or remove `quorum: majority` in hbcore.yaml (see `ClusterConfig.majority`)."""
    if enabled:
        return yaml_edit.set_value(text, ("quorum",), "majority")
    return yaml_edit.remove_key(text, ("quorum",))
