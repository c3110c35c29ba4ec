"""Test edits of real servers and services in ldirectord.cf: the resulting text, and that nothing else changes."""

from __future__ import annotations

import pytest

from hbcore.config.edit.ldirectord_edit import (
    LvsEditError,
    add_server,
    add_service,
    drain_server,
    readdress_services,
    remove_server,
    restore_server,
)
from hbcore.config.lvs.ldirectord import parse

WEB = """checktimeout=3   # seconds
virtual=10.0.0.100:80
\treal=10.0.0.1:80 gate 5 ".probe", "OK"   ## the new one
\treal=web2:80 gate
\tscheduler=rr
virtual=10.0.0.100:443
\treal=10.0.0.1:443 gate
"""
DNS = "virtual=10.0.0.100:53\n real=10.0.0.1:53 gate\n request=a\n"  # balanced as UDP: 10.0.0.100:53/udp


def changed_lines(old: str, new: str) -> list[tuple[str, str]]:
    return [pair for pair in zip(old.splitlines(), new.splitlines(), strict=True) if pair[0] != pair[1]]


def test_drain_saves_the_weight_in_a_comment_and_restore_reverts_it() -> None:
    new = drain_server(WEB, "10.0.0.1:80")
    assert changed_lines(WEB, new) == [
        (
            '\treal=10.0.0.1:80 gate 5 ".probe", "OK"   ## the new one',
            '\treal=10.0.0.1:80 gate 0 ".probe", "OK"   ## the new one  # drained, weight was 5',
        )
    ]
    (real, _), _ = (service.real_servers for service in parse(new)[0].services)
    assert (real.weight, real.request) == (0, ".probe")
    assert drain_server(new, "10.0.0.1:80") == new
    assert restore_server(new, "10.0.0.1:80") == WEB


def test_host_is_drained_in_all_services_or_only_the_given_one() -> None:
    assert len(changed_lines(WEB, drain_server(WEB, "10.0.0.1"))) == 2
    ((_, line),) = changed_lines(WEB, drain_server(WEB, "10.0.0.1", "10.0.0.100:443"))
    assert line == "\treal=10.0.0.1:443 gate 0  # drained, weight was 1"


def test_added_server_copies_the_last_servers_style_and_is_removed_cleanly() -> None:
    new = add_server(WEB, "10.0.0.3", "10.0.0.100:80", weight=2)
    assert new.splitlines()[4] == "\treal=10.0.0.3:80 gate 2"
    assert remove_server(new, "10.0.0.3") == WEB
    assert "\treal=10.0.0.9:80 gate 7\n" in add_server("virtual=10.0.0.1:80\n\treal=10.0.0.8:80 gate 7\n", "10.0.0.9")
    assert add_server("virtual=10.0.0.100:80", "10.0.0.3") == "virtual=10.0.0.100:80\n    real=10.0.0.3:80 gate"
    ipv6_text = add_server("virtual6=[2001:db8::1]:80\n", "2001:db8::5")
    assert not [problem for problem in parse(ipv6_text)[1] if problem.severity == "error"]
    assert parse(ipv6_text)[0].services[0].real_servers[0].endpoint.host == "2001:db8::5"


def test_new_service_uses_the_port_of_its_servers() -> None:
    new = add_service("", "10.0.0.5", ["10.0.0.11:8080", "10.0.0.12:8080"])
    assert new.endswith("virtual=10.0.0.5:8080\n    real=10.0.0.11:8080 gate\n    real=10.0.0.12:8080 gate\n")
    assert "virtual=10.0.0.5:443\n    real=10.0.0.11:443 gate" in add_service("", "10.0.0.5", ["10.0.0.11:https"])
    assert add_service(new, "10.0.0.5", ["10.0.0.11:8080"]) == new  # as when the command is repeated
    both = add_service(WEB, "2001:db8::5", ["2001:db8::11"])
    assert both == WEB + "virtual6=[2001:db8::5]:80\n    real6=[2001:db8::11]:80 gate\n"
    assert not [problem for problem in parse(both)[1] if problem.severity == "error"]


def test_readdress_changes_only_the_hosts_of_matching_services() -> None:
    assert readdress_services(WEB, {"10.0.0.1": "10.0.0.2"}) == WEB
    assert readdress_services(WEB, {"10.0.0.100": "10.0.0.7"}) == WEB.replace("10.0.0.100", "10.0.0.7")
    text = "virtual6 = [2001:DB8::5]:http  # [old]\n real6=[2001:db8::11]:80 gate\n"
    assert readdress_services(text, {"2001:db8::5": "2001:db8::6"}) == text.replace("DB8::5", "db8::6")


@pytest.mark.parametrize(
    ("made", "code"),
    [
        (lambda: add_service(WEB, "10.0.0.100", ["10.0.0.9"]), "lvs-service-exists"),
        (lambda: drain_server(WEB, "10.0.0.1", "10.0.0.9:80"), "lvs-no-service"),
        (lambda: drain_server(WEB + "nonsense\n", "10.0.0.1"), "lvs-file-invalid"),
        (lambda: add_server(DNS, "10.0.0.3", "10.0.0.100:53"), "lvs-no-service"),
        (lambda: drain_server(WEB, "10.0.0.9"), "lvs-no-server"),
        (lambda: add_server(WEB, "10.0.0.3"), "lvs-service-ambiguous"),
        (lambda: add_server(WEB, "10.0.0.3", "10.0.0.9:80"), "lvs-no-service"),
        (lambda: add_server(WEB, "web2", "10.0.0.100:80", weight=9), "lvs-server-exists"),
        (
            lambda: remove_server("virtual=10.0.0.1:80\n real=10.0.0.2->10.0.0.4:80 gate\n", "10.0.0.3"),
            "lvs-server-in-range",
        ),
    ],
)
def test_invalid_edit_raises_error_with_code(made: object, code: str) -> None:
    assert callable(made)
    with pytest.raises(LvsEditError) as raised:
        made()
    assert raised.value.code == code
