"""Relay lists of client connections between the local daemon and the peer.

A list from the peer arrives in pages. It is forwarded once, when it is complete, and only if it comes from the hbcored
instance that is currently running on the peer, so replayed packets cannot bring back an old list.
"""

from __future__ import annotations

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.flow_reassembly import FlowReassembler
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.ipc.protocol import ClientFlows, IpcChannel
from hbcore.links.link_set import LinkSet
from hbcore.model.keys import AuthKey
from hbcore.model.tcp_flows import FlowPage, FlowsByAddress


class FlowRelay:
    """The relay for connection lists. It keeps the peer's last complete list for a daemon that starts later."""

    def __init__(self, node_index: int, core: PulseCore, links: LinkSet) -> None:
        self._node_index = node_index
        self._core = core
        self._links = links
        self._reassembler = FlowReassembler()
        self._peer_flows: FlowsByAddress = ()

    def send_to_peer(self, message: ClientFlows, key: AuthKey) -> None:
        self._links.send_flows(self._node_index, self._core.incarnation_key, message.flows, key)

    def receive_page(self, page: FlowPage, daemon: IpcChannel | None) -> HeartbeatClass:
        """Process one datagram of the peer's list of client connections, and return its class for the statistics.

        If it completes the list, the list is forwarded to the daemon.
        """
        kind = self._core.classify_flow_page(page)
        if kind is HeartbeatClass.FLOW_PAGE:
            kind = self._reassembler.add_page(page)
        if kind is HeartbeatClass.FLOW_PAGE and (flows := self._reassembler.assemble_flows()) is not None:
            self._peer_flows = flows
            self.send_to_daemon(daemon)
        return kind

    def send_to_daemon(self, daemon: IpcChannel | None) -> None:
        """Send the peer's last complete list to the daemon, if there is one."""
        if daemon is not None and self._peer_flows:
            daemon.send(ClientFlows(self._peer_flows))
