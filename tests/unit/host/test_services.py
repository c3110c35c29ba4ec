"""Test the interpretation of `systemctl show`."""

from __future__ import annotations

import pytest

from hbcore.host.services import parse_unit


@pytest.mark.parametrize(
    ("name", "commands", "parts", "is_wrapper"),
    [
        ("postgresql.service", {"ExecStart": "/bin/true"}, "postgresql@15-main.service", True),
        ("openvpn.service", {"ExecStart": "/usr/bin/true"}, "", True),
        ("shop.target", {}, "", True),
        ("nfs-server.service", {"ExecStart": "/usr/sbin/rpc.nfsd"}, "rpc-svcgssd.service", False),
        ("flush.service", {"ExecStart": "/bin/true", "ExecStop": "/bin/sync"}, "", False),
        ("srv.mount", {}, "", False),
    ],
)
def test_wrapper_is_a_unit_that_runs_nothing(name: str, commands: dict[str, str], parts: str, is_wrapper: bool) -> None:
    lines = [f"{key}={{ path={path} ; argv[]={path} ; ignore_errors=no }}" for key, path in commands.items()]
    unit = parse_unit("\n".join([*lines, f"Id={name}", f"ConsistsOf={parts}", "LoadState=loaded"]))
    assert unit is not None and unit.is_wrapper == is_wrapper
