"""Test the heartbeat wire format: layout, signatures, limits and the reason for rejecting a datagram.

The layout is compared with hand-computed bytes. Hypothesis checks round trips and arbitrary input.
"""

from __future__ import annotations

import hashlib
import hmac
import zlib
from socket import AF_INET6, inet_ntop

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from hbcore.links.codec import envelope
from hbcore.links.codec.envelope import RejectReason, decode, encode, sign_payload
from hbcore.model.heartbeat import (
    MAX_BYTES,
    MAX_GROUPS,
    MAX_MACS,
    MAX_NAME,
    MAX_OVERRIDES,
    MAX_REASON,
    VERSION,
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
    max_groups,
)
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from hbcore.model.override import KINDS, Override, PinOverride, Tombstone
from tests.support.links.heartbeats import (
    ALL_OVERRIDES,
    CLUSTER,
    GROUP,
    KEYRING,
    KEYS,
    OVERRIDE,
    SAMPLE_HEARTBEAT,
    SHA1,
    largest_heartbeat,
    with_overrides,
)


def receive(data: bytes, keyring: Keyring = KEYRING) -> Heartbeat | RejectReason:
    return decode(data, keyring, CLUSTER, 2)


def with_groups(*groups: GroupReport) -> Heartbeat:
    return replace(
        SAMPLE_HEARTBEAT, report=replace(SAMPLE_HEARTBEAT.report, groups=groups), ping_ages_ms=(312,) * len(groups)
    )


# -- layout ------------------------------------------------------------------------------------------------------------


def test_encoding_matches_hand_computed_bytes() -> None:
    report = [
        *(1, 0xABCDEF12, 0xABCDEF01, "0.1.0", 500, 0),  # mode, two digests, release, deadtime, grace period
        10_000,  # fence delay
        bytes.fromhex("deadbeef cafebabe 0125 0000 00001c00"),  # epoch 7, then ten flags
        bytes.fromhex("020000000001 0a000001"),
        [],
        0,  # alarm flags
        bytes(8),  # the number and the digest of the configuration version
        0,  # departures
    ]
    payload = msgspec.msgpack.encode(
        [
            *(1, 1_753_000_000, 1, 5, 2**63 + 5, SAMPLE_HEARTBEAT.header.max_version),  # the last is max_version
            bytes.fromhex("00 400000000000004d 00000005 51a0"),  # 45 ms
            bytes.fromhex("0138"),
            msgspec.msgpack.encode(report),
        ]
    )
    header = b"\x89hbc" + bytes([VERSION, 2]) + len(payload).to_bytes(2, "big") + CLUSTER
    digest = hmac.new(b"0576e27920f46d92", header + payload, hashlib.sha1).digest()
    assert encode(SAMPLE_HEARTBEAT, SHA1) == header + digest + payload


def test_unchanged_report_decodes_to_the_same_object() -> None:
    def round_trip(heartbeat: Heartbeat) -> Heartbeat:
        decoded = receive(encode(heartbeat, SHA1))
        assert isinstance(decoded, Heartbeat)
        return decoded

    first = round_trip(SAMPLE_HEARTBEAT)
    later = replace(SAMPLE_HEARTBEAT, header=replace(SAMPLE_HEARTBEAT.header, seq=6, echoes=()), ping_ages_ms=(7,))
    assert round_trip(later) == later and round_trip(later).report is first.report
    assert round_trip(with_groups(replace(GROUP, epoch=8))).report.groups[0].epoch == 8
    assert round_trip(SAMPLE_HEARTBEAT).report is first.report, "the cache survives other reports"


@pytest.mark.parametrize("nodes", range(3, 33))
def test_largest_permitted_heartbeat_fits(nodes: int) -> None:
    heartbeat, count = largest_heartbeat(), max_groups(nodes)
    heartbeat = replace(
        heartbeat,
        header=replace(heartbeat.header, echoes=heartbeat.header.echoes * (nodes - 1)),
        report=replace(
            heartbeat.report, groups=heartbeat.report.groups[:count], departures=2**nodes - 1, deaf_node=nodes
        ),
        ping_ages_ms=heartbeat.ping_ages_ms[:count],
    )
    assert len(encode(heartbeat, KEYS[3])) <= MAX_BYTES


def test_deaf_node_is_sent_only_if_there_is_one() -> None:
    heartbeat = replace(SAMPLE_HEARTBEAT, report=replace(SAMPLE_HEARTBEAT.report, deaf_node=32))
    assert receive(encode(heartbeat, SHA1)) == heartbeat
    assert len(encode(heartbeat, SHA1)) == len(encode(SAMPLE_HEARTBEAT, SHA1)) + 1


@pytest.mark.parametrize(("key", "length"), list(zip(KEYS, (4, 20, 16, 32), strict=True)))
def test_every_method_signs_and_verifies(key: AuthKey, length: int) -> None:
    data = encode(SAMPLE_HEARTBEAT, key)
    assert len(data) == len(encode(SAMPLE_HEARTBEAT, KEYS[0])) - 4 + length
    assert receive(data) == SAMPLE_HEARTBEAT


V6 = InterfaceInfo(b"\x02\0\0\0\0\2", "2001:db8::5")


def with_interfaces(*interfaces: InterfaceInfo) -> Heartbeat:
    return replace(SAMPLE_HEARTBEAT, report=replace(SAMPLE_HEARTBEAT.report, interfaces=interfaces))


def test_ipv6_only_interface_matches_hand_computed_bytes() -> None:
    heartbeat = with_interfaces(*SAMPLE_HEARTBEAT.report.interfaces, V6)
    data = encode(heartbeat, SHA1)
    expected = bytes.fromhex(
        "020000000001 0a000001  020000000002 00000000"
        "03 20010db800 00000000  07 0000000000 00000000  0b 0000000000 00000000  0f 0500000000 00000000"
    )
    assert expected in data
    assert receive(data) == heartbeat


def test_ipv6_base_address_is_sent_only_if_there_is_room() -> None:
    ipv4 = InterfaceInfo(b"\x02\0\0\0\0\3", "10.0.0.1")
    bare = InterfaceInfo(V6.mac, "")
    for sent, expected in (
        ((V6, V6), (V6, bare)),
        ((V6, ipv4, ipv4, ipv4), (V6, ipv4, ipv4, ipv4)),
        ((ipv4, ipv4, ipv4, ipv4, V6), (ipv4, ipv4, ipv4, ipv4, bare)),
    ):
        assert receive(encode(with_interfaces(*sent), SHA1)) == with_interfaces(*expected)


def test_crc_is_plain_crc32() -> None:
    data = encode(SAMPLE_HEARTBEAT, KEYS[0])
    assert data[16:20] == zlib.crc32(data[:16] + data[20:]).to_bytes(4, "big")


def test_heartbeat_sizes_match_the_module_docstring() -> None:
    echo = replace(SAMPLE_HEARTBEAT.header.echoes[0], seq=2**31 + 5)
    old = replace(SAMPLE_HEARTBEAT, header=replace(SAMPLE_HEARTBEAT.header, seq=2**31 + 5, echoes=(echo,)))
    assert (len(encode(SAMPLE_HEARTBEAT, SHA1)), len(encode(old, SHA1))) == (146, 150)
    assert len(encode(with_groups(GROUP, GROUP), SHA1)) == 164
    data = encode(largest_heartbeat(), KEYS[3])
    assert len(data) == 1418 < MAX_BYTES
    assert decode(data, KEYRING, CLUSTER, 256) == largest_heartbeat()
    for figure in ("1418", "146 bytes", "150 after", "adds 18"):
        assert figure in (envelope.__doc__ or "")


def test_either_key_verifies_during_key_rotation() -> None:
    before, after = Keyring(2, KEYS), Keyring(4, KEYS)
    for sender in (before, after):
        for receiver in (before, after):
            assert receive(encode(SAMPLE_HEARTBEAT, sender.signing_key), receiver) == SAMPLE_HEARTBEAT


# -- rejection reasons -------------------------------------------------------------------------------------------------

VALID = encode(SAMPLE_HEARTBEAT, SHA1)
PAYLOAD = VALID[36:]


@pytest.mark.parametrize(
    ("data", "reject"),
    [
        (b"###\n9:(0)t=test,%%%\n", RejectReason.LEGACY_HEARTBEAT),
        (b">>>\nt=status\n<<<\n", RejectReason.LEGACY_HEARTBEAT),
        (b"###" + b"x" * 5000, RejectReason.LEGACY_HEARTBEAT),
        (b"", RejectReason.TRUNCATED),
        (VALID[:3], RejectReason.TRUNCATED),
        (VALID[:15], RejectReason.TRUNCATED),
        (VALID[:36], RejectReason.TRUNCATED),
        (VALID[:-1], RejectReason.TRUNCATED),
        (VALID + b"\0", RejectReason.OVERSIZED),
        (b"x" * (MAX_BYTES + 1), RejectReason.OVERSIZED),
        (b"x" * MAX_BYTES, RejectReason.BAD_MAGIC),
        (b"##", RejectReason.BAD_MAGIC),
        (VALID[:4] + bytes([VERSION + 1]) + VALID[5:], RejectReason.BAD_SIGNATURE),
        (sign_payload(PAYLOAD, CLUSTER, SHA1, version=VERSION - 1), RejectReason.VERSION),
        (VALID[:5] + b"\7" + VALID[6:], RejectReason.UNKNOWN_KEY),
        (VALID[:-1] + bytes([VALID[-1] ^ 1]), RejectReason.BAD_SIGNATURE),
        (VALID[:16] + bytes(20) + PAYLOAD, RejectReason.BAD_SIGNATURE),
        (VALID[:8] + b"another1" + VALID[16:], RejectReason.BAD_SIGNATURE),
        (encode(SAMPLE_HEARTBEAT, AuthKey(2, AuthMethod.SHA1, b"guess")), RejectReason.BAD_SIGNATURE),
        (
            encode(replace(SAMPLE_HEARTBEAT, header=replace(SAMPLE_HEARTBEAT.header, cluster=b"another1")), SHA1),
            RejectReason.FOREIGN_CLUSTER,
        ),
        (
            encode(replace(SAMPLE_HEARTBEAT, header=replace(SAMPLE_HEARTBEAT.header, node=2)), SHA1),
            RejectReason.UNKNOWN_NODE,
        ),
        (sign_payload(b"", CLUSTER, SHA1, VERSION), RejectReason.MALFORMED),
        (sign_payload(b"\xdd\xff\xff\xff\xff", CLUSTER, SHA1, VERSION), RejectReason.MALFORMED),
        (sign_payload(PAYLOAD + b"\0", CLUSTER, SHA1, VERSION), RejectReason.MALFORMED),
        (sign_payload(b"\x9a" + PAYLOAD[1:] + b"\xc0", CLUSTER, SHA1, VERSION), RejectReason.MALFORMED),
    ],
)
def test_invalid_datagram_is_rejected_with_the_expected_reason(data: bytes, reject: RejectReason) -> None:
    assert receive(data) is reject


def test_downgrade_to_crc_does_not_verify() -> None:
    """CRC needs no secret, so it must be rejected unless the key with that ID uses CRC."""
    assert receive(encode(SAMPLE_HEARTBEAT, AuthKey(2, AuthMethod.CRC))) in {
        RejectReason.TRUNCATED,
        RejectReason.OVERSIZED,
        RejectReason.BAD_SIGNATURE,
    }


BAD_IPV6_ENCODINGS = [  # invalid or incomplete IPv6 addresses
    "ffffffffffff 00000000",
    "03 20010db800 00000000",
    "020000000002 00000000 03 20010db800 00000000",
    "020000000002 00000000 03 20010db800 00000000 020000000003 00000000",
    "020000000002 0a000001 03 0000000000 00000000 07 0000000000 00000000 0b 0000000000 00000000 0f 0100000000 00000000",
    "020000000002 00000000 07 0000000000 00000000 03 0000000000 00000000 0b 0000000000 00000000 0f 0100000000 00000000",
    "020000000002 00000000 03 0000000000 0a000001 07 0000000000 00000000 0b 0000000000 00000000 0f 0100000000 00000000",
    "020000000002 00000000 03 0000000000 00000000 07 0000000000 00000000 0b 0000000000 00000000 0f 0100000001 00000000",
]
WIRE_PIN = ["pin", "web", ["node1", False, False], 1, 0, 0, "", "", "", ""]
BAD_OVERRIDES = [
    ["role", "node1", [], *WIRE_PIN[3:]],
    ["role", "node1", None, *WIRE_PIN[3:]],
    ["removed", "node1", ["pin"], *WIRE_PIN[3:]],
    ["mode", "node1", ["asleep"], *WIRE_PIN[3:]],
    ["off", "node1", [7, "rumor"], *WIRE_PIN[3:]],
    *(["forced", "node1", [incarnation], *WIRE_PIN[3:]] for incarnation in ("7", True, -1, 2**63)),
    *(["pin", "web", [node, False, False], *WIRE_PIN[3:]] for node in ("", "no de", "node1\n", "n" * 65, 1)),
    ["pin", "web", ["node1"], *WIRE_PIN[3:]],
    *(
        [*WIRE_PIN[:field], value, *WIRE_PIN[field + 1 :]]
        for field, value in [
            (1, ""),
            (1, "w" * 65),
            (3, -1),
            (4, 253402300800),
            (5, 2**62),
            (6, "a\x00"),
            (7, "no de"),
            (9, "backup"),
            (8, "r" * 121),
            (8, "\x1b]0;hello\x07"),
        ]
    ),
    WIRE_PIN[:-1],
    [*WIRE_PIN, 0],
]


def field_cases(field: int, *values: object) -> list[tuple[int, object]]:
    return [(field, value) for value in values]


BAD_AGES = (b"\x7c\0", b"\x7e\0", b"\xfc\0", b"\xbc\0")  # half precision: infinity, NaN and negative values
BAD_FLAGS = (b"\xff\xff", b"\x7e\x00")
BAD_HEADER = [
    *((field, value) for field in range(5) for value in (-1, None, "1", 1.0, b"1")),
    *((field, 2**64 - 1) for field in range(4)),
    *field_cases(0, 256),
    *field_cases(4, 0),  # a nonce is never 0
    *field_cases(5, 0, 256, None),
    *field_cases(6, bytes(15), b"x" * 14, b"\1" * 15 * 32, "x" * 15),
    *field_cases(6, *(bytes(8) + b"\1" + bytes(4) + age for age in BAD_AGES)),
    *field_cases(7, b"", b"x", b"xxx", b"xxxx", "xx"),
    *field_cases(8, b"", b"\xc0", b"\xdd\xff\xff\xff\xff", []),
]
BAD_REPORT = [
    *field_cases(0, -1, 7, 255, True, "ONLINE"),
    *field_cases(1, -1, 2**32),
    *field_cases(2, -1, 2**32),
    *field_cases(11, b"", bytes(7), bytes(12), bytes.fromhex("00000001 00000000")),
    *field_cases(3, "x" * 25, "1\n", "1\x1b[2J", "\u202e1", "\x7f", 1),
    *field_cases(7, b"x" * 15, bytes(16 * 65), *(bytes(8) + bits + bytes(6) for bits in BAD_FLAGS)),
    *field_cases(7, b"", bytes(32)),  # the number of groups differs from the number of ping ages
    *field_cases(8, b"x" * 9, bytes(90), "x" * 10, *map(bytes.fromhex, BAD_IPV6_ENCODINGS)),
    *field_cases(9, [WIRE_PIN] * (MAX_OVERRIDES + 1), *([override] for override in BAD_OVERRIDES)),
]


@pytest.mark.parametrize(
    ("part", "field", "value"), [*((0, *case) for case in BAD_HEADER), *((1, *case) for case in BAD_REPORT)]
)
def test_out_of_range_field_is_malformed(part: int, field: int, value: object) -> None:
    head: list[object] = msgspec.msgpack.decode(PAYLOAD, type=list[object])
    assert receive(sign_payload(msgspec.msgpack.encode(head), CLUSTER, SHA1, VERSION)) == SAMPLE_HEARTBEAT
    assert isinstance(head[8], bytes)
    report = msgspec.msgpack.decode(head[8], type=list[object])
    if part:
        report[field] = value
        head[8] = msgspec.msgpack.encode(report)
    else:
        head[field] = value
    for _ in range(2):  # the second pass checks the cached case
        assert receive(sign_payload(msgspec.msgpack.encode(head), CLUSTER, SHA1, VERSION)) is RejectReason.MALFORMED


def test_override_from_which_the_malformed_ones_are_derived_is_valid() -> None:
    head = msgspec.msgpack.decode(PAYLOAD)
    report = msgspec.msgpack.decode(head[8])
    report[9] = [WIRE_PIN]
    head[8] = msgspec.msgpack.encode(report)
    decoded = receive(sign_payload(msgspec.msgpack.encode(head), CLUSTER, SHA1, VERSION))
    assert decoded == with_overrides(PinOverride("web", "node1", version=1))


def test_every_kind_of_override_survives_a_round_trip() -> None:
    assert set(map(type, ALL_OVERRIDES)) == {Tombstone, *KINDS.values()}
    for override in ALL_OVERRIDES:
        assert receive(encode(with_overrides(override), SHA1)) == with_overrides(override)


def test_invalid_utf8_is_malformed() -> None:
    assert PAYLOAD.count(b"\xa50.1.0") == 1
    assert (
        receive(sign_payload(PAYLOAD.replace(b"\xa50.1.0", b"\xa5\xff.1.0"), CLUSTER, SHA1, VERSION))
        is RejectReason.MALFORMED
    )


# -- limits applied by the sender --------------------------------------------------------------------------------------


def test_ages_and_epochs_are_capped() -> None:
    heartbeat = with_groups(replace(GROUP, epoch=2**63 - 1))
    echo = replace(SAMPLE_HEARTBEAT.header.echoes[0], age_us=10**15)
    decoded = receive(encode(replace(heartbeat, header=replace(SAMPLE_HEARTBEAT.header, echoes=(echo,))), SHA1))
    assert isinstance(decoded, Heartbeat)
    assert decoded.header.echoes[0].age_us == 65_504_000
    assert decoded.report.groups[0].epoch == 2**35 - 1


def test_free_text_is_sanitized_and_truncated_when_encoding() -> None:
    hostile = replace(OVERRIDE, by="a\x1b[31mb", reason="line\nfeed \u202e" + "x" * 200)
    decoded = receive(encode(with_overrides(hostile), SHA1))
    assert isinstance(decoded, Heartbeat)
    assert decoded.report.overrides[0].by == "a?[31mb"
    assert decoded.report.overrides[0].reason == ("line?feed ?" + "x" * 200)[:MAX_REASON]


def test_encoding_an_invalid_override_raises_assertion_error() -> None:
    for override in (
        replace(OVERRIDE, subject="a b"),
        PinOverride("web", "no de"),
        replace(OVERRIDE, subject="x" * 65),
    ):
        with pytest.raises(AssertionError):
            encode(with_overrides(override), SHA1)


def test_overrides_that_do_not_fit_rotate_and_keep_their_reasons() -> None:
    all_overrides = tuple(
        replace(OVERRIDE, subject=f"node{i}", version=i, reason=f"{i:02}" + "r" * 118) for i in range(MAX_OVERRIDES)
    )
    received: set[Override] = set()
    for seq in range(200):
        heartbeat = with_overrides(*all_overrides, seq=seq)
        data = encode(heartbeat, SHA1)
        assert len(data) <= 1280 - 40 - 8, "with its IPv6 and UDP headers, it must fit the minimum MTU"
        decoded = receive(data)
        assert isinstance(decoded, Heartbeat)
        assert set(decoded.report.overrides) <= set(all_overrides) and decoded.report.overrides
        assert replace(decoded.report, overrides=()) == replace(heartbeat.report, overrides=())
        received |= set(decoded.report.overrides)
    assert received == set(all_overrides)


def test_override_is_sent_without_its_reason_if_groups_leave_no_room() -> None:
    groups = tuple(replace(GROUP, group=i) for i in range(MAX_GROUPS))
    override = replace(OVERRIDE, reason="r" * MAX_REASON)
    heartbeat = with_groups(*groups)
    decoded = receive(encode(replace(heartbeat, report=replace(heartbeat.report, overrides=(override,))), SHA1))
    assert isinstance(decoded, Heartbeat)
    assert decoded.report.groups == groups
    assert decoded.report.overrides == (replace(override, reason=""),)


def test_largest_heartbeat_omits_overrides() -> None:
    heartbeat = largest_heartbeat()
    decoded = decode(
        encode(replace(heartbeat, report=replace(heartbeat.report, overrides=(OVERRIDE,))), KEYS[3]),
        KEYRING,
        CLUSTER,
        256,
    )
    assert decoded == heartbeat


# -- round trips -------------------------------------------------------------------------------------------------------

u16, u32, u35, u63 = (st.integers(0, 2**bits - 1) for bits in (16, 32, 35, 63))
nonces = st.integers(1, 2**64 - 1)
printable = st.characters(codec="utf-8", exclude_categories=("Cc", "Cf", "Cs", "Zl", "Zp"))
names = st.text(st.characters(codec="ascii", min_codepoint=33, max_codepoint=126), min_size=1, max_size=MAX_NAME)
seconds = st.integers(0, 253402300799)
overrides = st.builds(
    replace,
    st.sampled_from(ALL_OVERRIDES) | st.builds(PinOverride, names, names),
    subject=names,
    version=u63,
    at_s=seconds,
    expires_s=seconds,
    by=st.text(printable, max_size=64),
    by_node=names | st.just(""),
    reason=st.text(printable, max_size=MAX_REASON),
)
group_reports = st.builds(
    GroupReport,
    u32,
    st.sampled_from(OwnershipState),
    u35,
    u32,
    st.booleans(),
    st.sampled_from(GroupRunState),
    st.booleans(),
    st.sampled_from(Connectivity),
    located=st.booleans(),
    unhealthy=st.booleans(),
    frozen=st.booleans(),
    unchecked=st.booleans(),
    replicas_protected=st.booleans(),
    replicas_blocked=st.booleans(),
    replicas_connected=st.booleans(),
    stray=st.booleans(),
    unresolved=st.booleans(),
    holders_silent=st.booleans(),
    stays_up=st.booleans(),
    faulty=st.booleans(),
    in_outage=st.booleans(),
    home_unsaved=st.booleans(),
).map(lambda report: replace(report, stays_up=report.stays_up and report.state is GroupRunState.STARTING))
macs = st.binary(min_size=6, max_size=6).filter(lambda mac: not mac[0] & 1)
ipv4_interfaces = st.builds(
    InterfaceInfo, macs, st.just("") | st.ip_addresses(v=4).map(str).filter(lambda ip: ip != "0.0.0.0")
)
ipv6_interfaces = st.builds(InterfaceInfo, macs, st.ip_addresses(v=6).map(lambda ip: inet_ntop(AF_INET6, ip.packed)))
interface_lists = st.lists(ipv4_interfaces, max_size=MAX_MACS) | st.builds(
    lambda a, b: [*a, b], st.lists(ipv4_interfaces, max_size=3), ipv6_interfaces
)
ages = st.integers(0, 2000).map(lambda ms: ms * 1000)  # exact in half precision
echoes = st.lists(st.builds(Echo, st.just(0), nonces, u32, ages), max_size=1).map(tuple)
heartbeats = st.builds(
    Heartbeat,
    st.builds(HeartbeatHeader, st.just(CLUSTER), st.integers(0, 1), u63, u63, u63, nonces, echoes, st.integers(2, 255)),
    st.builds(
        NodeReport,
        st.sampled_from(NodeMode),
        u32,
        st.lists(group_reports, max_size=MAX_GROUPS).map(tuple),
        interface_lists.map(tuple),
        u32,
        st.lists(overrides, max_size=MAX_OVERRIDES).map(tuple),
        st.text(printable, max_size=24),
    ),
)


@pytest.mark.system
@given(heartbeats, st.sampled_from(KEYS))
@settings(max_examples=100)
def test_any_valid_heartbeat_round_trips(beat: Heartbeat, key: AuthKey) -> None:
    beat = replace(beat, ping_ages_ms=tuple(group.epoch % 65536 for group in beat.report.groups))
    data = encode(beat, key)
    assert len(data) <= MAX_BYTES
    decoded = receive(data)
    assert isinstance(decoded, Heartbeat)
    assert replace(decoded, report=replace(decoded.report, overrides=())) == replace(
        beat, report=replace(beat.report, overrides=())
    )
    without_reasons = {replace(override, reason="") for override in beat.report.overrides}
    assert set(decoded.report.overrides) <= set(beat.report.overrides) | without_reasons


@given(st.binary(max_size=2000))
@settings(max_examples=300)
def test_arbitrary_bytes_are_rejected_with_a_reason(data: bytes) -> None:
    assert isinstance(receive(data), RejectReason)


@given(st.binary(max_size=1300), st.sampled_from(KEYS))
@settings(max_examples=300)
def test_arbitrary_payload_with_a_valid_signature_is_rejected(payload: bytes, key: AuthKey) -> None:
    assert receive(sign_payload(payload, CLUSTER, key, VERSION)) in {RejectReason.MALFORMED, RejectReason.UNKNOWN_NODE}


def test_find_echo_returns_the_echo_of_each_node() -> None:
    echoes = tuple(Echo(node, 2**63 + node, 2**31 + node, node * 1000) for node in range(31))
    decoded = receive(encode(replace(SAMPLE_HEARTBEAT, header=replace(SAMPLE_HEARTBEAT.header, echoes=echoes)), SHA1))
    assert isinstance(decoded, Heartbeat)
    assert [decoded.header.find_echo(node) for node in range(32)] == [*echoes, None]
