"""The overrides: replicated records that take precedence over automatic placement, usually made by an operator.

Each kind of override is a record type, and there is at most one override of a kind for each subject. Removing it leaves
a `Tombstone`. Heartbeats repeat the overrides until all nodes have the same set (`hbcore.engine.operator.overrides`).

An incarnation identifies one run of hbcored. The tags, the order of the fields and `content` are part of the wire
format (docs/design/heartbeats.md#versions).
"""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, get_args

from msgspec import Meta, Struct

_Name = Annotated[str, Meta(min_length=1)]


class Procedure(StrEnum):
    """A task of several commands, which has to tell the overrides that it has set from those of an operator."""

    NONE = ""
    CLUSTER_STOP = "cluster-stop"  # `hbctl cluster stop --all`, whose stops `hbctl cluster start --all` lifts
    GROUP_TEST = "group-test"
    MIGRATION = "migration"  # to Pacemaker


class _Subject(Struct, frozen=True):
    subject: str  # a class of its own keeps this field positional


class OverrideBase(_Subject, frozen=True, kw_only=True, omit_defaults=True, tag_field="type"):
    """The fields that all overrides have.

    Attributes:
        subject: What it applies to. That is a group, unless the kind says otherwise.
        version: A Lamport clock. Ties are broken by `content`, then by `author`. It is 0 in a plan.
        at_s: The Unix time at which it was set.
        expires_s: The Unix time at which it ends; 0 means never.
        by: Who gave the command that set it, for display.
        by_node: The node that set it without a command; "" otherwise.
        reason: The operator's comment, for display.
        procedure: The task of which the command was a part.
    """

    version: int = 0
    at_s: int = 0
    expires_s: int = 0
    by: str = ""
    by_node: str = ""
    reason: str = ""
    procedure: Procedure = Procedure.NONE

    @classmethod
    def get_tag(cls) -> str:
        """Return the name of this record type in heartbeats and files."""
        return str(cls.__struct_config__.tag)

    @property
    def kind(self) -> OverrideKind:
        """The record type or, for a tombstone, that of the removed override."""
        return type(self)

    @property
    def author(self) -> str:
        return self.by_node or self.by

    @property
    def content(self) -> tuple[str, ...]:
        """What two overrides of a kind must share to count as the same, and what orders those with equal versions.

        It is only compared and hashed. That of a tombstone is empty, and therefore loses every tie.
        """
        return ("set",)


OverrideKind = type[OverrideBase]


class Tombstone(OverrideBase, frozen=True, tag="removed"):
    """The removal of an override. It stays in the set, so that it is replicated like any other change."""

    removed_tag: str

    def __post_init__(self) -> None:
        if self.removed_tag not in KINDS:
            raise ValueError("unknown kind of override")

    @classmethod
    def of(cls, kind: OverrideKind, subject: str) -> Tombstone:
        """Return the tombstone that removes the override of this kind for `subject`."""
        return cls(subject, kind.get_tag())

    @property
    def kind(self) -> OverrideKind:
        return KINDS[self.removed_tag]

    @property
    def content(self) -> tuple[str, ...]:
        return ()


# -- Groups ------------------------------------------------------------------------------------------------------------


class StopOverride(OverrideBase, frozen=True, tag="run"):
    """An operator has stopped the group."""


class PinOverride(OverrideBase, frozen=True, tag="pin"):
    """The group is pinned to a node (`hbcore.engine.operator.pins`).

    Attributes:
        node: That node.
        temporary: The pin ends when the group arrives, and the earlier pin applies again.
        holds_failback: When a temporary pin has ended, the group's automatic failback is suspended.
    """

    node: _Name
    temporary: bool = False
    holds_failback: bool = False

    @property
    def content(self) -> tuple[str, ...]:
        return (self.node,)


class MovedOverride(OverrideBase, frozen=True, tag="moved"):
    """The group's latest pin whose move has been completed, with the reason, procedure and expiry of that pin."""

    node: _Name
    pin_version: int

    @property
    def content(self) -> tuple[str, ...]:
        return (str(self.pin_version),)


class HomeOverride(OverrideBase, frozen=True, tag="home"):
    """The only node that may run a group with manual failover (`hbcore.engine.policy.home`)."""

    node: _Name

    @property
    def content(self) -> tuple[str, ...]:
        return (self.node,)


class RestartStage(StrEnum):
    """The progress of a requested restart."""

    REQUESTED = "requested"
    ACCEPTED = "accepted"
    DONE = "done"
    FAILED = "failed"  # it could not begin, or did not end with the group running on the same node


class RestartOverride(OverrideBase, frozen=True, tag="restart"):
    """A requested restart of the group, and its progress (`hbcore.engine.operator.restart`).

    Attributes:
        stage: The owner's answer so far.
        incarnation: That of the owner for which the request is meant.
        epoch: The ownership epoch for which it is meant.
        service_id: A checksum of the owner's name and the first service to restart, whose name may be too long to send.
        serial: Distinguishes the request from earlier ones.
    """

    stage: RestartStage
    incarnation: int
    epoch: int
    service_id: int
    serial: int

    @property
    def target(self) -> tuple[int, int, int]:
        """Identifies a service in one ownership of the group."""
        return self.incarnation, self.epoch, self.service_id

    @property
    def request_id(self) -> tuple[int, ...]:
        """Identifies the request in all of its stages."""
        return *self.target, self.serial

    @property
    def content(self) -> tuple[str, ...]:
        return self.stage.value, *map(hex, self.request_id)


class CleanupOverride(OverrideBase, frozen=True, tag="clear"):
    """Each new version clears the group's failures. With `confirms_stop`, an operator vouches for a failed stop."""

    confirms_stop: bool = False

    @property
    def content(self) -> tuple[str, ...]:
        return (str(self.confirms_stop),)


class MaintenanceOverride(OverrideBase, frozen=True, tag="frozen"):
    """The group is in maintenance (`hbcore.engine.policy.maintenance`).

    Attributes:
        owner: The node that ran the group when the maintenance began; "" if none did.
        ending: The operator has turned the maintenance off, but that has not taken effect yet.
    """

    owner: str
    ending: bool = False

    @property
    def content(self) -> tuple[str, ...]:
        return str(not self.ending), self.owner  # a beginning wins a tie with an end


class OmissionOverride(OverrideBase, frozen=True, tag="omitted"):
    """The group must not run under one version of the configuration (`hbcore.model.omission`).

    Attributes:
        config_number: The number of that version.
        config_digest: Its digest. The number alone would recur after the restore of a backup.
    """

    config_number: int
    config_digest: int

    @property
    def content(self) -> tuple[str, ...]:
        return str(self.config_number), f"{self.config_digest:08x}"


class IdentityOverride(OverrideBase, frozen=True, tag="identity"):
    """The ID that release 1.0.0 has bound to a group, and that no later one sets (`hbcore.model.group_identity`).

    The subject is a hash of the group's first resource and its `name` in hbcore.yaml.
    """

    identity: _Name

    @property
    def content(self) -> tuple[str, ...]:
        return (self.identity,)


# -- Nodes: the subject of these is a node -----------------------------------------------------------------------------


class StandbyOverride(OverrideBase, frozen=True, tag="mode"):
    """The node is in standby."""


class NodeMaintenanceOverride(OverrideBase, frozen=True, tag="maint"):
    """The node is in maintenance."""


class ForcedQuorumOverride(OverrideBase, frozen=True, tag="forced"):
    """Quorum is forced on this incarnation of the node (`hbcore.engine.policy.forced_quorum`)."""

    incarnation: int

    @property
    def content(self) -> tuple[str, ...]:
        return (str(self.incarnation),)


class OffProof(StrEnum):
    """How it is known that an incarnation has ended."""

    # The wire format has no value for a lockout. So for a node with storage fencing, DEVICE means no more than that,
    # and the success of its power device is recorded as OPERATOR.
    OPERATOR = "operator"
    DEVICE = "device"
    DEPARTURE = "left"  # a node has heard its clean shutdown; the machine may still be running


class OffOverride(OverrideBase, frozen=True, tag="off"):
    """This incarnation of the node and the earlier ones have ended (`hbcore.engine.membership.off`)."""

    incarnation: int
    proof: OffProof

    @property
    def content(self) -> tuple[str, ...]:
        return str(self.proof is OffProof.DEPARTURE), str(self.incarnation)


class IgnoreArpOverride(OverrideBase, frozen=True, tag="no-arp"):
    """An operator has confirmed that this incarnation of the node is off despite ARP replies."""

    incarnation: int

    @property
    def content(self) -> tuple[str, ...]:
        return (str(self.incarnation),)


class FencingOverride(OverrideBase, frozen=True, tag="fencing"):
    """The node `fencer` is fencing the node. Nothing starts on it meanwhile."""

    fencer: _Name

    @property
    def content(self) -> tuple[str, ...]:
        return (self.fencer,)


class NoSbdOverride(OverrideBase, frozen=True, tag="no-sbd"):
    """The node reports that sbd is not running on it, so fence_sbd cannot reset it."""


# -- Replicas ----------------------------------------------------------------------------------------------------------


class OutdateOverride(OverrideBase, frozen=True, tag="outdate"):
    """A request to outdate the peer's replica of a DRBD resource, which is the subject, or the peer's answer.

    Attributes:
        token: Identifies the call of the fence-peer handler (`hbcore.engine.policy.replication`).
        sender: The node that asks or answers.
        done: This is the answer: the sender has read back that its disk is outdated.
    """

    token: str
    sender: _Name
    done: bool = False

    @property
    def content(self) -> tuple[str, ...]:
        return str(self.done), self.token


Override = (
    StopOverride
    | PinOverride
    | MovedOverride
    | HomeOverride
    | RestartOverride
    | CleanupOverride
    | MaintenanceOverride
    | OmissionOverride
    | IdentityOverride
    | StandbyOverride
    | NodeMaintenanceOverride
    | ForcedQuorumOverride
    | OffOverride
    | IgnoreArpOverride
    | FencingOverride
    | NoSbdOverride
    | OutdateOverride
    | Tombstone
)
KINDS: dict[str, type[Override]] = {kind.get_tag(): kind for kind in get_args(Override) if kind is not Tombstone}
