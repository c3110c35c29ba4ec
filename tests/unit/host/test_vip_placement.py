"""Test IPv4 VIP placement on synthetic interface tables, and ARP frames and their BPF filter."""

from __future__ import annotations

import socket
import struct

import pytest

from hbcore.host.neighbor import arp_frames
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.vip_placement import (
    HostAddress,
    HostInterface,
    LabelAllocator,
    PlacementFailure,
    VipPlacement,
    find_dependents,
)
from hbcore.model.config import Address
from tests.support.net.bpf import run_filter

MAC = bytes.fromhex("020000000001")
LO = HostInterface(1, "lo", b"", True, True, True)
ETH0 = HostInterface(2, "eth0", MAC, True, True, False)
ETH1 = HostInterface(3, "eth1", MAC, True, True, False)
DOWN = HostInterface(4, "eth2", MAC, False, False, False)
INTERFACES = [LO, ETH0, ETH1, DOWN]
VIP = "192.168.100.100"
VIPS = {VIP, "192.168.100.101"}
ADDRESSES = [
    HostAddress(1, "127.0.0.1", 8, "lo", False),
    HostAddress(2, "192.168.100.1", 24, "eth0", False),
    HostAddress(3, "10.0.0.1", 8, "eth1", False),
    HostAddress(4, "172.16.0.1", 16, "eth2", False),
]


def resolve(
    vip: Address, addresses: list[HostAddress] = ADDRESSES, interfaces: list[HostInterface] = INTERFACES
) -> VipPlacement:
    result = InterfaceTable(interfaces, addresses, VIPS).resolve(vip)
    assert isinstance(result, VipPlacement), result
    return result


def resolve_failure(vip: Address, addresses: list[HostAddress] = ADDRESSES) -> tuple[str, dict[str, str]]:
    result = InterfaceTable(INTERFACES, addresses, VIPS).resolve(vip)
    assert isinstance(result, PlacementFailure), result
    return result.code, dict(result.args)


def test_fully_specified_address_is_placed_as_written() -> None:
    placement = resolve(Address(VIP, 24, "eth0", "192.168.100.255"))
    assert placement == VipPlacement(2, "eth0", VIP, 24, "192.168.100.255", "eth0:0", "192.168.100.1")
    assert placement.description == "192.168.100.100/24 eth0:0"


def test_bare_address_gets_interface_netmask_and_broadcast_from_its_subnet() -> None:
    assert resolve(Address(VIP)) == resolve(Address(VIP, 24, "eth0", "192.168.100.255"))
    assert resolve(Address("10.20.30.40")).broadcast == "10.255.255.255"


def test_address_with_only_an_interface_uses_the_base_address_netmask() -> None:
    assert resolve(Address("10.1.1.1", device="eth1")).prefix == 8


def test_most_specific_subnet_wins_then_an_interface_that_is_up() -> None:
    wider = [*ADDRESSES, HostAddress(3, "192.168.0.1", 16, "eth1", False)]
    assert resolve(Address(VIP), wider).device == "eth0"
    same_subnet = [HostAddress(2, "172.16.0.2", 16, "eth0", False), ADDRESSES[3]]
    assert resolve(Address("172.16.0.9"), same_subnet).device == "eth0"


def test_vip_is_never_a_base_address() -> None:
    """Otherwise a leftover VIP on the wrong interface would determine the placement."""
    stray = [ADDRESSES[0], ADDRESSES[2], HostAddress(3, "192.168.100.101", 24, "eth1:0", False)]
    assert resolve_failure(Address(VIP), stray)[0] == "address-no-subnet"
    own = [ADDRESSES[0], HostAddress(3, VIP, 24, "eth1:0", False)]
    assert resolve_failure(Address(VIP), own)[0] == "address-no-subnet"


def test_loopback_and_host_addresses_are_never_base_addresses() -> None:
    assert resolve_failure(Address("127.0.0.9"))[0] == "address-no-subnet"
    assert resolve_failure(Address(VIP), [HostAddress(2, VIP[:-1] + "2", 32, "eth0", False)])[0] == "address-no-subnet"


def test_placement_failure_names_the_interface_or_the_available_subnets() -> None:
    assert resolve_failure(Address(VIP, 24, "eth7")) == ("address-no-device", {"device": "eth7"})
    code, args = resolve_failure(Address("203.0.113.1"))
    assert (code, args["subnets"]) == (
        "address-no-subnet",
        "192.168.100.0/24 on eth0, 10.0.0.0/8 on eth1, 172.16.0.0/16 on eth2",
    )
    code, args = resolve_failure(Address("203.0.113.1", device="eth0"))
    assert (code, args["subnets"]) == ("address-no-prefix", "192.168.100.0/24 on eth0")
    assert resolve_failure(Address("172.16.0.9"))[0] == "address-device-down"


def allocate_label(device: str, ip: str, alias: str, addresses: list[HostAddress]) -> str:
    labels = LabelAllocator(device)
    for address in addresses:
        labels.register(address)
    allocated = labels.allocate(ip, alias)
    assert labels.allocate(ip, alias) == allocated and (not allocated or labels.allocate("192.0.2.1", "") != allocated)
    return allocated


def test_label_is_the_existing_requested_or_first_free_one_if_it_fits() -> None:
    taken = [HostAddress(2, f"192.168.100.{n}", 24, f"eth0:{n}", True) for n in (0, 1, 3)]
    assert allocate_label("eth0", VIP, "", taken) == "eth0:2"
    assert allocate_label("eth0", "192.168.100.3", "", taken) == "eth0:3"  # its existing label
    assert allocate_label("eth0", VIP, "7", taken) == "eth0:7"
    assert allocate_label("eth0", VIP, "1", taken) == "eth0:1"  # the kernel allows duplicates, and so did heartbeat
    assert LabelAllocator("eth0", ["eth0:0"]).allocate(VIP, "") == "eth0:1"  # reserved for another address
    assert allocate_label("eth1", VIP, "", []) == "eth1:0"
    assert allocate_label("enp0s31f6abcdef", VIP, "", taken) == ""
    assert allocate_label("enp0s31f6abcd", VIP, "", taken) == "enp0s31f6abcd:0"
    assert resolve(Address(VIP, 24, "eth0", label="5")).label == "eth0:5"


def test_point_to_point_prefixes_have_no_broadcast() -> None:
    assert [resolve(Address(VIP, prefix, "eth0")).broadcast for prefix in (30, 31, 32)] == ["192.168.100.103", "", ""]


def test_address_on_loopback_is_ignored() -> None:
    assert InterfaceTable(INTERFACES, [HostAddress(1, VIP, 32, "lo", False)], VIPS).find_addresses(VIP) == []
    assert len(InterfaceTable(INTERFACES, [HostAddress(2, VIP, 24, "eth0:0", True)], VIPS).find_addresses(VIP)) == 1


def test_dependents_are_secondary_addresses_in_the_same_subnet_and_interface() -> None:
    primary = HostAddress(2, "192.168.100.100", 24, "eth0:0", False)
    others = [
        HostAddress(2, "192.168.100.101", 24, "eth0:1", True),
        HostAddress(2, "192.168.100.102", 25, "eth0:2", True),  # another prefix
        HostAddress(3, "192.168.100.103", 24, "eth1:0", True),  # another interface
        HostAddress(2, "192.168.101.104", 24, "eth0:3", True),  # another subnet
    ]
    assert find_dependents([primary], [primary, *others]) == others[:1]
    assert find_dependents([others[0]], [primary, *others]) == []


def test_gratuitous_arp_matches_hand_computed_bytes() -> None:
    expected = bytes.fromhex(
        "ffffffffffff 020000000001 0806 0001 0800 06 04 0001 020000000001 c0a86464 000000000000 c0a86464"
    )
    assert arp_frames.build_frame(arp_frames.REQUEST, MAC, VIP, VIP) == expected.ljust(60, b"\0")
    reply = arp_frames.build_frame(arp_frames.REPLY, MAC, VIP, VIP)
    assert (reply[20:22], reply[32:38]) == (b"\0\2", b"\xff" * 6)


def test_arp_frame_round_trips_and_invalid_frames_are_rejected() -> None:
    frame = arp_frames.build_frame(arp_frames.REQUEST, MAC, "10.0.0.1", VIP)
    assert arp_frames.parse_frame(frame) == arp_frames.NeighborPacket(arp_frames.REQUEST, MAC, "10.0.0.1", VIP, MAC)
    assert arp_frames.parse_frame(frame[:42]) is not None
    assert arp_frames.parse_frame(frame[:41]) is None
    assert arp_frames.parse_frame(b"") is None
    for offset, value in ((12, 0x86), (14, 9), (16, 9), (18, 8), (19, 16), (21, 8)):
        broken = bytearray(frame)
        broken[offset] = value
        assert arp_frames.parse_frame(bytes(broken)) is None, offset


@pytest.mark.parametrize("count", [0, 1, 2, 50, 100, 101, 500])
def test_bpf_filter_accepts_only_the_given_addresses(count: int) -> None:
    ips = [socket.inet_ntoa(struct.pack("!I", 0x0A000000 + n)) for n in range(count)]
    program = arp_frames.build_filter(ips)
    assert len(program) // 8 <= 255
    for ip in ips:
        assert run_filter(program, arp_frames.build_frame(1, MAC, ip, "192.0.2.1"))
        assert run_filter(program, arp_frames.build_frame(1, MAC, "192.0.2.1", ip))
    other = run_filter(program, arp_frames.build_frame(1, MAC, "192.0.2.1", "192.0.2.2"))
    assert bool(other) is False
