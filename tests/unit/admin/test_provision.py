"""The checks that keep `hbctl cluster setup` and `hbctl node add` from damaging a cluster."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.channel import LocalChannel
from hbcore.admin.cluster_nodes import require_identity
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.provision import copy
from hbcore.admin.provision.hosts import Host, adapt_files
from hbcore.admin.provision.new_node import (
    _detect_unicast_links,
    _require_groups_located,
    _warn_of_lost_homes,
)
from hbcore.admin.provision.preflight import check_unicast_targets
from hbcore.admin.provision.setup import (
    SetupOptions,
    _choose_configuration,
    _list_outcomes,
    _list_settings,
    _resolve_service,
    advise_on_profile,
)
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.config_files import HostFiles
from hbcore.api.requests.provision import HostSubnet, HostSurvey
from hbcore.api.schema.status import NodeStatus
from hbcore.cli.output import print_lines, print_notice
from hbcore.config.load import parse_draft
from tests.support.tui.memory_cluster import healthy_status


def make_files(nodes: str, links: str = "bcast eth0\n") -> dict[str, bytes]:
    return {"ha.cf": f"{links}node {nodes}\n".encode(), "authkeys": b"auth 1\n1 crc\n"}


def make_host(number: int, files: dict[str, bytes]) -> Host:
    survey = HostSurvey(
        node=f"node{number}",
        version="1",
        is_root=True,
        is_pacemaker=False,
        has_systemd=True,
        is_virtual_machine=number == 3,
        daemon_running=number == 1,
        gateway="",
        subnets=[HostSubnet(network="10.0.0.0/24", device="eth0", ip=f"10.0.0.{number}")],
        services=[],
    )
    return Host(LocalChannel(AdminContext(config_dir=Path("/nonexistent"))), survey, files)


@pytest.mark.parametrize(("nodes", "expected"), [("node1 node2 node3", True), ("node3 node4", False)])
def test_common_key_does_not_make_a_host_a_former_member(nodes: str, expected: bool) -> None:
    assert make_host(3, make_files(nodes)).was_member(make_files("node1 node2")) is expected


@pytest.mark.parametrize(
    ("targets", "refused"),
    [
        pytest.param(("10.0.0.1", "10.0.0.2"), [], id="both"),
        pytest.param(("10.0.0.1", "10.0.0.9"), ["node2"], id="new-address"),
        pytest.param(("10.0.0.2",), ["node2"], id="peer-only"),
        pytest.param(("198.51.100.1", "198.51.100.2"), [], id="nat"),
    ],
)
def test_each_host_needs_a_ucast_line(targets: tuple[str, ...], refused: list[str]) -> None:
    files = make_files("node1 node2", "".join(f"ucast eth0 {ip}\n" for ip in targets))
    hosts, drafts = [make_host(1, files), make_host(2, {})], {"node1": files, "node2": files}
    findings = check_unicast_targets(hosts, drafts, {"node1": ["10.0.0.1"], "node2": ["10.0.0.2"]})
    assert [finding.node for finding in findings] == refused


def test_address_of_a_new_node_is_detected_although_the_witness_is_behind_a_router() -> None:
    def detect(*targets: str) -> list[tuple[str, str]]:
        files = make_files("node1 node2 node3")
        files["ha.cf"] = ("node node1 node2 node3\n" + "".join(f"ucast eth0 {ip}\n" for ip in targets)).encode()
        return list(_detect_unicast_links(make_host(1, files), make_host(4, {})))

    assert detect("10.0.0.1", "10.0.0.2", "172.16.0.3") == [("eth0", "10.0.0.4")]
    with pytest.raises(ControlError):
        detect("172.16.0.2", "172.16.0.3")


def choose_files(*existing: dict[str, bytes]) -> dict[str, bytes]:
    """Return what setup installs, given the files of two servers and a witness."""
    hosts = [make_host(number, files) for number, files in enumerate(existing, 1)]
    _, files = _choose_configuration(SetupOptions(servers=("node1", "node2"), witnesses=("node3",)), hosts)
    return {name: data for name, data in files.items() if data is not None}


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ("nginx.service", "systemd:nginx"),
        ("wg-quick@wg0", "systemd:wg-quick@wg0"),
        ("systemd:wg-quick@wg0", "systemd:wg-quick@wg0"),
        ("MailTo::root@example.org", "MailTo::root@example.org"),
        ("app", "app"),
        ("unknown", "unknown"),
    ],
)
def test_setup_takes_a_bare_name_for_a_unit_unless_it_is_a_script(spec: str, expected: str) -> None:
    assert _resolve_service(spec, ["systemd:nginx", "app", "systemd:app"]) == expected


def test_setup_adopts_no_leftover_key() -> None:
    old = choose_files({}, {}, {})
    for leftover in ({"authkeys": old["authkeys"]}, {name: old[name] for name in old if name != "ha.cf"}):
        new = choose_files(leftover, leftover, leftover)
        assert new["authkeys"] != old["authkeys"] and new["tunnel.key"] != old["tunnel.key"]
        assert make_host(1, leftover).has_only(new)


def test_setup_resumes_only_from_a_server() -> None:
    old = choose_files({}, {}, {})
    old["ha.cf"] += b"respawn root /bin/true\n"
    assert choose_files({}, old, {}) == old
    new = choose_files({}, {}, old)
    assert all(new[name] != old[name] for name in ("ha.cf", "authkeys", "tunnel.key"))


@pytest.mark.parametrize(("number", "expected"), [(2, "tunnel.key"), (3, "tunnel.pem")])
def test_node_gets_only_the_credential_of_its_role(number: int, expected: str) -> None:
    files = choose_files({}, {}, {})
    copied = copy.build_request(HostFiles(node="node1", config_dir="", files=files), ["ha.cf"], f"node{number}").files
    for sent in (copied, adapt_files(files, make_host(1, files), make_host(number, {}))):
        assert [name for name, data in sent.items() if data and name.startswith("tunnel")] == [expected]


def test_configuration_is_not_copied_from_a_witness() -> None:
    files = choose_files({}, {}, {})
    copy.check_source(HostFiles(node="node2", config_dir="", files=files))
    with pytest.raises(ControlError) as refusal:
        copy.check_source(HostFiles(node="node3", config_dir="", files=files))
    assert refusal.value.code == "change-on-witness"


def test_new_witness_is_sent_no_secret() -> None:
    files = choose_files({}, {}, {}) | {"secrets/url": b"https://example.com/token"}
    files["hbcore.yaml"] += b"alerts: {to: [secrets/url]}\n"
    source = make_host(1, files)
    assert "secrets/url" in adapt_files(files, source, make_host(2, {}))
    assert "secrets/url" not in adapt_files(files, source, make_host(3, {}))
    with pytest.raises(ControlError) as refusal:
        adapt_files(files | {"haresources": b"node1 db::password=x\n"}, source, make_host(3, {}))
    assert refusal.value.code == "witness-sees-password"


def test_witness_cannot_pass_for_a_server_by_respelling_its_name() -> None:
    witness = make_host(3, {})
    with pytest.raises(ControlError) as refusal:
        Host(witness.channel, replace(witness.survey, node="NODE3"), {})
    assert refusal.value.code == "setup-bad-name"


@pytest.mark.parametrize("host", ["node3", "NODE3.example.com", "10.0.0.3", "alias"])
def test_witness_cannot_ask_for_the_copy_of_a_server(host: str) -> None:
    config = parse_draft(choose_files({}, {}, {}))
    require_identity(config, host, "node3")
    require_identity(config, "NODE2.example.com", "node2")
    for claimed_node in ("node2", "node3.example.com", "alias"):
        with pytest.raises(ControlError):
            require_identity(config, host, claimed_node)


def test_line_from_another_host_cannot_erase_itself(capsys: pytest.CaptureFixture[str]) -> None:
    line = "respawn root /bin/true # \x1b[2K\x1b[8m\x9b1A\r"
    print_lines([line])
    print_notice(line)
    for shown in (*capsys.readouterr(), *_list_settings(line.encode())):
        assert "respawn" in shown and shown.rstrip("\n").isprintable()


@pytest.mark.parametrize(
    ("options", "codes"),
    [
        (SetupOptions(servers=("node1", "node2", "node3")), ["setup-virtual-machines"]),
        (SetupOptions(servers=("node1", "node2", "node3"), profile="standard"), []),
        (SetupOptions(servers=("node1", "node2"), witnesses=("node3",)), []),
    ],
)
def test_vm_profile_is_explained_for_virtual_servers(options: SetupOptions, codes: list[str]) -> None:
    hosts = [make_host(number, {}) for number in (1, 2, 3)]
    assert [message.code for message in advise_on_profile(options, hosts)] == codes


def test_preview_of_a_rebuild_names_the_groups_that_lose_their_home() -> None:
    status = healthy_status()
    status = replace(status, groups=[replace(status.groups[0], home="a.example")])
    assert [message.code for message in _warn_of_lost_homes(status, "a")] == ["node-loses-home"]
    assert list(_warn_of_lost_homes(status, "b")) == []


def test_lost_server_is_rebuilt_only_if_no_exclusive_group_may_run_there() -> None:
    lost = NodeStatus(name="b", state="offline", contact="lost")

    def is_refused(old: NodeStatus = lost, **changes: object) -> bool:
        status = healthy_status()
        group = replace(replace(status.groups[0], prefer=["a", "b"], exclusive=True), **changes)
        try:
            _require_groups_located(
                replace(status, nodes=[NodeStatus(name="a", state="online"), old], groups=[group]), "b"
            )
        except ControlError as error:
            return error.code == "node-old-may-run"
        return False

    assert is_refused(node="b", state="unknown")
    assert is_refused(node="b", state="unknown", target_state="stopped")
    assert is_refused(node=None, state="stopped")
    assert not is_refused(node="a", state="started")
    assert not is_refused(node=None, state="stopped", target_state="stopped")
    assert not is_refused(node="b", state="unknown", exclusive=False)
    assert not is_refused(replace(lost, contact="left"), node=None, state="stopped")
    assert not is_refused(replace(lost, reasons=[make_message("declared-off", node="b")]), node=None, state="stopped")


@pytest.mark.parametrize(("agent", "code"), [("", "power-loss-confirm-pair"), ("fence_ipmilan", "power-loss-fenced")])
def test_forecast_of_a_setup_includes_the_fence_devices_that_follow_it(agent: str, code: str) -> None:
    files = {**make_files("node1 node2"), "haresources": b"node1 db\n", "hbcore.yaml": b"schema: 1\n"}
    assert [message.code for message in _list_outcomes(files, {}, agent)] == [code]
