"""Manage fence devices and alert recipients with hbctl, judged by the files and by what the fence agent receives."""

from __future__ import annotations

import json
import shlex
from pathlib import Path
from typing import Any

import apprise
import pytest

from hbcore.admin import dispatch, fence_metadata
from hbcore.admin.change.file_change import plan_file_change
from hbcore.admin.dispatch import AdminContext
from hbcore.api.errors import ControlError
from hbcore.api.requests.alert import AddAlertRecipient, ListAlertRecipients, RemoveAlertRecipient, SendTestAlert
from hbcore.api.requests.fence import (
    AddFenceDevice,
    CheckFenceDevices,
    CheckNewFenceDevice,
    ListFenceDevices,
    RemoveFenceDevice,
)
from hbcore.config.load import load_config
from hbcore.daemon.drivers import fencing
from hbcore.redact import MASK
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.forking import run_module

SECRET = "pass::word=of secrecy"
YAML = "schema: 1\n# kept\ntiming: {grace: 5}\n"
AGENT = """#!/bin/sh
input=$(cat)
[ "$input" = action=metadata ] || echo "$input" >> "$0.log"
case $input in
action=metadata) echo '<resource-agent name="fence_wti"><parameters>
<parameter name="ip" required="1" obsoletes="ipaddr"/><parameter name="ipaddr" required="1" deprecated="1"/>
<parameter name="password"/><parameter name="help"/></parameters>
<actions><action name="validate-all"/></actions></resource-agent>' ;;
action=validate-all*ip=invalid*) exit 1 ;;
action=status*ip=unplugged*) exit 2 ;;
action=status*ip=broken*) echo "$input" >&2; exit 1 ;;
esac
"""


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "fence_wti").write_text(AGENT)
    (tmp_path / "fence_wti").chmod(0o755)
    for module in (fencing, fence_metadata):
        monkeypatch.setattr(module, "SEARCH_PATH", f"{tmp_path}:/usr/bin:/bin")
    return write_config(tmp_path / "ha.d", {**BASE, "hbcore.yaml": YAML})


def hbctl(place: Path, line: str, stdin: str = "") -> tuple[int, Any]:
    result = run_module("hbcore.cli.hbctl", [*shlex.split(line), "--config", str(place), "--json"], stdin=stdin)
    assert "secrecy" not in result.stdout + result.stderr
    return result.returncode, json.loads(result.stdout or "null")


def query_agents(line: str) -> Any:
    return json.loads(run_module("hbcore.cli.hbctl", ["agent", *line.split(), "--json"]).stdout)


def change(place: Path, line: str, stdin: str = "") -> set[str]:
    """Make a change, check that repeating it changes nothing, and return the codes of its findings."""
    code, first = hbctl(place, line, stdin)
    assert (code, first.get("changed")) == (0, True), str(first)
    code, second = hbctl(place, line, stdin)
    assert (code, second.get("changed")) == (0, False), second
    return {finding["code"] for finding in first["findings"][""]}


def list_levels(place: Path) -> list[tuple[int, str]]:
    devices = dispatch.run_query(ListFenceDevices(), AdminContext(config_dir=place)).devices
    return [(device.level, device.params["ip"]) for device in devices]


def list_files_with_secret(place: Path) -> list[tuple[str, int]]:
    files = [path for path in place.rglob("*") if path.is_file() and b"secrecy" in path.read_bytes()]
    return [(path.parent.name, path.stat().st_mode & 0o777) for path in files]


@pytest.mark.system
def test_devices_are_added_one_node_at_a_time(place: Path) -> None:
    assert "fence-method-manual" in change(place, "fence add node1 fence_wti ip=a password=-", f"{SECRET}\n")
    assert list_files_with_secret(place) == [("secrets", 0o600)]
    assert hbctl(place, "fence list")[1]["methods"] == {"node1": "device", "node2": "manual"}
    assert "fence-method-manual" not in change(place, "fence add node2 fence_wti ipaddr=b action=off")
    assert {"fence-protection-lost", "fence-method-manual"} <= change(place, "fence remove node1")
    change(place, "fence remove node2 fence_wti")
    assert (place / "hbcore.yaml").read_text() == YAML


def test_any_change_that_removes_fencing_warns_of_it(place: Path) -> None:
    change(place, "fence add node1 fence_wti ip=a")
    context = AdminContext(config_dir=place)
    before = context.read_files()
    findings = plan_file_change(context, before, {**before, "hbcore.yaml": None}).preview.findings[""]
    assert [finding.code for finding in findings].count("fence-protection-lost") == 1


def test_user_is_told_that_a_virtual_machine_stays_off(place: Path) -> None:
    (place.parent / "fence_wti").rename(place.parent / "fence_virsh")
    assert "fence-stays-off" in change(place, "fence add node1 fence_virsh ip=a")
    assert hbctl(place, "config set vm_pauses never")[0] == 0
    assert "fence-stays-off" not in change(place, "fence add node2 fence_virsh ip=b")


def test_pair_with_untrusted_arp_is_not_told_that_its_devices_are_unused(place: Path) -> None:
    change(place, "fence add node1 fence_wti ip=a")
    assert "fence-no-exclusive-group" in change(place, "fence add node2 fence_wti ip=b")
    assert hbctl(place, "config set arp_replies untrusted")[0] == 0
    assert "fence-no-exclusive-group" not in change(place, "fence add node2 fence_wti ip=c --replace")


@pytest.mark.system
def test_fallback_and_redundant_supplies_keep_their_order(place: Path) -> None:
    for words in ("ip=b", "ip=c --together", "ip=a --fallback"):
        change(place, f"fence add node2 fence_wti {words}")
    assert list_levels(place) == [(1, "b"), (1, "c"), (2, "a")]
    assert hbctl(place, "fence add node2 fence_wti ip=d")[1]["error"]["code"] == "fence-device-exists"
    change(place, "fence remove node2 ip=c")  # one power supply alone would not fence the node
    assert list_levels(place) == [(1, "a")]
    change(place, "fence add node2 fence_wti ip=b --fallback")
    assert hbctl(place, "fence add node2 fence_wti ip=c --together")[1]["error"]["code"] == "fence-together-ambiguous"


@pytest.mark.system
def test_redundant_supplies_are_neither_split_nor_merged(place: Path) -> None:
    add = "fence add node2 fence_wti"
    for words in ("ip=a", "ip=b --together", "ip=c --fallback"):
        change(place, f"{add} {words}")
    assert hbctl(place, f"{add} ip=a timeout=30 --replace")[1]["error"]["code"] == "fence-replace-together"
    assert hbctl(place, f"{add} ip=c --together")[1]["error"]["code"] == "fence-device-used-alone"
    change(place, f"{add} ip=d --together")
    assert list_levels(place) == [(1, "a"), (1, "b"), (2, "c"), (2, "d")]


def test_new_password_makes_the_daemons_reload(place: Path) -> None:
    digests = set()
    for password in ("old", "new"):
        (place.parent / "file").write_text(password)
        change(place, f"fence add node1 fence_wti ip=a --password-file {place.parent}/file --replace")
        config = load_config(place).config
        assert config is not None and (place / config.fencing[0].secrets[0][1]).read_text() == f"{password}\n"
        digests.add((config.digest(), config.local_digest()))
    assert len(digests) == 2


@pytest.mark.parametrize(
    ("words", "code"),
    [
        ("node1 fence_wti ip=a password=secrecy", "password-in-arguments"),
        ("node9 fence_wti ip=a", "unknown-node"),
        ("node1 fence_wti", "fence-param-missing"),
        ("node1 fence_wti ip=a help=1", "fence-param-unknown"),
        ("node1 fence_wti 'ip=a\naction=off'", "fence-param-unusable"),
        ("node1 fence_wti ip=a action=on", "yaml-choice"),
        ("node1 fence_wti ip=invalid", "fence-params-rejected"),
        ("node1 fence_wtj ip=a", "fence-agent-misspelled"),
        ("node1 ../fence_wti ip=a", "fence-agent-invalid"),
        ("node1 watchdog", "fence-agent-watchdog"),
        ("node1 meatware", "fence-agent-manual"),
    ],
)
def test_invalid_device_is_refused(place: Path, words: str, code: str) -> None:
    exit_code, result = hbctl(place, f"fence add {words}")
    assert exit_code and result["error"]["code"] == code
    assert (place / "hbcore.yaml").read_text() == YAML


def test_unknown_agent_is_usable_only_once_it_is_declared_to_cut_power(place: Path) -> None:
    (place.parent / "fence_wti").rename(place.parent / "fence_site")
    for line in ("add node2 fence_site ip=a", "test node2 fence_site ip=a", "add node2 fence_site ip=a cuts_power=no"):
        assert hbctl(place, f"fence {line}")[1]["error"]["code"] == "fencing-undeclared"
    assert (place / "hbcore.yaml").read_text() == YAML
    parameters = query_agents("show fence_site")["parameters"]
    assert [parameter["name"] for parameter in parameters if parameter.get("required")] == ["ip", "cuts_power"]
    change(place, "fence add node2 fence_site ip=a cuts_power=true")
    assert hbctl(place, "fence list")[1]["devices"][0]["params"] == {"ip": "a", "cuts_power": "true"}
    assert "cuts_power" not in (place.parent / "fence_site.log").read_text()


def test_agent_that_declares_fabric_fencing_is_refused(place: Path) -> None:
    (place.parent / "fence_wti").write_text(AGENT.replace("<actions>", '<actions><action name="on" automatic="1"/>'))
    (place.parent / "fence_wti").rename(place.parent / "fence_site")
    exit_code, result = hbctl(place, "fence add node1 fence_site ip=a cuts_power=true")
    assert exit_code and result["error"]["code"] == "fencing-fabric"


@pytest.mark.parametrize(("watchdog", "method"), [("", "manual"), ("watchdog /dev/watchdog\n", "watchdog")])
def test_list_shows_the_method_of_a_majority_and_stonith_lines(place: Path, watchdog: str, method: str) -> None:
    (place / "ha.cf").write_text(f"{BASE['ha.cf']}node node3\n{watchdog}stonith_host * ipmilan node1 a secrecy\n")
    _, result = hbctl(place, "fence list")
    assert set(result["methods"].values()) == {method}
    assert result["findings"][0]["code"] == "unsupported-stonith-agent"


def test_fence_test_only_asks_for_the_status_and_reports_unreachable_nodes(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_NODE", "node1")
    (place.parent / "pw").write_text(SECRET)
    (place.parent / "pw").chmod(0o600)
    node2 = ", ".join(f"{{agent: fence_wti, ip: {ip}, password_file: {place.parent}/pw}}" for ip in ("a", "broken"))
    (place / "hbcore.yaml").write_text(f"{YAML}fencing:\n  node1: {{agent: fence_wti, ip: a}}\n  node2: [{node2}]\n")
    code, checks = hbctl(place, "fence test")
    assert code == 1
    assert [(item["checked_from"], item["power"], item["error"] and item["error"]["code"]) for item in checks] == [
        ("node2", "unknown", "query-no-daemon"),
        ("node1", "on", None),
        ("node1", "unknown", "fence-agent-failed"),
    ]
    received = (place.parent / "fence_wti.log").read_text().splitlines()
    assert {line for line in received if line.startswith("action=")} == {"action=status"}
    assert f"password={SECRET}" in received


def test_new_device_is_tested_without_saving_it_or_its_password(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_NODE", "node1")
    log = place.parent / "fence_wti.log"
    code, (check,) = hbctl(place, "fence test node2 fence_wti ip=a password=-", f"{SECRET}\n")
    assert (code, check["checked_from"], check["power"]) == (0, "node1", "on")
    assert log.read_text().endswith(f"action=status\nnodename=node2\nip=a\npassword={SECRET}\n")
    code, (check,) = hbctl(place, "fence test node2 fence_wti ip=broken password=-", f"{SECRET}\n")
    assert (code, check["error"]["code"]) == (1, "fence-agent-failed")
    assert (
        hbctl(place, "fence test node2 fence_wti ip=a password=secrecy")[1]["error"]["code"] == "password-in-arguments"
    )
    assert hbctl(place, "fence test node2 fence_wti ip=a action=on")[1]["error"]["code"] == "yaml-choice"
    assert (place / "hbcore.yaml").read_text() == YAML and list_files_with_secret(place) == []

    change(place, "fence add node2 fence_wti ip=a password=-", f"{SECRET}\n")
    edited = CheckNewFenceDevice(node="node2", agent="fence_wti", params={"ip": b"b", "password": MASK.encode()})
    dispatch.run_query(edited, AdminContext(config_dir=place))
    assert log.read_text().endswith(f"ip=b\npassword={SECRET}\n"), "the mask stands for the stored password"
    (path,) = (place / "secrets").glob("fence-password*")
    assert hbctl(place, f"fence test node2 fence_wti ip=c password_file={path}")[0] == 0
    assert log.read_text().endswith(f"ip=c\npassword={SECRET}\n")


def test_agents_are_listed_and_described_without_deprecated_parameters(place: Path) -> None:
    assert "fence_wti" in query_agents("list --class stonith")
    parameters = query_agents("show fence_wti")["parameters"]
    assert [(item["name"], item["required"]) for item in parameters] == [("ip", True), ("password", False)]
    assert query_agents("show fence_/../fence_wti")["error"]["code"] == "fence-agent-invalid"


@pytest.mark.system
def test_alert_url_is_stored_only_in_a_private_file(place: Path) -> None:
    apprise.Apprise.instantiate("json://localhost")  # otherwise each forked hbctl loads all plugins again
    url = "http://127.0.0.1:9/secrecy"
    for line in (f"alert add {url}", f"alert add ops {url}", f"alert remove {url}"):
        assert hbctl(place, line)[0] == 2
    assert hbctl(place, "alert add ops", "nosuch://secrecy\n")[1]["error"]["code"] == "alert-url-invalid"
    change(place, "alert add ops", f"{url}\n")
    assert list_files_with_secret(place) == [("secrets", 0o600)]
    assert hbctl(place, "alert add ops", f"{url}2\n")[1]["error"]["code"] == "alert-exists"
    change(place, "alert add ops --replace", f"{url}2\n")
    code, (result,) = hbctl(place, "alert test ops")
    assert (code, result["name"]) == (1, "ops") and result["error"]
    assert "alert-last-removed" in change(place, "alert remove ops")
    assert (place / "hbcore.yaml").read_text() == YAML


def test_recipient_written_by_hand_can_be_removed(place: Path) -> None:
    (place / "hbcore.yaml").write_text(f"{YAML}alerts:\n  to:\n    - http://a/hook\n    - /no/such/file  # pager\n")
    _, (by_url, by_file) = hbctl(place, "alert list")
    assert not by_url["error"] and by_file["error"]
    change(place, f"alert remove {by_url['name']}")
    assert (place / "hbcore.yaml").read_text() == f"{YAML}alerts:\n  to:\n    - /no/such/file  # pager\n"


def test_pacemaker_refuses_fence_requests_and_names_the_missing_service(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_RUNTIME", str(place))
    context = AdminContext(config_dir=place, is_pacemaker=True)
    for request in (
        AddFenceDevice(node="node1", agent="fence_wti"),
        RemoveFenceDevice(node="node1"),
    ):
        refusal = dispatch.preview_change(request, context).refusal
        assert refusal is not None and refusal.code == "command-needs-hbcored"
    for change_request in (AddAlertRecipient(name="ops", url=b"http://a/"), RemoveAlertRecipient(name="ops")):
        (findings,) = dispatch.preview_change(change_request, context).findings.values()
        assert "pcmk-service-missing" in [finding.code for finding in findings]
    queries: list[Any] = [ListFenceDevices(), CheckFenceDevices(), ListAlertRecipients(), SendTestAlert()]
    for query in queries:
        with pytest.raises(ControlError, match="Pacemaker"):
            dispatch.run_query(query, context)
