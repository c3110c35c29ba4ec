"""Parse the `accepted_risks` section of hbcore.yaml, which `hbctl risk accept` writes.

    accepted_risks:
      paused-vm: {reason: all nodes are physical, nodes: [node1, node2], groups: [192.168.100.100], by: alice}

A risk, node or group that does not exist is not an error: it covers nothing, and must not keep a node from starting.
"""

from __future__ import annotations

import yaml

from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.yaml_tree import get_line, get_text, parse_mapping, parse_section
from hbcore.model.config import AcceptedRisk

SECTION = "accepted_risks"
ACCEPTANCE_KEYS = ("reason", "nodes", "groups", "by", "date")
MAX_TEXT_CHARS = 500  # the texts are part of every status, so longer ones are cut


def parse(entries: dict[str, yaml.Node], report: ProblemReport) -> tuple[AcceptedRisk, ...]:
    """Return the accepted risks, given the top-level entries of hbcore.yaml. Invalid ones are reported and omitted."""
    accepted = []
    for risk, node in parse_section(entries, SECTION, None, report).items():
        fields = parse_mapping(node, report, f"risk {risk}", ACCEPTANCE_KEYS, ())
        reason, by, date = (_parse_text(fields.get(key)) for key in ("reason", "by", "date"))
        if reason:
            nodes = _parse_names(fields.get("nodes"))
            groups = _parse_names(fields.get("groups"))
            accepted.append(AcceptedRisk(risk[:MAX_TEXT_CHARS], reason, nodes, groups, by, date))
        elif isinstance(node, yaml.MappingNode):
            report.error(get_line(node), "no-value", option="reason", example="reason: test cluster")
    return tuple(accepted)


def _parse_text(node: yaml.Node | None) -> str:
    return " ".join(get_text(node).split())[:MAX_TEXT_CHARS]


def _parse_names(node: yaml.Node | None) -> tuple[str, ...]:
    items = node.value if isinstance(node, yaml.SequenceNode) else [node]
    return tuple(filter(None, map(_parse_text, items)))
