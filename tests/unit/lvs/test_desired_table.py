"""Test the IPVS table computed from the configuration and server health, and the changes that apply it."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from hbcore.config.lvs.ldirectord import parse
from hbcore.config.lvs.model import LvsEndpoint, VirtualServiceConfig
from hbcore.host.netlink.ipvs import (
    PERSISTENT,
    IpvsEntry,
    IpvsServerKey,
    IpvsServerOptions,
    IpvsServiceKey,
    IpvsServiceOptions,
    IpvsTable,
)
from hbcore.lvs import desired_table
from hbcore.lvs.desired_table import (
    build_check,
    build_service_options,
    diff,
    resolve_virtual,
    select_servers,
    to_service,
)

HEAD = "fallback=127.0.0.1:80\nvirtual=10.0.0.100:80\n"
WEB = HEAD + "\treal=10.0.0.1:80 gate 3\n\treal=10.0.0.2:80 gate\n"
SERVER1, SERVER2, FALLBACK = (
    IpvsServerKey("10.0.0.1", 80),
    IpvsServerKey("10.0.0.2", 80),
    IpvsServerKey("127.0.0.1", 80),
)
UNMANAGED = IpvsServiceKey("10.0.0.200", 80, 6)


def parse_service(text: str, addresses: Mapping[str, Collection[str]] | None = None) -> VirtualServiceConfig:
    (service,) = parse(text)[0].services
    endpoints = [server.endpoint for server in (*service.real_servers, service.fallback) if server] + (
        [service.endpoint] if service.endpoint else []
    )
    known = {**{endpoint.host: (endpoint.host,) for endpoint in endpoints}, **(addresses or {})}
    (resolved,) = [resolve_virtual(service, known)]
    assert resolved is not None
    return resolved


def server_weights(
    service: VirtualServiceConfig, *up: int, maintained: Collection[LvsEndpoint] = ()
) -> dict[IpvsServerKey, int]:
    """Return the weight of each selected server when the real servers at the indexes `up` are healthy."""
    healthy = {build_check(service, service.real_servers[index]) for index in up}
    return {server: options.weight for server, options in select_servers(service, healthy, maintained).items()}


def test_only_healthy_servers_are_selected_and_fallback_is_used_if_none_is() -> None:
    web = parse_service(WEB)
    assert server_weights(web, 0, 1) == {SERVER1: 3, SERVER2: 1}
    assert server_weights(web, 1) == {SERVER2: 1}
    assert server_weights(web) == {FALLBACK: 1}  # also at startup, when ldirectord 4.12 sends clients to dead servers


def test_quiescent_keeps_a_failed_server_with_weight_zero() -> None:
    web = parse_service(WEB + "\tquiescent=yes\n")
    assert server_weights(web, 1) == {SERVER1: 0, SERVER2: 1}


def test_persistent_service_removes_a_failed_server_even_if_quiescent() -> None:
    """With weight 0, it would keep its persistent clients, as a drained server does."""
    web = parse_service(WEB + "\tquiescent=yes\n\tpersistent=600\n")
    drained = {LvsEndpoint("10.0.0.1")}
    assert server_weights(web, 1) == server_weights(web, 1, maintained=drained) == {SERVER2: 1}
    assert server_weights(web, 0, 1, maintained=drained) == {SERVER1: 0, SERVER2: 1}


def test_new_process_keeps_a_drained_server_but_does_not_revive_a_failed_one() -> None:
    web = parse_service(WEB + "\tquiescent=yes\n\tpersistent=600\n")
    entry = IpvsEntry(IpvsServiceOptions(), {SERVER1: IpvsServerOptions(weight=0), SERVER2: IpvsServerOptions()})
    for drained, expected in (({LvsEndpoint("10.0.0.1")}, {SERVER1, SERVER2}), (set(), {SERVER2})):
        healthy = set(desired_table.list_presumed_healthy(web, entry, drained))
        assert set(select_servers(web, healthy, drained)) == expected


def test_healthy_server_in_maintenance_stays_with_weight_zero() -> None:
    web = parse_service(WEB)
    assert server_weights(web, 0, 1, maintained={LvsEndpoint("10.0.0.1")}) == {SERVER1: 0, SERVER2: 1}
    assert server_weights(web, 0, 1, maintained={LvsEndpoint("10.0.0.1", 80), LvsEndpoint("10.0.0.2", 81)}) == {
        SERVER1: 0,
        SERVER2: 1,
    }
    assert server_weights(web, 0, 1, maintained={LvsEndpoint("10.0.0.1"), LvsEndpoint("10.0.0.2")}) == {
        SERVER1: 0,
        SERVER2: 0,
        FALLBACK: 1,
    }
    assert server_weights(web, maintained={LvsEndpoint("10.0.0.1")}) == {FALLBACK: 1}
    named = parse_service(HEAD + "\treal=web:80 gate\n", {"web": ("10.0.0.1",)})
    assert server_weights(named, 0, maintained={LvsEndpoint("web")}) == {SERVER1: 0, FALLBACK: 1}


def test_firewall_mark_service_uses_the_global_fallback() -> None:
    """Version 4.12 of ldirectord passes invalid arguments to ipvsadm in this case."""
    marked = parse_service("fallback=127.0.0.1\nvirtual=7\n\treal=10.0.0.1 gate\n\tcheckport=80\n\tservice=http\n")
    assert to_service(marked) == IpvsServiceKey(fwmark=7)
    assert server_weights(marked) == {IpvsServerKey("127.0.0.1", 0): 1}


def test_server_port_may_differ_only_with_masquerading() -> None:
    web = parse_service(HEAD + "\treal=10.0.0.1:8080 masq\n\treal=10.0.0.2:8080 gate\n")
    assert set(server_weights(web, 0, 1)) == {IpvsServerKey("10.0.0.1", 8080), SERVER2}
    assert [build_check(web, real).port for real in web.real_servers] == [8080, 8080]


def test_hostname_resolves_in_the_address_family_of_its_service() -> None:
    dual_stack = {"web": ("10.0.0.7", "2001:db8::7")}
    assert parse_service(HEAD + "\treal=web:80 gate\n", dual_stack).real_servers[0].endpoint.host == "10.0.0.7"
    ipv6_text = "virtual6=[2001:db8::100]:80\n\treal6=web:80 gate\n"
    assert parse_service(ipv6_text, dual_stack).real_servers[0].endpoint.host == "2001:db8::7"
    assert parse_service("virtual6=web:80\n\treal6=web:80 gate\n", dual_stack).endpoint == LvsEndpoint(
        "2001:db8::7", 80, hostname="web"
    )
    assert parse_service(HEAD + "\treal=unknown:80 gate\n", {"unknown": ()}).real_servers == ()


def test_external_check_receives_service_and_server_as_arguments() -> None:
    """The command may have its own arguments, which ldirectord 4.12 treats as part of the program name."""
    web = parse_service(WEB + "\tchecktype=external\n\tcheckcommand=/bin/look -v\n")
    check = build_check(web, web.real_servers[0])
    assert (check.command, check.arguments) == ("/bin/look -v", ("10.0.0.100", "80", "10.0.0.1", "80"))


def test_services_share_an_identical_check() -> None:
    first, second = (parse_service(WEB.replace("10.0.0.100", ip)) for ip in ("10.0.0.100", "10.0.0.101"))
    assert build_check(first, first.real_servers[0]) == build_check(second, second.real_servers[0])


def test_diff_is_minimal_and_ignores_unmanaged_services() -> None:
    web = to_service(parse_service(WEB))
    options = IpvsServiceOptions("wrr")
    before: IpvsTable = {
        web: IpvsEntry(options, {SERVER1: IpvsServerOptions(), SERVER2: IpvsServerOptions()}),
        UNMANAGED: IpvsEntry(options, {SERVER1: IpvsServerOptions()}),
    }

    def changes_to(wanted: IpvsTable) -> list[tuple[str, IpvsServerKey | None]]:
        return [(change.verb, change.server) for change in diff(before, wanted, {web})]

    assert changes_to({web: before[web]}) == []
    assert changes_to(
        {web: IpvsEntry(options, {SERVER1: IpvsServerOptions(weight=0), SERVER2: IpvsServerOptions()})}
    ) == [("set", SERVER1)]
    assert changes_to({web: IpvsEntry(options, {FALLBACK: IpvsServerOptions(), SERVER2: IpvsServerOptions()})}) == [
        ("add", FALLBACK),
        ("del", SERVER1),
    ]
    assert changes_to({web: IpvsEntry(IpvsServiceOptions("rr"), before[web].servers)}) == [("set", None)]
    assert changes_to({}) == [("del", None)]


def test_persistence_netmask_becomes_a_prefix_length() -> None:
    assert build_service_options(
        parse_service(WEB + "\tpersistent=600\n\tnetmask=255.255.255.0\n"), ipv6=False
    ) == IpvsServiceOptions("wrr", PERSISTENT, 600, 24)


def test_service_is_formatted_as_address_and_port_or_mark() -> None:
    assert desired_table.format_service(IpvsServiceKey("10.0.0.1", 80, 6)) == "10.0.0.1:80"
    assert desired_table.format_service(IpvsServiceKey("2001:db8::1", 80, 6, ipv6=True)) == "[2001:db8::1]:80"
    assert desired_table.format_service(IpvsServiceKey(fwmark=7)) == "mark 7"
