"""Sample keys and heartbeats for codec tests."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.model.config import ConfigVersion
from hbcore.model.heartbeat import (
    MAX_ALARM_FLAGS,
    MAX_CONFIG_VERSION,
    MAX_GROUPS,
    MAX_MACS,
    Connectivity,
    Echo,
    GroupReport,
    GroupRunState,
    Heartbeat,
    HeartbeatHeader,
    InterfaceInfo,
    NodeMode,
    NodeReport,
    OwnershipState,
    Proposal,
)
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from hbcore.model.override import (
    CleanupOverride,
    FencingOverride,
    ForcedQuorumOverride,
    HomeOverride,
    IdentityOverride,
    IgnoreArpOverride,
    MaintenanceOverride,
    MovedOverride,
    NodeMaintenanceOverride,
    NoSbdOverride,
    OffOverride,
    OffProof,
    OmissionOverride,
    OutdateOverride,
    Override,
    PinOverride,
    Procedure,
    RestartOverride,
    RestartStage,
    StandbyOverride,
    StopOverride,
    Tombstone,
)

CLUSTER = b"webpair1"
SHA1 = AuthKey(2, AuthMethod.SHA1, b"0576e27920f46d92")
KEYS = (AuthKey(1, AuthMethod.CRC), SHA1, AuthKey(3, AuthMethod.MD5, b"old"), AuthKey(4, AuthMethod.SHA256, b"k" * 32))
KEYRING = Keyring(2, KEYS)
GROUP = GroupReport(
    0xDEADBEEF, OwnershipState.HOLDS, 7, 0xCAFEBABE, False, GroupRunState.STARTED, True, Connectivity.OK
)
SAMPLE_HEARTBEAT = Heartbeat(
    HeartbeatHeader(CLUSTER, 1, 1_753_000_000, 1, 5, 2**63 + 5, (Echo(0, 2**62 + 77, 5, 45_000),), 2),
    NodeReport(
        NodeMode.ONLINE,
        0xABCDEF12,
        (GROUP,),
        (InterfaceInfo(b"\x02\0\0\0\0\1", "10.0.0.1"),),
        0xABCDEF01,
        (),
        "0.1.0",
        500,
    ),
    (312,),
)
OVERRIDE = StandbyOverride("node1", version=4, at_s=1_753_000_000, by="anna", reason="kernel update")
ALL_OVERRIDES: tuple[Override, ...] = (  # one of each record type
    StandbyOverride("node1", version=1, at_s=1_753_000_000, expires_s=1_753_003_600, by="anna", reason="kernel update"),
    StopOverride("web", version=2, procedure=Procedure.CLUSTER_STOP),
    PinOverride("web", "node2", temporary=True, version=3),
    CleanupOverride("web", confirms_stop=True, version=4),
    OffOverride("node3", 77, OffProof.DEVICE, version=5, by_node="node1"),
    HomeOverride("web", "node1", version=6),
    Tombstone("mail", PinOverride.get_tag(), version=7),
    MovedOverride("web", "node3", 2, version=8),
    RestartOverride("web", RestartStage.ACCEPTED, 78, 12, 0xABCDEF02, 8, version=9),
    MaintenanceOverride("web", "node1", ending=True, version=10),
    OmissionOverride("web", 7, 0x1234567, version=11),
    ForcedQuorumOverride("node1", 79, version=12),
    IgnoreArpOverride("node3", 80, version=13),
    FencingOverride("node3", "node2", version=14),
    OutdateOverride("r0", "c0ffee", "node2", done=True, version=15),
    IdentityOverride("0123456789ab", "web", version=16),
    NodeMaintenanceOverride("node2", version=17),
    NoSbdOverride("node2", version=18),
)


def with_overrides(*overrides: Override, seq: int = 5) -> Heartbeat:
    return replace(
        SAMPLE_HEARTBEAT,
        header=replace(SAMPLE_HEARTBEAT.header, seq=seq),
        report=replace(SAMPLE_HEARTBEAT.report, overrides=overrides),
    )


def largest_heartbeat() -> Heartbeat:
    group = GroupReport(
        2**32 - 1,
        OwnershipState.RELEASED,
        2**35 - 1,
        2**32 - 1,
        True,
        GroupRunState.UNKNOWN,
        True,
        Connectivity.SUSPENDED,
        faulty=True,
        home_unsaved=True,
        in_outage=True,
    )
    interface = InterfaceInfo(b"\xfe" * 6, "255.255.255.255")
    n = 2**63 - 1
    return Heartbeat(
        HeartbeatHeader(CLUSTER, 255, n, n, n, 2**64 - 1, (Echo(0, 2**64 - 1, 2**32 - 1, 65_504_000),), 2),
        NodeReport(
            NodeMode.UNMANAGED,
            2**32 - 1,
            (group,) * MAX_GROUPS,
            (interface,) * MAX_MACS,
            2**32 - 1,
            (),
            "x" * 24,
            2**32 - 1,
            2**32 - 1,
            alarm_flags=MAX_ALARM_FLAGS,
            config_version=ConfigVersion(MAX_CONFIG_VERSION, 2**32 - 1),
            proposal=Proposal(2**32 - 1, is_ready=True),
            is_handing_over=True,
            fence_delay_ms=2**32 - 1,
            departures=1,
        ),
        (65535,) * MAX_GROUPS,
    )
