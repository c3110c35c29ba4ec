"""Test that ha.cf is parsed as heartbeat parses it: times, directive order, links and ignored directives.

Most invalid inputs are in tests/support/config/invalid_configs.py.
"""

from __future__ import annotations

import re

import pytest

from hbcore.config.parsers import ha_cf, ha_cf_directives
from hbcore.config.syntax import values
from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.timing import TimingSource, resolve
from hbcore.model.config import MS, SECOND, AppliedDefault, Media, Severity, Timing
from hbcore.model.timing import compute_lease_timing
from tests.support.paths import ROOT

NODES = "node node1 node2\nmcast eth0 225.0.0.1 694 1 0\n"


def parse_valid(text: str) -> ha_cf.HaCf:
    """Parse `text` and assert that it has no errors."""
    parsed, problems = ha_cf.parse(text)
    assert [p for p in problems if p.severity is Severity.ERROR] == []
    return parsed


def codes(text: str) -> list[tuple[int, str]]:
    return [(p.location.line, p.code) for p in ha_cf.parse(text)[1]]


@pytest.mark.parametrize(
    "word, ns",
    [
        ("10", 10 * SECOND),
        ("1.5", 1500 * MS),
        (".5", 500 * MS),
        ("2.", 2 * SECOND),
        ("1500ms", 1500 * MS),
        ("1700msec", 1700 * MS),
        ("10MS", 10 * MS),
        ("500us", MS // 2),
        ("1500usec", 1500_000),
        ("1.5ms", 1500_000),
        ("0.000000001", 1),
        ("0", 0),
    ],
)
def test_valid_heartbeat_times_are_parsed(word: str, ns: int) -> None:
    assert values.parse_time_ns(word) == ns


@pytest.mark.parametrize(
    "word", ["2s", "2sec", "3m", "3min", "1h", "1hr", "2d", "abc", "-5", "1e3", "10,", "", "5msx", "٣"]
)
def test_invalid_times_are_rejected(word: str) -> None:
    assert isinstance(values.parse_time_ns(word), values.ParseFailure)


@pytest.mark.parametrize(
    "word, write",
    [("2s", "2"), ("3min", "180"), ("1.5s", "1500ms"), (".5m", "30000ms"), ("1H", "3600"), ("1d", "86400")],
)
def test_unsupported_time_unit_error_suggests_a_valid_value(word: str, write: str) -> None:
    failure = values.parse_time_ns(word)
    assert isinstance(failure, values.ParseFailure)
    assert dict(failure.args)["suggestion"] == write
    assert isinstance(values.parse_time_ns(write), int)


@pytest.mark.parametrize("ns", [MS, 350 * MS, SECOND, 2 * SECOND, 1500 * MS, 1500_000])
def test_formatted_time_round_trips(ns: int) -> None:
    assert values.parse_time_ns(values.format_config_time(ns)) == ns


@pytest.mark.parametrize("word", ["true", "on", "YES", "y", "1"])
def test_true_boolean_spellings_are_accepted(word: str) -> None:
    assert parse_valid(NODES + f"auto_failback {word}\n").auto_failback is True


@pytest.mark.parametrize("word", ["false", "OFF", "no", "N", "0"])
def test_false_boolean_spellings_are_accepted(word: str) -> None:
    assert parse_valid(NODES + f"auto_failback {word}\n").auto_failback is False


def test_legacy_auto_failback_means_on_and_is_reported() -> None:
    assert parse_valid(NODES + "auto_failback legacy\n").auto_failback is True
    assert codes(NODES + "auto_failback Legacy\n") == [(3, "failback-legacy")]


def test_whitespace_commas_comments_and_crlf_are_accepted() -> None:
    text = "\tnode  node1,node2 # both\r\n\r\n  # nothing\r\nmcast\teth0 225.0.0.1 694 1 0#close\r\n"
    text += "ping 10.0.0.1, 10.0.0.2\f\n"
    parsed = parse_valid(text)
    assert [(n.word, n.line) for n in parsed.nodes] == [("node1", 1), ("node2", 1)]
    assert [(p.word, p.line) for p in parsed.pings] == [("10.0.0.1", 5), ("10.0.0.2", 5)]
    assert parsed.links[0].location.line == 4


def test_node_names_are_lowercased() -> None:
    assert [n.word for n in parse_valid("node NODE1.Example.COM Node2\nucast eth0 10.0.0.2\n").nodes] == [
        "node1.example.com",
        "node2",
    ]


def test_udpport_applies_to_later_links_without_their_own_port() -> None:
    links = parse_valid("node a b\nudpport 700\nucast eth0 10.0.0.2\nmcast eth1 225.0.0.1 695 1 1\n").links
    assert [(link.media, link.port) for link in links] == [(Media.UCAST, 700), (Media.MCAST, 695)]
    assert links[1].loop is True
    assert parse_valid("node a b\nucast eth0 10.0.0.2\n").links[0].port == 694


def test_link_names_are_unique() -> None:
    text = "node a b\nucast eth0 10.0.0.2\nmcast eth0 225.0.0.1 694 1 0\nucast eth0.2 10.0.0.3\nucast eth0 10.0.0.4\n"
    assert [link.name for link in parse_valid(text).links] == ["eth0", "eth0#2", "eth0.2", "eth0#3"]


def test_repeated_directive_uses_the_last_value_and_is_reported() -> None:
    assert codes(NODES + "deadtime 10\ndeadtime 20\n") == [(4, "repeated")]
    assert parse_valid(NODES + "deadtime 10\ndeadtime 20\n").times["deadtime"] == (20 * SECOND, 4)


def test_logging_directives_and_cluster_name_are_parsed() -> None:
    parsed = parse_valid(
        NODES + "logfile /var/log/ha-log\ndebugfile /var/log/ha-debug\nlogfacility local0\ncluster web\n"
    )
    assert (parsed.logfile, parsed.debugfile, parsed.logfacility) == ("/var/log/ha-log", "/var/log/ha-debug", "local0")
    assert parsed.cluster == "web"
    assert parse_valid(NODES + "logfacility none\n").logfacility is None


IGNORED_DIRECTIVE_VALUES = {
    "apiauth": "ipfail uid=hacluster gid=haclient",
    "baud": "19200",
    "compression": "bz2",
    "coreroot": "/var/lib/heartbeat/cores",
    "crm_daemon_dir": "/usr/lib/heartbeat",
    "env": "quorum=majority",
    "hbgenmethod": "time",
    "msgfmt": "netstring",
    "uuidfrom": "nodename",
    "conn_logd_time": "60",
    "compression_threshold": "2",
    "debug": "1",
    "hopfudge": "1",
    "max_rexmit_delay": "250",
    "memreserve": "6500",
    "rtprio": "5",
}


@pytest.mark.parametrize("option", sorted(ha_cf_directives.IGNORED))
def test_ignored_directive_is_reported_once_and_has_no_effect(option: str) -> None:
    text = NODES + f"{option} {IGNORED_DIRECTIVE_VALUES.get(option, 'yes')}\n"
    (problem,) = ha_cf.parse(text)[1]
    assert (problem.location.line, problem.code) == (3, ha_cf_directives.IGNORED[option].code)
    assert problem.severity is not Severity.ERROR
    assert ha_cf.parse(text)[0] == ha_cf.parse(NODES)[0]


@pytest.mark.parametrize("option", sorted(ha_cf_directives.REJECTED))
def test_rejected_directive_gives_the_same_error_for_any_arguments(option: str) -> None:
    for rest in ("", " x", " /dev/ttyS0 y z"):
        (problem,) = ha_cf.parse(NODES + option + rest + "\n")[1]
        assert (problem.location.line, problem.code, problem.severity) == (
            3,
            ha_cf_directives.REJECTED[option],
            Severity.ERROR,
        )


def test_directive_tables_are_disjoint_and_documented() -> None:
    assert ha_cf_directives.SUPPORTED & ha_cf_directives.IGNORED.keys() == set()
    assert ha_cf_directives.SUPPORTED & ha_cf_directives.REJECTED.keys() == set()
    assert ha_cf_directives.IGNORED.keys() & ha_cf_directives.REJECTED.keys() == set()
    manual = set(re.findall(r"`([a-z_0-9]+)`", (ROOT / "docs/reference/ha.cf.md").read_text()))
    assert sorted(ha_cf_directives.KNOWN - manual) == []


@pytest.mark.parametrize("program", ["ipfail", "pingd"])
def test_respawn_of_ipfail_or_pingd_is_reported_as_built_in(program: str) -> None:
    assert codes(NODES + f"respawn hacluster /usr/lib/heartbeat/{program} -x\n") == [(3, "respawn-built-in")]


@pytest.mark.parametrize("line", ["crm off", "pacemaker no", "autojoin none", "autojoin None"])
def test_disabling_an_unsupported_feature_is_not_reported(line: str) -> None:
    assert codes(NODES + line + "\n") == []


# -- default times -----------------------------------------------------------------------------------------------------


def resolve_timing(**given: int) -> tuple[Timing, dict[str, AppliedDefault], list[str]]:
    """Resolve times given in milliseconds; return the timing, the defaults by option and the problem codes."""
    report = ProblemReport("ha.cf")
    times = {option: (ms * MS, n) for n, (option, ms) in enumerate(given.items(), 1)}
    timing, defaults = resolve(TimingSource(times, report), TimingSource({}, ProblemReport("hbcore.yaml")))
    return timing, {default.option: default for default in defaults}, [p.code for p in report.finish()]


def test_omitted_times_default_to_the_standard_profile() -> None:
    times, defaults, problem_codes = resolve_timing()
    assert times == Timing()
    assert list(defaults) == ["keepalive", "warntime", "deadtime", "initdead", "deadping"]
    assert problem_codes == []


@pytest.mark.parametrize("keepalive, deadtime", [(20, 500), (100, 500), (200, 1000), (2000, 10000)])
def test_deadtime_and_warntime_are_derived_from_keepalive(keepalive: int, deadtime: int) -> None:
    times, defaults, problem_codes = resolve_timing(keepalive=keepalive)
    assert (times.keepalive_ns, times.deadtime_ns, times.warntime_ns) == (
        keepalive * MS,
        deadtime * MS,
        deadtime * MS // 2,
    )
    assert defaults["deadtime"].heartbeat_default == "30 s"
    assert problem_codes == []


@pytest.mark.parametrize(
    "deadtime, keepalive, initdead", [(500, 100, 12000), (10000, 1000, 12000), (30000, 1000, 30000), (200, 25, 12000)]
)
def test_keepalive_initdead_and_deadping_are_derived_from_deadtime(
    deadtime: int, keepalive: int, initdead: int
) -> None:
    times, defaults, problem_codes = resolve_timing(deadtime=deadtime)
    assert (times.keepalive_ns, times.initdead_ns) == (keepalive * MS, initdead * MS)
    assert times.deadping_ns == deadtime * MS
    assert "deadtime" not in defaults
    assert problem_codes == []


@pytest.mark.parametrize(
    "given, theirs",
    [
        ({"deadtime": 30000}, "30 s"),
        ({"deadtime": 8000}, "16 s"),
        ({"deadtime": 10000}, "20 s"),
        ({"deadtime": 5000}, "12 s"),
    ],
)
def test_heartbeats_default_initdead_is_reported_correctly(given: dict[str, int], theirs: str) -> None:
    assert resolve_timing(**given)[1]["initdead"].heartbeat_default == theirs


def test_explicit_times_are_used_unchanged() -> None:
    times, defaults, problem_codes = resolve_timing(
        keepalive=2000, deadtime=30000, warntime=10000, initdead=120000, deadping=40000
    )
    assert times == Timing(2 * SECOND, 10 * SECOND, 30 * SECOND, 120 * SECOND, 40 * SECOND)
    assert defaults == {}
    assert problem_codes == []


@pytest.mark.parametrize("warntime, code", [(500, "warntime-long"), (900, "warntime-long"), (100, "warntime-short")])
def test_warntime_outside_the_useful_range_gives_a_warning(warntime: int, code: str) -> None:
    assert resolve_timing(warntime=warntime)[2] == [code]


@pytest.mark.parametrize("keepalive", [10, 20, 50, 100, 333, 1000, 2500, 60000])
@pytest.mark.parametrize("deadtime", [10, 100, 149, 300, 349, 1000, 5000, 59999])
def test_suggested_deadtime_and_keepalive_are_the_nearest_valid_values(keepalive: int, deadtime: int) -> None:
    report = ProblemReport("ha.cf")
    times = {"keepalive": (keepalive * MS, 1), "deadtime": (deadtime * MS, 2), "initdead": (86400 * SECOND, 3)}
    resolve(TimingSource(times, report), TimingSource({}, ProblemReport("hbcore.yaml")))
    errors = report.finish()
    if not errors:
        compute_lease_timing(Timing(keepalive_ns=keepalive * MS, deadtime_ns=deadtime * MS))
        assert deadtime > 2 * keepalive
        return
    args = dict(errors[0].args)
    longer = values.parse_time_ns(args["min_deadtime"])
    assert isinstance(longer, int)
    assert resolve_timing(keepalive=keepalive, deadtime=longer // MS, initdead=86400_000)[2] == []
    assert resolve_timing(keepalive=keepalive, deadtime=longer // MS - 1, initdead=86400_000)[2] != []
    if "shorten it" in args:
        shorter = values.parse_time_ns(args["shorten it"])
        assert isinstance(shorter, int)
        assert resolve_timing(keepalive=shorter // MS, deadtime=deadtime, initdead=86400_000)[2] == []
        assert resolve_timing(keepalive=shorter // MS + 1, deadtime=deadtime, initdead=86400_000)[2] != []


@pytest.mark.parametrize(
    "line, code",
    [
        ("cluster a/b", "cluster-bad"),
        ("mcast et/h0 225.0.0.1 694 1 0", "device-bad"),
        ("mcast a-device-with-a-long-name 225.0.0.1 694 1 0", "device-bad"),
        ("mcast eth1 all-hosts 694 1 0", "ipv4-bad"),
        ("mcast eth1 225.0.0.1 ha-cluster 1 0", "number-bad"),
        ("mcast eth1 224.0.0.18 694 1 0", "mcast-reserved"),
        ("udpport 700", "udpport-mcast"),
        ("node node_3-", "node-bad"),
        ("node " + "n" * 65, "node-bad"),
        ("autojoin maybe", "not-one-of"),
        ("baud 300", "not-one-of"),
        ("compression lz4", "not-one-of"),
        ("msgfmt xml", "not-one-of"),
        ("conn_logd_time 1m", "time-unit-integer"),
        ("deadping 1.5s", "time-unit"),
        ("deadping 2d", "time-too-long"),
        ("ping 10.0.0.1\nping 10.0.0.1", "ping-duplicate"),
        ("ping " + " ".join(f"10.0.0.{n}" for n in range(1, 18)), "too-many-ping-nodes"),
        ("\n".join(f"mcast eth{n} 225.0.0.1 694 1 0" for n in range(1, 65)), "too-many-links"),
        ("respawn root /usr/lib/heartbeat/mgmtd -v", "respawn-obsolete"),
        ("node ,", "no-value"),
        ("debug 256", "number-range"),
        ("respawn hacluster ipfail", "respawn-incomplete"),
        ("env a=1 b=2", "ignored-env"),
        ("stonith_host = * baytech secret", "unsupported-stonith"),
    ],
)
def test_invalid_or_out_of_range_value_is_reported_with_its_code(line: str, code: str) -> None:
    assert codes(NODES + line + "\n") == [(2 + len(line.split("\n")), code)]


def test_stonith_password_is_not_in_the_parse_result() -> None:
    for line in ("stonith_host * baytech 10.0.0.3 me hunter2", "stonith_host=* baytech 10.0.0.3 me hunter2"):
        assert "hunter2" not in repr(ha_cf.parse(NODES + line + "\n"))


def test_bcast_ipv6_and_serial_links_are_parsed() -> None:
    parsed = parse_valid(
        "node a b\nudpport 695\nudp eth0\nbcast eth1 eth2\nucast6 eth0 fe80:0::2%eth0\nucast6 eth0 FD00::2\n"
        "mcast6 eth1 ff15:0::694 694 2 1\nbaud 115200\nserial /dev/ttyS0 /dev/ttyUSB0\n"
    )
    assert [
        (link.name, link.media, link.device, link.target, link.port, link.ttl, link.loop, link.baud)
        for link in parsed.links
    ] == [
        ("eth0", Media.BCAST, "eth0", "", 695, 1, False, 0),
        ("eth1", Media.BCAST, "eth1", "", 695, 1, False, 0),
        ("eth2", Media.BCAST, "eth2", "", 695, 1, False, 0),
        ("eth0#2", Media.UCAST6, "eth0", "fe80::2", 695, 1, False, 0),
        ("eth0#3", Media.UCAST6, "eth0", "fd00::2", 695, 1, False, 0),
        ("eth1#2", Media.MCAST6, "eth1", "ff15::694", 694, 2, True, 0),
        ("ttyS0", Media.SERIAL, "/dev/ttyS0", "", 0, 1, False, 115200),
        ("ttyUSB0", Media.SERIAL, "/dev/ttyUSB0", "", 0, 1, False, 115200),
    ]


def test_baud_rate_with_a_non_ascii_digit_is_an_error() -> None:
    assert (1, "not-one-of") in codes("baud \u1369\n" + NODES)
