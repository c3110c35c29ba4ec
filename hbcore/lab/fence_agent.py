#!/usr/bin/python3 -I
"""`fence_lab`: the agent by which a cluster in the lab uses its power switch.

Owns the way from the options of a fence agent, NAME=VALUE lines on standard input (ClusterLabs, "Fence Agent API"), to
the switch (hbcore/lab/machines/pdu.py). Exit code 0: done, or, for `monitor` and `status`, on; 2: off; 1: it failed. It
is copied into the nodes and run there by the system's Python as any user, so it imports nothing of ours.
"""

from __future__ import annotations

import socket
import sys

ADDRESS, PORT = "192.168.100.254", 6230
ANSWER_S = 10.0
METADATA = """<?xml version="1.0"?>
<resource-agent name="fence_lab" shortdesc="The power switch of hbtui's lab">
<longdesc>It switches nodes of the lab off and on.</longdesc>
<parameters>
<parameter name="action" required="1">
<content type="string" default="reboot"/><shortdesc lang="en">What to do</shortdesc>
</parameter>
<parameter name="port" required="1">
<content type="string"/><shortdesc lang="en">The node</shortdesc>
</parameter>
</parameters>
<actions><action name="on"/><action name="off"/><action name="reboot"/><action name="status"/><action name="monitor"/>
<action name="list"/><action name="metadata"/></actions>
</resource-agent>
"""
STEPS = {"reboot": ("off", "on"), "monitor": ("list",)}


def main() -> int:
    given = dict(line.strip().split("=", 1) for line in sys.stdin if "=" in line)
    action = given.get("action", "reboot")
    if action == "metadata":
        sys.stdout.write(METADATA)
        return 0
    answer = ""
    for step in STEPS.get(action, (action,)):
        answer = ask(step, given.get("port", given.get("nodename", "")))
        if answer.startswith("failed"):
            sys.stderr.write(f"fence_lab: {answer}\n")
            return 1
    if action == "list":
        sys.stdout.write("".join(f"{name},\n" for name in answer.split()))
    return 2 if action == "status" and answer == "off" else 0


def ask(action: str, node: str) -> str:
    """What the switch says."""
    try:
        with socket.create_connection((ADDRESS, PORT), ANSWER_S) as wire:
            wire.sendall(f"{action} {node}\n".encode())
            return wire.makefile().readline().strip() or "failed: no answer"
    except OSError as error:
        return f"failed: the power switch at {ADDRESS} does not answer: {error}"


if __name__ == "__main__":
    sys.exit(main())
