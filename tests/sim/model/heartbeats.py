"""Encode heartbeats and node reports as tuples.

Sequence numbers are relative to the tick in which the heartbeat was sent, epochs to the sender's base epoch, and
incarnations to the current one (0 stands for `INCARNATION`). A decoded heartbeat has the same effect on its receiver as
the original.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from hbcore.model.heartbeat import (
    AGE_MAX_MS,
    Connectivity,
    Echo,
    GroupRunState,
    Heartbeat,
    HeartbeatHeader,
    NodeMode,
    NodeReport,
    OwnershipState,
)
from tests.sim.model.fields import BASE_EPOCH, DEAD_TICKS, MAX_AGE_TICKS
from tests.sim.model.node import INCARNATION, SEQS_PER_TICK, TICK_NS, ModelSettings


class EncodedReport(NamedTuple):
    """The variable fields of a node report in a cluster with one group."""

    mode: NodeMode
    ownership: OwnershipState
    epoch: int
    state: GroupRunState
    ready: bool
    connectivity: Connectivity


class EncodedHeartbeat(NamedTuple):
    """The variable fields of a heartbeat.

    Attributes:
        tick_offset: The tick in which it was sent, relative to the current one; zero or negative.
        seq: Its sequence number within that tick.
        incarnation: The sender's incarnation, relative to its current one.
        echo_incarnation: The incarnation of the receiver whose nonce is echoed, relative to its current one. None if
            there is no echo.
        echo_seq: The echoed sequence number, with the same base as `seq`.
    """

    tick_offset: int
    seq: int
    incarnation: int
    echo_incarnation: int | None
    echo_seq: int | None
    report: EncodedReport
    ping_age_ms: int

    def shift_epoch(self, delta: int) -> EncodedHeartbeat:
        return self._replace(report=self.report._replace(epoch=self.report.epoch + delta)) if delta else self

    def after_receiver_reboot(self) -> EncodedHeartbeat:
        """Return this heartbeat with its echo renumbered for a receiver that has rebooted since."""
        return self._replace(echo_incarnation=None if self.echo_incarnation is None else self.echo_incarnation - 1)


def seq_to_tick(seq: int) -> int:
    """Return the tick in which the heartbeat with this sequence number was sent."""
    return (seq - 1) // SEQS_PER_TICK


class HeartbeatCodec:
    """The encoder and decoder for heartbeats.

    `templates` is a report of each node. Fields that never change are copied from them.
    """

    def __init__(self, settings: ModelSettings, templates: tuple[NodeReport, NodeReport]) -> None:
        self._settings, self._templates = settings, templates
        self._reports: dict[tuple[int, EncodedReport], NodeReport] = {}

    def encode(self, heartbeat: Heartbeat, now: int, base_epoch: int) -> EncodedHeartbeat:
        header = heartbeat.header
        echo = header.find_echo(1 - header.node)
        (group,) = heartbeat.report.groups
        tick = seq_to_tick(header.seq)
        base_seq = tick * SEQS_PER_TICK
        return EncodedHeartbeat(
            max(tick - now // TICK_NS, -MAX_AGE_TICKS),
            header.seq - base_seq,
            header.incarnation - INCARNATION,
            None if echo is None else (echo.nonce - 1) // 10 - INCARNATION,
            None if echo is None else max(echo.seq - base_seq, -(DEAD_TICKS + 2) * SEQS_PER_TICK),
            self.encode_report(heartbeat.report, base_epoch),
            # The receiver reads the ping age only while connectivity is OK.
            heartbeat.ping_ages_ms[0] if group.connectivity is Connectivity.OK else AGE_MAX_MS,
        )

    def decode(self, code: EncodedHeartbeat, sender: int, now: int) -> Heartbeat:
        settings = self._settings
        base_seq = (now // TICK_NS + code.tick_offset) * SEQS_PER_TICK
        peer = 1 - sender
        echoes = (
            ()
            if code.echo_incarnation is None or code.echo_seq is None
            else (Echo(peer, settings.nonce(peer, INCARNATION + code.echo_incarnation), base_seq + code.echo_seq),)
        )
        header = HeartbeatHeader(
            settings.config.cluster_id,
            sender,
            INCARNATION + code.incarnation,
            0,
            base_seq + code.seq,
            settings.nonce(sender, INCARNATION + code.incarnation),
            echoes,
        )
        return Heartbeat(header, self.decode_report(code.report, sender), (code.ping_age_ms,))

    def encode_report(self, report: NodeReport, base_epoch: int) -> EncodedReport:
        (group,) = report.groups
        assert not group.failed and not report.overrides
        return EncodedReport(
            report.mode, group.ownership, group.epoch - base_epoch, group.state, group.ready, group.connectivity
        )

    def decode_report(self, code: EncodedReport, sender: int) -> NodeReport:
        report = self._reports.get((sender, code))
        if report is None:
            template = self._templates[sender]
            group = replace(
                template.groups[0],
                ownership=code.ownership,
                epoch=BASE_EPOCH + code.epoch,
                state=code.state,
                ready=code.ready,
                connectivity=code.connectivity,
            )
            report = self._reports[sender, code] = replace(template, mode=code.mode, groups=(group,))
        return report
