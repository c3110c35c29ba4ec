"""What other cluster software calls it, and what it is called here.

Owns the one table of old and new words. `hbctl WORD` answers from it, and docs/reference/hbctl.md shows it.
"""

from __future__ import annotations

from typing import NamedTuple


class Now(NamedTuple):
    """`of`: the software that has the word. `line`: what to type or write here. `remark`: what else differs, or ""."""

    of: str
    line: str
    remark: str = ""


HEARTBEAT, KEEPALIVED, PACEMAKER, SYSTEMD = "heartbeat", "keepalived", "Pacemaker", "systemd"

FORMERLY: dict[str, Now] = {
    "heartbeat": Now(HEARTBEAT, "systemctl start hbcored", "`hbctl install-service` installs the unit once"),
    "hb_standby": Now(HEARTBEAT, "hbctl standby"),
    "hb_takeover": Now(HEARTBEAT, "hbctl takeover"),
    "cl_status": Now(HEARTBEAT, "hbctl status", "`hbctl install-compat` installs cl_status for old scripts"),
    "ha_propagate": Now(HEARTBEAT, "hbctl config copy", "it copies the files to the other node, over SSH"),
    "send_arp": Now(HEARTBEAT, "hbctl install-compat", "only old scripts need it: hbcored announces its addresses"),
    "meatclient": Now(HEARTBEAT, "hbctl fence NODE --confirm-off"),
    "hb_gui": Now(HEARTBEAT, "hbtui", "it runs in the terminal; no password and no port 5560 are needed"),
    "ha_gui": Now(HEARTBEAT, "hbtui"),
    "haclient": Now(HEARTBEAT, "hbtui", "members of the group haclient may operate the cluster"),
    "hacluster": Now(HEARTBEAT, "usermod -aG haclient USER", "there is no account hacluster and no password to set"),
    "mgmtd": Now(HEARTBEAT, "hbtui root@NODE", "SSH is the way in, so no management daemon runs"),
    "vrrp_instance": Now(KEEPALIVED, "hbctl group add ADDRESS", "a group has the address and what belongs to it"),
    "virtual_ipaddress": Now(KEEPALIVED, "hbctl group edit GROUP --add ADDRESS", "one more address of a group"),
    "track_script": Now(
        KEEPALIVED, "hbctl group edit GROUP --add WRAPPER", "see the limits in docs/guide/keepalived.md"
    ),
    "interval": Now(KEEPALIVED, "hbctl group edit GROUP --care SERVICE:monitor=2", "every 10 s where nothing is said"),
    "fall": Now(
        KEEPALIVED,
        "hbctl group edit GROUP --care SERVICE:on_fail=move",
        "one failure moves the group; the node is retried later",
    ),
    "state": Now(KEEPALIVED, "hbctl group edit GROUP --home NODE", "there is no MASTER to write"),
    "router_id": Now(KEEPALIVED, "ha.cf: node NAME"),
    "auth_pass": Now(KEEPALIVED, "hbctl key renew", "the key is in authkeys"),
    "unicast_peer": Now(KEEPALIVED, "ha.cf: ucast DEVICE ADDRESS", "heartbeats go by multicast where nothing is said"),
    "notification_email": Now(KEEPALIVED, "hbctl alert test", "`alerts` in hbcore.yaml names who gets a message"),
    "virtual_router_id": Now(KEEPALIVED, "ha.cf: node NAME", "the names of the nodes tell one cluster from another"),
    "vrrp_script": Now(
        KEEPALIVED,
        "hbctl group edit GROUP --add WRAPPER",
        "never the check script itself: its exit code causes no failover. See docs/guide/keepalived.md",
    ),
    "notify_master": Now(
        KEEPALIVED,
        "hbctl group edit GROUP --add WRAPPER",
        "never the notify script itself: it would also run on the standby. See docs/guide/keepalived.md",
    ),
    "nopreempt": Now(KEEPALIVED, "ha.cf: auto_failback off"),
    "priority": Now(KEEPALIVED, "hbctl group edit GROUP --home NODE"),
    "advert_int": Now(KEEPALIVED, "ha.cf: keepalive 100ms"),
    "start": Now(SYSTEMD, "systemctl start hbcored", "`hbctl group start GROUP` starts a group"),
    "reload": Now(SYSTEMD, "hbctl restart", "it loads the files, and no service is stopped"),
    "move": Now(PACEMAKER, "hbctl group move GROUP NODE"),
    "crm_mon": Now(PACEMAKER, "hbctl status", "`hbtui` is the window, `hbctl watch` goes on"),
    "crm_standby": Now(PACEMAKER, "hbctl standby NODE"),
    "crm_resource": Now(PACEMAKER, "hbctl group move GROUP NODE"),
    "crm_verify": Now(PACEMAKER, "hbctl check"),
    "cibadmin": Now(PACEMAKER, "hbctl group edit GROUP", "the configuration is haresources and hbcore.yaml, no XML"),
    "crm": Now(PACEMAKER, "hbctl group add RESOURCE...", "`hbctl --help` lists the other commands"),
    "pcs": Now(PACEMAKER, "hbctl group add RESOURCE...", "`hbctl --help` lists the other commands"),
    "stonith": Now(PACEMAKER, "hbctl fence NODE", "`fencing` in hbcore.yaml names the device"),
    "stonith_admin": Now(PACEMAKER, "hbctl fence NODE", "`fencing` in hbcore.yaml names the device"),
}


def table() -> str:
    """The table as Markdown, for docs/reference/hbctl.md."""
    rows = [f"| `{word}` | {now.of} | `{now.line}` | {now.remark} |" for word, now in FORMERLY.items()]
    return "\n".join(("| there | of | here | |", "|---|---|---|---|", *rows)) + "\n"
