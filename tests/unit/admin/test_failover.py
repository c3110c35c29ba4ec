"""Test which silent ports `hbctl group test` may leave out."""

from __future__ import annotations

from hbcore.admin.handlers.failover import find_unrelated
from hbcore.api.requests.failover import TcpEndpoint

WEB = TcpEndpoint(ip="10.0.0.9", port=80)
METRICS = TcpEndpoint(ip="10.0.0.9", port=9100)


def test_port_that_stayed_behind_is_left_out_unless_it_is_the_last() -> None:
    assert find_unrelated([WEB, METRICS], silent=[METRICS], on_origin=[METRICS], on_target=[WEB]) == [METRICS]
    assert find_unrelated([WEB], silent=[WEB], on_origin=[WEB], on_target=[]) == []
