"""The bytes of beats: layout, signatures, bounds, and exactly one class for every datagram."""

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
    Override,
    OwnershipState,
    max_groups,
)
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from tests.support.links.heartbeats import (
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


def read(data: bytes, ring: Keyring = KEYRING) -> Heartbeat | RejectReason:
    return decode(data, ring, CLUSTER, 2)


def with_groups(*groups: GroupReport) -> Heartbeat:
    return replace(
        SAMPLE_HEARTBEAT, report=replace(SAMPLE_HEARTBEAT.report, groups=groups), ping_ages_ms=(312,) * len(groups)
    )


# -- layout ------------------------------------------------------------------------------------------------------------


def test_layout_computed_by_hand() -> None:
    report = [
        *(1, 0xABCDEF12, 0xABCDEF01, "0.1.0", 500, 0),  # mode, two digests, release, deadtime, grace period
        bytes.fromhex("deadbeef cafebabe 0125 0000 00000007"),
        bytes.fromhex("020000000001 0a000001"),
        [],
        0,  # alarm flags
    ]
    payload = msgspec.msgpack.encode(
        [
            *(1, 1_753_000_000, 1, 5, 2**63 + 5, 2),  # the last one: what it reads
            bytes.fromhex("00 400000000000004d 00000005 51a0"),  # 45 ms
            bytes.fromhex("0138"),
            msgspec.msgpack.encode(report),
        ]
    )
    header = b"\x89hbc" + bytes([2, 2]) + len(payload).to_bytes(2, "big") + CLUSTER
    digest = hmac.new(b"0576e27920f46d92", header + payload, hashlib.sha1).digest()
    assert encode(SAMPLE_HEARTBEAT, SHA1) == header + digest + payload


def test_a_report_without_news_is_the_same_object() -> None:
    def heard(beat: Heartbeat) -> Heartbeat:
        got = read(encode(beat, SHA1))
        assert isinstance(got, Heartbeat)
        return got

    first = heard(SAMPLE_HEARTBEAT)
    later = replace(SAMPLE_HEARTBEAT, header=replace(SAMPLE_HEARTBEAT.header, seq=6, echoes=()), ping_ages_ms=(7,))
    assert heard(later) == later and heard(later).report is first.report
    assert heard(with_groups(replace(GROUP, epoch=8))).report.groups[0].epoch == 8
    assert heard(SAMPLE_HEARTBEAT).report is first.report, "also after others were heard"


@pytest.mark.parametrize("nodes", [3, 5, 8, 32])
def test_largest_permitted_heartbeat_fits(nodes: int) -> None:
    beat, count = largest_heartbeat(), max_groups(nodes)
    beat = replace(
        beat,
        header=replace(beat.header, echoes=beat.header.echoes * (nodes - 1)),
        report=replace(beat.report, groups=beat.report.groups[:count]),
        ping_ages_ms=beat.ping_ages_ms[:count],
    )
    assert len(encode(beat, KEYS[3])) <= MAX_BYTES


@pytest.mark.parametrize(("key", "length"), list(zip(KEYS, (4, 20, 16, 32), strict=True)))
def test_every_method_signs_and_verifies(key: AuthKey, length: int) -> None:
    data = encode(SAMPLE_HEARTBEAT, key)
    assert len(data) == len(encode(SAMPLE_HEARTBEAT, KEYS[0])) - 4 + length
    assert read(data) == SAMPLE_HEARTBEAT


V6 = InterfaceInfo(b"\x02\0\0\0\0\2", "2001:db8::5")


def with_services(*services: InterfaceInfo) -> Heartbeat:
    return replace(SAMPLE_HEARTBEAT, report=replace(SAMPLE_HEARTBEAT.report, interfaces=services))


def test_an_interface_with_ipv6_only_computed_by_hand() -> None:
    beat = with_services(*SAMPLE_HEARTBEAT.report.interfaces, V6)
    data = encode(beat, SHA1)
    spelled = bytes.fromhex(
        "020000000001 0a000001  020000000002 00000000"
        "03 20010db800 00000000  07 0000000000 00000000  0b 0000000000 00000000  0f 0500000000 00000000"
    )
    assert spelled in data
    assert read(data) == beat


def test_a_base_address_of_ipv6_goes_where_there_is_room() -> None:
    four = InterfaceInfo(b"\x02\0\0\0\0\3", "10.0.0.1")
    bare = InterfaceInfo(V6.mac, "")
    for sent, due in (
        ((V6, V6), (V6, bare)),
        ((V6, four, four, four), (V6, four, four, four)),
        ((four, four, four, four, V6), (four, four, four, four, bare)),
    ):
        assert read(encode(with_services(*sent), SHA1)) == with_services(*due)


def test_crc_is_plain_crc32() -> None:
    data = encode(SAMPLE_HEARTBEAT, KEYS[0])
    assert data[16:20] == zlib.crc32(data[:16] + data[20:]).to_bytes(4, "big")


def test_sizes_the_docstring_tells() -> None:
    echo = replace(SAMPLE_HEARTBEAT.header.echoes[0], seq=2**31 + 5)
    old = replace(SAMPLE_HEARTBEAT, header=replace(SAMPLE_HEARTBEAT.header, seq=2**31 + 5, echoes=(echo,)))
    assert (len(encode(SAMPLE_HEARTBEAT, SHA1)), len(encode(old, SHA1))) == (132, 136)
    assert len(encode(with_groups(GROUP, GROUP), SHA1)) == 150
    data = encode(largest_heartbeat(), KEYS[3])
    assert len(data) == 1398 < MAX_BYTES
    assert decode(data, KEYRING, CLUSTER, 256) == largest_heartbeat()
    for figure in ("1398", "132 bytes", "136 after", "adds 18"):
        assert figure in (envelope.__doc__ or "")


def test_rotation_both_keys_verify_whoever_signs() -> None:
    before, after = Keyring(2, KEYS), Keyring(4, KEYS)
    for signing in (before, after):
        for reading in (before, after):
            assert read(encode(SAMPLE_HEARTBEAT, signing.signing_key), reading) == SAMPLE_HEARTBEAT


# -- one class for every datagram --------------------------------------------------------------------------------------

GOOD = encode(SAMPLE_HEARTBEAT, SHA1)
PAYLOAD = GOOD[36:]


@pytest.mark.parametrize(
    ("data", "reject"),
    [
        (b"###\n9:(0)t=test,%%%\n", RejectReason.LEGACY_HEARTBEAT),
        (b">>>\nt=status\n<<<\n", RejectReason.LEGACY_HEARTBEAT),
        (b"###" + b"x" * 5000, RejectReason.LEGACY_HEARTBEAT),
        (b"", RejectReason.TRUNCATED),
        (GOOD[:3], RejectReason.TRUNCATED),
        (GOOD[:15], RejectReason.TRUNCATED),
        (GOOD[:36], RejectReason.TRUNCATED),
        (GOOD[:-1], RejectReason.TRUNCATED),
        (GOOD + b"\0", RejectReason.OVERSIZED),
        (b"x" * (MAX_BYTES + 1), RejectReason.OVERSIZED),
        (b"x" * MAX_BYTES, RejectReason.BAD_MAGIC),
        (b"##", RejectReason.BAD_MAGIC),
        (GOOD[:4] + b"\3" + GOOD[5:], RejectReason.VERSION),
        (sign_payload(PAYLOAD, CLUSTER, SHA1, version=VERSION - 1), RejectReason.VERSION),
        (GOOD[:5] + b"\7" + GOOD[6:], RejectReason.UNKNOWN_KEY),
        (GOOD[:-1] + bytes([GOOD[-1] ^ 1]), RejectReason.BAD_SIGNATURE),
        (GOOD[:16] + bytes(20) + PAYLOAD, RejectReason.BAD_SIGNATURE),
        (GOOD[:8] + b"another1" + GOOD[16:], RejectReason.BAD_SIGNATURE),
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
def test_class(data: bytes, reject: RejectReason) -> None:
    assert read(data) is reject


def test_a_key_of_another_method_does_not_verify() -> None:
    """Whoever strips the key to crc, which needs none, is refused where crc is not listed under that number."""
    assert read(encode(SAMPLE_HEARTBEAT, AuthKey(2, AuthMethod.CRC))) in {
        RejectReason.TRUNCATED,
        RejectReason.OVERSIZED,
        RejectReason.BAD_SIGNATURE,
    }


SPELLED_WRONG = [  # addresses of IPv6 that are no such, or not whole
    "ffffffffffff 00000000",
    "03 20010db800 00000000",
    "020000000002 00000000 03 20010db800 00000000",
    "020000000002 00000000 03 20010db800 00000000 020000000003 00000000",
    "020000000002 0a000001 03 0000000000 00000000 07 0000000000 00000000 0b 0000000000 00000000 0f 0100000000 00000000",
    "020000000002 00000000 07 0000000000 00000000 03 0000000000 00000000 0b 0000000000 00000000 0f 0100000000 00000000",
    "020000000002 00000000 03 0000000000 0a000001 07 0000000000 00000000 0b 0000000000 00000000 0f 0100000000 00000000",
    "020000000002 00000000 03 0000000000 00000000 07 0000000000 00000000 0b 0000000000 00000000 0f 0100000001 00000000",
]
BAD_RULES = [
    ["role", "node1", "standby", 1, 0, 0, "", ""],
    ["mode", "node1", "asleep", 1, 0, 0, "", ""],
    ["run", "web", "standby", 1, 0, 0, "", ""],
    ["pin", "", "node1", 1, 0, 0, "", ""],
    ["pin", "web", "no de", 1, 0, 0, "", ""],
    ["pin", "web", "node1\n", 1, 0, 0, "", ""],
    ["pin", "w" * 65, "node1", 1, 0, 0, "", ""],
    ["pin", "web", "node1", -1, 0, 0, "", ""],
    ["pin", "web", "node1", 1, 253402300800, 0, "", ""],
    ["pin", "web", "node1", 1, 0, 2**62, "", ""],
    ["pin", "web", "node1", 1, 0, 0, "a\x00", ""],
    ["pin", "web", "node1", 1, 0, 0, "", "r" * 121],
    ["pin", "web", "node1", 1, 0, 0, "", "\x1b]0;hello\x07"],
    ["pin", "web", "node1", 1, 0, 0, ""],
    ["pin", "web", "node1", 1, 0, 0, "", "", 0],
]


def each(field: int, *values: object) -> list[tuple[int, object]]:
    return [(field, value) for value in values]


AGES = (b"\x7c\0", b"\x7e\0", b"\xfc\0", b"\xbc\0")  # without end, no number, below 0
BITS = (b"\xff\xff", b"\x00\x70")
BAD_HEAD = [
    *((field, value) for field in range(5) for value in (-1, None, "1", 1.0, b"1")),
    *((field, 2**64 - 1) for field in range(4)),
    *each(0, 256),
    *each(4, 0),  # a nonce is never 0
    *each(5, 0, 256, None),
    *each(6, bytes(15), b"x" * 14, b"\1" * 15 * 32, "x" * 15),
    *each(6, *(bytes(8) + b"\1" + bytes(4) + age for age in AGES)),
    *each(7, b"", b"x", b"xxx", b"xxxx", "xx"),
    *each(8, b"", b"\xc0", b"\xdd\xff\xff\xff\xff", []),
]
BAD_REPORT = [
    *each(0, -1, 7, 255, True, "ONLINE"),
    *each(1, -1, 2**32),
    *each(2, -1, 2**32),
    *each(3, "x" * 25, "1\n", "1\x1b[2J", "\u202e1", "\x7f", 1),
    *each(5, b"x" * 15, bytes(16 * 65), *(bytes(8) + bits + bytes(6) for bits in BITS)),
    *each(5, b"", bytes(32)),  # another number of groups than of their ages
    *each(6, b"x" * 9, bytes(90), "x" * 10, *map(bytes.fromhex, SPELLED_WRONG)),
    *each(7, [["mode", "node1", "standby", 1, 0, 0, "", ""]] * (MAX_OVERRIDES + 1), *([rule] for rule in BAD_RULES)),
]


@pytest.mark.parametrize(("part", "field", "value"), [*((0, *o) for o in BAD_HEAD), *((1, *o) for o in BAD_REPORT)])
def test_out_of_bounds_is_malformed(part: int, field: int, value: object) -> None:
    head: list[object] = msgspec.msgpack.decode(PAYLOAD, type=list[object])
    assert read(sign_payload(msgspec.msgpack.encode(head), CLUSTER, SHA1, VERSION)) == SAMPLE_HEARTBEAT
    assert isinstance(head[8], bytes)
    report = msgspec.msgpack.decode(head[8], type=list[object])
    if part:
        report[field] = value
        head[8] = msgspec.msgpack.encode(report)
    else:
        head[field] = value
    for _ in range(2):  # also when it is known
        assert read(sign_payload(msgspec.msgpack.encode(head), CLUSTER, SHA1, VERSION)) is RejectReason.MALFORMED


def test_text_that_is_not_utf8_is_malformed() -> None:
    assert PAYLOAD.count(b"\xa50.1.0") == 1
    assert (
        read(sign_payload(PAYLOAD.replace(b"\xa50.1.0", b"\xa5\xff.1.0"), CLUSTER, SHA1, VERSION))
        is RejectReason.MALFORMED
    )


# -- what the sender does to stay within bounds ------------------------------------------------------------------------


def test_ages_and_epochs_are_capped() -> None:
    beat = with_groups(replace(GROUP, epoch=2**63 - 1))
    echo = replace(SAMPLE_HEARTBEAT.header.echoes[0], age_us=10**15)
    got = read(encode(replace(beat, header=replace(SAMPLE_HEARTBEAT.header, echoes=(echo,))), SHA1))
    assert isinstance(got, Heartbeat)
    assert got.header.echoes[0].age_us == 65_504_000
    assert got.report.groups[0].epoch == 2**47 - 1


def test_free_text_is_cleaned_not_refused() -> None:
    rude = replace(OVERRIDE, by="a\x1b[31mb", reason="line\nfeed \u202e" + "x" * 200)
    got = read(encode(with_overrides(rude), SHA1))
    assert isinstance(got, Heartbeat)
    assert got.report.overrides[0].by == "a?[31mb"
    assert got.report.overrides[0].reason == ("line?feed ?" + "x" * 200)[:MAX_REASON]


def test_names_out_of_bounds_are_a_bug_of_ours() -> None:
    for rule in (
        replace(OVERRIDE, subject="a b"),
        replace(OVERRIDE, value="asleep"),
        replace(OVERRIDE, subject="x" * 65),
    ):
        with pytest.raises(AssertionError):
            encode(with_overrides(rule), SHA1)


def test_rules_that_do_not_fit_take_turns_and_keep_their_reasons() -> None:
    rules = tuple(
        replace(OVERRIDE, subject=f"node{i}", version=i, reason=f"{i:02}" + "r" * 118) for i in range(MAX_OVERRIDES)
    )
    seen: set[Override] = set()
    for seq in range(200):
        beat = with_overrides(*rules, seq=seq)
        data = encode(beat, SHA1)
        assert len(data) <= MAX_BYTES
        got = read(data)
        assert isinstance(got, Heartbeat)
        assert set(got.report.overrides) <= set(rules) and got.report.overrides
        assert replace(got.report, overrides=()) == replace(beat.report, overrides=())
        seen |= set(got.report.overrides)
    assert seen == set(rules)


def test_a_rule_too_long_beside_many_groups_goes_without_its_reason() -> None:
    groups = tuple(replace(GROUP, group=i) for i in range(MAX_GROUPS))
    rule = replace(OVERRIDE, reason="r" * MAX_REASON)
    beat = with_groups(*groups)
    got = read(encode(replace(beat, report=replace(beat.report, overrides=(rule,))), SHA1))
    assert isinstance(got, Heartbeat)
    assert got.report.groups == groups
    assert got.report.overrides == (replace(rule, reason=""),)


def test_the_longest_beat_leaves_its_rules_for_later() -> None:
    beat = largest_heartbeat()
    got = decode(
        encode(replace(beat, report=replace(beat.report, overrides=(OVERRIDE,))), KEYS[3]), KEYRING, CLUSTER, 256
    )
    assert got == beat


# -- anything within bounds comes back as it went ----------------------------------------------------------------------

u16, u32, u47, u63 = (st.integers(0, 2**bits - 1) for bits in (16, 32, 47, 63))
nonces = st.integers(1, 2**64 - 1)
plain = st.characters(codec="utf-8", exclude_categories=("Cc", "Cf", "Cs", "Zl", "Zp"))
names = st.text(st.characters(codec="ascii", min_codepoint=33, max_codepoint=126), min_size=1, max_size=MAX_NAME)
seconds = st.integers(0, 253402300799)
rules = st.one_of(
    st.tuples(st.just("mode"), names, st.sampled_from(["online", "standby", ""])),
    st.tuples(st.just("run"), names, st.sampled_from(["started", "stopped", ""])),
    st.tuples(st.just("pin"), names, names | st.just("")),
).flatmap(
    lambda three: st.builds(
        Override,
        *map(st.just, three),
        u63,
        seconds,
        seconds,
        st.text(plain, max_size=64),
        st.text(plain, max_size=MAX_REASON),
    )
)
group_words = st.builds(
    GroupReport,
    u32,
    st.sampled_from(OwnershipState),
    u47,
    u32,
    st.booleans(),
    st.sampled_from(GroupRunState),
    st.booleans(),
    st.sampled_from(Connectivity),
    located=st.booleans(),
)
macs = st.binary(min_size=6, max_size=6).filter(lambda mac: not mac[0] & 1)
services = st.builds(
    InterfaceInfo, macs, st.just("") | st.ip_addresses(v=4).map(str).filter(lambda ip: ip != "0.0.0.0")
)
six = st.builds(InterfaceInfo, macs, st.ip_addresses(v=6).map(lambda ip: inet_ntop(AF_INET6, ip.packed)))
some = st.lists(services, max_size=MAX_MACS) | st.builds(lambda a, b: [*a, b], st.lists(services, max_size=3), six)
ages = st.integers(0, 2000).map(lambda ms: ms * 1000)  # what half precision tells exactly
echoes = st.lists(st.builds(Echo, st.just(0), nonces, u32, ages), max_size=1).map(tuple)
beats = st.builds(
    Heartbeat,
    st.builds(HeartbeatHeader, st.just(CLUSTER), st.integers(0, 1), u63, u63, u63, nonces, echoes, st.integers(2, 255)),
    st.builds(
        NodeReport,
        st.sampled_from(NodeMode),
        u32,
        st.lists(group_words, max_size=MAX_GROUPS).map(tuple),
        some.map(tuple),
        u32,
        st.lists(rules, max_size=MAX_OVERRIDES).map(tuple),
        st.text(plain, max_size=24),
    ),
)


@pytest.mark.system
@given(beats, st.sampled_from(KEYS))
@settings(max_examples=300)
def test_round_trip(beat: Heartbeat, key: AuthKey) -> None:
    beat = replace(beat, ping_ages_ms=tuple(word.epoch % 65536 for word in beat.report.groups))
    data = encode(beat, key)
    assert len(data) <= MAX_BYTES
    got = read(data)
    assert isinstance(got, Heartbeat)
    assert replace(got, report=replace(got.report, overrides=())) == replace(
        beat, report=replace(beat.report, overrides=())
    )
    without_reasons = {replace(rule, reason="") for rule in beat.report.overrides}
    assert set(got.report.overrides) <= set(beat.report.overrides) | without_reasons


@given(st.binary(max_size=2000))
@settings(max_examples=300)
def test_any_bytes_get_one_class(data: bytes) -> None:
    assert isinstance(read(data), RejectReason)


@given(st.binary(max_size=1300), st.sampled_from(KEYS))
@settings(max_examples=300)
def test_any_bytes_rightly_signed_get_one_class(payload: bytes, key: AuthKey) -> None:
    assert read(sign_payload(payload, CLUSTER, key, VERSION)) in {RejectReason.MALFORMED, RejectReason.UNKNOWN_NODE}


def test_of_many_echoes_each_is_found_as_it_was_sent() -> None:
    echoes = tuple(Echo(node, 2**63 + node, 2**31 + node, node * 1000) for node in range(31))
    got = read(encode(replace(SAMPLE_HEARTBEAT, header=replace(SAMPLE_HEARTBEAT.header, echoes=echoes)), SHA1))
    assert isinstance(got, Heartbeat)
    assert [got.header.find_echo(node) for node in range(32)] == [*echoes, None]
