"""Lists of clients' connections on their way through pulse: the daemon's to the other node, and the other node's to it.

Owns which pages count, and the peer's last whole list, for a daemon that comes later. Invariant: a list is passed on
whole and once, and only one of the peer's present life, so a recording brings nothing back. Must not know its use.
"""

from __future__ import annotations

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.flow_reassembly import FlowReassembler
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.ipc.protocol import ClientFlows, IpcChannel
from hbcore.links.link_set import LinkSet
from hbcore.model.keys import AuthKey
from hbcore.model.tcp_flows import FlowPage, FlowsByAddress


class Lists:
    def __init__(self, me: int, core: PulseCore, links: LinkSet) -> None:
        self._me = me
        self._core = core
        self._links = links
        self._gathering = FlowReassembler()
        self._peers: FlowsByAddress = ()

    def send(self, clients: ClientFlows, key: AuthKey) -> None:
        self._links.send_flows(self._me, self._core.incarnation_key, clients.flows, key)

    def hear(self, page: FlowPage, daemon: IpcChannel | None) -> HeartbeatClass:
        """What it counts as; a list that it completes is told."""
        kind = self._core.classify_flow_page(page)
        if kind is HeartbeatClass.FLOW_PAGE:
            kind = self._gathering.add_page(page)
        if kind is HeartbeatClass.FLOW_PAGE and (flows := self._gathering.assemble_flows()) is not None:
            self._peers = flows
            self.tell(daemon)
        return kind

    def tell(self, daemon: IpcChannel | None) -> None:
        if daemon is not None and self._peers:
            daemon.send(ClientFlows(self._peers))
