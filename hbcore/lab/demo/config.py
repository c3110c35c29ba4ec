"""Write the demo cluster's configuration for any number of nodes."""

from __future__ import annotations

import os
import secrets
from collections.abc import Sequence
from pathlib import Path

WEBHOOK_HOST = "alerts.example.com"
HA_CF = """\
cluster shop
node {nodes}
mcast eth0 225.100.0.1 694 1 0
ping 192.168.100.254
logfile /var/log/ha-log
"""
# The addresses leave 192.168.100.101 and its neighbors free, which the group wizard suggests.
HARESOURCES = """\
{0} 192.168.100.100/24/eth0 apache2
{1} 192.168.100.110/24/eth0 Filesystem::/dev/sda1::/srv/db::ext4 ocf:heartbeat:pgsql::pgdata=/srv/db/main
{2} 192.168.100.120/24/eth0
{3} 192.168.100.130/24/eth0 redis-server
"""
HBCORE_YAML = """\
schema: 1
profile: {profile}
fencing:
{devices}
alerts:
  to: [http://{webhook}/ops]
checks:
  haproxy: {{http: "http://127.0.0.1:8404/health"}}
groups:
  192.168.100.100:
    name: web
    resources:
      apache2:
        check: {{http: "http://127.0.0.1:8080/", interval: 1, fall: 3}}
  192.168.100.110:
    name: db
    failback: manual
    resources:
      pgsql:
        check: {{tcp: "127.0.0.1:5432", interval: 5}}
  192.168.100.120:
    name: proxy
    checks: [haproxy]
  192.168.100.130:
    name: cache
    exclusive: false
accepted_risks:
{risks}
"""
ACCEPTED_RISK = """\
  {name}:
    reason: {reason}
    nodes: [{nodes}]
    groups: [{groups}]"""
STATELESS_GROUPS, DATABASE_GROUP = "192.168.100.100, 192.168.100.120, 192.168.100.130", "192.168.100.110"
GROUP_COUNT = len(HARESOURCES.splitlines())


def select_profile() -> str:
    """Return the timing profile. Only root gets real-time scheduling, which a busy machine needs for "standard"."""
    is_root = Path("/proc/self/uid_map").read_text().split()[2] != "1"  # any other user's sandbox maps a single ID
    return "standard" if is_root or os.getloadavg()[0] <= (os.cpu_count() or 1) else "vm"


def write_config(directory: Path, nodes: Sequence[str]) -> None:
    """Create `directory` with the contents of /etc/ha.d. The groups prefer the nodes in turn, and web the first."""
    devices = "\n".join(f"  {node}: {{agent: fence_lab, port: {node}}}" for node in nodes)
    reasons = {"paused-vm": ("the nodes are not virtual machines", STATELESS_GROUPS)}
    if len(nodes) == 2:
        reasons["partition"] = "only stateless services are affected", STATELESS_GROUPS
        reasons["no-watchdog"] = "the nodes are containers", DATABASE_GROUP
    risks = "\n".join(
        ACCEPTED_RISK.format(name=name, reason=reason, nodes=", ".join(nodes), groups=groups)
        for name, (reason, groups) in reasons.items()
    )
    files = {
        "authkeys": f"auth 1\n1 sha256 {secrets.token_hex(32)}\n",
        "ha.cf": HA_CF.format(nodes=" ".join(nodes)),
        "haresources": HARESOURCES.format(*(nodes[index % len(nodes)] for index in range(GROUP_COUNT))),
        "hbcore.yaml": HBCORE_YAML.format(devices=devices, webhook=WEBHOOK_HOST, risks=risks, profile=select_profile()),
    }
    (directory / "resource.d").mkdir(parents=True)
    for name, text in files.items():
        (directory / name).write_text(text)
