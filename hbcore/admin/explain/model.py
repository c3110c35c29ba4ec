"""What hbctl explain knows of a cluster: its files, its times, and which kinds of groups there are.

Owns these kinds. Must not know which sentences apply.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.admin.explain.monitoring import MessageSpec
from hbcore.config.syntax.values import format_time
from hbcore.config.timing import LEGACY_DEADTIME_NS, LEGACY_KEEPALIVE_NS
from hbcore.engine.groups.address_probe import ROUND_NS
from hbcore.model.config import ClusterConfig, GroupDef, Weight
from hbcore.model.timing import LeaseTiming, unfenced_takeover_ns

LIGHT_KINDS = ("gated", "open")
HEAVY_KINDS = ("heavy", "heavy-bare")


class ClusterDescription(Struct, frozen=True):
    """The cluster as the sentences need it. `ipfail`: ha.cf starts it. `left_out`: options that no file says."""

    config: ClusterConfig
    lease: LeaseTiming
    key_bits: int
    uses_ipfail: bool
    defaulted_options: frozenset[str]

    def format_groups(self, *kinds: str) -> str:
        return ", ".join(g.name for g in self.config.groups if self.classify_group(g) in kinds)

    def classify_group(self, group: GroupDef) -> str:
        """gated | open (light, no guard) | bare (light, no address) | fenced (heavy, and its machine is switched off) |
        watched (heavy, and a watchdog is its proof) | heavy | heavy-bare.
        """
        if group.weight is Weight.HEAVY:
            if set(self.config.resource_nodes) <= set(self.config.fenceable_nodes):
                return "fenced"
            if self.config.uses_majority and self.config.watchdog:
                return "watched"
            return "heavy" if group.addresses else "heavy-bare"
        if not group.addresses:
            return "bare"
        return "gated" if group.is_gated else "open"

    def describe_groups(self, code: str, *kinds: str, **args: object) -> list[MessageSpec]:
        """The sentence about the groups of these kinds, where there are any."""
        groups = self.format_groups(*kinds)
        return [(code, {"groups": groups, **args})] if groups else []

    @property
    def majority(self) -> int:
        """So many votes decide."""
        return len(self.config.nodes) // 2 + 1

    @property
    def tolerated_failures(self) -> int:
        """So many nodes may fail at once."""
        return len(self.config.nodes) - self.majority

    @property
    def ping_nodes(self) -> str:
        return ", ".join(self.config.pings)

    @property
    def takeover_delay(self) -> str:
        """Say how long a takeover waits: until the silent node is LOST, and then for the claim.

        A claim lasts for a round of ARP questions at least.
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
        """What heartbeat would take for a time: its own where no file says it."""
        return next(
            (c.heartbeat_default for c in self.config.applied_defaults if c.option == option),
            format_time(configured_ns),
        )


class FaultExplanation(Struct, frozen=True):
    """`here`: what this cluster does, `heartbeat`: what heartbeat 3 did."""

    code: str
    behavior: tuple[MessageSpec, ...]
    hb_behavior: tuple[MessageSpec, ...] = ()
    gaps: tuple[MessageSpec, ...] = ()


def describe_gap(code: str, groups: str = "", **args: object) -> MessageSpec:
    """`groups`: whose it is, where not all's."""
    return f"hole-{code}", {"groups": groups, **args}
