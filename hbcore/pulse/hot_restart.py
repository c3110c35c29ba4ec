"""Pulse's side of a hot restart: hand over to a new hbcored with a new version or a changed configuration.

SIGUSR2 requests a hot restart; SIGUSR1 does so when systemd restarts the unit. Nothing changes until the state is sent,
so a successor that exits before then is simply discarded. Afterward, the old pulse sends no heartbeats and renews no
leases. The successor reads everything from disk before it reports that it is ready, so the gap lasts a few
milliseconds. The daemon's side is `hbcore.daemon.hot_restart`.
"""

from __future__ import annotations

import os
import socket
from pathlib import Path

from hbcore import python_argv
from hbcore.host.process import instance_lock, realtime
from hbcore.host.process.spawn import spawn
from hbcore.host.sd_notify import SystemdNotifier
from hbcore.host.storage.node_state import STATE_FORMAT
from hbcore.ipc import protocol
from hbcore.model.config import ClusterConfig
from hbcore.model.keys import Keyring
from hbcore.model.timing import compute_lease_timing


class HotRestart:
    """A hot restart in progress, as seen by the old pulse.

    Attributes:
        pid: The successor's process ID.
        pipe: The channel to the successor.
        ready: The successor's message that it is ready to take over, or None until it arrives.
        requested: The old daemon has been asked to agree to the handover.
        accepted: The old daemon has agreed to the handover and is exiting.
        managed: The hot restart is part of a restart of the systemd unit.
        has_stale_keys: SIGHUP has arrived, possibly after the successor read authkeys.
    """

    def __init__(self, arguments: list[str], *, managed: bool) -> None:
        """Start the successor with the given hbcored arguments. Raises OSError if that fails."""
        parent_sock, child_sock = protocol.create_socket_pair()
        os.set_inheritable(child_sock.fileno(), True)
        argv = python_argv("hbcore.cli.hbcored", *arguments)
        environment = {**os.environ, instance_lock.SUCCESSOR_FD_ENV: str(child_sock.fileno())}
        environment[instance_lock.PLAIN_RELOAD_ENV] = "0" if managed else "1"
        try:
            self.pid = spawn(argv, environment)
        finally:
            child_sock.close()
        self.pipe = protocol.IpcChannel(parent_sock)
        self.ready: protocol.SuccessorReady | None = None
        self.requested = False
        self.accepted = False
        self.managed = managed
        self.has_stale_keys = False

    def read_messages(self, config: ClusterConfig, node: str, *, has_watchdog_failed: bool = False) -> str:
        """Read the successor's messages. Return the code of the reason why it cannot take over, or ""."""
        try:
            messages = self.pipe.drain()
        except ValueError:  # its group definitions have fields that this version cannot decode
            return "reload-incompatible-version"
        for message in messages:
            match message:
                case protocol.SuccessorReady():
                    if message.version != protocol.VERSION:
                        return "reload-incompatible-version"
                    if message.state_format < STATE_FORMAT:  # its daemon would refuse the file, and never start
                        return "reload-older-release"
                    if message.cluster != config.cluster or message.node != node:
                        return "reload-name-changed"
                    # An armed watchdog outlives the handover, and nobody would feed it.
                    if config.watchdog not in ("", message.watchdog) and not has_watchdog_failed:
                        return "reload-watchdog-changed"
                    self.ready = message
                case _:
                    return "reload-failed"
        return "reload-failed" if self.pipe.closed else ""

    def hand_over(self, handover: protocol.HandoverState) -> bool:
        """Send the state to the successor. Return True if it was sent; this process must then exit.

        This process reports the new main PID itself, unless systemd is restarting the unit. systemd trusts only the
        current main process, because services run in the same unit.
        """
        self.pipe.send(handover)
        if self.pipe.closed or self.pipe.backlog:
            return False
        if not self.managed:
            SystemdNotifier().notify_main_pid(self.pid)
        return True


def receive_handover(
    fd: int, config: ClusterConfig, keys: Keyring, node: str, runtime: Path
) -> protocol.HandoverState | None:
    """In the successor, report readiness to the old pulse and block until it sends its state.

    Args:
        fd: The socket to the old pulse, from SUCCESSOR_FD_ENV. It is closed on return.
        config: The configuration that the successor has loaded.
        keys: The keys that it has loaded.
        node: This node's name.
        runtime: The runtime directory. The PID in its instance lock is updated on success.

    Returns:
        The state, or None if the old pulse has canceled the hot restart or died.

    Raises:
        ValueError: The message cannot be decoded.
    """
    realtime.minimize_latency()  # nothing may delay this process once the old pulse has exited
    with socket.socket(fileno=fd) as sock:
        pipe = protocol.IpcChannel(sock)
        pipe.send(
            protocol.SuccessorReady(
                protocol.VERSION,
                config.cluster,
                node,
                config.groups,
                config.voters,
                config.digest(),
                compute_lease_timing(config.timing).takeover_timers,
                config.links,
                keys,
                config.watchdog,
                STATE_FORMAT,
            )
        )
        sock.setblocking(True)
        packet = sock.recv(protocol.MAX_PACKET_BYTES)
        message = protocol.decode(packet) if packet else None
        if not isinstance(message, protocol.HandoverState):
            return None
        instance_lock.update_pid(runtime)
        return message
