"""Test the ldirectord.cf parser: the parsed values, and the line number and suggested fix of each error.

Where ldirectord 4.12 has a bug, the test expects the correct behavior and its docstring describes the bug.
"""

from __future__ import annotations

import random
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hbcore.admin.check.preflight import format_problems
from hbcore.config.lvs.ldirectord import KNOWN, parse
from hbcore.config.lvs.model import DirectorConfig, ForwardingMethod, LvsEndpoint, VirtualServiceConfig
from hbcore.config.syntax.values import _read_services
from tests.support.paths import ROOT

TUTORIAL = ROOT / "tests/data/tutorial/5-ldirectord"
WEB = "virtual=10.0.0.100:80\n\treal=10.0.0.1:80 gate\n\treal=10.0.0.2:80 gate 3\n"


def parse_valid(text: str) -> DirectorConfig:
    director, problems = parse(text)
    assert not [line for line in format_problems(problems) if ": error: " in line]
    return director


def parse_service(text: str) -> VirtualServiceConfig:
    (virtual,) = parse_valid(text).services
    return virtual


def errors(text: str) -> list[str]:
    return [line for line in format_problems(parse(text)[1]) if ": error: " in line]


def test_first_tutorial_file_loads_regardless_of_indentation() -> None:
    virtual = parse_service((TUTORIAL / "first.cf").read_text(encoding="utf-8"))
    assert virtual.endpoint == LvsEndpoint("192.168.100.200", 80)
    assert [real.endpoint.host for real in virtual.real_servers] == ["192.168.6.2", "192.168.6.3", "192.168.6.6"]
    assert virtual.fallback is not None and virtual.fallback.endpoint == LvsEndpoint("127.0.0.1", 80)
    assert (virtual.service, virtual.request, virtual.receive) == ("http", "index.html", "Test Page")
    assert (virtual.virtualhost, virtual.scheduler, virtual.timeout) == ("www.x.y.z", "rr", 3)
    assert (virtual.checkinterval, virtual.quiescent) == (1, True)


def test_second_tutorial_file_has_one_error_per_invalid_line() -> None:
    text = (TUTORIAL / "second.cf").read_text(encoding="utf-8")
    messages = errors(text)
    assert [line.split(":")[1] for line in messages] == ["2", "3", "5", "6", "7", "8", "10"]
    assert "change the line to `virtual=192.168.100.36:80 " in messages[0]
    virtual = parse_service(text.replace("\\\\", "#"))
    assert [real.endpoint.host for real in virtual.real_servers] == ["192.168.100.9", "192.168.100.10"]


def test_real_server_with_all_optional_fields_is_parsed() -> None:
    real = parse_service('virtual=10.0.0.100:80\n real=10.0.0.1:8080 masq 5 "a.html", "O#K" l:10 u:20\n').real_servers[
        0
    ]
    assert (real.endpoint, real.forward, real.weight) == (LvsEndpoint("10.0.0.1", 8080), ForwardingMethod.MASQ, 5)
    assert (real.request, real.receive, real.lower, real.upper) == ("a.html", "O#K", 10, 20)


def test_address_range_is_compared_numerically() -> None:
    """Version 4.12 of ldirectord compares the numbers as text and finds no server between 9 and 11."""
    reals = parse_service("virtual=10.0.0.100:80\n real=10.0.0.9->10.0.0.11:80 gate\n").real_servers
    assert [str(real.endpoint.host) for real in reals] == ["10.0.0.9", "10.0.0.10", "10.0.0.11"]


def test_unknown_port_and_firewall_mark_get_a_default_health_check() -> None:
    """Version 4.12 of ldirectord treats firewall marks and ports without a known service as always healthy."""
    assert parse_service(WEB.replace(":80", ":8081")).checktype == "connect"
    assert parse_service("virtual=7\n real=10.0.0.1 gate\n").checktype == "ping"
    assert parse_service("virtual=7\n real=10.0.0.1 gate\n checkport=80\n").service == "http"
    assert (
        parse_service(WEB.replace(":80", ":8081") + "\tservice=none\n").checktype == "negotiate"
    )  # requested explicitly


def test_global_fallback_applies_to_firewall_marks() -> None:
    """Version 4.12 of ldirectord passes invalid arguments to ipvsadm in this case."""
    virtual = parse_service("fallback=127.0.0.1:80\nvirtual=7\n real=10.0.0.1 gate\n checkport=80\n")
    assert virtual.fallback is not None and virtual.fallback.endpoint == LvsEndpoint("127.0.0.1", 80)


def test_trailing_space_comment_and_blank_line_are_accepted() -> None:
    """Accept input that breaks the original ldirectord.

    The cases are a space after `yes`, a comment after a global value, and a blank line in a service.
    """
    virtual = parse_service("quiescent=yes \ncheckinterval=5 # x\n" + WEB + "\n\tscheduler=rr\n")
    assert (virtual.quiescent, virtual.checkinterval, virtual.scheduler) == (True, 5, "rr")


def test_hash_and_backslash_in_quotes_are_part_of_the_value() -> None:
    assert parse_service(WEB + '\treceive="#1 is \\.*"  # a comment\n').receive == "#1 is \\.*"


@pytest.mark.parametrize(
    ("whole", "own", "seconds"),
    [
        ("", "", 30),
        ("checktimeout=3", "", 3),
        ("negotiatetimeout=4\nchecktimeout=3", "", 4),
        ("negotiatetimeout=4", "checktimeout=2", 2),
        ("checktimeout=4", "checktype=connect", 4),
        ("", "checktype=connect", 5),
    ],
)
def test_checktimeout_and_negotiatetimeout_default_to_each_other(whole: str, own: str, seconds: int) -> None:
    assert parse_service(f"{whole}\n{WEB}\t{own}\n").timeout == seconds


@pytest.mark.parametrize(
    ("line", "word"),
    [
        ("\tscheduller=rr", "mean scheduler"),
        ("\tchecktype=conect", "valid values: negotiate"),
        ("\tcheckport=99999", "range 1 to 65535"),
        ("\tcheckinterval=1.5", "use `checkinterval=1`"),
        ("\treal=10.0.0.3:80", "use `real=10.0.0.3:80 gate`"),
        ("\treal=10.0.0.3:80 gat", "unknown forwarding method gat"),
        ("\treal=10.0.0.300:80 gate", "300 is outside the range 0 to 255"),
        ("virtual=10.0.0.101:0", "add `persistent=600`"),
        ("\treal=10.0.0.3:nosuch gate", "unknown port name nosuch"),
        ('\treal=10.0.0.3:80 gate 1 "a.html"', "RESPONSE"),
        ("\treal=10.0.0.9->10.0.0.1:80 gate", "lower address first"),
        ("\treal=2001:db8::5:80 gate", "brackets"),
        ("\tmaintenancedir=/srv", "above the first"),
        ("\trequest=", "requires a value"),
        ("\ttimeout=3", "mean checktimeout"),
        ("\tquiescent=maybe", "use on or off"),
        ("virtual=10.0.0.100:80\n\treal=10.0.0.9:80 gate", "already defined on line 1"),
        ("virtual=10.0.0.101", "has no port"),
        ("nonsense", "unknown ldirectord.cf option nonsense"),
    ],
)
def test_invalid_line_gets_one_error_with_a_suggested_fix(line: str, word: str) -> None:
    (message,) = errors(WEB + line + "\n")
    assert message.startswith("ldirectord.cf:4: error: ") and word in message


@pytest.mark.parametrize(
    ("lines", "at", "word"),
    [
        ("\tservice=radius", 4, "radclient"),
        ("\tscheduler=rr\n\tservice=oracle", 5, "sqlplus"),
        ("\tservice=mysql\n\tlogin=me", 4, 'add `request="SELECT 1"`'),
        ('\tservice=pgsql\n\trequest="SELECT 1"', 4, "add `login=NAME`"),
        ("\tservice=dns", 4, 'add `request="www.example.com"`'),
        ("\tservice=http_proxy", 4, "http://www.example.com/"),
        ("\tcheckport=1812", 1, "radclient"),
        ("\treceive=(OK", 4, "missing )"),
        ('\treal=10.0.0.3:80 gate "a.html", "*"', 4, "nothing to repeat"),
        ('\treceive="a{99999999999}"', 4, "repeat count"),
    ],
)
def test_health_check_that_cannot_run_is_an_error(lines: str, at: int, word: str) -> None:
    """The original ldirectord accepts all of these, and then treats every server as down or every server as healthy."""
    (message,) = errors(WEB + lines + "\n")
    assert message.startswith(f"ldirectord.cf:{at}: error: ") and word in message


def test_service_options_are_required_only_if_the_check_needs_them() -> None:
    assert parse_service(WEB + "\tservice=radius\n\tchecktype=connect\n").checktype == "connect"
    per_server_request = 'virtual=10.0.0.100:53\n\treal=10.0.0.1:53 gate "www.example.com", ""\n'
    assert parse_service(per_server_request).service == "dns"
    assert parse_service(WEB.replace(":80", ":6379")).service == "redis"


def test_duplicate_server_port_mismatch_and_curly_quotes_are_reported() -> None:
    text = f"{WEB}\treal=10.0.0.1:80 gate\n\treal=10.0.0.4:8080 gate\n\treceive=“Test Page”\n"
    messages = [line.split(": ", 2)[1:] for line in format_problems(parse(text)[1])]
    assert [kind for kind, _ in messages] == ["warning", "warning", "error"]
    assert (
        "on line 2" in messages[0][1]
        and "port 8080 is ignored" in messages[1][1]
        and 'change the line to `receive="Test Page"`' in messages[2][1]
    )


def test_port_names_and_hostname_ranges_are_accepted() -> None:
    """One real ldirectord.cf uses `:www` on 812 lines."""
    virtual = parse_service("virtual=10.0.0.100:www\n\treal=web08->web10:www gate\n")
    assert [real.endpoint for real in virtual.real_servers] == [
        LvsEndpoint(name, 80) for name in ("web08", "web09", "web10")
    ]


def test_misspelled_directive_in_generated_file_is_reported_on_its_line() -> None:
    rng = random.Random(19)
    for number in range(100):
        lines = ["checkinterval=1", "quiescent=no"]
        for service in range(rng.randint(1, 5)):
            lines += [f"virtual=10.1.{service}.1:80", *(f"\treal=10.2.{service}.{n + 1}:80 gate" for n in range(9))]
            lines += ["\tservice=http", '\treceive="OK"']
        broken = rng.randrange(len(lines)) if number % 2 else None
        if broken is not None:
            lines[broken] = lines[broken].replace("=", "x=", 1)
        messages = errors("\n".join(lines))
        assert [int(line.split(":")[1]) for line in messages] == ([] if broken is None else [broken + 1]), messages


@pytest.mark.system
@settings(max_examples=300, deadline=None)
@given(
    st.lists(st.tuples(st.sampled_from([*sorted(KNOWN), "", "x"]), st.text(max_size=20), st.booleans()), max_size=12)
)
def test_parser_never_raises(rows: list[tuple[str, str, bool]]) -> None:
    format_problems(
        parse("virtual=1\n" + "\n".join("\t" * indented + f"{word}={value}" for word, value, indented in rows))[1]
    )


@pytest.mark.parametrize("mark", ["\u00b2", "0" * 10 + "1" * 11])
def test_malformed_firewall_mark_is_an_error(mark: str) -> None:
    assert {"number-range", "non-ascii-character"} & {problem.code for problem in parse(f"virtual={mark}\n")[1]}


def test_empty_string_is_not_a_service_name(tmp_path: Path) -> None:
    (tmp_path / "services").write_text("# comment\n\nalone\nhttp 80/tcp www  # comment\n")
    assert _read_services(tmp_path / "services") == {"http": 80, "www": 80}


def test_placeholder_from_the_error_message_is_not_a_check_type() -> None:
    assert "not-one-of" in [problem.code for problem in parse(WEB + '\tchecktype="a number"\n')[1]]


def test_comment_is_not_called_an_email_option() -> None:
    _, problems = parse(WEB + "\tcomment=the shop\n")
    assert [problem.code for problem in problems] == ["lvs-ignored-comment"]


def test_quoted_password_may_have_typographic_characters() -> None:
    text = f'{WEB}\tlogin=me\n\tpasswd="p“a–ss"\n'
    assert parse_service(text).passwd == "p“a–ss" and not any(problem.is_refusal for problem in parse(text)[1])


@pytest.mark.parametrize("value", ["2xx", "299-200", "600", "200-", ","])
def test_invalid_http_status_is_an_error(value: str) -> None:
    assert "lvs-http-status" in [problem.code for problem in parse(f"{WEB}\thttpstatus={value}\n")[1]]


def test_carriage_returns_as_line_ends_are_named_as_the_cause() -> None:
    assert parse(WEB.replace("\n", "\r"))[1][0].code == "line-ends-cr"
