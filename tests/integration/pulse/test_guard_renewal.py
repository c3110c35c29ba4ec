"""Both hands on the guard, pulse's (Gates) and the daemon's (Gatekeeper), against a real kernel."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from hbcore.daemon.drivers.guard import GateManager
from hbcore.engine.pulse.effects import LeaseRenewal, RenewLeases
from hbcore.engine.pulse.leases import LeaseTable, RenewalResult
from hbcore.host import clock
from hbcore.host.firewall.guard import MS, Guard, LeasedAddresses
from hbcore.ipc.protocol import AddressBinding
from hbcore.links.udp import run_inline
from hbcore.model.config import Address, Resource, Timing
from hbcore.model.config import GuardMode as Wanted
from hbcore.model.effects import HeldLease
from hbcore.model.timing import compute_lease_timing
from hbcore.pulse.guard_renewal import GuardRenewer
from tests.support.net.guard_renewal import TOKEN_NS, WEB, make_renewer, renew_lease
from tests.support.net.guard_testbed import OTHER4, V4, foreign_guard_table, nft, ruleset
from tests.support.net.netns import in_namespace

PATIENT = Timing(deadtime_ns=TOKEN_NS)


@in_namespace
def test_an_address_that_is_lifted_leaves_the_rest_of_its_group_open() -> None:
    """It goes first, and the script between them takes its time: the other one is still served."""
    pulse, daemon = make_renewer(), Guard()
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE
    pulse.on_gates_removed([OTHER4])
    daemon.remove_gates([OTHER4])
    assert pulse.is_intact(), "it is not missed"
    assert renew_lease(pulse, fresh=False) is RenewalResult.DONE
    assert daemon.read_remaining_ns(V4) and OTHER4 not in ruleset()
    pulse.on_gates_removed([V4])
    daemon.remove_gates([V4])
    assert renew_lease(pulse, fresh=False) is RenewalResult.FAILED and "hbcore" not in ruleset(), "none is put back"
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE, "but by a new right"
    assert daemon.read_remaining_ns(V4) and daemon.read_remaining_ns(OTHER4)


@in_namespace
def test_an_address_that_is_lifted_in_the_middle_of_a_renewal_makes_the_rest_no_lapse() -> None:
    """The kernel refuses the group as it was; the loop reads then what the daemon lifted, and renews the rest."""
    pulse, daemon = make_renewer(), Guard()
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE
    ticket = pulse._guard.begin_renewal

    def and_lifted(leases: Collection[LeasedAddresses], timeout_ns: int) -> RenewalResult:
        daemon.remove_gates([OTHER4])
        return ticket(leases, timeout_ns)

    pulse._guard.begin_renewal = and_lifted  # type: ignore[method-assign]
    renew = LeaseRenewal("web", clock.now_ns() + 60_000 * MS, open_gate=False)
    assert pulse.renew([renew], TOKEN_NS) == {renew: RenewalResult.EXPIRED} and not pulse.has_addresses_changed(renew)
    pulse.on_gates_removed([OTHER4])
    assert pulse.has_addresses_changed(renew)
    pulse._guard.begin_renewal = ticket  # type: ignore[method-assign]
    assert renew_lease(pulse, fresh=False) is RenewalResult.DONE and daemon.read_remaining_ns(V4)


@in_namespace
def test_groups_are_renewed_together_and_each_has_its_own_answer() -> None:
    """One has no address here, one lapsed."""
    pulse, daemon = GuardRenewer(run_inline), Guard()
    pulse.set_placements([AddressBinding(group, 1, ip, 24, gated=True) for group, ip in (("web", V4), ("db", OTHER4))])
    until_ns = clock.now_ns() + 60_000 * MS
    first = [LeaseRenewal(group, until_ns, open_gate=True) for group in ("web", "db", "away")]
    assert list(pulse.renew(first, TOKEN_NS).values()) == [RenewalResult.DONE, RenewalResult.DONE, RenewalResult.FAILED]
    pulse.close_gates(["db"])
    before = generation(daemon)
    again = [LeaseRenewal(group, until_ns, open_gate=False) for group in ("web", "db", "away")]
    assert list(pulse.renew(again, TOKEN_NS).values()) == [
        RenewalResult.DONE,
        RenewalResult.EXPIRED,
        RenewalResult.FAILED,
    ]
    assert generation(daemon) - before == 3, "a ticket for both and one swap; one more ticket for what was refused"
    assert daemon.read_remaining_ns(V4) and daemon.read_remaining_ns(OTHER4) is None


def generation(guard: Guard) -> int:
    """Commits up to now."""
    return guard._read_generation()


@in_namespace
def test_a_gate_that_could_not_be_installed_is_no_gate() -> None:
    pulse = make_renewer()
    with foreign_guard_table():
        assert renew_lease(pulse, fresh=True) is RenewalResult.GUARD_MISSING, "then it is built again"
        assert not pulse.is_intact() and pulse.rebuild() != ""
    assert renew_lease(pulse, fresh=True) is RenewalResult.DONE
    assert pulse.is_intact() and V4 in nft("list set inet hbcore_guard gated4")


@in_namespace
def test_the_daemon_gates_by_the_definition_in_use_and_says_where_it_cannot() -> None:
    uses = [replace(WEB, guard=Wanted.OFF)]
    told: list[str] = []
    daemon = GateManager(Timing(), lambda: tuple(uses), told.extend)
    assert daemon.install_gates([V4]) == "" and "hbcore" not in ruleset(), "no guard was asked for"
    uses[0] = WEB
    assert daemon.install_gates([V4]) == "" and "hbcore" not in ruleset(), "pulse has none, so nobody would open it"
    daemon.on_guard_status("")
    with foreign_guard_table():
        assert daemon.install_gates([V4]) != ""
    daemon.on_guard_status("EBUSY")
    assert daemon.install_gates([V4]) == "" and daemon.is_silenced(V4), "what once stood has to stand again"
    assert daemon.get_lifetime_s("web") and daemon.get_lifetime_s("other") is None
    uses[0] = replace(WEB, guard=Wanted.OFF)
    assert not daemon.is_silenced(V4)
    daemon.remove_gates([V4])
    assert "hbcore" not in ruleset() and told == [V4], "also what another definition put there"


@in_namespace
def test_an_address_whose_start_came_too_late_is_opened_when_it_is_tried_again() -> None:
    """The daemon lifts its gate, since it is not on the host, and gates it again for the next try by the same right."""
    pulse = make_renewer()
    leases = LeaseTable(compute_lease_timing(PATIENT), grace_ns=0, guard_error="")
    wide = replace(WEB, resources=tuple(Resource(ip, "address", "IPaddr2", (), Address(ip, 24)) for ip in (V4, OTHER4)))
    daemon = GateManager(
        PATIENT,
        lambda: (wide,),
        pulse.on_gates_removed,
        lambda ips: leases.mark_for_reopen(pulse.on_gates_restored(ips)),
    )
    daemon.on_guard_status("")

    def renew() -> None:
        now_ns = clock.now_ns()
        for effect in leases.renew_leases(now_ns, now_ns, {}, peer_left=False):
            if isinstance(effect, RenewLeases):
                leases.on_renewal_results(clock.now_ns(), pulse.renew(effect.renewals, TOKEN_NS))

    leases.set_leases(
        clock.now_ns(), (HeldLease("web", 0, "", alone=True, light=True, gated=True, opened_ns=clock.now_ns()),)
    )
    daemon.install_gates([V4, OTHER4])
    renew()
    assert not daemon.is_silenced(V4) and not daemon.is_silenced(OTHER4)
    daemon.remove_gates([OTHER4])
    daemon.install_gates([OTHER4])
    assert daemon.is_silenced(OTHER4), "it is never open by itself"
    renew()
    assert not daemon.is_silenced(V4) and not daemon.is_silenced(OTHER4)
