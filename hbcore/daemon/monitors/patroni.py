"""Ask the local Patroni about its cluster, for the status of each `patroni` check. No decision of the engine uses this.

An answer that has not been renewed in time is reported as unknown.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable
from concurrent.futures import Executor

from msgspec.structs import replace

from hbcore.api.schema.patroni import PatroniMember, PatroniStatus
from hbcore.api.schema.status import CheckStatus
from hbcore.checks.base import sanitize_reply
from hbcore.checks.patroni import SYNCHRONOUS_STATES, LocalState, Member, PatroniClient, PatroniError
from hbcore.engine.state import EngineState
from hbcore.host.process import threads
from hbcore.messages.coded_text import coded
from hbcore.model.config import CheckDef

INTERVAL_S = 1.0
MAX_AGE_S = 6.0  # from the first request of an answer


class PatroniMonitor:
    """The latest answers of the local Patroni."""

    def __init__(self, state: EngineState) -> None:
        self._state = state
        self._answers: dict[CheckDef, tuple[float, PatroniStatus]] = {}  # each with the monotonic time of its request
        self._members: dict[CheckDef, str] = {}  # kept, so that a silent member is not listed twice

    async def run(self) -> None:
        """Renew the answers until canceled."""
        thread = threads.start_pool(1, "patroni")  # a Patroni that hangs must not occupy a shared thread
        try:
            await self._poll(thread)
        finally:
            thread.shutdown(wait=False)

    async def _poll(self, thread: Executor) -> None:
        loop = asyncio.get_running_loop()
        while True:
            groups = [group for group in self._state.groups.values() if not self._state.ignores(group)]
            checks = {check for group in groups if (check := group.definition.patroni_check)}
            self._answers = {check: answer for check, answer in self._answers.items() if check in checks}
            for check in checks:
                asked_s = time.monotonic()
                report = await loop.run_in_executor(thread, _ask, PatroniClient.for_check(check), self._state.node_name)
                self._answers[check] = asked_s, report
            await asyncio.sleep(INTERVAL_S)

    def add_answers(self, statuses: Iterable[CheckStatus]) -> list[CheckStatus]:
        """Return the statuses of this node's checks, with `patroni` set where it applies."""
        return [self._add_answer(status) for status in statuses]

    def _add_answer(self, status: CheckStatus) -> CheckStatus:
        group = self._state.groups.get(status.group)
        check = group.definition.patroni_check if group and not status.resource else None
        if check is None or check.name != status.name:
            return status
        asked_s, report = self._answers.get(check, (0.0, PatroniStatus(error=coded("check-no-result"))))
        if not report.error:
            self._members[check] = report.member
            if time.monotonic() - asked_s > MAX_AGE_S:
                report = PatroniStatus(error=coded("patroni-outdated"))
        return replace(status, patroni=replace(report, member=self._members.get(check, "")) if report.error else report)


def _ask(client: PatroniClient, node: str) -> PatroniStatus:
    try:
        if not client.is_live():
            return PatroniStatus(error=coded("patroni-hangs"))
        settings, topology, local = client.read_settings(), client.read_topology(), client.read_local_state()
    except PatroniError as error:
        return PatroniStatus(error=coded("patroni-no-answer", reason=str(error)))
    name = local.patroni.name or next((item.name for item in topology.members if item.name.lower() == node), node)
    is_leader = any((item.name, item.role) == (name, "leader") for item in topology.members)
    members = [
        _convert_member(item, local, is_own=item.name == name, is_seen_by_leader=is_leader) for item in topology.members
    ]
    return PatroniStatus(
        member=sanitize_reply(name),
        members=members,
        synchronous=settings.is_synchronous,
        strict=settings.is_strict,
        paused=topology.pause,
        watchdog_failed=local.watchdog_failed,
    )


def _convert_member(member: Member, local: LocalState, *, is_own: bool, is_seen_by_leader: bool) -> PatroniMember:
    """The configuration store is a cycle behind PostgreSQL, so what the latter knows takes precedence."""
    state = local.state if is_own and local.state != "running" else member.state
    in_sync = member.role in ("sync_standby", "quorum_standby") and member.may_be_promoted
    if is_seen_by_leader:
        senders = (item for item in local.replication if item.application_name.lower() == member.name.lower())
        in_sync = in_sync and any(item.sync_state in SYNCHRONOUS_STATES for item in senders)
    converted = PatroniMember(
        name=sanitize_reply(member.name),
        role=sanitize_reply(member.role),
        state=sanitize_reply(state),
        lag_bytes=member.lag if isinstance(member.lag, int) and 0 <= member.lag < 2**63 else None,
    )
    return replace(converted, in_sync=in_sync and converted.is_running)
