"""Explain how a two-node cluster handles each fault, and what heartbeat 3 would do with the same configuration.

`EXPLAINERS` has one function per fault, which selects the messages for the kinds of groups in the cluster, or returns
None if the fault does not apply. The explanations must match the engine's behavior, so times come from its own
formulas. Each protection gap is listed with the fault that exposes it.
"""

from __future__ import annotations

from collections.abc import Callable

from hbcore.admin.explain import monitoring
from hbcore.admin.explain.model import UNFENCED_KINDS, VIP_KINDS, ClusterDescription, FaultExplanation, describe_gap
from hbcore.admin.explain.monitoring import MessageSpec
from hbcore.config.syntax.values import format_time
from hbcore.engine.groups.lifecycle import STOP_RETRIES
from hbcore.engine.policy.fencing import FENCE_DELAY_NS
from hbcore.model.config import MANUAL_TAKEOVER, SECOND
from hbcore.model.timing import DAEMON_GRACE_NS, address_lifetime_s


def _describe_split_brain_gap(cluster: ClusterDescription) -> list[MessageSpec]:
    """Return gap H1 for unfenced exclusive groups and for groups that have no address to probe."""
    groups = cluster.format_groups(*UNFENCED_KINDS, "bare")
    return [describe_gap("H1", groups)] if groups else []


def _describe_unfenced_gap(cluster: ClusterDescription, code: str, ping_nodes: str = "") -> list[MessageSpec]:
    """Return the warning for the protection gap `code`, or [] if fencing protects every group."""
    groups = cluster.format_groups(*VIP_KINDS, *UNFENCED_KINDS, "bare")
    if groups and cluster.format_groups("fenced"):
        return [describe_gap(code, groups, control=ping_nodes)]
    return [] if cluster.format_groups("fenced") else [describe_gap(code, control=ping_nodes)]


def _explain_power_loss(cluster: ClusterDescription) -> FaultExplanation:
    times = {"takeover": cluster.takeover_delay, "deadtime": cluster.deadtime}
    behavior = cluster.describe_groups("x-power-light", *VIP_KINDS, **times) + cluster.describe_groups(
        "x-power-heavy", "unfenced", takeover=cluster.unfenced_takeover_delay
    )
    behavior += cluster.describe_groups("x-power-bare", "bare", **times)
    behavior += cluster.describe_groups("x-power-bare", "unfenced-bare", takeover=cluster.unfenced_takeover_delay)
    behavior += cluster.describe_groups("x-fenced", "fenced", grace=cluster.grace)
    behavior += describe_delayed_takeovers(cluster)
    if cluster.config.pings:
        behavior.append(("x-power-ping", {**times, "ping": cluster.ping_nodes}))
    behavior += describe_failback(cluster)
    hb_behavior: list[MessageSpec] = [("hb-power", {"deadtime": format_time(cluster.hb_deadtime_ns)})]
    if "auto_failback" in cluster.defaulted_options:
        hb_behavior.append(("hb-power-legacy", {}))
    return FaultExplanation("when-power", tuple(behavior), tuple(hb_behavior))


def describe_delayed_takeovers(cluster: ClusterDescription) -> list[MessageSpec]:
    """Return a message for each group whose takeover is delayed or manual."""
    return [
        (
            "x-power-by-order" if group.takeover_delay_ns == MANUAL_TAKEOVER else "x-power-later",
            {"group": group.name, "after": format_time(group.takeover_delay_ns)},
        )
        for group in cluster.config.groups
        if group.takeover_delay_ns
    ]


def describe_failback(cluster: ClusterDescription) -> list[MessageSpec]:
    """Return the messages that describe what happens when a failed node returns."""
    config = cluster.config
    messages: list[MessageSpec] = [
        ("x-back-on" if config.auto_failback else "x-back-off", {"well": format_time(2 * cluster.lease.deadtime_ns)})
    ]
    if exceptions := [group.name for group in config.groups if config.has_auto_failback(group) != config.auto_failback]:
        messages.append(("x-back-manual" if config.auto_failback else "x-back-auto", {"groups": ", ".join(exceptions)}))
    return messages


def _explain_freeze(cluster: ClusterDescription) -> FaultExplanation:
    silenced_after = format_time(cluster.lease.lease_ns + cluster.lease.token_ns)
    behavior = cluster.describe_groups(
        "x-frozen-gated", "gated", silent=silenced_after, takeover=cluster.takeover_delay
    )
    behavior += cluster.describe_groups("x-frozen-open", "open", valid=f"{address_lifetime_s(cluster.lease)} s")
    behavior += cluster.describe_groups("x-frozen-bare", "bare") + cluster.describe_groups(
        "x-frozen-heavy", *UNFENCED_KINDS
    )
    behavior += cluster.describe_groups("x-fenced", "fenced", grace=cluster.grace)
    unfenced, unguarded = cluster.format_groups(*UNFENCED_KINDS), cluster.format_groups("open")
    gaps = [describe_gap("H4", unfenced)] if unfenced else []
    if unguarded:
        gaps.append(describe_gap("H6", unguarded, error="guard: off", seconds=address_lifetime_s(cluster.lease)))
    return FaultExplanation(
        "when-frozen", tuple(behavior), (("hb-frozen", {"deadtime": format_time(cluster.hb_deadtime_ns)}),), tuple(gaps)
    )


def explain_process_failure(cluster: ClusterDescription) -> FaultExplanation:
    return FaultExplanation(
        "when-process", (("x-process", {"hung": format_time(DAEMON_GRACE_NS)}),), (("hb-process", {}),)
    )


def _explain_pause(cluster: ClusterDescription) -> FaultExplanation:
    hb_behavior = (("hb-frozen", {"deadtime": format_time(cluster.hb_deadtime_ns)}),)
    return FaultExplanation(
        "when-paused",
        (("x-paused", {}),),
        hb_behavior,
        (*_describe_unfenced_gap(cluster, "H5"), *_describe_split_brain_gap(cluster)),
    )


def explain_one_link_down(cluster: ClusterDescription) -> FaultExplanation:
    links = cluster.config.links
    if len({(link.device, link.media) for link in links}) == 1:
        return FaultExplanation("when-one-link", (("x-one-path", {"link": links[0].name}),), (("hb-same", {}),))
    return FaultExplanation("when-one-link", (("x-one-link", {"deadtime": cluster.deadtime}),), (("hb-same", {}),))


def _explain_all_links_down(cluster: ClusterDescription) -> FaultExplanation:
    behavior = cluster.describe_groups("x-cut-veto", *VIP_KINDS) + cluster.describe_groups("x-cut-heavy", "unfenced")
    behavior += cluster.describe_groups("x-cut-block", "bare", "unfenced-bare") + cluster.describe_groups(
        "x-fenced", "fenced", grace=cluster.grace
    )
    behavior += cluster.describe_groups("x-fenced-both", "fenced", behind=format_time(FENCE_DELAY_NS))
    times = {
        "lease": format_time(cluster.lease.lease_ns),
        "deadtime": cluster.deadtime,
        "takeover": cluster.takeover_delay,
    }
    behavior.append(
        ("x-cut-ping", times | {"ping": cluster.ping_nodes, "grace": cluster.grace})
        if cluster.config.pings
        else ("x-cut-gateway", {})
    )
    partition_gaps = (
        _describe_unfenced_gap(cluster, "H2", ping_nodes=cluster.ping_nodes)
        if cluster.config.pings
        else _describe_unfenced_gap(cluster, "H3")
    )
    gaps = [*partition_gaps, *_describe_split_brain_gap(cluster)]
    restart = format_time(cluster.hb_deadtime_ns + SECOND)  # heartbeat sleeps this long so that the peer notices
    hb_behavior = ("hb-cut", {"deadtime": format_time(cluster.hb_deadtime_ns), "restart": restart})
    return FaultExplanation("when-all-links", tuple(behavior), (hb_behavior,), tuple(gaps))


def _explain_interface_failure(cluster: ClusterDescription) -> FaultExplanation | None:
    """Explain the failure of a service interface. Return None unless it may differ from the heartbeat interfaces."""
    devices = {a.device for g in cluster.config.groups for a in g.addresses}
    if not devices or {link.device for link in cluster.config.links} == devices:
        return None
    args = {"ping": cluster.ping_nodes, "deadtime": cluster.deadtime, "grace": cluster.grace}
    behavior: MessageSpec = ("x-card-ping", args) if cluster.config.pings else ("x-card-gateway", args)
    if not (cluster.uses_ipfail and cluster.config.pings):
        return FaultExplanation("when-card", (behavior,), (("hb-card", {}),))
    deadping = format_time(
        cluster.hb_deadtime_ns if "deadping" in cluster.defaulted_options else cluster.config.timing.deadping_ns
    )
    damping = format_time(2 * cluster.hb_keepalive_ns)
    return FaultExplanation("when-card", (behavior,), (("hb-card-ipfail", {"deadping": deadping, "damping": damping}),))


def _explain_ping_node_loss(cluster: ClusterDescription) -> FaultExplanation | None:
    if not cluster.config.pings:
        return None
    return FaultExplanation("when-ping", (("x-ping", {"deadtime": cluster.deadtime}),), (("hb-ping", {}),))


def explain_idle_node_failure(cluster: ClusterDescription) -> FaultExplanation:
    return FaultExplanation("when-idle", (("x-idle", {}),), (("hb-same", {}),))


def _explain_boot(cluster: ClusterDescription) -> FaultExplanation:
    initdead = cluster.config.timing.initdead_ns
    alone_args = {"initdead": format_time(initdead), "deadtime": cluster.deadtime}
    hb_args = {"initdead": cluster.format_hb_value("initdead", initdead)}
    return FaultExplanation("when-boot", (("x-boot-both", {}), ("x-boot-alone", alone_args)), (("hb-boot", hb_args),))


def explain_shutdown(cluster: ClusterDescription) -> FaultExplanation:
    return FaultExplanation("when-leave", (("x-leave", {}),), (("hb-leave", {}),))


def explain_service_failure(cluster: ClusterDescription) -> FaultExplanation | None:
    """Explain the failure of a service and, if any group has addresses, the removal of an address."""
    behavior = monitoring.describe_failure_handling(cluster.config.groups)
    if any(group.addresses for group in cluster.config.groups):
        behavior.append(("x-address", {}))
    return FaultExplanation("when-service", tuple(behavior), (("hb-service", {}),)) if behavior else None


def explain_start_failure(cluster: ClusterDescription) -> FaultExplanation:
    timeouts = monitoring.describe_timeouts("x-start-hangs", cluster.config.groups, lambda policy: policy.start_ns)
    return FaultExplanation("when-start", (("x-start", {}), *timeouts), (("hb-start", {}),))


def explain_stop_failure(cluster: ClusterDescription) -> FaultExplanation:
    timeouts = monitoring.describe_timeouts("x-stop-hangs", cluster.config.groups, lambda policy: policy.stop_ns)
    fenced = cluster.describe_groups("x-stop-fenced", "fenced", grace=cluster.grace)
    return FaultExplanation(
        "when-stop", (("x-stop", {"tries": 1 + STOP_RETRIES}), *fenced, *timeouts), (("hb-stop", {}),)
    )


EXPLAINERS: tuple[Callable[[ClusterDescription], FaultExplanation | None], ...] = (
    _explain_power_loss,
    _explain_freeze,
    explain_process_failure,
    _explain_pause,
    explain_one_link_down,
    _explain_all_links_down,
    _explain_interface_failure,
    _explain_ping_node_loss,
    explain_idle_node_failure,
    _explain_boot,
    explain_shutdown,
    explain_service_failure,
    explain_start_failure,
    explain_stop_failure,
)
