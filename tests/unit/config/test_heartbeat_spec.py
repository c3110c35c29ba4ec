"""Test compatibility with heartbeat 3.0.6: every directive, and cases E1 to E3.

tests/data/heartbeat-cases.txt defines the cases: E1 is the time syntax, E2 the order, fields and file mode of
authkeys, and E3 the haresources syntax. The configuration of heartbeat's BasicSanityCheck is tested too.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.config.parsers import ha_cf, haresources
from hbcore.config.parsers.ha_cf_directives import IGNORED, KNOWN, REJECTED, SUPPORTED
from hbcore.model.config import MS, Severity
from tests.support.config.invalid_configs import BASE, write_config

# Every directive of heartbeat 3.0.6. The tests do not depend on which list a directive is in.
CORE_DIRECTIVES = """
node autojoin cluster keepalive deadtime warntime initdead deadping mcast ucast ping udpport logfacility logfile
debugfile respawn pacemaker crm auto_failback
"""
TUNING_DIRECTIVES = """
uuidfrom hbgenmethod conn_logd_time max_rexmit_delay baud hopfudge use_logd syslogmsgfmt log_badpack debug coredumps
coreroot realtime rtprio memreserve msgfmt compression compression_threshold traditional_compression env normalpoll
use_apphbd apiauth crm_daemon_dir crmd_spawns_pengine record_config_changes record_pengine_inputs enable_config_writes
"""
OTHER_DIRECTIVES = """
quorum_server bcast udp mcast6 ucast6 serial ping6 ping_group hbaping rds tipc watchdog failfast nice_failback stonith
stonith_host
"""


def check_messages(tmp_path: Path, **changed: str) -> list[str]:
    """Return the errors and warnings for `BASE` with some files replaced; `ha_cf` replaces ha.cf."""
    files = {**BASE, **{name.replace("_", "."): text for name, text in changed.items()}}
    problems = run_preflight(write_config(tmp_path / "ha.d", files), check_host=False).problems
    return [line for line in format_problems(problems) if ": note: " not in line]


# -- every directive ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("word", [*CORE_DIRECTIVES.split(), *TUNING_DIRECTIVES.split(), *OTHER_DIRECTIVES.split()])
def test_every_heartbeat_directive_is_recognized(word: str) -> None:
    assert word in KNOWN
    _, problems = ha_cf.parse(f"{word} 1 2 3\n")
    assert not any(p.code.startswith("unknown") for p in problems)
    if word in IGNORED or word in REJECTED:
        assert [p.location.line for p in problems if p.location.line] == [1]
        message = next(line for line in format_problems(problems) if line.startswith("ha.cf:1: "))
        assert any(
            advice in message for advice in (": use ", "valid values", "must be", "remove ", "has no effect: ")
        ), message


def test_only_site_and_weight_are_known_beyond_heartbeats_directives() -> None:
    everything = {*CORE_DIRECTIVES.split(), *TUNING_DIRECTIVES.split(), *OTHER_DIRECTIVES.split()}
    assert everything <= KNOWN
    assert KNOWN - everything == {"site", "weight"}
    assert not SUPPORTED & IGNORED.keys() and not SUPPORTED & REJECTED.keys() and not IGNORED.keys() & REJECTED.keys()


@pytest.mark.parametrize("helper", ["ipfail", "pingd", "mgmtd", "dopd", "ccm", "stonithd", "lrmd", "ha_logd"])
def test_respawn_helper_is_recognized_by_name_even_if_not_installed(helper: str, tmp_path: Path) -> None:
    assert not Path(f"/nowhere/{helper}").exists()
    ha = BASE["ha.cf"] + f"respawn hacluster /nowhere/{helper} -x\n"
    result = run_preflight(write_config(tmp_path / "ha.d", {**BASE, "ha.cf": ha}), check_host=False)
    (line,) = [line for line in format_problems(result.problems) if line.startswith("ha.cf:10: ")]
    severity = "error" if helper == "dopd" else "note"  # without dopd, stale DRBD data can be promoted
    assert line.startswith(f"ha.cf:10: {severity}: {helper} ") and (result.config is None) is (helper == "dopd")


def test_nodeinfo_file_gives_a_warning(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    (directory / "nodeinfo").write_text("node2\n")
    messages = format_problems(run_preflight(directory, check_host=False).problems)
    assert any(line.startswith("nodeinfo: warning: ") and "uname -n" in line for line in messages)


# -- E1: times ---------------------------------------------------------------------------------------------------------

# Maps input to (heartbeat's result in ms, or None for an error; hbcore's result in ns, or part of its error).
TIMES: dict[str, tuple[int | None, int | str]] = {
    "10": (10_000, 10_000 * MS),
    "1.5": (1500, 1500 * MS),
    ".5": (500, 500 * MS),
    "1.7": (1700, 1700 * MS),
    "1500ms": (1500, 1500 * MS),
    "1700msec": (1700, 1700 * MS),
    "10MS": (10, 10 * MS),
    "500us": (1, 500_000),  # heartbeat rounds to whole milliseconds
    "1500usec": (2, 1_500_000),
    "1.5ms": (2, 1_500_000),
    "10,": (10_000, 10_000 * MS),  # a comma separates values, and there is only one
    "2s": (None, "use 2 (seconds) or 2000ms"),
    "2sec": (None, "use 2 (seconds) or 2000ms"),
    "3m": (None, "use 180 (seconds)"),
    "3min": (None, "use 180 (seconds)"),
    "1h": (None, "use 3600 (seconds)"),
    "1hr": (None, "use 3600 (seconds)"),
    "2d": (None, "maximum of one day"),
    "abc": (None, "not a valid duration"),
    "-5": (None, "not a valid duration"),
    "1e3": (None, "not a valid duration"),
    "5msx": (5, 5 * MS),  # heartbeat checks only the start of the unit
    "10 ms": (None, "deadping 10ms"),  # "ms" is parsed as a second, invalid value
    "10 20": (20_000, 20_000 * MS),  # heartbeat uses the last value
    "0": (0, "cannot be 0"),
}


@pytest.mark.parametrize("word", TIMES)
def test_e1_time_is_parsed_or_rejected_as_specified(word: str) -> None:
    expected = TIMES[word][1]
    parsed, problems = ha_cf.parse(f"deadping {word}\nnode a b\nmcast eth0 225.0.0.1 694 1 0\n")
    errors = [line for line in format_problems(problems) if "warning" not in line]
    if isinstance(expected, int):
        assert errors == [] and parsed.times == {"deadping": (expected, 1)}
    else:
        (line,) = errors
        assert line.startswith("ha.cf:1: ") and expected in line and parsed.times == {}


# -- E2: authkeys ------------------------------------------------------------------------------------------------------

KEY = "6b1f0c9a7e2d4f58b3a1c0d9e8f70615"


@pytest.mark.parametrize(
    "text, line, word",
    [
        (f"1 sha256 {KEY}\nauth 1\n", 2, "must come before its key (line 1)"),
        (f"auth 2\n1 sha256 {KEY}\n", 1, "key 2 is not defined"),
        (f"auth 1\n1 crc {KEY}\n", 2, "crc does not accept a key"),
        ("auth 1\n1 sha256\n", 2, "requires a key"),
        (f"auth 16\n16 sha256 {KEY}\n", 1, "0 to 15"),
        (f"1 sha256 {KEY}\n", 0, "no signing key is selected"),
    ],
)
def test_e2_invalid_order_or_fields_are_reported_without_the_key(
    text: str, line: int, word: str, tmp_path: Path
) -> None:
    messages = [message for message in check_messages(tmp_path, authkeys=text) if "warning" not in message]
    assert messages[0].startswith(f"authkeys:{line}: " if line else "authkeys: ") and word in messages[0]
    assert KEY not in "".join(messages)


def test_e2_key_may_contain_a_hash_and_have_id_zero(tmp_path: Path) -> None:
    text = f"# the keys\nauth 0\n0 sha256 {KEY}#{KEY}\n"
    result = run_preflight(write_config(tmp_path / "ha.d", {**BASE, "authkeys": text}), check_host=False)
    assert result.keys is not None and result.keys.signing_key.secret == f"{KEY}#{KEY}".encode()


# Heartbeat checks only the read bits of group and others, so it accepts 0620 and 0601.
@pytest.mark.parametrize("mode", [0o640, 0o660, 0o620, 0o604, 0o602, 0o601, 0o644, 0o777])
def test_e2_authkeys_accessible_to_group_or_others_is_rejected(mode: int, tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    (directory / "authkeys").chmod(mode)
    result = run_preflight(directory, check_host=False)
    (line,) = [line for line in format_problems(result.problems) if line.startswith("authkeys")]
    assert (
        line == f"authkeys: error: mode {mode:04o} gives other users access to the keys: chmod 600 {directory}/authkeys"
    )
    assert result.config is None and result.keys is None


@pytest.mark.parametrize("mode", [0o600, 0o400])
def test_e2_authkeys_accessible_only_to_its_owner_is_accepted(mode: int, tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    (directory / "authkeys").chmod(mode)
    assert run_preflight(directory, check_host=False).keys is not None


# -- E3: haresources ---------------------------------------------------------------------------------------------------


def parse_groups(text: str) -> tuple[list[tuple[str, list[str]]], list[str]]:
    parsed, problems = haresources.parse(text)
    return [(g.node, [r.name for r in g.resources]) for g in parsed], format_problems(problems)


def test_e3_comment_on_a_continued_line_is_not_parsed_as_resources() -> None:
    """Heartbeat parses the comment as three resources."""
    parsed, messages = parse_groups("node1 10.0.0.1 \\\n   httpd # the web\n")
    assert parsed == [("node1", ["10.0.0.1", "httpd"])]
    assert (
        len(messages) == 1 and messages[0].startswith("haresources:2: warning: ") and "line of its own" in messages[0]
    )
    parsed, messages = parse_groups("node1 10.0.0.1 \\ # the address\n   httpd\n")
    assert (
        parsed == []
        and len(messages) == 1
        and messages[0].startswith("haresources:1: ")
        and "line of its own" in messages[0]
    )


def test_e3_node_names_are_not_regular_expressions(tmp_path: Path) -> None:
    """Heartbeat treats `node.c` as a regular expression, which also matches nodeXc."""
    ha = BASE["ha.cf"].replace("node node1\nnode node2", "node node.c nodeXc")
    config = run_preflight(
        write_config(tmp_path / "a", {**BASE, "ha.cf": ha, "haresources": "node.c 10.0.0.1\nnodexc 10.0.0.2\n"}),
        check_host=False,
    ).config
    assert config is not None
    assert [(g.name, g.prefer[0]) for g in config.groups] == [("10.0.0.1", "node.c"), ("10.0.0.2", "nodexc")]
    messages = check_messages(tmp_path, ha_cf=BASE["ha.cf"], haresources="node. 10.0.0.1\n")
    assert messages and messages[0].startswith("haresources:1: ")


def test_e3_groups_with_the_same_first_resource_are_not_merged() -> None:
    """Heartbeat joins the two lines and treats the second node name as a resource."""
    parsed, messages = parse_groups("node1 10.0.0.1 httpd\nnode2 10.0.0.1 named\n")
    assert parsed == [("node1", ["10.0.0.1", "httpd"])]
    assert len(messages) == 1 and messages[0].startswith("haresources:2: ") and "line 1" in messages[0]


def test_e3_ipv6_address_is_not_split_into_arguments() -> None:
    """Heartbeat splits it into the arguments `fe80` and `1/64`."""
    parsed, messages = parse_groups("node1 IPv6addr::fe80::1/64/eth0 IPv6addr::2001:db8::5/64 2001:db8:0:0:0:0:0:6\n")
    assert (parsed, messages) == ([("node1", ["fe80::1", "2001:db8::5", "2001:db8::6"])], [])


@pytest.mark.parametrize("word", ["1.2.3.4.5", "300.1.2.3x", "1.2.3.4/eth0", "IPaddr::1.2.3.4::24"])
def test_e3_resource_that_heartbeat_misparses_is_rejected(word: str) -> None:
    parsed, messages = parse_groups(f"node1 {word} httpd\n")
    assert parsed == [] and len(messages) == 1 and messages[0].startswith("haresources:1: ")


# -- BasicSanityCheck --------------------------------------------------------------------------------------------------


def test_basic_sanity_check_configuration_gives_the_expected_errors(tmp_path: Path) -> None:
    """Its times are valid. The crc key, the loopback ping node, `stonith_host` and the broadcast VIP are errors."""
    files = {
        "ha.cf": "keepalive 10ms\ndeadtime 5\ninitdead 5\nmcast lo 225.224.223.222 694 1 1\nping 127.0.0.1\n"
        "ping_group pings 127.0.0.1\nstonith_host * null vm dummy\nnode vm dummy\n",
        "authkeys": f"auth 1\n1 sha1 {KEY}\n2 md5 {KEY}\n3 crc\n",
        "haresources": "dummy IPaddr::10.253.252.251/30\n",
    }
    result = run_preflight(write_config(tmp_path / "ha.d", files), check_host=False)
    errors = [(p.location.file, p.location.line) for p in result.problems if p.severity is Severity.ERROR]
    assert [(file, line) for file, line in errors if line != 6] == [
        ("authkeys", 0),
        ("ha.cf", 5),
        ("ha.cf", 7),
        ("haresources", 1),
    ]
    assert result.keys is not None and [k.id for k in result.keys.keys] == [1, 2, 3]
    assert any(line.startswith("authkeys: error: key 3 uses crc") for line in format_problems(result.problems))
