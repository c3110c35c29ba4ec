"""Reassemble a peer's list of TCP connections from the pages it was sent in."""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.model.heartbeat import IncarnationKey
from hbcore.model.tcp_flows import MAX_FLOWS, Flow, FlowPage, FlowsByAddress


class FlowReassembler(Struct):
    """Collect the pages of one peer's latest connection list.

    A list is delivered complete, at most once, and never after a newer one. Pages are checked only by their numbers, so
    the caller must check that they come from the hbcored instance that is currently running on the peer.
    """

    _incarnation_key: IncarnationKey = (0, 0, 0)
    _list_number: int = 0
    _pages: dict[int, FlowPage] = field(default_factory=dict)

    def add_page(self, page: FlowPage) -> HeartbeatClass:
        """Store a page if it is new.

        Returns:
            FLOW_PAGE if it is new, REPEAT if it already arrived (on another link), or REPLAYED if a newer list has
            begun.
        """
        if page.incarnation_key != self._incarnation_key:
            self._incarnation_key, self._list_number, self._pages = page.incarnation_key, 0, {}
        if page.seq < self._list_number:
            return HeartbeatClass.REPLAYED
        if page.seq > self._list_number:
            self._list_number, self._pages = page.seq, {}
        if page.part in self._pages:
            return HeartbeatClass.REPEAT
        self._pages[page.part] = page
        return HeartbeatClass.FLOW_PAGE

    def assemble_flows(self) -> FlowsByAddress | None:
        """Return the list, truncated to MAX_FLOWS connections, or None if pages are missing.

        Call this only after `add_page()` returned FLOW_PAGE, so that each list is delivered once.
        """
        pages = [self._pages[part] for part in sorted(self._pages)]
        if not pages or len(pages) != pages[0].parts:
            return None
        flows_by_address: dict[str, list[Flow]] = {}
        remaining = MAX_FLOWS
        for ip, flows in (entry for page in pages for entry in page.flows):
            flows_by_address.setdefault(ip, []).extend(flows[:remaining])
            remaining -= len(flows[:remaining])
        return tuple((ip, tuple(flows)) for ip, flows in flows_by_address.items())
