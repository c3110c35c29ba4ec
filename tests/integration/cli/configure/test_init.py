"""Test that `hbctl config init` turns its options and the host's network into files that pass `hbctl config check`.

Each command runs in its own namespaces, with interfaces, a route and a hostname.
"""

from __future__ import annotations

import json
import re
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.config.load import load_config
from hbcore.model.timing import PROFILES
from tests.support.config.invalid_configs import SCRIPT
from tests.support.paths import ROOT

pytestmark = pytest.mark.system

# The host Node1, with eth0, a second link on eth1 and a default gateway.
HOST_SETUP = """
export RES_OPTIONS=attempts:0 # no name server is reachable, and each query would wait for 3 s
hostname Node1
ip link set lo up
ip link add eth0 type veth peer name eth1
ip addr add 192.168.100.11/24 dev eth0 && ip link set eth0 up
ip addr add 10.0.0.1/30 dev eth1 && ip link set eth1 up
ip route add default via 192.168.100.254
"""
NO_ROUTE_SETUP = "hostname node1\nip link add eth0 type veth peer name eth1\n"
BASIC_ARGS = ("--peer", "node2", "--address", "192.168.100.100", "--service", "httpd")


def hbctl(*args: str, machine: str = HOST_SETUP) -> subprocess.CompletedProcess[str]:
    script = f'PATH="$PATH:/usr/sbin:/sbin"\n{machine}exec "$@"'
    argv = ["unshare", "-Urn", "--uts", "sh", "-ec", script, "sh", sys.executable, "-m", "hbcore.cli.hbctl", *args]
    return subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=30, check=False)


@pytest.fixture
def place(tmp_path: Path) -> Path:
    """A configuration directory that contains only the httpd script."""
    scripts = tmp_path / "ha.d" / "resource.d"
    scripts.mkdir(parents=True)
    (scripts / "httpd").write_text(SCRIPT)
    (scripts / "httpd").chmod(0o755)
    return tmp_path / "ha.d"


def read_directives(path: Path) -> list[str]:
    """Return the lines that are neither empty nor comments."""
    return [line for line in path.read_text().splitlines() if line and not line.startswith("#")]


def test_generated_files_are_commented_and_pass_check(place: Path) -> None:
    result = hbctl("config", "init", str(place), *BASIC_ARGS)
    assert (result.returncode, result.stderr) == (0, "")
    assert read_directives(place / "ha.cf") == [
        "logfile /var/log/ha-log",
        "mcast eth0 225.0.0.1 694 1 0",
        "ping 192.168.100.254",
        "auto_failback on",
        "node node1",
        "node node2",
    ]
    assert read_directives(place / "haresources") == ["node1 192.168.100.100/24/eth0 httpd"]
    auth, key = read_directives(place / "authkeys")
    assert auth == "auth 1" and re.fullmatch(r"1 sha256 [0-9a-f]{64}", key)
    modes = [stat.S_IMODE((place / name).stat().st_mode) for name in ("ha.cf", "authkeys", "haresources")]
    assert modes == [0o600, 0o600, 0o600]
    for name in ("ha.cf", "authkeys", "haresources"):
        text = (place / name).read_text()
        assert text.count("# ") >= 2 and "{" not in text and max(map(len, text.splitlines())) <= 100
    checked = hbctl("config", "check", str(place))
    assert checked.returncode == 0 and "warning" not in checked.stdout and checked.stderr == ""
    secret = key.split()[2]
    assert secret not in result.stdout + checked.stdout
    loaded = load_config(place, "node1")
    assert loaded.keys is not None and loaded.keys.weakest_bits == 256
    assert f"hbctl config copy root@node2 --config {place}\n" in result.stdout


def test_each_run_generates_a_new_key(tmp_path: Path) -> None:
    keys = set()
    for name in ("a", "b"):
        assert hbctl("config", "init", str(tmp_path / name), "--peer", "node2").returncode == 0
        keys.add(read_directives(tmp_path / name / "authkeys")[1])
    assert len(keys) == 2


def test_peer_addresses_generate_ucast_lines_for_both_nodes(place: Path) -> None:
    args = ("--peer", "node2", "--peer-address", "192.168.100.12", "--peer-address", "10.0.0.2")
    assert hbctl("config", "init", str(place), *args).returncode == 0
    assert [line for line in read_directives(place / "ha.cf") if line.startswith("ucast")] == [
        "ucast eth0 192.168.100.11",
        "ucast eth0 192.168.100.12",
        "ucast eth1 10.0.0.1",
        "ucast eth1 10.0.0.2",
    ]
    assert not any(line.startswith("mcast") for line in read_directives(place / "ha.cf"))


def test_three_nodes_and_a_witness_are_configured(place: Path) -> None:
    result = hbctl("config", "init", str(place), *BASIC_ARGS, "--peer", "node3", "--witness", "arbiter")
    assert result.returncode == 0 and "config copy root@node2 root@node3 root@arbiter" in result.stdout
    config = load_config(place).config
    assert config is not None
    assert (config.nodes, config.witnesses) == (("node1", "node2", "node3", "arbiter"), ("arbiter",))
    again = hbctl("config", "init", str(place), *BASIC_ARGS)
    assert again.returncode == 1 and "hbcore.yaml, which may be in use" in again.stderr


def test_profile_and_group_name_are_written_to_hbcore_yaml(place: Path) -> None:
    assert hbctl("config", "init", str(place), *BASIC_ARGS, "--profile", "vm", "--name", "web").returncode == 0
    config = load_config(place).config
    assert config is not None
    assert (config.timing.deadtime_ns, config.groups[0].title) == (PROFILES["vm"].deadtime_ns, "web")


def test_without_an_address_no_group_is_written(tmp_path: Path) -> None:
    result = hbctl(
        "config",
        "init",
        str(tmp_path / "new" / "ha.d"),
        "--peer",
        "node2",
        "--interface",
        "eth0",
        "--interface",
        "eth1",
    )
    assert result.returncode == 0 and "no groups are defined" in result.stdout
    assert read_directives(tmp_path / "new" / "ha.d" / "haresources") == []
    assert "node1 192.168.1.100/24/eth0 httpd" in (tmp_path / "new" / "ha.d" / "haresources").read_text()
    assert sum(line.startswith("mcast") for line in read_directives(tmp_path / "new" / "ha.d" / "ha.cf")) == 2


def test_json_reports_detected_settings_but_not_the_key(place: Path) -> None:
    result = hbctl("config", "init", str(place), *BASIC_ARGS, "--json")
    report = json.loads(result.stdout)
    names = ("ha.cf", "authkeys", "haresources", "hbcore.yaml", "tunnel.key")
    assert sorted(report["files"]) == sorted(str(place / name) for name in names)
    assert stat.S_IMODE((place / "tunnel.key").stat().st_mode) == 0o600
    assert (place / "tunnel.key").read_text().strip() not in result.stdout
    assert (report["node"], report["peers"], report["interfaces"]) == ("node1", ["node2"], ["eth0"])
    assert (report["ping"], report["address"], report["services"]) == (
        "192.168.100.254",
        "192.168.100.100/24/eth0",
        ["httpd"],
    )
    assert {p["severity"] for p in report["problems"]} == {"note"}
    assert read_directives(place / "authkeys")[1].split()[2] not in result.stdout


@pytest.mark.parametrize("name", ["ha.cf", "authkeys", "haresources"])
def test_existing_file_is_not_overwritten(place: Path, name: str) -> None:
    (place / name).symlink_to("nowhere")  # a dangling symlink also counts as an existing file
    result = hbctl("config", "init", str(place), *BASIC_ARGS)
    assert result.returncode == 1 and f"{place} already contains {name}" in result.stderr
    assert {p.name for p in place.iterdir()} == {"resource.d", name}


USAGE_ERRORS: dict[tuple[str, ...], str] = {
    (): "--peer NAME",
    ("--peer", "NODE1"): "node1 is this node",
    ("--peer", "192.168.100.12"): "--peer: 192.168.100.12 is an address",
    ("--peer", "node2", "--address", "192.168.100.300"): "--address: 192.168.100.300 is not a valid address",
    ("--peer", "node2", "--address", "172.16.0.1"): "ADDRESS/MASK/DEVICE",
    ("--peer", "node2", "--interface", "eth7"): "no interface eth7 (available: eth0, eth1)",
    ("--peer", "node2", "--peer-address", "172.16.0.1"): "is not in a local subnet",
    ("--peer", "node2", "--ping", "router"): "--ping: router is not a valid IPv4 address",
    ("--peer", "node2", "--service", "httpd # x"): "--service: httpd # x is not a valid script name",
    ("--peer", "node2", "--service", "ocf:heartbeat:mysql::password=x"): "stores it as a secret",
}
CHECK_ERRORS = {  # detected by checking the generated files
    ("--address", "192.168.100.100", "--service", "frobnicator"): "script frobnicator not found",
    ("--address", "192.168.100.254"): "is a ping node",
    ("--address", "192.168.100.255"): "broadcast",
    ("--ping", "192.168.100.11"): "is a local address",
}
RUN_EACH_INIT = """
import json, sys
from hbcore.cli.hbctl import main
for words in json.loads(sys.argv[1]):
    print(main(["config", "init", *words]), file=sys.stderr)
"""


def test_invalid_options_are_reported_and_leave_no_files(tmp_path: Path) -> None:
    """All cases run in sequence in one process."""
    config_dir = str(tmp_path / "etc" / "ha.d")
    cases = [(args, 2, expected) for args, expected in USAGE_ERRORS.items()]
    cases += [(("--peer", "node2", *args), 1, expected) for args, expected in CHECK_ERRORS.items()]
    lines = json.dumps([[config_dir, *args] for args, _, _ in cases])
    argv = ["unshare", "-Urn", "--uts", "sh", "-ec", f'PATH="$PATH:/usr/sbin:/sbin"\n{HOST_SETUP}exec "$@"', "sh"]
    result = subprocess.run(
        [*argv, sys.executable, "-c", RUN_EACH_INIT, lines],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )
    assert result.stdout == ""
    stderr_lines = result.stderr.splitlines()
    assert len(stderr_lines) == 2 * len(cases), stderr_lines  # one message and one exit code per case
    for (args, code, expected), message, exit_code in zip(cases, stderr_lines[::2], stderr_lines[1::2], strict=True):
        assert (expected in message, int(exit_code)) == (True, code), (args, message)
        assert message.startswith("hbctl: Nothing was written: ") is (code == 1)
    assert list(tmp_path.iterdir()) == []


def test_host_without_a_route_needs_device_option_and_gets_a_warning(tmp_path: Path) -> None:
    without_device = hbctl("config", "init", str(tmp_path / "ha.d"), "--peer", "node2", machine=NO_ROUTE_SETUP)
    assert without_device.returncode == 2 and "--interface (available: eth0, eth1)" in without_device.stderr
    result = hbctl(
        "config", "init", str(tmp_path / "ha.d"), "--peer", "node2", "--interface", "eth1", machine=NO_ROUTE_SETUP
    )
    assert result.returncode == 0 and "(protection gap H3)" in result.stdout
    assert "No gateway was found" in (tmp_path / "ha.d" / "ha.cf").read_text()


def test_unwritable_directory_is_reported(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    result = hbctl("config", "init", str(tmp_path / "file" / "ha.d"), "--peer", "node2")
    assert result.returncode == 1 and "Cannot write" in result.stderr and str(tmp_path / "file") in result.stderr


@pytest.mark.parametrize("witness", [(), ("--witness", "node3")])
def test_exclusive_group_gets_manual_failback(place: Path, witness: tuple[str, ...]) -> None:
    (place / "resource.d/httpd").rename(place / "resource.d/ledger")
    result = hbctl("config", "init", str(place), *BASIC_ARGS[:-1], "ledger", *witness)
    assert (result.returncode, result.stderr) == (0, "")
    config = load_config(place, None).config
    assert config is not None and config.auto_failback
    assert not config.has_auto_failback(config.groups[0])
    assert config.witnesses == witness[1:]


def test_shared_disk_of_a_new_pair_waits_for_proof(place: Path) -> None:
    result = hbctl("config", "init", str(place), "--service=Filesystem::/dev/sdb1::/srv::ext4", *BASIC_ARGS)
    assert result.returncode == 0, result
    config = load_config(place, None).config
    assert config is not None and config.fence_method("node1") == "manual"
