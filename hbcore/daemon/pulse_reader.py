"""Read the messages from pulse: return the engine's events, and give everything else to its component."""

from __future__ import annotations

import asyncio

from msgspec.structs import replace

from hbcore.daemon.api.alarms import find_duplicate_names
from hbcore.daemon.parts import DaemonParts
from hbcore.host import clock
from hbcore.ipc import protocol
from hbcore.model import events
from hbcore.model.effects import LogEvent


class PulseReader:
    """The daemon's receiving end of the socket to pulse."""

    def __init__(self, parts: DaemonParts) -> None:
        self._parts = parts
        self._loop = asyncio.get_running_loop()
        self._realtime_error = ""

    def drain_pulse(self) -> list[events.Event]:
        """Process all pending messages from pulse, and return the resulting engine events in order."""
        parts = self._parts
        received: list[events.Event] = []
        for message in parts.pipe.drain():
            match message:
                case protocol.LinkStatistics(
                    datagrams,
                    link_errors,
                    own_links,
                    realtime_error,
                    rejected,
                    duplicate_macs,
                    peer_duplicate_macs,
                    sources,
                ):
                    parts.inputs.counters = datagrams
                    parts.inputs.link_errors = link_errors
                    parts.inputs.own_links = own_links
                    parts.inputs.rejected = rejected
                    self._log_realtime_error(realtime_error)
                    # Log after the engine has processed this batch: a refusal to join changes the message.
                    self._loop.call_soon(self._log_duplicate_names, duplicate_macs, peer_duplicate_macs)
                    parts.peers.update_addresses(sources)
                    if any(code == "link-foreign-cluster" for code, _ in rejected.values()):
                        received.append(events.NodeListMismatch(clock.now_ns()))
                case protocol.ClientFlows(flows):
                    parts.network.resetter.on_peer_flows(flows)
                case protocol.ConfigAccepted():
                    parts.handover.discard_request()
                    parts.pulse_has_config.set()
                case protocol.KeysReloaded(keys):
                    parts.hello = replace(parts.hello, keys=keys)
                    parts.inputs.key_bits = keys.weakest_bits
                    parts.peers.reload_keys(keys)
                    parts.update_key_holders()
                case protocol.PulseLogEvent(code, args, severity, kind):
                    parts.event_log.write(LogEvent(code, args, severity, kind, parts.hello.node))
                case protocol.SignalReceived("leave"):
                    received.append(events.ShutdownRequested())
                case protocol.HandoverRequest():
                    parts.handover.request = message
                case events.GuardStatus(error):
                    parts.network.gates.on_guard_status(error)
                    received.append(message)
                case (
                    events.HeartbeatReceived()
                    | events.UnreadableHeartbeat()
                    | events.PingReplied()
                    | events.ElectionWon()
                    | events.LeaseExpired()
                    | events.ProcessStalled()
                    | events.GroupsAbandoned()
                    | events.ReceiveQueueDrained()
                    | events.DuplicateNodeName()
                    | events.WatchdogStatus()
                    | events.SteadyStateBegan()
                    | events.SteadyStateEnded()
                ):
                    received.append(message)
                case _:
                    pass
        return received

    def _log_realtime_error(self, code: str) -> None:
        """Log once that pulse was denied real-time scheduling or memory locking, which may delay heartbeats."""
        if code and code != self._realtime_error:
            self._parts.log(code, {}, "info")
        self._realtime_error = code

    def _log_duplicate_names(self, duplicate_macs: tuple[bytes, ...], peer_duplicate_macs: tuple[bytes, ...]) -> None:
        """Log once when another host begins to send heartbeats under a node's name."""
        parts = self._parts
        logged = {node for _, node, _ in find_duplicate_names(parts.engine.state, parts.inputs)}
        parts.inputs.duplicate_macs = duplicate_macs
        parts.inputs.peer_duplicate_macs = peer_duplicate_macs
        for code, node, macs in find_duplicate_names(parts.engine.state, parts.inputs):
            if node not in logged:
                parts.event_log.write(LogEvent(code, (("node", node), ("macs", macs)), "error", "failure", node))
