"""Parse the health checks in hbcore.yaml: the top-level `checks` section, and its uses by groups and resources.

    checks:
      haproxy: {run: killall -0 haproxy, interval: 2, timeout: 2, fall: 2, rise: 2, user: root}
      web: {http: /health}                   # `hbcore.config.check_hosts` supplies the host
    groups:
      192.168.100.100:
        checks: [haproxy]                    # run on every node that may run the group
        resources:
          apache2: {check: web}              # run where the resource runs; or inline, as in {tcp: 80}

Whatever depends on the host, such as whether a script exists, is inspected by `hbcore.admin.check`.
"""

from __future__ import annotations

import re
from typing import Any
from urllib.parse import urlsplit

import yaml

from hbcore.check_url import is_check_url
from hbcore.config.parsers import patroni_check
from hbcore.config.parsers.commands import parse_command, parse_user
from hbcore.config.parsers.haresources import parse_unit
from hbcore.config.parsers.params import parse_secret_file, parse_secrets
from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.values import (
    ParseFailure,
    format_config_time,
    make_failure,
    parse_bool,
    parse_device,
    parse_duration,
    parse_int,
)
from hbcore.config.syntax.yaml_tree import get_line, get_text, is_null, parse_mapping, parse_section, report_failure
from hbcore.model.config import MS, CheckDef, CheckKind, SourceLocation
from hbcore.suggestions import find_closest

KINDS = tuple(kind.value for kind in CheckKind)
CHECK_KEYS = (*KINDS, "interval", "timeout", "rise", "fall", "user", "secrets", "leader", *patroni_check.KEYS)
NAME_PATTERN = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}")
_ENDPOINT_PATTERN = re.compile(r"(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+):[0-9]+")
MAX_CHECKS = 256
MAX_TARGET_CHARS = 1024
MAX_THRESHOLD = 1000  # of `rise` and `fall`
MIN_TIME_NS = 100 * MS  # of `interval` and `timeout`


class CheckDefinitions:
    """The named checks of one file. It resolves the references to them, and reports those that have none."""

    def __init__(self, entries: dict[str, yaml.Node], report: ProblemReport) -> None:
        """Parse the `checks` section, given the top-level entries of hbcore.yaml."""
        self._report = report
        self._used = set[str]()
        # An invalid definition is None, so that its uses are not reported as well.
        self._by_name: dict[str, CheckDef | None] = {}
        for name, node in parse_section(entries, "checks", None, report).items():
            if len(self._by_name) == MAX_CHECKS:
                report.error(get_line(node), "too-many-checks", max=MAX_CHECKS)
            elif NAME_PATTERN.fullmatch(name) is None:
                report.error(get_line(node), "check-name-bad", name=name)
            self._by_name[name] = _parse_definition(name, node, report)

    def parse_group_checks(self, node: yaml.Node | None) -> tuple[CheckDef, ...]:
        """Return the checks in the value of a group's `checks` key, which is a name or a list of names."""
        if node is None or is_null(node):
            return ()
        checks: dict[str, CheckDef | None] = {}
        for item in node.value if isinstance(node, yaml.SequenceNode) else [node]:
            if not isinstance(item, yaml.ScalarNode):
                self._report.error(get_line(item), "check-list-bad")
            elif item.value in checks:
                self._report.error(get_line(item), "yaml-key-duplicate", key=item.value, section="checks")
            else:
                checks[item.value] = self._resolve(item)
        return tuple(check for check in checks.values() if check is not None)

    def parse_resource_check(self, node: yaml.Node | None) -> CheckDef | None:
        """Return the check in the value of a resource's `check` key. One that is defined inline has no name yet."""
        if node is None or is_null(node):
            return None
        check = self._resolve(node) if isinstance(node, yaml.ScalarNode) else _parse_definition("", node, self._report)
        if check is not None and check.leader:
            self._report.error(get_line(node), "leader-check-on-resource")
        return check

    def report_unused(self) -> None:
        """Warn about each check that nothing refers to, unless an error may have hidden a reference."""
        if self._report.has_errors:
            return
        for name, check in self._by_name.items():
            if check is not None and name not in self._used:
                self._report.warning(check.location.line, "check-unused", name=name)

    def _resolve(self, node: yaml.ScalarNode) -> CheckDef | None:
        self._used.add(node.value)
        if node.value not in self._by_name:
            if closest := find_closest(node.value, self._by_name):
                self._report.error(get_line(node), "check-undefined-near", name=node.value, closest=closest)
            else:
                self._report.error(get_line(node), "check-undefined", name=node.value)
        return self._by_name.get(node.value)


def _parse_definition(name: str, node: yaml.Node, report: ProblemReport) -> CheckDef | None:
    """Return the check that the mapping `node` defines, or None if an error was reported."""
    problem_count = len(report.problems)
    entries = parse_mapping(node, report, f"check {name}".strip(), CHECK_KEYS, ())
    kinds = [CheckKind(key) for key in entries if key in KINDS]
    if len(kinds) != 1:
        if len(report.problems) == problem_count:  # otherwise the kind is probably the misspelled key
            report.error(get_line(node), "check-kind", kinds=", ".join(KINDS))
        return None
    fields: dict[str, Any] = {}
    for key, value in entries.items():
        parsed: str | int | tuple[tuple[str, str], ...] | ParseFailure | None
        if key == "run":
            field = "target"
            parsed = parse_command(value, report)
        elif key == "user" and kinds[0] is CheckKind.RUN:
            field = key
            parsed = parse_user(value, report)
        elif key == "password_file" and kinds[0] is CheckKind.PATRONI:
            field = "secrets"
            secret = parse_secret_file(key, value, report)
            parsed = ((secret.name, secret.value),)
        elif key == "secrets":
            field = key
            is_command = kinds[0] is CheckKind.RUN
            parsed = (
                parse_secrets(entries, report) if is_command else make_failure("check-secrets-unused", kind=kinds[0])
            )
        else:
            field, parsed = _parse_setting(kinds[0], key, get_text(value))
        if isinstance(parsed, ParseFailure):
            report_failure(parsed, key, value, report)
        elif parsed is not None:
            fields[field] = parsed
    if len(fields) < len(entries):
        return None
    location = SourceLocation(report.file, get_line(entries[kinds[0]]))
    if kinds[0] is CheckKind.PATRONI:
        return patroni_check.build_definition(name, fields, location, report)
    if "interval_ns" in fields:
        fields.setdefault("timeout_ns", fields["interval_ns"])
    return CheckDef(name, kinds[0], **fields, location=location)


def _parse_setting(kind: CheckKind, key: str, word: str) -> tuple[str, str | int | ParseFailure]:
    """Return the field of `CheckDef` that `key` sets, and its value."""
    if not word or len(word) > MAX_TARGET_CHARS or not word.replace("\t", " ").isprintable():
        return key, make_failure("check-value", limit=MAX_TARGET_CHARS)
    if key in ("interval", "timeout"):
        ns = parse_duration(word)
        if isinstance(ns, int) and ns < MIN_TIME_NS:
            return key, make_failure("check-time-short", min=format_config_time(MIN_TIME_NS))
        return f"{key}_ns", ns
    if key in ("rise", "fall"):
        return key, parse_int(word, 1, MAX_THRESHOLD)
    if key == "leader":
        value = parse_bool(word)
        return key, make_failure("yaml-not-boolean", key=key) if isinstance(value, ParseFailure) else value
    if kind is CheckKind.PATRONI:
        return patroni_check.parse_setting(key, word)
    if key in patroni_check.KEYS:
        return key, make_failure("patroni-key-unused", kind=kind)
    if key == "user":
        return key, make_failure("check-user-unused", kind=kind)
    return "target", _TARGET_PARSERS[kind](word)


def _parse_url(word: str) -> str | ParseFailure:
    if re.match(r"([^/]*//)?[^/?#]*@", word):
        return make_failure("check-url-credentials")
    return word if is_check_url(word) else make_failure("check-url-bad", value=word)


def _parse_endpoint(word: str) -> str | ParseFailure:
    endpoint = f"localhost:{word}" if word.isdecimal() else word
    try:
        is_valid = _ENDPOINT_PATTERN.fullmatch(endpoint) and urlsplit(f"//{endpoint}").port
    except ValueError:
        is_valid = False
    return word if is_valid else make_failure("check-endpoint-bad", value=word)


def _parse_unit_name(word: str) -> str | ParseFailure:
    unit = parse_unit(word)
    return unit if isinstance(unit, ParseFailure) else unit.kind


_TARGET_PARSERS = {
    CheckKind.HTTP: _parse_url,
    CheckKind.TCP: _parse_endpoint,
    CheckKind.SYSTEMD: _parse_unit_name,
    CheckKind.LINK: parse_device,
}
