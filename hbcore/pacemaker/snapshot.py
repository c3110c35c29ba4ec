"""One look at a running Pacemaker cluster: what its own tools say at this moment.

Owns which tools are asked. Invariant: a Picture is whole, or there is none. Must not know what the parts mean.
"""

from __future__ import annotations

import asyncio
import grp
import os
from collections.abc import Mapping
from xml.etree.ElementTree import Element

from msgspec import Struct

from hbcore.api.errors import ControlError
from hbcore.pacemaker import tools
from hbcore.pacemaker.tools import ToolResult

LOCAL_HOSTNAME_KEY = "this machine"  # among corosync's keys, which only root may read
CRM_MON_ARGV = ("crm_mon", "--one-shot", "--output-as=xml")


class PacemakerSnapshot(Struct, frozen=True):
    """`mon`: crm_mon's XML. `cib`: the cluster information base, with the history of all nodes. `corosync`: its keys
    (corosync-cmapctl(8)) and what corosync-quorumtool(8) says.
    """

    mon: Element
    cib: Element
    corosync: Mapping[str, str]


async def capture() -> PacemakerSnapshot:
    """Raises ControlError pcmk-stopped, pcmk-not-permitted or pcmk-unreadable."""
    mon, cib, quorum, cmap, link_stats = await asyncio.gather(
        tools.run(*CRM_MON_ARGV), tools.run("cibadmin", "--query"), tools.run("corosync-quorumtool", "-s"),
        tools.run("corosync-cmapctl"), fetch_link_stats(),
    )  # fmt: skip
    mon_xml, cib_xml = _parse_result(mon), _parse_result(cib)
    if mon_xml.find("nodes/node") is None:
        raise ControlError("pcmk-stopped", said="it knows no nodes")
    hostname = {LOCAL_HOSTNAME_KEY: os.uname().nodename}
    return PacemakerSnapshot(
        mon_xml,
        cib_xml,
        {**hostname, **parse_key_values(quorum.stdout, ":"), **parse_key_values(cmap.stdout), **link_stats},
    )


async def fetch_link_stats() -> dict[str, str]:
    """Of knet, corosync's transport. Empty for the older ones, which keep none. Raises ControlError pcmk-stopped."""
    result = await tools.run("corosync-cmapctl", "-m", "stats", "stats.knet.node")
    if "CS_ERR_LIBRARY" in result.stderr:  # nothing answers; CS_ERR_ACCESS: corosync answers root only
        raise ControlError("pcmk-stopped", said=result.error_text)
    return parse_key_values(result.stdout)


def parse_key_values(text: str, separator: str = "=") -> dict[str, str]:
    """`NAME (type) = VALUE` or `NAME: VALUE` lines."""
    pairs = (line.partition(separator) for line in text.splitlines())
    return {name.partition(" (")[0].strip(): value.strip() for name, delimiter, value in pairs if delimiter}


def has_cluster_access() -> bool:
    """Whether Pacemaker answers this user at all. To others its tools say that it does not run."""
    try:
        haclient_gid = grp.getgrnam("haclient").gr_gid
    except KeyError:
        return True
    return os.geteuid() == 0 or haclient_gid in (os.getegid(), *os.getgroups())


def _parse_result(result: ToolResult) -> Element:
    if result.exit_code == tools.EXIT_NOT_PERMITTED or (result.exit_code and not has_cluster_access()):
        raise ControlError("pcmk-not-permitted")
    if result.exit_code:
        raise ControlError("pcmk-stopped", said=result.error_text)
    root = tools.parse_xml(result.stdout)
    if root is None:
        raise ControlError("pcmk-unreadable")
    return root
