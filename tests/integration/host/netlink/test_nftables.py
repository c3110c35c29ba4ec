"""nf_tables messages as bytes, and the socket that asks: nothing from outside misleads it, nothing keeps it waiting."""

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

NETFILTER = 12


# begins with a length as of an attribute, or of a message
@given(st.builds(struct.pack, st.sampled_from(["=H", "=I"]), st.integers(0, 64)), st.binary(max_size=120))
def test_reading_never_raises(length: bytes, rest: bytes) -> None:
    packet = length + rest
    for answer in nftables.parse_replies(packet):
        assert answer.code >= 0
    assert nftables.parse_remaining_ms(packet) >= 0
    assert all(isinstance(key, bytes) for key in nftables.parse_keys(packet))
    assert isinstance(nftables.has_attributes(packet, guard_ruleset.build_rules(guard_ruleset.CHAINS[0])[0].body), bool)


def test_an_element_that_opens_cannot_be_without_a_time() -> None:
    for ms in (0, -1):
        with pytest.raises(ValueError, match="for ever"):
            nftables.add_timed_elements(nftables.INET, TABLE, "open4", [([b"\0\0\0\1"], 5), ([bytes(4)], ms)])


def test_a_rule_covers_itself_and_more_attributes_but_no_other_rule() -> None:
    every = [message.body for chain in guard_ruleset.CHAINS for message in guard_ruleset.build_rules(chain)]
    for one in every:
        for other in every:
            assert nftables.has_attributes(one, other) is (one == other)
    handle = struct.pack("=HHQ", 12, 3, 5)
    assert nftables.has_attributes(handle + every[0] + handle, every[0])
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
def test_answers_that_the_kernel_did_not_give_are_not_believed() -> None:
    """Errors sent by another process, with the numbers of the requests to come."""
    asker = NftSocket()
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER) as liar:
        for number in range(1, 60):
            lie = struct.pack("=IHHIIi16x", 36, 2, 0, number, 0, -errno.EEXIST)
            liar.sendto(lie, (asker.port_id, 0))
    assert asker.commit(guard_ruleset.build_ruleset()) == []
    assert len(asker.query(nftables.get_rules(nftables.INET, TABLE, "prerouting"))) == 3


@in_namespace
def test_a_late_answer_is_not_taken_for_the_next_one() -> None:
    asker = NftSocket()
    missing = [nftables.delete_table(nftables.INET, "nowhere")]
    assert asker.commit(missing) == [NftRejection(0, errno.ENOENT)]
    asker._sock.send(
        nftables.pack_message(missing[0], 1, ack=True)
    )  # outside a transaction: EINVAL; nobody waits for it
    asker._sock.send(nftables.pack_message(nftables.get_generation(), 2))
    assert asker.commit(guard_ruleset.build_ruleset()) == []
    with pytest.raises(FileNotFoundError):
        asker.query(nftables.get_object(nftables.add_table(nftables.INET, "nowhere")))


@in_namespace
def test_a_kernel_that_does_not_answer_is_waited_for_one_second() -> None:
    """Its answers are dropped by a filter on the socket. After that a new socket with the same port goes on."""
    asker = NftSocket()
    port, took = asker.port_id, []
    for ask in (lambda: asker.commit(guard_ruleset.build_ruleset()), lambda: asker.query(nftables.get_generation())):
        program = array.array("B", struct.pack("=HBBI", 6, 0, 0, 0))
        asker._sock.setsockopt(socket.SOL_SOCKET, 26, struct.pack("HP", 1, program.buffer_info()[0]))
        begun = time.monotonic_ns()
        with pytest.raises(TimeoutError):
            ask()
        took.append(time.monotonic_ns() - begun)
    assert min(took) >= REPLY_TIMEOUT_NS
    assert len(asker.query(nftables.get_generation())) == 1
    assert asker.port_id == port == asker._sock.getsockname()[0]


@in_namespace
def test_a_port_that_another_process_took_is_done_without() -> None:
    """An ordinary user's, in the moment in which the socket is replaced: the guard was out of order for good."""
    asker = NftSocket()
    asker._sock.close()
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER) as thief:
        thief.bind((asker.port_id, 0))
        asker._reopen()
        assert len(asker.query(nftables.get_generation())) == 1
        assert asker.port_id == asker._sock.getsockname()[0] != thief.getsockname()[0]


@in_namespace
def test_more_than_anybody_needs_to_hear_is_not_read_to_its_end() -> None:
    guard = Guard()
    assert guard.install_gates([Gate("10.0.0.1")]) == ""
    asker = NftSocket()
    for n in range(35):
        stuffing = [struct.pack("!I", 0x0B000000 + n * 2_000 + i) for i in range(2_000)]
        assert asker.commit(nftables.add_elements(nftables.INET, TABLE, "gated4", stuffing)) == []
    assert not guard.verify()
    assert guard.error == "EMSGSIZE"
    subprocess.run([NFT, "flush set inet hbcore_guard gated4"], check=True)
    assert guard.install_gates([]) == "" == guard.error
    assert guard.verify()


@in_namespace
def test_sequence_numbers_begin_anew_in_time() -> None:
    asker = NftSocket()
    asker._sequence = (1 << 31) - 20
    for _ in range(4):
        assert asker.commit(guard_ruleset.build_ruleset()) == []
    assert asker._sequence < 1000


def test_pulse_gets_nothing_heavy_with_it() -> None:
    program = "import hbcore.host.firewall.guard, sys; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    loaded = {name.partition(".")[0] for name in done.stdout.split()}
    assert loaded & {"asyncio", "pyroute2", "ctypes", "subprocess", "logging"} == set()
