"""The configuration that `hbctl cluster setup` writes for an address and a web server on the lab's network."""

from __future__ import annotations

from pathlib import Path

from hbcore.admin.channel import LocalChannel
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.first_config import render_files
from hbcore.admin.provision.hosts import Host
from hbcore.admin.provision.setup import SetupOptions, _resolve_options
from hbcore.api.requests.provision import HostSubnet, HostSurvey
from tests.support.cluster.database import Topology
from tests.support.cluster.harness import VIP

NET = VIP.rpartition(".")[0]


def render_setup_files(topology: Topology, *, has_gateway: bool = True) -> dict[str, str]:
    """Return the text of each file by name. The gateway becomes the ping node."""
    hosts = []
    for number, node in enumerate((*topology.servers, *topology.witnesses), 1):
        survey = HostSurvey(
            node=node,
            version="1",
            is_root=True,
            is_pacemaker=False,
            has_systemd=False,
            is_virtual_machine=True,
            daemon_running=False,
            gateway=f"{NET}.254" if has_gateway else "",
            subnets=[HostSubnet(network=f"{NET}.0/24", device="eth0", ip=f"{NET}.{number}")],
            services=["httpd"],
        )
        hosts.append(Host(LocalChannel(AdminContext(config_dir=Path("/nonexistent"))), survey, {}))
    options = SetupOptions(servers=topology.servers, witnesses=topology.witnesses, address=VIP, services=("httpd",))
    return render_files(_resolve_options(options, hosts))
