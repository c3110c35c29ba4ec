#!/usr/bin/python3 -I
"""`fence_lab`, the fence agent for the lab's power switch (`hbcore.lab.machines.pdu`).

Options are read from standard input as NAME=VALUE lines (ClusterLabs, "Fence Agent API"). The exit code is 0 on
success, 1 on failure, and 2 if `status` finds the node off.

This file is copied into the nodes, where the system's Python runs it as any user, so it must not import `hbcore`.
"""

from __future__ import annotations

import socket
import sys

PDU_ADDRESS, PDU_PORT = "192.168.100.254", 6230
TIMEOUT_S = 10.0
METADATA = """<?xml version="1.0"?>
<resource-agent name="fence_lab" shortdesc="Fence agent for the hbtui lab">
<longdesc>Powers lab nodes off and on. It needs no address or password.</longdesc>
<parameters>
<parameter name="action" required="1">
<content type="string" default="reboot"/><shortdesc lang="en">Fencing action</shortdesc>
</parameter>
<parameter name="port" required="1">
<content type="string"/><shortdesc lang="en">Outlet, named after its node: node1, node2, ...</shortdesc>
</parameter>
</parameters>
<actions><action name="on"/><action name="off"/><action name="reboot"/><action name="status"/><action name="monitor"/>
<action name="list"/><action name="metadata"/></actions>
</resource-agent>
"""
ACTION_STEPS = {"reboot": ("off", "on"), "monitor": ("list",)}


def main() -> int:
    options = dict(line.strip().split("=", 1) for line in sys.stdin if "=" in line)
    action = options.get("action", "reboot")
    if action == "metadata":
        sys.stdout.write(METADATA)
        return 0
    reply = ""
    for step in ACTION_STEPS.get(action, (action,)):
        reply = call_pdu(step, options.get("port", options.get("nodename", "")))
        if reply.startswith("failed"):
            sys.stderr.write(f"fence_lab: {reply}\n")
            return 1
    if action == "list":
        sys.stdout.write("".join(f"{name},\n" for name in reply.split()))
    return 2 if action == "status" and reply == "off" else 0


def call_pdu(action: str, node: str) -> str:
    """Send one request to the power switch and return its reply, which starts with "failed" on an error."""
    try:
        with socket.create_connection((PDU_ADDRESS, PDU_PORT), TIMEOUT_S) as sock:
            sock.sendall(f"{action} {node}\n".encode())
            return sock.makefile().readline().strip() or "failed: no response"
    except OSError as error:
        return f"failed: the fence device at {PDU_ADDRESS} is unreachable: {error}"


if __name__ == "__main__":
    sys.exit(main())
