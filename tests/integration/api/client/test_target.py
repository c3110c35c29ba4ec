"""Test parsing of connection targets, especially the rejection of values that must not reach ssh."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from hbcore.api.client.target import ConnectionTarget, parse_host, parse_target
from hbcore.api.errors import ControlError


@pytest.mark.parametrize(
    ("text", "want"),
    [
        ("node1", ConnectionTarget(host="node1")),
        ("root@node1", ConnectionTarget(host="node1", user="root")),
        ("root@node1:2222", ConnectionTarget(host="node1", user="root", port=2222)),
        ("node1.xiaofei.com:22", ConnectionTarget(host="node1.xiaofei.com", port=22)),
        ("fe80::1%eth0", ConnectionTarget(host="fe80::1%eth0")),
        ("root@[2001:db8::1]:2222", ConnectionTarget(host="2001:db8::1", user="root", port=2222)),
        ("[::1]", ConnectionTarget(host="::1")),
        (
            "root@[192.0.2.1]:2222",
            ConnectionTarget(host="192.0.2.1", user="root", port=2222),
        ),  # as ssh -G writes ProxyJump
        ("a@b@node1", ConnectionTarget(host="node1", user="a@b")),
        ("/run/x.sock", ConnectionTarget(socket=Path("/run/x.sock"))),
        ("./x", ConnectionTarget(socket=Path("./x"))),
    ],
)
def test_valid_target_is_parsed(text: str, want: ConnectionTarget) -> None:
    assert parse_target(text) == want


def test_target_round_trips_through_str() -> None:
    for text in ("node1", "root@node1:2222", "root@[2001:db8::1]:2222", "/run/x.sock"):
        assert parse_target(str(parse_target(text))) == parse_target(text)


@pytest.mark.parametrize(
    "text",
    [
        "-oProxyCommand=x",
        "root@-oX",
        "-l@node1",
        "a b",
        "node1:",
        "node1:0",
        "node1:65536",
        "node1:x",
        "@node1",
        "[::1",
        "[node1]x",
        "[::1]x",
        "node;id",
        "$(id)",
        "n" * 300,
        "node1:٣",
    ],
)
def test_invalid_host_is_rejected(text: str) -> None:
    with pytest.raises(ControlError) as error:
        parse_host(text)
    assert error.value.code == "bad-target"


def test_overlong_socket_path_is_rejected_with_its_length() -> None:
    with pytest.raises(ControlError, match="120 bytes"):
        parse_target("/" + "x" * 119)
    assert parse_target("/" + "x" * 106).socket is not None


def test_bare_name_of_an_existing_socket_is_a_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as sock:
        sock.bind("node1")
        assert not parse_target("node1").is_local
    assert parse_target(str(parse_target("./node1"))).is_local


def test_empty_target_is_the_local_daemon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("HBCORE_RUNTIME", raising=False)
    assert parse_target(None).socket == Path("/run/hbcore/hbcore.sock")
    monkeypatch.setenv("HBCORE_RUNTIME", "/x")
    assert parse_target("").socket == Path("/x/hbcore.sock")
