"""Ask a stand-in for Patroni's REST API, as the checker, the daemon and `hbctl doctor` do."""

from __future__ import annotations

import asyncio
import base64
import ssl
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest import mock

import pytest
from msgspec.structs import replace

from hbcore.admin.doctor.patroni import inspect_patroni
from hbcore.api.doctor.patroni import diagnose_patroni
from hbcore.api.node_facts import NodeFacts
from hbcore.api.schema.patroni import PatroniStatus
from hbcore.api.schema.status import CheckStatus
from hbcore.checker.protocol import CheckerSetup
from hbcore.checker.service import run_once
from hbcore.checks.patroni import PatroniClient, PatroniError
from hbcore.daemon.api.patroni_alarms import add_patroni_alarms
from hbcore.daemon.monitors import patroni as monitors
from hbcore.model.config import CheckDef, CheckKind, GroupDef
from hbcore.redact import KNOWN_SECRETS
from tests.support.daemon.patroni import PatroniApi, serve_patroni
from tests.support.sim.configs import build_cluster

PASSWORD = "s3cret-of-patroni"


@pytest.fixture
def api() -> Iterator[PatroniApi]:
    with serve_patroni() as api:
        yield api


def define_group(target: str, kind: CheckKind = CheckKind.PATRONI) -> GroupDef:
    return replace(build_cluster(2).groups[0], checks=(CheckDef("pg", kind, target, leader=True),))


def observe(url: str, *, age_s: float = 0.0) -> tuple[PatroniStatus, list[str]]:
    """Return the monitor's first answer as it is reported `age_s` later, and the codes of its alarms."""
    group = define_group(url)
    state = mock.Mock(groups={group.name: mock.Mock(definition=group)}, node_name="node1", ignores=lambda _: False)
    monitor, check = monitors.PatroniMonitor(state), CheckStatus(node="node1", group=group.name, name="pg")
    assert (first := monitor.add_answers([check])[0].patroni) is not None and first.error
    with mock.patch("asyncio.sleep", side_effect=EOFError), pytest.raises(EOFError):
        asyncio.run(monitor.run())
    with mock.patch.object(monitors, "MAX_AGE_S", 60 - age_s):
        (check,) = monitor.add_answers([check])
    alarm = mock.Mock()
    add_patroni_alarms(state, [check], alarm)
    assert check.patroni is not None
    return check.patroni, [call.args[0].removeprefix("alarm-patroni-") for call in alarm.call_args_list]


def test_synchronous_replica_is_reported_without_an_alarm_or_a_password(api: PatroniApi) -> None:
    report, alarms = observe(api.url)
    assert [(item.name, item.lag_bytes, item.in_sync) for item in report.members] == [
        ("a", None, False),
        ("b", 16, True),
    ]
    assert report.is_leader and not alarms
    assert {request[2] for request in api.requests} == {None}


@pytest.mark.parametrize(
    ("change", "alarms"),
    [
        (lambda api: api.local.pop("replication"), ["no-replica"]),  # etcd still lists the dead replica
        (lambda api: api.local["replication"][0].update(sync_state="async"), ["no-replica"]),
        (lambda api: api.replica.update(role="replica"), ["no-replica"]),
        (lambda api: api.replica.update(state="stopped", lag="unknown"), ["no-replica"]),
        (lambda api: api.replica.update(tags={"nofailover": True}), ["no-replica"]),
        (lambda api: api.replica.update(tags={"failover_priority": 0}), ["no-replica"]),
        (lambda api: api.replica.update(tags={"failover_priority": 10}), []),
        (
            lambda api: (api.replica.update(role="replica"), api.settings.update(synchronous_mode_strict=True)),
            ["blocked"],
        ),
        (lambda api: api.settings.update(synchronous_mode="quorum"), []),
        (lambda api: api.settings.update(synchronous_mode="off"), ["async"]),
        (lambda api: api.settings.update(postgresql={"parameters": {"synchronous_commit": "local"}}), ["async"]),
        (lambda api: api.answers["/cluster"][1].update(pause=True), ["paused"]),
        (lambda api: api.local.update(state="starting"), ["member"]),
        (lambda api: api.local.update(watchdog_failed=True), ["watchdog"]),
        (lambda api: api.local["patroni"].update(name="c"), ["unlisted"]),
        (lambda api: api.answers.update({"/liveness": (503, None)}), ["unknown"]),
        (lambda api: api.answers.update({"/cluster": (502, None)}), ["unknown"]),
        (lambda api: api.answers.update({"/cluster": (200, ["\x1b[2J"])}), ["unknown"]),
    ],
)
def test_whatever_endangers_a_failover_raises_an_alarm(
    api: PatroniApi, change: Callable[[PatroniApi], object], alarms: list[str]
) -> None:
    change(api)
    assert observe(api.url)[1] == alarms


def test_old_answer_and_closed_port_are_unknown() -> None:
    with serve_patroni() as api:
        outdated = observe(api.url, age_s=61)
    for report, alarms in (outdated, observe(api.url)):
        assert report.error and not report.members and alarms == ["unknown"]


@pytest.mark.parametrize(
    ("status", "code"), [(200, "patroni-leads"), (503, "patroni-follows"), (302, "patroni-no-answer")]
)
def test_check_asks_only_for_the_leader_lock(api: PatroniApi, tmp_path: Path, status: int, code: str) -> None:
    api.answers["/primary"] = status, None
    setup = CheckerSetup({}, str(tmp_path), expects_http=False)
    result = asyncio.run(run_once(setup, define_group(api.url).checks[0]))
    assert (result.ok, result.code, [request[1] for request in api.requests]) == (status == 200, code, ["/primary"])


def test_password_follows_no_redirect_or_proxy_and_is_in_no_error(
    api: PatroniApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    token = base64.b64encode(f"me:{PASSWORD}".encode()).decode()
    KNOWN_SECRETS.add(PASSWORD)  # as reading its file does
    with serve_patroni() as other:
        for name in ("http_proxy", "HTTP_PROXY", "all_proxy"):
            monkeypatch.setenv(name, other.url)
        monkeypatch.setenv("no_proxy", "")
        api.location, api.answers["/switchover"] = f"{other.url}/switchover", (307, f"{PASSWORD} {token}")
        with pytest.raises(PatroniError, match="307") as error:
            PatroniClient(api.url, 5).switch_over("a", "b", "me", PASSWORD)
        assert not other.requests
    assert api.requests == [("POST", "/switchover", f"Basic {token}", b'{"leader":"a","candidate":"b"}')]
    assert PASSWORD not in str(error.value) and token not in str(error.value)


def create_certificate(path: Path, name: str) -> str:
    """Write a self-signed certificate for the subject alternative name `name`, and its key, to one file."""
    argv = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=test", "-keyout", "-", "-out", "-"]
    path.write_bytes(
        subprocess.run([*argv, "-addext", f"subjectAltName={name}"], capture_output=True, check=True).stdout
    )
    return str(path)


@pytest.mark.needs("openssl")
@pytest.mark.parametrize("name", ["IP:127.0.0.1", "DNS:other"])
def test_tls_is_verified_in_both_directions(tmp_path: Path, name: str) -> None:
    server, client = create_certificate(tmp_path / "server", name), create_certificate(tmp_path / "client", "DNS:me")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(server)
    context.load_verify_locations(client)
    context.verify_mode = ssl.CERT_REQUIRED
    with serve_patroni(context) as api:
        failing = [("", client), (client, client), (server, ""), (str(tmp_path / "missing"), client)]
        for ca, cert in failing if name.startswith("IP") else [(server, client)]:
            with pytest.raises(PatroniError):
                PatroniClient(api.url, 5, ca, cert).switch_over("a", "b", "me", PASSWORD)
        assert not api.requests
        assert name.startswith("DNS") or PatroniClient(api.url, 5, server, client).is_leader()


def diagnose(group: GroupDef, root: Path, config: str | None) -> list[str]:
    """Return doctor's findings on a host where Patroni runs with the configuration `config`, if there is one."""
    if config is not None:
        process = root / "proc/7"
        (process / "root/etc").mkdir(parents=True)
        (process / "comm").write_text("patroni\n")
        (process / "cmdline").write_text("/opt/bin/python3\0/opt/bin/patroni\0/etc/patroni.yml\0")
        (process / "root/etc/patroni.yml").write_text(config)
    facts = NodeFacts(node="node1", uname="node1", config_dir="/", patroni=list(inspect_patroni([group], root)))
    return [finding.code.removeprefix("dr-patroni-") for finding in diagnose_patroni(facts)]


@pytest.mark.parametrize(
    ("config", "findings"),
    [
        ("watchdog: {mode: required}", []),
        ("watchdog: {mode: off}", ["no-watchdog"]),
        ("scope: main", ["no-watchdog"]),
        ("watchdog: {", ["watchdog-unknown"]),
        (None, ["watchdog-unknown"]),
    ],
)
def test_doctor_reads_the_watchdog_mode(
    api: PatroniApi, tmp_path: Path, config: str | None, findings: list[str]
) -> None:
    assert diagnose(define_group(api.url), tmp_path, config) == findings


def test_doctor_rejects_the_settings_that_lose_commits_behind_an_http_check_too(
    api: PatroniApi, tmp_path: Path
) -> None:
    api.local |= {"patroni": {"version": "3.0.2"}, "watchdog_failed": True}
    api.settings.clear()
    group = define_group(f"{api.url}/primary", CheckKind.HTTP)
    assert diagnose(group, tmp_path, "watchdog: {mode: required}") == ["version", "async", "watchdog-failed", "http"]


def test_doctor_says_that_a_silent_patroni_is_not_checked(api: PatroniApi, tmp_path: Path) -> None:
    api.answers["/patroni"] = 404, None
    assert diagnose(define_group(api.url), tmp_path, None) == ["unknown"]
    assert diagnose(define_group(f"{api.url}/leader", CheckKind.HTTP), tmp_path, None) == []  # another service
