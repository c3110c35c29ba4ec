"""The hbctl equivalents of commands and settings from other cluster software.

hbctl suggests the equivalent when it is given one of these words, and docs/reference/hbctl.md lists the table.
"""

from __future__ import annotations

from typing import NamedTuple


class CommandEquivalent(NamedTuple):
    """The replacement for a command or setting of other software.

    Attributes:
        software: The software that it comes from.
        replacement: The command to run or the setting to write instead.
        remark: Further differences, or "".
    """

    software: str
    replacement: str
    remark: str = ""


HEARTBEAT, KEEPALIVED, PACEMAKER, SYSTEMD = "heartbeat", "keepalived", "Pacemaker", "systemd"

COMMAND_EQUIVALENTS: dict[str, CommandEquivalent] = {
    "heartbeat": CommandEquivalent(
        HEARTBEAT, "systemctl start hbcored", "`hbctl install-service` installs the unit once"
    ),
    "hb_standby": CommandEquivalent(HEARTBEAT, "hbctl standby"),
    "hb_takeover": CommandEquivalent(HEARTBEAT, "hbctl takeover"),
    "cl_status": CommandEquivalent(
        HEARTBEAT, "hbctl status", "`hbctl install-compat` installs cl_status for old scripts"
    ),
    "ha_propagate": CommandEquivalent(
        HEARTBEAT, "hbctl config copy", "it copies the files to the other node, over SSH"
    ),
    "send_arp": CommandEquivalent(
        HEARTBEAT, "hbctl install-compat", "only old scripts need it: hbcored announces its addresses"
    ),
    "meatclient": CommandEquivalent(HEARTBEAT, "hbctl fence NODE --confirm-off"),
    "hb_gui": CommandEquivalent(HEARTBEAT, "hbtui", "it runs in the terminal; no password and no port 5560 are needed"),
    "ha_gui": CommandEquivalent(HEARTBEAT, "hbtui"),
    "haclient": CommandEquivalent(HEARTBEAT, "hbtui", "members of the group haclient may operate the cluster"),
    "hacluster": CommandEquivalent(
        HEARTBEAT, "usermod -aG haclient USER", "there is no account hacluster and no password to set"
    ),
    "mgmtd": CommandEquivalent(HEARTBEAT, "hbtui root@NODE", "SSH is the way in, so no management daemon runs"),
    "vrrp_instance": CommandEquivalent(
        KEEPALIVED, "hbctl group add ADDRESS", "a group has the address and what belongs to it"
    ),
    "virtual_ipaddress": CommandEquivalent(
        KEEPALIVED, "hbctl group edit GROUP --add ADDRESS", "one more address of a group"
    ),
    "track_script": CommandEquivalent(
        KEEPALIVED, "hbctl group edit GROUP --add WRAPPER", "see the limits in docs/guide/keepalived.md"
    ),
    "interval": CommandEquivalent(
        KEEPALIVED, "hbctl group edit GROUP --care SERVICE:monitor=2", "every 10 s where nothing is said"
    ),
    "fall": CommandEquivalent(
        KEEPALIVED,
        "hbctl group edit GROUP --care SERVICE:on_fail=move",
        "one failure moves the group; the node is retried later",
    ),
    "state": CommandEquivalent(KEEPALIVED, "hbctl group edit GROUP --home NODE", "there is no MASTER to write"),
    "router_id": CommandEquivalent(KEEPALIVED, "ha.cf: node NAME"),
    "auth_pass": CommandEquivalent(KEEPALIVED, "hbctl key renew", "the key is in authkeys"),
    "unicast_peer": CommandEquivalent(
        KEEPALIVED, "ha.cf: ucast DEVICE ADDRESS", "heartbeats go by multicast where nothing is said"
    ),
    "notification_email": CommandEquivalent(
        KEEPALIVED, "hbctl alert test", "`alerts` in hbcore.yaml names who gets a message"
    ),
    "virtual_router_id": CommandEquivalent(
        KEEPALIVED, "ha.cf: node NAME", "the names of the nodes tell one cluster from another"
    ),
    "vrrp_script": CommandEquivalent(
        KEEPALIVED,
        "hbctl group edit GROUP --add WRAPPER",
        "never the check script itself: its exit code causes no failover. See docs/guide/keepalived.md",
    ),
    "notify_master": CommandEquivalent(
        KEEPALIVED,
        "hbctl group edit GROUP --add WRAPPER",
        "never the notify script itself: it would also run on the standby. See docs/guide/keepalived.md",
    ),
    "nopreempt": CommandEquivalent(KEEPALIVED, "ha.cf: auto_failback off"),
    "priority": CommandEquivalent(KEEPALIVED, "hbctl group edit GROUP --home NODE"),
    "advert_int": CommandEquivalent(KEEPALIVED, "ha.cf: keepalive 100ms"),
    "start": CommandEquivalent(SYSTEMD, "systemctl start hbcored", "`hbctl group start GROUP` starts a group"),
    "reload": CommandEquivalent(SYSTEMD, "hbctl restart", "it loads the files, and no service is stopped"),
    "move": CommandEquivalent(PACEMAKER, "hbctl group move GROUP NODE"),
    "crm_mon": CommandEquivalent(PACEMAKER, "hbctl status", "`hbtui` is the window, `hbctl watch` goes on"),
    "crm_standby": CommandEquivalent(PACEMAKER, "hbctl standby NODE"),
    "crm_resource": CommandEquivalent(PACEMAKER, "hbctl group move GROUP NODE"),
    "crm_verify": CommandEquivalent(PACEMAKER, "hbctl check"),
    "cibadmin": CommandEquivalent(
        PACEMAKER, "hbctl group edit GROUP", "the configuration is haresources and hbcore.yaml, no XML"
    ),
    "crm": CommandEquivalent(PACEMAKER, "hbctl group add RESOURCE...", "`hbctl --help` lists the other commands"),
    "pcs": CommandEquivalent(PACEMAKER, "hbctl group add RESOURCE...", "`hbctl --help` lists the other commands"),
    "stonith": CommandEquivalent(PACEMAKER, "hbctl fence NODE", "`fencing` in hbcore.yaml names the device"),
    "stonith_admin": CommandEquivalent(PACEMAKER, "hbctl fence NODE", "`fencing` in hbcore.yaml names the device"),
}


def render_markdown_table() -> str:
    """Return the table in Markdown, for docs/reference/hbctl.md."""
    rows = [
        f"| `{name}` | {equivalent.software} | `{equivalent.replacement}` | {equivalent.remark} |"
        for name, equivalent in COMMAND_EQUIVALENTS.items()
    ]
    return "\n".join(("| there | of | here | |", "|---|---|---|---|", *rows)) + "\n"
