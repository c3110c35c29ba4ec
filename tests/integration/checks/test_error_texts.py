"""The reason that a check gives when it cannot connect."""

from __future__ import annotations

import socket

import pytest

from hbcore.checks.base import describe_os_error


def test_unresolved_host_name_is_described_in_the_words_of_the_resolver() -> None:
    with pytest.raises(socket.gaierror) as caught:
        socket.getaddrinfo("localhots", 80, flags=socket.AI_NUMERICHOST)  # fails without asking a name server
    assert caught.value.strerror
    assert caught.value.strerror in describe_os_error(caught.value)
