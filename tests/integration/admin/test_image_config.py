"""The container image turns variables into a configuration once, and never lets them undo an edit."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from hbcore.admin.image_config import prepare_config, render_keys, render_shared_files
from hbcore.api.errors import ControlError
from hbcore.config.load import load_config
from hbcore.model.config import CheckKind
from tests.support.net.netns import in_namespace

pytestmark = pytest.mark.needs("ip")

SECRET = "5f1d7c0e9a3b48d2a6e4f7091b8c3d5e7a2f4c6b8d0e1f3a5c7e9b1d3f5a7c90"
NODES = "node1=10.0.0.1,node2=10.0.0.2"
NETWORK = """
ip link add eth0 type veth peer name other
ip address add 10.0.0.2/24 dev eth0
ip link set eth0 up
ip link set other up
ip route add default via 10.0.0.254
"""
INVALID_VARIABLES = [
    ({"HB_NODES": ""}, "image-variable-missing"),
    ({"HB_ADDRESSES": " , "}, "image-variable-missing"),
    ({"HB_CHEK": "80"}, "image-variable-unknown"),
    ({"hb_check": "80"}, "image-variable-unknown"),
    ({"HB_CHECK": "http://127.0.0.1/caf\udce9"}, "image-variable-encoding"),
    ({"HB_SECRET": SECRET}, "image-variable-unknown"),
    ({"HB_NODES": "node1,node2"}, "image-nodes-syntax"),
    ({"HB_NODES": "node2=10.0.0.2"}, "image-nodes-syntax"),
    ({"HB_NODES": f"{NODES},NODE2=10.0.0.3"}, "image-nodes-repeated"),
    ({"HB_NODES": f"{NODES},node3=10.0.0.1"}, "image-nodes-repeated"),
    ({"HB_NODES": f"{NODES},node3=10.0.0.300"}, "init-option"),
    ({"HB_NODES": "node1=10.0.0.1,node3=10.0.0.2"}, "image-node-unlisted"),
    ({"HB_NODES": "node1=10.0.0.2,node2=10.0.0.1"}, "image-address-absent"),
    ({"HB_NODES": "node1=10.0.1.1,node2=10.0.0.2"}, "image-peer-no-subnet"),
    ({"HB_NODES": f"{NODES},node3=10.0.0.100"}, "image-peer-not-host"),
    ({"HB_NODES": f"{NODES},node3=10.0.0.255"}, "image-peer-not-host"),
    ({"HB_NODES": f"{NODES},node3=10.0.0.0"}, "image-peer-not-host"),
    ({"HB_ADDRESSES": "10.0.0.100,systemd:nginx"}, "init-option"),
    ({"HB_ADDRESSES": "10.9.9.9"}, "image-address-no-subnet"),
    ({"HB_ADDRESSES": "10.0.0.100/24/eht0"}, "image-address-no-device"),
    ({"HB_ADDRESSES": "10.0.0.255"}, "init-option"),
    ({"HB_ADDRESSES": "10.0.0.0"}, "init-option"),
    ({"HB_CHECK": "http://10.0.0.100/"}, "image-check-virtual-ip"),
    ({"HB_CHECK": "10.0.0.100:80"}, "image-check-virtual-ip"),
    ({"HB_CHECK": "http://[::1/"}, "image-variables-invalid"),
    ({"HB_ADDRESSES": "10.0.0.1"}, "image-peer-not-host"),
    ({"HB_ADDRESSES": "10.0.0.2"}, "image-variables-invalid"),
    ({"HB_CHECK": "80\nalerts: []"}, "image-variables-invalid"),
    ({"HB_CHECK": f"http://user:{SECRET}@127.0.0.1/"}, "image-check-secret"),
    ({"HB_PING": "the gateway"}, "init-option"),
    ({"HB_PROFILE": "slow"}, "image-profile"),
    ({"HB_SECRET_FILE": SECRET}, "image-secret-unreadable"),
    ({"HB_SECRET_FILE": os.devnull}, "image-secret-invalid"),
]


@contextmanager
def become_node2() -> Iterator[tuple[Path, dict[str, str]]]:
    """Yield an empty configuration directory and valid variables. Call this in a network namespace."""
    subprocess.run(["sh", "-ec", NETWORK], check=True)
    os.environ["HBCORE_NODE"] = "node2"
    with TemporaryDirectory() as temp_dir:
        secret, directory = Path(temp_dir, "secret"), Path(temp_dir, "ha.d")
        secret.write_text(f"{SECRET}\n")
        directory.mkdir()
        yield directory, {"HB_NODES": NODES, "HB_ADDRESSES": "10.0.0.100", "HB_SECRET_FILE": str(secret)}


def read_files(directory: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in directory.iterdir()}


def find_refusal(directory: Path, variables: Mapping[str, str]) -> str:
    """Return the code with which the variables are refused. That must neither change a file nor reveal the secret."""
    before = read_files(directory)
    with pytest.raises(ControlError) as refusal:
        prepare_config(directory, variables)
    assert read_files(directory) == before
    assert SECRET not in refusal.value.text
    return refusal.value.code


def test_shared_files_are_the_same_in_every_release() -> None:
    """If this fails, a host that is rebuilt with the new image can no longer join its cluster."""
    settings = {"HB_ADDRESSES": "10.0.0.100/24,fd00::64", "HB_CHECK": "http://127.0.0.1/", "HB_PROFILE": "vm"}
    assert render_shared_files("node1", settings) == {
        "haresources": "node1 10.0.0.100/24 fd00::64\n",
        "hbcore.yaml": 'schema: 1\nprofile: vm\nchecks:\n  service:\n    http: "http://127.0.0.1/"\n    interval: 1s\n'
        'groups:\n  "10.0.0.100":\n    name: vip\n    checks: [service]\n',
    }
    # From `printf 'hbtui heartbeats' | openssl mac -digest sha256 -macopt hexkey:SECRET hmac`, and likewise.
    assert render_keys(bytes.fromhex(SECRET)) == {
        "authkeys": "auth 1\n1 sha256 d6124cf4717991f828cab21cdbc40a9f98daef2416d71e5893850969bc385b29\n",
        "tunnel.key": "94c0c4a4c3e7c00753ae85d744198a30ea41029fa5f6f19972e34a167efcf247\n",
    }


@in_namespace
def test_variables_give_a_valid_private_configuration() -> None:
    with become_node2() as (directory, variables):
        assert prepare_config(directory, variables | {"HB_ADDRESSES": "10.0.0.100, 10.0.0.101", "HB_CHECK": "8080"})
        config = load_config(directory, "node2").config
        assert config is not None
        assert (config.nodes, config.pings, config.logfile) == (("node1", "node2"), ("10.0.0.254",), None)
        (group,) = config.groups
        assert [address.ip for address in group.addresses] == ["10.0.0.100", "10.0.0.101"]
        assert group.is_gated and group.prefer[0] == "node1"
        assert [(check.kind, check.target) for check in group.checks] == [(CheckKind.TCP, "127.0.0.1:8080")]
        assert {path.stat().st_mode & 0o777 for path in directory.iterdir()} == {0o600}
        assert not any(SECRET.encode() in data for data in read_files(directory).values())


@in_namespace
def test_files_saved_on_windows_give_the_same_configuration() -> None:
    with become_node2() as (directory, variables):
        prepare_config(directory, variables | {"HB_CHECK": "80"})
        Path(variables["HB_SECRET_FILE"]).write_bytes(f"{SECRET}\r\n".encode("utf-8-sig"))
        other = directory.with_name("other")
        other.mkdir()
        prepare_config(other, {"\ufeffHB_CHECK": "80\r"} | {name: f"{value}\r" for name, value in variables.items()})
        assert read_files(other) == read_files(directory)


@in_namespace
def test_invalid_variables_are_refused_and_leave_no_file() -> None:
    with become_node2() as (directory, variables):
        for change, code in INVALID_VARIABLES:
            assert find_refusal(directory, variables | change) == code, change


@in_namespace
def test_later_start_keeps_edits_and_refuses_changed_variables() -> None:
    with become_node2() as (directory, variables):
        prepare_config(directory, variables)
        (directory / "haresources").write_text("node2 10.0.0.100 10.0.0.102\n")
        (directory / "authkeys").write_text(f"auth 2\n2 sha256 {SECRET[::-1]}\n")
        edited = read_files(directory)
        for accepted in (variables, variables | {"HB_NODES": NODES.replace(",", " ")}, {}):
            assert not prepare_config(directory, accepted)
            assert read_files(directory) == edited
        for change in ({"HB_ADDRESSES": "10.0.0.101"}, {"HB_CHECK": "80"}, {"HB_NODES": ""}):
            assert find_refusal(directory, variables | change) == "image-variable-changed"


@in_namespace
def test_node_list_may_follow_an_added_node() -> None:
    with become_node2() as (directory, variables):
        prepare_config(directory, variables)
        longer = variables | {"HB_NODES": f"{NODES},node3=10.0.0.3"}
        assert find_refusal(directory, longer) == "image-variable-changed"
        with (directory / "ha.cf").open("a") as file:
            file.write("ucast eth0 10.0.0.3\nnode node3\n")
        assert not prepare_config(directory, longer)
        assert find_refusal(directory, longer | {"HB_NODES": f"{NODES},node3=10.0.0.4"}) == "image-variable-changed"


@in_namespace
def test_address_of_a_peer_can_be_corrected_until_ha_cf_is_edited() -> None:
    with become_node2() as (directory, variables):
        mistyped = variables | {"HB_NODES": "node1=10.0.0.11,node2=10.0.0.2"}
        expected = directory.with_name("expected")
        expected.mkdir()
        prepare_config(expected, variables)
        prepare_config(directory, mistyped)
        outside = variables | {"HB_NODES": "node1=10.0.1.1,node2=10.0.0.2"}
        assert find_refusal(directory, outside) == "image-peer-no-subnet"
        assert find_refusal(directory, variables | {"HB_CHECK": "80"}) == "image-variable-changed"
        assert not prepare_config(directory, variables)
        assert read_files(directory) == read_files(expected)
        with (directory / "ha.cf").open("a") as file:
            file.write("udpport 1694\n")
        assert find_refusal(directory, mistyped) == "image-variable-changed"


@in_namespace
def test_own_address_that_has_left_its_subnet_is_refused() -> None:
    with become_node2() as (directory, variables):
        empty = directory.with_name("empty")
        empty.mkdir()
        prepare_config(directory, variables)
        moved = variables | {"HB_NODES": "node1=10.0.0.11,node2=10.0.0.2"}
        for verb, mask, code in (("del", "24", "image-address-absent"), ("add", "32", "image-node-no-subnet")):
            subprocess.run(["ip", "address", verb, f"10.0.0.2/{mask}", "dev", "eth0"], check=True)
            assert find_refusal(directory, moved) == code
            assert find_refusal(empty, variables) == code


@in_namespace
def test_new_secret_replaces_only_the_keys() -> None:
    with become_node2() as (directory, variables):
        prepare_config(directory, variables)
        before = read_files(directory)
        Path(variables["HB_SECRET_FILE"]).write_text(SECRET[::-1])
        prepare_config(directory, variables)
        changed = {name for name, data in read_files(directory).items() if data != before[name]}
        assert changed == {"authkeys", "tunnel.key", ".variables"}


@in_namespace
def test_mounted_configuration_is_left_alone_and_accepts_no_variables() -> None:
    with become_node2() as (directory, variables):
        (directory / "ha.cf").write_text("node node1 node2\n")
        assert not prepare_config(directory, {})
        assert find_refusal(directory, variables) == "image-variables-unused"
        assert list(read_files(directory)) == ["ha.cf"]
