"""What two nodes do on each fault, beside what heartbeat 3 does with the same files.

Owns which sentences apply: a table of faults, each with what holds for the kinds of groups there are, by the engine's
own arithmetic. Invariant: nothing is claimed that the engine does not do; a hole that the files leave open is named
where it opens. Must not know the sentences.
"""

from __future__ import annotations

from collections.abc import Callable

from hbcore.admin.explain import monitoring
from hbcore.admin.explain.model import HEAVY, LIGHT, Fault, View, hole
from hbcore.admin.explain.monitoring import Said
from hbcore.config.syntax.values import format_time
from hbcore.engine.groups.lifecycle import STOP_RETRIES
from hbcore.engine.policy.fencing import FENCE_DELAY_NS
from hbcore.model.config import MANUAL_TAKEOVER, SECOND
from hbcore.model.timing import DAEMON_GRACE_NS, address_lifetime_s


def _twice(view: View) -> list[Said]:
    """H1, of groups that must not run twice and of those that no address tells of."""
    groups = view.groups(*HEAVY, "bare")
    return [hole("H1", groups)] if groups else []


def _presumed(view: View, code: str, control: str = "") -> list[Said]:
    """A hole of all groups but those whose machine is switched off first."""
    groups = view.groups(*LIGHT, *HEAVY, "bare")
    if groups and view.groups("fenced"):
        return [hole(code, groups, control=control)]
    return [] if view.groups("fenced") else [hole(code, control=control)]


def _power(view: View) -> Fault:
    times = {"takeover": view.takeover, "deadtime": view.deadtime}
    here = view.of("x-power-light", *LIGHT, **times) + view.of(
        "x-power-heavy", "heavy", takeover=view.unfenced_takeover
    )
    here += view.of("x-power-bare", "bare", **times)
    here += view.of("x-power-bare", "heavy-bare", takeover=view.unfenced_takeover)
    here += view.of("x-fenced", "fenced", grace=view.grace)
    here += waiting(view)
    if view.config.pings:
        here.append(("x-power-ping", {**times, "ping": view.ping}))
    here += back(view)
    heartbeat: list[Said] = [("hb-power", {"deadtime": format_time(view.hb_deadtime_ns)})]
    if "auto_failback" in view.left_out:
        heartbeat.append(("hb-power-legacy", {}))
    return Fault("when-power", tuple(here), tuple(heartbeat))


def waiting(view: View) -> list[Said]:
    """The groups that are not taken over at once."""
    return [
        ("x-power-by-order" if group.takeover_delay_ns == MANUAL_TAKEOVER else "x-power-later",
         {"group": group.name, "after": format_time(group.takeover_delay_ns)})
        for group in view.config.groups if group.takeover_delay_ns
    ]  # fmt: skip


def back(view: View) -> list[Said]:
    """What happens when the node returns."""
    config = view.config
    said: list[Said] = [
        ("x-back-on" if config.auto_failback else "x-back-off", {"well": format_time(2 * view.lease.deadtime_ns)})
    ]
    if exceptions := [group.name for group in config.groups if config.has_auto_failback(group) != config.auto_failback]:
        said.append(("x-back-manual" if config.auto_failback else "x-back-auto", {"groups": ", ".join(exceptions)}))
    return said


def _frozen(view: View) -> Fault:
    silent = format_time(view.lease.lease_ns + view.lease.token_ns)
    here = view.of("x-frozen-gated", "gated", silent=silent, takeover=view.takeover)
    here += view.of("x-frozen-open", "open", valid=f"{address_lifetime_s(view.lease)} s")
    here += view.of("x-frozen-bare", "bare") + view.of("x-frozen-heavy", *HEAVY)
    here += view.of("x-fenced", "fenced", grace=view.grace)
    heavy, unguarded = view.groups(*HEAVY), view.groups("open")
    holes = [hole("H4", heavy)] if heavy else []
    if unguarded:
        holes.append(hole("H6", unguarded, error="guard: off", seconds=address_lifetime_s(view.lease)))
    return Fault(
        "when-frozen", tuple(here), (("hb-frozen", {"deadtime": format_time(view.hb_deadtime_ns)}),), tuple(holes)
    )


def process(view: View) -> Fault:
    return Fault("when-process", (("x-process", {"hung": format_time(DAEMON_GRACE_NS)}),), (("hb-process", {}),))


def _paused(view: View) -> Fault:
    heartbeat = (("hb-frozen", {"deadtime": format_time(view.hb_deadtime_ns)}),)
    return Fault("when-paused", (("x-paused", {}),), heartbeat, (*_presumed(view, "H5"), *_twice(view)))


def one_link(view: View) -> Fault:
    links = view.config.links
    if len({(link.device, link.media) for link in links}) == 1:
        return Fault("when-one-link", (("x-one-path", {"link": links[0].name}),), (("hb-same", {}),))
    return Fault("when-one-link", (("x-one-link", {"deadtime": view.deadtime}),), (("hb-same", {}),))


def _all_links(view: View) -> Fault:
    here = view.of("x-cut-veto", *LIGHT) + view.of("x-cut-heavy", "heavy")
    here += view.of("x-cut-block", "bare", "heavy-bare") + view.of("x-fenced", "fenced", grace=view.grace)
    here += view.of("x-fenced-both", "fenced", behind=format_time(FENCE_DELAY_NS))
    times = {"lease": format_time(view.lease.lease_ns), "deadtime": view.deadtime, "takeover": view.takeover}
    here.append(
        ("x-cut-ping", times | {"ping": view.ping, "grace": view.grace}) if view.config.pings else ("x-cut-gateway", {})
    )
    cut = _presumed(view, "H2", control=view.ping) if view.config.pings else _presumed(view, "H3")
    holes = [*cut, *_twice(view)]
    restart = format_time(view.hb_deadtime_ns + SECOND)  # it sleeps so long, that the other may notice
    heartbeat = ("hb-cut", {"deadtime": format_time(view.hb_deadtime_ns), "restart": restart})
    return Fault("when-all-links", tuple(here), (heartbeat,), tuple(holes))


def _card(view: View) -> Fault | None:
    """Where heartbeats and addresses may have different devices."""
    devices = {a.device for g in view.config.groups for a in g.addresses}
    if not devices or {link.device for link in view.config.links} == devices:
        return None
    ping = {"ping": view.ping, "deadtime": view.deadtime, "grace": view.grace}
    here: Said = ("x-card-ping", ping) if view.config.pings else ("x-card-gateway", ping)
    if not (view.ipfail and view.config.pings):
        return Fault("when-card", (here,), (("hb-card", {}),))
    deadping = format_time(view.hb_deadtime_ns if "deadping" in view.left_out else view.config.timing.deadping_ns)
    damping = format_time(2 * view.hb_keepalive_ns)
    return Fault("when-card", (here,), (("hb-card-ipfail", {"deadping": deadping, "damping": damping}),))


def _ping(view: View) -> Fault | None:
    if not view.config.pings:
        return None
    return Fault("when-ping", (("x-ping", {"deadtime": view.deadtime}),), (("hb-ping", {}),))


def idle(view: View) -> Fault:
    return Fault("when-idle", (("x-idle", {}),), (("hb-same", {}),))


def _boot(view: View) -> Fault:
    initdead = view.config.timing.initdead_ns
    alone = {"initdead": format_time(initdead), "deadtime": view.deadtime}
    theirs = {"initdead": view.theirs("initdead", initdead)}
    return Fault("when-boot", (("x-boot-both", {}), ("x-boot-alone", alone)), (("hb-boot", theirs),))


def leave(view: View) -> Fault:
    return Fault("when-leave", (("x-leave", {}),), (("hb-leave", {}),))


def service(view: View) -> Fault | None:
    """`x-address`: of groups that have one."""
    here = monitoring.failing(view.config.groups)
    if any(group.addresses for group in view.config.groups):
        here.append(("x-address", {}))
    return Fault("when-service", tuple(here), (("hb-service", {}),)) if here else None


def start(view: View) -> Fault:
    hangs = monitoring.hanging("x-start-hangs", view.config.groups, lambda one: one.start_ns)
    return Fault("when-start", (("x-start", {}), *hangs), (("hb-start", {}),))


def stop(view: View) -> Fault:
    hangs = monitoring.hanging("x-stop-hangs", view.config.groups, lambda one: one.stop_ns)
    fenced = view.of("x-stop-fenced", "fenced", grace=view.grace)
    return Fault("when-stop", (("x-stop", {"tries": 1 + STOP_RETRIES}), *fenced, *hangs), (("hb-stop", {}),))


ANSWERS: tuple[Callable[[View], Fault | None], ...] = (
    _power, _frozen, process, _paused, one_link, _all_links, _card, _ping, idle, _boot, leave,
    service, start, stop,
)  # fmt: skip
