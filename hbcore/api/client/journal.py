"""Follow the logs of a group's services, for hbctl and the TUI: their journals and the files in their profiles."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from hbcore.api.analysis.log_causes import LOOKAHEAD_S, Failure, LogLine, Rank, find_cause, get_log_name, rank_line
from hbcore.api.client.connection import ApiClient
from hbcore.api.errors import ControlError
from hbcore.api.schema.agents import (
    MAX_LOG_ENTRIES,
    JournalExcerpt,
    JournalParams,
    LogFileExcerpt,
    OperationOutput,
)
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded
from hbcore.service_profiles import list_log_files

MAX_SERVICES = 12  # each takes a process or two on its node for every poll
MAX_CONCURRENT_REQUESTS = 2  # larger replies at once could exceed the queue of the connection
MAX_EVENTS = 1000
FIRST_ENTRIES = 200
_UNIT_CLASSES = ("systemd:", "service:")
_CLASSES_WITHOUT_UNITS = ("address", "ocf:", "stonith:")  # any other script may pass its operations to a unit


class _Service(NamedTuple):
    """What has a log: a resource, or whatever a check watches. `is_unit` is False if that is not certain."""

    resource: str
    check: str
    is_unit: bool


def list_log_nodes(
    status: ClusterStatus, events: Sequence[ClusterEvent], group: GroupStatus, failures: Sequence[Failure]
) -> list[str]:
    """Return the node of the first failure, and those on which a group runs.

    If there are none, return the node that last stopped it, or else the responding node. `events` are oldest first.
    """
    nodes = [*(failure.node for failure in failures[:1]), *group.nodes]
    names = {group.name, *(get_log_name(group, resource) for resource in group.resources)}
    stops = [event.node for event in events if event.code in ("group-stopped", "pcmk-done") and event.subject in names]
    return list(dict.fromkeys(nodes)) or stops[-1:] or [status.node]


class JournalFollower:
    """A reader of the logs of one group's services, which returns each entry only once."""

    def __init__(
        self,
        group: str,
        resources: Collection[str],
        ask_node: Callable[[JournalParams], Awaitable[JournalExcerpt]],
        *,
        with_checks: bool,
        first_entries: int = FIRST_ENTRIES,
    ) -> None:
        """Create a follower without reading yet.

        Args:
            group: The ID of the group.
            resources: The names of the resources, as `get_log_name` returns them.
            ask_node: Sends a request directly to `JournalParams.node`. It is used with Pacemaker, whose nodes do not
                forward requests, and raises ControlError if there is no connection.
            with_checks: Include the services that the group's own checks watch.
            first_entries: With how many of the last entries each log begins.
        """
        self._group = group
        self._resources = resources
        self._ask_node = ask_node
        self._with_checks = with_checks
        self._first_entries = first_entries
        self._positions: dict[tuple[str, _Service], JournalParams] = {}  # the next request, by node and service

    async def fetch(
        self, client: ApiClient, status: ClusterStatus, nodes: Sequence[str], failures: Sequence[Failure]
    ) -> list[JournalExcerpt]:
        """Return an excerpt with the new entries of each service on each node, or with the reason why there are none.

        The first excerpt of a log also has the entries before that node's failure, however much was logged since. A
        resource that is not known to be a unit is included only once it has a log. A canceled call loses no entry.
        """
        group = status.find_group(self._group)
        services = self._list_services(status, group) if group is not None else []
        keys = [(node, service) for node in nodes for service in services][:MAX_SERVICES]
        slots = asyncio.Semaphore(MAX_CONCURRENT_REQUESTS)

        async def read(node: str, service: _Service) -> JournalExcerpt:
            async with slots:
                failure = next((failure for failure in failures if failure.node == node), None)
                return await self._read(client, status, node, service, failure)

        results = await asyncio.gather(*(read(*key) for key in keys))
        excerpts: dict[tuple[str, str], JournalExcerpt] = {}
        for (node, service), excerpt in zip(keys, results, strict=True):
            if excerpt.files is not None or excerpt.error is None:
                self._advance(node, service, excerpt)
            if service.check:  # in a group with a unit of its own, a check usually watches that
                is_shown = bool(excerpt.unit) or not any(item.is_unit for item in services)
            else:
                is_shown = service.is_unit or bool(excerpt.cursor or excerpt.files)
            if is_shown:
                # Two checks, or a check and a resource, may lead to the same unit.
                unit = excerpt.unit.removesuffix(".service") or f"/{service.resource}"
                excerpts.setdefault((node, unit), replace(excerpt, resource=service.resource, check=service.check))
        return list(excerpts.values())

    def _list_services(self, status: ClusterStatus, group: GroupStatus) -> list[_Service]:
        services = [
            _Service(name, "", item.agent.startswith(_UNIT_CLASSES))
            for item in group.resources
            if (name := get_log_name(group, item)) in self._resources
            and (not item.agent.startswith(_CLASSES_WITHOUT_UNITS) or list_log_files(item.agent))
        ]
        services.sort(key=lambda service: not service.is_unit)
        if self._with_checks:
            checks = [item for item in status.list_group_checks(group) if not item.resource and item.kind != "link"]
            services += [_Service("", check.name, False) for check in checks if check.name]
        return list(dict.fromkeys(services))

    def _advance(self, node: str, service: _Service, excerpt: JournalExcerpt) -> None:
        self._positions[node, service] = JournalParams(
            group=self._group,
            resource=service.resource,
            check=service.check,
            node=node,
            limit=MAX_LOG_ENTRIES,
            after=excerpt.cursor,
            files_after={file.path: file.cursor for file in excerpt.files or ()},
        )

    async def _read(
        self, client: ApiClient, status: ClusterStatus, node: str, service: _Service, failure: Failure | None
    ) -> JournalExcerpt:
        ask = self._ask_node if status.is_pacemaker and node != client.hello.node else client.get_journal
        position = self._positions.get((node, service))
        params = position or JournalParams(
            group=self._group,
            resource=service.resource,
            check=service.check,
            node=node,
            limit=self._first_entries,
            failed_at=None if failure is None else failure.at + LOOKAHEAD_S,
            files_after={},
        )
        try:
            excerpt = await ask(params)
            # Clients may fill the log with their errors before the cluster notices the failure.
            if position is None and failure is not None and _may_hide_cause(excerpt, node, service, failure):
                excerpt = await ask(replace(params, limit=MAX_LOG_ENTRIES))
        except ControlError as error:
            # A release that knows nothing of checks looks for a resource without a name.
            is_old = service.check and error.code == "journal-no-resource"
            reason = coded("logs-old-release") if is_old else error.coded
            text = coded("journal-missing", resource=service.resource or service.check, node=node, reason=reason)
            return JournalExcerpt(node=node, cursor=params.after, error=Message(code=error.code, text=text))
        return replace(excerpt, node=node)


def _may_hide_cause(excerpt: JournalExcerpt, node: str, service: _Service, failure: Failure) -> bool:
    """True if no entry names the cause of the failure, but an older one could."""
    logs: list[JournalExcerpt | LogFileExcerpt] = [excerpt, *(excerpt.files or ())]
    return (
        failure.resource in ("", service.resource)
        and any(log.has_more and log.entries and log.entries[0].at > failure.since for log in logs)
        and find_cause(list_log_lines([replace(excerpt, node=node, resource=service.resource)]), failure) is None
    )


# -- Presentation ------------------------------------------------------------------------------------------------------


def has_more(excerpt: JournalExcerpt) -> bool:
    """True if the journal or one of the files has reached the limit of the request."""
    return excerpt.has_more or any(file.has_more for file in excerpt.files or ())


def list_log_lines(excerpts: Sequence[JournalExcerpt]) -> list[LogLine]:
    """Return the entries of all journals and files, oldest first."""
    lines = [
        LogLine(entry.at, item.node, entry.source, entry.text, item.resource, rank_line(entry.source, entry.text))
        for item in excerpts
        for entries in (item.entries, *(file.entries for file in item.files or ()))
        for entry in entries
    ]
    return sorted(lines, key=lambda line: line.at)


def list_output_lines(output: OperationOutput) -> list[LogLine]:
    """Return what a script or an agent has printed. Only the output of a failed operation can name a cause."""
    is_failed = output.outcome in ("failed", "unknown")
    return [
        LogLine(output.at, output.node, output.resource, text, output.resource, rank)
        for text in output.lines
        for rank in [max(rank_line("", text), Rank.ROUTINE) if is_failed else Rank.NONE]
    ]


def iter_log_notes(excerpt: JournalExcerpt) -> Iterator[tuple[str, bool]]:
    """Yield a message about each log that is missing or empty, and whether that is a problem."""
    errors = [log.error for log in (excerpt, *(excerpt.files or ())) if log.error is not None]
    yield from ((error.text, True) for error in errors)
    name = excerpt.resource or excerpt.unit
    if excerpt.is_guess:
        unit = excerpt.unit.removesuffix(".service")
        yield format_message("logs-guessed-service", check=excerpt.check, node=excerpt.node, unit=unit), False
    if excerpt.error is not None:
        return
    if excerpt.check and not excerpt.unit:
        yield format_message("logs-no-service", check=excerpt.check, node=excerpt.node), False
    elif excerpt.files is None and list_log_files(excerpt.unit):
        reason = format_message("logs-old-release")
        yield format_message("logs-files-missing", resource=name, node=excerpt.node, reason=reason), True
    elif not excerpt.cursor and not excerpt.files:
        yield format_message("journal-empty", resource=name, node=excerpt.node), False
