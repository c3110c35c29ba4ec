"""One pulse goes on in the place of another: for a new version, or for files that were changed.

SIGUSR2 asks for it; SIGUSR1 where systemd restarts the unit. Owns the start of the successor, and the way to it.
Invariant: until the state is sent nothing has changed, and a successor that ends before is forgotten; after it the
former pulse neither beats nor renews. The successor reads everything from disk before it says that it is ready, so the
gap between the two is some ms. Must not know beats.
"""

from __future__ import annotations

import os
import socket
from pathlib import Path

from hbcore import python_argv
from hbcore.host.process import instance_lock, realtime
from hbcore.host.process.spawn import spawn
from hbcore.host.sd_notify import SystemdNotifier
from hbcore.ipc import protocol
from hbcore.model.config import ClusterConfig

SUCCESSOR_FD_ENV = "HBCORE_SUCCESSOR"  # a descriptor: the socket to the pulse that is to be succeeded


class HotRestart:
    """The former pulse's side. `ready`: what the successor said, once it only waits for the daemon's end; `agreed`: the
    daemon found all there that runs, and ends.
    """

    def __init__(self, arguments: list[str], *, managed: bool) -> None:
        """Starts the successor. `managed`: as FormerPulse's. Raises OSError."""
        parent_sock, child_sock = protocol.create_socket_pair()
        os.set_inheritable(child_sock.fileno(), True)
        argv = python_argv("hbcore.cli.hbcored", *arguments)
        environment = {**os.environ, SUCCESSOR_FD_ENV: str(child_sock.fileno())}
        try:
            self.pid = spawn(argv, environment)
        finally:
            child_sock.close()
        self.pipe = protocol.IpcChannel(parent_sock)
        self.ready: protocol.SuccessorReady | None = None
        self.accepted = False
        self.managed = managed

    def read_messages(self, config: ClusterConfig, node: str) -> str:
        """Reads what the successor said. Code of why it cannot succeed, "" while it may."""
        try:
            messages = self.pipe.drain()
        except ValueError:  # its groups have what ours have not
            return "successor-version"
        for message in messages:
            match message:
                case protocol.SuccessorReady():
                    if message.version != protocol.VERSION:
                        return "successor-version"
                    if message.cluster != config.cluster or message.node != node:
                        return "successor-cluster"
                    self.ready = message
                case _:
                    return "successor-failed"
        return "successor-failed" if self.pipe.closed else ""

    def hand_over(self, handover: protocol.HandoverState) -> bool:
        """Whether it has it; then this process only ends. The service manager believes the process that it watches, and
        no other in the unit: services run there, too.
        """
        self.pipe.send(handover)
        if self.pipe.closed or self.pipe.dropped:
            return False
        if not self.managed:
            SystemdNotifier().notify_main_pid(self.pid)
        return True


def receive_handover(fd: int, config: ClusterConfig, node: str, runtime: Path) -> protocol.HandoverState | None:
    """The successor's side: says that it is ready, and waits. None where the former pulse goes on, or is gone.

    `fd`: the descriptor that SUCCESSOR names. Raises ValueError for an undecodable message.
    """
    realtime.minimize_latency()  # once the former is gone nothing may hold this process up
    with socket.socket(fileno=fd) as sock:
        pipe = protocol.IpcChannel(sock)
        pipe.send(
            protocol.SuccessorReady(
                protocol.VERSION, config.cluster, node, config.groups, config.voters, config.digest()
            )
        )
        sock.setblocking(True)
        packet = sock.recv(protocol.MAX_PACKET_BYTES)
        message = protocol.decode(packet) if packet else None
        if not isinstance(message, protocol.HandoverState):
            return None
        instance_lock.update_pid(runtime)
        return message
