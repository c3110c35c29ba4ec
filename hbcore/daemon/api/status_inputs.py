"""Hold what the status and the alarms need besides the engine's state, and the observations that both use."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct, field

from hbcore.alerts.dispatcher import DeliveryFailure
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.status import CheckStatus, RollStatus
from hbcore.config.mounts import Mount
from hbcore.daemon.config_progress import ConfigState
from hbcore.daemon.drivers.disks import BusyDisk
from hbcore.daemon.drivers.fencing import FenceResult
from hbcore.daemon.monitors.disk_space import DataDisk
from hbcore.daemon.monitors.shared_disks import RequiredDisk
from hbcore.daemon.monitors.units import UnitWarning
from hbcore.daemon.monitors.unlisted_disks import UnlistedDisk
from hbcore.daemon.monitors.writable_mounts import ImpairedMount
from hbcore.daemon.uptime import Uptimes
from hbcore.drbd.details import ReplicaDetails
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.membership.reports import REACHABLE_STATES
from hbcore.engine.state import EngineState
from hbcore.host.storage.atomic_file import QuarantinedFile
from hbcore.model.config import SECOND, AcceptedRisk, FenceDevice
from hbcore.model.heartbeat import AlarmFlag


class StatusInputs(Struct):
    """The data for the cluster status that comes from pulse and the daemon's components, not from the engine.

    It also stores the start times of alarms and of the group states on other nodes, which `build_status` updates.
    """

    key_bits: int = 0
    counters: Mapping[str, int] = field(default_factory=dict)
    link_errors: Mapping[str, tuple[str, Mapping[str, str]]] = field(default_factory=dict)
    own_links: tuple[str, ...] = ()
    # by link: the code and arguments that describe recently rejected traffic
    rejected: Mapping[str, tuple[str, Mapping[str, str]]] = field(default_factory=dict)
    # by link: why it is silent, from LinkDiagnoser.diagnose
    link_causes: Mapping[str, tuple[str, Mapping[str, str]]] = field(default_factory=dict)
    incarnation: int = 0
    alarm_since: dict[tuple[str, str], float] = field(default_factory=dict)  # Unix start time by (code, about)
    peer_alarm_since: dict[tuple[str, str], float] = field(default_factory=dict)  # the same, for the peers' summaries
    pending_since_ns: dict[str, int] = field(default_factory=dict)  # by group: since when it should run, but does not
    record_error: str = ""  # RecordStore.error
    disk_error: str = ""
    disk_flag: AlarmFlag = AlarmFlag(0)  # the kind of `disk_error`
    is_disk_full: bool = False  # StateWriter.is_full
    disk_probed: bool = True  # False until the first write to the state disk has finished
    fencing_probed: bool = True  # False while a fence device has no current monitor result
    directors: Mapping[str, LvsDirector | None] = field(default_factory=dict)  # by file; None if not current
    checks: list[CheckStatus] = field(default_factory=list)  # CheckSupervisor.list_statuses
    new_hostname: str = ""  # the current hostname, if it has changed since the daemon started
    full_data_disks: tuple[DataDisk, ...] = ()  # DiskSpaceMonitor.full
    impaired_mounts: tuple[ImpairedMount, ...] = ()  # WritableMountMonitor.iter_impaired
    hung_mounts: tuple[Mount, ...] = ()  # network mounts whose server does not respond
    replicas: Mapping[str, ReplicaDetails] = field(default_factory=dict)  # by DRBD resource, once it is read
    scsi_key_error: str = ""  # ScsiKeyMonitor.error
    fence_results: Mapping[FenceDevice, FenceResult] = field(default_factory=dict)  # Fencer.results
    differing_secrets: Mapping[str, list[str]] = field(default_factory=dict)  # SecretMonitor.differing
    unusable_secrets: Mapping[str, str] = field(default_factory=dict)  # SecretMonitor.unusable
    former_key_holders: Sequence[str] = ()  # KeyHolders.former_members
    install_error: str = ""  # why a new daemon could not start, from installation.check_imports
    unit_warnings: list[UnitWarning] = field(default_factory=list)
    unmonitored_groups: frozenset[str] = frozenset()  # UnitReport.unmonitored_groups
    alert_failures: Sequence[DeliveryFailure] = ()  # AlertDispatcher.failures
    roll: RollStatus | None = None
    is_migrating: bool = False  # a migration to Pacemaker, or its rollback, is incomplete
    missing_devices: Mapping[str, tuple[str, ...]] = field(default_factory=dict)  # InterfaceMonitor.missing_devices
    missing_disks: Sequence[RequiredDisk] = ()
    reserved_disks: Sequence[str] = ()  # see `watch_reservations`
    unlisted_disks: Sequence[UnlistedDisk] = ()
    busy_disks: Sequence[BusyDisk] = ()  # StandbyClaims.list_busy
    unreleased_disks: Sequence[BusyDisk] = ()  # ReleaseCheck.list_busy
    duplicate_macs: tuple[bytes, ...] = ()  # MAC addresses of another host that uses this node's name
    peer_duplicate_macs: tuple[bytes, ...] = ()  # the same for a peer's name
    damaged_files: list[QuarantinedFile] = field(default_factory=list)
    failures: Mapping[tuple[str, str], str] = field(default_factory=dict)  # EventLog.failures
    uptimes: Uptimes = field(default_factory=Uptimes)
    last_served: Mapping[str, float] = field(default_factory=dict)  # LastServedMonitor.list_times
    unreachable: Mapping[str, Message] = field(default_factory=dict)  # PeerClients.unreachable
    tunnel_faults: Mapping[str, str] = field(default_factory=dict)  # TunnelMonitor.faults
    addresses: Mapping[str, list[str]] = field(default_factory=dict)  # PeerClients.addresses
    acks: Mapping[str, ClusterEvent] = field(default_factory=dict)  # EventLog.acks
    split_brains: Mapping[str, ClusterEvent] = field(default_factory=dict)  # SplitBrainMonitor.unacknowledged
    config: ConfigState = field(default_factory=ConfigState)
    accepted_risks: tuple[AcceptedRisk, ...] = ()  # the engine's configuration lacks them


def to_unix_time(at_ns: int, now_ns: int) -> float | None:
    return time.time() - (now_ns - at_ns) / SECOND if at_ns else None


def get_peer_flags(peer: PeerView, now_ns: int) -> AlarmFlag:
    """Return the alarm flags from a peer's heartbeats, or no flags if its heartbeats no longer arrive."""
    return AlarmFlag(peer.report.alarm_flags if peer.state(now_ns) in REACHABLE_STATES else 0)


def list_ping_targets(state: EngineState) -> Iterable[str]:
    """Return the ping targets that matter to this node. A witness runs no groups, so it needs none."""
    return () if state.is_witness else state.connectivity


def is_ping_up(state: EngineState, name: str, now_ns: int) -> bool:
    """True if the ping target replied within the `deadping` time.

    This is only for the status. Failover decisions accept a reply for only one lease period.
    """
    check = state.connectivity[name]
    return check.last_success_ns > 0 and now_ns - check.last_success_ns < state.config.timing.deadping_ns
