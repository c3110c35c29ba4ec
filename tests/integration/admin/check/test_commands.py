"""`hbctl config check` inspects the programs of health checks and hooks on the node."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from hbcore.admin.check import commands, keepalived_use
from hbcore.admin.check.preflight import run_preflight
from hbcore.config.refusals import enforce_refusals
from hbcore.model.config import Severity
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.config.profiles import parse_valid

GOOD = "#!/bin/sh\npidof nginx\n"
STOPS = "#!/bin/sh\npidof nginx || systemctl stop keepalived\n"
USES = {
    "check": "checks: {{a: {{{}}}}}\ngroups: {{10.0.0.1: {{checks: a}}}}\n",
    "resource": "groups: {{10.0.0.1: {{resources: {{httpd: {{check: {{{}}}}}}}}}}}\n",
    "hook": "groups: {{10.0.0.1: {{hooks: {{active: {{{}}}}}}}}}\n",
}


@pytest.mark.parametrize("use", USES)
@pytest.mark.parametrize(
    ("definition", "script", "mode", "expected"),
    [
        ("run: SCRIPT", GOOD, 0o755, []),
        ("run: test -e SCRIPT", STOPS, 0o644, []),
        ("run: SCRIPT.absent", GOOD, 0o755, [("program-missing", Severity.ERROR)]),
        ("run: nosuchprogram", GOOD, 0o755, [("program-missing", Severity.ERROR)]),
        ("run: sh SCRIPT.absent", GOOD, 0o755, [("program-missing", Severity.ERROR)]),
        ("run: SCRIPT", GOOD, 0o644, [("script-not-executable", Severity.ERROR)]),
        ("run: SCRIPT", GOOD.replace("\n", "\r\n"), 0o755, [("script-crlf", Severity.ERROR)]),
        ("run: SCRIPT", GOOD, 0o757, [("program-writable", Severity.ERROR)]),
        ("run: SCRIPT, user: nobody", GOOD, 0o755, []),
        ("run: SCRIPT, user: nobody", GOOD, 0o757, [("program-writable", Severity.ERROR)]),
        ("run: SCRIPT, user: nosuchuser", GOOD, 0o755, [("program-no-user", Severity.WARNING)]),
        ("run: SCRIPT", STOPS, 0o755, [("program-stops-keepalived", Severity.ERROR)]),
        ("run: sh SCRIPT", STOPS, 0o644, [("program-stops-keepalived", Severity.ERROR)]),
        ("run: sh -c 'pkill keepalived'", GOOD, 0o755, [("program-stops-keepalived", Severity.ERROR)]),
        ("run: SCRIPT", GOOD.replace("nginx", "keepalived"), 0o755, [("program-needs-keepalived", Severity.ERROR)]),
        (
            "run: sh -c 'kill -0 $(cat /run/keepalived.pid)'",
            GOOD,
            0o755,
            [("program-needs-keepalived", Severity.ERROR)],
        ),
    ],
)
def test_program_is_inspected(
    use: str, definition: str, script: str, mode: int, expected: list[tuple[str, Severity]], tmp_path: Path
) -> None:
    path = tmp_path / "script"
    path.write_text(script, newline="")
    path.chmod(mode)
    config = parse_valid("", USES[use].format(definition.replace("SCRIPT", str(path))))
    problems = (*commands.find_problems(config, tmp_path, Path("/proc")), *commands.find_user_problems(config))
    assert [(problem.code, problem.severity) for problem in enforce_refusals(problems)] == expected


@pytest.mark.parametrize("command", ["{}/shared/bin/script", "sh {}/shared/bin/script", "{}/link"])
@pytest.mark.parametrize(("mode", "count"), [(0o755, 0), (0o1777, 0), (0o777, 1)])
def test_writable_directory_on_the_way_to_a_program_is_reported(
    command: str, mode: int, count: int, tmp_path: Path
) -> None:
    shared = tmp_path / "shared"
    (shared / "bin").mkdir(parents=True)
    (shared / "bin/script").touch(0o755)
    (shared / "link").symlink_to("/bin/true")
    (tmp_path / "link").symlink_to("shared/link")
    shared.chmod(mode)
    config = parse_valid("", USES["check"].format(f"run: {command.format(tmp_path)}"))
    problems = commands.find_problems(config, tmp_path, Path("/proc"))
    assert [problem.code for problem in problems if problem.is_refusal] == ["program-writable"] * count


@pytest.mark.skipif(os.geteuid() != 0, reason="changing a file's owner takes root")
@pytest.mark.parametrize(("user", "count"), [("nobody", 0), ("daemon", 1), ("root", 1)])
def test_program_of_a_user_is_refused_for_every_other_user(user: str, count: int, tmp_path: Path) -> None:
    (script := tmp_path / "script").touch(0o755)
    shutil.chown(script, "nobody")
    config = parse_valid("", USES["hook"].format(f"run: {script}, user: {user}"))
    problems = (*commands.find_problems(config, tmp_path, Path("/proc")), *commands.find_user_problems(config))
    assert [problem.code for problem in problems if problem.is_refusal] == ["program-writable"] * count


@pytest.mark.parametrize(("definition", "count"), [("link: lo", 0), ("link: nosuch0", 1), ("systemd: nosuchunit", 1)])
def test_missing_interface_or_unit_is_reported(definition: str, count: int, tmp_path: Path) -> None:
    problems = commands.find_problems(parse_valid("", USES["check"].format(definition)), tmp_path, Path("/proc"))
    assert [problem.code for problem in problems] == ["check-target-missing"] * count


def test_missing_program_is_an_error_only_on_the_node_itself(tmp_path: Path) -> None:
    yaml = "schema: 1\n" + USES["check"].format("run: /nonexistent")
    directory = write_config(tmp_path / "ha.d", {**BASE, "haresources": "node1 10.0.0.1\n", "hbcore.yaml": yaml})
    assert run_preflight(directory, "node1", check_host=False).config is not None
    local = run_preflight(directory, "node1")
    assert local.config is None
    assert ("program-missing", 2) in [(problem.code, problem.location.line) for problem in local.problems]


@pytest.mark.parametrize("use", ["check", "hook"])
def test_missing_program_does_not_keep_a_node_from_joining(use: str, tmp_path: Path) -> None:
    yaml = "schema: 1\n" + USES[use].format("run: /nonexistent")
    files = {**BASE, "haresources": "node1 10.0.0.1/24/lo\n", "hbcore.yaml": yaml}
    files["ha.cf"] = "bcast lo\nnode node1 node2\n"
    directory = write_config(tmp_path / "ha.d", files)
    assert run_preflight(directory, "node1").config is None
    result = run_preflight(directory, "node1", joining=True)
    assert result.config is not None, result.problems
    assert ("program-missing", Severity.WARNING) in [(problem.code, problem.severity) for problem in result.problems]


@pytest.mark.parametrize(
    "line",
    [
        "service keepalived stop",
        "/etc/init.d/keepalived stop",
        "/usr/bin/systemctl --no-block stop keepalived.service",
        "if [ $A -eq 0 ];then killall -9 keepalived;fi",
        "kill -TERM $(cat /run/keepalived.pid)",
        "ps -ef | grep keepalived | awk '{print $2}' | xargs kill",
        'echo "nginx is down; giving up" && pkill keepalived',
    ],
)
def test_command_that_stops_keepalived_is_found(line: str) -> None:
    assert "keepalived" in keepalived_use.find_keepalived_stop(f"#!/bin/sh\n{line}\n")


@pytest.mark.parametrize(
    "line",
    [
        "exit 1  # instead of: systemctl stop keepalived",
        'echo "systemctl stop keepalived" >>/var/log/keepalived.log',
        "systemctl stop nginx; systemctl status keepalived",
        "systemctl restart nginx >>/etc/keepalived/log 2>/var/log/keepalived-notify.log",
        "killall -0 keepalived",
    ],
)
def test_other_mention_of_keepalived_is_accepted(line: str) -> None:
    assert keepalived_use.find_keepalived_stop(f"#!/bin/sh\n{line}\n") == ""


@pytest.mark.parametrize(
    "line",
    [
        "/usr/bin/killall -0 keepalived",
        "pidof /usr/sbin/keepalived >/dev/null",
        "pgrep -x \\\n 'keepalived'",
        "n=`ps -C keepalived --no-header | wc -l`",
        "ps aux | grep '[k]eepalived' | grep -v grep",
        "if systemctl is-active --quiet keepalived.service; then exit 0; fi",
        "service keepalived status",
        "/etc/init.d/keepalived status",
        "systemctl start keepalived",
        "/usr/sbin/keepalived -D",
        "killall -HUP keepalived",
        "test -e /var/run/keepalived.pid",
        "kill -0 $(cat /run/keepalived/vrrp.pid)",
        "grep -q MASTER /tmp/keepalived.data",
        "busctl tree org.keepalived.Vrrp1",
        'subprocess.call(["systemctl", "is-active", "keepalived"])',
        'NAME="keepalived"\npgrep "${NAME}"',
        "for name in nginx keepalived; do pidof $name || exit 1; done",
    ],
)
def test_command_that_needs_keepalived_is_found(line: str) -> None:
    script = f"#!/bin/sh\n{line}\n"
    assert keepalived_use.find_keepalived_need(script) and not keepalived_use.find_keepalived_stop(script)


@pytest.mark.parametrize(
    "line",
    [
        "pidof nginx  # formerly: pidof keepalived",
        "logger -t keepalived 'nginx is down' && systemctl restart nginx",
        "systemctl is-active nginx 2>&1 | logger -t keepalived",
        "systemctl reload nginx >>/var/log/keepalived 2>>/var/log/keepalived.log",
        "cd /etc/keepalived && pgrep -f /etc/keepalived/worker",
        "LOG=/var/log/keepalived\nsystemctl restart nginx >>$LOG",
        "ps aux | grep haproxy | grep -v keepalived",
        "docker exec db mysqladmin -u keepalived ping",
        "sudo -u keepalived_script pidof nginx",
        "mail -s 'keepalived: the service has moved' root",
        "systemctl status nginx | mail -s 'keepalived is MASTER' root",
        "grep -q MASTER /run/keepalived.state",
        "pidof keepalived_exporter",
        'SUBJECT="keepalived: the service has moved, see ps for details"',
        "curl -d 'text=service keepalived is now MASTER' $URL",
        "cat <<END\nkeepalived has changed its state\nEND",
    ],
)
def test_command_that_works_without_keepalived_is_accepted(line: str) -> None:
    script = f"#!/bin/sh\n{line}\n"
    assert keepalived_use.find_keepalived_need(script) == keepalived_use.find_keepalived_stop(script) == ""


@pytest.mark.parametrize(
    ("use", "definition", "is_refused"),
    [
        ("check", "systemd: keepalived", True),
        ("resource", "systemd: keepalived.service", True),
        ("check", "run: /bin/true nginx keepalived", True),
        ("check", "run: /bin/true -U keepalived", False),
        ("hook", "run: /bin/true INSTANCE keepalived MASTER", False),
    ],
)
def test_check_that_names_keepalived_as_its_subject_is_refused(
    use: str, definition: str, is_refused: bool, tmp_path: Path
) -> None:
    problems = commands.find_problems(parse_valid("", USES[use].format(definition)), tmp_path, Path("/proc"))
    assert [problem.code for problem in problems] == ["program-needs-keepalived"] * is_refused


def test_committed_check_that_needs_keepalived_does_not_keep_a_node_from_starting(tmp_path: Path) -> None:
    yaml = "schema: 1\n" + USES["check"].format("run: sh -c 'pidof keepalived'")
    files = {**BASE, "haresources": "node1 10.0.0.1/24/lo\n", "hbcore.yaml": yaml}
    files["ha.cf"] = "bcast lo\nnode node1 node2\n"
    directory = write_config(tmp_path / "ha.d", files)
    assert run_preflight(directory, "node1").config is None
    committed = {name: files[name].encode() for name in ("haresources", "hbcore.yaml")}
    result = run_preflight(directory, "node1", committed=committed)
    assert result.config is not None, result.problems
    assert [problem.code for problem in result.problems if problem.is_refusal] == ["program-needs-keepalived"]
