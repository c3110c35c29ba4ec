"""Test the encoding of nf_tables messages, and that `NftSocket` copes with forged, late and missing replies."""

from __future__ import annotations

import array
import errno
import socket
import struct
import subprocess
import sys
import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hbcore.host.firewall import guard_ruleset
from hbcore.host.firewall.guard import Gate, Guard
from hbcore.host.firewall.guard_ruleset import TABLE
from hbcore.host.netlink import nftables
from hbcore.host.netlink.nftables_socket import REPLY_TIMEOUT_NS, NftRejection, NftSocket
from tests.support.net.guard_testbed import NFT
from tests.support.net.netns import in_namespace

NETLINK_NETFILTER = 12


# The packet begins with a plausible attribute or message length.
@given(st.builds(struct.pack, st.sampled_from(["=H", "=I"]), st.integers(0, 64)), st.binary(max_size=120))
def test_parsers_never_raise_on_arbitrary_bytes(length: bytes, rest: bytes) -> None:
    packet = length + rest
    for reply in nftables.parse_replies(packet):
        assert reply.code >= 0
    assert nftables.parse_remaining_ms(packet) >= 0
    assert all(isinstance(key, bytes) for key in nftables.parse_keys(packet))
    assert isinstance(nftables.has_attributes(packet, guard_ruleset.build_rules(guard_ruleset.CHAINS[0])[0].body), bool)


def test_timed_element_requires_a_positive_timeout() -> None:
    for ms in (0, -1):
        with pytest.raises(ValueError, match="never expire"):
            nftables.add_timed_elements(nftables.INET, TABLE, "open4", [([b"\0\0\0\1"], 5), ([bytes(4)], ms)])


def test_has_attributes_allows_extra_attributes_but_not_a_different_rule() -> None:
    rules = [message.body for chain in guard_ruleset.CHAINS for message in guard_ruleset.build_rules(chain)]
    for rule in rules:
        for other in rules:
            assert nftables.has_attributes(rule, other) is (rule == other)
    handle = struct.pack("=HHQ", 12, 3, 5)
    assert nftables.has_attributes(handle + rules[0] + handle, rules[0])
    first = nftables.add_rule(1, TABLE, "c", nftables.lookup("a"), nftables.drop()).body
    assert not nftables.has_attributes(
        nftables.add_rule(1, TABLE, "c", nftables.lookup("a"), nftables.drop(), nftables.drop()).body, first
    )
    assert not nftables.has_attributes(
        nftables.add_rule(1, TABLE, "c", nftables.lookup("a", inverted=True), nftables.drop()).body, first
    )
    assert not nftables.has_attributes(
        nftables.add_rule(1, TABLE, "c", nftables.drop(), nftables.lookup("a")).body, first
    )
    assert not nftables.has_attributes(b"", first)


@in_namespace
def test_forged_replies_are_ignored() -> None:
    """Another socket sends errors with the sequence numbers of the upcoming requests."""
    nft_socket = NftSocket()
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as forger:
        for sequence in range(1, 60):
            forged = struct.pack("=IHHIIi16x", 36, 2, 0, sequence, 0, -errno.EEXIST)
            forger.sendto(forged, (nft_socket.port_id, 0))
    assert nft_socket.commit(guard_ruleset.build_ruleset()) == []
    assert len(nft_socket.query(nftables.get_rules(nftables.INET, TABLE, "prerouting"))) == 3


@in_namespace
def test_stale_reply_is_not_matched_to_the_next_request() -> None:
    nft_socket = NftSocket()
    missing = [nftables.delete_table(nftables.INET, "nowhere")]
    assert nft_socket.commit(missing) == [NftRejection(0, errno.ENOENT)]
    # Fails with EINVAL outside a transaction; the reply is left unread.
    nft_socket._sock.send(nftables.pack_message(missing[0], 1, ack=True))
    nft_socket._sock.send(nftables.pack_message(nftables.get_generation(), 2))
    assert nft_socket.commit(guard_ruleset.build_ruleset()) == []
    with pytest.raises(FileNotFoundError):
        nft_socket.query(nftables.get_object(nftables.add_table(nftables.INET, "nowhere")))


@in_namespace
def test_query_for_one_object_leaves_no_reply_unread() -> None:
    """Unread acknowledgments would fill the receive buffer, or be read at the expense of the next query."""
    assert Guard().install_gates([Gate("10.0.0.1")]) == ""
    nft_socket = NftSocket()
    for request in (
        nftables.get_generation(),
        nftables.get_object(nftables.add_table(nftables.INET, TABLE)),
        nftables.get_element(nftables.INET, TABLE, "gated4", socket.inet_aton("10.0.0.1")),
    ):
        assert len(nft_socket.query(request)) == 1
        with pytest.raises(BlockingIOError):
            nft_socket._sock.recv(1)


@pytest.mark.system
@in_namespace
def test_missing_reply_times_out_and_the_socket_is_reopened() -> None:
    """A socket filter drops the kernel's replies. The replacement socket has the same port ID."""
    nft_socket = NftSocket()
    port, durations = nft_socket.port_id, []
    for request in (
        lambda: nft_socket.commit(guard_ruleset.build_ruleset()),
        lambda: nft_socket.query(nftables.get_generation()),
    ):
        program = array.array("B", struct.pack("=HBBI", 6, 0, 0, 0))
        nft_socket._sock.setsockopt(socket.SOL_SOCKET, 26, struct.pack("HP", 1, program.buffer_info()[0]))
        started = time.monotonic_ns()
        with pytest.raises(TimeoutError):
            request()
        durations.append(time.monotonic_ns() - started)
    assert min(durations) >= REPLY_TIMEOUT_NS
    assert len(nft_socket.query(nftables.get_generation())) == 1
    assert nft_socket.port_id == port == nft_socket._sock.getsockname()[0]


@in_namespace
def test_reopen_uses_a_new_port_id_if_the_old_one_is_taken() -> None:
    """An unprivileged user could otherwise disable the guard for good by binding the port ID during a reopen."""
    nft_socket = NftSocket()
    nft_socket._sock.close()
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as squatter:
        squatter.bind((nft_socket.port_id, 0))
        nft_socket._reopen()
        assert len(nft_socket.query(nftables.get_generation())) == 1
        assert nft_socket.port_id == nft_socket._sock.getsockname()[0] != squatter.getsockname()[0]


@in_namespace
def test_oversized_dump_fails_with_emsgsize() -> None:
    guard = Guard()
    assert guard.install_gates([Gate("10.0.0.1")]) == ""
    nft_socket = NftSocket()
    for n in range(35):
        keys = [struct.pack("!I", 0x0B000000 + n * 2_000 + i) for i in range(2_000)]
        assert nft_socket.commit(nftables.add_elements(nftables.INET, TABLE, "gated4", keys)) == []
    assert not guard.verify()
    assert guard.error == "EMSGSIZE"
    subprocess.run([NFT, "flush set inet hbcore_guard gated4"], check=True)
    assert guard.install_gates([]) == "" == guard.error
    assert guard.verify()


@in_namespace
def test_sequence_number_wraps_before_it_overflows() -> None:
    nft_socket = NftSocket()
    nft_socket._sequence = (1 << 31) - 20
    for _ in range(4):
        assert nft_socket.commit(guard_ruleset.build_ruleset()) == []
    assert nft_socket._sequence < 1000


def test_guard_imports_no_modules_too_large_for_pulse() -> None:
    program = "import hbcore.host.firewall.guard, sys; print(*sys.modules)"
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    loaded = {name.partition(".")[0] for name in result.stdout.split()}
    assert loaded & {"asyncio", "pyroute2", "ctypes", "subprocess", "logging"} == set()
