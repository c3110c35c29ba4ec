"""List the faults that a group is not protected against, and derive its protection level.

The gaps H1 to H8 and the levels are described in docs/design/index.md#protection-gaps. Every gap that
applies is reported, even while the cluster is healthy. A group's level is determined by its worst gap, and the
cluster's level by its least protected group.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from hbcore.engine.groups.group import Group
from hbcore.engine.policy import replication
from hbcore.engine.state import EngineState
from hbcore.model.config import StaleData
from hbcore.model.heartbeat import Connectivity
from hbcore.model.keys import MIN_STRONG_KEY_BITS
from hbcore.model.timing import address_lifetime_s
from hbcore.model.watchdog import is_fenced_pair

ProtectionGap = tuple[str, tuple[tuple[str, str], ...]]  # message code and its (name, value) arguments


def find_protection_gaps(state: EngineState, group: Group, key_bits: int, now_ns: int) -> list[ProtectionGap]:
    """Return the gaps that currently apply to the group on this node.

    `key_bits` is the strength, in bits, of the weakest accepted authentication key.
    """
    gaps = _find_failover_gaps(state, group, key_bits, now_ns)
    unfenced = state.config.list_unfenced_nodes(group.definition) if group.exclusive and state.config.fencing else ()
    if unfenced and ("H1", ()) not in gaps:
        gaps.append(("unfenced", (("nodes", ", ".join(unfenced)),)))
    fenceable = (node for node in group.definition.prefer if node in state.config.fenceable_nodes)
    if group.exclusive and not all(state.can_fence(node, group) for node in fenceable):
        gaps.append(("lockout", ()))
    if group.replicas and group.definition.stale_data is StaleData.ALLOW:
        gaps.append(("H8-allowed", ()))
    elif replication.is_unprotected(state, group):
        gaps.append(("H8", ()))
    if not all(resource.policy.has_status for resource in group.definition.resources):
        gaps.append(("no-status", ()))
    if _lacks_watchdog(state, group):
        gaps.append(("no-watchdog", ()))
    return gaps


def _lacks_watchdog(state: EngineState, group: Group) -> bool:
    """True if only an operator could end a hang of the group's owner, although the pair has fence devices.

    This node judges by its own watchdog. A peer whose watchdog fails raises an alarm, which its heartbeats carry.
    """
    is_automatic = group.exclusive and not group.definition.has_manual_failover
    spares_hung_owner = is_fenced_pair(state.config) and state.config.trusts_arp
    return is_automatic and spares_hung_owner and not state.pulse.watchdog_usable


def _find_failover_gaps(state: EngineState, group: Group, key_bits: int, now_ns: int) -> list[ProtectionGap]:
    config = state.get_fencing_config(group)
    methods = {config.fence_method(node, group.definition) for node in group.definition.prefer}
    if state.needs_off_proof(group) and not config.list_unfenced_nodes(group.definition) and "timeout" not in methods:
        return list(_key_gaps(key_bits))
    if state.uses_majority:
        return list(_majority_gaps(state, group, key_bits))
    if group.exclusive and "timeout" not in methods:  # it waits for proof, which can cost only availability
        return list(_key_gaps(key_bits))
    gaps: list[ProtectionGap] = []
    exclusive = group.definition.exclusive
    has_ping_target = bool(group.environment.ping_target)
    has_address = bool(group.definition.addresses)
    if exclusive or not has_address:
        gaps.append(("H1", ()))
    gaps.append(("H2", (("ping_target", group.environment.ping_target),)) if has_ping_target else ("H3", ()))
    if exclusive:
        gaps.append(("H4", ()))
    gaps.append(("H5", ()))
    gaps += [*_guard_gaps(state, group), *_key_gaps(key_bits)]
    if is_probe_blind(group):
        gaps.append(("blind", (("peer", state.peer.name),)))
    if state.group_connectivity(group, now_ns) is Connectivity.SUSPENDED:
        gaps.append(("suspended", (("ping_target", group.environment.ping_target),)))
    return gaps


def _majority_gaps(state: EngineState, group: Group, key_bits: int) -> Iterator[ProtectionGap]:
    """Yield the gaps that remain in majority mode, where a network partition cannot produce two owners.

    An exclusive group waits for proof that its owner is off, so H5 affects it only if a watchdog provides that proof:
    the watchdog of a paused virtual machine is paused too.
    """
    if not group.exclusive or is_watchdog_proof(state, group):
        yield "H5", ()
    yield from _guard_gaps(state, group)
    yield from _key_gaps(key_bits)


def _guard_gaps(state: EngineState, group: Group) -> Iterator[ProtectionGap]:
    """Yield gap H6 (a hung owner keeps its addresses) if the nftables guard is needed but is disabled or broken."""
    if group.definition.can_be_gated and (error := state.pulse.guard_error if group.gated else "guard: off"):
        yield "H6", (("error", error), ("seconds", str(address_lifetime_s(state.lease))))


def _key_gaps(key_bits: int) -> Iterator[ProtectionGap]:
    """Yield H7 if the authentication key is weak enough for heartbeats to be forged."""
    if key_bits < MIN_STRONG_KEY_BITS:
        yield "H7", (("bits", str(key_bits)),)


def is_probe_blind(group: Group) -> bool:
    """True if address probes apparently cannot detect the peer (docs/design/two-nodes.md#probes).

    That is the case if the peer has never answered one, even while it was running the group and sending heartbeats.
    """
    probe = group.address_probe
    return bool(probe.ips) and not group.is_owner and probe.expected_rounds > 1 and not probe.peer_ever_answered


def protection_level(
    gaps: list[ProtectionGap], group: Group, *, uses_majority: bool = False
) -> Literal["full", "address", "two-node", "none"]:
    """Return the protection level of a group with these gaps.

    Returns:
        "full": A lost owner is known to be off before a takeover.
        "address": A majority decides, and the kernel guard silences a node that has lost it.
        "two-node": Two-node mode presumes that a lost peer is dead, unless a ping target or address probe vetoes it.
            That applies to non-exclusive groups, and to those with `unfenced_disk: accept`.
        "none": Two-node mode with neither veto, or majority mode without the guard.
    """
    codes = {code for code, _ in gaps}
    if not codes & {"H2", "H3", "H5"}:
        return "full"
    if uses_majority:
        return "none" if "H6" in codes else "address"
    probe_can_veto = bool(group.definition.addresses) and "blind" not in codes
    return "two-node" if probe_can_veto or "H3" not in codes else "none"


def is_watchdog_proof(state: EngineState, group: Group) -> bool:
    """True if a majority may rely on this node's watchdog to end the exclusive group in time."""
    return not state.pulse.watchdog_error and not group.environment.may_be_paused
