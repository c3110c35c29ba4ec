"""Follow the journals of a group's resources, on the nodes where they run or last failed."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence

from msgspec.structs import replace

from hbcore.api.analysis.incident_findings import FAILURE_EVENTS
from hbcore.api.client.connection import ApiClient
from hbcore.api.errors import ControlError
from hbcore.api.schema.agents import JournalExcerpt, JournalParams
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus, GroupStatus, ResourceStatus
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded, get_argument
from hbcore.service_profiles import find_profile

MAX_JOURNALS = 12  # each takes a process on its node for every poll
MAX_EVENTS = 1000
_UNIT_CLASSES = ("systemd:", "service:")
_CLASSES_WITHOUT_UNITS = ("address", "ocf:", "stonith:")  # any other script may pass its operations to a unit


def list_journal_nodes(
    status: ClusterStatus, events: Sequence[ClusterEvent], group: GroupStatus, resource: ResourceStatus
) -> list[str]:
    """Return the node on which a resource last failed and the one on which it runs.

    If there is neither, return the node that last stopped it, or else the responding node. `events` are oldest first.
    """
    name = resource.name.partition("@")[0] if group.kind else resource.name
    failed_on = stopped_on = ""
    for event in events:
        if event.subject not in (group.name, name):
            continue
        if event.code in FAILURE_EVENTS and get_argument(event.coded, "resource") == name:
            failed_on = event.node
        elif event.code in ("group-stopped", "pcmk-done"):
            stopped_on = event.node
    nodes = [node for node in (failed_on, resource.node) if node]
    return list(dict.fromkeys(nodes)) or [stopped_on or status.node]


def describe_log_file(excerpt: JournalExcerpt) -> str:
    """Say where else the unit logs, or return "". That file may quote private data, so it is not read."""
    profile = find_profile(excerpt.unit)
    if profile is None or not profile.log_file:
        return ""
    return format_message("journal-log-file", resource=excerpt.resource, node=excerpt.node, path=profile.log_file)


class JournalFollower:
    """A reader of the journals of some resources of one group, which returns each entry only once."""

    def __init__(
        self, group: str, resources: Collection[str], ask_node: Callable[[JournalParams], Awaitable[JournalExcerpt]]
    ) -> None:
        """Create a follower without reading yet.

        Args:
            group: The ID of the group.
            resources: The names of the resources. That of a Pacemaker clone stands for all its instances.
            ask_node: Sends a request directly to `JournalParams.node`. It is used with Pacemaker, whose nodes do not
                forward requests, and raises ControlError if there is no connection.
        """
        self._group = group
        self._resources = resources
        self._ask_node = ask_node
        self._cursors: dict[tuple[str, str], str] = {}  # by (resource, node)

    async def fetch(self, client: ApiClient, status: ClusterStatus) -> list[JournalExcerpt]:
        """Return an excerpt with the new entries of each journal, or with the reason why it cannot be read.

        A resource that is not known to be a unit is included only once its journal has an entry.
        """
        group = status.find_group(self._group)
        resources = [resource for resource in group.resources if self._is_followed(resource)] if group else []
        if group is None or not resources:
            return []
        events = await client.get_events(limit=MAX_EVENTS, group=group.name)
        sources: dict[tuple[str, str], bool] = {}  # by (resource, node): whether it is certainly a unit
        for resource in resources:
            name = resource.name.partition("@")[0] if group.kind else resource.name
            for node in list_journal_nodes(status, events, group, resource):
                sources[name, node] = resource.agent.startswith(_UNIT_CLASSES)
        excerpts = []
        for (name, node), is_unit in sorted(sources.items(), key=lambda item: not item[1])[:MAX_JOURNALS]:
            excerpt = await self._read(client, status, name, node)
            if is_unit or excerpt.cursor:
                excerpts.append(replace(excerpt, resource=name))
        return excerpts

    def _is_followed(self, resource: ResourceStatus) -> bool:
        is_named = resource.name in self._resources or resource.name.partition("@")[0] in self._resources
        return is_named and not resource.agent.startswith(_CLASSES_WITHOUT_UNITS)

    async def _read(self, client: ApiClient, status: ClusterStatus, resource: str, node: str) -> JournalExcerpt:
        cursor = self._cursors.get((resource, node), "")
        params = JournalParams(group=self._group, resource=resource, node=node, after=cursor)
        try:
            if status.is_pacemaker and node != client.hello.node:
                excerpt = await self._ask_node(params)
            else:
                excerpt = await client.get_journal(params)
        except ControlError as error:
            text = coded("journal-missing", resource=resource, node=node, reason=error.coded)
            return JournalExcerpt(node=node, cursor=cursor, error=Message(code=error.code, text=text))
        self._cursors[resource, node] = excerpt.cursor
        return replace(excerpt, node=node)
