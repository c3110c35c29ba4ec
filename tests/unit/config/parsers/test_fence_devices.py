"""Test the `fencing` section of hbcore.yaml and the errors for heartbeat's `stonith` directives."""

from __future__ import annotations

import pytest

from hbcore.config.parsers import ha_cf, hbcore_yaml
from hbcore.daemon.drivers.fencing import batch_devices
from hbcore.messages import format_message
from hbcore.model.config import SECOND, FenceDevice

HEAD = "schema: 1\nfencing:\n"


def test_devices_are_parsed_with_options_secrets_and_timeouts() -> None:
    text = f"""{HEAD}  node1: {{agent: fence_ipmilan, ip: 10.0.0.11, lanplus: true, password_file: /etc/ha.d/ipmi}}
  node2:
    - {{agent: fence_apc, plug: 4, timeout: 20, action: off}}
    - {{agent: fence_virsh}}
"""
    parsed, problems = hbcore_yaml.parse(text)
    assert problems == ()
    ipmi, apc, virsh = parsed.fencing
    assert (ipmi.options, ipmi.secrets) == (
        (("ip", "10.0.0.11"), ("lanplus", "true")),
        (("password", "/etc/ha.d/ipmi"),),
    )
    assert (apc.node, apc.timeout_ns, apc.reboot, apc.location.line) == ("node2", 20 * SECOND, False, 5)
    assert virsh == FenceDevice("node2", "fence_virsh", location=virsh.location)


def test_devices_listed_together_form_one_batch() -> None:
    text = f"""{HEAD}  node1:
    - {{agent: fence_virsh}}
    - together:
      - {{agent: fence_apc, plug: 4}}
      - {{agent: fence_apc, plug: 5}}
  node2:
    together: [{{agent: fence_apc, plug: 6}}, {{agent: fence_apc, plug: 7}}]
"""
    parsed, problems = hbcore_yaml.parse(text)
    assert problems == ()
    assert [len(batch) for batch in batch_devices(list(parsed.fencing))] == [1, 2, 2]


def test_each_node_gets_a_distinct_scsi_reservation_key() -> None:
    disk = "{agent: fence_scsi, devices: /dev/sda}"
    parsed, problems = hbcore_yaml.parse(f"{HEAD}  node1: {disk}\n  node2: {disk}\n")
    assert problems == ()
    keys = {dict(device.options)["key"] for device in parsed.fencing if device.is_storage_fence}
    assert len(keys) == 2 and all(len(key) == 8 and key == f"{int(key, 16):x}" for key in keys)


def test_shared_key_and_second_storage_fence_device_are_rejected() -> None:
    disk = "{agent: fence_mpath, devices: /dev/dm-1, key: 1a}"
    problems = hbcore_yaml.parse(f"{HEAD}  node1: {disk}\n  node2: {disk}\n")[1]
    assert [(problem.code, problem.location.line) for problem in problems] == [("fencing-key-duplicate", 4)]
    problems = hbcore_yaml.parse(f"{HEAD}  node1: [{disk}, {disk.replace('1a', '1b')}]\n")[1]
    assert [problem.code for problem in problems] == ["fencing-storage-duplicate"]


@pytest.mark.parametrize("name", ["password_script", "passwd_script", "snmp_priv_passwd_script"])
def test_script_that_prints_a_password_is_an_ordinary_option(name: str) -> None:
    parsed, problems = hbcore_yaml.parse(f"{HEAD}  node1: {{agent: fence_apc_snmp, {name}: /root/print-password}}\n")
    assert problems == () and parsed.fencing[0].options == ((name, "/root/print-password"),)


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("node1: {ip: 10.0.0.11}", "fencing-agent"),
        ("node1: {action: off, together: [{agent: fence_apc}, {agent: fence_wti}]}", "fencing-together"),
        ("node1: [{agent: fence_apc}, {together: [{agent: fence_wti}]}]", "fencing-together"),
        ("node1: {agent: ipmi}", "fencing-agent"),
        ("node1: fence_ipmilan", "yaml-not-mapping"),
        ("node1: {agent: fence_apc, password: x}", "fencing-secret"),
        ("node1: {agent: fence_apc, password_file: ipmi}", "secret-path"),
        ("node1: {agent: fence_apc, ip: }", "fencing-value"),
        ("node1: {agent: fence_apc, action: reset}", "yaml-choice"),
        ("node1: {agent: fence_apc, timeout: soon}", "duration-bad"),
        ("node1: {agent: fence_ifmib, plug: 1}", "fencing-fabric"),
        ("node1: {agent: fence_azure_arm, network_fencing: 1}", "fencing-fabric"),
        ("node1: {agent: fence_ifmib, plug: 1, cuts_power: true}", "fencing-fabric"),
        ("node1: {agent: fence_site}", "fencing-undeclared"),
        ("node1: {agent: fence_dummy}", "fencing-passive"),
        ("node1: {agent: fence_kdump, cuts_power: true}", "fencing-passive"),
        ("node1: {agent: fence_site, cuts_power: false}", "fencing-undeclared"),
        ("node1: {agent: fence_apc, cuts_power: false}", "fencing-effect-known"),
        ("node1: {agent: fence_scsi, devices: /dev/sdb, cuts_power: true}", "fencing-effect-known"),
        ("node1: {agent: fence_sbd}", "fencing-disks"),
        ("node1: {agent: fence_sbd, port: node1}", "fencing-disks"),
        ("node1: {agent: fence_mpath, devices: /dev/dm-1}", "fencing-key"),
        ("node1: {agent: fence_mpath, devices: /dev/dm-1, key: 0x1A}", "fencing-key"),
    ],
)
def test_invalid_device_is_reported_with_its_line_number(line: str, code: str) -> None:
    problems = hbcore_yaml.parse(f"{HEAD}  {line}\n")[1]
    assert [(problem.code, problem.location.line) for problem in problems][:1] == [(code, 3)]


@pytest.mark.parametrize(
    ("line", "says"),
    [
        ("stonith_host * external/ipmi node1 10.0.0.11 admin x", "fence_ipmilan"),
        ("stonith apcmastersnmp /etc/ha.d/apc.conf", "fence_apc_snmp"),
        ("stonith_host * meatware node1", "hbctl fence confirm"),
        ("stonith_host * ssh node1 node2", "risks data loss"),
        ("stonith_host * rps10 /dev/ttyS0", "hbctl fence add"),
        ("stonith", "hbctl fence add"),
    ],
)
def test_stonith_directive_error_suggests_a_replacement(line: str, says: str) -> None:
    (problem,) = ha_cf.parse(f"{line}\n")[1]
    assert says in format_message(problem.code, **dict(problem.args))


def test_bmc_key_is_refused_in_clear_text_but_a_committed_one_still_works() -> None:
    parsed, problems = hbcore_yaml.parse(f"{HEAD}  node1: {{agent: fence_ipmilan, hexadecimal_kg: ab12}}\n")
    assert [(problem.code, problem.is_refusal) for problem in problems] == [("fencing-secret", True)]
    assert parsed.fencing[0].options == (("hexadecimal_kg", "ab12"),)
    parsed, problems = hbcore_yaml.parse(f"{HEAD}  node1: {{agent: fence_ipmilan, hexadecimal_kg_file: /etc/kg}}\n")
    assert problems == () and parsed.fencing[0].secrets == (("hexadecimal_kg", "/etc/kg"),)
