"""Changes of single real servers: what a person reads in the file afterwards, and that nothing else changed."""

from __future__ import annotations

import pytest

from hbcore.config.edit.ldirectord_edit import (
    LvsEditError,
    add_server,
    add_service,
    drain_server,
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
NAMES = "virtual=10.0.0.100:53\n real=10.0.0.1:53 gate\n request=a\n"  # balanced as UDP: 10.0.0.100:53/udp


def change(old: str, new: str) -> list[tuple[str, str]]:
    return [pair for pair in zip(old.splitlines(), new.splitlines(), strict=True) if pair[0] != pair[1]]


def test_a_drained_server_keeps_its_weight_in_a_comment_and_gets_it_back() -> None:
    new = drain_server(WEB, "10.0.0.1:80")
    assert change(WEB, new) == [
        (
            '\treal=10.0.0.1:80 gate 5 ".probe", "OK"   ## the new one',
            '\treal=10.0.0.1:80 gate 0 ".probe", "OK"   ## the new one  # drained, weight 5 before',
        )
    ]
    (real, _), _ = (one.real_servers for one in parse(new)[0].services)
    assert (real.weight, real.request) == (0, ".probe")
    assert drain_server(new, "10.0.0.1:80") == new
    assert restore_server(new, "10.0.0.1:80") == WEB


def test_a_machine_is_drained_in_each_service_or_in_one() -> None:
    assert len(change(WEB, drain_server(WEB, "10.0.0.1"))) == 2
    ((_, line),) = change(WEB, drain_server(WEB, "10.0.0.1", "10.0.0.100:443"))
    assert line == "\treal=10.0.0.1:443 gate 0  # drained, weight 1 before"


def test_a_server_comes_behind_the_last_one_in_its_manner_and_goes_without_a_trace() -> None:
    new = add_server(WEB, "10.0.0.3", "10.0.0.100:80", weight=2)
    assert new.splitlines()[4] == "\treal=10.0.0.3:80 gate 2"
    assert remove_server(new, "10.0.0.3") == WEB
    assert "\treal=10.0.0.9:80 gate 7\n" in add_server("virtual=10.0.0.1:80\n\treal=10.0.0.8:80 gate 7\n", "10.0.0.9")
    assert add_server("virtual=10.0.0.100:80", "10.0.0.3") == "virtual=10.0.0.100:80\n    real=10.0.0.3:80 gate"
    six = add_server("virtual6=[2001:db8::1]:80\n", "2001:db8::5")
    assert not [one for one in parse(six)[1] if one.severity == "error"]
    assert parse(six)[0].services[0].real_servers[0].endpoint.host == "2001:db8::5"


def test_a_new_load_balancer_has_a_service_at_the_port_of_its_servers() -> None:
    new = add_service("", "10.0.0.5", ["10.0.0.11:8080", "10.0.0.12:8080"])
    assert new.endswith("virtual=10.0.0.5:8080\n    real=10.0.0.11:8080 gate\n    real=10.0.0.12:8080 gate\n")
    assert "virtual=10.0.0.5:443\n    real=10.0.0.11:443 gate" in add_service("", "10.0.0.5", ["10.0.0.11:https"])
    assert add_service(new, "10.0.0.5", ["10.0.0.11:8080"]) == new  # of a group that was deleted, and comes again
    both = add_service(WEB, "2001:db8::5", ["2001:db8::11"])
    assert both == WEB + "virtual6=[2001:db8::5]:80\n    real6=[2001:db8::11]:80 gate\n"
    assert not [one for one in parse(both)[1] if one.severity == "error"]


@pytest.mark.parametrize(
    ("made", "code"),
    [
        (lambda: add_service(WEB, "10.0.0.100", ["10.0.0.9"]), "lvs-service-there"),
        (lambda: drain_server(WEB, "10.0.0.1", "10.0.0.9:80"), "lvs-no-service"),
        (lambda: drain_server(WEB + "nonsense\n", "10.0.0.1"), "lvs-file-wrong"),
        (lambda: add_server(NAMES, "10.0.0.3", "10.0.0.100:53"), "lvs-no-service"),
        (lambda: drain_server(WEB, "10.0.0.9"), "lvs-no-server"),
        (lambda: add_server(WEB, "10.0.0.3"), "lvs-which-service"),
        (lambda: add_server(WEB, "10.0.0.3", "10.0.0.9:80"), "lvs-no-service"),
        (lambda: add_server(WEB, "web2", "10.0.0.100:80"), "lvs-server-there"),
        (
            lambda: remove_server("virtual=10.0.0.1:80\n real=10.0.0.2->10.0.0.4:80 gate\n", "10.0.0.3"),
            "lvs-server-of-many",
        ),
    ],
)
def test_what_means_nothing_is_told(made: object, code: str) -> None:
    assert callable(made)
    with pytest.raises(LvsEditError) as told:
        made()
    assert told.value.code == code
