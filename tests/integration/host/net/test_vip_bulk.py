"""Test operations on 500 virtual IPs at once against the real kernel. The setup is that of test_vip.py."""

from __future__ import annotations

import asyncio
import sys
from collections import Counter
from contextlib import suppress

import pytest

from hbcore.host import clock
from hbcore.host.neighbor import announcer
from hbcore.host.net.vip import VipRequest, VipResult
from hbcore.host.netlink.client import AddressEvent, NetlinkEvent
from hbcore.model.config import SECOND, Address, Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationOutcome
from tests.support.net import vip_testbed
from tests.support.net.vip_testbed import BASE_IP, Case, capture_frames, ip, ip_batch, set_sysctl
from tests.support.wait import async_until

MANY = [f"10.20.{n // 250}.{n % 250 + 1}" for n in range(500)]
CASES: dict[str, Case] = {}


def case(function: Case) -> Case:
    CASES[function.__name__] = function
    return function


def make_requests(ips: list[str] = MANY) -> list[VipRequest]:
    return [(Address(vip, 16, "eth0"), 0, None) for vip in ips]


def count_outcomes(results: list[VipResult]) -> Counter[tuple[str, str]]:
    return Counter((outcome.value, code) for outcome, code, _ in results)


@case
async def addresses_are_added_queried_and_removed_in_bulk() -> None:
    """Addresses are added, adopted, queried and removed in bulk."""
    async with vip_testbed.local_host(MANY) as host:
        addresses = host.addresses
        host.add_base_address()
        assert count_outcomes(await addresses.add(make_requests())) == {("ok", "address-up"): 500}
        labels = host.list_addresses()
        assert {f"{vip}/16" for vip in MANY} | {f"{BASE_IP}/24"} == labels.keys()
        assert set(labels.values()) == {"eth0", *(f"eth0:{n}" for n in range(500))}, (
            "each address must have its own label"
        )
        assert count_outcomes(await addresses.add(make_requests())) == {("ok", "address-adopted"): 500}
        all_addresses = [Address(vip) for vip in MANY]
        assert count_outcomes(await addresses.query(all_addresses)) == {("running", "address-present"): 500}
        assert count_outcomes(await addresses.remove(all_addresses[:-1])) == {("ok", "address-down"): 499}
        assert host.list_addresses().keys() == {f"{BASE_IP}/24", f"{MANY[-1]}/16"}, (
            "removing the primary address must not remove its secondaries"
        )
        assert count_outcomes(await addresses.remove(all_addresses)) == {
            ("ok", "address-down"): 1,
            ("ok", "address-absent"): 499,
        }


@case
async def failure_of_one_address_does_not_affect_others() -> None:
    """An address that is rejected, late, without an interface or misplaced does not affect the others."""
    async with vip_testbed.local_host([*MANY, "fd00:20::1"]) as host:
        set_sysctl("eth0", "disable_ipv6", 1, family=6)
        ip("link", "add", "eth1", "type", "bridge")
        ip("addr", "add", f"{MANY[7]}/32", "dev", "eth1")
        ip("addr", "add", f"{MANY[8]}/24", "dev", "eth0")
        requests = make_requests()
        requests[100] = Address("fd00:20::1", 64, "eth0"), 0, None
        requests[200] = Address(MANY[200], 16, "eth0"), clock.now_ns() - 1, None
        requests[300] = Address(MANY[300], 16, "eth9"), 0, None
        results = await host.addresses.add(requests)
        failures = {
            100: ("failed", "address-ipv6-off"),
            200: ("late", "address-start-expired"),
            300: ("unready", "address-no-device"),
        }
        assert {n: (results[n][0].value, results[n][1]) for n in failures} == failures
        assert count_outcomes(results)["ok", "address-up"] == 497
        assert host.list_addresses().keys() == {f"{vip}/16" for n, vip in enumerate(MANY) if n not in failures}
        assert host.list_addresses("eth1") == {}


@case
async def permanent_and_expiring_addresses_are_added_together() -> None:
    """One call adds both permanent and expiring addresses."""
    async with vip_testbed.local_host(MANY) as host:
        requests = [(address, 0, 90 if n % 2 else None) for n, (address, *_) in enumerate(make_requests(MANY[:10]))]
        assert {result[0] for result in await host.addresses.add(requests)} == {OperationOutcome.OK}
        expires = {a.ip: a.expires for a in await host.netlink.list_addresses() if a.ip in MANY}
        assert expires == {vip: bool(n % 2) for n, vip in enumerate(MANY[:10])}


@case
async def all_are_announced() -> None:
    async with vip_testbed.local_host(MANY) as host:
        expected = {(vip, op) for vip in MANY for op in (1, 2)}
        async with capture_frames(host) as frames:
            await host.addresses.add(make_requests())
            await async_until(lambda: {(f["sender"], f["op"]) for f in frames} >= expected)
        first = {f["sender"]: f["at"] for f in reversed(frames) if f["sender"] in MANY}.values()
        print(f"the first announcement of all was out within {(max(first) - min(first)) * 1000:.0f} ms")


@case
async def bulk_probe_collects_every_reply() -> None:
    """A probe of all addresses collects a confirmed reply for each one that the peer holds."""
    async with vip_testbed.local_host(MANY) as host:
        host.add_base_address()
        half = MANY[::2]
        ip_batch("".join(f"addr add {vip}/16 dev p0\n" for vip in half), host.peer.nsenter)
        mac = host.peer.mac
        host.arp.watch({"eth0": MANY})
        result = await host.arp.probe("eth0", MANY, BASE_IP, confirm_macs=[mac])
        print(f"probe of {len(MANY)}: {(result.ended_ns - result.started_ns) / 1e6:.0f} ms")
        assert result.error == "" and result.replies.keys() == set(MANY)
        answered = {vip: [(a.mac, a.confirmed) for a in replies] for vip, replies in result.replies.items() if replies}
        assert answered == {vip: [(mac, True)] for vip in half}


@case
async def queued_address_events_arrive_in_one_batch() -> None:
    """Address events that queue up while the loop is blocked arrive in one batch."""
    async with vip_testbed.local_host(MANY) as host:
        set_sysctl("eth0", "disable_ipv6", 1, family=6)  # avoids an event for the link-local address after DAD
        batches: list[list[NetlinkEvent]] = []

        async def listen() -> None:
            async for batch in host.addresses.watch_events():
                batches.append(batch)

        listen_task = asyncio.create_task(listen())
        await async_until(lambda: bool(batches))
        await host.addresses.add(make_requests())
        await async_until(lambda: sum(map(len, batches)) > len(MANY))
        batches.clear()
        ip_batch("".join(f"addr del {vip}/16 dev eth0\n" for vip in reversed(MANY)))  # blocks the loop on purpose
        await async_until(lambda: bool(batches))
        assert {r.ip for r in batches[0] if isinstance(r, AddressEvent) and not r.self_initiated} == set(MANY)
        listen_task.cancel()
        with suppress(asyncio.CancelledError):
            await listen_task


@case
async def overlapping_operations_run_in_order() -> None:
    """Concurrent operations that list the same addresses in different orders run in the order of submission."""
    async with vip_testbed.local_host(MANY) as host:
        runner = host.make_runner()

        async def run(operation: str, ips: list[str]) -> set[OperationOutcome]:
            resources = [Resource(vip, "address", "IPaddr", address=Address(vip, 16, "eth0")) for vip in ips]
            runs = [RunOperation(n, "web", resource, operation, 9 * SECOND) for n, resource in enumerate(resources)]
            results = await runner.run_addresses(runs, {"web": None})
            assert [result.op for result in results] == list(range(len(ips)))
            return {result.outcome for result in results}

        subset = MANY[:50]
        operations = [
            run(operation, subset[:: 1 if n % 3 else -1]) for n, operation in enumerate(["start", "stop"] * 5)
        ]
        assert await asyncio.gather(*operations) == [{OperationOutcome.OK}] * 10
        assert host.list_addresses() == {}


def test_frame_rate_limiter_spreads_frames_over_bursts() -> None:
    limiter = announcer.FrameRateLimiter()
    started = clock.now_ns()
    sent = 0
    while sent < 1000:
        sent += limiter.try_acquire()
    assert clock.now_ns() - started >= 8 * announcer.BURST_INTERVAL_S * SECOND


@pytest.mark.system
@pytest.mark.needs("ip", "unshare", "nsenter")
@pytest.mark.parametrize("name", sorted(CASES))
def test_bulk_vips(name: str) -> None:
    vip_testbed.run_case(__file__, name)


if __name__ == "__main__":
    if sys.argv[1] in CASES:
        asyncio.run(asyncio.wait_for(CASES[sys.argv[1]](), 100))
    else:
        vip_testbed.run_peer_role(*sys.argv[1:])
