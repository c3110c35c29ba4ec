"""What an export translates, reports and refuses. test_scheduler.py passes the results to Pacemaker."""

from __future__ import annotations

import grp
import subprocess
from pathlib import Path
from unittest.mock import AsyncMock
from xml.etree.ElementTree import Element

import pytest

from hbcore.admin.export import operators
from hbcore.admin.export.conversion import Handover
from hbcore.admin.export.convert import PacemakerExport
from hbcore.admin.export.source import load_source
from hbcore.admin.migration import cib as migration
from hbcore.agents.exit_status import AgentClass, classify_status
from hbcore.agents.systemd import SystemdDriver
from hbcore.model.config import Severity
from hbcore.model.events import RUNNING_OUTCOMES, OperationOutcome
from hbcore.pacemaker.cib import policies, primitives
from hbcore.pacemaker.cib.attributes import RENAMED_PROPERTIES
from hbcore.pacemaker.tools import parse_xml
from tests.support.config.export import export, install_agent, render_fencing, write_cluster
from tests.support.paths import ROOT

VIP = "node1 10.0.0.100/24"
LOCKOUT = "fencing: {node1: {agent: fence_scsi, devices: /dev/sdb}, node2: {agent: fence_scsi, devices: /dev/sdb}}\n"
FENCING = render_fencing(["node1", "node2"])
CHECK = "checks: {web: {tcp: 'localhost:80'}}\n"
SCRIPT_AGENT = ROOT / "hbcore/admin/export/scripts/script-agent"


def options(*lines: str) -> str:
    """Return the options of the group `VIP`. The first is on the third line of the text."""
    return "groups:\n  10.0.0.100:\n" + "".join(f"    {line}\n" for line in lines)


def list_problems(result: PacemakerExport, severity: Severity) -> list[str]:
    return [f"{p.location.file}:{p.location.line} {p.code}" for p in result.problems if p.severity is severity]


def read_cib(result: PacemakerExport) -> Element:
    assert not result.is_refused, result.problems
    cib = parse_xml(result.files["cib.xml"].text)
    assert cib is not None
    return cib


def read_pairs(parent: Element, path: str) -> dict[str, str]:
    return {pair.get("name", ""): pair.get("value", "") for pair in parent.iterfind(f"{path}/nvpair")}


@pytest.mark.parametrize(
    ("groups", "yaml", "expected"),
    [
        (f"{VIP} mysql", "", "haresources:1 export-exclusive-unfenced"),
        (VIP, render_fencing(["node1"]), "hbcore.yaml:2 export-unfenced-nodes"),
        (f"{VIP} mysql", LOCKOUT + options("local_data: accept"), "haresources:1 export-lockout-uncovered"),
        (VIP, "guard: required", "hbcore.yaml:2 export-guard-required"),
        (VIP, options("name: web", "failover: manual"), "hbcore.yaml:5 export-takeover"),
        (VIP, options("failover: after 5m"), "hbcore.yaml:4 export-takeover"),
        (VIP, CHECK + options("checks: web", "all_fail: stop"), "hbcore.yaml:2 export-check-required"),
        (f"{VIP} ipvsadm::rules", FENCING, "haresources:1 export-no-agent"),
        (f"{VIP} systemd:app.target", FENCING, "haresources:1 export-no-agent"),
        (
            f"{VIP} ocf:heartbeat:named",
            options("resources: {named: {params: {password_file: secrets/none}}}"),
            "haresources:1 export-secret-unusable",
        ),
        (
            f"{VIP} ocf:heartbeat:named",
            options(f"resources: {{named: {{params: {{password: {'x' * 255}}}}}}}"),
            "haresources:1 export-secret-value",
        ),
        (f"{VIP} httpd", options(r'resources: {httpd: {params: {mode: "\a"}}}'), "haresources:1 export-value"),
    ],
    ids=lambda value: value.rpartition(" export-")[2] if " export-" in value else "",
)
def test_loss_of_protection_or_service_is_refused(groups: str, yaml: str, expected: str, tmp_path: Path) -> None:
    result = export(write_cluster(tmp_path, groups, yaml))
    assert list_problems(result, Severity.ERROR) == [expected]
    assert result.is_refused


def test_settings_without_equivalent_are_reported_at_their_lines(tmp_path: Path) -> None:
    group = options("checks: web", "failback: after 10s", "hooks: {active: /bin/true}", "resources:")
    yaml = f"{CHECK}{group}      httpd: {{check: {{run: /bin/true}}}}\nalerts: {{to: /etc/ha.d/alerts.secret}}"
    ha_cf = "watchdog /dev/watchdog\nrespawn root /bin/cat\nserial /dev/ttyS0"
    assert list_problems(export(write_cluster(tmp_path, f"{VIP} httpd", yaml, ha_cf=ha_cf)), Severity.WARNING) == [
        "ha.cf:4 export-watchdog",
        "ha.cf:5 export-respawn",
        "ha.cf:6 export-omitted",
        "haresources:1 export-unfenced",
        "hbcore.yaml:2 export-group-check",
        "hbcore.yaml:6 export-failback-delay",
        "hbcore.yaml:7 export-hooks",
        "hbcore.yaml:9 export-resource-check",
        "hbcore.yaml:10 export-alerts",
    ]


def test_resources_keep_their_agents_parameters_names_and_policies(tmp_path: Path) -> None:
    line = f"{VIP}/eth0:1/10.0.0.255 fd00::5/64 Filesystem::/dev/sdb::/srv httpd::a named2 systemd:db MailTo::root"
    yaml = FENCING + options(
        "resources: {db: {monitor_interval: 2.5, stop_timeout: 120, on_fail: move}, httpd: {restarts: 1}}"
    )
    members = {p.get("id"): p for p in read_cib(export(write_cluster(tmp_path, line, yaml))).iterfind(".//group/*")}
    assert {name: primitives.format_spec(primitives.from_element(p)) for name, p in members.items()} == {
        "ip-10.0.0.100": "ocf:heartbeat:IPaddr2::ip=10.0.0.100::cidr_netmask=24::nic=eth0::iflabel=1"
        "::broadcast=10.0.0.255",
        "ip-fd00-5": "ocf:heartbeat:IPaddr2::ip=fd00::5::cidr_netmask=64::nodad=true::preferred_lft=0",
        "Filesystem": "Filesystem::/dev/sdb::/srv",
        "httpd": "ocf:hbcore:script::path=/etc/ha.d/resource.d/httpd::style=heartbeat::arg1=a",
        "named2": "named2",
        "db": "systemd:db",
        "MailTo": "ocf:heartbeat:MailTo::email=root",
    }
    assert policies.read_policy(members["db"]) == {
        "monitor_interval": "2500ms",
        "start_timeout": "900s",
        "stop_timeout": "120s",
        "monitor_timeout": "20s",
        "on_fail": "move",
        "failure_timeout": "600s",
    }
    assert policies.read_policy(members["httpd"])["restarts"] == "1"
    assert [op.get("on-fail") for op in members["MailTo"].iter("op")] == ["ignore"] * 3


def test_unmonitored_resource_has_only_a_probe(tmp_path: Path) -> None:
    yaml = options("resources: {httpd: {monitor_interval: never, monitor_timeout: 7}}")
    operations = read_cib(export(write_cluster(tmp_path, f"{VIP} httpd", yaml))).iterfind(".//*[@id='httpd']//op")
    monitors = [op for op in operations if op.get("name") == "monitor"]
    assert [(op.get("interval"), op.get("timeout"), op.get("enabled")) for op in monitors] == [("0s", "7s", None)]


@pytest.mark.parametrize(
    ("policy", "severity", "code"),
    [
        ("has_status: false", Severity.ERROR, "export-no-status"),
        ("per_node: true", Severity.ERROR, "export-per-node"),
        ("settle: 30", Severity.WARNING, "export-settle"),
    ],
)
def test_policy_that_pacemaker_lacks_is_reported(policy: str, severity: Severity, code: str, tmp_path: Path) -> None:
    result = export(write_cluster(tmp_path, f"{VIP} httpd", options(f"resources: {{httpd: {{{policy}}}}}")))
    assert f"haresources:1 {code}" in list_problems(result, severity)


def test_fence_delay_is_rounded_up_and_untrusted_arp_needs_no_equivalent(tmp_path: Path) -> None:
    yaml = """arp_replies: untrusted
timing: {fence_delay: 2500ms}
fencing: {node1: {agent: fence_ipmilan, ip: 10.9.0.1}, node2: {agent: fence_ipmilan, ip: 10.9.0.2}}"""
    result = export(write_cluster(tmp_path, "node1 10.0.0.100/24 httpd", yaml))
    assert [pair.get("value") for pair in read_cib(result).iterfind(".//nvpair[@name='pcmk_delay_base']")] == ["3s"]
    assert "hbcore.yaml:2 export-omitted" in list_problems(result, Severity.NOTE)


def test_fence_devices_keep_their_order_and_the_busier_node_wins_a_race(tmp_path: Path) -> None:
    yaml = """fencing:
      node1: {agent: fence_scsi, devices: /dev/sdb, key: a1}
      node2:
        - {agent: fence_ipmilan, ip: 10.9.0.2, action: off, timeout: 30}
        - together: [{agent: fence_apc, ip: 10.9.0.8, plug: 2}, {agent: fence_apc, ip: 10.9.0.9, plug: 2}]"""
    config_dir = write_cluster(tmp_path, "node2 10.0.0.100/24 Filesystem::/dev/sdb::/srv::ext4", yaml)
    install_agent(config_dir, "Filesystem")
    assert list_problems(export(config_dir, Handover()), Severity.ERROR) == ["hbcore.yaml:3 export-unfencing"]
    cib = read_cib(export(config_dir))
    levels = [(level.get("target"), level.get("index"), level.get("devices")) for level in cib.iter("fencing-level")]
    assert levels == [("node2", "1", "fence-node2"), ("node2", "2", "fence-node2-2,fence-node2-3")]
    devices = {p.get("id"): read_pairs(p, "*") for p in cib.iterfind(".//primitive[@class='stonith']")}
    assert [name for name, values in devices.items() if "pcmk_delay_base" in values] == ["fence-node2"]
    assert [values.get("pcmk_reboot_action") for values in devices.values()] == ["off", "off", None, None]
    assert {"key": "a1", "pcmk_host_list": "node1", "provides": "unfencing"}.items() <= devices["fence-node1"].items()
    assert devices["fence-node2"]["pcmk_off_timeout"] == "30s"
    assert {"stonith-enabled": "true", "fence-reaction": "panic"}.items() <= read_pairs(cib, ".//crm_config/*").items()


@pytest.mark.parametrize(("yaml", "action"), [("", "off"), ("vm_pauses: never", None)])
def test_virtual_machine_that_may_be_suspended_stays_off(yaml: str, action: str | None, tmp_path: Path) -> None:
    cib = read_cib(export(write_cluster(tmp_path, VIP, FENCING.replace("fence_ipmilan", "fence_virsh") + yaml)))
    assert read_pairs(cib, ".//primitive[@id='fence-node1']/*").get("pcmk_reboot_action") == action


@pytest.mark.parametrize(("own", "unit_s", "expected"), [(60, 900, "910s"), (60, 5, "60s"), (2000, 900, "2000s")])
def test_stop_of_a_unit_may_take_as_long_as_with_hbcored(
    own: int, unit_s: int, expected: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(SystemdDriver, "_read_property", AsyncMock(return_value=unit_s * 10**6))
    yaml = FENCING + options(f"resources: {{queue: {{stop_timeout: {own}}}}}")
    cib = read_cib(export(write_cluster(tmp_path, f"{VIP} systemd:queue", yaml)))
    assert [op.get("timeout") for op in cib.iterfind(".//primitive[@id='queue']//op[@name='stop']")] == [expected]


@pytest.mark.parametrize(("members", "is_refused"), [(["hacluster"], False), (["hacluster", "alice"], True)])
def test_operator_who_would_become_an_admin_is_refused(
    members: list[str], is_refused: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(operators, "lookup_gid", lambda name: 54321)
    monkeypatch.setattr(grp, "getgrgid", lambda gid: grp.struct_group(("haclient", "x", gid, members)))
    assert export(write_cluster(tmp_path, VIP)).is_refused == is_refused


@pytest.mark.parametrize("is_committed", [False, True])
@pytest.mark.parametrize(
    ("resources", "code"),
    [
        ("Filesystem:://nas/share::/srv/data::cifs::ro,password=hunter22", "secret-in-mount-options"),
        ("Filesystem::/dev/drbd0::/srv/data::ext4", "drbd-not-promoted"),
        ("httpd Filesystem::/dev/sdb1::/srv/data::ext4", "mount-after-service"),
    ],
)
def test_setting_that_only_an_earlier_release_accepted_is_not_handed_to_pacemaker(
    resources: str, code: str, is_committed: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config_dir = write_cluster(tmp_path, f"{VIP} {resources}", FENCING)
    if is_committed:
        committed = {"haresources": (config_dir / "haresources").read_bytes()}
        (config_dir / "haresources").write_text(f"{VIP}\n")  # a correction counts only once it is applied
        for module in ("load_config", "export.source"):
            monkeypatch.setattr(f"hbcore.admin.{module}.read_committed_files", lambda directory: committed)
    result = export(config_dir)
    assert result.is_refused and list_problems(result, Severity.ERROR) == [f"haresources:1 {code}"]


def test_refused_key_of_hbcored_does_not_prevent_an_export(tmp_path: Path) -> None:
    config_dir = write_cluster(tmp_path, VIP)
    (config_dir / "authkeys").write_text("auth 1\n1 crc\n")
    assert [problem.code for problem in load_source(config_dir).refusals] == ["key-crc-network"]
    assert not export(config_dir).is_refused


def test_witness_without_fence_device_becomes_a_quorum_device(tmp_path: Path) -> None:
    result = export(write_cluster(tmp_path, VIP, FENCING + "witness: [node3]", nodes=3), trusts_witnesses=False)
    conf = result.files["corosync.conf"].text
    assert conf.count("nodeid") == 2
    assert result.arbiter == "node3" and "host: 10.8.0.3" in conf and "two_node" not in conf and "node3" not in conf


def test_witness_becomes_a_node_only_if_it_is_trusted(tmp_path: Path) -> None:
    config_dir = write_cluster(tmp_path, VIP, "witness: [node3]", nodes=3)
    refused = export(config_dir, trusts_witnesses=False)
    assert not refused.files and "export-witness-untrusted" in [problem.code for problem in refused.problems]
    assert "node3" in export(config_dir, trusts_witnesses=True).files["corosync.conf"].text


def test_handover_form_neither_manages_nor_fences(tmp_path: Path) -> None:
    result = export(write_cluster(tmp_path, f"{VIP} httpd", FENCING), Handover())
    properties = read_pairs(read_cib(result), ".//crm_config/*")
    assert (properties["maintenance-mode"], properties["stonith-enabled"]) == ("true", "false")
    assert result.uses_fencing and result.resource_ids["10.0.0.100", "httpd"] == "httpd"


def test_renamed_properties_have_the_names_that_the_installed_release_lists(tmp_path: Path) -> None:
    known = [*RENAMED_PROPERTIES, *RENAMED_PROPERTIES.values()]  # as by Pacemaker 3.0.2
    cib = read_cib(export(write_cluster(tmp_path, f"{VIP} httpd", FENCING), Handover(), known))
    assert read_pairs(cib, ".//crm_config/*").keys().isdisjoint(RENAMED_PROPERTIES)
    assert cib.get("crm_feature_set") == "3.20.5"  # which an earlier release refuses
    assert not migration.is_in_control(cib)
    committed = migration.parse(migration.render(cib, {"stonith-enabled": "true"}))
    assert read_pairs(committed, ".//crm_config/*")["fencing-enabled"] == "true"


def test_handover_is_refused_if_a_probe_could_miss_a_resource(tmp_path: Path) -> None:
    groups = (
        f"{VIP} Filesystem::/dev/sdb::/a Filesystem::/dev/sdc::/b ocf:heartbeat:anything::binfile=a",
        "node2 10.0.0.101/24 ocf:heartbeat:anything::binfile=b",  # its instance name is its ID
        "node2 10.0.0.104/24 ocf:heartbeat:3proxy",  # an ID cannot begin with a digit
        "node2 10.0.0.102/24 missing",
        "node2 10.0.0.103/24 ldirectord",
    )
    config_dir = write_cluster(tmp_path, "\n".join(groups), FENCING, ha_cf="bcast eth1")
    (config_dir / "ldirectord.cf").touch()
    for name in ("anything", "3proxy", "Filesystem"):
        install_agent(config_dir, name, "echo $OCF_RESOURCE_INSTANCE")
    expected = [
        "ha.cf:4 export-link-omitted",
        "haresources:3 export-instance-renamed",
        "haresources:4 export-agent-assumed",
        "haresources:5 export-ldirectord",
    ]
    assert list_problems(export(config_dir, Handover()), Severity.ERROR) == expected
    assert list_problems(export(config_dir), Severity.WARNING) == expected


@pytest.mark.parametrize("resource", ["IPsrcaddr::10.0.0.100", "ocf:heartbeat:IPsrcaddr::ipaddress=10.0.0.100"])
def test_source_address_becomes_the_stock_agent_but_is_not_handed_over(tmp_path: Path, resource: str) -> None:
    config_dir = write_cluster(tmp_path, f"{VIP} {resource}", FENCING)
    install_agent(config_dir, "IPsrcaddr", "")
    path = ".//primitive[@provider='heartbeat'][@type='IPsrcaddr']/instance_attributes"
    assert read_pairs(read_cib(export(config_dir)), path) == {"ipaddress": "10.0.0.100"}
    assert list_problems(export(config_dir, Handover()), Severity.ERROR) == ["haresources:1 export-source-address"]


def test_route_keeps_its_protocol(tmp_path: Path) -> None:
    config_dir = write_cluster(tmp_path, f"{VIP} ocf:heartbeat:Route::destination=0.0.0.0/0::device=eth0", FENCING)
    parameters = read_pairs(read_cib(export(config_dir)), ".//primitive[@type='Route']/instance_attributes")
    assert parameters["table"] == "main protocol 95"


# -- ocf:hbcore:script -------------------------------------------------------------------------------------------------


def run_agent(action: str, **parameters: str) -> subprocess.CompletedProcess[str]:
    env = {"PATH": "/usr/bin:/bin", **{f"OCF_RESKEY_{name}": value for name, value in parameters.items()}}
    return subprocess.run(["sh", SCRIPT_AGENT, action], env=env, capture_output=True, text=True, check=False)


def test_script_agent_passes_secrets_in_the_environment(tmp_path: Path) -> None:
    (script := tmp_path / "script").write_text('#!/bin/sh\nprintf "<%s>" "$@" "$password" "$OCF_RESKEY_env1"')
    script.chmod(0o755)
    assert run_agent("start", path=str(script), env1="password=a  $b=*").stdout == "<start><a  $b=*><>"


def test_script_agent_passes_arguments_and_failures(tmp_path: Path) -> None:
    (script := tmp_path / "script").write_text('#!/bin/sh\nprintf "<%s>" "$@" "$OCF_RESKEY_arg1"; [ "$3" = start ]')
    script.chmod(0o755)
    started, stopped = (run_agent(action, path=str(script), arg1="a  *", arg2="$b") for action in ("start", "stop"))
    assert (started.returncode, started.stdout, stopped.returncode) == (0, "<a  *><$b><start><>", 1)
    assert run_agent("monitor", path=str(tmp_path / "missing")).returncode == 5
    metadata = parse_xml(run_agent("meta-data").stdout)
    assert metadata is not None and metadata.find(".//parameter[@name='arg16']") is not None


@pytest.mark.parametrize("style", [AgentClass.HEARTBEAT, AgentClass.LSB])
def test_script_agent_interprets_a_status_as_hbcored_does(style: AgentClass, tmp_path: Path) -> None:
    (script := tmp_path / "script").write_text('#!/bin/sh\necho "$1"; exit "$2"')
    script.chmod(0o755)
    codes = {OperationOutcome.STOPPED: 7, OperationOutcome.STOPPED_UNVERIFIED: 7} | dict.fromkeys(RUNNING_OUTCOMES, 0)
    texts = ("running", "usage", "is Not running", "NOT OK", "isn't running", "running\nmountd stopped", "ok", "BROKEN")
    for text in texts if style is AgentClass.HEARTBEAT else texts[:3]:
        for code in (0, 1, 3, 4) if text != "running" else (0, 3, 127):
            result = run_agent("monitor", path=str(script), style=style, arg1=text, arg2=str(code))
            assert result.returncode == codes.get(classify_status(style, code, text), 1), (text, code)
