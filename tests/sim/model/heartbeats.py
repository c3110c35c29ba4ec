"""Beats and their words as tuples, relative to the tick they were sent in and to the least epoch the writer knows.

Owns that shape. Invariant: a beat read back says the same to whoever hears it; lives are counted back from the present
one (0), which is LIFE. Must not know who hears it.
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
    """Words of a cluster with one group, without what never changes."""

    mode: NodeMode
    ownership: OwnershipState
    epoch: int
    state: GroupRunState
    ready: bool
    connectivity: Connectivity


class EncodedHeartbeat(NamedTuple):
    """One beat. `ago`: ticks since it was sent; `seq` of its tick; `echo`: relative to that; `your`: whose nonce."""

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
        """Its receiver has begun another life since."""
        return self._replace(echo_incarnation=None if self.echo_incarnation is None else self.echo_incarnation - 1)


def seq_to_tick(seq: int) -> int:
    """In which a beat of this number was sent."""
    return (seq - 1) // SEQS_PER_TICK


class HeartbeatCodec:
    """`like`: words of the two nodes, from which is taken what never changes."""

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
            heartbeat.ping_ages_ms[0]
            if group.connectivity is Connectivity.OK
            else AGE_MAX_MS,  # else it is not asked for
        )

    def decode(self, code: EncodedHeartbeat, sender: int, now: int) -> Heartbeat:
        settings = self._settings
        base_seq = (now // TICK_NS + code.tick_offset) * SEQS_PER_TICK
        peer = 1 - sender
        echoes = () if code.echo_incarnation is None or code.echo_seq is None else (
            Echo(peer, settings.nonce(peer, INCARNATION + code.echo_incarnation), base_seq + code.echo_seq),
        )  # fmt: skip
        header = HeartbeatHeader(
            settings.config.cluster_id, sender, INCARNATION + code.incarnation, 0, base_seq + code.seq,
            settings.nonce(sender, INCARNATION + code.incarnation), echoes,
        )  # fmt: skip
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
                template.groups[0], ownership=code.ownership, epoch=BASE_EPOCH + code.epoch, state=code.state, ready=code.ready,
                connectivity=code.connectivity,
            )  # fmt: skip
            report = self._reports[sender, code] = replace(template, mode=code.mode, groups=(group,))
        return report
