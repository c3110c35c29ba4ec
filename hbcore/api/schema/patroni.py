"""What a node's Patroni reports about itself and the other members."""

from __future__ import annotations

from typing import ClassVar

from msgspec import UNSET, UnsetType

from hbcore.api.schema.base import ApiStruct, TextStruct
from hbcore.messages.coded_text import MessageRef


class PatroniMember(ApiStruct, frozen=True, kw_only=True):
    """One member of a Patroni cluster.

    Attributes:
        name: Patroni's name for it.
        role: "leader", "sync_standby", "quorum_standby", "replica" or "standby_leader", as in Patroni's REST API.
        state: The state of its PostgreSQL, such as "running", "streaming" or "stopped".
        lag_bytes: How much WAL it lacks. Null for the leader, and if that is unknown.
        in_sync: It is a working synchronous replica, and Patroni may promote it.
    """

    name: str
    role: str
    state: str
    lag_bytes: int | None = None
    in_sync: bool = False

    @property
    def is_running(self) -> bool:
        return self.state in ("running", "streaming")


class PatroniStatus(TextStruct, frozen=True, kw_only=True):
    """A recent answer of the Patroni on one node.

    Attributes:
        member: The name of that node's member.
        members: All members.
        synchronous: `synchronous_mode` is on, and the shared `synchronous_commit` waits for a replica's disk.
        strict: `synchronous_mode_strict` is on too.
        paused: Patroni is in maintenance mode, and promotes no replica by itself.
        watchdog_failed: The member requires a watchdog and cannot use it, so it cannot become the leader.
        error: Why there is no recent answer. The other fields then mean nothing.
    """

    TEXT_FIELD: ClassVar[str] = "error"

    member: str = ""
    members: list[PatroniMember] = []
    synchronous: bool = False
    strict: bool = False
    paused: bool = False
    watchdog_failed: bool = False
    error: str = ""
    error_ref: MessageRef | UnsetType = UNSET

    @property
    def own(self) -> PatroniMember | None:
        """The entry of `member`, or None if the configuration store has none."""
        return next((item for item in self.members if item.name == self.member), None)

    @property
    def is_leader(self) -> bool:
        return self.own is not None and self.own.role == "leader"
