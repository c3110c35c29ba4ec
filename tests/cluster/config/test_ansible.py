"""The playbook in the guide deploys a change to a real cluster, through real Ansible and sshd."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from tests.support.api.sshd import SKIP_BASHRC
from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import AUTHKEYS, NODES, wait_members, write_config
from tests.support.cluster.queries import until, write_file
from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.needs("ansible-playbook", "sshd", "ssh", "ssh-keygen")]
ADDED = "192.168.100.101"
DIR = "/var/log/ansible"  # each node has its own /var/log
START_SSHD = f"""
mkdir -p /run/sshd {DIR}/bin
cd {DIR}
ssh-keygen -q -t ed25519 -N '' -f host
printf '#!/bin/sh\\nPYTHONPATH={ROOT} exec {sys.executable} -m hbcore.cli.hbctl "$@"\\n' >bin/hbctl
chmod +x bin/hbctl
cat >authorized_keys
/usr/sbin/sshd -f /dev/null -h {DIR}/host -o AuthorizedKeysFile={DIR}/authorized_keys -o StrictModes=no \\
    -o PidFile=none -o 'SetEnv PATH={DIR}/bin:/usr/sbin:/usr/bin {SKIP_BASHRC}' -o 'Subsystem sftp internal-sftp'
"""
INVENTORY = f"""
[cluster]
node1
node2
[cluster:vars]
ansible_user=root
ansible_python_interpreter=/usr/bin/python3
ansible_remote_tmp={DIR}/tmp
ansible_ssh_private_key_file={DIR}/id
ansible_ssh_args=-F /dev/null -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null
"""


def prepare_control_node(c: Cluster) -> Path:
    """Write the playbook, the inventory and the exported configuration on node2, and return their directory."""
    directory = c.directory("node2", "log") / "ansible"
    directory.mkdir()
    guide = (ROOT / "docs/guide/configuration.md").read_text()
    (playbook,) = re.findall(r"```yaml\n(# deploy\.yml\n.*?)```", guide, re.DOTALL)
    (directory / "deploy.yml").write_text(playbook)
    (directory / "inventory").write_text(INVENTORY)
    assert c.run("node2", "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{DIR}/id").code == 0
    result = c.run("node1", "sh", "-ec", START_SSHD, stdin=(directory / "id.pub").read_text())
    assert result.code == 0, result
    assert c.hbctl("node2", "config", "save", f"{DIR}/ha.d").code == 0
    return directory


def run_playbook(c: Cluster, *options: str) -> str:
    settings = ["LC_ALL=C.UTF-8", f"ANSIBLE_HOME={DIR}/home", "ANSIBLE_PIPELINING=1"]
    arguments = ["-i", f"{DIR}/inventory", "-e", f"staging_dir={DIR}/staging", *options, f"{DIR}/deploy.yml"]
    result = c.run("node2", "env", *settings, "ansible-playbook", *arguments, timeout=240)
    assert result.code == 0, result
    return result.out


def count_changes(output: str) -> int:
    (count,) = re.findall(r"changed=(\d+)", output)
    return int(count)


@pytest.mark.timeout(600)
def test_playbook_deploys_a_change_and_its_second_run_reports_none() -> None:
    nodes = NODES[:2]
    with Cluster(nodes=nodes) as c:
        write_config(c, nodes)
        for node in nodes:
            write_file(c.directory(node, "config") / "authkeys", AUTHKEYS)
            write_file(c.directory(node, "config") / "hbcore.yaml", "schema: 1\nprofile: vm\n")
        c.start()
        wait_members(c, *nodes)
        c.wait_served(by="node1", timeout=60)
        directory = prepare_control_node(c) / "ha.d"
        for name, line in (("haresources", f"node2 {ADDED}/24/eth0\n"), ("ha.cf", "auto_failback off\n")):
            (directory / name).write_text((directory / name).read_text() + line)
        (directory / "secrets").mkdir(exist_ok=True)
        (directory / "secrets/hook").write_text("http://127.0.0.1:9/hunter2\n")
        (directory / "hbcore.yaml").write_text("schema: 1\nprofile: vm\nalerts: {to: [secrets/hook]}\n")
        preview = run_playbook(c, "--check", "--diff")
        print(preview)
        assert count_changes(preview) == 1 and f"+node2 {ADDED}/24/eth0" in preview and "+auto_failback off" in preview
        assert "hunter2" not in preview and AUTHKEYS.split()[-1] not in preview
        assert ADDED not in (c.directory("node1", "config") / "haresources").read_text()
        assert count_changes(applied := run_playbook(c)) == 1 and "auto_failback" not in applied
        until(lambda: f" {ADDED}/" in c.run("node2", "ip", "-o", "addr").out)
        for node in nodes:
            assert (c.directory(node, "config") / "ha.cf").read_text() == (directory / "ha.cf").read_text()
        assert count_changes(run_playbook(c, "--diff")) == 0
