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
from hbcore.model.config import MANUAL_TAKEOVER, SECOND, StaleData
from hbcore.model.timing import DAEMON_GRACE_NS, address_lifetime_s


def _describe_split_brain_gap(cluster: ClusterDescription) -> list[MessageSpec]:
    """Return a warning about the groups that can run twice if their owner hangs or is isolated, or [] if none can.

    This is protection gap H1 in safety.md. It affects exclusive groups without fencing, and groups that have no address
    to probe.
    """
    groups = cluster.format_groups(*UNFENCED_KINDS, "bare")
    return [describe_gap("H1", groups)] if groups else []


def _describe_unfenced_gap(cluster: ClusterDescription, code: str, ping_nodes: str = "") -> list[MessageSpec]:
    """Return a warning that groups without fencing can run twice, or [] if fencing protects every group.

    `code` is the ID of the protection gap in safety.md, such as "H2".
    """
    groups = cluster.format_groups(*VIP_KINDS, *UNFENCED_KINDS, "bare")
    if groups and cluster.format_groups("fenced"):
        return [describe_gap(code, groups, ping_target=ping_nodes)]
    return [] if cluster.format_groups("fenced") else [describe_gap(code, ping_target=ping_nodes)]


def _describe_fencing(cluster: ClusterDescription) -> list[MessageSpec]:
    """Describe when a silent node is fenced. Its peer cannot tell the cause, so any fault can incur the delay."""
    fence_delay = format_time(cluster.config.timing.fence_delay_ns)
    return [
        *cluster.describe_groups("behavior-fenced", "fenced", grace=cluster.grace),
        *cluster.describe_groups("behavior-fence-delay", "fenced", extra_delay=fence_delay),
    ]


def _explain_power_loss(cluster: ClusterDescription) -> FaultExplanation:
    times = {"takeover": cluster.takeover_delay, "deadtime": cluster.deadtime}
    behavior = cluster.describe_groups("behavior-power-non-exclusive", *VIP_KINDS, **times) + cluster.describe_groups(
        "behavior-power-exclusive", "unfenced", takeover=cluster.unfenced_takeover_delay
    )
    behavior += cluster.describe_groups("behavior-power-no-vip", "bare", **times)
    behavior += cluster.describe_groups(
        "behavior-power-no-vip", "unfenced-bare", takeover=cluster.unfenced_takeover_delay
    )
    behavior += _describe_fencing(cluster)
    behavior += cluster.describe_groups("behavior-drbd-unfenced", "unfenced-drbd")
    behavior += describe_delayed_takeovers(cluster)
    if cluster.config.pings:
        behavior.append(("behavior-power-ping", {**times, "ping": cluster.ping_nodes}))
    behavior += describe_failback(cluster)
    hb_behavior: list[MessageSpec] = [("heartbeat3-power", {"deadtime": format_time(cluster.hb_deadtime_ns)})]
    if "auto_failback" in cluster.defaulted_options:
        hb_behavior.append(("heartbeat3-power-legacy", {}))
    return FaultExplanation("when-power", tuple(behavior), tuple(hb_behavior))


def describe_delayed_takeovers(cluster: ClusterDescription) -> list[MessageSpec]:
    """Return a message for each group whose takeover is delayed or manual."""
    return [
        (
            "behavior-power-manual" if group.takeover_delay_ns == MANUAL_TAKEOVER else "behavior-power-delayed",
            {"group": group.display_name, "after": format_time(group.takeover_delay_ns)},
        )
        for group in cluster.config.groups
        if group.takeover_delay_ns
    ]


def describe_failback(cluster: ClusterDescription) -> list[MessageSpec]:
    """Return the messages that describe what happens when a failed node returns."""
    config = cluster.config
    messages: list[MessageSpec] = [
        (
            "behavior-failback-on" if config.auto_failback else "behavior-failback-off",
            {"stable_time": format_time(cluster.lease.failback_delay_ns)},
        )
    ]
    if exceptions := [
        group.display_name for group in config.groups if config.has_auto_failback(group) != config.auto_failback
    ]:
        messages.append(
            (
                "behavior-failback-manual" if config.auto_failback else "behavior-failback-auto",
                {"groups": ", ".join(exceptions)},
            )
        )
    messages += [
        ("behavior-failback-delayed", {"group": group.display_name, "delay": format_time(group.failback_delay_ns)})
        for group in config.groups
        if group.failback_delay_ns
    ]
    return messages


def _explain_freeze(cluster: ClusterDescription) -> FaultExplanation:
    silenced_after = format_time(cluster.lease.lease_ns + cluster.lease.token_ns)
    behavior = cluster.describe_groups(
        "behavior-frozen-guarded", "gated", delay=silenced_after, takeover=cluster.takeover_delay
    )
    behavior += cluster.describe_groups(
        "behavior-frozen-unguarded", "open", valid=f"{address_lifetime_s(cluster.lease)} s"
    )
    behavior += cluster.describe_groups("behavior-frozen-no-vip", "bare") + cluster.describe_groups(
        "behavior-frozen-exclusive", *UNFENCED_KINDS
    )
    behavior += _describe_fencing(cluster)
    behavior += cluster.describe_groups("behavior-drbd-unfenced", "unfenced-drbd")
    unfenced, unguarded = cluster.format_groups(*UNFENCED_KINDS), cluster.format_groups("open")
    gaps = [describe_gap("H4", unfenced)] if unfenced else []
    if unguarded:
        gaps.append(describe_gap("H6", unguarded, error="guard: off", seconds=address_lifetime_s(cluster.lease)))
    return FaultExplanation(
        "when-frozen",
        tuple(behavior),
        (("heartbeat3-frozen", {"deadtime": format_time(cluster.hb_deadtime_ns)}),),
        tuple(gaps),
    )


def explain_process_failure(cluster: ClusterDescription) -> FaultExplanation:
    return FaultExplanation(
        "when-process",
        (("behavior-process", {"timeout": format_time(DAEMON_GRACE_NS)}),),
        (("heartbeat3-process", {}),),
    )


def _explain_pause(cluster: ClusterDescription) -> FaultExplanation:
    hb_behavior = (("heartbeat3-frozen", {"deadtime": format_time(cluster.hb_deadtime_ns)}),)
    return FaultExplanation(
        "when-paused",
        (("behavior-paused", {}),),
        hb_behavior,
        (*_describe_unfenced_gap(cluster, "H5"), *_describe_split_brain_gap(cluster)),
    )


def explain_one_link_down(cluster: ClusterDescription) -> FaultExplanation:
    links = cluster.config.links
    if len({(link.device, link.media) for link in links}) == 1:
        return FaultExplanation(
            "when-one-link", (("behavior-only-link", {"link": links[0].name}),), (("heartbeat3-same", {}),)
        )
    return FaultExplanation(
        "when-one-link", (("behavior-one-link", {"deadtime": cluster.deadtime}),), (("heartbeat3-same", {}),)
    )


def _explain_all_links_down(cluster: ClusterDescription) -> FaultExplanation:
    behavior = cluster.describe_groups("behavior-partition-non-exclusive", *VIP_KINDS) + cluster.describe_groups(
        "behavior-partition-exclusive", "unfenced"
    )
    behavior += cluster.describe_groups("behavior-partition-no-vip", "bare", "unfenced-bare")
    behavior += _describe_fencing(cluster)
    behavior += cluster.describe_groups("behavior-drbd-unfenced", "unfenced-drbd")
    times = {
        "lease": format_time(cluster.lease.lease_ns),
        "deadtime": cluster.deadtime,
        "takeover": cluster.takeover_delay,
    }
    if not cluster.config.fences_all_groups:
        behavior.append(
            ("behavior-partition-ping", times | {"ping": cluster.ping_nodes, "grace": cluster.grace})
            if cluster.config.pings
            else ("behavior-partition-gateway", {})
        )
    partition_gaps = (
        _describe_unfenced_gap(cluster, "H2", ping_nodes=cluster.ping_nodes)
        if cluster.config.pings
        else _describe_unfenced_gap(cluster, "H3")
    )
    gaps = [*partition_gaps, *_describe_split_brain_gap(cluster)]
    restart = format_time(cluster.hb_deadtime_ns + SECOND)  # heartbeat sleeps this long so that the peer notices
    hb_behavior = ("heartbeat3-partition", {"deadtime": format_time(cluster.hb_deadtime_ns), "restart": restart})
    return FaultExplanation("when-all-links", tuple(behavior), (hb_behavior,), tuple(gaps))


def _explain_interface_failure(cluster: ClusterDescription) -> FaultExplanation | None:
    """Explain what happens when an interface that carries virtual IP addresses fails.

    Return None if there are no such addresses, or if they use exactly the interfaces of the heartbeat links.
    """
    devices = {a.device for g in cluster.config.groups for a in g.addresses}
    if not devices or {link.device for link in cluster.config.links} == devices:
        return None
    args = {"ping": cluster.ping_nodes, "deadtime": cluster.deadtime, "grace": cluster.grace}
    behavior: MessageSpec = (
        ("behavior-interface-ping", args) if cluster.config.pings else ("behavior-interface-gateway", args)
    )
    if not (cluster.uses_ipfail and cluster.config.pings):
        return FaultExplanation("when-interface", (behavior,), (("heartbeat3-interface", {}),))
    deadping = format_time(
        cluster.hb_deadtime_ns if "deadping" in cluster.defaulted_options else cluster.config.timing.deadping_ns
    )
    damping = format_time(2 * cluster.hb_keepalive_ns)
    return FaultExplanation(
        "when-interface", (behavior,), (("heartbeat3-interface-ipfail", {"deadping": deadping, "damping": damping}),)
    )


def _explain_ping_node_loss(cluster: ClusterDescription) -> FaultExplanation | None:
    if not cluster.config.pings:
        return None
    return FaultExplanation(
        "when-ping", (("behavior-ping", {"deadtime": cluster.deadtime}),), (("heartbeat3-ping", {}),)
    )


def explain_idle_node_failure(cluster: ClusterDescription) -> FaultExplanation:
    groups = ", ".join(group.display_name for group in cluster.config.groups if group.drbd_resources)
    replicated: list[MessageSpec] = [("behavior-drbd-idle", {"groups": groups})] if groups else []
    return FaultExplanation("when-idle", (("behavior-idle", {}), *replicated), (("heartbeat3-same", {}),))


def explain_replication_failure(cluster: ClusterDescription) -> FaultExplanation | None:
    """Explain the loss of DRBD's connection. DRBD's own configuration is not known here, so H8 is a condition."""
    groups = [group for group in cluster.config.groups if group.drbd_resources]
    if not groups:
        return None
    names = {"groups": ", ".join(group.display_name for group in groups)}
    allowed = ", ".join(group.display_name for group in groups if group.stale_data is StaleData.ALLOW)
    return FaultExplanation(
        "when-replication",
        (("behavior-drbd-disconnected", names), ("behavior-drbd-requires", {})),
        gaps=(describe_gap("H8-allowed", allowed),) if allowed else (),
    )


def _explain_boot(cluster: ClusterDescription) -> FaultExplanation:
    initdead = cluster.config.timing.initdead_ns
    alone_args = {"initdead": format_time(initdead), "deadtime": cluster.deadtime}
    hb_args = {"initdead": cluster.format_hb_value("initdead", initdead)}
    behavior: list[MessageSpec] = [("behavior-boot-both", {})]
    if any(cluster.classify_group(group) != "fenced" for group in cluster.config.groups):
        behavior.append(("behavior-boot-alone", alone_args))
    behavior += cluster.describe_groups("behavior-boot-fenced", "fenced", initdead=format_time(initdead))
    return FaultExplanation("when-boot", tuple(behavior), (("heartbeat3-boot", hb_args),))


def explain_shutdown(cluster: ClusterDescription) -> FaultExplanation:
    return FaultExplanation("when-shutdown", (("behavior-shutdown", {}),), (("heartbeat3-shutdown", {}),))


def explain_service_failure(cluster: ClusterDescription) -> FaultExplanation | None:
    """Explain the failure of a service and, if any group has addresses, the removal of an address."""
    behavior = monitoring.describe_failure_handling(cluster.config.groups)
    if any(group.addresses for group in cluster.config.groups):
        behavior.append(("behavior-address", {}))
    return FaultExplanation("when-service", tuple(behavior), (("heartbeat3-service", {}),)) if behavior else None


def explain_start_failure(cluster: ClusterDescription) -> FaultExplanation:
    timeouts = monitoring.describe_timeouts(
        "behavior-start-hangs", cluster.config.groups, lambda policy: policy.start_ns
    )
    return FaultExplanation("when-start", (("behavior-start", {}), *timeouts), (("heartbeat3-start", {}),))


def explain_stop_failure(cluster: ClusterDescription) -> FaultExplanation:
    timeouts = monitoring.describe_timeouts("behavior-stop-hangs", cluster.config.groups, lambda policy: policy.stop_ns)
    exclusive = [group for group in cluster.config.groups if group.exclusive]
    names = ", ".join(group.display_name for group in exclusive if cluster.classify_group(group) == "fenced")
    fenced: list[MessageSpec] = [("behavior-stop-fenced", {"groups": names, "grace": cluster.grace})] if names else []
    return FaultExplanation(
        "when-stop", (("behavior-stop", {"tries": 1 + STOP_RETRIES}), *fenced, *timeouts), (("heartbeat3-stop", {}),)
    )


EXPLAINERS: tuple[Callable[[ClusterDescription], FaultExplanation | None], ...] = (
    _explain_power_loss,
    _explain_freeze,
    explain_process_failure,
    _explain_pause,
    explain_one_link_down,
    _explain_all_links_down,
    explain_replication_failure,
    _explain_interface_failure,
    _explain_ping_node_loss,
    explain_idle_node_failure,
    _explain_boot,
    explain_shutdown,
    explain_service_failure,
    explain_start_failure,
    explain_stop_failure,
)
