"""Parse the `alerts` section of hbcore.yaml, which lists the destinations for notifications.

    alerts:
      to:
        - mailto://relay.example.com/ops@example.com?from=cluster@example.com
        - /etc/ha.d/alerts.secret        # mode 600: URLs with passwords or tokens, one per line
        - secrets/alert-ops.3f9a1c0b7d2e # one URL, copied to all servers; written by `hbctl alert add`

A URL with a password, or with a secret in its query, is rejected, because hbcore.yaml is displayed, versioned and
sent to a witness. Only the general form of a URL is checked here. Apprise determines which services exist
(`hbcore.alerts.delivery.check_alert_targets`).
"""

from __future__ import annotations

import re

import yaml

from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.yaml_tree import get_line, get_text, parse_section
from hbcore.model.config import AlertTarget, SourceLocation, is_shared_secret
from hbcore.redact import find_secrets

URL = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*://\S+")
URL_WITH_PASSWORD = re.compile(r"[^/?#]*://[^/?#]*:[^/?#@]+@")
ALERT_KEYS = ("to",)
MAX_TARGETS = 20


def parse(entries: dict[str, yaml.Node], report: ProblemReport) -> tuple[AlertTarget, ...]:
    """Return the alert targets, given the top-level entries of hbcore.yaml. Invalid ones are reported and omitted."""
    to = parse_section(entries, "alerts", ALERT_KEYS, report).get("to")
    if to is None:
        if "alerts" in entries and not report.has_errors:
            report.error(get_line(entries["alerts"]), "alerts-to")
        return ()
    targets = []
    for node in to.value if isinstance(to, yaml.SequenceNode) else [to]:
        target = get_text(node)
        if URL_WITH_PASSWORD.match(target) or find_secrets(target.split("?")[1:]):
            report.error(get_line(node), "alerts-secret")
        elif not target.startswith("/") and not is_shared_secret(target) and URL.fullmatch(target) is None:
            report.error(get_line(node), "alerts-to")
        else:
            targets.append(AlertTarget(target, SourceLocation(report.file, get_line(node))))
    if len(targets) > MAX_TARGETS:
        report.error(targets[MAX_TARGETS].location.line, "too-many-alert-recipients", max=MAX_TARGETS)
    return tuple(targets[:MAX_TARGETS])


def parse_target_file(path: str, text: str) -> tuple[AlertTarget, ...]:
    """Return the targets in a secrets file, one per line, skipping blank lines and comments."""
    lines = ((number, line.strip()) for number, line in enumerate(text.splitlines(), 1))
    return tuple(AlertTarget(line, SourceLocation(path, number)) for number, line in lines if line and line[0] != "#")[
        :MAX_TARGETS
    ]
