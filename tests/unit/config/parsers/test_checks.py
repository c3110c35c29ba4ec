"""Test the health checks in hbcore.yaml."""

from __future__ import annotations

import pytest

from hbcore.admin.check.preflight import format_problems
from hbcore.config.edit import group_edit
from hbcore.config.edit.group_edit import GroupEdit, GroupFiles
from hbcore.model.config import MS, SECOND, AllFail, CheckDef, CheckKind, Severity, SourceLocation
from tests.support.config.profiles import HARESOURCES, parse_config, parse_valid

YAML = """\
checks:
  proxy: {run: killall -0 haproxy, interval: 500ms, rise: 1, fall: 3, user: nobody}
  web: {http: "https://[::1]:8443/health?full", timeout: 1}
  unit: {systemd: haproxy}
  uplink: {link: eth1}
groups:
  10.0.0.1:
    checks: [proxy, web, unit, uplink]
    all_fail: stop
    resources:
      httpd: {check: {tcp: "localhost:80"}}
"""


def at_line(line: int) -> SourceLocation:
    return SourceLocation("hbcore.yaml", line)


def test_group_and_resource_checks_are_parsed_with_defaults() -> None:
    (group,) = parse_valid("", YAML).groups
    assert group.all_fail is AllFail.STOP
    assert group.checks == (
        CheckDef("proxy", CheckKind.RUN, "killall -0 haproxy", 500 * MS, 500 * MS, 1, 3, "nobody", at_line(3)),
        CheckDef("web", CheckKind.HTTP, "https://[::1]:8443/health?full", 2 * SECOND, SECOND, location=at_line(4)),
        CheckDef("unit", CheckKind.SYSTEMD, "haproxy.service", location=at_line(5)),
        CheckDef("uplink", CheckKind.LINK, "eth1", location=at_line(6)),
    )
    assert group.resources[1].check == CheckDef("httpd", CheckKind.TCP, "localhost:80", location=at_line(12))


@pytest.mark.parametrize(
    ("resources", "check", "target"),
    [
        ("10.0.0.1 httpd", "http: '/health?a=//b'", "http://10.0.0.1/health?a=//b"),
        ("10.0.0.1 10.0.0.2 httpd", "tcp: 80", "10.0.0.1:80"),
        ("2001:db8::1/64 httpd", "http: 'https://:8443/'", "https://[2001:db8::1]:8443/"),
        ("fe80::1/64/eth0 2001:db8::1/64 httpd", "tcp: 80", "[2001:db8::1]:80"),
        ("httpd", "http: 'https:///'", "https://127.0.0.1/"),
        ("httpd 10.0.0.1", "tcp: 80", "127.0.0.1:80"),
        ("10.0.0.1 httpd ldirectord", "http: /", "http://127.0.0.1/"),
    ],
)
def test_check_without_a_host_gets_an_address_that_its_node_has(resources: str, check: str, target: str) -> None:
    name = resources.split(maxsplit=1)[0].partition("/")[0]
    yaml = f"checks: {{a: {{{check}}}}}\ngroups:\n  '{name}': {{checks: a, resources: {{httpd: {{check: a}}}}}}\n"
    (group,) = parse_valid("", yaml, f"node1 {resources}\n").groups
    of_group, of_resource = group.all_checks
    assert of_resource.target == target
    assert "127.0.0.1" in of_group.target


def test_resource_refers_to_a_named_check() -> None:
    (group,) = parse_valid("", "groups: {10.0.0.1: {resources: {httpd: {check: a}}}}\nchecks: {a: {link: lo}}").groups
    assert group.checks == () and group.all_fail is AllFail.KEEP
    assert group.resources[1].check == CheckDef("a", CheckKind.LINK, "lo", location=at_line(3))


@pytest.mark.parametrize(
    ("definition", "code"),
    [
        ("{interval: 1}", "check-kind"),
        ("{link: lo, run: /bin/true}", "check-kind"),
        ("{htpp: x}", "yaml-key-unknown-near"),
        ("pidof nginx", "yaml-not-mapping"),
        ("{run: [pidof, nginx]}", "run-no-command"),
        ('{run: "a\\0"}', "run-no-command"),
        ('{run: "sh -c \'true"}', "run-quotes"),
        ("{run: ./check.sh}", "run-relative"),
        ("{http: 127.0.0.1/health}", "check-url-bad"),
        ("{http: 'http://host:99999/'}", "check-url-bad"),
        ("{http: 'http://admin:hunter2@host/'}", "check-url-credentials"),
        ("{http: //host/}", "check-url-bad"),
        ("{http: 'http://'}", "check-url-bad"),
        ("{http: 'http://::1/'}", "check-url-bad"),
        ("{tcp: 0}", "check-endpoint-bad"),
        ("{tcp: 65536}", "check-endpoint-bad"),
        ("{tcp: 'host:0'}", "check-endpoint-bad"),
        ("{systemd: a b}", "unit-bad"),
        ("{link: 'eth0:1'}", "device-alias"),
        ("{link: lo, user: nobody}", "check-user-unused"),
        ("{run: pidof x, user: a b}", "run-user-bad"),
        ("{link: lo, interval: 10ms}", "check-time-short"),
        ("{link: lo, timeout: soon}", "duration-bad"),
        ("{link: lo, fall: 0}", "number-range"),
    ],
)
def test_invalid_definition_is_reported_once_at_its_line(definition: str, code: str) -> None:
    _, problems = parse_config("", f"checks:\n  a: {definition}\ngroups: {{10.0.0.1: {{checks: a}}}}\n")
    assert [(problem.code, problem.location.line, problem.severity) for problem in problems] == [
        (code, 3, Severity.ERROR)
    ]
    (text,) = format_problems(problems)
    assert "hunter2" not in text and "{option}" not in text


@pytest.mark.parametrize(
    ("options", "code", "severity"),
    [
        ("{checks: [proxi]}", "check-undefined-near", Severity.ERROR),
        ("{resources: {httpd: {check: zzz}}}", "check-undefined", Severity.ERROR),
        ("{checks: [proxy, proxy]}", "yaml-key-duplicate", Severity.ERROR),
        ("{checks: {link: lo}}", "check-list-bad", Severity.ERROR),
        ("{checks: proxy, all_fail: halt}", "yaml-choice", Severity.ERROR),
        ("{resources: {10.0.0.1: {check: proxy}}}", "policy-on-vip", Severity.ERROR),
        ("{name: web}", "check-unused", Severity.WARNING),
        ("{all_fail: stop, resources: {httpd: {check: proxy}}}", "all-fail-unused", Severity.WARNING),
    ],
)
def test_invalid_use_is_reported(options: str, code: str, severity: Severity) -> None:
    _, problems = parse_config("", f"checks: {{proxy: {{link: lo}}}}\ngroups: {{10.0.0.1: {options}}}\n")
    assert [(problem.code, problem.severity) for problem in problems] == [(code, severity)]


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("{checks: [a, b], all_fail: stop}", []),
        ("{checks: [a, b]}", [("leader-check-needs-stop", Severity.ERROR)]),
        ("{checks: b, resources: {httpd: {check: a}}}", [("leader-check-on-resource", Severity.ERROR)]),
        ("{checks: a, all_fail: stop, resources: {httpd: {check: b}}}", [("leader-check-alone", Severity.WARNING)]),
    ],
)
def test_leader_check_needs_stop_and_a_second_check(options: str, expected: list[tuple[str, Severity]]) -> None:
    checks = "{a: {link: lo, leader: true}, b: {link: lo, leader: false}}"
    _, problems = parse_config("", f"checks: {checks}\ngroups: {{10.0.0.1: {options}}}\n")
    assert [(problem.code, problem.severity) for problem in problems] == expected


@pytest.mark.parametrize(
    ("command", "operators"),
    [("ps ax | grep x", ["|"]), ("pidof x>/dev/null", [">"]), ("kill -0 $(cat x)", ["$("]), ("sh -c 'a | b' \\;", [])],
)
def test_unquoted_shell_syntax_causes_a_warning(command: str, operators: list[str]) -> None:
    config, problems = parse_config("", f"checks:\n  a:\n    run: {command}\ngroups: {{10.0.0.1: {{checks: a}}}}\n")
    assert config is not None and [dict(problem.args)["operator"] for problem in problems] == operators


def test_editing_a_group_preserves_its_checks() -> None:
    change = GroupEdit(title="web", replaced={0: "10.0.0.2"}, policies={1: {"monitor_interval": "5"}})
    edited = group_edit.edit(GroupFiles(HARESOURCES, YAML), 0, change)
    (before,), (after,) = parse_valid("", YAML).groups, parse_valid("", edited.yaml, edited.haresources).groups
    assert (after.name, after.resources[1].policy.monitor_ns) == ("10.0.0.2", 5 * SECOND)
    assert (after.checks, after.all_fail) == (before.checks, before.all_fail)
    assert after.resources[1].check == before.resources[1].check
