"""Resolve and validate the timers from ha.cf and hbcore.yaml.

Configured values are never adjusted. Omitted ones come from the profile named in hbcore.yaml, or from the standard
profile (keepalive 100 ms, deadtime 500 ms, initdead 12 s), and are listed as applied defaults.

If no error is reported, the resulting `Timing` has deadtime > 2 * keepalive, initdead >= deadtime, and values that fit
into a heartbeat packet. It also allows a safe lease: a group owner's lease can be renewed in time, and expires before a
peer takes over (docs/design/heartbeats.md#timing). The lease itself is computed in `hbcore.model.timing`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec import Struct
from msgspec.structs import replace

from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.values import format_config_time, format_time
from hbcore.model.config import MS, SECOND, AppliedDefault, Timing
from hbcore.model.timing import MAX_DEADTIME_MS, PROFILES, STANDARD, compute_lease_timing

MIN_KEEPALIVE_NS = 10 * MS  # half that of the fast profile; any shorter and heartbeats would saturate the host
MAX_KEEPALIVE_NS = 600 * SECOND  # five intervals fit into the maximum deadtime
MAX_DEADTIME_NS = MAX_DEADTIME_MS * MS  # peers do not accept a longer deadtime
HEARTBEATS_PER_DEADTIME = 5  # as in the standard profile
# The defaults of Linux-HA heartbeat, for `AppliedDefault`.
LEGACY_KEEPALIVE_NS = 1 * SECOND
LEGACY_DEADTIME_NS = 30 * SECOND


class TimingSource(Struct, frozen=True):
    """The timers set in one file, as option -> (nanoseconds, line), and the report for that file."""

    times: Mapping[str, tuple[int, int]]
    report: ProblemReport


class TimerSetting(Struct, frozen=True):
    """The configured value of one timer, and where it is set."""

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
    """Compute all timers from the configured ones. Each problem is reported against the file that must change.

    A timer may be set in only one file. A named profile fixes keepalive and deadtime, and the files must not contradict
    it; they may override its other timers. Without a profile:

    - If only keepalive is set, deadtime is max(500 ms, 5 * keepalive).
    - If only deadtime is set, keepalive is a fifth of it, as in the standard profile. It never exceeds heartbeat's
      default of 1 s, nor what the lease allows.
    - If neither is set, both come from `default`.

    Args:
        ha: The timers in ha.cf.
        yaml: The timers in hbcore.yaml.
        profile: The profile named in hbcore.yaml, or "".
        profile_line: The line that names the profile.
        default: The timers to use if profile, keepalive and deadtime are all omitted.
        default_name: The profile name to show for `default`.

    Returns:
        The timers, and the defaults that were applied for omitted options.
    """
    settings = {option: TimerSetting(ns, line, ha.report) for option, (ns, line) in ha.times.items()}
    for option, (ns, line) in yaml.times.items():
        if option in settings:
            yaml.report.error(line, "timing-duplicate", option=option, location=settings[option].location)
        else:
            settings[option] = TimerSetting(ns, line, yaml.report)
    if {"keepalive", "deadtime"} & settings.keys():
        default = STANDARD
        default_name = "standard"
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
                "profile-conflict",
                profile=profile,
                keepalive=keepalive,
                deadtime=deadtime,
                timers=conflict_text,
            )
            return base, ()
    timing = _apply_defaults(base, settings, has_profile=bool(profile))
    _check_timers(timing, settings, has_profile=bool(profile))
    return timing, _list_applied_defaults(timing, settings, profile or default_name)


def _apply_defaults(base: Timing, settings: Mapping[str, TimerSetting], *, has_profile: bool) -> Timing:
    explicit = {option: setting.ns for option, setting in settings.items()}
    keepalive = explicit.get("keepalive", base.keepalive_ns)
    deadtime = explicit.get("deadtime", base.deadtime_ns)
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
        fence_delay_ns=explicit.get("fence_delay", base.fence_delay_ns),
    )


def _derive_keepalive(deadtime: int) -> int:
    """Return the default keepalive for a deadtime, both in ns: a fifth of the deadtime, but at most 1 s.

    It is shortened further if a group's owner could not otherwise renew its lease safely.
    """
    keepalive = max(MIN_KEEPALIVE_NS, min(LEGACY_KEEPALIVE_NS, deadtime // HEARTBEATS_PER_DEADTIME))
    return keepalive if _has_safe_lease(keepalive, deadtime) else _find_max_keepalive(keepalive, deadtime) or keepalive


def _check_timers(timing: Timing, settings: Mapping[str, TimerSetting], *, has_profile: bool) -> None:
    keepalive_ns = timing.keepalive_ns
    deadtime_ns = timing.deadtime_ns
    keepalive = settings.get("keepalive")
    deadtime = settings.get("deadtime")
    if keepalive and keepalive_ns < MIN_KEEPALIVE_NS:
        keepalive_ns = MIN_KEEPALIVE_NS  # check the other timers against the suggested value
        keepalive.report.error(
            keepalive.line,
            "keepalive-short",
            keepalive=format_config_time(keepalive.ns),
            min=format_config_time(keepalive_ns),
        )
    if keepalive and keepalive_ns > MAX_KEEPALIVE_NS:
        keepalive_ns = MAX_KEEPALIVE_NS
        keepalive.report.error(
            keepalive.line,
            "keepalive-long",
            keepalive=format_config_time(keepalive.ns),
            max=format_config_time(keepalive_ns),
        )
    if deadtime and deadtime_ns > MAX_DEADTIME_NS:
        deadtime_ns = MAX_DEADTIME_NS
        deadtime.report.error(
            deadtime.line,
            "deadtime-long",
            deadtime=format_config_time(deadtime.ns),
            max=format_config_time(deadtime_ns),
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
            min=format_config_time(deadtime_ns),
            max=format_config_time(MAX_DEADTIME_NS),
        )
    # The nodes lose contact up to one heartbeat interval apart, which could cancel out a shorter delay.
    if (setting := settings.get("fence_delay")) and not keepalive_ns < setting.ns <= MAX_DEADTIME_NS:
        setting.report.error(
            setting.line,
            "fence-delay-range",
            delay=format_config_time(setting.ns),
            min=format_config_time(keepalive_ns + MS),
            max=format_config_time(MAX_DEADTIME_NS),
        )
    if (setting := settings.get("deadping")) and setting.ns <= 2 * keepalive_ns:
        setting.report.error(
            setting.line,
            "deadping-short",
            deadping=format_config_time(setting.ns),
            min=format_config_time(2 * keepalive_ns + MS),
        )
    if (setting := settings.get("warntime")) and not keepalive_ns < setting.ns < deadtime_ns:
        code = "warntime-long" if setting.ns >= deadtime_ns else "warntime-short"
        setting.report.warning(
            setting.line, code, warntime=format_config_time(setting.ns), suggestion=format_config_time(deadtime_ns // 2)
        )


def _report_unsafe_lease(keepalive_ns: int, deadtime_ns: int, setting: TimerSetting, *, deadtime_only: bool) -> None:
    """Report that the deadtime is too short for the keepalive, and suggest the nearest values that work.

    The timers must leave room for an owner's lease, which heartbeats renew and which must expire before a peer takes
    over. With `deadtime_only`, only a deadtime is suggested.
    """
    code = "deadtime-twice-keepalive" if deadtime_ns <= 2 * keepalive_ns else "deadtime-lease"
    min_deadtime = _find_min_deadtime(keepalive_ns, deadtime_ns)
    if deadtime_only:  # the derived keepalive changes with the deadtime
        min_deadtime = MS * _bisect(
            lambda ms: _has_safe_lease(_derive_keepalive(ms * MS), ms * MS), deadtime_ns // MS, min_deadtime // MS
        )
    args = {
        "deadtime": format_config_time(deadtime_ns),
        "keepalive": format_config_time(keepalive_ns),
        "min_deadtime": format_config_time(min_deadtime),
    }
    max_keepalive = None if deadtime_only else _find_max_keepalive(keepalive_ns, deadtime_ns)
    fast = PROFILES["fast"]
    if max_keepalive is not None:
        args["max_keepalive"] = format_config_time(max_keepalive)
    elif (keepalive_ns, deadtime_ns) == (fast.keepalive_ns, fast.deadtime_ns):
        code += "-fast"
    else:
        code += "-only"
    setting.report.error(setting.line, code, **args)


def _list_applied_defaults(
    timing: Timing, settings: Mapping[str, TimerSetting], profile: str
) -> tuple[AppliedDefault, ...]:
    """List each omitted timer with its applied value and the value that heartbeat would have used."""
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
    """Return the shortest deadtime that is safe with this keepalive, in ns rounded to whole milliseconds.

    The search starts above `too_short`, a deadtime that is known to be unsafe.
    """
    return MS * _bisect(lambda ms: _has_safe_lease(keepalive, ms * MS), too_short // MS, (4 * keepalive + SECOND) // MS)


def _find_max_keepalive(too_long: int, deadtime: int) -> int | None:
    """Return the longest keepalive that is safe with this deadtime, in ns rounded to whole milliseconds, or None.

    The search stays below `too_long`, a keepalive that is known to be unsafe.
    """
    if not _has_safe_lease(MIN_KEEPALIVE_NS, deadtime):
        return None
    first_unsafe_ms = _bisect(
        lambda ms: not _has_safe_lease(ms * MS, deadtime), MIN_KEEPALIVE_NS // MS, -(-too_long // MS)
    )
    return (first_unsafe_ms - 1) * MS


def _bisect(predicate: Callable[[int], bool], low: int, high: int) -> int:
    """Return the smallest n in (low, high] that satisfies `predicate`.

    The predicate must be false at `low` and true at `high`, and change only once in between.
    """
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (low, middle) if predicate(middle) else (middle, high)
    return high
