"""One change of the list of nodes, made in the texts of ha.cf, haresources and hbcore.yaml.

Owns where a node's name stands in them. Invariant: pure; a change that was made already changes nothing, and every
other byte stays. Must not know files on disk, nor when the list may change (hbcore/engine/policy/reconfiguration.py).
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from msgspec import Struct

from hbcore.config.edit import haresources_edit, yaml_edit
from hbcore.config.parsers import ha_cf, haresources, hbcore_yaml
from hbcore.config.syntax.lines import Placed


class Change(Struct, frozen=True):
    """`add` and `drop`: names, "" for none; with both, the new node has the place of the old one. `ucast`: device and
    address of the new one, as ha.cf has them; `gone`: addresses of the old one.
    """

    add: str = ""
    drop: str = ""
    ucast: tuple[str, ...] = ()
    gone: tuple[str, ...] = ()


def in_ha_cf(text: str, change: Change) -> str:
    """The new node has a line of its own, behind those of the others."""
    said = ha_cf.parse(text)[0]
    lines: list[str | None] = [*text.split("\n")]
    after_nodes = max((node.line for node in said.nodes), default=len(lines))
    after_links = max((link.location.line for link in said.links if link.is_unicast), default=after_nodes)
    more: dict[int, list[str]] = {after_nodes: [], after_links: []}
    if change.add and change.add not in {node.word for node in said.nodes}:
        more[after_nodes].append(f"node {change.add}")
    written = {f"{link.device} {link.target}" for link in said.links}
    more[after_links] += [f"ucast {words}" for words in change.ucast if words not in written]
    for node in said.nodes:
        if node.word == change.drop:
            lines[node.line - 1] = _without(lines[node.line - 1] or "", change.drop)
    for link in said.links:
        if link.is_unicast and link.target in change.gone:
            lines[link.location.line - 1] = None
    made = [part for number, line in enumerate(lines, 1) for part in (line, *more.get(number, ()))]
    return "\n".join(line for line in made if line is not None)


def _without(line: str, name: str) -> str | None:
    """A `node` line without this name; None where no other one stands there. Names stand between blanks or commas."""
    left = re.sub(rf"[\s,]+{re.escape(name)}(?![^\s,#])", "", line, count=1, flags=re.IGNORECASE)
    return left if len(left.partition("#")[0].replace(",", " ").split()) > 1 else None


def in_haresources(text: str, change: Change) -> str:
    """The groups of a node that is replaced are at home on the new one."""
    if change.add and change.drop:
        for place, group in enumerate(haresources.parse(text)[0]):
            if group.node == change.drop:
                text = haresources_edit.replace(text, place, 0, change.add)
    return text


def in_yaml(text: str, change: Change, *, witness: bool = False) -> str:
    """`witness`: the new node only votes."""
    said = hbcore_yaml.parse(text)[0] if text else hbcore_yaml.HbcoreYaml()
    old = [one.word for one in said.witness]
    text = _names(text, ("witness",), old, _changed(said.witness, change, more=witness))
    for tag in said.tags:
        text = _names(
            text, ("groups", tag.group, "prefer"), [one.word for one in tag.prefer], _changed(tag.prefer, change)
        )
    if change.drop and not change.add:  # a replacement has its own device, which only the operator knows
        text = yaml_edit.drop(text, ("fencing", change.drop))
    return text


def _changed(names: Sequence[Placed], change: Change, *, more: bool = False) -> list[str]:
    left = [change.add if one.word == change.drop else one.word for one in names]
    return [*filter(None, left), *([change.add] if more and change.add not in left else [])]


def _names(text: str, path: tuple[str, ...], old: list[str], new: list[str]) -> str:
    if old == new:
        return text
    return yaml_edit.put(text, path, f"[{', '.join(new)}]") if new else yaml_edit.drop(text, path)


def with_majority(text: str, *, wanted: bool) -> str:
    """hbcore.yaml with or without `quorum: majority` (ClusterConfig.majority)."""
    if wanted:
        return yaml_edit.put(text, ("quorum",), "majority")
    return yaml_edit.drop(text, ("quorum",))
