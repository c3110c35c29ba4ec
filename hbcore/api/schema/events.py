"""Events, and the history of past states."""

from __future__ import annotations

from typing import Literal

from msgspec import UNSET, UnsetType

from hbcore.api.schema.base import ActorInfo, ApiStruct, TextStruct
from hbcore.api.schema.status import (
    Acknowledgment,
    Alarm,
    CheckStatus,
    ClusterStatus,
    EffectiveSetting,
    FenceDeviceStatus,
    GroupStatus,
    LinkStatus,
    LocationOverride,
    NodeStatus,
    PingNodeStatus,
    Protection,
    Quorum,
    ReplicaStatus,
    RiskAcceptance,
    StateOverride,
)
from hbcore.messages.coded_text import MessageRef

EventSeverity = Literal["info", "warning", "error"]
ArchiveName = Literal["events", "outages"]


class ClusterEvent(TextStruct, frozen=True, kw_only=True):
    """An entry in the cluster's event log.

    `at`, `node` and `id` together identify an event, whichever node reports it.

    Attributes:
        id: An increasing sequence number, assigned by `node`.
        at: Unix time of the event.
        node: The node on which it occurred.
        code: The type of event. Unlike `kind`, it may change in any release.
        kind: A broad category, from which the TUI chooses a symbol.
        subject: The name of the affected node, group, link or other object; "" if there is none.
        actor: The user whose command caused the event; otherwise null.
    """

    id: int
    at: float
    node: str
    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET
    severity: EventSeverity = "info"
    kind: Literal["link", "failure", "fence", "move", "standby", "start", "stop", "config", "node", "other"] = "other"
    subject: str = ""
    actor: ActorInfo | None = None


class StatusDelta(ApiStruct, frozen=True, kw_only=True, omit_defaults=True):
    """The changes between two consecutive `ClusterStatus` snapshots in the history.

    `nodes`, `links` and `groups` contain only the entries that changed, each in full. Every other field replaces the
    field of the same name in the previous status, and is absent or null if that did not change.
    """

    nodes: list[NodeStatus] = []
    links: list[LinkStatus] = []
    groups: list[GroupStatus] = []
    quorum: Quorum | None = None
    protection: Protection | None = None
    location_overrides: list[LocationOverride] | None = None
    state_overrides: list[StateOverride] | None = None
    pings: list[PingNodeStatus] | None = None
    alarms: list[Alarm] | None = None
    acknowledged: list[Acknowledgment] | None = None
    settings: list[EffectiveSetting] | None = None
    fence_devices: list[FenceDeviceStatus] | None = None
    checks: list[CheckStatus] | None = None
    replicas: list[ReplicaStatus] | None = None
    version: str | None = None
    accepted_risks: list[RiskAcceptance] | None = None
    label: str | None = None


class HistoryRecord(ApiStruct, frozen=True, kw_only=True, omit_defaults=True):
    """One entry in a node's history. It has exactly one of `snapshot`, `changes` and `event`.

    Values that change constantly, such as counters and the ages of links, are not recorded.

    Attributes:
        at: Unix time of the entry.
        snapshot: A full status.
        changes: The changes since the previous status.
        event: An event from any node.
        booted: The machine has booted since the previous record.
    """

    at: float
    snapshot: ClusterStatus | None = None
    changes: StatusDelta | None = None
    event: ClusterEvent | None = None
    booted: bool = False


class Period(ApiStruct, frozen=True, order=True):
    """The time from `since` to `until`, in Unix seconds."""

    since: float
    until: float


class DamagedRecords(ApiStruct, frozen=True, kw_only=True):
    """Records of the history that could not be decoded and were skipped. They lay between `since` and `until`."""

    since: float
    until: float
    count: int


class HistoryParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "history", which returns one segment of a node's history.

    Attributes:
        at: The Unix time that the segment should cover. If none does, the nearest segment is returned.
        node: The node whose history to read; "" for the responding node.
    """

    at: float
    node: str = ""


class HistorySegment(ApiStruct, frozen=True, kw_only=True):
    """A contiguous part of one node's history.

    Attributes:
        node: The node that recorded it.
        records: The records in the order written. The first has a full status, unless that one is damaged.
        damaged: The records that were skipped. From the first of them on, the status is unknown.
        next_start: Unix time at which the next segment begins; null if this is the newest.
        previous_start: Unix time at which the previous segment begins; null if this is the oldest.
        now: The current Unix time by the clock of `node`.
        is_open: The node is still writing to it, so it covers the time until `now`. Any other segment covers only
            the time until its last record.
    """

    node: str
    records: list[HistoryRecord] = []
    damaged: list[DamagedRecords] = []
    next_start: float | None = None
    previous_start: float | None = None
    now: float = 0.0
    is_open: bool = False


class HistorySummary(ApiStruct, frozen=True, kw_only=True, omit_defaults=True):
    """What a part of one node's history says besides its events. Times are by that node's clock.

    Attributes:
        watched: When the node has recorded the cluster; sorted and disjoint.
        up: When it has recorded each group as up, by `GroupStatus.name`. Only the archive "events" has this.
        settled: Some of the times at which all groups were running, so that no outage reaches across them.
        damaged: The records that were skipped.
    """

    watched: list[Period] = []
    up: dict[str, list[Period]] = {}
    settled: list[float] = []
    damaged: list[DamagedRecords] = []


class ArchiveParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "archive", which returns the events that a node has recorded, in pages from the newest backward.

    Attributes:
        archive: "events" for all events, or "outages" for those from which outages and split brains are found.
        since: The Unix time of the oldest event to return. The summary may begin earlier.
        before: The `cursor` of the previous page; null for the first.
        node: The node whose archive to read; "" for the responding node.
        with_events: Return the events. The summary then has no `up`.
        omit: The periods, from the first Unix time to the second, in which the events of a node are left out.
    """

    archive: ArchiveName
    since: float
    before: float | None = None
    node: str = ""
    with_events: bool = False
    omit: dict[str, list[tuple[int, int]]] = {}


class ArchivePage(ApiStruct, frozen=True, kw_only=True):
    """A part of one node's archive.

    Attributes:
        now: The current Unix time by the clock of that node.
        events: In any order. An event may be repeated, also in another page.
        unread_files: The paths of files that have a newer format or cannot be read. They are kept.
        cursor: The value of `ArchiveParams.before` for the next page.
        earlier_until: The latest Unix time that the next pages can cover; null if there are none.
    """

    now: float
    summary: HistorySummary
    events: list[ClusterEvent] = []
    unread_files: list[str] = []
    cursor: float | None = None
    earlier_until: float | None = None


class EventsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "events", which returns the newest matching events, oldest first.

    Attributes:
        since: Return only events at or after this Unix time; null for all retained events.
        limit: The maximum number of events. The server clamps it to between 1 and 1000.
        group: Return only events that concern the group with this ID; "" for all.
        node: Return only events that occurred on this node or concern it; "" for all.
        severity: Return only events that are at least this severe.
    """

    since: float | None = None
    limit: int = 100
    group: str = ""
    node: str = ""
    severity: EventSeverity = "info"


class RecoveryEventParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "log-recovery", which logs a stage of the recovery from a DRBD split brain.

    Attributes:
        stage: "confirmed" before anything is discarded, and then "resolved" or "failed".
        group: The `GroupStatus.name` of the group.
        discarded: The node whose copy is overwritten.
        kept: The node whose copy is kept.
        by: The user who confirmed the recovery.
        reason: That user's comment.
    """

    stage: Literal["confirmed", "resolved", "failed"]
    group: str
    discarded: str
    kept: str
    by: str
    reason: str = ""
