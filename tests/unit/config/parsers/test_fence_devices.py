"""`fencing` in hbcore.yaml, and heartbeat's lines that it replaces."""

from __future__ import annotations

import pytest

from hbcore.config.parsers import ha_cf, hbcore_yaml
from hbcore.daemon.drivers.fencing import batch_devices
from hbcore.messages import format_message
from hbcore.model.config import SECOND, FenceDevice

HEAD = "schema: 1\nfencing:\n"


def test_devices_of_two_nodes() -> None:
    text = f"""{HEAD}  node1: {{agent: fence_ipmilan, ip: 10.0.0.11, lanplus: true, password_file: /etc/ha.d/ipmi}}
  node2:
    - {{agent: fence_apc, plug: 4, timeout: 20, action: off}}
    - {{agent: fence_virsh}}
"""
    said, problems = hbcore_yaml.parse(text)
    assert problems == ()
    one, two, three = said.fencing
    assert (one.options, one.secrets) == ((("ip", "10.0.0.11"), ("lanplus", "true")), (("password", "/etc/ha.d/ipmi"),))
    assert (two.node, two.timeout_ns, two.reboot, two.location.line) == ("node2", 20 * SECOND, False, 5)
    assert three == FenceDevice("node2", "fence_virsh", location=three.location)


def test_two_power_supplies_belong_together() -> None:
    text = f"""{HEAD}  node1:
    - {{agent: fence_virsh}}
    - together:
      - {{agent: fence_apc, plug: 4}}
      - {{agent: fence_apc, plug: 5}}
  node2:
    together: [{{agent: fence_apc, plug: 6}}, {{agent: fence_apc, plug: 7}}]
"""
    said, problems = hbcore_yaml.parse(text)
    assert problems == ()
    assert [len(one) for one in batch_devices(list(said.fencing))] == [1, 2, 2]


def test_each_node_has_a_key_of_its_own_on_a_shared_disk() -> None:
    disk = "{agent: fence_scsi, devices: /dev/sda}"
    said, problems = hbcore_yaml.parse(f"{HEAD}  node1: {disk}\n  node2: {disk}\n")
    assert problems == ()
    keys = {dict(device.options)["key"] for device in said.fencing if device.is_storage_fence}
    assert len(keys) == 2 and all(len(key) == 8 and key == f"{int(key, 16):x}" for key in keys)


def test_two_nodes_with_one_key_are_refused() -> None:
    disk = "{agent: fence_mpath, devices: /dev/dm-1, key: 1a}"
    problems = hbcore_yaml.parse(f"{HEAD}  node1: {disk}\n  node2: {disk}\n")[1]
    assert [(one.code, one.location.line) for one in problems] == [("fencing-key-twice", 4)]
    problems = hbcore_yaml.parse(f"{HEAD}  node1: [{disk}, {disk.replace('1a', '1b')}]\n")[1]
    assert [one.code for one in problems] == ["fencing-locks-twice"]


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("node1: {ip: 10.0.0.11}", "fencing-agent"),
        ("node1: {agent: ipmi}", "fencing-agent"),
        ("node1: fence_ipmilan", "yaml-not-mapping"),
        ("node1: {agent: fence_a, password: x}", "fencing-secret"),
        ("node1: {agent: fence_a, password_file: ipmi}", "fencing-path"),
        ("node1: {agent: fence_a, ip: }", "fencing-value"),
        ("node1: {agent: fence_a, action: reset}", "yaml-choice"),
        ("node1: {agent: fence_a, timeout: soon}", "time-bad"),
        ("node1: {agent: fence_scsi}", "fencing-disks"),
        ("node1: {agent: fence_sbd, port: node1}", "fencing-disks"),
        ("node1: {agent: fence_mpath, devices: /dev/dm-1}", "fencing-key"),
        ("node1: {agent: fence_mpath, devices: /dev/dm-1, key: 0x1A}", "fencing-key"),
    ],
)
def test_what_is_wrong_is_told_with_its_line(line: str, code: str) -> None:
    problems = hbcore_yaml.parse(f"{HEAD}  {line}\n")[1]
    assert [(one.code, one.location.line) for one in problems][:1] == [(code, 3)]


@pytest.mark.parametrize(
    ("line", "says"),
    [
        ("stonith_host * external/ipmi node1 10.0.0.11 admin x", "fence_ipmilan"),
        ("stonith apcmastersnmp /etc/ha.d/apc.conf", "fence_apc_snmp"),
        ("stonith_host * meatware node1", "--confirm-off"),
        ("stonith_host * ssh node1 node2", "data would be lost"),
        ("stonith_host * rps10 /dev/ttyS0", "which fence agent"),
        ("stonith", "which fence agent"),
    ],
)
def test_heartbeats_lines_are_answered_with_what_replaces_them(line: str, says: str) -> None:
    (problem,) = ha_cf.parse(f"{line}\n")[1]
    assert says in format_message(problem.code, **dict(problem.args))
