"""Resource parameters and secrets on two servers and a witness.

Judged by what the agent receives, by the files on each node, and by everything that a viewer or a local user can read.
"""

from __future__ import annotations

import json
import sys
import time
import zlib
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from hbcore.daemon.monitors.secrets import POLL_INTERVAL_S
from hbcore.host.storage.secret_files import write_secret
from tests.support.cluster.database import AUTHKEYS, HA_CF
from tests.support.cluster.harness import VIP, Cluster, RunResult
from tests.support.cluster.queries import HBCORED, alarms, find_undo_id, until, write_file
from tests.support.paths import ROOT

pytestmark = pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/Dummy", "setpriv")
NODES = SERVER1, SERVER2, WITNESS = ("node1", "node2", "node3")
OPTIONS = "-p 5433 # 'a  b'"
PASSWORD = "CANARY one"
# It prints its password in every operation, and logs what it receives in a private file.
OCF_AGENT = """#!/bin/sh
umask 077
echo "$1|$OCF_RESKEY_options|$OCF_RESKEY_password" >>/var/log/received
echo "client -p$OCF_RESKEY_password"
case $1 in
start) touch /run/vault ;;
stop) rm -f /run/vault ;;
monitor) [ -e /run/vault ] || exit 7 ;;
esac
"""
FAILING_SCRIPT = """#!/bin/sh
case $1 in status) echo stopped ;; start) echo "client -u app -p$password: denied"; exit 1 ;; esac
"""
IDLE_SCRIPT = """#!/bin/sh
case $1 in start) touch /run/idle ;; stop) rm -f /run/idle ;; status) [ -e /run/idle ] && echo running ;; esac
"""
# A group whose check and hook print a secret.
HBCORE_YAML = f"""schema: 1
profile: vm
witness: [{WITNESS}]
checks: {{chatty: {{run: sh -c 'echo check-$A', secrets: {{A: secrets/initial}}, interval: 10, timeout: 10}}}}
groups:
  idle:
    checks: [chatty]
    hooks: {{active: {{run: sh -c 'echo hook-$A; false', secrets: {{A: secrets/initial}}}}}}
    resources: {{idle: {{secrets: {{token: secrets/initial}}}}}}
"""
VAULT = f"ocf:test:vault::options={OPTIONS}::password=-"
AS_NOBODY = ("setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups")
# The source tree, which has this test's secrets, may be in /tmp too.
PRINT_FILES = (
    "sh",
    "-c",
    f"find /etc/ha.d /var/log /var/lib /run /tmp -path {ROOT} -prune -o -type f -exec cat {{}} +",
)


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = tmp_path_factory.mktemp("secrets") / "ha.d"
    for directory in ("resource.d", "ocf/resource.d/test"):
        (config / directory).mkdir(parents=True)
    write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(NODES)), 0o644)
    write_file(config / "haresources", f"{SERVER1} idle\n", 0o644)
    write_file(config / "hbcore.yaml", HBCORE_YAML, 0o644)
    write_file(config / "resource.d/idle", IDLE_SCRIPT, 0o755)
    write_file(config / "authkeys", AUTHKEYS)
    write_file(config / "resource.d/leaky", FAILING_SCRIPT, 0o755)
    write_file(config / "ocf/resource.d/test/vault", OCF_AGENT, 0o755)
    command = ("sh", "-c", 'mount --bind /etc/ha.d/ocf /usr/lib/ocf; exec "$@"', "boot", *HBCORED)
    with Cluster(command, config, NODES) as cluster:
        for node in (SERVER1, SERVER2):
            write_secret(cluster.directory(node, "config") / "secrets/initial", b"CANARYinitial\n")
        cluster.start()
        until(lambda: _list_contacts(cluster) == {"two-way"}, 60)
        options = (
            "--name",
            "vault",
            "--prefer",
            SERVER1,
            "--exclusive",
            "false",
            "--policy",
            "vault:monitor_interval=1",
        )
        added = _edit_group(cluster, PASSWORD, "add", f"{VIP}/24", VAULT, *options)
        assert added.code == 0 and "CANARY" not in added.out + added.err, added
        until(lambda: _runs_on_preferred_node(cluster), 60)  # it may first start on a node that has reloaded earlier
        yield cluster


def _runs_on_preferred_node(c: Cluster) -> bool:
    with suppress(OSError):
        return ("vault", "started", SERVER1) in [
            (g["title"], g["state"], g["node"]) for g in c.status(SERVER1)["groups"]
        ]
    return False


def _list_contacts(c: Cluster) -> set[str]:
    with suppress(OSError):
        return {node["contact"] for node in c.status(SERVER1)["nodes"] if node["name"] != SERVER1}
    return set()


def _edit_group(c: Cluster, password: str, *arguments: str) -> RunResult:
    argv = (sys.executable, "-m", "hbcore.cli.hbctl", "group", *arguments)
    return c.run(SERVER1, *argv, stdin=f"{password}\n", timeout=120)


def _find_secret_files(c: Cluster, node: str, secret: str) -> list[Path]:
    return [path for path in c.directory(node, "config").glob("secrets/[!.]*") if path.read_text() == f"{secret}\n"]


def _list_calls(c: Cluster, node: str) -> list[str]:
    return (c.directory(node, "log") / "received").read_text().splitlines()


@pytest.mark.slow
def test_secret_appears_in_no_output_and_no_readable_file(c: Cluster) -> None:
    added = _edit_group(c, "CANARYtyped", "add", "leaky::password=-", "--prefer", SERVER1, "--exclusive", "false")
    assert added.code == 1 and "-p****: denied" in added.err, added
    outputs = {"group add": added.out + added.err}
    commands = ("status --json", "events --json", "report", "resource logs leaky", "resource logs vault", "metrics")
    for command in (*commands, "config history", "config show 3", "config diff 3"):
        result = c.hbctl(SERVER1, *command.split())
        assert result.out, result
        outputs[command] = result.out + result.err
    assert all(
        "-p****" in outputs[command] for command in ("events --json", "resource logs leaky", "resource logs vault")
    )
    assert "check-****" in outputs["status --json"] and "hook-****" in outputs["events --json"]
    for node in NODES:
        outputs[f"API of {node}"] = json.dumps([c.status(node), c.call_api(node, "events", 10)])
        files = c.run(node, *AS_NOBODY, *PRINT_FILES).out
        assert "denied" in files and "leaky" not in files, "the scripts are readable, but not the configuration"
        outputs[f"readable on {node}"] = files
        # Even among the private files, only the secrets themselves and the test agent's log contain one.
        private = c.run(node, "grep", "-rl", "CANARY", "/etc/ha.d", "/var/log", "/var/lib/hbcore").out.split()
        assert all(path.startswith(("/etc/ha.d/secrets/", "/var/log/received")) for path in private), private
        assert bool(private) is (node != WITNESS)

    def read_recordings() -> str:
        paths = [path for node in NODES for path in c.directory(node, "state").glob("recordings/*")]
        text = "".join(zlib.decompressobj(31).decompress(path.read_bytes()).decode() for path in paths)
        return text if "denied" in text else ""

    outputs["recordings"] = until(read_recordings, 90, 0.5)
    assert [name for name, text in outputs.items() if "CANARY" in text] == []
    assert c.hbctl(SERVER1, "group", "remove", "leaky", "--yes").code == 0


@pytest.mark.slow
def test_new_password_takes_effect_without_a_restart_and_can_be_undone(c: Cluster) -> None:
    before = len(_list_calls(c, SERVER1))
    edited = _edit_group(c, "CANARY two", "edit", "vault", "--set", "vault", VAULT)
    assert edited.code == 0, edited
    until(lambda: _list_calls(c, SERVER1)[-1] == f"monitor|{OPTIONS}|CANARY two")
    assert [len(_find_secret_files(c, node, "CANARY two")) for node in NODES] == [1, 1, 0]
    _find_secret_files(c, SERVER2, PASSWORD)[0].unlink()
    assert c.hbctl(SERVER1, "undo", find_undo_id(edited.out)).code == 0
    assert _find_secret_files(c, SERVER2, PASSWORD)
    until(lambda: _list_calls(c, SERVER1)[-1] == f"monitor|{OPTIONS}|{PASSWORD}")
    assert not [call for call in _list_calls(c, SERVER1)[before:] if call.startswith(("start", "stop"))]


@pytest.mark.slow
def test_standby_reports_a_faulty_secret_and_fetches_a_missing_one(c: Cluster) -> None:
    (path,) = _find_secret_files(c, SERVER2, PASSWORD)
    path.write_text("another\n")
    until(lambda: "alarm-secret-differs" in alarms(c, SERVER1))
    path.chmod(0o644)
    until(lambda: "why-secret-missing-here" in alarms(c, SERVER2))
    assert c.hbctl(SERVER1, "group", "move", "vault", SERVER2).code == 1
    path.unlink()
    until(lambda: not {"alarm-secret-differs", "why-secret-missing-here"} & {*alarms(c, SERVER1), *alarms(c, SERVER2)})
    assert _find_secret_files(c, SERVER2, PASSWORD) == [path]


@pytest.mark.slow
def test_reload_never_abandons_a_group_whose_secret_is_unusable(c: Cluster) -> None:
    (path,) = _find_secret_files(c, SERVER1, PASSWORD)
    before = len(_list_calls(c, SERVER1))
    path.write_text("")
    refused = c.hbctl(SERVER1, "system", "reload")
    assert refused.code == 1 and path.name in refused.err, refused
    path.chmod(0o644)
    path.write_text(f"{PASSWORD}\n")
    assert c.hbctl(SERVER1, "system", "reload").code == 0
    until(lambda: _runs_on_preferred_node(c))
    path.chmod(0o600)
    assert set(_list_calls(c, SERVER1)[before:]) == {f"monitor|{OPTIONS}|{PASSWORD}"}


@pytest.mark.slow
def test_group_whose_secret_is_unusable_is_adopted_after_a_daemon_crash(c: Cluster) -> None:
    (path,) = _find_secret_files(c, SERVER1, PASSWORD)
    path.write_text("")  # like a deleted file with an absolute path, it is not fetched from a peer
    crashed = c.pids(SERVER1, "daemon")
    c.kill(SERVER1, "daemon")
    until(lambda: c.pids(SERVER1, "daemon") not in ([], crashed))
    until(lambda: _runs_on_preferred_node(c))
    assert _list_calls(c, SERVER1)[-1] == f"monitor|{OPTIONS}|{PASSWORD}"
    path.write_text(f"{PASSWORD}\n")


@pytest.mark.slow
def test_secret_is_fetched_only_with_the_tunnel_key(c: Cluster) -> None:
    (path,) = _find_secret_files(c, SERVER2, PASSWORD)
    key_path = c.directory(SERVER2, "config") / "tunnel.key"
    hidden_key = key_path.rename(key_path.with_name("hidden"))
    assert c.hbctl(SERVER2, "system", "reload").code == 0
    path.unlink()
    time.sleep(2 * POLL_INTERVAL_S + 1)
    assert not path.exists()
    hidden_key.rename(key_path)
    assert c.hbctl(SERVER2, "system", "reload").code == 0
    until(path.exists, 30)


@pytest.mark.slow
def test_node_that_was_down_receives_the_secret_with_the_change(c: Cluster) -> None:
    c.power_off(SERVER2)
    until(lambda: c.status(SERVER1)["nodes"][1]["state"] == "offline")
    added = _edit_group(c, "CANARY three", "edit", "vault", "--set", "vault", VAULT)
    assert added.code == 0, added
    restored = _edit_group(c, PASSWORD, "edit", "vault", "--set", "vault", VAULT)  # this makes a second file for it
    assert restored.code == 0, restored
    c.power_on(SERVER2)
    until(lambda: len(_find_secret_files(c, SERVER2, PASSWORD)) == 2, 60)
    until(lambda: len({node["config_digest"] for node in c.status(SERVER1)["nodes"]}) == 1, 60)


@pytest.mark.system
def test_agent_receives_a_value_with_spaces_and_its_secret_after_a_failover(c: Cluster) -> None:
    paths = _find_secret_files(c, SERVER2, PASSWORD)
    assert {(path.stat().st_mode & 0o777, path.parent.stat().st_mode & 0o777) for path in paths} == {(0o600, 0o700)}
    c.power_off(SERVER1)
    until(lambda: f"start|{OPTIONS}|{PASSWORD}" in _list_calls(c, SERVER2), 60)
