"""The search for the process that listens where a check connects."""

from __future__ import annotations

import socket
from collections.abc import Iterable

import pytest

from hbcore.history import checked_service
from hbcore.history.checked_service import CheckedUnit, _find_listener, find_checked_unit
from hbcore.model.config import CheckDef, CheckKind, GroupDef


@pytest.mark.parametrize(
    ("bound", "host", "is_found"),
    [
        ("127.0.0.1", "localhost", True),
        ("127.0.0.53", "127.0.0.53", True),
        ("127.0.0.53", "127.0.0.1", False),
        ("127.0.0.53", "localhost", False),
    ],
)
def test_listener_counts_only_on_the_checked_address(bound: str, host: str, is_found: bool) -> None:
    with socket.create_server((bound, 0)) as listener:
        assert (_find_listener(host, listener.getsockname()[1]) is not None) is is_found


@pytest.mark.parametrize(("name", "is_guess"), [("haproxy", False), ("port", True)])
async def test_unit_is_a_guess_unless_the_check_leads_to_it(
    name: str, is_guess: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def choose_unit(names: Iterable[str]) -> str:
        return "haproxy.service" if "haproxy" in names else ""

    monkeypatch.setattr(checked_service, "_choose_unit", choose_unit)
    with socket.socket() as reserved:  # nothing listens on its port
        reserved.bind(("127.0.0.1", 0))
        check = CheckDef(name=name, kind=CheckKind.TCP, target=str(reserved.getsockname()[1]))
        assert await find_checked_unit(check, GroupDef("proxy", (), ()), []) == CheckedUnit("haproxy.service", is_guess)
