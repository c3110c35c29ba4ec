"""Test that `ipvsadm-save` output is accepted as a load balancer configuration."""

from __future__ import annotations

import pytest

from hbcore.admin.check.preflight import format_problems
from hbcore.config.lvs.load import parse
from hbcore.config.lvs.model import ForwardingMethod, LvsEndpoint

SAVED = """-A -t 192.168.100.100:80 -s rr -p 360 -M 255.255.255.0
-a -t 192.168.100.100:80 -r 192.168.100.11:80 -g -w 1
-a -t 192.168.100.100:http -r 192.168.100.12:http -m -w 3 -x 100
-A -f 7 -s wlc
ipvsadm -a -f 7 -r [2001:db8::5] --ipip
"""


def test_saved_table_is_parsed_with_ipvsadm_semantics() -> None:
    director, problems = parse(SAVED, "rules")
    assert not problems
    web, marked = director.services
    assert (web.endpoint, web.scheduler, web.persistent) == (LvsEndpoint("192.168.100.100", 80), "rr", 360)
    assert [(real.endpoint.host, real.forward, real.weight, real.upper) for real in web.real_servers] == [
        ("192.168.100.11", ForwardingMethod.GATE, 1, 0),
        ("192.168.100.12", ForwardingMethod.MASQ, 3, 100),
    ]
    assert (marked.mark, marked.real_servers[0].endpoint.host, marked.real_servers[0].forward) == (
        7,
        "2001:db8::5",
        ForwardingMethod.IPIP,
    )
    assert {web.checktype, marked.checktype} == {"on"}


@pytest.mark.parametrize(
    ("line", "word"),
    [
        ("-a -t 192.168.100.101:80 -r 10.0.0.1:80", "not defined on an earlier line"),
        ("-a -t 192.168.100.100:80 -r 10.0.0.1:80 -q", "-q is not a valid option"),
        ("-a -t 192.168.100.100:80 -r", "-r requires a value"),
        ("-a -t 192.168.100.100:80 -r 10.0.0.1:80 -w many", "-w must be an integer from 0 to 2147483647, not many"),
        ("-a -t 192.168.100.100:80 -r 10.0.0.1:80 -x 3x", "-x must be an integer"),
        ("-a -t 192.168.100.100:80 -r 10.0.0.1:80x", "port must be an integer from 0 to 65535, not 80x"),
        ("-A -t 192.168.100.101:70000", "port must be in the range 0 to 65535, not 70000"),
        ("-A -t 192.168.100.101:80 -p 9999999999", "-p must be an integer"),
        ("-A -t 192.168.100.101:80 -M 200", "netmask must be in the range"),
        ("-A -f 0", "-f must be in the range"),
        ("-L -n", "-L is not a valid option"),
        ("-t 192.168.100.100:80", "must add a service or a server"),
        ("-A -t 192.168.100.101", "has no port"),
        ('-A -t "192.168.100.101:80', "quote"),
    ],
)
def test_invalid_line_is_reported_with_its_line_number(line: str, word: str) -> None:
    (message,) = format_problems(parse(f"{SAVED}{line}\n", "rules")[1])
    assert message.startswith("rules:6: error: ") and word in message and "{" not in message
