"""Follow the recipe for Patroni, and judge each fault by the commits that a client has made through the address.

All tests share one cluster, and leave it healthy. HBTUI_PATRONI_RUNS sets how often each fault is repeated, and
`pytest -s` shows the client's longest waits.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest

from hbcore.messages import format_message
from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.patroni import PAGE, PATRONICTL, PAUSE_S, PSQL, PatroniSite, list_problems, read_view
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, boot_recipe_cluster
from tests.support.cluster.sql_writer import SqlWriter
from tests.support.processes.questions import PASSWORD

pytestmark = NEEDS_CLEAN_SYSTEMS

RUNS = range(int(os.environ.get("HBTUI_PATRONI_RUNS", "1")))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, package: Path) -> Iterator[PatroniSite]:
    directory = tmp_path_factory.mktemp("patroni")
    with boot_recipe_cluster(directory, package, 3) as cluster:
        yield PatroniSite(cluster, directory)


@pytest.fixture(scope="module")
def writer(site: PatroniSite) -> Iterator[SqlWriter]:
    with site.create_writer() as writer:
        yield writer


def test_page_moves_the_leader_and_doctor_finds_nothing(site: PatroniSite) -> None:
    leader = site.wait_healthy()
    assert "timeout=15" in leader.run("cat /dev/watchdog"), "the reset must come before the leader's ttl ends"
    assert "a failover would lose no commit" in site.cluster.run_section(PAGE, "Test it")
    assert site.wait_healthy() is not leader
    assert "Patroni" not in leader.run("hbctl doctor", check=False)
    assert PASSWORD not in leader.run("hbctl status --json; hbctl events --json; journalctl -u hbcored")


@pytest.mark.parametrize("command", ["group move pg {replica}", "takeover {replica}", "standby {leader}"])
@pytest.mark.parametrize("run", RUNS)
def test_command_switches_over(site: PatroniSite, writer: SqlWriter, command: str, run: int) -> None:
    leader = site.wait_healthy()
    replica = site.get_other(leader)

    def switch_over() -> None:
        site.servers[0].run(f"hbctl {command.format(leader=leader.name, replica=replica.name)} --yes")
        assert site.cluster.find_owner(VIP) is replica
        assert replica.status()["location_overrides"] == []
        if command.startswith("standby"):
            assert "health-standby" in list_problems(replica)
            replica.run(f"hbctl online {leader.name}")

    site.check_fault(writer, command, switch_over)
    assert site.wait_healthy() is replica


def test_standby_of_both_servers_at_once_is_accepted_on_one(site: PatroniSite, writer: SqlWriter) -> None:
    def race() -> None:
        with ThreadPoolExecutor() as pool:
            results = list(pool.map(lambda node: node.execute("hbctl standby --yes"), site.servers))
        assert sorted(result.returncode for result in results) == [0, 1], results
        standby = site.servers[results[1].returncode == 0]
        writer.wait_for_writes(site.get_other(standby).name, WAIT_S, count=20)
        standby.run("hbctl online")

    site.check_fault(writer, "two standbys", race)


def test_new_leader_gets_the_address_without_its_password(site: PatroniSite, writer: SqlWriter) -> None:
    leader = site.wait_healthy()
    replica = site.get_other(leader)

    def switch_over() -> None:
        replica.run("mv /etc/patroni/api-password /root")
        until(lambda: "alarm-patroni-password" in list_problems(leader), WAIT_S, 0.5)
        leader.run("hbctl group move pg --yes")
        writer.wait_for_writes(replica.name, WAIT_S)
        replica.run("mv /root/api-password /etc/patroni")

    site.check_fault(writer, "no password", switch_over)
    assert f"for {format_message('downtime-unknown')}" in " ".join(leader.run("hbctl report").split())


def lose_power(site: PatroniSite, writer: SqlWriter, run: int) -> None:
    leader = site.cluster.find_owner(VIP)
    leader.power_off()
    writer.wait_for_writes(site.get_other(leader).name, WAIT_S, count=20)
    leader.boot()


def pause(site: PatroniSite, writer: SqlWriter, run: int) -> None:
    """In every other run, PostgreSQL stalls first, so that the pause begins in the middle of Patroni's cycle."""
    leader = site.cluster.find_owner(VIP)
    if run % 2 == 0:
        leader.run("pkill -STOP -x postgres; sleep 2.3")
    with leader.pause():
        time.sleep(PAUSE_S)
        writer.wait_for_writes(site.get_other(leader).name, WAIT_S)
    leader.run("pkill -CONT -x postgres", check=False)


def cut_link(site: PatroniSite, writer: SqlWriter, run: int) -> None:
    leader = site.cluster.find_owner(VIP)
    with leader.cut_link():
        writer.wait_for_writes(site.get_other(leader).name, WAIT_S, count=20)


def black_out(site: PatroniSite, writer: SqlWriter, run: int) -> None:
    """The nodes return in another order in each run."""
    nodes = list(site.cluster.nodes.values())
    for node in nodes:
        node.power_off()
    rotated = nodes[run % 3 :] + nodes[: run % 3]
    for node in rotated if run % 6 < 3 else reversed(rotated):
        node.power_on()  # its boot is complete only once etcd has a majority
        time.sleep(5)


def roll(site: PatroniSite, writer: SqlWriter, run: int) -> None:
    leader = site.cluster.find_owner(VIP)
    site.roll()
    assert site.wait_healthy() is not leader


@pytest.mark.parametrize("fault", [lose_power, pause, cut_link, black_out, roll])
@pytest.mark.parametrize("run", RUNS)
def test_no_commit_is_lost(
    site: PatroniSite, writer: SqlWriter, fault: Callable[[PatroniSite, SqlWriter, int], None], run: int
) -> None:
    site.check_fault(writer, fault.__name__, partial(fault, site, writer, run))


def test_stale_replica_is_neither_a_target_nor_promoted(site: PatroniSite, writer: SqlWriter) -> None:
    leader = site.wait_healthy()
    replica = site.get_other(leader)

    def lose_both() -> None:
        stopped_at = time.monotonic()
        replica.run("systemctl stop patroni")
        until(lambda: list_problems(leader), WAIT_S, 0.2)
        print(f"health changed after {time.monotonic() - stopped_at:.1f} s")
        writer.wait_for_writes(leader.name, WAIT_S, count=20)
        until(lambda: "alarm-patroni-no-replica" in list_problems(leader), WAIT_S, 0.2)
        for command in (f"group move pg {replica.name}", f"takeover {replica.name}", f"standby {leader.name}"):
            result = leader.execute(f"hbctl {command} --yes --json")
            assert (result.returncode, '"switchover-no' in result.stdout) == (1, True), result
        leader.power_off()
        lost_at = time.monotonic()
        replica.run("systemctl start patroni")
        time.sleep(2 * PAUSE_S)
        assert replica.run(f"{PSQL} 'SELECT pg_is_in_recovery()'") == "t\n"
        assert "alarm-no-leader" in list_problems(replica)
        assert not writer.list_writes(lost_at)
        leader.boot()

    site.check_fault(writer, "stale replica", lose_both)


def test_losing_the_witness_fails_no_commit(site: PatroniSite, writer: SqlWriter) -> None:
    leader = site.wait_healthy()
    writer.wait_for_writes(leader.name, WAIT_S)
    first = len(writer.acknowledged) - 1

    def lose_witness() -> None:
        site.witness.power_off()
        time.sleep(2 * PAUSE_S)
        site.witness.boot()

    site.check_fault(writer, "witness", lose_witness)
    writes = writer.acknowledged[first:]
    assert [write.number for write in writes] == list(range(writes[0].number, writes[0].number + len(writes)))
    assert {write.node for write in writes} == {leader.name}


def test_leader_in_standby_raises_an_alarm_whose_remedies_work(site: PatroniSite, writer: SqlWriter) -> None:
    leader = site.wait_healthy()
    replica = site.get_other(leader)

    def elect_standby(remedy: str) -> None:
        leader.run(f"hbctl standby {replica.name} --yes && {PATRONICTL} switchover --force")
        until(lambda: "alarm-standby-leader" in list_problems(leader), WAIT_S, 0.5)
        assert f"hbctl online {replica.name}" in leader.run("hbctl status", check=False)
        until(lambda: (view := read_view(leader)) and view.in_sync == [leader.name], WAIT_S, 0.5)
        leader.run(remedy)

    site.check_fault(
        writer, "move", partial(elect_standby, f"hbctl group move pg --yes && hbctl online {replica.name}")
    )
    assert site.wait_healthy() is leader
    site.check_fault(writer, "online", partial(elect_standby, f"hbctl online {replica.name}"))
    assert site.wait_healthy() is replica


@pytest.mark.parametrize("scope", ["", "--all"])
def test_stop_is_accepted_and_keeps_the_leader(site: PatroniSite, writer: SqlWriter, scope: str) -> None:
    leader: Container = site.wait_healthy()

    def stop_and_start() -> None:
        leader.run(f"hbctl cluster stop {scope} --yes")
        assert leader.run(f"{PSQL} 'SELECT pg_is_in_recovery()'") == "f\n"
        if not scope:
            replica = site.get_other(leader)
            until(lambda: "alarm-offline-leader" in list_problems(replica), WAIT_S, 0.5)
            print(replica.run("hbctl status", check=False))
        leader.run(f"hbctl cluster start {scope} --yes")

    site.check_fault(writer, f"cluster stop {scope}", stop_and_start)
    assert site.wait_healthy() is leader
