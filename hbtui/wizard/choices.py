"""What a form offers for a field, from what the nodes have.

Owns the lists, in which what not every node has says so. Must not know widgets.
"""

from __future__ import annotations

from collections.abc import Sequence
from collections.abc import Set as AbstractSet

from hbcore.api.schema import ClusterStatus, DiskInfo, NodeInventory, ServiceInfo
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views import formatting

WEB_SERVERS = ("apache", "apache2", "httpd", "nginx", "lighttpd", "caddy")


def offered(
    what: str, surveyed: Sequence[NodeInventory], status: ClusterStatus | None, agents: Sequence[str]
) -> list[tuple[str, str]]:
    """Each value, with its line in the list. `what`: as Field.choices."""
    match what:
        case "nodes":
            return [(node.name, node.name) for node in (status.nodes if status else ())]
        case "groups":
            return [(group.name, group.called) for group in (status.groups if status else ())]
        case "agents" | "fence-agents":
            return [(agent, agent) for agent in agents]
        case "services":
            return _listed({there.node: {one.word: _service(one) for one in there.services} for there in surveyed})
        case _:
            return _listed({there.node: {one.path: _disk(one) for one in there.disks} for there in surveyed})


def web_server(surveyed: Sequence[NodeInventory], used: AbstractSet[str]) -> str:
    """The first that every node has and no group uses, "" for none. `used`: names of resources."""
    taken = {name.removesuffix(".service") for name in used}
    everywhere = [{one.word for one in there.services} for there in surveyed]
    for one in surveyed[0].services if surveyed else ():
        name = one.word.removeprefix("systemd:")
        if name in WEB_SERVERS and name not in taken and all(one.word in words for words in everywhere):
            return one.word
    return ""


def _listed(there: dict[str, dict[str, str]]) -> list[tuple[str, str]]:
    """`there`: by node, what it has, with its line."""
    every = {value: line for lines in there.values() for value, line in lines.items()}
    on = {value: [node for node, lines in there.items() if value in lines] for value in every}
    return [
        (
            value,
            line
            if len(on[value]) == len(there)
            else f"{line}   {format_message('tui-only-on', nodes=', '.join(on[value]))}",
        )
        for value, line in every.items()
    ]


def _service(one: ServiceInfo) -> str:
    """A service that the machine starts at boot would run there even without the group, so that is said."""
    return one.word + f"   {_('starts at boot')}" * one.at_boot


def _disk(one: DiskInfo) -> str:
    return " ".join(filter(None, (one.device, one.fs, one.label, formatting.size(one.size), one.mounted)))
