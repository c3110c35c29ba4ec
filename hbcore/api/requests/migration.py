"""Requests with which a client hands a running cluster to Pacemaker, one step and one node at a time."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Literal, get_args

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.requests.host import NodeDescription
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.replication import ConfigFinding

ForwardStep = Literal[
    "record", "freeze", "install", "start", "observe", "retire", "prepare", "commit", "verify", "finish", "cleanup"
]
RollbackStep = Literal["abort", "suspend", "uninstall", "restore", "thaw", "forget"]
MigrationStep = ForwardStep | RollbackStep
FORWARD_STEPS: tuple[ForwardStep, ...] = get_args(ForwardStep)
ROLLBACK_STEPS: tuple[RollbackStep, ...] = get_args(RollbackStep)

_NAME = "[A-Za-z0-9_][A-Za-z0-9_.-]{0,200}"
MigrationId = Annotated[str, Meta(pattern="^[0-9a-f]{16}$")]
CibId = Annotated[str, Meta(pattern=f"^{_NAME}$")]
NodeNames = Annotated[list[Annotated[str, Meta(max_length=255)]], Meta(max_length=32)]
ExportedName = Annotated[
    str, Meta(pattern=rf"^(corosync\.conf|authkey|cib\.xml|script-agent|secrets/{_NAME}/{_NAME})$")
]


class MigratedResource(ApiStruct, frozen=True, kw_only=True):
    """A resource, by its `group` and `name` in hbcored's status, its OCF `instance` name, and its `id` in the CIB."""

    group: str
    name: str
    instance: str
    id: CibId


class MigrationPlan(ApiStruct, frozen=True, kw_only=True):
    """What all nodes know about a migration. It contains no secret.

    Attributes:
        id: Tells this migration from others.
        cluster: The name of the cluster.
        nodes: All its nodes.
        witnesses: Those that run no group.
        resources: The resources of all groups.
        uses_fencing: The value of `stonith-enabled` once Pacemaker is in control.
        basis: A digest of the configuration and the overrides that were exported.
    """

    id: MigrationId
    cluster: str
    nodes: NodeNames
    witnesses: NodeNames
    resources: list[MigratedResource]
    uses_fencing: bool
    basis: str


class MigrationRecord(ApiStruct, frozen=True, kw_only=True):
    """One node's progress, as stored on its disk.

    Attributes:
        step: The step that it has begun last.
        is_done: That step is complete.
        reached: The last forward step that it has begun. It differs from `step` during a rollback.
        was_enabled: hbcored was started at boot before the migration.
    """

    step: MigrationStep
    is_done: bool
    reached: ForwardStep
    was_enabled: bool
    plan: MigrationPlan


class NodeMigrationState(ApiStruct, frozen=True, kw_only=True):
    """A node's part in a migration.

    Attributes:
        description: The node and its cluster, whichever software manages it.
        record: Null unless a migration or a rollback is incomplete on this node.
        is_retired: hbcored may no longer start there.
        addresses: Its addresses on the heartbeat links; empty once it is retired.
    """

    description: NodeDescription
    record: MigrationRecord | None = None
    is_retired: bool = False
    addresses: list[str] = []


class HandoverExport(ApiStruct, frozen=True, kw_only=True):
    """The Pacemaker configuration for a running cluster. `plan` is null and `files` empty if a finding is an error."""

    findings: list[ConfigFinding]
    plan: MigrationPlan | None = None
    files: dict[str, bytes] = {}


class InspectMigration(QueryRequest[NodeMigrationState], frozen=True, kw_only=True):
    """Return how far a migration has got on this node. Requires root."""

    COMMAND = "cluster migrate pacemaker"


class ExportHandover(QueryRequest[HandoverExport], frozen=True, kw_only=True):
    """Export the running cluster, and check that Pacemaker would leave its resources where they are. Requires root.

    Attributes:
        addresses: Each node's addresses on the Corosync links, as NODE=IP[,IP].
        trusts_witnesses: A witness may become a Pacemaker node, which is trusted like a server.
    """

    COMMAND = "cluster migrate pacemaker"

    addresses: Annotated[list[str], Meta(max_length=256)]
    trusts_witnesses: bool = False


class _MigrationChange(ChangeRequest, frozen=True, kw_only=True):
    COMMAND = "cluster migrate pacemaker"

    def list_arguments(self) -> Iterator[str]:
        return iter(())


class BeginMigration(_MigrationChange, frozen=True, kw_only=True):
    """Check this node and store a migration on it, as the step "record". Requires root.

    Attributes:
        plan: From `ExportHandover`.
        files: From the same export. The node decides where each is installed.
    """

    plan: MigrationPlan
    files: Annotated[dict[ExportedName, bytes], Meta(max_length=4096)]


class RunMigrationStep(_MigrationChange, frozen=True, kw_only=True):
    """Run a later step on this node, once all nodes have completed the one before. Requires root.

    A step that is complete is not repeated, and one that is out of order is refused.

    Attributes:
        id: That of the recorded plan.
        step: The step to run.
        absent: The nodes that the operator has confirmed to be off.
    """

    id: MigrationId
    step: MigrationStep
    absent: NodeNames = []
