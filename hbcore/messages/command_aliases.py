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


HEARTBEAT, KEEPALIVED, PACEMAKER = "heartbeat", "keepalived", "Pacemaker"

COMMAND_EQUIVALENTS: dict[str, CommandEquivalent] = {
    "heartbeat": CommandEquivalent(
        HEARTBEAT, "systemctl start hbcored", "install the unit first with `hbctl system install service`"
    ),
    "hb_standby": CommandEquivalent(HEARTBEAT, "hbctl standby"),
    "hb_takeover": CommandEquivalent(HEARTBEAT, "hbctl takeover"),
    "cl_status": CommandEquivalent(
        HEARTBEAT, "hbctl status", "`hbctl system install compat` installs cl_status for old scripts"
    ),
    "ha_propagate": CommandEquivalent(
        HEARTBEAT, "hbctl config copy", "copies the configuration to the other nodes over SSH"
    ),
    "send_arp": CommandEquivalent(
        HEARTBEAT, "hbctl system install compat", "only old scripts need it: hbcored announces its virtual IPs"
    ),
    "meatclient": CommandEquivalent(HEARTBEAT, "hbctl fence confirm NODE"),
    "hb_gui": CommandEquivalent(HEARTBEAT, "hbtui", "a TUI that needs neither a password nor port 5560"),
    "ha_gui": CommandEquivalent(HEARTBEAT, "hbtui"),
    "haclient": CommandEquivalent(HEARTBEAT, "hbtui", "members of the group haclient may operate the cluster"),
    "hacluster": CommandEquivalent(HEARTBEAT, "usermod -aG haclient USER", "there is no hacluster account or password"),
    "mgmtd": CommandEquivalent(HEARTBEAT, "hbtui root@NODE", "remote access uses SSH instead of a management daemon"),
    "vrrp_instance": CommandEquivalent(
        KEEPALIVED, "hbctl group add ADDRESS", "a group contains a virtual IP and its services"
    ),
    "virtual_ipaddress": CommandEquivalent(
        KEEPALIVED, "hbctl group edit GROUP --add ADDRESS", "adds a virtual IP to a group"
    ),
    "track_script": CommandEquivalent(
        KEEPALIVED, "hbcore.yaml: checks: [NAME]", "a group's health checks run on every node. See docs/guide/checks.md"
    ),
    "interval": CommandEquivalent(KEEPALIVED, "hbcore.yaml: interval: 2", "set it in the definition of a health check"),
    "fall": CommandEquivalent(KEEPALIVED, "hbcore.yaml: fall: 2", "set it in the definition of a health check"),
    "state": CommandEquivalent(
        KEEPALIVED, "hbctl group edit GROUP --prefer NODE", "the preferred node replaces MASTER"
    ),
    "router_id": CommandEquivalent(KEEPALIVED, "ha.cf: node NAME"),
    "auth_pass": CommandEquivalent(KEEPALIVED, "hbctl cluster rotate-key", "the key is in authkeys"),
    "unicast_peer": CommandEquivalent(
        KEEPALIVED, "ha.cf: ucast DEVICE ADDRESS", "`hbctl config init` uses multicast by default"
    ),
    "notification_email": CommandEquivalent(KEEPALIVED, "hbctl alert add NAME"),
    "virtual_router_id": CommandEquivalent(
        KEEPALIVED, "ha.cf: node NAME", "clusters are distinguished by their node names"
    ),
    "vrrp_script": CommandEquivalent(
        KEEPALIVED,
        "hbcore.yaml: checks: {NAME: {run: COMMAND}}",
        "a health check, not a resource. See docs/guide/checks.md",
    ),
    "notify_master": CommandEquivalent(
        KEEPALIVED,
        "hbcore.yaml: hooks: {active: COMMAND}",
        "a hook; as a resource, the script would also run on the standby",
    ),
    "nopreempt": CommandEquivalent(KEEPALIVED, "ha.cf: auto_failback off"),
    "priority": CommandEquivalent(KEEPALIVED, "hbctl group edit GROUP --prefer NODE"),
    "advert_int": CommandEquivalent(KEEPALIVED, "ha.cf: keepalive 100ms"),
    "crm_mon": CommandEquivalent(PACEMAKER, "hbctl status", "for live updates, use `hbtui` or `hbctl events --follow`"),
    "crm_standby": CommandEquivalent(PACEMAKER, "hbctl standby NODE"),
    "crm_resource": CommandEquivalent(PACEMAKER, "hbctl group move GROUP NODE"),
    "crm_verify": CommandEquivalent(PACEMAKER, "hbctl config check"),
    "cibadmin": CommandEquivalent(
        PACEMAKER, "hbctl group edit GROUP", "the configuration is in haresources and hbcore.yaml, not XML"
    ),
    "crm": CommandEquivalent(PACEMAKER, "hbctl group add RESOURCE...", "`hbctl --help` lists the other commands"),
    "pcs": CommandEquivalent(PACEMAKER, "hbctl group add RESOURCE...", "`hbctl --help` lists the other commands"),
    "stonith": CommandEquivalent(PACEMAKER, "hbctl node fence NODE", "add the device with `hbctl fence add`"),
    "stonith_admin": CommandEquivalent(PACEMAKER, "hbctl node fence NODE", "add the device with `hbctl fence add`"),
}
