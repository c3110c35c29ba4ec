"""What a node of the lab starts at boot, where the lab is to show Pacemaker: corosync, pacemakerd, and hbcore in front
of them.

Owns their configuration. Invariant: it writes to this node's own folders only; the cluster's configuration outlives a
power off. Must not know the lab: the nodes are those of /etc/hosts.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

from hbcore import python_argv
from hbcore.lab.machines import syscalls

AGENT = "fence_lab"
PROGRAMS = Path("/usr/sbin")  # where Pacemaker looks for agents
ADDRESS = "192.168.100.100"
CONNECTED_S = 20.0
KEPT = Path("/var/lib/hbcore/pacemaker")
COROSYNC = """totem {{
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
NODE = "    node {{\n        ring0_addr: {address}\n        name: {name}\n        nodeid: {number}\n    }}\n"
CIB = """<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.0" epoch="1" num_updates="0" admin_epoch="1">
<configuration>
  <crm_config>
    <cluster_property_set id="cib-bootstrap-options">
      <nvpair id="option-fencing" name="stonith-enabled" value="{fencing}"/>
      <nvpair id="option-fencing-action" name="stonith-action" value="off"/>
      <nvpair id="option-dc-deadtime" name="dc-deadtime" value="2s"/>
    </cluster_property_set>
  </crm_config>
  <nodes/>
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
    folders()
    agent()
    corosync = subprocess.Popen(["corosync", "-f"])
    until = time.monotonic() + CONNECTED_S
    while subprocess.run(["corosync-cfgtool", "-s"], capture_output=True, check=False).returncode:
        if corosync.poll() is not None or time.monotonic() > until:
            return 1
        time.sleep(0.1)
    subprocess.Popen(python_argv("hbcore.pacemaker", "--listen"))
    os.environ |= {"PCMK_logfile": "/var/log/pacemaker.log", "PCMK_logfacility": "none"}
    os.execvp("pacemakerd", ["pacemakerd"])


def folders() -> None:
    """As the packages make them on a machine, since a node begins without them."""
    syscalls.mount("shm", "/dev/shm", "tmpfs", data="mode=1777")
    for path, mode in (
        ("/run/hbcore", 0o700),
        ("/run/crm", 0o750),
        ("/run/resource-agents", 0o1755),
        ("/var/lib/corosync", 0o755),
    ):
        Path(path).mkdir(parents=True, exist_ok=True)
        Path(path).chmod(mode)
    shutil.chown("/run/crm", "hacluster", "haclient")
    KEPT.parent.chmod(0o711)
    first = not KEPT.exists()
    for name in ("", "blackbox", "cib", "cores", "pengine"):
        (KEPT / name).mkdir(exist_ok=True)
        shutil.chown(KEPT / name, "hacluster", "haclient")
        (KEPT / name).chmod(0o755 if not name else 0o750)
    Path("/var/lib/pacemaker").symlink_to(KEPT)
    if first:
        (KEPT / "cib/cib.xml").write_text(CIB.format(address=ADDRESS, fencing="true", agent=AGENT))
        shutil.chown(KEPT / "cib/cib.xml", "hacluster", "haclient")
        (KEPT / "cib/cib.xml").chmod(0o600)
    Path("/etc/ha.d/ha.cf").unlink(missing_ok=True)  # the lab's template is for hbcored
    own = Path("/etc/corosync")
    own.unlink()
    own.mkdir()
    (own / "corosync.conf").write_text(corosync_conf(Path("/etc/hosts").read_text()))
    script = Path("/etc/init.d/httpd")
    script.unlink(missing_ok=True)
    script.symlink_to("/etc/ha.d/resource.d/httpd")


def agent() -> None:
    """The lab's fence agent beside those of this machine, which stay as they are."""
    upper, work = Path("/run/sbin/upper"), Path("/run/sbin/work")
    for folder in (upper, work):
        folder.mkdir(parents=True)
    script = upper / AGENT
    shutil.copy(Path(__file__).with_name("fence_agent.py"), script)
    script.chmod(0o755)
    data = f"lowerdir={PROGRAMS},upperdir={upper},workdir={work}"
    syscalls.mount("overlay", str(PROGRAMS), "overlay", data=data)


def corosync_conf(hosts: str) -> str:
    """`hosts`: /etc/hosts, of which all but the first line names nodes."""
    found = [line.split()[:2] for line in hosts.splitlines()[1:]]
    nodes = [NODE.format(address=address, name=name, number=number) for number, (address, name) in enumerate(found, 1)]
    return COROSYNC.format(nodes="".join(nodes), two=int(len(found) == 2))


if __name__ == "__main__":
    sys.exit(main())
