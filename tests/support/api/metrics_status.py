"""A status and a load balancer that have data for every metric."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.api.schema.lvs import LvsDirector, LvsServer, LvsService
from hbcore.api.schema.status import (
    Alarm,
    CheckStatus,
    ClusterStatus,
    FenceDeviceStatus,
    LastServed,
    LinkStatus,
    LocationOverride,
    NodeStatus,
    PingNodeStatus,
    ReplicaStatus,
)
from tests.support.api.hbctl import NODE1, NODE2
from tests.support.api.memory_backend import sample_status


def full_status() -> ClusterStatus:
    """Return a status with data for every metric."""
    status = sample_status()
    return replace(
        status,
        at=1_700_000_000.25,
        cluster="linux-ha",
        counters={"accepted": 7},
        nodes=[
            NodeStatus(name=NODE1, state="online", connectivity="ok"),
            NodeStatus(name=NODE2, state="offline", connectivity="none"),
        ],
        links=[
            LinkStatus(name="eth0", peer=NODE2, state="down", rtt_ms=None, reason="cut", age_ms=4000.0, late=3),
            LinkStatus(name="eth1", peer=NODE2, state="up", rtt_ms=0.5, reason=None),
        ],
        pings=[PingNodeStatus(name="192.168.100.254", state="up", rtt_ms=0.25)],
        alarms=[
            Alarm(code="alarm-lost-node", text='"node2"\\ is | lost', since=1.0, subject="vip", severity="critical")
        ],
        location_overrides=[
            LocationOverride(group="vip", node=NODE2, kind="ban", by="", at="", expires=None, reason=None)
        ],
        fence_devices=[
            FenceDeviceStatus(node=NODE1, agent="fence_ipmilan"),
            FenceDeviceStatus(node=NODE2, agent="fence_ipmilan", checked_at=1_699_999_990.0, error="no answer"),
        ],
        groups=[replace(status.groups[0], title="shop", last_served=[LastServed(node=NODE2, at=None)])],
        checks=[CheckStatus(node=NODE1, group="vip", name="page", state="failing", checked_at=1.0, output="refused")],
        replicas=[
            ReplicaStatus(
                node=NODE1,
                group="vip",
                resource="r0",
                reported_by=NODE1,
                state="resyncing",
                role="Primary",
                disk="UpToDate",
                connection="SyncSource",
                resync_percent=50.0,
                out_of_sync_bytes=4096,
                protected=True,
            )
        ],
    )


def sample_director() -> LvsDirector:
    up = LvsServer(endpoint="192.168.100.3:80", state="up", connections=12)
    down = LvsServer(endpoint="192.168.100.4:80", state="down", weight=0)
    unknown = LvsServer(endpoint="192.168.100.5:80")
    service = LvsService(endpoint="192.168.100.100:80", servers=[up, down, unknown])
    return LvsDirector(node=NODE1, file="ldirectord.cf", serving=True, services=[service])
