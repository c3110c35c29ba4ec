"""Boot a lab node as a Pacemaker node: configure and start corosync, pacemakerd and `hbcore.pacemaker`.

Only the node's own directories are written. The CIB is kept in the state directory, so it survives a power-off. The
node list comes from /etc/hosts.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

from hbcore import python_argv
from hbcore.api.client.pacemaker_launcher import PACEMAKER_USER
from hbcore.api.server.auth import OPERATOR_GROUP
from hbcore.lab.machines import syscalls

FENCE_AGENT = "fence_lab"
SBIN_DIR = Path("/usr/sbin")  # where Pacemaker looks for agents
SERVICE_ADDRESS = "192.168.100.100"
COROSYNC_TIMEOUT_S = 20.0
STATE_DIR = Path("/var/lib/hbcore/pacemaker")
COROSYNC_TEMPLATE = """totem {{
    version: 2
    cluster_name: demo
    transport: knet
    crypto_cipher: none
    crypto_hash: none
}}
nodelist {{
{nodes}}}
quorum {{
    provider: corosync_votequorum
    two_node: {two}
}}
logging {{
    to_logfile: yes
    logfile: /var/log/corosync.log
    to_syslog: no
    to_stderr: no
}}
"""
NODE_TEMPLATE = "    node {{\n        ring0_addr: {address}\n        name: {name}\n        nodeid: {number}\n    }}\n"
CIB_TEMPLATE = """<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="1">
<configuration>
  <crm_config>
    <cluster_property_set id="cib-bootstrap-options">
      <nvpair id="option-fencing" name="stonith-enabled" value="{fencing}"/>
      <nvpair id="option-fencing-action" name="stonith-action" value="off"/>
      <nvpair id="option-dc-deadtime" name="dc-deadtime" value="2s"/>
    </cluster_property_set>
  </crm_config>
  <nodes>{nodes}</nodes>
  <resources>
    <group id="website">
      <primitive id="website-ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="website-ip-parameters">
          <nvpair id="website-ip-ip" name="ip" value="{address}"/>
          <nvpair id="website-ip-mask" name="cidr_netmask" value="24"/>
        </instance_attributes>
        <operations><op id="website-ip-monitor" name="monitor" interval="10s"/></operations>
      </primitive>
      <primitive id="website-httpd" class="lsb" type="httpd">
        <operations><op id="website-httpd-monitor" name="monitor" interval="10s"/></operations>
      </primitive>
    </group>
    <primitive id="power" class="stonith" type="{agent}">
      <operations><op id="power-monitor" name="monitor" interval="10s"/></operations>
    </primitive>
  </resources>
  <constraints/>
  <rsc_defaults>
    <meta_attributes id="resource-defaults">
      <nvpair id="resource-stickiness" name="resource-stickiness" value="100"/>
    </meta_attributes>
  </rsc_defaults>
</configuration>
<status/>
</cib>
"""


def main() -> int:
    prepare_directories()
    install_fence_agent()
    corosync = subprocess.Popen(["corosync", "-f"])
    deadline = time.monotonic() + COROSYNC_TIMEOUT_S
    while subprocess.run(["corosync-cfgtool", "-s"], capture_output=True, check=False).returncode:
        if corosync.poll() is not None or time.monotonic() > deadline:
            return 1
        time.sleep(0.1)
    subprocess.Popen(python_argv("hbcore.pacemaker", "--listen"))
    os.environ |= {"PCMK_logfile": "/var/log/pacemaker.log", "PCMK_logfacility": "none"}
    os.execvp("pacemakerd", ["pacemakerd"])


def prepare_directories() -> None:
    """Create the directories and configuration that a package installation would provide."""
    syscalls.mount("shm", "/dev/shm", "tmpfs", data="mode=1777")
    for path, mode in (
        ("/run/hbcore", 0o700),
        ("/run/crm", 0o750),
        ("/run/resource-agents", 0o1755),
        ("/var/lib/corosync", 0o755),
    ):
        Path(path).mkdir(parents=True, exist_ok=True)
        Path(path).chmod(mode)
    shutil.chown("/run/crm", PACEMAKER_USER, OPERATOR_GROUP)
    STATE_DIR.parent.chmod(0o711)
    first_boot = not STATE_DIR.exists()
    for name in ("", "blackbox", "cib", "cores", "pengine"):
        (STATE_DIR / name).mkdir(exist_ok=True)
        shutil.chown(STATE_DIR / name, PACEMAKER_USER, OPERATOR_GROUP)
        (STATE_DIR / name).chmod(0o755 if not name else 0o750)
    Path("/var/lib/pacemaker").symlink_to(STATE_DIR)
    addresses = read_node_addresses()
    if first_boot:
        (STATE_DIR / "cib/cib.xml").write_text(render_cib(addresses))
        shutil.chown(STATE_DIR / "cib/cib.xml", PACEMAKER_USER, OPERATOR_GROUP)
        (STATE_DIR / "cib/cib.xml").chmod(0o600)
    Path("/etc/ha.d/ha.cf").unlink(missing_ok=True)  # the lab's template is for hbcored
    corosync_dir = Path("/etc/corosync")
    corosync_dir.unlink()
    corosync_dir.mkdir()
    (corosync_dir / "corosync.conf").write_text(render_corosync_conf(addresses))
    script = Path("/etc/init.d/httpd")
    script.unlink(missing_ok=True)
    script.symlink_to("/etc/ha.d/resource.d/httpd")


def install_fence_agent() -> None:
    """Add the lab's fence agent to /usr/sbin with an overlay mount, leaving the host's files unchanged."""
    upper, work = Path("/run/sbin/upper"), Path("/run/sbin/work")
    for directory in (upper, work):
        directory.mkdir(parents=True)
    script = upper / FENCE_AGENT
    shutil.copy(Path(__file__).with_name("fence_agent.py"), script)
    script.chmod(0o755)
    data = f"lowerdir={SBIN_DIR},upperdir={upper},workdir={work}"
    syscalls.mount("overlay", str(SBIN_DIR), "overlay", data=data)


def read_node_addresses() -> dict[str, str]:
    """Return each node's address by its name, in the order of the node IDs."""
    lines = Path("/etc/hosts").read_text().splitlines()[1:]  # every line but the first is a node
    return {name: address for address, name, *_ in map(str.split, lines)}


def render_cib(addresses: dict[str, str]) -> str:
    # Pacemaker 3.0.0 registers no fence device on a node that the CIB does not list yet (ClusterLabs/pacemaker#3855).
    nodes = "".join(f'<node id="{node_id}" uname="{name}"/>' for node_id, name in enumerate(addresses, 1))
    return CIB_TEMPLATE.format(address=SERVICE_ADDRESS, fencing="true", agent=FENCE_AGENT, nodes=nodes)


def render_corosync_conf(addresses: dict[str, str]) -> str:
    nodes = [
        NODE_TEMPLATE.format(address=address, name=name, number=node_id)
        for node_id, (name, address) in enumerate(addresses.items(), 1)
    ]
    return COROSYNC_TEMPLATE.format(nodes="".join(nodes), two=int(len(nodes) == 2))


if __name__ == "__main__":
    sys.exit(main())
