"""What a cluster does on each fault where a majority decides (docs/decisions/0021). heartbeat 3 had no such clusters.

Owns which sentences apply. Invariant: nothing is claimed that the engine does not do. Must not know the sentences.
"""

from __future__ import annotations

from collections.abc import Callable

from hbcore.admin.explain import two_node
from hbcore.admin.explain.model import HEAVY, LIGHT, Fault, View, hole
from hbcore.admin.explain.monitoring import Said
from hbcore.config.syntax.values import format_time
from hbcore.model.config import SECOND
from hbcore.model.timing import WATCHDOG_NS, WATCHDOG_RESET_NS, address_lifetime_s


def _power(view: View) -> Fault:
    deadtime_ns = view.lease.deadtime_ns
    here = view.of("m-light", "gated", "bare", after=view.deadtime)
    here += view.of("m-light", "open", after=format_time(deadtime_ns + address_lifetime_s(view.lease) * SECOND))
    here += view.of("x-fenced", "fenced", grace=view.grace)
    here += view.of("m-watched", "watched", after=format_time(deadtime_ns + view.lease.grace_ns + WATCHDOG_RESET_NS))
    here += view.of("m-waits", *HEAVY)
    return Fault("when-power", (*here, *two_node.waiting(view), *two_node.back(view)))


def _frozen(view: View) -> Fault:
    silent = format_time(view.lease.lease_ns + view.lease.token_ns)
    here = view.of("m-silenced", "gated", silent=silent)
    here += view.of("m-expires", "open", valid=f"{address_lifetime_s(view.lease)} s")
    return Fault("when-frozen", (("m-as-power", {}), *here))


def _minority(view: View) -> Fault:
    here = view.of("m-minority-light", *LIGHT, "bare", lease=format_time(view.lease.lease_ns), majority=view.majority)
    here += view.of(
        "m-minority-watched", "watched", grace=view.grace, watchdog=format_time(WATCHDOG_NS), majority=view.majority
    )
    here += view.of("m-minority-heavy", *HEAVY, "fenced")
    return Fault("when-minority", tuple(here))


def _parted(view: View) -> Fault:
    even: list[Said] = [("m-even", {})] if len(view.config.nodes) % 2 == 0 else []
    return Fault("when-parted", (("m-parted", {"majority": view.majority}), *even))


def _witness(view: View) -> Fault | None:
    if not view.config.witnesses:
        return None
    left = view.spare - 1
    return Fault("when-witness", (("m-witness" if left else "m-witness-last", {"left": left}),))


def _card(view: View) -> Fault:
    here: Said = ("m-card", {"ping": view.ping}) if view.config.pings else ("m-card-gateway", {})
    return Fault("when-card", (here,))


def _paused(view: View) -> Fault:
    groups = view.groups(*LIGHT, "bare", "watched")
    return Fault("when-paused", (("m-as-power", {}),), holes=(hole("H5", groups),) if groups else ())


def _boot(view: View) -> Fault:
    return Fault("when-boots", (("m-boot", {"majority": view.majority, "deadtime": view.deadtime}),))


ANSWERS: tuple[Callable[[View], Fault | None], ...] = (
    _power,
    _frozen,
    two_node.process,
    _paused,
    _minority,
    _parted,
    _witness,
    two_node.one_link,
    _card,
    two_node.idle,
    _boot,
    two_node.leave,
    two_node.service,
    two_node.start,
    two_node.stop,
)
