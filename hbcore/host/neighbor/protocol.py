"""The common interface of ARP and NDP. The family of an address determines which of them is used."""

from __future__ import annotations

from collections.abc import Collection
from typing import Protocol

from hbcore.host.neighbor import arp_frames, ndp
from hbcore.host.neighbor.arp_frames import NeighborPacket
from hbcore.host.vip_placement import is_ipv6


class NeighborCodec(Protocol):
    """The interface that the modules `arp_frames` and `ndp` implement.

    Attributes:
        ETHERTYPE: The EtherType of the protocol's frames.
        UNSPECIFIED_IP: The source address of a host that has no address yet.
        UNSPECIFIED_REPLY_IP: The destination of replies to such a host.
    """

    ETHERTYPE: int
    UNSPECIFIED_IP: str
    UNSPECIFIED_REPLY_IP: str

    def build_request(
        self, mac: bytes, source: str, ip: str, to_mac: bytes | None = None, mark: bytes = arp_frames.UNMARKED
    ) -> bytes: ...

    def build_announcements(self, mac: bytes, ip: str, *, router: bool = False) -> list[bytes]: ...

    def parse_frame(self, frame: bytes) -> NeighborPacket | None: ...

    def build_filter(self, ips: Collection[str]) -> bytes: ...

    def get_multicast_groups(self, ips: Collection[str]) -> frozenset[str]: ...


CODECS: tuple[NeighborCodec, ...] = (arp_frames, ndp)


def get_codec(ip: str) -> NeighborCodec:
    return ndp if is_ipv6(ip) else arp_frames
