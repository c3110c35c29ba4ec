"""The cluster description that `hbctl simulate explain` works from, and the explanations that it produces."""

from __future__ import annotations

from pathlib import Path
from typing import TypeVar

from msgspec import Struct

from hbcore.admin.explain.monitoring import MessageSpec
from hbcore.admin.load_config import load_valid_config
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.config.syntax.values import format_time
from hbcore.config.timing import LEGACY_DEADTIME_NS, LEGACY_KEEPALIVE_NS
from hbcore.engine.groups.address_probe import ROUND_NS
from hbcore.model.config import ClusterConfig, GroupDef
from hbcore.model.timing import LeaseTiming, compute_lease_timing, unfenced_takeover_ns

VIP_KINDS = ("gated", "open")  # non-exclusive groups with addresses
T = TypeVar("T")
UNFENCED_KINDS = ("unfenced", "unfenced-bare")


class ClusterDescription(Struct, frozen=True):
    """A configuration with the derived values that explanations need. Timing properties of type str are formatted.

    Attributes:
        config: The configuration.
        lease: Its lease timing.
        key_bits: The strength of the weakest key in authkeys.
        uses_ipfail: Whether ha.cf starts ipfail.
        defaulted_options: The options that the configuration leaves at their defaults.
    """

    config: ClusterConfig
    lease: LeaseTiming
    key_bits: int
    uses_ipfail: bool
    defaulted_options: frozenset[str]

    def format_groups(self, *kinds: str) -> str:
        """Return the comma-separated names of the groups of the given kinds (see `classify_group`)."""
        return ", ".join(g.display_name for g in self.config.groups if self.classify_group(g) in kinds)

    def classify_group(self, group: GroupDef) -> str:
        """Return the kind of protection that a group has.

        - "gated": non-exclusive, with addresses that the nftables guard blocks when the owner's lease expires.
        - "open": non-exclusive, with addresses but no guard.
        - "bare": non-exclusive, without addresses.
        - "unfenced-drbd": has DRBD, and needs an operator after the loss of a node because it lacks power fencing.
        - "fenced": exclusive or in a pair with `arp_replies: untrusted`, and every node that can run it can be fenced.
        - "watched": exclusive, and protected by majority voting and a watchdog.
        - "unfenced": exclusive with neither protection, with addresses.
        - "unfenced-bare": the same without addresses.
        """
        if self.config.list_unfenced_replicas(group):
            return "unfenced-drbd"
        if group.exclusive or self.config.fences_all_groups:
            if set(self.config.resource_nodes) <= set(self.config.fenceable_nodes):
                return "fenced"
            if self.config.uses_majority and self.config.watchdog:
                return "watched"
            return "unfenced" if group.addresses else "unfenced-bare"
        if not group.addresses:
            return "bare"
        return "gated" if group.is_gated else "open"

    def describe_groups(self, code: str, *kinds: str, **args: object) -> list[MessageSpec]:
        """Return one message, as [(code, arguments)], about the groups whose `classify_group` result is in `kinds`.

        Their names are added to `args` as "groups". The list is empty if there are no such groups.
        """
        groups = self.format_groups(*kinds)
        return [(code, {"groups": groups, **args})] if groups else []

    @property
    def majority(self) -> int:
        """The number of votes needed for quorum."""
        return len(self.config.nodes) // 2 + 1

    @property
    def tolerated_failures(self) -> int:
        """The number of nodes that can fail at once without a loss of quorum."""
        return len(self.config.nodes) - self.majority

    @property
    def ping_nodes(self) -> str:
        return ", ".join(self.config.pings)

    @property
    def takeover_delay(self) -> str:
        """The formatted time from a node's failure until another node takes over its groups.

        It is the deadtime plus the claim period, in which the new owner announces the takeover and probes the addresses
        with at least one round of ARP requests.
        """
        return format_time(self.lease.deadtime_ns + max(self.lease.claim_ns, ROUND_NS))

    @property
    def unfenced_takeover_delay(self) -> str:
        """The takeover delay of an exclusive group on two nodes without fencing."""
        return format_time(unfenced_takeover_ns(self.lease, self.lease.grace_ns, self.config.timing.stop_allowance_ns))

    @property
    def grace(self) -> str:
        return format_time(self.lease.grace_ns)

    @property
    def deadtime(self) -> str:
        return format_time(self.lease.deadtime_ns)

    @property
    def hb_deadtime_ns(self) -> int:
        return LEGACY_DEADTIME_NS if "deadtime" in self.defaulted_options else self.lease.deadtime_ns

    @property
    def hb_keepalive_ns(self) -> int:
        return LEGACY_KEEPALIVE_NS if "keepalive" in self.defaulted_options else self.lease.keepalive_ns

    def format_hb_value(self, option: str, configured_ns: int) -> str:
        """Format the time that heartbeat 3 would use for an option: the configured value, or else its own default."""
        return next(
            (c.heartbeat_default for c in self.config.applied_defaults if c.option == option),
            format_time(configured_ns),
        )


class FaultExplanation(Struct, frozen=True):
    """What happens on one kind of fault.

    Attributes:
        code: The message code that names the fault.
        behavior: What this cluster does.
        hb_behavior: What heartbeat 3 would do with the same configuration.
        gaps: The protection gaps that the fault exposes.
    """

    code: str
    behavior: tuple[MessageSpec, ...]
    hb_behavior: tuple[MessageSpec, ...] = ()
    gaps: tuple[MessageSpec, ...] = ()


def describe_gap(code: str, groups: str = "", **args: object) -> MessageSpec:
    """Return the message, as (code, arguments), for a protection gap: a failure that can make a group run twice.

    `code` is the gap's ID in safety.md, such as "H1". `groups` names the affected groups; "" means all.
    """
    return f"gap-{code}", {"groups": groups, **args}


def load_description(path: Path) -> ClusterDescription:
    """Describe the configuration directory at `path`. Raises ControlError if it is invalid."""
    config, keys, problems = load_valid_config(path, "explain")
    return ClusterDescription(
        config,
        compute_lease_timing(config.timing),
        keys.weakest_bits,
        any(problem.code == "respawn-built-in" and ("program", "ipfail") in problem.args for problem in problems),
        frozenset(default.option for default in config.applied_defaults),
    )


def decode_model(data: bytes, model_type: type[T]) -> T:
    """Decode a parsed configuration that a node has sent. Raises ControlError if its release has another format."""
    try:
        return decode(data, model_type)
    except MalformedMessageError as error:
        raise ControlError("explain-other-release", error=error) from None
