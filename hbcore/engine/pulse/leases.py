"""Track the lease of each owned group, and mirror it in the kernel (docs/design/addresses.md#guard).

The guard is a set of nftables rules that block a group's addresses unless its gate is open. A gate is an nftables set
element that times out with the lease, so the addresses are blocked even if hbcored hangs.

Invariants:
    - A gate stays open for at most one renewal token lifetime after its lease ends.
    - An expired lease stays expired until the daemon grants ownership again with a newer timestamp.
    - A closed gate is opened only by such a grant, or if it was created while the lease was valid.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Mapping

from msgspec import Struct

from hbcore.engine.pulse.effects import (
    CloseGates,
    ForwardEvent,
    LeaseRenewal,
    PulseEffect,
    RebuildGuard,
    RefreshAddresses,
    RemoveAddresses,
    RenewLeases,
    UnguardAddresses,
)
from hbcore.model.config import MS, NEVER
from hbcore.model.effects import HeldLease
from hbcore.model.events import GuardStatus, LeaseExpired
from hbcore.model.renewal import GateUpdate, RenewalResult, RenewalToken
from hbcore.model.timing import LeaseEvidence, LeaseTiming, address_refresh_ns, compute_lease_expiry

# A process that flushes the ruleset in a loop must not keep pulse from sending heartbeats.
MIN_REBUILD_INTERVAL_NS = 20 * MS


RenewalSteps = dict[LeaseRenewal, RenewalToken | GateUpdate]
RenewalResults = dict[LeaseRenewal, RenewalResult]


def run_renewal(
    renewal: LeaseRenewal, token_lifetime_ns: int
) -> Generator[RenewalToken | GateUpdate, tuple[RenewalResult, int], RenewalResult]:
    """Yield the kernel operations that renew one lease, a `RenewalToken` and a `GateUpdate`, and return the result.

    After each step, the caller sends back the kernel's result and a clock reading taken after the step.

    The clock is read after the token was added, and the gate update succeeds only while the token exists. The gate
    therefore closes at most `token_lifetime_ns` after the lease ends, however long this process is paused between the
    steps.

    The gate is the nftables entry that lets the group's traffic pass, and the token is a short-lived entry that limits
    how late it can be extended. A rejected update is retried once: if only the token expired, the gate is still open
    and a short pause does no harm. A renewal with `open_gate` is not retried, because it would reopen a gate that the
    daemon may have closed in the meantime.
    """
    for _ in range(1 if renewal.open_gate else 2):
        result, now_ns = yield RenewalToken(token_lifetime_ns)
        if result is not RenewalResult.DONE:
            return result
        if now_ns >= renewal.until_ns:
            return RenewalResult.EXPIRED
        result, _ = yield GateUpdate(renewal.until_ns - now_ns, renewal.open_gate)
        if result is not RenewalResult.EXPIRED:
            return result
    return RenewalResult.EXPIRED


def run_renewals(
    renewals: Iterable[LeaseRenewal], token_lifetime_ns: int
) -> Generator[RenewalSteps, tuple[RenewalResults, int], RenewalResults]:
    """Run several renewals in lockstep, so that the caller can batch each round of steps into one transaction.

    The protocol is that of `run_renewal()`, with steps and results keyed by renewal.
    """
    generators = {renewal: run_renewal(renewal, token_lifetime_ns) for renewal in renewals}
    steps: RenewalSteps = {renewal: next(generator) for renewal, generator in generators.items()}
    results: RenewalResults = {}
    while steps:
        step_results, now_ns = yield steps
        for renewal in list(steps):
            try:
                steps[renewal] = generators[renewal].send((step_results[renewal], now_ns))
            except StopIteration as end:
                del steps[renewal]
                results[renewal] = end.value
    return results


class Lease(Struct):
    """The lease of one group.

    Attributes:
        spec: The daemon's description of the lease.
        until_ns: When the lease ends unless it is renewed.
        verified_until_ns: When it would end if only actual renewals counted. Earlier than `until_ns` only for a new
            lease.
        gate_until_ns: When the gate (the nftables entry that lets the group's traffic pass) times out, or 0 if it is
            not known to exist.
        needs_reopen: The gate was recreated in the closed state while the lease was valid.
        expired_ns: When the lease expired, or 0 if it has not.
        refreshed_ns: When the lifetime of the group's addresses was last extended.
        peer_address_ns: The send time of the latest probe that the peer's own address answered.
        neighbor_ns: The send time of the latest probe that any neighbor answered.
    """

    spec: HeldLease
    until_ns: int
    gate_until_ns: int = 0
    needs_reopen: bool = False
    expired_ns: int = 0
    refreshed_ns: int = 0
    peer_address_ns: int = 0
    neighbor_ns: int = 0
    verified_until_ns: int = 0


def _is_extended_by_pings(spec: HeldLease) -> bool:
    return bool(spec.ping_target) and not spec.needs_majority


class LeaseTable:
    """The leases of all groups that this node owns.

    Args:
        timing: The lease timing parameters.
        grace_ns: How long the lease of a group that was found running lasts before its first renewal. Applies to the
            first call of `set_leases()`; later calls allow a full lease.
        guard_error: Why the kernel guard is unavailable, or "" if it is installed. Without the guard, only pulse itself
            enforces the end of a lease.
    """

    def __init__(self, timing: LeaseTiming, *, grace_ns: int, guard_error: str) -> None:
        self.by_group: dict[str, Lease] = {}
        self.frozen: tuple[str, ...] = ()  # the groups in maintenance
        self.guard_error = guard_error
        self._timing = timing
        self._grace_ns = grace_ns
        self._last_rebuild_ns = 0  # when the latest rebuild of the guard began
        self._next_rebuild_ns = 0  # when the next one is due; 0 if none is pending
        self._last_evidence: tuple[int, ...] = ()  # the evidence at the last full pass over the leases
        self._unchanged_until_ns = 0  # until then, only new evidence can change a lease

    def set_leases(
        self,
        now_ns: int,
        specs: tuple[HeldLease, ...],
        undetermined: tuple[str, ...] = (),
        frozen: tuple[str, ...] = (),
    ) -> list[PulseEffect]:
        """Replace the leases with `specs`, and return the effects that silence the addresses of dropped groups.

        The `undetermined` groups, whose state the daemon does not know yet, keep their existing leases. An expired
        lease stays expired unless its spec has a newer `opened_ns`, and is reported again because the daemon may have
        missed the first event. The addresses of `frozen` groups stay up without a lease.
        """
        self._unchanged_until_ns = 0
        previous, self.by_group = self.by_group, {}
        self.by_group |= {name: previous.pop(name) for name in undetermined if name in previous}
        for spec in specs:
            lease = previous.pop(spec.group, None)
            if lease is None or spec.opened_ns > max(lease.expired_ns, lease.spec.opened_ns):
                lease = self._grant(spec, lease, now_ns)
            lease.spec = spec
            self.by_group[spec.group] = lease
        self._grace_ns = self._timing.lease_ns
        effects: list[PulseEffect] = [
            ForwardEvent(LeaseExpired(name, lease.expired_ns))
            for name, lease in self.by_group.items()
            if lease.expired_ns
        ]
        if released := tuple(name for name, lease in previous.items() if lease.spec.gated and name not in frozen):
            effects.append(CloseGates(released))
        if unguarded := tuple(name for name in frozen if name not in self.frozen):
            effects.append(UnguardAddresses(unguarded))
        self.frozen = frozen
        return effects

    def _grant(self, spec: HeldLease, previous: Lease | None, now_ns: int) -> Lease:
        """Return a new lease. If an owner only adopts its own group again, as after a reload, it ends no later."""
        lease = Lease(spec, self._initial_expiry_ns(spec, now_ns))
        if previous is not None and previous.spec.owned and not previous.expired_ns:
            lease.until_ns = min(lease.until_ns, previous.until_ns)
        return lease

    def _initial_expiry_ns(self, spec: HeldLease, now_ns: int) -> int:
        if spec.needs_majority:  # the votes extend the lease at the renewal that follows immediately
            return now_ns + spec.grace_ns
        if spec.opened_ns:
            return spec.opened_ns + self._timing.lease_ns + spec.grace_ns
        # An exclusive group that was found running gets no new grace period: the peer may be timing the old one.
        return now_ns + (self._timing.lease_ns if spec.grace_ns else self._grace_ns)

    def restore_leases(self, by_group: dict[str, Lease]) -> None:
        """Adopt a predecessor's leases after a hot restart. Groups added later get a full lease as grace period."""
        self._unchanged_until_ns = 0
        self.by_group = dict(by_group)
        self._grace_ns = self._timing.lease_ns

    def record_evidence(self, group: str, kind: str, sent_ns: int) -> None:
        """Record a probe that was sent at `sent_ns` and answered.

        `kind` is "base" if the peer's own address answered, or "neighbour" for any other host.
        """
        self._unchanged_until_ns = 0
        if lease := self.by_group.get(group):
            if kind == "base":
                lease.peer_address_ns = max(lease.peer_address_ns, sent_ns)
            else:
                lease.neighbor_ns = max(lease.neighbor_ns, sent_ns)

    def renew_leases(
        self,
        now_ns: int,
        echo_ns: int,
        last_answered_ns: dict[str, int],
        *,
        peer_left: bool,
        majority_ns: Mapping[int, int] | None = None,
        was_silent: bool = False,
    ) -> list[PulseEffect]:
        """Extend each lease based on the latest replies or votes, and expire those that have run out.

        Args:
            now_ns: The current time.
            echo_ns: The send time of the latest heartbeat that the peer echoed.
            last_answered_ns: The send time of the latest answered request, by ping target.
            peer_left: The peer announced a clean shutdown.
            majority_ns: The latest time at which a majority is known to have voted for this node, by group wire ID.
            was_silent: This node's heartbeats were just interrupted for long enough to permit a takeover.
        """
        if not self.by_group:
            return []
        majority_ns = majority_ns or {}
        all_evidence = (echo_ns, peer_left, *last_answered_ns.values(), *majority_ns.values())
        if all_evidence == self._last_evidence and now_ns < self._unchanged_until_ns:
            return []
        expired: list[Lease] = []
        for lease in self.by_group.values():
            if lease.expired_ns:
                continue
            spec = lease.spec
            evidence = LeaseEvidence(
                echo_ns, last_answered_ns.get(spec.ping_target, 0), lease.peer_address_ns, lease.neighbor_ns
            )
            length_ns = self._timing.lease_ns + spec.grace_ns
            until_ns = compute_lease_expiry(
                now_ns, length_ns, evidence, alone=spec.alone or peer_left, has_ping_target=bool(spec.ping_target)
            )
            if spec.needs_majority:
                voted_ns = majority_ns.get(spec.wire_id, 0)
                until_ns = voted_ns and voted_ns + length_ns
            lease.verified_until_ns = max(lease.verified_until_ns, until_ns)
            # Without a ping target or votes, the only evidence is that pulse ran without interruption. Such a lease is
            # extended only after the expiry check.
            # The check also comes first if heartbeats were interrupted. The peer may have taken over a non-exclusive
            # group in the meantime, and would still answer probes. The kernel rejects only the extension of an expired
            # gate, so it would not catch this if the gate has yet to be opened, or the guard is missing.
            if spec.needs_majority or (spec.ping_target and not (was_silent and spec.removable)):
                lease.until_ns = max(lease.until_ns, until_ns)
            if now_ns > lease.until_ns:
                expired.append(lease)
                continue
            lease.until_ns = max(lease.until_ns, until_ns)
        effects = self._expire_leases(expired, now_ns, refused=False) if expired else []
        effects += self._renew_gates(now_ns) + self._refresh_addresses(now_ns)
        self._last_evidence, self._unchanged_until_ns = all_evidence, self._next_change_ns()
        return effects

    def _next_change_ns(self) -> int:
        """Return when the first lease ends or an address refresh is due.

        Returns 0, which disables the shortcut in `renew_leases()`, if a lease depends on votes or has no ping target.
        The latter is extended by the mere passage of time.
        """
        change_ns = self._next_refresh_ns()
        for lease in self.by_group.values():
            if not lease.expired_ns:
                change_ns = min(change_ns, lease.until_ns if _is_extended_by_pings(lease.spec) else 0)
        return change_ns

    def _next_refresh_ns(self) -> int:
        """Return when the addresses of a non-exclusive group must next be refreshed, or NEVER."""
        times = [lease.refreshed_ns for lease in self._list_removable()]
        return min(times) + address_refresh_ns(self._timing) if times else NEVER

    def _list_removable(self) -> list[Lease]:
        return [lease for lease in self.by_group.values() if lease.spec.removable and not lease.expired_ns]

    def _renew_gates(self, now_ns: int) -> list[PulseEffect]:
        """Return the effect that extends, in the kernel, each lease that has grown by half a heartbeat interval.

        Smaller extensions would only waste CPU time.
        """
        min_extension_ns = self._timing.keepalive_ns // 2
        due = [
            LeaseRenewal(lease.spec.group, lease.until_ns, self._must_open_gate(lease))
            for lease in self.by_group.values()
            if lease.spec.gated
            and not lease.expired_ns
            and now_ns <= lease.until_ns
            and lease.until_ns - lease.gate_until_ns >= min_extension_ns
        ]
        return [RenewLeases(tuple(due))] if due and not self.guard_error else []

    def _must_open_gate(self, lease: Lease) -> bool:
        """True if the next renewal must open the lease's gate, rather than extend its timeout."""
        return lease.needs_reopen or (not lease.gate_until_ns and lease.spec.opened_ns > 0)

    def _refresh_addresses(self, now_ns: int) -> list[PulseEffect]:
        """Refresh the addresses of all non-exclusive groups together, as soon as one is due."""
        if now_ns < self._next_refresh_ns():
            return []
        non_exclusive = self._list_removable()
        for lease in non_exclusive:
            lease.refreshed_ns = now_ns
        return [RefreshAddresses(tuple(lease.spec.group for lease in non_exclusive))]

    def _expire_leases(self, expired: list[Lease], now_ns: int, *, refused: bool) -> list[PulseEffect]:
        """Mark leases as expired and notify the daemon. `refused` is True if a gate renewal came too late."""
        effects: list[PulseEffect] = []
        for lease in expired:
            lease.expired_ns = now_ns
            effects.append(ForwardEvent(LeaseExpired(lease.spec.group, now_ns, refused)))
        # Remove the addresses at once, without waiting for the daemon.
        if non_exclusive := tuple(lease.spec.group for lease in expired if lease.spec.removable):
            effects.append(RemoveAddresses(non_exclusive))
        return effects

    # -- Results from the kernel ---------------------------------------------------------------------------------------

    def on_renewal_results(self, now_ns: int, results: RenewalResults) -> list[PulseEffect]:
        """Apply the result of each `LeaseRenewal`."""
        expired: list[Lease] = []
        guard_missing = False
        for renewal, result in results.items():
            # After a success, the gate has caught up with its lease, so another pass with the same evidence would find
            # nothing to do. Any other result must be retried at the next wake-up, with or without new evidence.
            if result is not RenewalResult.DONE:
                self._unchanged_until_ns = 0
            lease = self.by_group.get(renewal.group)
            if lease is None or lease.expired_ns:
                continue
            match result:
                case RenewalResult.DONE:
                    lease.gate_until_ns, lease.needs_reopen = renewal.until_ns, False
                case RenewalResult.EXPIRED:
                    expired.append(lease)
                case RenewalResult.GUARD_MISSING:
                    guard_missing = True
                case RenewalResult.FAILED:
                    pass  # the gate expires by itself, and the kernel then rejects the next renewal
        return self._expire_leases(expired, now_ns, refused=True) + (
            self.on_guard_lost(now_ns) if guard_missing else []
        )

    def on_guard_lost(self, now_ns: int) -> list[PulseEffect]:
        """Schedule reinstalling the guard's nftables rules after their removal. Until then, no address is blocked."""
        self._next_rebuild_ns = max(now_ns, self._last_rebuild_ns + MIN_REBUILD_INTERVAL_NS)
        return self.rebuild_guard_if_due(now_ns)

    def rebuild_guard_if_due(self, now_ns: int) -> list[PulseEffect]:
        """Return the effect that reinstalls the guard's nftables rules, if a scheduled attempt is due.

        This must be polled, because the loss of the rules is reported only once.
        """
        if not self._next_rebuild_ns or now_ns < self._next_rebuild_ns:
            return []
        self._next_rebuild_ns, self._last_rebuild_ns = 0, now_ns
        return [RebuildGuard()]

    def on_guard_rebuilt(self, now_ns: int, error: str) -> list[PulseEffect]:
        """Process the outcome of `RebuildGuard`; `error` is "" on success.

        The reinstalled nftables rules block every guarded address, so those with a valid lease are unblocked again. A
        failed rebuild is retried, but may use at most a tenth of the time: each transaction that the kernel rejects
        takes 16 ms or more.
        """
        self._unchanged_until_ns = 0
        effects: list[PulseEffect] = [] if self.guard_error else [ForwardEvent(GuardStatus("lost"))]
        if not error or error != self.guard_error:
            effects.append(ForwardEvent(GuardStatus(error)))
        self.guard_error = error
        if error:
            self._next_rebuild_ns = now_ns + max(MIN_REBUILD_INTERVAL_NS, 9 * (now_ns - self._last_rebuild_ns))
        self.mark_for_reopen(self.by_group)
        return effects + self._renew_gates(now_ns)

    def mark_for_reopen(self, groups: Iterable[str]) -> None:
        """Record that these groups' addresses are blocked because their nftables entries (gates) were recreated.

        The next renewal unblocks them if the lease is still valid.
        """
        self._unchanged_until_ns = 0
        for lease in (self.by_group[name] for name in groups if name in self.by_group):
            lease.needs_reopen = lease.needs_reopen or lease.gate_until_ns > 0
            lease.gate_until_ns = 0

    def deadlines_ns(self) -> list[int]:
        """Return the expiry time of each active lease, and the time of a pending guard rebuild."""
        expiry_times = [lease.until_ns + 1 for lease in self.by_group.values() if not lease.expired_ns]
        return [*expiry_times, self._next_rebuild_ns] if self._next_rebuild_ns else expiry_times

    @property
    def ping_reply_deadline_ns(self) -> int:
        """The earliest end of a lease that a ping reply can extend, or NEVER."""
        deadline_ns = NEVER
        for lease in self.by_group.values():
            if _is_extended_by_pings(lease.spec) and not lease.expired_ns:
                deadline_ns = min(deadline_ns, lease.until_ns)
        return deadline_ns

    def non_exclusive_groups(self) -> dict[int, str]:
        """Map wire ID to name for the leased groups that are non-exclusive and have addresses."""
        return {lease.spec.wire_id: lease.spec.group for lease in self.by_group.values() if lease.spec.removable}

    def drop_all(self) -> None:
        """Forget all leases. The kernel blocks their addresses by itself once the last renewal times out."""
        self.by_group = {}
