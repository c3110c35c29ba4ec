"""The cluster managers that `make bench` compares, each with its default timing and tuned for speed.

Every setup has the same two nodes and a virtual IP that prefers node1. hbtui and Pacemaker also run the ledger's
database with an address of its own, and fence through the lab's power switch. hbtui's configuration is what the
README's setup command writes, with these two additions.
"""

from __future__ import annotations

import re
import shlex
import sys
from abc import ABC, abstractmethod
from dataclasses import dataclass
from typing import ClassVar

from tests.support.cluster import pacemaker, setup_command
from tests.support.cluster.database import INSTALL_AGENT
from tests.support.cluster.harness import VIP, Cluster, RunResult
from tests.support.cluster.queries import HBCORED, peer_contact
from tests.tools.bench.pair import KEEPALIVED

NODES = ("node1", "node2")
DATABASE_IP = "192.168.100.101"
MAX_FAILOVER_RATIO = 0.2  # the target for the virtual IP's failover time, relative to keepalived's, both at defaults


@dataclass(frozen=True)
class Setup(ABC):
    """A cluster manager with one choice of timers.

    Attributes:
        timers: The timers in Markdown, for the page.
        heartbeat_s: The interval over which faults are spread, because their effect depends on the last heartbeat.
        tuning: The configuration text that makes the setup faster; "" for the defaults.
        variant: What the name of a setup with `tuning` adds to the product.
    """

    product: ClassVar[str]
    boot_script: ClassVar[str]
    has_database: ClassVar[bool] = True

    timers: str
    heartbeat_s: float
    tuning: str = ""
    variant: str = "tuned"

    @property
    def name(self) -> str:
        return f"{self.product}, {self.variant}" if self.tuning else self.product

    @abstractmethod
    def render_files(self) -> dict[str, str]:
        """Return the files in each node's /etc/ha.d, by name."""

    @abstractmethod
    def is_ready(self, cluster: Cluster) -> bool:
        """True if both nodes are members of the cluster. May raise OSError while a node boots."""

    @abstractmethod
    def move_address(self, cluster: Cluster, node: str) -> RunResult:
        """Request a planned move of the virtual IP."""

    def request_failback(self, cluster: Cluster, address: str) -> None:  # noqa: B027  # most fail back unasked
        """Return the group with this address to node1 after a fault."""


class Hbtui(Setup):
    product = "hbtui"
    boot_script = f"{INSTALL_AGENT}; exec {shlex.join(HBCORED)}"

    def render_files(self) -> dict[str, str]:
        devices = "".join(f"  {node}: {{agent: fence_lab}}\n" for node in NODES)
        files = dict(setup_command.generate_files(NODES))
        files["haresources"] += f"node1 {DATABASE_IP}/24/eth0 db\n"
        files["hbcore.yaml"] += f"{self.tuning}\nfencing:\n{devices}"
        return files

    def is_ready(self, cluster: Cluster) -> bool:
        return all(peer_contact(cluster, node) == "two-way" for node in NODES)

    def move_address(self, cluster: Cluster, node: str) -> RunResult:
        return cluster.hbctl("node2", "group", "move", VIP, node)

    def request_failback(self, cluster: Cluster, address: str) -> None:
        """A failback is either manual, or would wait longer after each fault."""
        cluster.hbctl("node2", "group", "move", address, "node1", timeout=20)


class Keepalived(Setup):
    product = "keepalived"
    boot_script = f"exec {shlex.join(KEEPALIVED)}"
    has_database = False

    def render_files(self) -> dict[str, str]:
        return {"keepalived.conf": KEEPALIVED_CONF.format(address=VIP, tuning=self.tuning)}

    def is_ready(self, cluster: Cluster) -> bool:
        return all("Entering BACKUP STATE" in _read_output(cluster, node) for node in NODES)

    def move_address(self, cluster: Cluster, node: str) -> RunResult:
        """Change node1's priority. Stopping keepalived instead would interrupt the traffic for longer."""
        return cluster.run("node1", "sh", "-c", f"echo {int(node != 'node1')} >/run/demote")


class Pacemaker(Setup):
    product = "Pacemaker"
    # Unlike `python -m hbcore.lab.pacemaker`, this starts no hbtui service, which would add to the idle cost.
    boot_script = f"""
{shlex.quote(sys.executable)} -c 'from hbcore.lab.pacemaker import *; prepare_directories(); install_fence_agent()'
cd /etc/ha.d
cp corosync.conf /etc/corosync/
if [ -e cib.xml ]; then cat cib.xml >/var/lib/pacemaker/cib/cib.xml; rm cib.xml; fi
ln -s /etc/ha.d/resource.d/db /etc/init.d/db
corosync -f &
until corosync-cfgtool -s >/dev/null 2>&1; do sleep 0.1; done
PCMK_logfile=/var/log/pacemaker.log PCMK_logfacility=none exec pacemakerd
"""

    def render_files(self) -> dict[str, str]:
        addresses = {"address": VIP, "database_address": DATABASE_IP}
        primitives = {name: IPADDR2.format(name=name, address=address) for name, address in addresses.items()}
        return {"corosync.conf": COROSYNC_CONF.format(tuning=self.tuning), "cib.xml": CIB.format(**primitives)}

    def is_ready(self, cluster: Cluster) -> bool:
        if pacemaker.online_nodes(cluster) != set(NODES):
            return False
        dc = re.search(r'<current_dc [^>]*\bname="(\w+)"', pacemaker.crm_mon(cluster))
        return dc is not None and "S_IDLE" in cluster.run(dc[1], "crmadmin", "--status", dc[1], timeout=5).out

    def move_address(self, cluster: Cluster, node: str) -> RunResult:
        return cluster.run("node2", "crm_resource", "--move", "--resource", "address", "--node", node)


def _read_output(cluster: Cluster, node: str) -> str:
    return (cluster.directory(node, "log") / "hbcored.err").read_text(errors="replace")


# The standby has the default priority, which determines its timeout (RFC 5798, section 6.1).
KEEPALIVED_CONF = """track_file demote {{
  file /run/demote
  weight -100
  init_file 0
}}
vrrp_instance VIP {{
  interface eth0
  virtual_router_id 1
  @node1 priority 150
  {tuning}
  virtual_ipaddress {{
    {address}/24
  }}
  track_file {{
    demote
  }}
}}
"""
COROSYNC_CONF = """totem {{
  version: 2
  cluster_name: bench
  {tuning}
}}
nodelist {{
  node {{
    ring0_addr: 192.168.100.1
    name: node1
    nodeid: 1
  }}
  node {{
    ring0_addr: 192.168.100.2
    name: node2
    nodeid: 2
  }}
}}
quorum {{
  provider: corosync_votequorum
  two_node: 1
}}
logging {{
  to_logfile: yes
  logfile: /var/log/corosync.log
  to_syslog: no
  to_stderr: no
}}
"""
IPADDR2 = """<primitive id="{name}" class="ocf" provider="heartbeat" type="IPaddr2">
  <instance_attributes id="{name}-parameters">
    <nvpair id="{name}-ip" name="ip" value="{address}"/>
    <nvpair id="{name}-mask" name="cidr_netmask" value="24"/>
  </instance_attributes>
  <operations><op id="{name}-monitor" name="monitor" interval="10s"/></operations>
</primitive>"""
# dc-deadtime only shortens the first start. With the action "off", Pacemaker does not wait for the node to boot.
CIB = """<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="1">
<configuration>
  <crm_config>
    <cluster_property_set id="cib-bootstrap-options">
      <nvpair id="option-fencing-action" name="stonith-action" value="off"/>
      <nvpair id="option-dc-deadtime" name="dc-deadtime" value="2s"/>
    </cluster_property_set>
  </crm_config>
  <nodes/>
  <resources>
    {address}
    <group id="database">
      {database_address}
      <primitive id="db" class="lsb" type="db">
        <operations><op id="db-monitor" name="monitor" interval="10s"/></operations>
      </primitive>
    </group>
    <primitive id="power" class="stonith" type="fence_lab">
      <operations><op id="power-monitor" name="monitor" interval="60s"/></operations>
    </primitive>
  </resources>
  <constraints>
    <rsc_location id="address-prefers" rsc="address" node="node1" score="100"/>
    <rsc_location id="database-prefers" rsc="database" node="node1" score="100"/>
  </constraints>
</configuration>
<status/>
</cib>
"""

HBTUI = Hbtui("as installed by `hbctl cluster setup`; heartbeat 0.1 s, deadtime 0.5 s, grace period 5 s", 0.1)
DEFAULT_KEEPALIVED = Keepalived("`advert_int 1`", 1.0)
# Without the last option, clients may keep the standby's MAC address after both nodes were master (keepalived.conf(5)).
TUNED_KEEPALIVED = Keepalived(
    "`advert_int 0.1`, VRRP version 3, `higher_prio_send_advert`",
    0.1,
    "version 3\n  advert_int 0.1\n  higher_prio_send_advert",
)
FAST_KEEPALIVED = Keepalived(
    "The same with `advert_int 0.02`", 0.02, TUNED_KEEPALIVED.tuning.replace("0.1", "0.02"), "fast"
)
TUNED_HBTUI = Hbtui(
    "`profile: fast` (heartbeat 0.02 s, deadtime 0.1 s), `grace: 500ms`", 0.02, "profile: fast\ntiming: {grace: 500ms}"
)
# An idle Corosync holds the token for about a fifth of its timeout.
DEFAULT_PACEMAKER = Pacemaker("Corosync's token 3 s, over knet", 0.6)
EQUAL_RATES = (
    (HBTUI, TUNED_KEEPALIVED),
    (TUNED_HBTUI, FAST_KEEPALIVED),
)  # pairs with the same heartbeat rate
SETUPS: tuple[Setup, ...] = (
    HBTUI,
    TUNED_HBTUI,
    DEFAULT_KEEPALIVED,
    TUNED_KEEPALIVED,
    FAST_KEEPALIVED,
    DEFAULT_PACEMAKER,
    # Over knet, so short a token changes the membership without any fault.
    Pacemaker("`token: 300`, `transport: udpu`", 0.06, "token: 300\n  transport: udpu"),
)
