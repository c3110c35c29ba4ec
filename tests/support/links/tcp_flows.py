"""Sample TCP flow lists for codec and fuzz tests."""

from __future__ import annotations

from socket import AF_INET, AF_INET6, inet_pton

from hbcore.model.tcp_flows import Flow, FlowsByAddress

VIP4, VIP6 = "192.168.100.100", "fd00:100::100"


def pack_ip(ip: str) -> bytes:
    return inet_pton(AF_INET6 if ":" in ip else AF_INET, ip)


def flow(n: int) -> Flow:
    return Flow(443, pack_ip(f"10.0.{n >> 8}.{n & 255}"), 1024 + n)


def flow6(n: int) -> Flow:
    return Flow(443, pack_ip(f"fd00::{n + 1:x}"), 1024 + n)


def sample_flows(count4: int, count6: int = 0) -> FlowsByAddress:
    return (VIP4, tuple(map(flow, range(count4)))), (VIP6, tuple(map(flow6, range(count6))))
