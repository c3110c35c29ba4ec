"""What the kernel's table should hold: the file and the healthy servers on one side, single changes on the other."""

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
ONE, TWO, FALLBACK = IpvsServerKey("10.0.0.1", 80), IpvsServerKey("10.0.0.2", 80), IpvsServerKey("127.0.0.1", 80)
THEIRS = IpvsServiceKey("10.0.0.200", 80, 6)


def virtual(text: str, addresses: Mapping[str, Collection[str]] | None = None) -> VirtualServiceConfig:
    (found,) = parse(text)[0].services
    places = [one.endpoint for one in (*found.real_servers, found.fallback) if one] + (
        [found.endpoint] if found.endpoint else []
    )
    known = {**{place.host: (place.host,) for place in places}, **(addresses or {})}
    (whole,) = [resolve_virtual(found, known)]
    assert whole is not None
    return whole


def servers(one: VirtualServiceConfig, *up: int, maintained: Collection[LvsEndpoint] = ()) -> dict[IpvsServerKey, int]:
    """Weights, where the servers at these places are healthy."""
    healthy = {build_check(one, one.real_servers[place]) for place in up}
    return {server: way.weight for server, way in select_servers(one, healthy, maintained).items()}


def test_only_healthy_servers_get_connections_and_the_fallback_stands_in_for_all() -> None:
    web = virtual(WEB)
    assert servers(web, 0, 1) == {ONE: 3, TWO: 1}
    assert servers(web, 1) == {TWO: 1}
    assert servers(web) == {FALLBACK: 1}  # at the start, too: ldirectord 4.12 sent clients to dead servers then


def test_with_quiescent_a_server_that_is_down_keeps_its_place_without_a_weight() -> None:
    web = virtual(WEB + "\tquiescent=yes\n")
    assert servers(web, 1) == {ONE: 0, TWO: 1}


def test_a_server_in_maintenance_keeps_the_connections_that_it_has() -> None:
    web = virtual(WEB)
    assert servers(web, 0, 1, maintained={LvsEndpoint("10.0.0.1")}) == {ONE: 0, TWO: 1}
    assert servers(web, 0, 1, maintained={LvsEndpoint("10.0.0.1", 80), LvsEndpoint("10.0.0.2", 81)}) == {ONE: 0, TWO: 1}
    assert servers(web, 0, 1, maintained={LvsEndpoint("10.0.0.1"), LvsEndpoint("10.0.0.2")}) == {
        ONE: 0,
        TWO: 0,
        FALLBACK: 1,
    }
    assert servers(web, maintained={LvsEndpoint("10.0.0.1")}) == {FALLBACK: 1}
    named = virtual(HEAD + "\treal=web:80 gate\n", {"web": ("10.0.0.1",)})
    assert servers(named, 0, maintained={LvsEndpoint("web")}) == {ONE: 0, FALLBACK: 1}


def test_a_firewall_mark_has_the_fallback_of_the_whole_file() -> None:
    """ldirectord 4.12 asked ipvsadm for nonsense there."""
    marked = virtual("fallback=127.0.0.1\nvirtual=7\n\treal=10.0.0.1 gate\n\tcheckport=80\n\tservice=http\n")
    assert to_service(marked) == IpvsServiceKey(fwmark=7)
    assert servers(marked) == {IpvsServerKey("127.0.0.1", 0): 1}


def test_only_where_packets_are_rewritten_can_the_port_be_another_one() -> None:
    web = virtual(HEAD + "\treal=10.0.0.1:8080 masq\n\treal=10.0.0.2:8080 gate\n")
    assert set(servers(web, 0, 1)) == {IpvsServerKey("10.0.0.1", 8080), TWO}
    assert [build_check(web, real).port for real in web.real_servers] == [8080, 8080]


def test_a_name_takes_the_address_of_its_services_kind() -> None:
    both = {"web": ("10.0.0.7", "2001:db8::7")}
    assert virtual(HEAD + "\treal=web:80 gate\n", both).real_servers[0].endpoint.host == "10.0.0.7"
    six = "virtual6=[2001:db8::100]:80\n\treal6=web:80 gate\n"
    assert virtual(six, both).real_servers[0].endpoint.host == "2001:db8::7"
    assert virtual("virtual6=web:80\n\treal6=web:80 gate\n", both).endpoint == LvsEndpoint(
        "2001:db8::7", 80, hostname="web"
    )
    assert virtual(HEAD + "\treal=unknown:80 gate\n", {"unknown": ()}).real_servers == ()


def test_the_programs_of_external_checks_hear_of_service_and_server() -> None:
    """With arguments of their own, which ldirectord 4.12 took for a part of the program's name."""
    web = virtual(WEB + "\tchecktype=external\n\tcheckcommand=/bin/look -v\n")
    check = build_check(web, web.real_servers[0])
    assert (check.command, check.arguments) == ("/bin/look -v", ("10.0.0.100", "80", "10.0.0.1", "80"))


def test_services_that_ask_a_server_the_same_share_the_answer() -> None:
    first, second = (virtual(WEB.replace("10.0.0.100", ip)) for ip in ("10.0.0.100", "10.0.0.101"))
    assert build_check(first, first.real_servers[0]) == build_check(second, second.real_servers[0])


def test_one_change_touches_one_entry_and_nothing_that_is_not_ours() -> None:
    web = to_service(virtual(WEB))
    manner = IpvsServiceOptions("wrr")
    before: IpvsTable = {
        web: IpvsEntry(manner, {ONE: IpvsServerOptions(), TWO: IpvsServerOptions()}),
        THEIRS: IpvsEntry(manner, {ONE: IpvsServerOptions()}),
    }

    def made(wanted: IpvsTable) -> list[tuple[str, IpvsServerKey | None]]:
        return [(change.verb, change.server) for change in diff(before, wanted, {web})]

    assert made({web: before[web]}) == []
    assert made({web: IpvsEntry(manner, {ONE: IpvsServerOptions(weight=0), TWO: IpvsServerOptions()})}) == [
        ("set", ONE)
    ]
    assert made({web: IpvsEntry(manner, {FALLBACK: IpvsServerOptions(), TWO: IpvsServerOptions()})}) == [
        ("add", FALLBACK),
        ("del", ONE),
    ]
    assert made({web: IpvsEntry(IpvsServiceOptions("rr"), before[web].servers)}) == [("set", None)]
    assert made({}) == [("del", None)]


def test_persistence_counts_so_many_bits_of_a_clients_address() -> None:
    assert build_service_options(
        virtual(WEB + "\tpersistent=600\n\tnetmask=255.255.255.0\n"), ipv6=False
    ) == IpvsServiceOptions("wrr", PERSISTENT, 600, 24)


def test_people_read_a_service_as_they_wrote_it() -> None:
    assert desired_table.format_service(IpvsServiceKey("10.0.0.1", 80, 6)) == "10.0.0.1:80"
    assert desired_table.format_service(IpvsServiceKey("2001:db8::1", 80, 6, ipv6=True)) == "[2001:db8::1]:80"
    assert desired_table.format_service(IpvsServiceKey(fwmark=7)) == "mark 7"
