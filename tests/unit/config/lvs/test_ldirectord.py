"""ldirectord.cf as people have it: what it says is what is read, and each faulty line is named with what to write.

Where ldirectord 4.12 has a defect, the right behaviour is tested, and the test says what went wrong.
"""

from __future__ import annotations

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hbcore.admin.check.preflight import format_problems
from hbcore.config.lvs.ldirectord import KNOWN, parse
from hbcore.config.lvs.model import DirectorConfig, ForwardingMethod, LvsEndpoint, VirtualServiceConfig
from tests.support.paths import ROOT

TUTORIAL = ROOT / "tests/data/tutorial/5-ldirectord"
WEB = "virtual=10.0.0.100:80\n\treal=10.0.0.1:80 gate\n\treal=10.0.0.2:80 gate 3\n"


def good(text: str) -> DirectorConfig:
    director, problems = parse(text)
    assert not [line for line in format_problems(problems) if ": error: " in line]
    return director


def one(text: str) -> VirtualServiceConfig:
    (virtual,) = good(text).services
    return virtual


def errors(text: str) -> list[str]:
    return [line for line in format_problems(parse(text)[1]) if ": error: " in line]


def test_the_tutorials_first_text_loads_whatever_its_indent() -> None:
    virtual = one((TUTORIAL / "first.cf").read_text(encoding="utf-8"))
    assert virtual.endpoint == LvsEndpoint("192.168.100.200", 80)
    assert [real.endpoint.host for real in virtual.real_servers] == ["192.168.6.2", "192.168.6.3", "192.168.6.6"]
    assert virtual.fallback is not None and virtual.fallback.endpoint == LvsEndpoint("127.0.0.1", 80)
    assert (virtual.service, virtual.request, virtual.receive) == ("http", "index.html", "Test Page")
    assert (virtual.virtualhost, virtual.scheduler, virtual.timeout) == ("www.x.y.z", "rr", 3)
    assert (virtual.checkinterval, virtual.quiescent) == (1, True)


def test_each_bad_line_of_the_second_text_is_named_once_as_it_was_meant() -> None:
    text = (TUTORIAL / "second.cf").read_text(encoding="utf-8")
    told = errors(text)
    assert [line.split(":")[1] for line in told] == ["2", "3", "5", "6", "7", "8", "10"]
    assert "write `virtual=192.168.100.36:80 " in told[0]
    virtual = one(text.replace("\\\\", "#"))
    assert [real.endpoint.host for real in virtual.real_servers] == ["192.168.100.9", "192.168.100.10"]


def test_a_real_server_with_all_that_may_follow() -> None:
    real = one('virtual=10.0.0.100:80\n real=10.0.0.1:8080 masq 5 "a.html", "O#K" l:10 u:20\n').real_servers[0]
    assert (real.endpoint, real.forward, real.weight) == (LvsEndpoint("10.0.0.1", 8080), ForwardingMethod.MASQ, 5)
    assert (real.request, real.receive, real.lower, real.upper) == ("a.html", "O#K", 10, 20)


def test_a_range_goes_over_a_change_of_digits() -> None:
    """ldirectord 4.12 compares the numbers as text, and finds no server between 9 and 11."""
    reals = one("virtual=10.0.0.100:80\n real=10.0.0.9->10.0.0.11:80 gate\n").real_servers
    assert [str(real.endpoint.host) for real in reals] == ["10.0.0.9", "10.0.0.10", "10.0.0.11"]


def test_an_unknown_port_is_not_healthy_without_a_look() -> None:
    """With ldirectord 4.12 any port without a known service, and each firewall mark, counted as healthy for ever."""
    assert one(WEB.replace(":80", ":8081")).checktype == "connect"
    assert one("virtual=7\n real=10.0.0.1 gate\n").checktype == "ping"
    assert one("virtual=7\n real=10.0.0.1 gate\n checkport=80\n").service == "http"
    assert one(WEB.replace(":80", ":8081") + "\tservice=none\n").checktype == "negotiate"  # it was asked for


def test_the_fallback_of_the_whole_file_serves_marks_too() -> None:
    """ldirectord 4.12 told ipvsadm nonsense there."""
    virtual = one("fallback=127.0.0.1:80\nvirtual=7\n real=10.0.0.1 gate\n checkport=80\n")
    assert virtual.fallback is not None and virtual.fallback.endpoint == LvsEndpoint("127.0.0.1", 80)


def test_what_ldirectord_trips_over_is_read() -> None:
    """A blank behind yes, a comment behind a value of the whole file, and an empty line within a service."""
    virtual = one("quiescent=yes \ncheckinterval=5 # x\n" + WEB + "\n\tscheduler=rr\n")
    assert (virtual.quiescent, virtual.checkinterval, virtual.scheduler) == (True, 5, "rr")


def test_a_number_sign_and_backslashes_in_quotes_are_part_of_the_value() -> None:
    assert one(WEB + '\treceive="#1 is \\.*"  # a comment\n').receive == "#1 is \\.*"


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
def test_one_timeout_stands_in_for_the_other(whole: str, own: str, seconds: int) -> None:
    assert one(f"{whole}\n{WEB}\t{own}\n").timeout == seconds


@pytest.mark.parametrize(
    ("line", "word"),
    [
        ("\tscheduller=rr", "mean scheduler"),
        ("\tchecktype=conect", "one of negotiate"),
        ("\tcheckport=99999", "from 1 to 65535"),
        ("\tcheckinterval=1.5", "write `checkinterval=1`"),
        ("\treal=10.0.0.3:80", "write `real=10.0.0.3:80 gate`"),
        ("\treal=10.0.0.3:80 gat", "gat is no way"),
        ("\treal=10.0.0.300:80 gate", "300 is more than 255"),
        ("virtual=10.0.0.101:0", "write `persistent=600`"),
        ("\treal=10.0.0.3:nosuch gate", "nosuch is no port"),
        ('\treal=10.0.0.3:80 gate 1 "a.html"', "ANSWER"),
        ("\treal=10.0.0.9->10.0.0.1:80 gate", "lower address first"),
        ("\treal=2001:db8::5:80 gate", "brackets"),
        ("\tmaintenancedir=/srv", "above the first"),
        ("\trequest=", "has no value"),
        ("\ttimeout=3", "mean checktimeout"),
        ("\tquiescent=maybe", "write on or off"),
        ("virtual=10.0.0.100:80\n\treal=10.0.0.9:80 gate", "line 1 has"),
        ("virtual=10.0.0.101", "has no port"),
        ("nonsense", "no word nonsense"),
    ],
)
def test_a_broken_line_is_named_once_with_what_to_write(line: str, word: str) -> None:
    (told,) = errors(WEB + line + "\n")
    assert told.startswith("ldirectord.cf:4: error: ") and word in told


@pytest.mark.parametrize(
    ("lines", "at", "word"),
    [
        ("\tservice=radius", 4, "radclient"),
        ("\tscheduler=rr\n\tservice=oracle", 5, "sqlplus"),
        ("\tservice=mysql\n\tlogin=me", 4, 'write `request="SELECT 1"`'),
        ('\tservice=pgsql\n\trequest="SELECT 1"', 4, "write `login=NAME`"),
        ("\tservice=dns", 4, 'write `request="www.example.com"`'),
        ("\tservice=http_proxy", 4, "http://www.example.com/"),
        ("\tcheckport=1812", 1, "radclient"),
        ("\treceive=(OK", 4, "missing )"),
        ('\treal=10.0.0.3:80 gate "a.html", "*"', 4, "nothing to repeat"),
        ('\treceive="a{99999999999}"', 4, "repeat count"),
    ],
)
def test_what_keeps_a_service_from_being_asked_is_told(lines: str, at: int, word: str) -> None:
    """ldirectord took all these, and then each server for dead, or for healthy."""
    (told,) = errors(WEB + lines + "\n")
    assert told.startswith(f"ldirectord.cf:{at}: error: ") and word in told


def test_only_what_is_needed_is_asked_for() -> None:
    assert one(WEB + "\tservice=radius\n\tchecktype=connect\n").checktype == "connect"
    own = 'virtual=10.0.0.100:53\n\treal=10.0.0.1:53 gate "www.example.com", ""\n'
    assert one(own).service == "dns"
    assert one(WEB.replace(":80", ":6379")).service == "redis"


def test_what_people_have_that_is_odd_loads_with_a_word_on_it() -> None:
    text = f"{WEB}\treal=10.0.0.1:80 gate\n\treal=10.0.0.4:8080 gate\n\treceive=“Test Page”\n"
    told = [line.split(": ", 2)[1:] for line in format_problems(parse(text)[1])]
    assert [kind for kind, _ in told] == ["warning", "warning", "error"]
    assert "by line 2" in told[0][1] and "not to 8080" in told[1][1] and 'write `receive="Test Page"`' in told[2][1]


def test_ports_and_ranges_by_name() -> None:
    """812 lines of somebody's ldirectord.cf say :www."""
    virtual = one("virtual=10.0.0.100:www\n\treal=web08->web10:www gate\n")
    assert [real.endpoint for real in virtual.real_servers] == [
        LvsEndpoint(name, 80) for name in ("web08", "web09", "web10")
    ]


def test_of_a_hundred_files_the_broken_half_is_named_by_its_line() -> None:
    chance = random.Random(19)
    for number in range(100):
        lines = ["checkinterval=1", "quiescent=no"]
        for service in range(chance.randint(1, 5)):
            lines += [f"virtual=10.1.{service}.1:80", *(f"\treal=10.2.{service}.{n + 1}:80 gate" for n in range(9))]
            lines += ["\tservice=http", '\treceive="OK"']
        broken = chance.randrange(len(lines)) if number % 2 else None
        if broken is not None:
            lines[broken] = lines[broken].replace("=", "x=", 1)
        told = errors("\n".join(lines))
        assert [int(line.split(":")[1]) for line in told] == ([] if broken is None else [broken + 1]), told


@settings(max_examples=300, deadline=None)
@given(
    st.lists(st.tuples(st.sampled_from([*sorted(KNOWN), "", "x"]), st.text(max_size=20), st.booleans()), max_size=12)
)
def test_no_text_makes_it_raise(rows: list[tuple[str, str, bool]]) -> None:
    format_problems(
        parse("virtual=1\n" + "\n".join("\t" * inside + f"{word}={value}" for word, value, inside in rows))[1]
    )
