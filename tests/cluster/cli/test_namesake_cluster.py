"""A node's name that leads to another cluster, with two real clusters whose files are the same, and a real sshd."""

from __future__ import annotations

import json
import os
import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from hbcore.api.client.connection import connect
from hbcore.api.client.roll import RollSession
from hbcore.api.client.target import parse_host
from hbcore.api.errors import ControlError
from hbcore.api.schema.status import ClusterStatus
from hbtui.state.doctor import examine_cluster
from screens.app import HbApp
from tests.support.api.sshd import HBCTL, SshNode, place
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until, write_file
from tests.support.forking import run_module
from tests.support.tui.memory_cluster import FakeCluster, healthy_status
from tests.support.tui.pilot import NARROW, TuiDriver

__all__ = ["place"]
pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(300),
    pytest.mark.needs("sshd", "ssh", "ssh-keygen", "nsenter"),
    pytest.mark.skipif(os.geteuid() != 0, reason="the login enters a node's namespaces, which takes root"),
]
NODES = ("node1", "node2")
REFUSAL = "leads to a node named node2 in another cluster"
# The lab has no systemd, so the probe fails. If the unit were managed, so would its stop, and the node would be fenced.
UNMANAGED_UNIT = """<primitive id="proxy" class="systemd" type="haproxy"><meta_attributes id="proxy-meta">
<nvpair id="proxy-managed" name="is-managed" value="false"/></meta_attributes></primitive>"""


@contextmanager
def start_site(command: tuple[str, ...] | None = None) -> Iterator[Cluster]:
    with Cluster(command=command, nodes=NODES) as c:
        c.start()
        c.wait_served(timeout=60)
        until(lambda: all(peer["state"] == "online" for node in NODES for peer in c.status(node)["nodes"]), 60, 0.3)
        yield c


@pytest.fixture(scope="module")
def sites() -> Iterator[tuple[Cluster, Cluster]]:
    with start_site() as own, start_site() as other:
        yield own, other


def route_names(place: SshNode, monkeypatch: pytest.MonkeyPatch, first: Cluster, second: Cluster) -> None:
    """Route SSH connections for node1 to the cluster `first`, and those for node2 to `second`."""
    for number, c in enumerate((first, second), 1):
        pid = c.pids(f"node{number}", "all")[0]
        script = f'#!/bin/sh\nexec nsenter -t {pid} -m -n -u -p -i -r -w {HBCTL} "$@"\n'
        write_file(place.dir / f"127.0.0.{number}", script, 0o755)
    monkeypatch.setenv("HBCORE_REMOTE", f"{place.dir}/$(echo $SSH_CONNECTION | cut -d' ' -f3)")
    # No other route may be tried, because the lab's addresses mean something else outside it.
    monkeypatch.setattr("hbcore.api.client.peer_sessions.MAX_ADDRESSES", 0)
    place.write_ssh_config(f"Host node2\n  HostName 127.0.0.2\n  Port {place.port}")


def hbctl(line: str) -> str:
    result = run_module("hbcore.cli.hbctl", ["--host", "node1", *shlex.split(line)])
    return " ".join(f"{result.stdout} {result.stderr}".split())


async def fetch_status() -> ClusterStatus:
    async with connect("node1") as client:
        return await client.get_status()


@pytest.mark.parametrize("line", ["doctor --peer", "config copy --yes", "cluster stop --all --yes"])
def test_command_leaves_a_namesake_alone(
    sites: tuple[Cluster, Cluster], place: SshNode, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    own, other = sites
    route_names(place, monkeypatch, own, other)
    files = {path: path.read_bytes() for path in other.directory("node2", "config").iterdir() if path.is_file()}
    assert REFUSAL in hbctl(line)
    assert {path: path.read_bytes() for path in files} == files
    assert [node["state"] for node in other.status("node2")["nodes"]] == ["online", "online"]


def test_command_reaches_the_real_peer(
    sites: tuple[Cluster, Cluster], place: SshNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    route_names(place, monkeypatch, sites[0], sites[0])
    assert json.loads(hbctl("config copy --dry-run --json"))["nodes"]["node2"].keys() == {"changed", "files", "steps"}


@pytest.mark.parametrize(("site", "expected"), [(0, None), (1, "nodes-namesake")])
async def test_roll_asks_only_the_real_peer(
    sites: tuple[Cluster, Cluster], place: SshNode, monkeypatch: pytest.MonkeyPatch, site: int, expected: str | None
) -> None:
    route_names(place, monkeypatch, sites[0], sites[site])
    session = RollSession(await fetch_status(), {"node1": parse_host("node1")}, lambda node, entry: None, tool="hbctl")
    errors: list[str | None] = []
    try:
        for link in session._links.values():
            try:
                await link.get_client()
                errors.append(None)
            except ControlError as error:
                errors.append(error.code)
    finally:
        await session.close()
    assert errors == [None, expected]


async def test_tui_neither_examines_a_namesake_nor_opens_a_shell_there(
    sites: tuple[Cluster, Cluster], place: SshNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    route_names(place, monkeypatch, *sites)
    app = HbApp(["node1"])
    async with app.run_test(size=NARROW) as pilot:
        tui = TuiDriver(app, pilot, FakeCluster(healthy_status()), place.dir)
        await tui.until(lambda: "nodes-namesake" in [one.error_code for one in app.model.store.sources.values()])
        diagnosis = await examine_cluster(app.model, lambda node: None)
        assert any(REFUSAL in finding.format_text() for finding in diagnosis.findings)
        with pytest.raises(ControlError, match=REFUSAL):
            app.find_ssh_route("node2")


@pytest.mark.needs("pacemakerd", "crm_mon", "corosync")
def test_logs_of_another_pacemaker_cluster_are_not_shown(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> None:
    rename = "lab.COROSYNC_TEMPLATE = lab.COROSYNC_TEMPLATE.replace('demo', {!r})"
    boot = f"from hbcore.lab import pacemaker as lab; {rename}; lab.main()"
    own_command, other_command = ((sys.executable, "-c", boot.format(name)) for name in ("shop", "mail"))
    with start_site(own_command) as own, start_site(other_command) as other:
        assert own.run("node1", "cibadmin", "--create", "-o", "resources", "--xml-text", UNMANAGED_UNIT).code == 0
        until(lambda: "proxy" in str(own.status("node1")["groups"]), 30, 0.3)
        route_names(place, monkeypatch, own, own)
        (excerpt,) = json.loads(hbctl("group logs proxy --node node2 --json"))["journals"]
        assert excerpt["node"] == "node2" and REFUSAL not in str(excerpt)
        route_names(place, monkeypatch, own, other)
        assert REFUSAL in hbctl("group logs proxy --node node2")
