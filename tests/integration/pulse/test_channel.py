"""Test the channel between pulse and the daemon while the receiver is stalled."""

from __future__ import annotations

import socket
from collections.abc import Sequence

from hbcore.ipc import protocol
from hbcore.model.effects import SetLeases

OVERFLOW_COUNT = 100  # far more messages than the smallest socket buffer holds


def send_during_stall(messages: Sequence[protocol.IpcMessage]) -> list[protocol.IpcMessage]:
    """Send all messages before the receiver reads any, and return those that arrive."""
    sending_sock, receiving_sock = protocol.create_socket_pair()
    with sending_sock, receiving_sock:
        sender = protocol.IpcChannel(sending_sock)
        receiver = protocol.IpcChannel(receiving_sock)
        sending_sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 0)
        for message in messages:
            sender.send(message)
        received = []
        while batch := receiver.drain():
            received += batch
            sender.drain()
        return received


def test_full_socket_loses_no_message_and_keeps_the_order() -> None:
    messages: list[protocol.IpcMessage] = [protocol.PulseLogEvent(str(number)) for number in range(OVERFLOW_COUNT)]
    messages += [protocol.ConfigAccepted(), protocol.SetAddresses(()), SetLeases(())]
    assert send_during_stall(messages) == messages


def test_repeated_messages_do_not_accumulate() -> None:
    *earlier, latest = [protocol.AddPingTargets((f"10.0.0.{number}",)) for number in range(OVERFLOW_COUNT)]
    received = send_during_stall([*earlier, SetLeases(()), latest])
    assert received[-2:] == [SetLeases(()), latest]
    assert len(received) < OVERFLOW_COUNT // 2
