"""The built-in IPsrcaddr against the real kernel, judged by `ip route`."""

from __future__ import annotations

import asyncio
import contextlib
import subprocess

import pytest

from hbcore.host import sysctl
from hbcore.host.net import source_routes
from hbcore.host.net.vip import VipManager
from hbcore.host.netlink.client import NetlinkClient
from hbcore.host.netlink.routes import find_own_source
from hbcore.model.config import Address, Resource
from hbcore.model.events import OperationOutcome
from tests.support.net.netns import in_namespace, ip

pytestmark = pytest.mark.needs("ip")

OWN, VIP, NEIGHBOR, GATEWAY, REMOTE = "10.0.0.1", "10.0.0.100", "10.0.0.2", "10.0.0.254", "198.51.100.1"


def set_up_host() -> None:
    ip("link add eth0 type veth peer name eth1")
    for device in ("lo", "eth0", "eth1"):
        ip(f"link set {device} up")
    ip(f"address add {OWN}/24 dev eth0")
    ip(f"address add {VIP}/24 dev eth0")
    ip(f"route add default via {GATEWAY} mtu 1400")


def run(operation: str, *parameters: str) -> OperationOutcome:
    resource = Resource("IPsrcaddr", "ocf", "heartbeat:IPsrcaddr", (f"ipaddress={VIP}", *parameters))
    return asyncio.run(source_routes.run_operation(resource, operation, 20))[0]


def ip_route(*args: str) -> str:
    return subprocess.check_output(["ip", "route", *args], text=True).replace("linkdown ", "")


def source_for(target: str) -> str:
    return ip_route("get", target).partition(" src ")[2].split()[0]


@in_namespace
def test_host_routes_survive_a_stop_and_the_loss_of_the_address() -> None:
    set_up_host()
    ip(f"neighbor add {GATEWAY} lladdr 02:00:00:00:00:01 dev eth0 nud stale")
    before = ip_route()
    for end in (lambda: run("stop"), lambda: ip(f"address del {VIP}/24 dev eth0")):
        assert run("start") is run("start") is OperationOutcome.OK
        assert run("status") is OperationOutcome.RUNNING
        assert {source_for(target) for target in (NEIGHBOR, REMOTE, REMOTE, REMOTE)} == {VIP}
        assert "mtu 1400" in ip_route("get", REMOTE)
        assert find_own_source(NEIGHBOR, "eth0") == find_own_source(REMOTE) == OWN
        end()
        assert ip_route() == before
        assert run("status") is OperationOutcome.STOPPED
    assert run("stop") is OperationOutcome.OK
    assert run("start") is OperationOutcome.FAILED


@in_namespace
def test_status_fails_after_a_change_of_the_routes_until_the_next_start() -> None:
    set_up_host()
    run("start")
    for change in (
        "del 128.0.0.0/1",
        f"prepend 10.0.0.0/24 dev eth0 src {OWN}",
        "replace default via 10.0.0.253",
        "del default",
        "add default via 192.0.2.1 dev eth0 onlink metric 100",
    ):
        ip(f"route {change}")
        assert run("status") is OperationOutcome.FAILED, change
        assert run("start") is OperationOutcome.OK, change
        assert run("status") is OperationOutcome.RUNNING, change
    assert f"via 192.0.2.1 dev eth0 src {VIP} " in ip_route("get", REMOTE)


@in_namespace
def test_destination_limits_the_effect_and_other_interfaces_keep_their_traffic() -> None:
    set_up_host()
    assert run("start", "destination=198.51.100.0/24") is OperationOutcome.OK
    assert [source_for(target) for target in (REMOTE, NEIGHBOR, "192.0.2.1")] == [VIP, OWN, OWN]
    assert run("status") is OperationOutcome.STOPPED
    ip("route replace default dev eth1")
    before = ip_route()
    assert run("start") is OperationOutcome.FAILED
    assert ip_route() == before


@in_namespace
def test_new_metric_of_the_default_route_is_no_failure() -> None:
    set_up_host()
    run("start")
    ip("route del default")
    ip(f"route add default via {GATEWAY} mtu 1400 protocol dhcp src {OWN} metric 100")
    assert run("status") is OperationOutcome.RUNNING


@in_namespace
def test_vpn_can_add_its_routes_and_they_take_precedence() -> None:
    set_up_host()
    assert run("start") is OperationOutcome.OK
    for half in ("0.0.0.0/1", "128.0.0.0/1"):
        ip(f"route add {half} dev eth1")
    assert " dev eth1 " in ip_route("get", REMOTE)
    assert run("status") is run("start") is OperationOutcome.FAILED


@in_namespace
def test_rule_that_skips_the_default_route_is_not_bypassed() -> None:
    set_up_host()
    ip("route add default dev eth1 table 100")
    ip("rule add not fwmark 1 table 100")
    ip("rule add table 200 suppress_prefixlength 0")
    assert run("start") is OperationOutcome.OK
    ip("rule add table main suppress_prefixlength 0")
    assert run("status") is OperationOutcome.FAILED
    assert run("stop") is OperationOutcome.OK
    assert run("start") is OperationOutcome.FAILED
    assert " dev eth1 " in ip_route("get", REMOTE)
    assert run("start", "destination=10.0.0.0/24") is OperationOutcome.OK


@in_namespace
def test_deleting_a_permanent_primary_vip_keeps_the_hosts_address_and_routes() -> None:
    async def add_vip() -> None:
        with contextlib.closing(NetlinkClient()) as netlink:
            await VipManager(netlink, [VIP]).add([(Address(VIP, 24, "eth0"), 0, None)])

    set_up_host()
    before = ip_route()
    ip("-4 address flush dev eth0")
    for device in ("all", "eth0"):
        assert sysctl.write(device, "promote_secondaries", 0)
    asyncio.run(add_vip())
    ip(f"address add {OWN}/24 dev eth0")
    ip(f"route add default via {GATEWAY} mtu 1400")
    assert run("start") is OperationOutcome.OK
    ip(f"address del {VIP}/24 dev eth0")
    assert ip_route() == before


@in_namespace
def test_own_source_disregards_route_resources_but_not_the_hosts_routes() -> None:
    set_up_host()
    ip("address add 10.1.0.1/24 dev eth0")
    routes = {
        NEIGHBOR: "10.0.0.0/24 dev eth0",
        REMOTE: f"198.51.100.0/24 via {GATEWAY}",
        "10.1.0.2": "10.1.0.2 dev eth0",
    }
    for protocol, expected in (("18", [OWN, OWN, "10.1.0.1"]), ("95", [OWN, OWN, "10.1.0.1"]), ("static", [VIP] * 3)):
        for route in routes.values():
            ip(f"route prepend {route} src {VIP} protocol {protocol}")
        assert {source_for(target) for target in routes} == {VIP}
        assert [find_own_source(target, "eth0") for target in routes] == expected
