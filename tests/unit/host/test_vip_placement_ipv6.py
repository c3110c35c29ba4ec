"""Test IPv6 VIP placement on synthetic interface tables, and Neighbor Discovery frames and their BPF filter."""

from __future__ import annotations

import socket

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hbcore.host.neighbor import arp_frames, ndp, protocol
from hbcore.host.neighbor.arp_frames import REPLY, REQUEST, NeighborPacket
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.vip_placement import HostAddress, HostInterface, PlacementFailure, VipPlacement, find_dependents
from hbcore.model.config import Address
from tests.support.net.bpf import run_filter

MAC, PEER = bytes.fromhex("020000000001"), bytes.fromhex("020000000002")
LO = HostInterface(1, "lo", b"", True, True, True)
ETH0 = HostInterface(2, "eth0", MAC, True, True, False)
ETH1 = HostInterface(3, "eth1", MAC, True, True, False)
INTERFACES = [LO, ETH0, ETH1]
VIP = "2001:db8::5"
VIPS = {VIP, "192.168.100.100"}
LINK_LOCAL = HostAddress(2, "fe80::2", 64, "", False)
TEMPORARY = HostAddress(2, "2001:db8::aaaa", 64, "", True)
BASE = HostAddress(2, "2001:db8::2", 64, "", False)
ADDRESSES = [
    HostAddress(1, "::1", 128, "", False),
    LINK_LOCAL,
    TEMPORARY,
    BASE,
    HostAddress(2, "192.168.100.2", 24, "eth0", False),
    HostAddress(3, "2001:db8::3", 48, "", False),
    HostAddress(3, "fe80::3", 64, "", False),
]


def resolve(vip: Address, addresses: list[HostAddress] = ADDRESSES) -> VipPlacement:
    result = InterfaceTable(INTERFACES, addresses, VIPS).resolve(vip)
    assert isinstance(result, VipPlacement), result
    return result


def test_bare_address_is_placed_on_the_interface_with_its_prefix() -> None:
    placement = resolve(Address(VIP))
    assert placement == VipPlacement(2, "eth0", VIP, 64, "", "", "2001:db8::2")
    assert placement.description == "2001:db8::5/64 eth0"
    assert resolve(Address("2001:db8:0:7::5")) == VipPlacement(3, "eth1", "2001:db8:0:7::5", 48, "", "", "2001:db8::3")


def test_base_address_is_in_the_same_prefix_or_else_link_local() -> None:
    assert resolve(Address(VIP, 64, "eth0")).has_base_in_subnet
    elsewhere = resolve(Address("fd00::5", 64, "eth0"))
    assert (elsewhere.base_ip, elsewhere.has_base_in_subnet) == ("fe80::2", False)
    assert resolve(Address("fd00::5", 64, "eth0"), [BASE, ADDRESSES[4]]).base_ip == "2001:db8::2"
    assert (
        resolve(Address("fd00::5", 64, "eth0"), [ADDRESSES[4]]).base_ip == ""
    )  # IPv4 cannot be the base of an IPv6 VIP
    assert resolve(Address("192.168.100.100")).base_ip == "192.168.100.2"


def test_link_local_vip_is_scoped_to_its_interface() -> None:
    placement = resolve(Address("fe80::99", None, "eth1"))
    assert (placement.device, placement.prefix, placement.base_ip) == ("eth1", 64, "fe80::3")
    link_local = [HostAddress(n, "fe80::99", 64, "", False) for n in (2, 3)]
    assert [a.ifindex for a in InterfaceTable(INTERFACES, link_local, VIPS).find_addresses("fe80::99", "eth1")] == [3]
    on_all_interfaces = [HostAddress(n, VIP, 64, "", False) for n in (1, 2, 3)]
    assert [a.ifindex for a in InterfaceTable(INTERFACES, on_all_interfaces, VIPS).find_addresses(VIP)] == [2, 3]


def test_tentative_or_dad_failed_address_is_not_a_base_address() -> None:
    tentative = HostAddress(2, "2001:db8::2", 64, "", False, usable=False)
    assert resolve(Address(VIP, 64, "eth0"), [LINK_LOCAL, tentative]).base_ip == "fe80::2"
    failure = InterfaceTable(INTERFACES, [LINK_LOCAL, tentative], VIPS).resolve(Address(VIP))
    assert isinstance(failure, PlacementFailure) and failure.code == "address-no-subnet"
    assert dict(failure.args) == {"ip": VIP, "example": f"{VIP}/64", "subnets": "none"}


def test_base_addresses_are_ordered_ipv4_global_temporary_link_local() -> None:
    assert [
        a.ip
        for a in InterfaceTable(INTERFACES, [*ADDRESSES, HostAddress(2, VIP, 64, "", False)], VIPS).get_base_addresses(
            "eth0"
        )
    ] == [
        "192.168.100.2",
        "2001:db8::2",
        "2001:db8::aaaa",
        "fe80::2",
    ]
    base = InterfaceTable(INTERFACES, ADDRESSES, VIPS).get_base_placement("eth1")
    assert base is not None and (base.base_ip, base.prefix, base.broadcast) == ("2001:db8::3", 48, "")


def test_ipv6_address_has_no_dependents() -> None:
    assert find_dependents([BASE], ADDRESSES) == []


# -- Neighbor Discovery ------------------------------------------------------------------------------------------------


def verified_icmp_body(frame: bytes) -> bytes:
    """Verify the ICMPv6 checksum independently, and return the ICMPv6 message with its checksum zeroed."""
    body, total = bytearray(frame[54:]), 0
    checksum = bytes(body[2:4])
    body[2:4] = b"\0\0"
    data = frame[22:54] + len(body).to_bytes(4, "big") + bytes([0, 0, 0, 58]) + bytes(body)
    for offset in range(0, len(data), 2):
        total += data[offset] << 8 | data[offset + 1]
    total = (total & 0xFFFF) + (total >> 16)
    total = (total & 0xFFFF) + (total >> 16)
    assert checksum == (total ^ 0xFFFF).to_bytes(2, "big")
    return bytes(body)


def test_unsolicited_advertisement_matches_hand_computed_bytes() -> None:
    (frame,) = ndp.build_announcements(MAC, VIP)
    assert frame[:14] == bytes.fromhex("333300000001 020000000001 86dd")
    assert frame[14:22] == bytes.fromhex("60000000 0020 3a ff")
    assert frame[22:54] == socket.inet_pton(socket.AF_INET6, VIP) + socket.inet_pton(socket.AF_INET6, "ff02::1")
    override = bytes.fromhex("88 00 0000 20000000 20010db8000000000000000000000005 0201 020000000001")
    assert verified_icmp_body(frame) == override
    (router,) = ndp.build_announcements(MAC, VIP, router=True)
    assert verified_icmp_body(router) == override.replace(b"\x88\0\0\0\x20", b"\x88\0\0\0\xa0")


def test_neighbor_solicitation_matches_hand_computed_bytes() -> None:
    for destination, mac, ip in ((None, "3333ff000005", "ff02::1:ff00:5"), (PEER, PEER.hex(), VIP)):
        frame = ndp.build_request(MAC, "2001:db8::2", VIP, destination)
        assert frame[:14].hex() == f"{mac}02000000000186dd"
        assert frame[38:54] == socket.inet_pton(socket.AF_INET6, ip)
        assert verified_icmp_body(frame) == bytes.fromhex(
            "87 00 0000 00000000 20010db8000000000000000000000005 0101 020000000001"
        )
    dad_probe = ndp.build_request(
        MAC, ndp.UNSPECIFIED_IP, VIP, PEER
    )  # unicast MAC, but multicast IP: the kernel drops it otherwise
    assert (dad_probe[:6], dad_probe[38:54]) == (PEER, socket.inet_pton(socket.AF_INET6, "ff02::1:ff00:5"))
    assert len(verified_icmp_body(dad_probe)) == 24, "a solicitation from :: has no link-layer address option"


def test_ndp_frames_round_trip() -> None:
    assert ndp.parse_frame(ndp.build_request(MAC, "2001:db8::2", VIP)) == NeighborPacket(
        REQUEST, MAC, "2001:db8::2", VIP, MAC
    )
    assert ndp.parse_frame(ndp.build_request(MAC, "::", VIP)) == NeighborPacket(REQUEST, MAC, "::", VIP, MAC)
    assert ndp.parse_frame(ndp.build_announcements(MAC, VIP)[0]) == NeighborPacket(REPLY, MAC, VIP, "ff02::1", MAC)
    assert ndp.parse_frame(ndp.build_advertisement(MAC, VIP, "fe80::9", PEER)) == NeighborPacket(
        REPLY, MAC, VIP, "fe80::9", MAC
    )


def fix_checksum(frame: bytes) -> bytes:
    """Return `frame` with its ICMPv6 checksum recomputed."""
    body = bytearray(frame[54:])
    body[2:4] = b"\0\0"
    return (
        frame[:54]
        + body[:2]
        + ndp._compute_checksum(frame[22:38], frame[38:54], bytes(body)).to_bytes(2, "big")
        + body[4:]
    )


def altered_announcement(offset: int, value: int) -> bytes:
    frame = bytearray(ndp.build_announcements(MAC, VIP)[0])
    frame[offset] = value
    return bytes(frame)


def test_advertisement_without_link_layer_option_uses_the_source_mac() -> None:
    """Linux omits the option when it answers a unicast solicitation."""
    complete = ndp.build_advertisement(MAC, VIP, "fe80::9", PEER)
    bare = bytearray(complete[:-8])
    bare[19] = 24
    assert ndp.parse_frame(fix_checksum(bytes(bare))) == NeighborPacket(REPLY, MAC, VIP, "fe80::9", MAC)
    assert ndp.parse_frame(complete + bytes(6)) == ndp.parse_frame(complete), "padding is ignored"


@pytest.mark.parametrize(
    ("at", "value"),
    [(13, 0), (14, 0x40), (19, 16), (19, 200), (20, 17), (21, 254), (54, 133), (55, 1), (62, 0xFF), (79, 0)],
)
def test_invalid_ndp_frame_is_rejected(at: int, value: int) -> None:
    """The cases are another protocol, truncation, a routed packet, another type, a multicast target and bad options."""
    assert ndp.parse_frame(fix_checksum(altered_announcement(at, value))) is None


def test_frame_with_a_wrong_checksum_is_rejected() -> None:
    assert ndp.parse_frame(altered_announcement(77, 6)) is None


@given(st.binary(max_size=128), st.integers(0, 128))
def test_parse_frame_never_raises(noise: bytes, at: int) -> None:
    frame = ndp.build_announcements(MAC, VIP)[0]
    ndp.parse_frame(noise)
    ndp.parse_frame(frame[:at] + noise)
    ndp.parse_frame(fix_checksum((frame[:54] + noise).ljust(58, b"\0")))


@pytest.mark.parametrize("count", [0, 1, 2, 50, 100, 101, 500])
def test_bpf_filter_accepts_only_the_given_addresses(count: int) -> None:
    ips = [f"2001:db8::{n:x}" for n in range(1, count + 1)]
    program = ndp.build_filter(ips)
    assert len(program) // 8 <= 255
    for ip in ips:
        assert run_filter(program, ndp.build_request(MAC, "fe80::1:1", ip))
        assert run_filter(program, ndp.build_request(MAC, ip, "fe80::1:1"))
        assert run_filter(program, ndp.build_announcements(MAC, ip)[0])
    other = ndp.build_request(MAC, "fe80::1:1", "fe80::1:2")
    assert bool(run_filter(program, other)) is False
    for offset, value in ((20, 6), (54, 128)):  # another protocol; an echo request
        assert not run_filter(program, altered_announcement(offset, value))


def test_codec_and_multicast_groups_follow_the_address_family() -> None:
    assert [protocol.get_codec(ip) for ip in ("192.168.100.100", VIP)] == [arp_frames, ndp]
    assert ndp.get_multicast_groups([VIP, "fd00::7:0:5"]) == {"ff02::1:ff00:5"}
    assert arp_frames.get_multicast_groups(["192.168.100.100"]) == frozenset()
