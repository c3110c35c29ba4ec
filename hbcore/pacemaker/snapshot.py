"""Capture the state of a running cluster with the tools of Pacemaker and Corosync.

A snapshot always has the output of both crm_mon and cibadmin; if either fails, the capture fails.
"""

from __future__ import annotations

import asyncio
import contextlib
import grp
import os
import re
from collections.abc import Mapping
from pathlib import Path
from xml.etree.ElementTree import Element

from msgspec import Struct

from hbcore.api.errors import ControlError
from hbcore.host.storage.secret_files import read_secret
from hbcore.pacemaker import tools
from hbcore.pacemaker.cib import attributes
from hbcore.pacemaker.tools import ToolResult
from hbcore.redact import KNOWN_SECRETS, find_secrets

LOCAL_HOSTNAME_KEY = "this machine"  # added to Corosync's keys to identify this node, since only root can read those
LINK_STATE_KEY = re.compile(r"stats\.knet\.node(?P<node>\d+)\.(?P<link>\w+)\.connected")  # cmap_keys(7)
# Each key is one call to Corosync, so only those with these prefixes are read.
CMAP_PREFIXES = ("nodelist.", "quorum.", "totem.", "runtime.config.totem.token")
CRM_MON_ARGV = ("crm_mon", "--one-shot", "--output-as=xml")
CIB_SECRETS_DIR = Path("/var/lib/pacemaker/lrm/secrets")
CONTROLLER_IDLE = "S_IDLE"
CONTROLLER_TIMEOUT_S = 0.4  # crmadmin would wait 30 s for a DC that has been lost


class PacemakerSnapshot(Struct, frozen=True):
    """The state of the cluster at one moment.

    Attributes:
        mon: crm_mon's XML output.
        cib: The cluster information base (CIB), including the operation history of all nodes.
        corosync: The keys from corosync-cmapctl(8) and the fields from corosync-quorumtool(8).
    """

    mon: Element
    cib: Element
    corosync: Mapping[str, str]

    def get_property(self, name: str) -> str:
        """Return the value of a cluster property, or "" if it is not set."""
        return attributes.read_property(self.cib, name)

    def get_fencing_enabled(self) -> str:
        """Return "true" or "false" as crm_mon has evaluated it, or "" if it does not say."""
        for options in self.mon.iterfind("summary/cluster_options"):
            return options.get("fencing-enabled", options.get("stonith-enabled", ""))
        return ""

    def list_node_flags(self) -> dict[str, frozenset[str]]:
        """Return, by node, the conditions that crm_mon reports as true, such as "online" and "standby"."""
        return {
            node.get("name", ""): frozenset(key for key, value in node.items() if value == "true")
            for node in self.mon.iterfind("nodes/node")
        }

    def list_silent_nodes(self) -> frozenset[str]:
        """Return the peers that Pacemaker takes for online, although all of Corosync's links to them are down.

        Pacemaker learns of a loss only after Corosync's `token` and `consensus` timeouts.
        """
        states: dict[str, set[str]] = {}  # by node ID
        for key, value in self.corosync.items():
            if match := LINK_STATE_KEY.fullmatch(key):
                states.setdefault(match["node"], set()).add(value)
        states.pop(self.corosync.get("Node ID", ""), None)
        online = self.mon.iterfind("nodes/node[@online='true']")
        return frozenset(node.get("name", "") for node in online if states.get(node.get("id", "")) == {"0"})

    def list_node_attributes(self) -> dict[str, dict[str, str]]:
        """Return the attributes by node, with the built-in ones that start with "#". An offline node has only those."""
        nodes = {}
        for node in self.mon.iterfind("nodes/node"):
            if node.get("id_as_resource"):
                kind = "container"
            else:
                kind = "remote" if node.get("type") == "remote" else "cluster"
            nodes[node.get("name", "")] = {"#uname": node.get("name", ""), "#id": node.get("id", ""), "#kind": kind}
        for node in self.mon.iterfind("node_attributes/node"):
            pairs = {item.get("name", ""): item.get("value", "") for item in node.iterfind("attribute")}
            nodes.get(node.get("name", ""), {}).update(pairs)
        return nodes


async def capture(recent: PacemakerSnapshot | None = None) -> PacemakerSnapshot:
    """Run the tools concurrently and return their combined output.

    Args:
        recent: A snapshot from which to take Corosync's part, unless a node's state or the quorum has changed since.

    Raises:
        ControlError: "pcmk-stopped", "pcmk-not-permitted", "pcmk-unreadable" or "pcmk-tool-timeout".
    """
    mon, cib, corosync = await asyncio.gather(
        tools.run(*CRM_MON_ARGV), tools.run("cibadmin", "--query"), _read_corosync(recent)
    )
    mon_xml = _parse_result(mon)
    cib_xml = _parse_result(cib)
    if mon_xml.find("nodes/node") is None:
        raise ControlError("pcmk-stopped", output="no nodes found")
    pairs = cib_xml.iterfind("configuration//nvpair")  # an agent's exit reason may quote a password
    KNOWN_SECRETS.add(*find_secrets(f"{pair.get('name')}={pair.get('value', '')}" for pair in pairs))
    if cib_xml.find(f"configuration//nvpair[@value='{attributes.SECRET_PLACEHOLDER}']") is not None:
        learn_cib_secrets()
    state = PacemakerSnapshot(mon_xml, cib_xml, corosync)
    if recent is not None and _describe_membership(state) != _describe_membership(recent):
        return PacemakerSnapshot(mon_xml, cib_xml, await _read_corosync(None))
    return state


def learn_cib_secrets() -> None:
    """Have the values masked that cibsecret(8) keeps outside the CIB. Only root can read them."""
    for path in CIB_SECRETS_DIR.glob("*/*"):
        with contextlib.suppress(OSError):
            read_secret(path, allow_readable=True)


async def _read_corosync(recent: PacemakerSnapshot | None) -> Mapping[str, str]:
    if recent is not None:
        return recent.corosync
    quorum, cmap, link_stats = await asyncio.gather(
        tools.run("corosync-quorumtool", "-s"), tools.run("corosync-cmapctl", *CMAP_PREFIXES), fetch_link_stats()
    )
    hostname = {LOCAL_HOSTNAME_KEY: os.uname().nodename}
    return {**hostname, **parse_key_values(quorum.stdout, ":"), **parse_key_values(cmap.stdout), **link_stats}


def _describe_membership(state: PacemakerSnapshot) -> object:
    return state.list_node_flags(), state.cib.get("have-quorum")


async def probe_daemons() -> bool:
    """Query pacemakerd, the CIB manager and the controller, and return True if none of them reports an error.

    A daemon that hangs causes no change that crm_mon could signal, and a hung controller does not affect `capture`.

    Raises:
        ControlError: "pcmk-tool-timeout" if one of them does not respond.
    """
    results = await asyncio.gather(
        tools.run("crmadmin", "--pacemakerd"),
        tools.run("cibadmin", "--query", "--no-children"),
        tools.run("crm_node", "--quorum"),
    )
    return not any(result.exit_code for result in results)


async def fetch_controller_state(state: PacemakerSnapshot) -> str:
    """Return the state of the DC of `state`, or "" if it is gone or does not answer in time.

    It is CONTROLLER_IDLE if the DC is neither planning nor executing a transition. This costs a tenth of `capture`.
    """
    dc = state.mon.find("summary/current_dc[@name]")
    if dc is None:
        return ""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(CONTROLLER_TIMEOUT_S):
            result = await tools.run("crmadmin", f"--status={dc.get('name')}", "--output-as=xml")
            answer = tools.parse_xml(result.stdout)
            if answer is not None and (controller := answer.find("crmd")) is not None:
                return controller.get("state", "")
    return ""


async def fetch_link_stats() -> dict[str, str]:
    """Return the link statistics of Corosync's knet transport. Older transports have none.

    Raises:
        ControlError: "pcmk-stopped" if Corosync is not running, or "pcmk-tool-timeout".
    """
    result = await tools.run("corosync-cmapctl", "-m", "stats", "stats.knet.node")
    if "CS_ERR_LIBRARY" in result.stderr:  # not running; CS_ERR_ACCESS only means that the caller is not root
        raise ControlError("pcmk-stopped", output=result.error_text)
    return parse_key_values(result.stdout)


def parse_key_values(text: str, separator: str = "=") -> dict[str, str]:
    """Parse lines of the form `NAME (type) = VALUE`, or `NAME: VALUE` if `separator` is a colon."""
    pairs = (line.partition(separator) for line in text.splitlines())
    return {name.partition(" (")[0].strip(): value.strip() for name, delimiter, value in pairs if delimiter}


def has_cluster_access() -> bool:
    """True if this user may query Pacemaker. For other users, its tools claim that it is not running."""
    try:
        haclient_gid = grp.getgrnam("haclient").gr_gid
    except KeyError:
        return True
    return os.geteuid() == 0 or haclient_gid in (os.getegid(), *os.getgroups())


def _parse_result(result: ToolResult) -> Element:
    if result.exit_code == tools.EXIT_NOT_PERMITTED or (result.exit_code and not has_cluster_access()):
        raise ControlError("pcmk-not-permitted")
    if result.exit_code:
        raise ControlError("pcmk-stopped", output=result.error_text)
    root = tools.parse_xml(result.stdout)
    if root is None:
        raise ControlError("pcmk-unreadable")
    return root
