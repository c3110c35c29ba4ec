"""Detect another machine that uses this node's name, such as a cloned virtual machine.

After a boot, a node listens for its own name before it sends heartbeats. If two machines share a name, the newcomer
refuses to join the cluster until hbcored is restarted. A replayed heartbeat alone never makes an established member
leave the cluster. See docs/design/heartbeats.md#duplicate-names.
"""

from __future__ import annotations

from collections import OrderedDict

from msgspec import Struct, field

from hbcore.engine.pulse.peer_session import LISTEN_INTERVALS, MAX_INCARNATIONS
from hbcore.model.config import Timing
from hbcore.model.events import DuplicateNodeName
from hbcore.model.heartbeat import Heartbeat, IncarnationKey, NodeMode


class DuplicateNameDetector(Struct):
    """Decide whether this machine may send heartbeats under its node name.

    Attributes:
        timing: The cluster's timing parameters.
        send_from_ns: The end of the listen period, or 0 until the daemon's first report starts it.
        first_echoed_ns: When a peer first proved that it hears this node.
        refused: True if another machine had the name first. Never reset.
        last_duplicate: When a duplicate was last heard, and its MAC addresses.
        last_reported_ns: When a duplicate was last reported to the daemon.
        highest_seqs: The highest sequence number seen from each other hbcored instance with this name.
    """

    timing: Timing
    send_from_ns: int
    first_echoed_ns: int
    refused: bool = False
    last_duplicate: tuple[int, tuple[bytes, ...]] = (0, ())
    last_reported_ns: int = 0
    highest_seqs: OrderedDict[IncarnationKey, int] = field(default_factory=OrderedDict)

    def can_send(self, now_ns: int) -> bool:
        """True once this node has listened long enough for another machine with its name, and may send heartbeats."""
        return 0 < self.send_from_ns <= now_ns

    def start_listen_period(self, now_ns: int) -> int:
        """Start or restart listening for another machine with this name. Return when the first heartbeat is due."""
        self.send_from_ns = now_ns + LISTEN_INTERVALS * self.timing.keepalive_ns
        return self.send_from_ns

    def check_sender_live(self, heartbeat: Heartbeat, at_ns: int) -> bool:
        """Return True if a heartbeat with this node's name comes from another running machine and is not a replay.

        The sender counts as running if its sequence number is higher than the highest one recorded for it so far.
        Replayed packets can pass this test only once each. Before this node has sent its first heartbeat, any such
        heartbeat counts.
        """
        key, seq = heartbeat.header.incarnation_key, heartbeat.header.seq
        previous_seq = self.highest_seqs.get(key, 0)
        self.highest_seqs[key] = max(seq, previous_seq)
        while len(self.highest_seqs) > MAX_INCARNATIONS:
            self.highest_seqs.popitem(last=False)
        return seq > previous_seq > 0 or not self.can_send(at_ns)

    def on_duplicate(self, at_ns: int, heartbeat: Heartbeat, *, has_leases: bool) -> DuplicateNodeName | None:
        """Handle a heartbeat from another machine with this node's name. Return the event for the daemon, if any.

        The newcomer refuses to join. This machine is the newcomer if it has not begun to send, or if it has no leases
        and peers have heard it for less than one deadtime. The second case covers a clone whose network came up late.
        An established member keeps running, but the daemon starts nothing new while the duplicate is active. If the
        other machine has already refused to join, it is only recorded.
        """
        self.last_duplicate = at_ns, heartbeat.report.macs
        if heartbeat.report.mode is NodeMode.REFUSED:
            return None
        established = self.first_echoed_ns and at_ns - self.first_echoed_ns >= self.timing.deadtime_ns
        refused = self.refused or not (established or has_leases) or not self.can_send(at_ns)
        # Rate limit: report an unchanged result at most once per heartbeat interval.
        if refused is self.refused and at_ns - self.last_reported_ns < self.timing.keepalive_ns:
            return None
        self.refused, self.last_reported_ns = refused, at_ns
        return DuplicateNodeName(at_ns, refused)
