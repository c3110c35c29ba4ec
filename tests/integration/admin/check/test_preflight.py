"""Test script lookup and the host checks of `run_preflight`, using real directories and a real or fake /proc."""

from __future__ import annotations

import os
import socket
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path

import pytest

from hbcore.admin.check.lvs import _check_ipvs_module
from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.agents.lookup import SERVICE_ALIASES, MissingAgent, find_script
from hbcore.config.load import load_config
from hbcore.host.net.procfs_net import (
    find_subnet_interface,
    is_ipv6_enabled,
    list_connected_subnets,
    list_interfaces,
    list_local_addresses,
    read_arp_ignore,
)
from hbcore.host.vip_placement import format_names
from hbcore.model import serial_timing
from hbcore.model.config import Severity
from hbcore.model.timing import STANDARD
from tests.support.config.invalid_configs import BASE, SCRIPT, write_config


def write_script(path: Path, mode: int = 0o755) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(SCRIPT)
    path.chmod(mode)
    return path


@pytest.fixture
def places(tmp_path: Path) -> tuple[Path, Path, tuple[Path, ...]]:
    """An empty configuration directory, init.d directory and unit search path."""
    for name in ("ha.d/resource.d", "init.d", "units"):
        (tmp_path / name).mkdir(parents=True)
    return tmp_path / "ha.d", tmp_path / "init.d", (tmp_path / "units", tmp_path / "gone")


SearchPaths = tuple[Path, Path, tuple[Path, ...]]


def test_resource_d_takes_precedence_over_init_d(places: SearchPaths) -> None:
    second = write_script(places[1] / "httpd")
    assert find_script("httpd", *places) == second
    first = write_script(places[0] / "resource.d" / "httpd")
    assert find_script("httpd", *places) == first
    first.chmod(0o644)
    assert find_script("httpd", *places) == second


def test_symlink_to_a_script_is_found(places: SearchPaths) -> None:
    write_script(places[1] / "apache2")
    (places[0] / "resource.d" / "httpd").symlink_to(places[1] / "apache2")
    assert find_script("httpd", *places) == places[0] / "resource.d" / "httpd"


def test_unusable_script_path_is_reported_with_the_reason(places: SearchPaths) -> None:
    path = write_script(places[0] / "resource.d" / "httpd", 0o644)
    assert find_script("httpd", *places) == MissingAgent("script-not-executable", "httpd", str(path))
    path.unlink()
    path.mkdir()
    assert find_script("httpd", *places) == MissingAgent("script-is-directory", "httpd", str(path))
    path.rmdir()
    path.symlink_to("nowhere")
    assert find_script("httpd", *places) == MissingAgent("script-broken-link", "httpd", str(path))


@pytest.mark.parametrize(
    "kind, present, near",
    [
        ("httpd", "apache2", "apache2"),
        ("apache2", "httpd", "httpd"),
        ("mysqld", "mariadb", "mariadb"),
        ("named", "bind9", "bind9"),
        ("nfs", "nfs-kernel-server", "nfs-kernel-server"),
        ("smb", "smbd", "smbd"),
        ("pgsql", "postgresql", "postgresql"),
        ("htpd", "httpd", "httpd"),
        ("filesystem", "Filesystem", "Filesystem"),
        ("frobnicator", "httpd", ""),
    ],
)
def test_missing_script_suggests_the_closest_name(places: SearchPaths, kind: str, present: str, near: str) -> None:
    write_script(places[1] / present)
    write_script(places[1] / "README", 0o644)
    assert find_script(kind, *places) == MissingAgent("script-missing", kind, suggestion=near)


def test_missing_script_suggests_a_matching_systemd_unit(places: SearchPaths) -> None:
    write_script(places[2][0] / "apache2.service", 0o644)
    assert find_script("httpd", *places) == MissingAgent("script-missing", "httpd", suggested_unit="apache2.service")
    write_script(places[2][0] / "httpd.service", 0o644)
    assert find_script("httpd", *places) == MissingAgent("script-missing", "httpd", suggested_unit="httpd.service")


def test_missing_script_suggests_the_instance_of_a_template(places: SearchPaths) -> None:
    write_script(places[2][0] / "wg-quick@.service", 0o644)
    expected = MissingAgent("script-missing", "wg-quick@wg0", suggested_unit="wg-quick@wg0.service")
    assert find_script("wg-quick@wg0", *places) == expected


@pytest.mark.parametrize("kind", ["", ".", "..", "../httpd", "/bin/true", "a/b"])
def test_script_name_cannot_escape_the_search_path(places: SearchPaths, kind: str) -> None:
    write_script(places[0] / "httpd")
    assert isinstance(find_script(kind, *places), MissingAgent)


def test_service_alias_belongs_to_only_one_family() -> None:
    names = [name for family in SERVICE_ALIASES for name in family]
    assert len(names) == len(set(names))


# -- run_preflight -----------------------------------------------------------------------------------------------------


def errors_and_warnings(directory: Path, node: str | None = None, *, here: bool = True) -> list[str]:
    problems = run_preflight(directory, node, check_host=here).problems
    return [line for line in format_problems(problems) if ": note: " not in line]


def base_files(ha_cf: str = "", haresources: str = "") -> dict[str, str]:
    return {**BASE, "ha.cf": ha_cf or BASE["ha.cf"], "haresources": haresources or BASE["haresources"]}


def test_interfaces_are_checked_only_on_a_cluster_node(tmp_path: Path) -> None:
    text = BASE["ha.cf"].replace("mcast eth0", "mcast nodev0")
    directory = write_config(tmp_path / "ha.d", base_files(text, "node1 192.168.100.100/24/nodev1 httpd\n"))
    assert errors_and_warnings(directory) == []  # no node is given, and this host is not in the cluster
    assert "host-not-a-node" in [p.code for p in run_preflight(directory).problems]
    assert errors_and_warnings(directory, "node1", here=False) == []
    present = format_names(sorted(name for _, name in socket.if_nameindex()))
    assert errors_and_warnings(directory, "node1") == [
        f"ha.cf:5: warning: interface nodev0 not found on this node (available: {present}): hbcored starts without it "
        "and uses it once it appears",
        f"haresources:1: warning: interface nodev1 not found on this node (available: {present}): "
        "hbcored starts without it and uses it once it appears",
    ]
    assert run_preflight(directory, "node1").config is not None


@pytest.mark.parametrize(("suffix", "code"), [("/24/lo7", "device-missing"), ("", "address-no-subnet")])
def test_addresses_with_the_same_problem_are_reported_once(tmp_path: Path, suffix: str, code: str) -> None:
    text = "node1 " + " ".join(f"203.0.113.{n}{suffix}" for n in range(10, 90)) + " httpd\n"
    directory = write_config(tmp_path / "ha.d", base_files(BASE["ha.cf"].replace("eth0", "lo"), text))
    assert [p.code for p in run_preflight(directory, "node1").problems if p.severity is not Severity.NOTE] == [code]


def test_misspelled_interface_gets_a_suggestion(tmp_path: Path) -> None:
    text = BASE["ha.cf"].replace("mcast eth0", "mcast loo")
    directory = write_config(tmp_path / "ha.d", base_files(text, "node1 192.168.100.100/24/loo httpd\n"))
    lines = errors_and_warnings(directory, "node1")
    assert len(lines) == 2 and all("did you mean lo?" in line for line in lines), lines


def test_loopback_interface_is_accepted_and_local_ping_node_is_rejected(tmp_path: Path) -> None:
    text = BASE["ha.cf"].replace("mcast eth0", "mcast lo")
    local_ip = next((ip for ip in sorted(list_local_addresses()) if not ip.startswith("127.")), None)
    directory = write_config(tmp_path / "ha.d", base_files(text, "node1 192.168.100.100/24/lo httpd\n"))
    assert errors_and_warnings(directory, "node1") == []
    if local_ip is not None:
        (directory / "ha.cf").write_text(text.replace("192.168.100.254", local_ip))
        assert errors_and_warnings(directory, "node1") == [
            f"ha.cf: error: ping node {local_ip} is a local address and always replies: use the router's address"
        ]


def test_missing_ping_node_is_reported_as_a_protection_gap(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", base_files(BASE["ha.cf"].replace("ping", "#ping")))
    (line,) = errors_and_warnings(directory, here=False)
    assert line.startswith("ha.cf: warning: no ping node is configured")
    assert "H3" in line
    assert run_preflight(directory, check_host=False).config is not None


def test_missing_script_is_an_error_only_with_host_checks(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    (directory / "resource.d" / "httpd").unlink()
    write_script(directory / "resource.d" / "apache2")
    (line,) = errors_and_warnings(directory)
    assert line.startswith("haresources:1: error: script httpd not found in ")
    assert "; did you mean apache2" in line
    assert errors_and_warnings(directory, here=False) == []


def test_unusable_script_in_resource_d_is_reported_even_without_host_checks(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    (directory / "resource.d" / "httpd").chmod(0o644)
    (line,) = errors_and_warnings(directory, here=False)
    assert f"chmod 755 {directory}/resource.d/httpd" in line
    (directory / "resource.d" / "httpd").unlink()
    (directory / "resource.d" / "httpd").symlink_to("gone")
    assert "broken symbolic link" in errors_and_warnings(directory)[0]
    (directory / "resource.d" / "httpd").unlink()
    (directory / "resource.d" / "httpd").mkdir()
    assert "is a directory" in errors_and_warnings(directory)[0]
    (directory / "resource.d" / "httpd").rmdir()
    os.mkfifo(directory / "resource.d" / "httpd")
    assert "not a regular file" in errors_and_warnings(directory)[0]


def test_single_link_note_appears_until_a_second_interface_is_used(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    assert "single-link" in [p.code for p in run_preflight(directory).problems]
    (directory / "ha.cf").write_text(BASE["ha.cf"] + "bcast eth0\n")
    assert "single-link" in [p.code for p in run_preflight(directory).problems], "both links use the same interface"
    (directory / "ha.cf").write_text(BASE["ha.cf"] + "mcast eth1 225.0.0.1 694 1 0\n")
    assert "single-link" not in [p.code for p in run_preflight(directory).problems]


@pytest.mark.parametrize("fenced", [0, 1, 2])
def test_node_without_a_fence_device_is_flagged_if_another_has_one(tmp_path: Path, fenced: int) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    config = run_preflight(directory).config
    assert config is not None
    devices = ", ".join(f"{node}: {{agent: fence_apc}}" for node in config.nodes[:fenced])
    (directory / "hbcore.yaml").write_text(f"schema: 1\nfencing: {{{devices}}}\n" if fenced else "schema: 1\n")
    flagged = [dict(p.args)["node"] for p in run_preflight(directory).problems if p.code == "node-not-fenced"]
    assert flagged == ([config.nodes[1]] if fenced == 1 else [])


def test_notes_alone_do_not_reject_the_configuration(tmp_path: Path) -> None:
    preflight = run_preflight(write_config(tmp_path / "ha.d", BASE))
    assert {p.severity for p in preflight.problems} == {Severity.NOTE}
    assert preflight.config is not None


def test_network_state_is_parsed_from_procfs(tmp_path: Path) -> None:
    """The fake /proc uses the formats of Linux 6.1."""
    net = tmp_path / "net"
    net.mkdir()
    head = "Inter-|   Receive\n face |bytes    packets errs drop\n"
    (net / "dev").write_text(head + "    lo: 1820 20 0 0\n  eth0:99 1 0 0\n")
    (net / "route").write_text(
        "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n"
        "eth0\t00000000\t0101A8C0\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"
        "eth0\t0001A8C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n"
        "eth1\t0000A8C0\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n"
        "eth1\t0005A8C0\t0101A8C0\t0003\t0\t0\t0\t00FFFFFF\t0\t0\t0\n"
    )
    (net / "fib_trie").write_text(
        "Local:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 0.0.0.0\n        /0 universe UNICAST\n"
        "     +-- 192.168.1.0/24 2 0 2\n        |-- 192.168.1.0\n           /24 link UNICAST\n"
        "        |-- 192.168.1.2\n           /32 host LOCAL\n        |-- 192.168.1.255\n           /32 link BROADCAST\n"
    )
    (net / "if_inet6").write_text(
        "00000000000000000000000000000001 01 80 10 80       lo\n"
        "fe800000000000005054fffffe000001 02 40 20 80     eth0\n"
        "20010db8000000000000000000000002 02 40 00 80     eth0\n"
        "20010db8000000000000000000000099 03 30 00 80     eth1\n"
    )
    for name, value in (("eth0", "0"), ("eth1", "1")):
        conf = tmp_path / "sys/net/ipv6/conf" / name
        conf.mkdir(parents=True)
        (conf / "disable_ipv6").write_text(value + "\n")
    for name, value in (("all", "1"), ("eth0", "8"), ("lo", "0")):
        conf = tmp_path / "sys/net/ipv4/conf" / name
        conf.mkdir(parents=True)
        (conf / "arp_ignore").write_text(value + "\n")
    assert list_interfaces(tmp_path) == ["eth0", "lo"]
    assert list_local_addresses(tmp_path) == {
        "192.168.1.2",
        "2001:db8::2",
        "2001:db8::99",
        "fe80::5054:ffff:fe00:1",
        "::1",
    }
    subnets = list_connected_subnets(tmp_path)
    assert subnets == [
        (IPv6Network("2001:db8::/64"), "eth0"),
        (IPv6Network("2001:db8::/48"), "eth1"),
        (IPv4Network("192.168.1.0/24"), "eth0"),
        (IPv4Network("192.168.0.0/16"), "eth1"),
    ]
    assert find_subnet_interface("192.168.1.100", subnets) == "eth0"
    assert find_subnet_interface("192.168.5.1", subnets) == "eth1"
    assert find_subnet_interface("10.0.0.1", subnets) is None
    assert [find_subnet_interface(f"2001:db8:0:{n}::5", subnets) for n in (0, 1)] == ["eth0", "eth1"]
    assert find_subnet_interface("fe80::5", subnets) is None
    assert [is_ipv6_enabled(name, tmp_path) for name in ("eth0", "eth1", "eth7")] == [True, False, False]
    assert [read_arp_ignore(name, tmp_path) for name in ("eth0", "lo", "eth7")] == [8, 1, 1]
    text = BASE["ha.cf"].replace("mcast eth0", "mcast lo")
    directory = write_config(tmp_path / "ha.d", base_files(text, "node1 192.168.100.100/24/lo httpd\n"))
    lines = format_problems(run_preflight(directory, "node1", proc=tmp_path).problems)
    assert [line for line in lines if "arp_ignore" in line] == [
        "haresources:1: warning: lo has arp_ignore 1 and does not answer ARP for 192.168.100.100, so other nodes "
        "would consider the address free: sysctl -w net.ipv4.conf.lo.arp_ignore=0 (also for conf.all)"
    ]
    (tmp_path / "sys/net/ipv4/conf/all/arp_ignore").write_text("4\n")
    assert "arp-ignore" not in [p.code for p in run_preflight(directory, "node1", proc=tmp_path).problems]


def test_ipv6_vip_warns_if_ipv6_is_disabled_or_no_subnet_matches(tmp_path: Path) -> None:
    conf = tmp_path / "sys/net/ipv6/conf/lo"
    conf.mkdir(parents=True)
    groups = "node1 2001:db8::5/64/lo httpd\nnode1 2001:db9::5 named\n"
    directory = write_config(tmp_path / "ha.d", base_files(BASE["ha.cf"].replace("eth0", "lo"), groups))
    for value, expected_codes in (("0", []), ("1", ["address-ipv6-off"])):
        (conf / "disable_ipv6").write_text(value + "\n")
        problems = [
            p for p in run_preflight(directory, "node1", proc=tmp_path).problems if p.severity is Severity.WARNING
        ]
        assert [(p.location.line, p.code) for p in problems] == [
            *((1, code) for code in expected_codes),
            (2, "address-no-subnet"),
        ]


def test_real_procfs_agrees_with_the_socket_api() -> None:
    assert "127.0.0.1" in list_local_addresses()
    devices = {name for _, name in socket.if_nameindex()}
    assert set(list_interfaces()) == devices
    assert {device for _, device in list_connected_subnets()} <= devices


def test_default_timing_is_slowed_to_fit_the_serial_link(tmp_path: Path) -> None:
    """The default of 19200 baud, inherited from heartbeat, cannot carry ten groups ten times a second."""
    groups = "".join(f"node1 10.0.0.{n}\n" for n in range(10))
    text = "mcast lo 225.0.0.1 694 1 0\nnode node1 node2\nserial /dev/ttyS0\n"
    for extra, fits in (("", True), ("deadtime 500ms\n", False)):
        loaded = load_config(write_config(tmp_path / str(fits), {**BASE, "ha.cf": text + extra, "haresources": groups}))
        assert (loaded.config is not None) is fits, loaded.problems
        if loaded.config is not None:
            timing = loaded.config.timing
            assert (
                serial_timing.can_sustain_lease(timing, 10, serial_timing.DEFAULT_BAUD)
                and timing.deadtime_ns > STANDARD.deadtime_ns
            )
            assert loaded.config.applied_defaults[0].profile == "standard, adjusted for /dev/ttyS0 at 19200 baud"


@pytest.mark.parametrize(
    ("device", "code", "severity"),
    [
        ("/etc/hostname", "serial-not-tty", Severity.ERROR),
        ("/dev/tty-of-nobody", "serial-device-missing", Severity.WARNING),
        ("/dev/null", None, None),  # only opening it would show that it is not a terminal
    ],
)
def test_missing_or_invalid_serial_device_is_reported(
    tmp_path: Path, device: str, code: str | None, severity: Severity | None
) -> None:
    text = BASE["ha.cf"].replace("eth0", "lo") + f"baud 115200\nserial {device}\n"
    directory = write_config(
        tmp_path / "ha.d", BASE | {"ha.cf": text, "haresources": "node1 192.168.100.100/24/lo httpd\n"}
    )
    reported = [
        (p.code, p.severity, p.location.line) for p in run_preflight(directory, "node1").problems if "serial" in p.code
    ]
    assert reported == ([] if code is None else [(code, severity, 11)])


@pytest.mark.parametrize(
    ("line", "astray"),
    [
        ("ucast eth0 10.0.0.2", False),
        ("ucast eth0 10.0.1.2", True),
        ("ucast eth1 10.0.0.2", False),  # eth1 has no address yet
        ("ucast6 eth0 2001:db8::2", False),
        ("ucast6 eth0 2001:db8:1::2", True),
        ("ucast6 eth0 fe80::2", False),
    ],
)
def test_unicast_peer_outside_the_interface_subnet_is_reported(tmp_path: Path, line: str, astray: bool) -> None:
    proc = tmp_path / "proc"
    (proc / "net").mkdir(parents=True)
    row = "eth0 0000000A 00000000 0001 0 0 0 00FFFFFF 0 0 0"
    (proc / "net" / "route").write_text(f"Iface Destination Gateway Flags RefCnt Use Metric Mask\n{row}\n")
    (proc / "net" / "if_inet6").write_text("20010db8000000000000000000000001 02 40 00 80     eth0\n")
    text = BASE["ha.cf"] + line + "\n"
    directory = write_config(tmp_path / "ha.d", BASE | {"ha.cf": text})
    line_numbers = [
        p.location.line for p in run_preflight(directory, "node1", proc=proc).problems if p.code == "ucast-no-subnet"
    ]
    assert line_numbers == ([10] if astray else [])


@pytest.mark.parametrize(
    ("line", "told"),
    [
        ("respawn root /bin/sh -c true", ""),
        (
            "respawn rooot /bin/sh",
            "warning: user rooot does not exist on this node; did you mean root? Otherwise /bin/sh "
            "will start once the user exists",
        ),
        (
            "respawn zzzzzzzzz /bin/sh",
            "warning: user zzzzzzzzz does not exist on this node: /bin/sh will start once it does",
        ),
        (
            "respawn root /etc/passwd",
            "error: /etc/passwd is missing or not executable on this node: install it, or fix the path",
        ),
        (
            "respawn root /bin",
            "error: /bin is missing or not executable on this node: install it, or fix the path",
        ),
    ],
)
def test_unknown_respawn_user_or_program_is_reported(tmp_path: Path, line: str, told: str) -> None:
    files = {**BASE, "ha.cf": BASE["ha.cf"] + line + "\n"}
    number = len(files["ha.cf"].splitlines())
    problems = [p for p in run_preflight(write_config(tmp_path / "a", files)).problems if p.code.startswith("respawn-")]
    assert format_problems(problems) == ([f"ha.cf:{number}: {told}"] if told else [])
    without_host_checks = run_preflight(write_config(tmp_path / "b", files), check_host=False).problems
    assert not [p for p in without_host_checks if p.code.startswith("respawn-")]


def test_missing_modprobe_is_a_warning(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("hbcore.admin.check.lvs.PROC_IP_VS", tmp_path / "ip_vs")
    assert [problem.code for problem in _check_ipvs_module(tmp_path / "ldirectord.cf")] == ["lvs-no-module"]


@pytest.mark.parametrize(
    ("method", "ip_forward", "is_reported"), [("masq", "0", True), ("masq", "1", False), ("gate", "0", False)]
)
def test_nat_without_ip_forwarding_is_a_warning(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, method: str, ip_forward: str, is_reported: bool
) -> None:
    (tmp_path / "ip_forward").write_text(f"{ip_forward}\n")
    monkeypatch.setattr("hbcore.admin.check.lvs.PROC_IP_FORWARD", tmp_path / "ip_forward")
    files = {
        **BASE,
        "haresources": f"{BASE['haresources'].split()[0]} 192.168.100.100 ldirectord::ldirectord.cf\n",
        "ldirectord.cf": f"virtual=192.168.100.100:80\n    real=10.0.0.21:80 {method}\n",
    }
    problems = run_preflight(write_config(tmp_path / "config", files)).problems
    assert ("lvs-no-forwarding" in {problem.code for problem in problems}) is is_reported


def test_sync_daemon_swap_causes_no_permission_warning(tmp_path: Path) -> None:
    files = {**BASE, "haresources": f"{BASE['haresources'].split()[0]} 192.168.100.100 LVSSyncDaemonSwap::master\n"}
    codes = {problem.code for problem in run_preflight(write_config(tmp_path / "config", files)).problems}
    assert "script-world-writable" not in codes


@pytest.mark.parametrize(
    ("is_virtual", "settings", "is_refused"),
    [(True, "", True), (None, "", True), (False, "", False), (True, "vm_pauses: never\n", False)],
)
def test_majority_may_not_rely_on_the_watchdog_of_a_virtual_machine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_virtual: bool | None, settings: str, is_refused: bool
) -> None:
    monkeypatch.setattr("hbcore.host.watchdog_setup.is_virtual_machine", lambda: is_virtual)
    files = {
        "ha.cf": f"{BASE['ha.cf']}node node3\nwatchdog /dev/null\n",
        "haresources": "node1 192.0.2.10\n",
        "hbcore.yaml": f"schema: 1\n{settings}groups: {{192.0.2.10: {{exclusive: true}}}}\n",
    }
    problems = run_preflight(write_config(tmp_path / "config", BASE | files), "node1").problems
    assert ("watchdog-may-pause" in {one.code for one in problems if one.severity is Severity.ERROR}) is is_refused


def test_missing_tunnel_key_and_watchdog_are_reported_without_an_error(tmp_path: Path) -> None:
    codes = {"tunnel-credential-absent", "watchdog-missing"}
    node = BASE["haresources"].split()[0]
    directory = write_config(tmp_path / "config", {**BASE, "ha.cf": f"{BASE['ha.cf']}watchdog /dev/wathcdog\n"})
    problems = run_preflight(directory, node).problems
    assert codes <= {problem.code for problem in problems if problem.severity is not Severity.ERROR}
    (directory / "ha.cf").write_text(f"{BASE['ha.cf']}watchdog /dev/null\n")
    (directory / "tunnel.key").touch(0o600)
    (directory / "tunnel.key").write_text("5a" * 32)
    assert codes.isdisjoint(problem.code for problem in run_preflight(directory, node).problems)
