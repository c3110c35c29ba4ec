"""A change runs to its end on all nodes although its client is killed, SSH is cut or the daemon is replaced."""

from __future__ import annotations

import itertools
import json
import sys
from collections.abc import Iterator
from typing import Any

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.api.sshd import SKIP_BASHRC
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, until, wait_events_shared
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.paths import ROOT

pytestmark = [pytest.mark.system, pytest.mark.needs("sshd", "ssh", "ssh-keygen")]

HBCTL = f"env PYTHONPATH={ROOT} {sys.executable} -m hbcore.cli.hbctl"
DIR, JOBS = "/var/log/ssh", "/run/hbcore-jobs"
SERVERS = [f"10.9.0.{number}" for number in range(1, 20)]
UNUSED_SERVERS = iter(SERVERS)

# Each connection gets an sshd of its own, which records its PID.
SET_UP_SSH = f"""
set -e
mkdir -p /run/sshd {DIR}
cd {DIR}
for key in host id; do ssh-keygen -q -t ed25519 -N '' -f $key; done
printf '%s\\n' 'HostKey {DIR}/host' 'AuthorizedKeysFile {DIR}/id.pub' 'StrictModes no' 'UsePAM no' > sshd_config
echo 'SetEnv {SKIP_BASHRC}' >> sshd_config
echo "echo \\$\\$ >> {DIR}/pids; exec $(command -v sshd || echo /usr/sbin/sshd) -i -f {DIR}/sshd_config" > connect
echo "remote $(cat host.pub)" > known_hosts
printf '%s\\n' 'ProxyCommand sh {DIR}/connect' 'IdentityFile {DIR}/id' 'UserKnownHostsFile {DIR}/known_hosts' > config
"""
# Runs a command, injects a fault once a step is reached, and exits like the command.
INTERRUPT = """
rm -f {jobs}/* {dir}/pids
export HBCORE_SSH=ssh HBCORE_SSH_CONFIG={dir}/config HBCORE_REMOTE='{hbctl}'
setsid env --default-signal=INT {hbctl} lb drain {server} {options} &
client=$!
until {step} || ! kill -0 $client; do sleep 0.01; done 2> /dev/null
{fault}
wait $client
"""
STEPS = {
    # The log exists before the job has detached. A client that is killed in between changes nothing.
    "started": f"ls {JOBS}/* > /dev/null && pgrep -x hbcore-job > /dev/null",
    "written": "grep -q '{server}:80 gate 0' /etc/ha.d/ldirectord.cf",
    "loading": f"grep -q review-loading {JOBS}/*",
}
# The options of the command, the fault, and the exit code unless the command has already finished.
FAULTS = {
    "kill": ("", "kill -KILL -$client", 137),
    "ctrl-c": ("--host remote", "kill -INT -$client", 130),
    "cut-ssh": ("--host remote", f"kill -KILL $(cat {DIR}/pids)", 0),
    "reload": ("--socket /run/hbcore/hbcore.sock", "kill -USR2 $(cat /run/hbcore/hbcored.lock)", 0),
}
QUICK = {("kill", "written"), ("cut-ssh", "started"), ("reload", "loading")}


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = copy_with_strong_key(tmp_path_factory.mktemp("lost-client"), TEMPLATE_DIR)
    servers = "".join(f"    real={server}:80 gate\n" for server in SERVERS)
    (config / "ldirectord.cf").write_text(f"virtual=192.168.100.101:80\n{servers}    checktype=on\n")
    (config / "hbcore.yaml").write_text("schema: 1\nprofile: vm\n")
    with Cluster(config=config) as cluster:
        cluster.start()
        wait_events_shared(cluster)
        result = cluster.run("node1", "sh", "-c", SET_UP_SSH)
        assert result.code == 0, result
        yield cluster


def read_job_result(c: Cluster) -> Any:
    """Return the result of the job that changed the files, or None while it is running."""
    entries = map(json.loads, c.run("node1", "sh", "-c", f"grep -h result {JOBS}/*").out.splitlines())
    return next((entry["result"] for entry in entries if entry.get("result", {}).get("version")), None)


@pytest.mark.parametrize(
    ("fault", "step"),
    [
        pytest.param(*case, marks=() if case in QUICK else pytest.mark.slow)
        for case in itertools.product(FAULTS, STEPS)
        if case[0] != "reload" or case in QUICK
    ],
)
def test_change_completes_on_both_nodes(c: Cluster, fault: str, step: str) -> None:
    server = next(UNUSED_SERVERS)
    options, inject, exit_code = FAULTS[fault]
    condition = STEPS[step].format(server=server)
    script = INTERRUPT.format(
        jobs=JOBS, dir=DIR, hbctl=HBCTL, server=server, options=options, step=condition, fault=inject
    )
    result = c.run("node1", "bash", "-c", script, timeout=180)
    assert result.code in (exit_code, 0), result
    if (fault, step) == ("cut-ssh", "started"):
        assert len(c.run("node1", "cat", f"{DIR}/pids").out.split()) > 1, "the client has reconnected"
    until(lambda: read_job_result(c) is not None, 120)
    outcome = read_job_result(c)
    assert outcome["changed"] and outcome["refusal"] is None, outcome
    (text,) = {(c.directory(node, "config") / "ldirectord.cf").read_text() for node in HOST}
    assert f"{server}:80 gate 0" in text
    until(lambda: {n["config_digest"] for node in HOST for n in c.status(node)["nodes"]} == {outcome["config_digest"]})
    versions: Any = c.call_api("node2", "versions", 60)
    assert [version["by"] for version in versions if version["command"] == f"hbctl lb drain {server}"] == ["root"]
