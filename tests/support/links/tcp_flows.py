"""Sample TCP flow lists for codec and fuzz tests."""

from __future__ import annotations

from socket import AF_INET, AF_INET6, inet_pton

from hbcore.model.tcp_flows import Flow, FlowsByAddress

FOUR, SIX = "192.168.100.100", "fd00:100::100"


def packed(ip: str) -> bytes:
    return inet_pton(AF_INET6 if ":" in ip else AF_INET, ip)


def flow(n: int) -> Flow:
    return Flow(443, packed(f"10.0.{n >> 8}.{n & 255}"), 1024 + n)


def flow6(n: int) -> Flow:
    return Flow(443, packed(f"fd00::{n + 1:x}"), 1024 + n)


def some(four: int, six: int = 0) -> FlowsByAddress:
    return (FOUR, tuple(map(flow, range(four)))), (SIX, tuple(map(flow6, range(six))))
