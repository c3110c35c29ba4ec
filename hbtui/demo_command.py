"""Build the command line of the demo lab. It is separate from `demo` so that `hbtui --help` need not import asyncio."""

from __future__ import annotations

import shlex

from hbcore import python_argv

DEFAULT_NODE_COUNT = 3
COROSYNC_PORT = 5405  # carries Corosync's heartbeats (corosync.conf(5), mcastport)


def build_lab_command(engine: str = "hbcore", node_count: int = DEFAULT_NODE_COUNT) -> list[str]:
    """Return the command that runs a demo cluster of `engine`, which is "hbcore" or "pacemaker"."""
    nodes = ",".join(f"node{number}" for number in range(1, node_count + 1))
    command = python_argv("hbcore.lab", "--nodes", nodes)
    if engine == "hbcore":
        return [*command, "--demo"]
    boot_command = shlex.join(python_argv("hbcore.lab.pacemaker"))
    return [*command, "--no-host-services", "--heartbeat-port", str(COROSYNC_PORT), "--command", boot_command]
