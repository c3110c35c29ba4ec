"""Decide whether a running cluster can switch to new timers and links, and verify that it has.

Nodes reload one at a time, so the old and the new settings are in use together for a while, or for longer if hbctl is
interrupted. The rules here hold for any order of reloads (docs/design/configuration.md#timing).
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterable, Iterator, Mapping

from msgspec import Struct

from hbcore.api.errors import ControlError
from hbcore.api.schema.replication import ValidateConfigResult
from hbcore.api.schema.status import ClusterStatus, ConfiguredLink, LinkStatus, LocalSettings
from hbcore.config.parsers.ha_cf_directives import TIMERS
from hbcore.model.config import Timing
from hbcore.model.timing import can_coexist, lengthens_leases

WORKING_STATES = ("up", "late")


class NodeTransition(Struct, frozen=True):
    """One node's status before a change, and the result of validating the change there, which has no errors."""

    status: ClusterStatus
    validation: ValidateConfigResult

    @property
    def old(self) -> LocalSettings:
        return self.status.local_settings or LocalSettings()

    @property
    def new(self) -> LocalSettings:
        return self.validation.settings or LocalSettings()

    @property
    def needs_reload(self) -> bool:
        loaded = next(node.config_digest for node in self.status.nodes if node.name == self.status.node)
        return (loaded, self.old.digest) != (self.validation.config_digest, self.new.digest)

    @property
    def has_watchdog_failed(self) -> bool:
        """True if the node could not arm its watchdog, which a reload may then replace."""
        return any((alarm.code, alarm.subject) == ("alarm-watchdog", self.status.node) for alarm in self.status.alarms)

    @property
    def removed_links(self) -> list[ConfiguredLink]:
        return [link for link in self.old.links if _identify(link) not in map(_identify, self.new.links)]

    @property
    def added_links(self) -> list[ConfiguredLink]:
        return [link for link in self.new.links if _identify(link) not in map(_identify, self.old.links)]

    def list_changed_settings(self, removed_addresses: Collection[str] = ()) -> list[str]:
        """Return the directives whose change could interrupt the heartbeats, or make the reload fail.

        New links cannot, and neither can the removal of those to `removed_addresses`, which belong to a former node.
        """
        changed = [link.directive for link in self.removed_links if link.directive.split()[-1] not in removed_addresses]
        changed += [name for name in TIMERS if self.old.timers.get(f"{name}_ns") != self.new.timers.get(f"{name}_ns")]
        if self.old.pings != self.new.pings:
            changed.append("ping")
        if self.old.watchdog != self.new.watchdog:
            changed.append("watchdog")
        return changed

    def list_working_links(self, peer: str) -> list[ConfiguredLink]:
        """Return the links on which the peer's heartbeats arrive before the change."""
        names = {link.name for link in self.status.links if link.peer == peer and link.state in WORKING_STATES}
        return [link for link in self.old.links if link.name in names]

    def get_subnets(self, link: ConfiguredLink) -> set[str]:
        return set(self.validation.subnets.get(_get_device(link), ()))


class Transition(Struct, frozen=True):
    """The switch of all nodes that are up, by name, to a new configuration.

    `witnesses` come from the local configuration, because a witness's own status is not trusted.
    """

    nodes: Mapping[str, NodeTransition]
    witnesses: Collection[str] = ()

    @property
    def stale_nodes(self) -> list[str]:
        """The nodes that do not use the new configuration yet."""
        return [name for name, node in self.nodes.items() if node.needs_reload]

    @property
    def lengthens_leases(self) -> bool:
        """True if a node can load the change only once its peers have confirmed the new timing."""
        timings = ((Timing(**node.old.timers), Timing(**node.new.timers)) for node in self.nodes.values())
        return any(itertools.starmap(lengthens_leases, timings))

    def find_intermediate_timing(self) -> Timing | None:
        """Return the timing that all nodes must load first, or None if they can load the new one directly.

        It has the servers' shortest keepalive and longest deadtime, and can therefore coexist with all their timings.
        A witness does not contribute to it, because it is written into the configuration.
        """
        if all(itertools.starmap(can_coexist, itertools.combinations(_list_timings(self.nodes.values()), 2))):
            return None
        timings = _list_timings(node for name, node in self.nodes.items() if name not in self.witnesses)
        return Timing(
            keepalive_ns=min(timing.keepalive_ns for timing in timings),
            deadtime_ns=max(timing.deadtime_ns for timing in timings),
        )

    def require_safe(self, down_nodes: list[str]) -> None:
        """Raise ControlError if loading the change could interrupt the heartbeats or reset a node."""
        for name, node in self.nodes.items():
            if node.old.watchdog not in ("", node.new.watchdog) and not node.has_watchdog_failed:
                raise ControlError("change-watchdog-armed", node=name, device=node.old.watchdog)
        if any(node.old.timers != node.new.timers for node in self.nodes.values()):
            for (name, node), (other_name, other) in itertools.pairwise(self.nodes.items()):
                if node.new.timers != other.new.timers:
                    raise ControlError("change-timers-differ", node=name, other=other_name)
        if down_nodes and any(node.removed_links for node in self.nodes.values()):
            raise ControlError("change-link-node-down", nodes=", ".join(down_nodes))
        if down_nodes and self.find_intermediate_timing() is not None:
            raise ControlError("change-timing-node-down", nodes=", ".join(down_nodes))
        for (name, node), (other_name, other) in itertools.combinations(self.nodes.items(), 2):
            if (node.removed_links or other.removed_links) and not _keeps_link(node, other):
                raise ControlError("change-last-link", node=name, other=other_name)

    def find_silent_links(self, status: ClusterStatus) -> Iterator[tuple[ConfiguredLink, LinkStatus]]:
        """Yield the links of a reloaded node that should work but do not: new ones, and those that worked before."""
        node = self.nodes[status.node]
        configured = {link.name: link for link in node.new.links}
        for state in status.links:
            link = configured.get(state.name)
            if link is not None and state.peer in self.nodes and state.state != "up":
                expected = (*node.added_links, *node.list_working_links(state.peer))
                if _identify(link) in map(_identify, expected):
                    yield link, state


def _list_timings(nodes: Iterable[NodeTransition]) -> set[Timing]:
    return {Timing(**settings.timers) for node in nodes for settings in (node.old, node.new)}


def _identify(link: ConfiguredLink) -> tuple[str, int, int]:
    """Return what distinguishes a link. Its name does not, because that depends on the other links."""
    return link.directive, link.port, link.baud


def _get_device(link: ConfiguredLink) -> str:
    return link.directive.split()[1]


def _get_kind(link: ConfiguredLink) -> tuple[str, str, int]:
    """Return what is equal at both ends of a link: its medium, multicast group and port."""
    media, _, *rest = link.directive.split()
    return media, rest[0] if media.startswith("mcast") else "", link.port


def _keeps_link(first: NodeTransition, second: NodeTransition) -> bool:
    """True if both ends of some working link between the two nodes remain.

    It is not enough that each node keeps a working link, because each could remove the other end of the other's. Links
    of the same kind are matched by their subnets or, if they are routed or serial, by their device names.

    This judges a change on all nodes before it is written. `find_severed_peers` guards the reload of one node, which
    knows only its own end, and also applies to edits by hand.
    """
    ours, theirs = first.list_working_links(second.status.node), second.list_working_links(first.status.node)
    removed = [link for link in ours if link in first.removed_links]
    removed += [link for link in theirs if link in second.removed_links]
    their_subnets = {subnet for link in theirs for subnet in second.get_subnets(link)}
    for link, other in itertools.product(ours, theirs):
        if link in first.removed_links or other in second.removed_links or _get_kind(link) != _get_kind(other):
            continue
        subnets = first.get_subnets(link)
        if (
            _get_kind(link) not in map(_get_kind, removed)
            or subnets & second.get_subnets(other)
            or (not subnets & their_subnets and _get_device(link) == _get_device(other))
        ):
            return True
    return False
