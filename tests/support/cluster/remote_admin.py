"""Administer a lab cluster from the lab's client machine, and give its nodes simulated BMCs.

The administrator is unprivileged on the client, logs in to a real sshd on a node as the user "admin", and may run only
hbctl with sudo there. The lab must run as root, because it needs several user IDs.
"""

from __future__ import annotations

import json
import shlex
import sys
from typing import Any

from hbcore.lab.fence_agent import PDU_ADDRESS, PDU_PORT
from tests.support.cluster.harness import Cluster, RunResult
from tests.support.cluster.queries import until
from tests.support.paths import ROOT

CLIENT = "192.168.100.200"
HOME = "/run/laptop"  # on the client
UID = 4242  # of "admin" on the nodes
BMC_PASSWORD = "s3cretofbmc"

SET_UP_CLIENT = f"""
set -e
mkdir -p {HOME}/.ssh
cd {HOME}/.ssh
for key in host id; do ssh-keygen -q -t ed25519 -N '' -f $key; done
echo "192.168.100.1,192.168.100.2 $(cat host.pub)" > known_hosts
printf '%s\\n' 'IdentityFile {HOME}/.ssh/id' 'UserKnownHostsFile {HOME}/.ssh/known_hosts' > config
chown -R nobody {HOME}
cat host id.pub
"""
# A node's /etc consists of links to the host's files, which are replaced and not written to.
SET_UP_NODE = f"""
set -e
mkdir -p /run/sshd /srv/bin /srv/ssh
cd /srv/ssh
cat > keys
(umask 077; head -n -1 keys > host)
tail -n 1 keys > authorized_keys
rm keys
grep -E '^(root|sshd|nobody|www-data):' /etc/passwd > passwd
rm -f /etc/passwd /etc/shadow /etc/sudoers
{{ cat passwd; echo 'admin:x:{UID}:{UID}::/srv:/bin/sh'; }} > /etc/passwd
printf '%s\\n' 'root:*:19000::::::' 'admin:*:19000::::::' > /etc/shadow
printf '%s\\n' "Defaults secure_path=/srv/bin:$PATH" 'admin ALL=(root) NOPASSWD: /srv/bin/hbctl' > /etc/sudoers
chmod 440 /etc/sudoers
printf '%s\\n' '#!/bin/sh' 'PYTHONPATH={ROOT} exec {sys.executable} -m hbcore.cli.hbctl "$@"' > /srv/bin/hbctl
chmod 755 /srv/bin/hbctl
$(command -v sshd) -f /dev/null -h /srv/ssh/host -o AuthorizedKeysFile=/srv/ssh/authorized_keys -o StrictModes=no \\
    -o UsePAM=no -o PermitRootLogin=no
"""
# See ipmi_lan(5) and ipmi_sim_cmd(5). The chassis is the node's outlet on the lab's power switch, and every change of
# its power state is logged.
START_BMC = """
set -e
mkdir -p /run/bmc/{node}
cd /run/bmc/{node}
cat > chassis << 'END'
#!/bin/bash
exec 3<> /dev/tcp/{pdu}
case "$1 $2 $3" in
"get power ") echo status {node} >&3; read -r state <&3; [ "$state" = on ] && echo power:1 || echo power:0 ;;
"set power 0") echo off >> /run/bmc/{node}/log; echo off {node} >&3; read -r <&3 ;;
"set power 1") echo on >> /run/bmc/{node}/log; echo on {node} >&3; read -r <&3 ;;
*) echo "$*" >> /run/bmc/{node}/log; exit 1 ;;
esac
END
chmod 755 chassis
touch log
cat > lan.conf << END
name "{node}"
set_working_mc 0x20
startlan 1
  addr {address} {port}
  priv_limit admin
  allowed_auths_admin md5
  guid a123456789abcdefa123456789abcdef
endlan
chassis_control "$PWD/chassis"
user 2 true "admin" "{password}" admin 10 md5
END
printf '%s\\n' 'mc_setbmc 0x20' 'mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02' 'mc_enable 0x20' > bmc.emu
setsid ipmi_sim -n -c lan.conf -f bmc.emu -s . > output 2>&1 &
"""


class RemoteAdmin:
    """An administrator on the lab's client, who connects to node1 unless told otherwise."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._keys = self._run_script("client", SET_UP_CLIENT)
        for node in cluster.ready["nodes"]:
            self.start_sshd(node)

    def start_sshd(self, node: str) -> None:
        """Create the account and start sshd on a node. Neither survives a power-off."""
        self._run_script(node, SET_UP_NODE, self._keys)

    def start_bmc(self, node: str) -> str:
        """Start a BMC that controls the node's power, and return its parameters for fence_ipmilan, without password."""
        port = 6230 + int(node[-1])
        pdu = f"{PDU_ADDRESS}/{PDU_PORT}"
        script = START_BMC.format(node=node, address=CLIENT, port=port, pdu=pdu, password=BMC_PASSWORD)
        self._run_script("client", script)
        until(lambda: f":{port} " in self._run_script("client", "ss -lnu"), interval=0.2)
        return f"ip={CLIENT} ipport={port} lanplus=1 cipher=3 username=admin"

    def read_power_log(self, node: str) -> list[str]:
        """Return the power commands that the node's BMC has received."""
        return self._run_script("client", f"cat /run/bmc/{node}/log").splitlines()

    def run(self, line: str, stdin: str = "", node: str = "node1") -> RunResult:
        """Run an hbctl command line on the client, against a node."""
        # The capability lets the user read the interpreter and the source, which may be in root's home directory.
        user = "setpriv --reuid=nobody --regid=nogroup --clear-groups"
        user += " --inh-caps=+dac_read_search --ambient-caps=+dac_read_search"
        environment = (f"HOME={HOME}", f"HBCORE_SSH_CONFIG={HOME}/.ssh/config", f"PYTHONPATH={ROOT}", "LANG=C.UTF-8")
        hbctl = (sys.executable, "-m", "hbcore.cli.hbctl", "--host", f"admin@192.168.100.{node[-1]}", "--sudo")
        argv = (*user.split(), "env", "-i", "PATH=/usr/bin:/bin", *environment, *hbctl, *shlex.split(line))
        result = self.cluster.run("client", *argv, stdin=stdin, timeout=240)
        print(f"$ hbctl {line}\n{result.out}{result.err}[exit {result.code}]")
        return result

    def query(self, line: str, stdin: str = "", node: str = "node1", code: int = 0) -> Any:
        """Like `run`, with --json. Check the exit code, and return the result."""
        result = self.run(f"{line} --json", stdin, node)
        assert result.code == code, result
        return json.loads(result.out)

    def change(self, line: str, stdin: str = "", node: str = "node1") -> Any:
        """Like `query`, for a command that must change something."""
        result = self.query(f"{line} --yes", stdin, node)
        assert result["changed"], result
        return result

    def _run_script(self, machine: str, script: str, stdin: str = "") -> str:
        result = self.cluster.run(machine, "bash", "-c", script, stdin=stdin)
        assert result.code == 0, result
        return result.out
