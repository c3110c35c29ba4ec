"""Test pulse's `GuardRenewer` together with the daemon's `AddressGateManager`, against the real kernel."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from hbcore.daemon.drivers.guard import AddressGateManager
from hbcore.engine.pulse.effects import LeaseRenewal, RenewLeases
from hbcore.engine.pulse.leases import LeaseTable
from hbcore.host import clock
from hbcore.host.firewall.guard import MS, Guard, LeasedAddresses
from hbcore.ipc.protocol import AddressBinding
from hbcore.links.udp import run_inline
from hbcore.model.config import Address, Resource, Timing
from hbcore.model.config import GuardMode as Wanted
from hbcore.model.effects import HeldLease
from hbcore.model.renewal import RenewalResult
from hbcore.model.timing import compute_lease_timing
from hbcore.pulse.guard_renewal import GuardRenewer
from tests.support.net.guard_renewal import LEASE_TIMING, TOKEN_NS, WEB, make_renewer, renew_lease
from tests.support.net.guard_testbed import OTHER4, V4, foreign_guard_table, nft, ruleset
from tests.support.net.netns import in_namespace

LONG_TIMING = Timing(deadtime_ns=TOKEN_NS)


@in_namespace
def test_removing_one_gate_leaves_the_rest_of_the_group_open() -> None:
    """While a group stops, a slow script between two addresses must not interrupt service on the second."""
    pulse, daemon = make_renewer(), Guard()
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE
    pulse.on_gates_removed([OTHER4])
    daemon.remove_gates([OTHER4])
    assert pulse.is_intact(), "a gate removed by the daemon is not damage"
    assert renew_lease(pulse, fresh=False) is RenewalResult.DONE
    assert daemon.read_remaining_ns(V4) and OTHER4 not in ruleset()
    pulse.on_gates_removed([V4])
    daemon.remove_gates([V4])
    assert renew_lease(pulse, fresh=False) is RenewalResult.FAILED and "hbcore" not in ruleset(), (
        "a renewal must not restore gates"
    )
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE, "new ownership must restore the gates"
    assert daemon.read_remaining_ns(V4) and daemon.read_remaining_ns(OTHER4)


@in_namespace
def test_gate_removed_during_a_renewal_does_not_expire_the_other_addresses() -> None:
    """The kernel rejects the old address list. Pulse then learns of the removal and renews the remaining address."""
    pulse, daemon = make_renewer(), Guard()
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE
    begin_renewal = pulse._guard.begin_renewal

    def remove_gate_and_begin(leases: Collection[LeasedAddresses], timeout_ns: int) -> RenewalResult:
        daemon.remove_gates([OTHER4])
        return begin_renewal(leases, timeout_ns)

    pulse._guard.begin_renewal = remove_gate_and_begin  # type: ignore[method-assign]
    renewal = LeaseRenewal("web", clock.now_ns() + 60_000 * MS, open_gate=False)
    assert pulse.renew([renewal], LEASE_TIMING) == {renewal: RenewalResult.EXPIRED} and not pulse.has_addresses_changed(
        renewal
    )
    pulse.on_gates_removed([OTHER4])
    assert pulse.has_addresses_changed(renewal)
    pulse._guard.begin_renewal = begin_renewal  # type: ignore[method-assign]
    assert renew_lease(pulse, fresh=False) is RenewalResult.DONE and daemon.read_remaining_ns(V4)


@in_namespace
def test_groups_renewed_together_get_individual_results() -> None:
    """One group has no address on this node, and another's gate has closed."""
    pulse, daemon = GuardRenewer(run_inline), Guard()
    pulse.set_placements([AddressBinding(group, 1, ip, 24, gated=True) for group, ip in (("web", V4), ("db", OTHER4))])
    until_ns = clock.now_ns() + 60_000 * MS
    first = [LeaseRenewal(group, until_ns, open_gate=True) for group in ("web", "db", "away")]
    assert list(pulse.renew(first, LEASE_TIMING).values()) == [
        RenewalResult.DONE,
        RenewalResult.DONE,
        RenewalResult.FAILED,
    ]
    pulse.close_gates(["db"])
    before = read_generation(daemon)
    second = [LeaseRenewal(group, until_ns, open_gate=False) for group in ("web", "db", "away")]
    assert list(pulse.renew(second, LEASE_TIMING).values()) == [
        RenewalResult.DONE,
        RenewalResult.EXPIRED,
        RenewalResult.FAILED,
    ]
    assert read_generation(daemon) - before == 4, (
        "expected commits: tokens for both, one update, one more token for the rejected lease, the rules for packets"
    )
    assert daemon.read_remaining_ns(V4) and daemon.read_remaining_ns(OTHER4) is None


def read_generation(guard: Guard) -> int:
    """Return the ruleset's generation, which increases with every commit."""
    return guard._read_generation()


@in_namespace
def test_failed_gate_installation_is_reported_as_missing_guard_and_retried() -> None:
    pulse = make_renewer()
    with foreign_guard_table():
        assert renew_lease(pulse, fresh=True) is RenewalResult.GUARD_MISSING, "this result triggers a rebuild"
        assert not pulse.is_intact() and pulse.rebuild() != ""
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE
    assert pulse.is_intact() and V4 in nft("list set inet hbcore_guard gated4")


@in_namespace
def test_gate_manager_follows_the_definition_in_use_and_reports_errors() -> None:
    definitions = [replace(WEB, guard=Wanted.OFF)]
    removed: list[str] = []
    daemon = AddressGateManager(Timing(), lambda: tuple(definitions), removed.extend)
    assert daemon.install_gates([V4]) == "" and "hbcore" not in ruleset(), "the group's guard is off"
    definitions[0] = WEB
    assert daemon.install_gates([V4]) == "" and "hbcore" not in ruleset(), (
        "pulse has reported no guard, so nothing would open the gate"
    )
    daemon.on_guard_status("")
    with foreign_guard_table():
        assert daemon.install_gates([V4]) != ""
    daemon.on_guard_status("EBUSY")
    assert daemon.install_gates([V4]) == "" and daemon.is_silenced(V4), "a guard that has worked must not be bypassed"
    assert daemon.get_lifetime_s("web") and daemon.get_lifetime_s("other") is None
    definitions[0] = replace(WEB, guard=Wanted.OFF)
    assert not daemon.is_silenced(V4)
    daemon.remove_gates([V4])
    assert "hbcore" not in ruleset() and removed == [V4], "a gate from an earlier definition must be removed too"


@in_namespace
def test_gate_reinstalled_after_a_late_start_is_reopened() -> None:
    """The daemon removes the gate of an address that was not added, and reinstalls it to retry as the same owner."""
    pulse = make_renewer()
    leases = LeaseTable(compute_lease_timing(LONG_TIMING), grace_ns=0, guard_error="")
    group = replace(
        WEB, resources=tuple(Resource(ip, "address", "IPaddr2", (), Address(ip, 24)) for ip in (V4, OTHER4))
    )
    daemon = AddressGateManager(
        LONG_TIMING,
        lambda: (group,),
        pulse.on_gates_removed,
        lambda ips: leases.mark_for_reopen(pulse.on_gates_restored(ips)),
    )
    daemon.on_guard_status("")

    def renew() -> None:
        now_ns = clock.now_ns()
        for effect in leases.renew_leases(now_ns, now_ns, {}, peer_left=False):
            if isinstance(effect, RenewLeases):
                leases.on_renewal_results(clock.now_ns(), pulse.renew(effect.renewals, LEASE_TIMING))

    leases.set_leases(
        clock.now_ns(), (HeldLease("web", 0, "", alone=True, removable=True, gated=True, opened_ns=clock.now_ns()),)
    )
    daemon.install_gates([V4, OTHER4])
    renew()
    assert not daemon.is_silenced(V4) and not daemon.is_silenced(OTHER4)
    daemon.remove_gates([OTHER4])
    daemon.install_gates([OTHER4])
    assert daemon.is_silenced(OTHER4), "a reinstalled gate must start closed"
    renew()
    assert not daemon.is_silenced(V4) and not daemon.is_silenced(OTHER4)


@in_namespace
def test_address_that_joins_a_running_group_is_opened_with_its_lease() -> None:
    pulse = GuardRenewer(run_inline)
    first, second = (AddressBinding("web", 1, address, 24, gated=True) for address in (V4, OTHER4))
    pulse.set_placements([first])
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE
    assert pulse.set_placements([first, second]) == ["web"]
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE
    assert pulse.set_placements([second]) == []
    assert renew_lease(pulse, fresh=False) is RenewalResult.DONE
