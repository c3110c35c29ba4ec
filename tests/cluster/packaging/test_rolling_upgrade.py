"""Rolling upgrades from the latest release (tests/data/upgrade-baseline) to the working tree.

Judged by the client and by a capture on the switch.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from hbcore import __version__
from hbcore.engine.policy.fence_causes import FenceCause
from hbcore.host.storage.secret_files import write_secret
from tests.support.cluster.baseline import extract_baseline
from tests.support.cluster.database import PAIR, DatabaseCluster
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.node_ssh import set_up_ssh
from tests.support.cluster.queries import (
    HOST,
    alarms,
    assert_no_event,
    assert_no_split_brain,
    assert_nothing_lost,
    event_codes,
    last_event_id,
    placement_reasons,
    reset_cluster,
    until,
    wait_event,
    wait_two_way,
    write_file,
)
from tests.support.lvs.servers import write_certificate
from tests.support.paths import ROOT

pytestmark = [pytest.mark.needs("nft"), pytest.mark.slow]
THREE = ("node1", "node2", "node3")
HA_CF = f"logfile /var/log/ha-log\nmcast eth0 225.100.0.1 694 1 0\nnode {' '.join(THREE)}\nping 192.168.100.254\n"
ALARMING = {"peer-lost", "peer-one-way", "peer-restarted", "taken-over", "moving", "claiming"}


class Releases:
    """Per-node symbolic links to the release that hbcored imports. Switching one simulates a package upgrade."""

    def __init__(self, folder: Path, hosts: Iterable[str]) -> None:
        self._former = folder / "former"
        extract_baseline(self._former)
        self._folder = folder
        for host in hosts:
            self.install(host, former=True)

    def install(self, host: str, *, former: bool) -> None:
        new = self._folder / "new"
        new.symlink_to(self._former if former else ROOT)
        new.rename(self._folder / host)

    def make_former_incompatible(self) -> None:
        """Give the baseline another wire version."""
        with (self._former / "hbcore/model/heartbeat.py").open("a") as file:
            file.write("VERSION -= 1\n")

    @property
    def former_hbctl(self) -> tuple[str, ...]:
        return "env", f"PYTHONPATH={self._former}", sys.executable, "-P", "-m", "hbcore.cli.hbctl"

    @property
    def command(self) -> tuple[str, ...]:
        """The command that each node runs at boot."""
        run = f"PYTHONPATH={self._folder}/$(hostname) exec {sys.executable} -P -m hbcore.cli.hbcored"
        return "sh", "-c", run

    def run_hbctl(self, c: Cluster, node: str, line: str, code: int = 0) -> Any:
        """Run the hbctl of the release that is installed on the node, and return its JSON output."""
        command = f"PYTHONPATH={self._folder}/{node} exec {sys.executable} -P -m hbcore.cli.hbctl {line} --yes --json"
        result = c.run(node, "sh", "-c", command, timeout=120)
        assert result.code == code, result
        return json.loads(result.out)


@contextmanager
def installed(hosts: Iterable[str]) -> Iterator[Releases]:
    """Install the baseline on `hosts`, in a folder that the lab's nodes can read."""
    (ROOT / "build").mkdir(exist_ok=True)
    with TemporaryDirectory(dir=ROOT / "build") as folder:
        yield Releases(Path(folder), hosts)


@pytest.fixture
def releases() -> Iterator[Releases]:
    with installed(HOST.values()) as installed_releases:
        yield installed_releases


def replace_pulse(c: Cluster, node: str) -> None:
    """Hot-restart into the release that is installed now, and assert that the other node raises no alarm."""
    (other,) = (n for n in HOST if n != node)
    (old,), after = c.pids(node, "pulse"), last_event_id(c, other)
    c.kill(node, "pulse", "USR2")
    until(lambda: len(c.pids(node, "pulse")) == 1 and old not in c.pids(node, "pulse"), 20)
    wait_event(c, node, "daemon-reloaded", timeout=20)
    wait_two_way(c)
    assert_no_event(c, other, ALARMING, after)


def test_upgrade_and_refused_downgrade_lose_no_requests(releases: Releases) -> None:
    with Cluster(command=releases.command) as c:
        c.start()
        reset_cluster(c)
        started_at = time.monotonic()
        with assert_no_split_brain(c):
            for node in ("node2", "node1"):
                releases.install(HOST[node], former=False)
                replace_pulse(c, node)
                assert c.status(node)["version"] == __version__
            releases.install(HOST["node1"], former=True)
            c.kill("node1", "pulse", "USR2")
            wait_event(c, "node1", "reload-older-release", timeout=20)
            assert c.status("node1")["version"] == __version__
        assert_nothing_lost(c.report(started_at))


def test_report_has_every_outage_throughout_an_upgrade(releases: Releases) -> None:
    def list_outages(node: str, *, former: bool) -> list[str] | None:
        """Return where each outage ended, or None while a node's history is missing."""
        words = ("report", "--since", f"{started_at:.0f}", "--json")
        report = json.loads((c.run(node, *releases.former_hbctl, *words) if former else c.hbctl(node, *words)).out)
        assert not report.get("damaged_records") and not report.get("unread_files")
        return None if report["missing"] else [outage["destination"] for outage in report["outages"]]

    with Cluster(command=releases.command) as c:
        c.start()
        reset_cluster(c)
        started_at = time.time()
        destinations = []
        for node, former in (("node2", True), ("node1", False), ("node2", False)):
            releases.install(HOST[node], former=former)
            replace_pulse(c, node)
            assert c.hbctl(node, "group", "move", VIP, HOST[node], "--yes").code == 0
            destinations.append(HOST[node])
            for asked, is_former in (("node1", False), ("node2", False), (node, True)):
                assert until(partial(list_outages, asked, former=is_former), 30, 1.0) == destinations


@pytest.mark.parametrize("fencing", [True, False], ids=["fenced", "unfenced"])
@pytest.mark.parametrize("order", [("node2", "node1"), ("node1", "node2")], ids=["standby first", "owner first"])
def test_upgrade_of_a_pair_neither_restarts_the_database_nor_fences(order: tuple[str, str], fencing: bool) -> None:
    yaml = "profile: vm\ntiming: {fence_delay: 2}\n"
    with installed(order) as releases, DatabaseCluster(PAIR, fencing=fencing, yaml=yaml, hbcored=releases.command) as c:
        c.start()
        until(lambda: c.sole_writer() == "node1", 60)
        for node in order:
            releases.install(node, former=False)
            c.kill(node, "pulse", "USR2")
            wait_event(c, node, "daemon-reloaded", timeout=20)
            time.sleep(15)  # the grace period, and a turn of each node
            assert c.status(node)["version"] == __version__
        assert len(set(c.ledger.records())) == 1 and c.sole_writer() == "node1"
        codes = {code for node in order for code in event_codes(c, node)}
        assert not codes & {"peer-lost", "group-stopping", *FenceCause}


def test_configuration_that_is_now_refused_boots_with_an_alarm_until_it_is_corrected() -> None:
    nodes = THREE[:2]
    # The baseline drops both marks, so it runs `test -e /etc` as the check.
    yaml = f"schema: 1\nprofile: &p vm\nchecks:\n  up:\n    run: ! test -e /etc\ngroups:\n  {VIP}: {{checks: [up]}}\n"

    def list_refused() -> list[str]:
        found = (alarm for node in nodes for alarm in c.status(node)["alarms"])
        return [f"{alarm['severity']} {alarm['text']}" for alarm in found if alarm["code"] == "alarm-config-refused"]

    def run(line: str) -> None:
        result = c.hbctl("node1", *line.split(), "--yes")
        assert result.code == 0, result

    with installed(nodes) as releases, Cluster(nodes=nodes, command=releases.command) as c:
        for node in nodes:
            write_file(c.directory(node, "config") / "ha.cf", HA_CF.replace(" node3", ""))
            write_file(c.directory(node, "config") / "haresources", f"node1 {VIP}/24/eth0 httpd\n")
            write_file(c.directory(node, "config") / "hbcore.yaml", yaml)
        c.start()
        c.wait_served(by="node1", timeout=40)
        started_at = time.monotonic()
        for node in reversed(nodes):
            releases.install(node, former=False)
            c.kill(node, "pulse", "USR2")
            wait_event(c, node, "daemon-reloaded", timeout=20)
            until(lambda: not any("alarm-config" in alarms(c, name) for name in nodes))  # the digests agree
        until(lambda: len(list_refused()) == 2)
        assert_nothing_lost(c.report(started_at))

        for node in nodes:
            c.power_off(node)
        for node in nodes:
            c.power_on(node)
        c.wait_served(by="node1", timeout=40)
        assert [text.startswith("critical") and "hbcore.yaml:2" in text for text in list_refused()] == [True, True]
        assert c.hbctl("node1", "health").code == 2
        for line in (f"group move {VIP} node2", f"group stop {VIP}", f"group start {VIP}", "standby node1"):
            run(line)
        for line in ("online node1", "config set grace 20", "system reload"):
            run(line)

        file = c.directory("node1", "config") / "hbcore.yaml"
        write_file(file, file.read_text().replace("schema: 1", "schema: &s 1"))
        refused = c.hbctl("node1", "config", "apply", "--yes")
        assert refused.code == 1 and "& in schema" in refused.out + refused.err
        write_file(file, file.read_text().replace("&s ", "").replace("&p ", ""))
        run("config apply")
        until(lambda: [text.count("hbcore.yaml:5") for text in list_refused()] == [1, 1])
        write_file(file, file.read_text().replace("! test", "test"))
        run("config apply")
        until(lambda: not list_refused())
        c.wait_served()


# It follows the manual of 1.0.0, and takes its password from the environment only once that has one.
VAULT_SCRIPT = """#!/bin/sh
[ "$password" ] || { password=${1#password=}; shift; }
[ "$password" = hunter2 ] || exit 1
case $1 in start) touch /run/vault ;; stop) rm -f /run/vault ;; status) [ -e /run/vault ] && echo running ;; esac
"""
TLS_SERVER = """import http.server, ssl
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/etc/ha.d/server.pem")
server = http.server.HTTPServer(("127.0.0.1", 8443), http.server.SimpleHTTPRequestHandler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
EXPOSED_FILES = {
    "ha.cf": f"{HA_CF.replace(' node3', '')}respawn root {sys.executable} /etc/ha.d/server.py\n",
    "authkeys": "auth 1\n1 crc\n",
    "haresources": f"node1 {VIP}/24/eth0 vault httpd\nnode1 192.168.100.101 ldirectord::ldirectord.cf\n",
    "hbcore.yaml": f"schema: 1\nprofile: vm\ngroups:\n  {VIP}:\n    exclusive: false\n"
    "    hooks: {active: /etc/ha.d/hook}\n"
    "    resources: {vault: {params: {password_file: secrets/vault}}}\n",
    "ldirectord.cf": "virtual=192.168.100.101:443\n real=127.0.0.1:8443 masq\n checkinterval=1\n login=me\n passwd=x\n",
}


@pytest.mark.needs("openssl", "sshd", "ssh", "ssh-keygen")
def test_exposed_credentials_keep_working_with_an_alarm_until_they_are_corrected() -> None:
    nodes = THREE[:2]

    def wait_in_service() -> None:
        c.wait_served(by="node1", timeout=40)
        until(lambda: c.run("node1", "test", "-e", "/run/vault").code == 0)
        until(lambda: '"state":"up"' in c.hbctl("node1", "lb", "status", "--json").out.replace(" ", ""), 40, 1)

    def list_alarmed() -> list[str]:
        return [node for node in nodes if "alarm-config-refused" in alarms(c, node)]

    with installed(nodes) as releases, Cluster(nodes=nodes, command=releases.command) as c:
        for node in nodes:
            config = c.directory(node, "config")
            for name, text in EXPOSED_FILES.items():
                write_file(config / name, text, 0o600 if name == "authkeys" else 0o644)
            write_file(config / "resource.d/vault", VAULT_SCRIPT, 0o755)
            write_file(config / "hook", "#!/bin/sh\n", 0o777)
            write_file(config / "server.py", TLS_SERVER)
            write_certificate(config / "server.pem", "www.example")
            write_secret(config / "secrets/vault", b"hunter2\n")
        c.start()
        wait_in_service()
        started_at = time.monotonic()
        for node in reversed(nodes):
            releases.install(node, former=False)
            c.kill(node, "pulse", "USR2")
            wait_event(c, node, "daemon-reloaded", timeout=20)
            until(lambda: not any("alarm-config" in alarms(c, name) for name in nodes))  # the digests agree
            assert {(c.directory(node, "config") / name).stat().st_mode & 0o777 for name in EXPOSED_FILES} == {0o600}
        until(lambda: len(list_alarmed()) == 2)
        assert_nothing_lost(c.report(started_at))

        for node in nodes:
            c.power_off(node)
        for node in nodes:
            c.power_on(node)
        wait_in_service()
        assert len(list_alarmed()) == 2
        report = c.hbctl("node1", "config", "check", "--json").out
        codes = ("key-crc-network", "secret-in-arguments", "lvs-needs-verifycert", "program-writable")
        assert [code for code in codes if code not in report] == []

        rotated = set_up_ssh(c, "node1", {"node2": "node2"})("cluster", "rotate-key")
        assert rotated.code == 0, rotated
        for node in nodes:
            (c.directory(node, "config") / "hook").chmod(0o755)
        config = c.directory("node1", "config")
        yaml = EXPOSED_FILES["hbcore.yaml"].replace("params: {password_file", "secrets: {password")
        write_file(config / "hbcore.yaml", yaml)
        write_file(config / "ldirectord.cf", EXPOSED_FILES["ldirectord.cf"] + " verifycert=no\n")
        applied = c.hbctl("node1", "config", "apply", "--yes")
        assert applied.code == 0, applied
        until(lambda: not list_alarmed(), 45)
        wait_in_service()


def test_other_wire_version_is_not_reloaded_and_takes_nothing_when_booted(releases: Releases) -> None:
    releases.make_former_incompatible()
    for host in HOST.values():
        releases.install(host, former=False)
    with Cluster(command=releases.command) as c:
        c.start()
        reset_cluster(c)
        started_at = time.monotonic()
        with assert_no_split_brain(c):
            releases.install(HOST["node2"], former=True)
            pulse = c.pids("node2", "pulse")
            c.kill("node2", "pulse", "USR2")
            wait_event(c, "node2", "reload-incompatible-version", timeout=20)
            until(lambda: c.pids("node2", "pulse") == pulse)
            c.power_off("node2")
            (c.directory("node2", "state") / "state.json").unlink()  # the baseline does not start on a newer format
            c.power_on("node2")
            until(lambda: "alarm-incompatible-version" in alarms(c, "node2"), 30)
            until(lambda: "alarm-no-heartbeat" in alarms(c, "node1"), 30)  # it has lost a peer that it had heard
            wait_event(c, "node2", "peer-unreadable")
            assert "why-unreadable" in placement_reasons(c, "node2")
        assert_nothing_lost(c.report(started_at))


def test_rolling_upgrade_of_three_nodes_survives_a_failover_midway() -> None:
    """No request may be lost, except during the failover and failback."""
    with installed(THREE) as releases, Cluster(nodes=THREE, command=releases.command) as c:
        for node in THREE:
            write_file(c.directory(node, "config") / "ha.cf", HA_CF)
            write_file(c.directory(node, "config") / "haresources", "node1 192.168.100.100/24/eth0 httpd\n")
        c.start()
        c.wait_served(by="node1")
        until(lambda: votes(c) == [3, 3, 3])
        started_at = time.monotonic()
        with assert_no_split_brain(c):
            for node in reversed(THREE):
                releases.install(node, former=False)
                (old,) = c.pids(node, "pulse")
                c.kill(node, "pulse", "USR2")
                wait_event(c, node, "daemon-reloaded", timeout=20)
                until(partial(has_restarted, c, node, old), 20)
                if node == "node2":  # node2 and node3 are upgraded, but the owner is not
                    assert_nothing_lost(c.report(started_at))
                    c.power_off("node1")
                    c.wait_served(by="node2")
                    c.power_on("node1")
                    c.wait_served(by="node1", timeout=20)
                    until(lambda: votes(c) == [3, 3, 3])
                    started_at = time.monotonic()
        assert_nothing_lost(c.report(started_at))


LOGGING_SERVICE = """#!/bin/sh
case $2 in start) touch /run/up-$1;; stop) rm -f /run/up-$1;;
*) [ -e /run/up-$1 ] && echo running || exit 3; exit;; esac
echo "$2 $1" >>/var/log/calls
"""
NET = "192.168.100"
# Each group that is added or readdressed gets a binding. That of `old` names its first address, and that of `db` none.
OPERATOR_COMMANDS = (
    f"group edit {NET}.101 --name old --set {NET}.101 {NET}.111/24/eth0",
    "group stop old",
    f"group add {NET}.102/24/eth0 app::db --name db --failover manual --prefer node1",
    "group move db node2",
    "group unpin db",
    f"group edit db --set {NET}.102 {NET}.112/24/eth0",
    f"group edit {VIP} --name web",
    "group move web node2",
    "standby node3",
    f"maintenance on --group {NET}.103",
)


def test_upgrade_keeps_what_the_operator_has_set() -> None:
    def describe(node: str) -> Any:
        status = c.status(node)
        groups = {
            item["title"] or item["name"]: (item["state"], item["node"], item["home"]) for item in status["groups"]
        }
        overrides = sorted((item["kind"], item["subject"]) for item in status["state_overrides"])
        return groups, overrides, [(pin["group"], pin["node"]) for pin in status["location_overrides"]]

    def has_state(group: str, state: str) -> bool:
        return all(describe(node)[0][group][0] == state for node in THREE)

    def read_calls() -> list[str]:
        return [c.run(node, "cat", "/var/log/calls").out for node in THREE]

    def upgrade(node: str) -> None:
        releases.install(node, former=False)
        (old,) = c.pids(node, "pulse")
        c.kill(node, "pulse", "USR2")
        wait_event(c, node, "daemon-reloaded", timeout=40)
        until(partial(has_restarted, c, node, old), 40)
        until(lambda: all(describe(name) == expected for name in THREE))

    def refuse(line: str) -> Any:
        return run("node2", line, 1)["error"]

    with installed(THREE) as releases, Cluster(nodes=THREE, command=releases.command) as c:
        run = partial(releases.run_hbctl, c)
        lines = f"node1 {VIP}/24/eth0 httpd\nnode1 {NET}.101/24/eth0 app::old\nnode1 {NET}.103/24/eth0 app::frozen\n"
        for node in THREE:
            config = c.directory(node, "config")
            write_file(config / "ha.cf", HA_CF)
            write_file(config / "haresources", lines)
            write_file(config / "hbcore.yaml", "schema: 1\nprofile: vm\n")
            write_file(config / "resource.d/app", LOGGING_SERVICE, 0o755)
        c.start()
        until(lambda: [group["state"] for group in c.status("node1")["groups"]] == ["started"] * 3, 90)
        for line in OPERATOR_COMMANDS:
            run("node1", line)
        expected = (
            {
                "web": ("started", "node2", None),
                "old": ("stopped", None, None),
                "db": ("started", "node2", "node2"),
                f"{NET}.103": ("maintenance", "node1", None),
            },
            describe("node1")[1],
            [(VIP, "node2")],
        )
        until(lambda: describe("node1") == expected)
        assert [kind for kind, _ in expected[1]] == ["group-maintenance", "standby", "stopped"]
        calls, started_at = read_calls(), time.monotonic()
        yaml = c.directory("node2", "config") / "hbcore.yaml"

        upgrade("node2")
        run("node2", "group edit old --note mixed")
        assert refuse(f"group edit old --set {NET}.111 {NET}.121/24/eth0")["code"] == "change-needs-upgrade"
        assert "id:" not in yaml.read_text()
        for issuer, verb, state in (("node1", "start", "started"), ("node2", "stop", "stopped")):
            run(issuer, f"group {verb} old")  # each release obeys the other
            until(partial(has_state, "old", state))
        calls[0] += "start old\nstop old\n"
        upgrade("node3")
        upgrade("node1")

        write_file(yaml, yaml.read_text().replace("name: db", "name: shop"))
        assert refuse("config apply")["code"] == "change-needs-id"
        run("node2", "config discard")
        version = run("node2", "group edit old --note upgraded")["version"]
        assert yaml.read_text().count("id:") == 2
        assert describe("node1") == expected
        run("node2", f"config rollback {version - 1}")
        assert (describe("node1"), read_calls()) == (expected, calls)
        assert_nothing_lost(c.report(started_at))

        run("node2", f"maintenance off --group {NET}.103")
        for node in THREE:
            c.power_off(node)
        for node in THREE:
            c.power_on(node)
        until(lambda: describe("node1")[0] == expected[0] | {f"{NET}.103": ("started", "node1", None)}, 90)
        assert read_calls()[0] == calls[0] + "start frozen\n"


def has_restarted(c: Cluster, node: str, old: int) -> bool:
    return old not in c.pids(node, "pulse") and votes(c) == [3, 3, 3]


def votes(c: Cluster) -> list[int]:
    """Return the number of votes that each of the three nodes sees."""
    return [c.status(node)["quorum"]["votes"] for node in THREE]
