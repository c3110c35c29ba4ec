"""Sample keys and heartbeats for codec tests."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.model.heartbeat import (
    MAX_GROUPS,
    MAX_MACS,
    Beat,
    Echo,
    Frame,
    GroupReport,
    Mode,
    NodeReport,
    Rule,
    Service,
    Stand,
    State,
    Verdict,
)
from hbcore.model.keys import Key, Keyring, Method

CLUSTER = b"webpair1"
SHA1 = Key(2, Method.SHA1, b"0576e27920f46d92")
KEYS = (Key(1, Method.CRC), SHA1, Key(3, Method.MD5, b"old"), Key(4, Method.SHA256, b"k" * 32))
RING = Keyring(2, KEYS)
GROUP = GroupReport(0xDEADBEEF, Stand.HOLDS, 7, 0xCAFEBABE, False, State.STARTED, True, Verdict.OK)
YOUNG = Beat(
    Frame(CLUSTER, 1, 1_753_000_000, 1, 5, 2**63 + 5, (Echo(0, 2**62 + 77, 5, 45_000),), 2),
    NodeReport(
        Mode.ONLINE, 0xABCDEF12, (GROUP,), (Service(b"\x02\0\0\0\0\1", "10.0.0.1"),), 0xABCDEF01, (), "0.1.0", 500
    ),
    (312,),
)
RULE = Rule("mode", "node1", "standby", 4, 1_753_000_000, 0, "anna", "kernel update")


def with_rules(*rules: Rule, seq: int = 5) -> Beat:
    return replace(YOUNG, frame=replace(YOUNG.frame, seq=seq), report=replace(YOUNG.report, rules=rules))


def longest() -> Beat:
    group = GroupReport(2**32 - 1, Stand.RELEASED, 2**48 - 1, 2**32 - 1, True, State.UNKNOWN, True, Verdict.SUSPENDED)
    service = Service(b"\xfe" * 6, "255.255.255.255")
    n = 2**63 - 1
    return Beat(
        Frame(CLUSTER, 255, n, n, n, 2**64 - 1, (Echo(0, 2**64 - 1, 2**32 - 1, 65_504_000),), 2),
        NodeReport(
            Mode.UNMANAGED,
            2**32 - 1,
            (group,) * MAX_GROUPS,
            (service,) * MAX_MACS,
            2**32 - 1,
            (),
            "x" * 24,
            2**32 - 1,
        ),
        (65535,) * MAX_GROUPS,
    )
