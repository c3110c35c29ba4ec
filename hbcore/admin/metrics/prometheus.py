"""Convert a cluster status to metrics, and format them in the Prometheus text format (version 0.0.4).

This module defines all metric names and labels; the help text of each is the message `metric-NAME`. Users write
alerting rules against these names, so they must not change. Label values are escaped and duplicate series are dropped,
because one invalid line would fail the whole scrape.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import SimpleNamespace
from typing import Literal, get_args

from msgspec import Struct

from hbcore.api.analysis.health import HealthState, evaluate_health
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.status import (
    CheckState,
    ClusterStatus,
    GroupState,
    GroupStatus,
    LinkState,
    NodeState,
    ProtectionLevel,
    ReplicationState,
)
from hbcore.messages import format_message
from hbcore.model.config import DEFAULT_CLUSTER
from hbcore.model.replication import DiskState

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
DEFAULT_CLUSTER_NAMES = (DEFAULT_CLUSTER, "debian", "hacluster", "")  # defaults, which do not identify a cluster
MAX_LABEL_CHARS = 250  # an alarm's text may contain a program's entire error output

Labels = Mapping[str, str]


class Sample(Struct, frozen=True):
    labels: Labels
    value: float


class Metric(Struct, frozen=True):
    name: str
    samples: Sequence[Sample]
    kind: Literal["gauge", "counter"] = "gauge"


def build_down_metrics(timestamp: float) -> list[Metric]:
    """Return the metrics for a daemon that did not answer at `timestamp`, in Unix seconds."""
    return [_make_gauge("hbcore_up", 0), _make_gauge("hbcore_data_timestamp_seconds", timestamp)]


def build_metrics(
    status: ClusterStatus, directors: Sequence[LvsDirector] = (), view: ClusterStatus | None = None
) -> list[Metric]:
    """Return the metrics of one node.

    Args:
        status: The node's own status.
        directors: Its load balancers.
        view: The merged view of the cluster, which has the health and what the peers have served.
            The default is `status`.
    """
    health = evaluate_health(view or status)
    cluster_label = {"cluster": get_cluster_label(status)}
    metrics = [
        _make_gauge("hbcore_up", 1),
        _make_gauge("hbcore_data_timestamp_seconds", status.at),
        _make_gauge("hbcore_info", 1, node=status.node, software=status.software),
        Metric("hbcore_health", _make_state_samples(health.state, get_args(HealthState))),
        *_build_cluster_metrics(status),
        *_build_node_metrics(status),
        *_build_link_metrics(status),
        *_build_group_metrics(status),
        _build_last_served_metric(view or status),
        *_build_check_metrics(status),
        *_build_replica_metrics(status),
        *_build_director_metrics(directors),
    ]
    unlabeled = ("hbcore_up", "hbcore_data_timestamp_seconds")  # same series as in build_down_metrics
    return [
        metric if metric.name in unlabeled else _add_labels(cluster_label, metric)
        for metric in metrics
        if metric.samples
    ]


def get_cluster_label(status: ClusterStatus) -> str:
    """Return the `cluster` label: the cluster's name or, if that is a default, the alphabetically first node name."""
    nodes = [node.name for node in status.nodes] if status.cluster in DEFAULT_CLUSTER_NAMES else []
    return min(nodes, default=status.cluster)


def format_metrics(metrics: Iterable[Metric]) -> str:
    """Format metrics with prometheus_client. Of samples whose truncated labels are equal, only the first is kept."""
    import prometheus_client

    families = []
    for metric in metrics:
        # The library appends the suffix to a counter's family name.
        name = metric.name.removesuffix("_total") if metric.kind == "counter" else metric.name
        family = prometheus_client.Metric(name, format_message(f"metric-{metric.name}"), metric.kind)
        series: dict[tuple[tuple[str, str], ...], float] = {}
        for sample in metric.samples:
            series.setdefault(
                tuple((key, value[:MAX_LABEL_CHARS]) for key, value in sample.labels.items()), sample.value
            )
        for labels, value in series.items():
            family.add_sample(metric.name, dict(labels), value)
        families.append(family)
    return prometheus_client.generate_latest(SimpleNamespace(collect=lambda: families)).decode()


# -- Metrics by subject ------------------------------------------------------------------------------------------------


def _build_cluster_metrics(status: ClusterStatus) -> Iterator[Metric]:
    yield _make_gauge("hbcore_quorum", status.quorum.quorate)
    yield _make_gauge("hbcore_quorum_votes", status.quorum.votes)
    yield _make_gauge("hbcore_quorum_votes_expected", status.quorum.expected)
    yield Metric("hbcore_protection", _make_state_samples(status.protection.level, get_args(ProtectionLevel), "level"))
    yield _make_gauge("hbcore_commands_pending", status.pending)
    yield Metric(
        "hbcore_alarms",
        [
            Sample({"severity": severity}, sum(1 for alarm in status.alarms if alarm.severity == severity))
            for severity in ("warning", "critical")
        ],
    )
    titles = {group.name: group.display_name for group in status.groups}
    yield Metric(
        "hbcore_alarm",
        [
            Sample(
                {"code": a.code, "subject": titles.get(a.subject, a.subject), "severity": a.severity, "text": a.text}, 1
            )
            for a in status.alarms
        ],
    )
    overrides = [
        {"group": titles.get(r.group, r.group), "node": r.node, "kind": r.kind} for r in status.location_overrides
    ]
    yield Metric("hbcore_location_override", [Sample(labels, 1) for labels in overrides])
    counter_samples = [Sample({"class": kind}, count) for kind, count in sorted(status.counters.items())]
    yield Metric("hbcore_datagrams_total", counter_samples, "counter")


def _build_node_metrics(status: ClusterStatus) -> Iterator[Metric]:
    nodes = [({"node": node.name}, node) for node in status.nodes]
    yield Metric(
        "hbcore_node_state",
        [s for labels, n in nodes for s in _make_state_samples(n.state, get_args(NodeState), **labels)],
    )
    connectivity_values = {"ok": 1, "failed": 0}
    network_samples = [
        Sample(labels, connectivity_values[node.connectivity])
        for labels, node in nodes
        if node.connectivity in connectivity_values
    ]
    yield Metric("hbcore_node_network_up", network_samples)
    # A node's devices with the same agent share a series, and only the first sample is kept, so failures come first.
    devices = [
        ({"node": device.node, "agent": device.agent}, device)
        for device in sorted(status.fence_devices, key=lambda device: not device.error)
        if device.checked_at is not None
    ]
    yield Metric("hbcore_fence_device_up", [Sample(labels, not device.error) for labels, device in devices])
    if status.is_pacemaker:  # it records a check only when the result changes
        return
    yield Metric(
        "hbcore_fence_device_last_check_timestamp_seconds",
        [Sample(labels, device.checked_at or 0) for labels, device in devices],
    )


def _build_link_metrics(status: ClusterStatus) -> Iterator[Metric]:
    links = [({"link": link.name, "peer": link.peer}, link) for link in status.links]
    yield Metric(
        "hbcore_link_state",
        [s for labels, link in links for s in _make_state_samples(link.state, get_args(LinkState), **labels)],
    )
    yield Metric(
        "hbcore_link_round_trip_seconds", _make_duration_samples((labels, link.rtt_ms) for labels, link in links)
    )
    yield Metric(
        "hbcore_link_heartbeat_age_seconds", _make_duration_samples((labels, link.age_ms) for labels, link in links)
    )
    yield Metric("hbcore_link_late_heartbeats", [Sample(labels, link.late) for labels, link in links])
    pings = [({"ping": ping.name}, ping) for ping in status.pings]
    yield Metric("hbcore_ping_up", [Sample(labels, ping.state == "up") for labels, ping in pings])
    yield Metric(
        "hbcore_ping_round_trip_seconds", _make_duration_samples((labels, ping.rtt_ms) for labels, ping in pings)
    )


def _build_group_metrics(status: ClusterStatus) -> Iterator[Metric]:
    groups = [({"group": group.display_name}, group) for group in status.groups]
    yield Metric(
        "hbcore_group_state",
        [s for labels, g in groups for s in _make_state_samples(g.state, get_args(GroupState), **labels)],
    )
    yield Metric("hbcore_group_enabled", [Sample(labels, group.target_state == "started") for labels, group in groups])
    yield Metric("hbcore_group_maintenance", [Sample(labels, group.maintenance != "off") for labels, group in groups])
    single_instance = [(labels, group) for labels, group in groups if not group.placements]
    yield Metric(
        "hbcore_group_active",
        [
            Sample({**labels, "node": status.node}, _is_running_locally(group, status))
            for labels, group in single_instance
        ],
    )
    placed = [(labels, group) for labels, group in single_instance if group.prefer and group.node]
    yield Metric(
        "hbcore_group_on_preferred_node", [Sample(labels, group.node == group.prefer[0]) for labels, group in placed]
    )
    resources = [
        ({**labels, "resource": resource.name}, resource) for labels, group in groups for resource in group.resources
    ]
    yield Metric(
        "hbcore_resource_started", [Sample(labels, resource.state == "started") for labels, resource in resources]
    )
    yield Metric("hbcore_resource_failures", [Sample(labels, resource.failcount) for labels, resource in resources])


def _build_last_served_metric(status: ClusterStatus) -> Metric:
    samples = [
        Sample({"group": group.display_name, "node": record.node}, record.at or 0)
        for group in status.groups
        for record in group.last_served
    ]
    return Metric("hbcore_group_last_served_timestamp_seconds", samples)


def _is_running_locally(group: GroupStatus, status: ClusterStatus) -> bool:
    return group.node == status.node and group.state != "stopped"


def _build_check_metrics(status: ClusterStatus) -> Iterator[Metric]:
    names = status.display_names
    checks = [
        ({"group": names.get(c.group, c.group), "resource": c.resource, "check": c.name, "node": c.node}, c)
        for c in status.checks
    ]
    yield Metric(
        "hbcore_check_state",
        [s for labels, c in checks for s in _make_state_samples(c.state, get_args(CheckState), **labels)],
    )
    yield Metric(
        "hbcore_check_last_run_timestamp_seconds",
        [Sample(labels, c.checked_at) for labels, c in checks if c.checked_at is not None],
    )
    # Only while it fails: a passing check's output may differ with every run, and each label value is a new series.
    yield Metric(
        "hbcore_check_failure",
        [Sample({**labels, "output": c.output}, 1) for labels, c in checks if c.state == "failing"],
    )


def _build_replica_metrics(status: ClusterStatus) -> Iterator[Metric]:
    """Yield the metrics of the reporting node's own DRBD replicas. Values that it could not read are omitted."""
    names = status.display_names
    disk_states = [disk.value for disk in DiskState]
    replicas = [
        ({"group": names.get(r.group, r.group), "resource": r.resource, "node": r.node}, r)
        for r in status.replicas
        if r.node == status.node
    ]
    yield Metric(
        "hbcore_drbd_state",
        [s for labels, r in replicas for s in _make_state_samples(r.state, get_args(ReplicationState), **labels)],
    )
    yield Metric(
        "hbcore_drbd_disk_state",
        [s for labels, r in replicas for s in _make_state_samples(r.disk, disk_states, **labels)],
    )
    known = [(labels, r) for labels, r in replicas if r.state != "unknown"]
    yield Metric("hbcore_drbd_primary", [Sample(labels, r.role == "Primary") for labels, r in known])
    yield Metric("hbcore_drbd_connection", [Sample({**labels, "state": r.connection}, 1) for labels, r in known])
    yield Metric("hbcore_drbd_protected", [Sample(labels, r.protected) for labels, r in known])
    yield Metric("hbcore_drbd_out_of_sync_bytes", [Sample(labels, r.out_of_sync_bytes) for labels, r in known])
    yield Metric(
        "hbcore_drbd_resync_ratio",
        [Sample(labels, r.resync_percent / 100) for labels, r in known if r.resync_percent is not None],
    )


def _build_director_metrics(directors: Sequence[LvsDirector]) -> Iterator[Metric]:
    yield Metric("hbcore_balancer_active", [Sample({"file": item.file}, item.serving) for item in directors])
    servers = [
        ({"service": service.endpoint, "server": server.endpoint}, server)
        for director in directors
        for service in director.services
        for server in service.servers
        if server.state != "unknown"
    ]
    yield Metric("hbcore_real_server_up", [Sample(labels, item.state != "down") for labels, item in servers])
    yield Metric("hbcore_real_server_weight", [Sample(labels, item.weight) for labels, item in servers])
    connection_samples = [Sample(labels, item.connections) for labels, item in servers if item.connections is not None]
    yield Metric("hbcore_real_server_connections", connection_samples)


# -- Samples -----------------------------------------------------------------------------------------------------------


def _make_gauge(name: str, value: float, **labels: str) -> Metric:
    return Metric(name, [Sample(labels, value)])


def _add_labels(labels: Labels, metric: Metric) -> Metric:
    return Metric(
        metric.name, [Sample({**labels, **sample.labels}, sample.value) for sample in metric.samples], metric.kind
    )


def _make_state_samples(current: str, states: Sequence[str], label: str = "state", /, **labels: str) -> list[Sample]:
    """Return a sample for each possible state, with the value 1 for `current` and 0 for the others.

    Exporting all states keeps time series from appearing and vanishing when the state changes.
    """
    return [Sample({**labels, label: state}, state == current) for state in states]


def _make_duration_samples(durations_ms: Iterable[tuple[Labels, float | None]]) -> list[Sample]:
    return [Sample(labels, milliseconds / 1000) for labels, milliseconds in durations_ms if milliseconds is not None]
