"""The times that apply: what the files say is kept, what they leave out is chosen and said.

Owns the choice (profile standard, 100/500 ms, initdead 12 s, or the profile named in hbcore.yaml), what the
two files may say beside each other, and the relations between times. The lease arithmetic itself is the engine's.
Invariant: a Timing returned without an error has a safe lease (safety.md 1), deadtime > 2 x keepalive, initdead >=
deadtime, and lies within what beats can say. Must not know lines' text, nor sentences.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec import Struct
from msgspec.structs import replace

from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.values import format_config_time, format_time
from hbcore.engine.membership.peer import MAX_DEADTIME_MS
from hbcore.model.config import MS, SECOND, AppliedDefault, Timing
from hbcore.model.timing import PROFILES, STANDARD, compute_lease_timing

MIN_KEEPALIVE_NS = 10 * MS  # half of profile fast; below it the machine does nothing else
MAX_KEEPALIVE_NS = 600 * SECOND  # five of them fit into the longest deadtime
MAX_DEADTIME_NS = MAX_DEADTIME_MS * MS  # the peer believes no longer one
HEARTBEATS_PER_DEADTIME = 5  # profile standard hears five beats in a deadtime
# heartbeat's own defaults, for `Chosen`
LEGACY_KEEPALIVE_NS = 1 * SECOND
LEGACY_DEADTIME_NS = 30 * SECOND


class TimingSource(Struct, frozen=True):
    """What one file says of times (option -> nanoseconds, line), and where its problems go."""

    times: Mapping[str, tuple[int, int]]
    report: ProblemReport


class TimerSetting(Struct, frozen=True):
    """A time as written, and the place."""

    ns: int
    line: int
    report: ProblemReport

    @property
    def location(self) -> str:
        return f"{self.report.file}:{self.line}"


def resolve(
    ha: TimingSource,
    yaml: TimingSource,
    profile: str = "",
    profile_line: int = 0,
    default: Timing = STANDARD,
    default_name: str = "standard",
) -> tuple[Timing, tuple[AppliedDefault, ...]]:
    """All times from those given; problems go to the notebook of the file that is to be changed.

    Each time is said in one file. A named profile gives keepalive and deadtime, which no file may say otherwise; the
    other times refine it. Without one, a keepalive alone: deadtime = max(500 ms, 5 x keepalive); a deadtime
    alone: a fifth of it, so that five beats fit as in profile standard, but never more than heartbeat's 1 s and never
    more than the lease allows. With neither: those of `standard`, which is
    called `name`.
    """
    settings = {option: TimerSetting(ns, line, ha.report) for option, (ns, line) in ha.times.items()}
    for option, (ns, line) in yaml.times.items():
        if option in settings:
            yaml.report.error(line, "timing-twice", option=option, place=settings[option].location)
        else:
            settings[option] = TimerSetting(ns, line, yaml.report)
    if {"keepalive", "deadtime"} & settings.keys():
        default, default_name = STANDARD, "standard"
    base = PROFILES.get(profile, default)
    if profile:
        fixed = {"keepalive": base.keepalive_ns, "deadtime": base.deadtime_ns}
        conflicts = [(o, settings[o]) for o, ns in fixed.items() if o in settings and settings[o].ns != ns]
        if conflicts:
            conflict_text = " and ".join(
                f"{option} {format_config_time(setting.ns)} ({setting.location})" for option, setting in conflicts
            )
            keepalive, deadtime = map(format_config_time, fixed.values())
            yaml.report.error(
                profile_line,
                "profile-other",
                profile=profile,
                keepalive=keepalive,
                deadtime=deadtime,
                theirs=conflict_text,
            )
            return base, ()
    timing = _apply_defaults(base, settings, has_profile=bool(profile))
    _check_timers(timing, settings, has_profile=bool(profile))
    return timing, _list_applied_defaults(timing, settings, profile or default_name)


def _apply_defaults(base: Timing, settings: Mapping[str, TimerSetting], *, has_profile: bool) -> Timing:
    explicit = {option: setting.ns for option, setting in settings.items()}
    keepalive, deadtime = explicit.get("keepalive", base.keepalive_ns), explicit.get("deadtime", base.deadtime_ns)
    if not has_profile and "deadtime" not in explicit and "keepalive" in explicit:
        deadtime = max(base.deadtime_ns, HEARTBEATS_PER_DEADTIME * keepalive)
    if not has_profile and "keepalive" not in explicit and "deadtime" in explicit:
        keepalive = _derive_keepalive(deadtime)
    return replace(
        base,
        keepalive_ns=keepalive,
        warntime_ns=explicit.get("warntime", deadtime // 2),
        deadtime_ns=deadtime,
        initdead_ns=explicit.get("initdead", max(base.initdead_ns, deadtime)),
        deadping_ns=explicit.get("deadping", deadtime),
        grace_ns=explicit.get("grace", base.grace_ns),
        stop_allowance_ns=explicit.get("stop_allowance", base.stop_allowance_ns),
    )


def _derive_keepalive(deadtime: int) -> int:
    """The keepalive that a deadtime alone takes: a fifth of it, or less where the lease asks for that."""
    keepalive = max(MIN_KEEPALIVE_NS, min(LEGACY_KEEPALIVE_NS, deadtime // HEARTBEATS_PER_DEADTIME))
    return keepalive if _has_safe_lease(keepalive, deadtime) else _find_max_keepalive(keepalive, deadtime) or keepalive


def _check_timers(timing: Timing, settings: Mapping[str, TimerSetting], *, has_profile: bool) -> None:
    keepalive_ns, deadtime_ns = timing.keepalive_ns, timing.deadtime_ns
    keepalive, deadtime = settings.get("keepalive"), settings.get("deadtime")
    if keepalive and keepalive_ns < MIN_KEEPALIVE_NS:
        keepalive_ns = MIN_KEEPALIVE_NS  # the rest is judged by what is offered instead
        keepalive.report.error(
            keepalive.line,
            "keepalive-short",
            keepalive=format_config_time(keepalive.ns),
            least=format_config_time(keepalive_ns),
        )
    if keepalive and keepalive_ns > MAX_KEEPALIVE_NS:
        keepalive_ns = MAX_KEEPALIVE_NS
        keepalive.report.error(
            keepalive.line,
            "keepalive-long",
            keepalive=format_config_time(keepalive.ns),
            most=format_config_time(keepalive_ns),
        )
    if deadtime and deadtime_ns > MAX_DEADTIME_NS:
        deadtime_ns = MAX_DEADTIME_NS
        deadtime.report.error(
            deadtime.line,
            "deadtime-long",
            deadtime=format_config_time(deadtime.ns),
            most=format_config_time(deadtime_ns),
        )
    culprit = deadtime or keepalive
    if culprit and not has_profile and not _has_safe_lease(keepalive_ns, deadtime_ns):
        _report_unsafe_lease(keepalive_ns, deadtime_ns, culprit, deadtime_only=keepalive is None)
    if (setting := settings.get("initdead")) and setting.ns < deadtime_ns:
        setting.report.error(
            setting.line,
            "initdead-short",
            initdead=format_config_time(setting.ns),
            deadtime=format_config_time(deadtime_ns),
        )
    if (setting := settings.get("grace")) and not deadtime_ns <= setting.ns <= MAX_DEADTIME_NS:
        setting.report.error(
            setting.line,
            "grace-range",
            grace=format_config_time(setting.ns),
            least=format_config_time(deadtime_ns),
            most=format_config_time(MAX_DEADTIME_NS),
        )
    if (setting := settings.get("deadping")) and setting.ns <= 2 * keepalive_ns:
        setting.report.error(
            setting.line,
            "deadping-short",
            deadping=format_config_time(setting.ns),
            least=format_config_time(2 * keepalive_ns + MS),
        )
    if (setting := settings.get("warntime")) and not keepalive_ns < setting.ns < deadtime_ns:
        code = "warntime-late" if setting.ns >= deadtime_ns else "warntime-early"
        setting.report.warning(
            setting.line, code, warntime=format_config_time(setting.ns), write=format_config_time(deadtime_ns // 2)
        )


def _report_unsafe_lease(keepalive_ns: int, deadtime_ns: int, setting: TimerSetting, *, deadtime_only: bool) -> None:
    """No safe lease: name the nearest deadtime and the nearest keepalive that have one."""
    code = "deadtime-twice-keepalive" if deadtime_ns <= 2 * keepalive_ns else "deadtime-lease"
    min_deadtime = _find_min_deadtime(keepalive_ns, deadtime_ns)
    if deadtime_only:  # then the keepalive grows and shrinks with it
        min_deadtime = MS * _bisect(
            lambda ms: _has_safe_lease(_derive_keepalive(ms * MS), ms * MS), deadtime_ns // MS, min_deadtime // MS
        )
    args = {
        "deadtime": format_config_time(deadtime_ns),
        "keepalive": format_config_time(keepalive_ns),
        "longer": format_config_time(min_deadtime),
    }
    max_keepalive = None if deadtime_only else _find_max_keepalive(keepalive_ns, deadtime_ns)
    fast = PROFILES["fast"]
    if max_keepalive is not None:
        args["shorter"] = format_config_time(max_keepalive)
    elif (keepalive_ns, deadtime_ns) == (fast.keepalive_ns, fast.deadtime_ns):
        code += "-fast"
    else:
        code += "-only"
    setting.report.error(setting.line, code, **args)


def _list_applied_defaults(
    timing: Timing, settings: Mapping[str, TimerSetting], profile: str
) -> tuple[AppliedDefault, ...]:
    """What the files left out: ours, and what heartbeat would have taken beside what the files do say."""
    deadtime = settings["deadtime"].ns if "deadtime" in settings else LEGACY_DEADTIME_NS
    values = {
        "keepalive": (timing.keepalive_ns, LEGACY_KEEPALIVE_NS),
        "warntime": (timing.warntime_ns, deadtime // 2),
        "deadtime": (timing.deadtime_ns, LEGACY_DEADTIME_NS),
        "initdead": (timing.initdead_ns, _compute_legacy_initdead(deadtime)),
        "deadping": (timing.deadping_ns, deadtime),
    }
    return tuple(
        AppliedDefault(option, format_time(applied), format_time(legacy), profile)
        for option, (applied, legacy) in values.items()
        if option not in settings
    )


def _compute_legacy_initdead(deadtime: int) -> int:
    if deadtime > 10 * SECOND:
        return deadtime
    return 2 * deadtime if deadtime >= 6 * SECOND else 12 * SECOND


def _has_safe_lease(keepalive: int, deadtime: int) -> bool:
    try:
        compute_lease_timing(Timing(keepalive_ns=keepalive, deadtime_ns=deadtime))
    except ValueError:
        return False
    return deadtime > 2 * keepalive


def _find_min_deadtime(keepalive: int, too_short: int) -> int:
    """The shortest deadtime above `too_short`, in whole milliseconds, that this keepalive can have."""
    return MS * _bisect(lambda ms: _has_safe_lease(keepalive, ms * MS), too_short // MS, (4 * keepalive + SECOND) // MS)


def _find_max_keepalive(too_long: int, deadtime: int) -> int | None:
    """The longest keepalive, in whole milliseconds, that this deadtime can have; None where there is none."""
    if not _has_safe_lease(MIN_KEEPALIVE_NS, deadtime):
        return None
    first_unsafe_ms = _bisect(
        lambda ms: not _has_safe_lease(ms * MS, deadtime), MIN_KEEPALIVE_NS // MS, -(-too_long // MS)
    )
    return (first_unsafe_ms - 1) * MS


def _bisect(predicate: Callable[[int], bool], low: int, high: int) -> int:
    """The smallest n in low+1..high with true(n), which is false at low and true at high and flips once."""
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (low, middle) if predicate(middle) else (middle, high)
    return high
