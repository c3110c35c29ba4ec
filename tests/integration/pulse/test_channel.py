"""Test the channel between pulse and the daemon while the receiver is stalled."""

from __future__ import annotations

import socket
import threading
from collections.abc import Sequence

import pytest

from hbcore.ipc import protocol
from hbcore.model.effects import PublishReport, SetLeases
from hbcore.model.heartbeat import NodeReport
from tests.support.wait import until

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


def test_report_inherits_the_urgency_of_the_one_that_it_replaces() -> None:
    latest = NodeReport(config_digest=2)
    filler = [SetLeases(())] * OVERFLOW_COUNT
    received = send_during_stall([*filler, PublishReport(NodeReport(), urgent=True), PublishReport(latest)])
    assert received == [*filler, PublishReport(latest, urgent=True)]


@pytest.mark.parametrize("sends_after_exit", [False, True])
def test_last_message_is_received_after_its_sender_has_exited(sends_after_exit: bool) -> None:
    pulse, daemon = map(protocol.IpcChannel, protocol.create_socket_pair())
    with pulse.sock:
        pulse.send(protocol.ConfigAccepted())  # never read
        daemon.send(protocol.DaemonExiting(True))
        daemon.close()
        if sends_after_exit:
            pulse.send(protocol.ConfigAccepted())
        assert pulse.drain() == [protocol.DaemonExiting(True)]
        assert pulse.closed


def test_exiting_sender_waits_for_its_backlog_for_a_bounded_time() -> None:
    pulse, daemon = map(protocol.IpcChannel, protocol.create_socket_pair())
    with pulse.sock, daemon.sock:
        daemon.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 0)
        while not daemon.backlog:
            daemon.send(SetLeases(()))
        daemon.send(protocol.DaemonExiting(True))
        daemon.wait_until_sent(0.01)
        assert daemon.backlog
        exiting = threading.Thread(target=daemon.wait_until_sent, args=(30,))
        exiting.start()
        until(lambda: protocol.DaemonExiting(True) in pulse.drain())
        exiting.join()
