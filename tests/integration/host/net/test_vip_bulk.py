"""Five hundred addresses together, against the real kernel: as test_vip.py does it."""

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


def wanted(ips: list[str] = MANY) -> list[VipRequest]:
    return [(Address(one, 16, "eth0"), 0, None) for one in ips]


def outcomes(found: list[VipResult]) -> Counter[tuple[str, str]]:
    return Counter((outcome.value, code) for outcome, code, _ in found)


@case
async def they_come_and_go_together() -> None:
    async with vip_testbed.local_host(MANY) as here:
        addresses = here.addresses
        here.add_base_address()
        assert outcomes(await addresses.add(wanted())) == {("ok", "address-up"): 500}
        labels = here.list_addresses()
        assert {f"{one}/16" for one in MANY} | {f"{BASE_IP}/24"} == labels.keys()
        assert set(labels.values()) == {"eth0", *(f"eth0:{n}" for n in range(500))}, "each has a label of its own"
        assert outcomes(await addresses.add(wanted())) == {("ok", "address-adopted"): 500}
        every = [Address(one) for one in MANY]
        assert outcomes(await addresses.query(every)) == {("running", "address-present"): 500}
        assert outcomes(await addresses.remove(every[:-1])) == {("ok", "address-down"): 499}
        assert here.list_addresses().keys() == {f"{BASE_IP}/24", f"{MANY[-1]}/16"}, (
            "the first one was the others' primary address"
        )
        assert outcomes(await addresses.remove(every)) == {("ok", "address-down"): 1, ("ok", "address-absent"): 499}


@case
async def each_has_its_own_answer() -> None:
    """Refused by the kernel, late, without a place, found elsewhere: no other one suffers."""
    async with vip_testbed.local_host([*MANY, "fd00:20::1"]) as here:
        set_sysctl("eth0", "disable_ipv6", 1, family=6)
        ip("link", "add", "eth1", "type", "bridge")
        ip("addr", "add", f"{MANY[7]}/32", "dev", "eth1")
        ip("addr", "add", f"{MANY[8]}/24", "dev", "eth0")
        asked = wanted()
        asked[100] = Address("fd00:20::1", 64, "eth0"), 0, None
        asked[200] = Address(MANY[200], 16, "eth0"), clock.now_ns() - 1, None
        asked[300] = Address(MANY[300], 16, "eth9"), 0, None
        found = await here.addresses.add(asked)
        odd = {
            100: ("failed", "address-ipv6-off"), 200: ("late", "address-late"), 300: ("unready", "address-no-device"),
        }  # fmt: skip
        assert {n: (found[n][0].value, found[n][1]) for n in odd} == odd
        assert outcomes(found)["ok", "address-up"] == 497
        assert here.list_addresses().keys() == {f"{one}/16" for n, one in enumerate(MANY) if n not in odd}
        assert here.list_addresses("eth1") == {}


@case
async def their_ends_and_those_of_others() -> None:
    """Some stay, some have an end, in one call."""
    async with vip_testbed.local_host(MANY) as here:
        asked = [(address, 0, 90 if n % 2 else None) for n, (address, *_) in enumerate(wanted(MANY[:10]))]
        assert {found[0] for found in await here.addresses.add(asked)} == {OperationOutcome.OK}
        ends = {a.ip: a.expires for a in await here.netlink.list_addresses() if a.ip in MANY}
        assert ends == {one: bool(n % 2) for n, one in enumerate(MANY[:10])}


@case
async def all_are_announced() -> None:
    async with vip_testbed.local_host(MANY) as here:
        due = {(one, op) for one in MANY for op in (1, 2)}
        async with capture_frames(here) as heard:
            await here.addresses.add(wanted())
            await async_until(lambda: {(f["sender"], f["op"]) for f in heard} >= due)
        first = {f["sender"]: f["at"] for f in reversed(heard) if f["sender"] in MANY}.values()
        print(f"the first announcement of all was out within {(max(first) - min(first)) * 1000:.0f} ms")


@case
async def who_has_them_is_asked_and_every_answer_is_read() -> None:
    async with vip_testbed.local_host(MANY) as here:
        here.add_base_address()
        half = MANY[::2]
        ip_batch("".join(f"addr add {one}/16 dev p0\n" for one in half), here.peer.nsenter)
        mac = here.peer.mac
        here.arp.watch({"eth0": MANY})
        found = await here.arp.probe("eth0", MANY, BASE_IP, confirm_macs=[mac])
        print(f"probe of {len(MANY)}: {(found.ended_ns - found.started_ns) / 1e6:.0f} ms")
        assert found.error == "" and found.replies.keys() == set(MANY)
        answered = {one: [(a.mac, a.confirmed) for a in answers] for one, answers in found.replies.items() if answers}
        assert answered == {one: [(mac, True)] for one in half}


@case
async def what_the_kernel_tells_of_many_comes_together() -> None:
    async with vip_testbed.local_host(MANY) as here:
        set_sysctl("eth0", "disable_ipv6", 1, family=6)  # or its own address is told of once its DAD is over
        heard: list[list[NetlinkEvent]] = []

        async def listen() -> None:
            async for reports in here.addresses.watch_events():
                heard.append(reports)

        listening = asyncio.create_task(listen())
        await async_until(lambda: bool(heard))
        await here.addresses.add(wanted())
        await async_until(lambda: sum(map(len, heard)) > len(MANY))
        heard.clear()
        ip_batch("".join(f"addr del {one}/16 dev eth0\n" for one in reversed(MANY)))  # holds up the loop, on purpose
        await async_until(lambda: bool(heard))
        assert {r.ip for r in heard[0] if isinstance(r, AddressEvent) and not r.self_initiated} == set(MANY)
        listening.cancel()
        with suppress(asyncio.CancelledError):
            await listening


@case
async def operations_that_meet_wait_for_each_other() -> None:
    """Two that share addresses, each with them in another order; what comes later is done later."""
    async with vip_testbed.local_host(MANY) as here:
        runner = here.make_runner()

        async def run(operation: str, ips: list[str]) -> set[OperationOutcome]:
            resources = [Resource(one, "address", "IPaddr", address=Address(one, 16, "eth0")) for one in ips]
            runs = [RunOperation(n, "web", resource, operation, 9 * SECOND) for n, resource in enumerate(resources)]
            dones = await runner.run_addresses(runs, {"web": None})
            assert [done.op for done in dones] == list(range(len(ips)))
            return {done.outcome for done in dones}

        some = MANY[:50]
        orders = [run(operation, some[:: 1 if n % 3 else -1]) for n, operation in enumerate(["start", "stop"] * 5)]
        assert await asyncio.gather(*orders) == [{OperationOutcome.OK}] * 10
        assert here.list_addresses() == {}


def test_no_more_leave_in_one_go_than_a_switch_bears() -> None:
    pace = announcer.FrameRateLimiter()
    begun = clock.now_ns()
    left = 0
    while left < 1000:
        left += pace.try_acquire()
    assert clock.now_ns() - begun >= 8 * announcer.BURST_INTERVAL_S * SECOND


@pytest.mark.system
@pytest.mark.needs("ip", "unshare", "nsenter")
@pytest.mark.parametrize("name", sorted(CASES))
def test_addresses_many(name: str) -> None:
    vip_testbed.run_case(__file__, name)


if __name__ == "__main__":
    if sys.argv[1] in CASES:
        asyncio.run(asyncio.wait_for(CASES[sys.argv[1]](), 100))
    else:
        vip_testbed.run_peer_role(*sys.argv[1:])
