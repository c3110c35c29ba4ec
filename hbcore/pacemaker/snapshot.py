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
from hbcore.pacemaker.tools import Answer

HERE = "this machine"  # among corosync's keys, which only root may read
STATUS = ("crm_mon", "--one-shot", "--output-as=xml")


class Picture(Struct, frozen=True):
    """`mon`: crm_mon's XML. `cib`: the cluster information base, with the history of all nodes. `corosync`: its keys
    (corosync-cmapctl(8)) and what corosync-quorumtool(8) says.
    """

    mon: Element
    cib: Element
    corosync: Mapping[str, str]


async def look() -> Picture:
    """Raises ControlError pcmk-stopped, pcmk-not-permitted or pcmk-unreadable."""
    mon, cib, votes, keys, links = await asyncio.gather(
        tools.run(*STATUS), tools.run("cibadmin", "--query"), tools.run("corosync-quorumtool", "-s"),
        tools.run("corosync-cmapctl"), link_statistics(),
    )  # fmt: skip
    told, configured = _read(mon), _read(cib)
    if told.find("nodes/node") is None:
        raise ControlError("pcmk-stopped", said="it knows no nodes")
    here = {HERE: os.uname().nodename}
    return Picture(told, configured, {**here, **facts(votes.out, ":"), **facts(keys.out), **links})


async def link_statistics() -> dict[str, str]:
    """Of knet, corosync's transport. Empty for the older ones, which keep none. Raises ControlError pcmk-stopped."""
    answer = await tools.run("corosync-cmapctl", "-m", "stats", "stats.knet.node")
    if "CS_ERR_LIBRARY" in answer.err:  # nothing answers; CS_ERR_ACCESS: corosync answers root only
        raise ControlError("pcmk-stopped", said=answer.complaint)
    return facts(answer.out)


def facts(text: str, separator: str = "=") -> dict[str, str]:
    """`NAME (type) = VALUE` or `NAME: VALUE` lines."""
    pairs = (line.partition(separator) for line in text.splitlines())
    return {name.partition(" (")[0].strip(): value.strip() for name, found, value in pairs if found}


def permitted() -> bool:
    """Whether Pacemaker answers this user at all. To others its tools say that it does not run."""
    try:
        members = grp.getgrnam("haclient").gr_gid
    except KeyError:
        return True
    return os.geteuid() == 0 or members in (os.getegid(), *os.getgroups())


def _read(answer: Answer) -> Element:
    if answer.code == tools.NOT_PERMITTED or (answer.code and not permitted()):
        raise ControlError("pcmk-not-permitted")
    if answer.code:
        raise ControlError("pcmk-stopped", said=answer.complaint)
    found = tools.parsed(answer.out)
    if found is None:
        raise ControlError("pcmk-unreadable")
    return found
