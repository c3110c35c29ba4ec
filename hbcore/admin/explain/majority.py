"""Explain how a cluster that uses majority voting handles each fault (docs/decisions/0021).

The explanations must match the engine's behavior. There is no comparison with heartbeat 3, which had no such clusters.
"""

from __future__ import annotations

from collections.abc import Callable

from hbcore.admin.explain import two_node
from hbcore.admin.explain.model import UNFENCED_KINDS, VIP_KINDS, ClusterDescription, FaultExplanation, describe_gap
from hbcore.admin.explain.monitoring import MessageSpec
from hbcore.config.syntax.values import format_time
from hbcore.model.config import SECOND
from hbcore.model.timing import WATCHDOG_NS, WATCHDOG_RESET_NS, address_lifetime_s


def _explain_power_loss(cluster: ClusterDescription) -> FaultExplanation:
    deadtime_ns = cluster.lease.deadtime_ns
    behavior = cluster.describe_groups("quorum-power-non-exclusive", "gated", "bare", after=cluster.deadtime)
    behavior += cluster.describe_groups(
        "quorum-power-non-exclusive",
        "open",
        after=format_time(deadtime_ns + address_lifetime_s(cluster.lease) * SECOND),
    )
    behavior += cluster.describe_groups("behavior-fenced", "fenced", grace=cluster.grace)
    behavior += cluster.describe_groups(
        "quorum-power-watchdog", "watched", after=format_time(deadtime_ns + cluster.lease.grace_ns + WATCHDOG_RESET_NS)
    )
    behavior += cluster.describe_groups("quorum-power-unfenced", *UNFENCED_KINDS)
    behavior += cluster.describe_groups("behavior-drbd-unfenced", "unfenced-drbd")
    return FaultExplanation(
        "when-power", (*behavior, *two_node.describe_delayed_takeovers(cluster), *two_node.describe_failback(cluster))
    )


def _explain_freeze(cluster: ClusterDescription) -> FaultExplanation:
    silenced_after = format_time(cluster.lease.lease_ns + cluster.lease.token_ns)
    behavior = cluster.describe_groups("quorum-frozen-guarded", "gated", delay=silenced_after)
    behavior += cluster.describe_groups(
        "quorum-frozen-unguarded", "open", valid=f"{address_lifetime_s(cluster.lease)} s"
    )
    return FaultExplanation("when-frozen", (("quorum-same-as-power-loss", {}), *behavior))


def _explain_minority(cluster: ClusterDescription) -> FaultExplanation:
    behavior = cluster.describe_groups(
        "quorum-minority-non-exclusive",
        *VIP_KINDS,
        "bare",
        lease=format_time(cluster.lease.lease_ns),
        majority=cluster.majority,
    )
    behavior += cluster.describe_groups(
        "quorum-minority-watchdog",
        "watched",
        grace=cluster.grace,
        watchdog=format_time(WATCHDOG_NS),
        majority=cluster.majority,
    )
    behavior += cluster.describe_groups("quorum-minority-exclusive", *UNFENCED_KINDS, "unfenced-drbd", "fenced")
    return FaultExplanation("when-quorum-lost", tuple(behavior))


def _explain_partition(cluster: ClusterDescription) -> FaultExplanation:
    even_split: list[MessageSpec] = [("quorum-even-split", {})] if len(cluster.config.nodes) % 2 == 0 else []
    return FaultExplanation("when-partition", (("quorum-partition", {"majority": cluster.majority}), *even_split))


def _explain_witness_loss(cluster: ClusterDescription) -> FaultExplanation | None:
    if not cluster.config.witnesses:
        return None
    remaining = cluster.tolerated_failures - 1
    return FaultExplanation(
        "when-witness", (("quorum-witness" if remaining else "quorum-witness-no-margin", {"left": remaining}),)
    )


def _explain_interface_failure(cluster: ClusterDescription) -> FaultExplanation:
    behavior: MessageSpec = (
        ("quorum-interface-ping", {"ping": cluster.ping_nodes})
        if cluster.config.pings
        else ("quorum-interface-gateway", {})
    )
    return FaultExplanation("when-interface", (behavior,))


def _explain_pause(cluster: ClusterDescription) -> FaultExplanation:
    groups = cluster.format_groups(*VIP_KINDS, "bare", "watched")
    return FaultExplanation(
        "when-paused", (("quorum-same-as-power-loss", {}),), gaps=(describe_gap("H5", groups),) if groups else ()
    )


def _explain_boot(cluster: ClusterDescription) -> FaultExplanation:
    return FaultExplanation(
        "when-boot-quorum", (("quorum-boot", {"majority": cluster.majority, "deadtime": cluster.deadtime}),)
    )


EXPLAINERS: tuple[Callable[[ClusterDescription], FaultExplanation | None], ...] = (
    _explain_power_loss,
    _explain_freeze,
    two_node.explain_process_failure,
    _explain_pause,
    _explain_minority,
    _explain_partition,
    _explain_witness_loss,
    two_node.explain_one_link_down,
    two_node.explain_replication_failure,
    _explain_interface_failure,
    two_node.explain_idle_node_failure,
    _explain_boot,
    two_node.explain_shutdown,
    two_node.explain_service_failure,
    two_node.explain_start_failure,
    two_node.explain_stop_failure,
)
