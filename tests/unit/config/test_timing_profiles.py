"""Test timing profiles, times split between ha.cf and hbcore.yaml, and guard modes.

Every value that `hbctl config check` suggests in an error must itself be accepted.
"""

from __future__ import annotations

import itertools

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from hbcore.admin.check.preflight import format_problems
from hbcore.config.syntax import values
from hbcore.model.config import MS, SECOND, AppliedDefault, GuardMode, Severity, Timing
from hbcore.model.timing import PROFILES
from tests.support.config.profiles import config_errors, parse_config, parse_valid

# -- profiles ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("profile", PROFILES)
def test_profile_sets_all_times_and_is_named_in_applied_defaults(profile: str) -> None:
    config = parse_valid("", f"profile: {profile}\n")
    assert config.timing == PROFILES[profile]
    assert {default.profile for default in config.applied_defaults} == {profile}
    assert [default.option for default in config.applied_defaults] == [
        "keepalive",
        "warntime",
        "deadtime",
        "initdead",
        "deadping",
        "auto_failback",
    ]


def test_default_profile_is_standard() -> None:
    assert parse_valid("", "").timing == PROFILES["standard"] == Timing()
    assert {default.profile for default in parse_valid("", "").applied_defaults} == {"standard"}
    assert parse_valid("", "").digest() == parse_valid("", "profile: standard\n").digest()


def test_configuration_may_repeat_a_profiles_keepalive_and_override_other_times() -> None:
    config = parse_valid("keepalive 20ms\ninitdead 30\n", "profile: fast\ntiming: {warntime: 60ms, deadping: 1}\n")
    fast = PROFILES["fast"]
    assert (config.timing.warntime_ns, config.timing.initdead_ns, config.timing.deadping_ns) == (
        60 * MS,
        30 * SECOND,
        SECOND,
    )
    assert (config.timing.keepalive_ns, config.timing.deadtime_ns) == (fast.keepalive_ns, fast.deadtime_ns)
    assert (config.timing.token_ns, config.timing.slack_ns, config.timing.max_lease_ns) == (15 * MS, 10 * MS, 50 * MS)
    assert config.applied_defaults == (
        AppliedDefault("deadtime", "100 ms", "30 s", "fast"),
        AppliedDefault("auto_failback", "on", "legacy", "fast"),
    )


@pytest.mark.parametrize(
    "times, yaml, line, theirs",
    [
        ("deadtime 10\n", "profile: fast\n", 2, "deadtime 10 (ha.cf:4)"),
        ("deadtime 100ms\nkeepalive 50ms\n", "profile: fast\n", 2, "keepalive 50ms (ha.cf:5)"),
        ("keepalive 2\ndeadtime 30\n", "profile: wan\n", 2, "keepalive 2 (ha.cf:4) and deadtime 30 (ha.cf:5)"),
        ("", "timing: {deadtime: 2}\nprofile: vm\n", 3, "deadtime 2 (hbcore.yaml:2)"),
        ("keepalive 1ms\ninitdead 1ms\n", "profile: standard\n", 2, "keepalive 1ms (ha.cf:4)"),
    ],
)
def test_keepalive_or_deadtime_conflicting_with_the_profile_is_one_error(
    times: str, yaml: str, line: int, theirs: str
) -> None:
    (text,) = config_errors(times, yaml)
    assert text.startswith(f"hbcore.yaml:{line}: error: profile ") and theirs in text


@pytest.mark.parametrize(
    "profile, near",
    [("fst", "fast"), ("Fast", "fast"), ("vn", ""), ("standart", "standard"), ("", ""), ("lan", "")],
)
def test_unknown_profile_error_suggests_only_a_close_name(profile: str, near: str) -> None:
    (text,) = config_errors("", f"profile: {profile}\n")
    assert text.startswith("hbcore.yaml:2: error: profile cannot be ") and "standard, fast, vm, wan" in text
    assert f"did you mean {near}?" in text if near else "did you mean" not in text


# -- times in either file ----------------------------------------------------------------------------------------------


def test_times_may_be_set_in_either_file() -> None:
    both = parse_valid("keepalive 200ms\n", "timing:\n  deadtime: 2\n  initdead: 20\n")
    assert both.timing == parse_valid("keepalive 200ms\ndeadtime 2\ninitdead 20\n", "").timing
    assert both.digest() == parse_valid("", "timing: {keepalive: 200ms, deadtime: 2, initdead: 20}\n").digest()
    assert [default.option for default in both.applied_defaults] == ["warntime", "deadping", "auto_failback"]


def test_time_set_in_both_files_is_rejected() -> None:
    assert config_errors("deadtime 2\n", "timing:\n  deadtime: 2\n") == [
        "hbcore.yaml:3: error: deadtime is already set in ha.cf:4: remove one of the two"
    ]


def test_inconsistent_time_is_reported_in_the_file_that_sets_it() -> None:
    (deadtime,) = config_errors("keepalive 400ms\n", "timing: {deadtime: 500ms}\n")
    assert deadtime.startswith("hbcore.yaml:2: error: deadtime 500ms must be more than twice keepalive 400ms")
    (initdead,) = config_errors("deadtime 20\n", "timing: {initdead: 10}\n")
    assert initdead.startswith("hbcore.yaml:2: error: initdead 10 must not be shorter")
    (deadping,) = config_errors("deadping 100ms\n", "timing: {keepalive: 100ms}\n")
    assert deadping.startswith("ha.cf:4: error: deadping 100ms")


def test_fast_times_without_the_profile_are_rejected_with_a_hint() -> None:
    (text,) = config_errors("keepalive 20ms\ndeadtime 100ms\n", "")
    assert "deadtime 190ms or more" in text and "`profile: fast`" in text
    assert parse_valid("keepalive 20ms\ndeadtime 100ms\n", "profile: fast\n").timing == PROFILES["fast"]


# -- suggested values --------------------------------------------------------------------------------------------------

TIMES = st.one_of(st.integers(1, 2_000), st.integers(1_000, 100_000), st.integers(100_000, 86_400_000)).map(
    lambda ms: ms * MS
)
LIMIT_ARGS = {
    "keepalive-short": ("keepalive", "min"),
    "keepalive-long": ("keepalive", "max"),
    "deadtime-long": ("deadtime", "max"),
}


def format_times(keepalive: int, deadtime: int, place: str) -> tuple[str, str]:
    """Return the ha.cf and hbcore.yaml text that sets both times, given in nanoseconds.

    `place` is "ha.cf" or "yaml" to put both in that file, or the name of the one option that goes in ha.cf.
    """
    options = {"keepalive": values.format_config_time(keepalive), "deadtime": values.format_config_time(deadtime)}
    in_ha = "".join(f"{option} {word}\n" for option, word in options.items() if place in ("ha.cf", option))
    in_yaml = "".join(f"  {option}: {word}\n" for option, word in options.items() if place not in ("ha.cf", option))
    return in_ha + "initdead 86400\n", f"timing:\n{in_yaml}" if in_yaml else ""


@pytest.mark.system
@settings(max_examples=300)
@example(400 * MS, 500 * MS, "ha.cf")
@example(1 * MS, 5 * MS, "ha.cf")
@example(10 * MS, 150 * MS, "keepalive")
@example(1000 * SECOND, 7200 * SECOND, "deadtime")
@example(1000 * SECOND, 100 * MS, "yaml")
@example(1796 * SECOND, 3600 * SECOND, "ha.cf")
@given(TIMES, TIMES, st.sampled_from(["ha.cf", "yaml", "keepalive", "deadtime"]))
def test_suggested_times_are_accepted_without_further_problems(keepalive: int, deadtime: int, place: str) -> None:
    config, problems = parse_config(*format_times(keepalive, deadtime, place))
    errors = [p for p in problems if p.severity is Severity.ERROR]
    if not errors:
        assert config is not None
        assert (config.timing.keepalive_ns, config.timing.deadtime_ns) == (keepalive, deadtime)  # not adjusted
        return
    requested = {"keepalive": keepalive, "deadtime": deadtime}
    suggestions: list[tuple[str, str]] = []
    for problem in errors:
        args = dict(problem.args)
        if problem.code in LIMIT_ARGS:
            option, name = LIMIT_ARGS[problem.code]
            requested[option] = parse_time(args[name])
        else:
            suggestions += [
                (option, args[name])
                for option, name in (("deadtime", "min_deadtime"), ("keepalive", "max_keepalive"))
                if name in args
            ]
        assert all(
            args[name] in format_problems([problem])[0]
            for name in ("min_deadtime", "max_keepalive", "min", "max")
            if name in args
        )
    for suggested in [{**requested, option: parse_time(word)} for option, word in suggestions] or [requested]:
        config, problems = parse_config(*format_times(suggested["keepalive"], suggested["deadtime"], place))
        assert problems == () and config is not None


@pytest.mark.parametrize("deadtime", [30, 162, 169])
def test_suggested_deadtime_accounts_for_the_derived_keepalive(deadtime: int) -> None:
    (message,) = [text for text in config_errors(f"deadtime {deadtime}ms\n", "") if "deadtime" in text]
    assert "170ms or more" in message
    assert parse_valid("deadtime 170ms\n", "").timing.keepalive_ns == 10 * MS


def parse_time(word: str) -> int:
    ns = values.parse_time_ns(word)
    assert isinstance(ns, int)
    return ns


# -- the guard ------------------------------------------------------------------------------------------------------

MIXED = "node1 10.0.0.1 httpd\nnode2 10.0.0.2 db\nnode1 named\n"  # non-exclusive, exclusive, no address


def guard_modes(yaml: str, groups: str = MIXED) -> list[GuardMode]:
    return [g.guard for g in parse_valid("", yaml, groups).groups]


def test_guard_defaults_to_auto_and_group_setting_overrides_global() -> None:
    auto, required, off = GuardMode.AUTO, GuardMode.REQUIRED, GuardMode.OFF
    assert guard_modes("") == guard_modes("guard: auto\n") == [auto, auto, auto]
    assert guard_modes("guard: required\n") == [required, auto, auto]  # the others cannot be gated
    assert guard_modes("guard: off\n") == [off, off, off]
    assert guard_modes("groups:\n  10.0.0.1: {guard: required}\n") == [required, auto, auto]
    assert guard_modes("guard: off\ngroups:\n  10.0.0.1: {guard: auto}\n") == [auto, off, off]
    assert guard_modes("guard: required\ngroups:\n  10.0.0.1: {guard: off}\n  10.0.0.2: {exclusive: false}\n") == [
        off,
        required,
        auto,
    ]


@pytest.mark.parametrize(
    "yaml, line, word",
    [
        ("groups:\n  10.0.0.2: {guard: required}\n", 3, "only non-exclusive groups"),
        ("groups:\n  10.0.0.1:\n    exclusive: true\n    guard: required\n", 5, "only non-exclusive groups"),
        ("groups:\n  named: {guard: required}\n", 3, "no virtual IP"),
        ("guard: required\ngroups:\n  10.0.0.1: {exclusive: true}\n", 2, "nothing to guard"),
    ],
)
def test_required_guard_is_rejected_where_it_cannot_work(yaml: str, line: int, word: str) -> None:
    (text,) = config_errors("", yaml, MIXED)
    assert text.startswith(f"hbcore.yaml:{line}: ") and word in text and text.endswith("use `guard: auto`")


def test_guard_mode_changes_the_config_and_group_digests() -> None:
    def digests(yaml: str) -> tuple[int, int]:
        config = parse_valid("", yaml)
        return config.digest(), config.groups[0].digest()

    by_mode = [digests(f"guard: {guard}\n") for guard in GuardMode]
    assert all(a[0] != b[0] and a[1] != b[1] for a, b in itertools.combinations(by_mode, 2))
    assert digests("") == digests("guard: auto\n")
