"""Migrate a running cluster to Pacemaker while a client writes, and migrate a cluster that has a witness."""

from __future__ import annotations

import time
from itertools import pairwise
from pathlib import Path

from tests.support.cluster.containers import VIP
from tests.support.cluster.database import MANUAL_FAILBACK
from tests.support.cluster.migration import (
    LEDGER_GROUP,
    LEDGER_VIP,
    REQUIREMENTS,
    TIMEOUT_S,
    TUTORIAL_GROUP,
    run_cluster,
)
from tests.support.cluster.migration_checks import MIGRATE, assert_migrated, measure_outage_s, ping
from tests.support.cluster.sql_writer import SqlWriter
from tests.support.cluster.stall_monitor import StallMonitor
from tests.support.wait import until

pytestmark = REQUIREMENTS
MAX_OUTAGE_S = 1.0
SERVICE_PIDS = f"cat /run/mysqld/mysqld.pid /run/apache2-{VIP}.pid"
DUPLICATE_ALERT_S = 30  # a second node sends an alert 20 s after the first should have


def test_database_moves_to_pacemaker_without_a_restart_and_then_survives_a_power_loss(tmp_path: Path) -> None:
    # Without a failback, the returning node causes no second move.
    with run_cluster(tmp_path, TUTORIAL_GROUP, MANUAL_FAILBACK) as c, SqlWriter(c.connect) as writer:
        c.start_default_pacemaker()
        pids = c.node1.run(SERVICE_PIDS)
        with ping(c, VIP) as pings, StallMonitor() as stalls:
            writer.wait_for_writes("node1", TIMEOUT_S)
            started_at = time.monotonic()
            assert c.admin.run(*MIGRATE)
            duration_s = time.monotonic() - started_at
            assert_migrated(c)
            writer.wait_for_writes("node1", TIMEOUT_S)
        writes = writer.list_writes(started_at - MAX_OUTAGE_S)
        gaps = [(a.sent_at, b.sent_at) for a, b in pairwise(writes)]
        gap_s = max(end - start - stalls.longest_ms(start, end) / 1000 for start, end in gaps)
        print(f"migration: {duration_s:.0f} s; address unreachable for {measure_outage_s(pings):.2f} s")
        print(f"{len(writes)} rows, at most {gap_s:.2f} s apart (0.1 s is the client's own pause)")
        assert max(gap_s, measure_outage_s(pings)) < MAX_OUTAGE_S
        assert writes[-1].number - writes[0].number == len(writes) - 1, "a write has failed"
        assert c.node1.run(SERVICE_PIDS) == pids
        assert writer.find_lost() == [] and c.rack.resets == [] and c.rack.alerts == []

        for node in c.nodes:  # this mistake must not end the alerts either
            node.execute("systemctl start hbcored")
        assert_migrated(c)

        lost_at = time.monotonic()
        with c.rack.power_loss(c.node1):
            writer.wait_for_writes("node2", TIMEOUT_S)
            resumed_at = next(write.sent_at for write in writer.list_writes(lost_at) if write.node == "node2")
            print(f"power loss: writes resumed after {resumed_at - lost_at:.0f} s")
            c.wait_page(c.node2)
            assert writer.find_lost() == [] and c.rack.resets[-1:] == [("node1", "On")]
            until(lambda: c.rack.alerts, TIMEOUT_S, 0.5)
        assert_migrated(c)
        time.sleep(DUPLICATE_ALERT_S)
        print(*c.rack.alerts, sep="\n")
        (alert,) = (alert for alert in c.rack.alerts if alert["type"] != "success")
        assert "node1" in alert["title"] and len(c.rack.alerts) <= 2, "one alert, and its resolution"


def test_owner_is_fenced_after_a_migration_with_a_witness(tmp_path: Path) -> None:
    with run_cluster(tmp_path, LEDGER_GROUP, "witness: [node3]\n", size=3) as c:
        c.wait_writing(c.node1)
        assert c.admin.run(*MIGRATE, "--trust-witness")
        assert c.list_writers() == ["node1"] and c.rack.resets == []
        with c.rack.power_loss(c.node1):
            until(lambda: len(c.list_writers()) > 1, TIMEOUT_S, 0.5)
            _, survivor = c.list_writers()
            assert survivor == "node2"
            assert c.list_holders(LEDGER_VIP) == [survivor] and c.rack.resets == [("node1", "On")]
