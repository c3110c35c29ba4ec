"""Lists of client TCP connections, which the owner of a virtual IP address sends to its peer.

See docs/design/addresses.md#connections for how they are used after a takeover.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from msgspec import Struct, field

from hbcore.model.config import SECOND
from hbcore.model.heartbeat import IncarnationKey

MAX_FLOWS = 1000  # per node; the newest are kept
MAX_PAGES = 64  # per list; 1,000 IPv6 connections need 17 with the longest signature, plus overhead per address
# An unchanged list is resent because a datagram may have been lost or the peer may have just joined.
RESEND_INTERVAL_NS = 5 * SECOND


class Flow(NamedTuple):
    """One TCP connection to a virtual IP address."""

    port: int  # server port
    client: bytes  # packed address of the same family: 4 or 16 bytes
    client_port: int


def is_remote_unicast(packed: bytes) -> bool:
    """True if a packed IP address can belong to a single remote host.

    Multicast, loopback, unspecified and IPv4-mapped addresses cannot.
    """
    if len(packed) == 4:
        return 0 < packed[0] < 224 and packed[0] != 127
    return packed[0] != 0xFF and any(packed[:10])


# (virtual IP address, its connections). Addresses without connections are included.
FlowsByAddress = tuple[tuple[str, tuple[Flow, ...]], ...]


class FlowPage(Struct, frozen=True):
    """The part of a connection list that fits in one datagram."""

    node: int
    incarnation_key: IncarnationKey
    seq: int  # sequence number of the list
    part: int  # index of this page, from 0
    parts: int  # number of pages in the list
    flows: FlowsByAddress


class FlowTracker(Struct):
    """Track the newest MAX_FLOWS connections on the owner, and decide when to send the list."""

    flows: FlowsByAddress = ()
    _known: dict[tuple[str, Flow], None] = field(default_factory=dict)  # ordered set, oldest first
    _last_sent: FlowsByAddress = ()
    _last_sent_ns: int = 0

    def update(self, observed: Mapping[str, Iterable[Flow]], now_ns: int) -> bool:
        """Update `flows` and return whether it should be sent now.

        The list is sent if it has changed, or if it contains connections and RESEND_INTERVAL_NS has passed. An address
        that this node no longer holds is omitted, so the peer keeps the connections it last received for it.

        Args:
            observed: All current connections, for each address that this node holds.
            now_ns: The current time.
        """
        current = {(ip, flow): None for ip, flows in observed.items() for flow in flows}
        still_open = {key: None for key in self._known if key in current}
        self._known = dict(list((still_open | current).items())[-MAX_FLOWS:])
        by_address: dict[str, list[Flow]] = {ip: [] for ip in sorted(observed)}
        for ip, flow in self._known:
            by_address[ip].append(flow)
        self.flows = tuple((ip, tuple(flows)) for ip, flows in by_address.items())
        resend_due = bool(self._known) and now_ns - self._last_sent_ns >= RESEND_INTERVAL_NS
        if not self.flows or (self.flows == self._last_sent and not resend_due):
            return False
        self._last_sent = self.flows
        self._last_sent_ns = now_ns
        return True
