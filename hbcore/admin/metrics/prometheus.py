"""A status as metrics, and metrics in the text format of Prometheus (version 0.0.4).

Owns the names, labels and meanings of all metrics; what each one says stands in `words` as `metric-NAME`.
Invariant: pure; names from outside are escaped, and no series is there twice, since one of either would cost the reader
all others. A name that people wrote rules for does not change. Must not know who reads it, nor how a status is got.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import SimpleNamespace
from typing import Literal, get_args

from msgspec import Struct

from hbcore.api.analysis.health import HealthState, evaluate_health
from hbcore.api.schema import ClusterStatus, GroupState, GroupStatus, LinkState, LvsDirector, NodeState, ProtectionLevel
from hbcore.config.parsers.ha_cf import DEFAULT_CLUSTER
from hbcore.messages import format_message

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
UNNAMED = (DEFAULT_CLUSTER, "debian", "hacluster", "")  # what many clusters are called: nobody chose it
LONGEST = 250  # characters of a label: the sentence of an alarm may have a program's whole complaint in it

Labels = Mapping[str, str]


class Sample(Struct, frozen=True):
    labels: Labels
    value: float


class Metric(Struct, frozen=True):
    name: str
    samples: Sequence[Sample]
    kind: Literal["gauge", "counter"] = "gauge"


def silence(at: float) -> list[Metric]:
    """No daemon answered at the moment `at` (unix seconds)."""
    return [_one("hbcore_up", 0), _one("hbcore_data_timestamp_seconds", at)]


def metrics(status: ClusterStatus, directors: Sequence[LvsDirector] = ()) -> list[Metric]:
    """`directors`: the load balancers of the answering node."""
    cluster = {"cluster": called(status)}
    found = [
        _one("hbcore_up", 1),
        _one("hbcore_data_timestamp_seconds", status.at),
        _one("hbcore_info", 1, node=status.node, software=status.software),
        *_whole(status),
        *_nodes(status),
        *_links(status),
        *_groups(status),
        *_balancers(directors),
    ]
    bare = ("hbcore_up", "hbcore_data_timestamp_seconds")  # as they are where nobody answers
    return [one if one.name in bare else _with(cluster, one) for one in found if one.samples]


def called(status: ClusterStatus) -> str:
    """Its name, or that of its first node: what no other cluster has."""
    nodes = [node.name for node in status.nodes] if status.cluster in UNNAMED else []
    return min(nodes, default=status.cluster)


def text(found: Iterable[Metric]) -> str:
    """Format metrics with prometheus_client. Of samples whose truncated labels are equal, only the first is kept."""
    import prometheus_client

    families = []
    for metric in found:
        # The library appends the suffix to a counter's family name.
        name = metric.name.removesuffix("_total") if metric.kind == "counter" else metric.name
        family = prometheus_client.Metric(name, format_message(f"metric-{metric.name}"), metric.kind)
        series: dict[tuple[tuple[str, str], ...], float] = {}
        for sample in metric.samples:
            series.setdefault(tuple((key, value[:LONGEST]) for key, value in sample.labels.items()), sample.value)
        for labels, value in series.items():
            family.add_sample(metric.name, dict(labels), value)
        families.append(family)
    return prometheus_client.generate_latest(SimpleNamespace(collect=lambda: families)).decode()


# -- the parts of a status ---------------------------------------------------------------------------------------------


def _whole(status: ClusterStatus) -> Iterator[Metric]:
    yield Metric("hbcore_health", _states(evaluate_health(status).state, get_args(HealthState)))
    yield _one("hbcore_quorum", status.quorum.quorate)
    yield _one("hbcore_quorum_votes", status.quorum.votes)
    yield _one("hbcore_quorum_votes_expected", status.quorum.expected)
    yield Metric("hbcore_protection", _states(status.protection.level, get_args(ProtectionLevel), "level"))
    yield _one("hbcore_orders_pending", status.pending)
    yield Metric(
        "hbcore_alarms",
        [
            Sample({"severity": severity}, sum(1 for alarm in status.alarms if alarm.severity == severity))
            for severity in ("warning", "critical")
        ],
    )
    titles = {group.name: group.called for group in status.groups}
    yield Metric(
        "hbcore_alarm",
        [
            Sample({"code": a.code, "about": titles.get(a.about, a.about), "severity": a.severity, "text": a.text}, 1)
            for a in status.alarms
        ],
    )
    rules = [{"group": titles.get(r.group, r.group), "node": r.node, "kind": r.kind} for r in status.rules]
    yield Metric("hbcore_rule", [Sample(of, 1) for of in rules])
    counted = [Sample({"class": kind}, count) for kind, count in sorted(status.counters.items())]
    yield Metric("hbcore_datagrams_total", counted, "counter")


def _nodes(status: ClusterStatus) -> Iterator[Metric]:
    nodes = [({"node": node.name}, node) for node in status.nodes]
    yield Metric("hbcore_node_state", [s for of, n in nodes for s in _states(n.state, get_args(NodeState), **of)])
    reached = {"ok": 1, "no": 0}
    found = [Sample(of, reached[node.control]) for of, node in nodes if node.control in reached]
    yield Metric("hbcore_node_network_up", found)
    devices = [({"node": one.node, "agent": one.agent}, one) for one in status.power if one.asked is not None]
    yield Metric("hbcore_fence_device_up", [Sample(of, not one.error) for of, one in devices])
    yield Metric("hbcore_fence_device_asked_timestamp_seconds", [Sample(of, one.asked or 0) for of, one in devices])


def _links(status: ClusterStatus) -> Iterator[Metric]:
    links = [({"link": link.name, "peer": link.peer}, link) for link in status.links]
    yield Metric("hbcore_link_state", [s for of, one in links for s in _states(one.state, get_args(LinkState), **of)])
    yield Metric("hbcore_link_round_trip_seconds", _seconds((of, link.rtt_ms) for of, link in links))
    yield Metric("hbcore_link_silence_seconds", _seconds((of, link.age_ms) for of, link in links))
    yield Metric("hbcore_link_late_beats", [Sample(of, link.late) for of, link in links])
    pings = [({"ping": ping.name}, ping) for ping in status.pings]
    yield Metric("hbcore_ping_up", [Sample(of, ping.state == "up") for of, ping in pings])
    yield Metric("hbcore_ping_round_trip_seconds", _seconds((of, ping.rtt_ms) for of, ping in pings))


def _groups(status: ClusterStatus) -> Iterator[Metric]:
    groups = [({"group": group.called}, group) for group in status.groups]
    yield Metric("hbcore_group_state", [s for of, g in groups for s in _states(g.state, get_args(GroupState), **of)])
    yield Metric("hbcore_group_wanted", [Sample(of, group.wanted == "started") for of, group in groups])
    single = [(of, group) for of, group in groups if not group.placements]
    yield Metric(
        "hbcore_group_here", [Sample({**of, "node": status.node}, _is_here(group, status)) for of, group in single]
    )
    placed = [(of, group) for of, group in single if group.prefer and group.node]
    yield Metric("hbcore_group_at_home", [Sample(of, group.node == group.prefer[0]) for of, group in placed])
    parts = [({**of, "resource": part.name}, part) for of, group in groups for part in group.resources]
    yield Metric("hbcore_resource_started", [Sample(of, part.state == "started") for of, part in parts])
    yield Metric("hbcore_resource_failures", [Sample(of, part.failcount) for of, part in parts])


def _is_here(group: GroupStatus, status: ClusterStatus) -> bool:
    return group.node == status.node and group.state != "stopped"


def _balancers(directors: Sequence[LvsDirector]) -> Iterator[Metric]:
    yield Metric("hbcore_balancer_active", [Sample({"file": one.file}, one.serving) for one in directors])
    servers = [
        ({"service": service.place, "server": server.place}, server)
        for director in directors
        for service in director.services
        for server in service.servers
        if server.state != "unknown"
    ]
    yield Metric("hbcore_real_server_up", [Sample(of, one.state != "down") for of, one in servers])
    yield Metric("hbcore_real_server_weight", [Sample(of, one.weight) for of, one in servers])
    opened = [Sample(of, one.connections) for of, one in servers if one.connections is not None]
    yield Metric("hbcore_real_server_connections", opened)


# -- samples -----------------------------------------------------------------------------------------------------------


def _one(name: str, value: float, **labels: str) -> Metric:
    return Metric(name, [Sample(labels, value)])


def _with(more: Labels, metric: Metric) -> Metric:
    return Metric(metric.name, [Sample({**more, **one.labels}, one.value) for one in metric.samples], metric.kind)


def _states(now: str, known: Sequence[str], label: str = "state", /, **of: str) -> list[Sample]:
    """A series for each state, 1 for the one that it is: so none begins or ends with a change."""
    return [Sample({**of, label: state}, state == now) for state in known]


def _seconds(found: Iterable[tuple[Labels, float | None]]) -> list[Sample]:
    return [Sample(of, milliseconds / 1000) for of, milliseconds in found if milliseconds is not None]
