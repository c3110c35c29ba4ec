"""The search for the process that listens where a check connects."""

from __future__ import annotations

import socket

import pytest

from hbcore.history.checked_service import _find_listener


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
