"""`alerts` in hbcore.yaml: where a message goes when something is wrong.

    alerts:
      to:
        - mailto://relay.example.com/ops@example.com?from=cluster@example.com
        - /etc/ha.d/alerts.secret        # mode 600: such addresses with passwords and tokens, one a line

Owns that shape, for the file of secrets too. Invariant: no password stands in hbcore.yaml, which is shown, kept in
versions, and readable for everybody. Must not know which services there are: apprise does.
"""

from __future__ import annotations

import re

import yaml

from hbcore.config.syntax.lines import Findings
from hbcore.config.syntax.yaml_tree import below, line_of
from hbcore.model.config import AlertTarget, SourceLocation

URL = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*://\S+")
PASSWORD = re.compile(r"[^/?#]*://[^/?#]*:[^/?#@]+@")
MOST = 20


def targets(entries: dict[str, yaml.Node], found: Findings) -> tuple[AlertTarget, ...]:
    """What is at fault is told and left out."""
    to = below(entries, "alerts", ("to",), found).get("to")
    if to is None:
        if "alerts" in entries and not found.failed:
            found.error(line_of(entries["alerts"]), "alerts-to")
        return ()
    made = []
    for node in to.value if isinstance(to, yaml.SequenceNode) else [to]:
        word = str(node.value).strip() if isinstance(node, yaml.ScalarNode) else ""
        if PASSWORD.match(word):
            found.error(line_of(node), "alerts-secret")
        elif not word.startswith("/") and URL.fullmatch(word) is None:
            found.error(line_of(node), "alerts-to")
        else:
            made.append(AlertTarget(word, SourceLocation(found.file, line_of(node))))
    if len(made) > MOST:
        found.error(made[MOST].location.line, "alerts-many", most=MOST)
    return tuple(made[:MOST])


def in_file(path: str, text: str) -> tuple[AlertTarget, ...]:
    """The addresses in a file of secrets."""
    lines = ((number, line.strip()) for number, line in enumerate(text.splitlines(), 1))
    return tuple(AlertTarget(line, SourceLocation(path, number)) for number, line in lines if line and line[0] != "#")[
        :MOST
    ]
