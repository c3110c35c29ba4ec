"""The envelopes of typed requests: queries, drafts of a change, and the jobs that apply it."""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.base import ApiStruct, Message
from hbcore.api.schema.replication import ConfigFinding

JobId = Annotated[str, msgspec.Meta(pattern="^[0-9a-f]{16}$", max_length=16)]


class RequestParams(ApiStruct, frozen=True, kw_only=True):
    """Base of the parameters that carry an administrative request."""

    request: msgspec.Raw
    config_dir: str = ""
    local_only: bool = False


class QueryParams(RequestParams, frozen=True, kw_only=True):
    """Parameters of "query", which answers a request that changes nothing.

    Attributes:
        request: One of the queries under "requests" in the schema, where the type of its result is given too.
        config_dir: As in `DraftParams`.
        local_only: As in `DraftParams`.
    """


class DraftParams(RequestParams, frozen=True, kw_only=True):
    """Parameters of "draft", which validates and previews a change.

    Attributes:
        request: One of the changes under "requests" in the schema.
        config_dir: Another configuration directory than the node's. Only `hbctl stdio --direct` accepts this, because
            it has no more privileges than its user.
        local_only: Change only this node's files, even if the cluster is running.
    """


class SettingChange(ApiStruct, frozen=True, kw_only=True):
    """A top-level setting whose effective value changes, whether or not the request names it.

    Attributes:
        key: The name of the setting, as in `hbctl config set`.
        old: Its value before the change, for display; "" if it has none.
        new: Its value after the change, likewise.
    """

    key: str
    old: str
    new: str


class OverlapQuestion(ApiStruct, frozen=True, kw_only=True):
    """The question whether two copies of a new service may run at once for a moment.

    The preview that has it assumes "no". To answer, repeat the request with the group's option "exclusive": "false" for
    yes, or "true" for no.

    Attributes:
        question: The question, which names the services.
        advice: How to decide.
        if_yes: What a power loss would do to the group after "yes".
        if_no: The same after "no".
    """

    question: Message
    advice: Message
    if_yes: Message
    if_no: Message


class Hazard(ApiStruct, frozen=True, kw_only=True):
    """How a change can power off a node, cause a second writer or lose data.

    Attributes:
        message: What can happen.
        name: The name of the node, group or cluster that the user types to consent.
    """

    message: Message
    name: str


class FencingQuestion(ApiStruct, frozen=True, kw_only=True):
    """The offer to set up storage fencing with a new group.

    The preview that has it assumes "no". To answer, repeat the request with "storage_fencing": "yes" or "no".

    Attributes:
        question: The question, which names the group.
        advice: What storage fencing does.
        if_yes: The consequence of "yes".
        if_no: The consequence of "no".
    """

    question: Message
    advice: Message
    if_yes: Message
    if_no: Message


class DraftResult(ApiStruct, frozen=True, kw_only=True):
    """A preview of what a configuration change would do.

    Attributes:
        command: The equivalent command line.
        files: The lines of a unified diff, by file name.
        findings: The problems that validation found, by node.
        stops: The groups that are stopped before the change is made.
        deletes: The groups that the new configuration no longer has.
        down: The nodes that are down and will receive the change when they return.
        base: A digest of what the preview is based on, for `ApplyParams.base`.
        refusal: Why the change cannot be made; otherwise null.
        unconfirmed: If the change offers to stop groups, the refusal to show when nobody can accept; otherwise null.
        effects: The stops, moves and starts that the change would cause.
        steps: What the change would do besides editing `files`, such as enabling a unit or storing a secret.
        settings: The top-level settings whose effective value would change.
        display_names: The display name of each group, by its ID.
        assumption: What a change on this node only takes for granted about the others; otherwise null. A client must
            have the operator confirm it before "apply".
        hazard: Why "apply" needs the operator's consent, by a typed name or a script's explicit option; otherwise null.
        overlap: What a client should ask its user first, even if the preview has a refusal or errors; otherwise null.
        storage_fencing: What a client should offer its user first; otherwise null.
        details: Values specific to the request, which `hbctl --json` prints at the top level.
        cluster: The name of the cluster, for a confirmation; "" if unknown.
    """

    command: str
    files: dict[str, list[str]] = {}
    findings: dict[str, list[ConfigFinding]] = {}
    stops: list[str] = []
    deletes: list[str] = []
    down: list[str] = []
    base: str = ""
    refusal: Message | None = None
    unconfirmed: Message | None = None
    effects: list[PlannedEffect] = []
    steps: list[Message] = []
    settings: list[SettingChange] = []
    display_names: dict[str, str] = {}
    assumption: Message | None = None
    hazard: Hazard | None = None
    overlap: OverlapQuestion | None = None
    storage_fencing: FencingQuestion | None = None
    details: dict[str, Any] = {}
    cluster: str = ""

    @property
    def has_restarts(self) -> bool:
        """True if the change restarts a running resource, on its node or as part of another group."""
        moves = (effect for effect in self.effects if effect.kind == "move")
        return any(effect.group or effect.in_place_operation for effect in moves)

    @property
    def changed(self) -> bool:
        """True if applying the request would change anything."""
        return bool(self.files or self.steps)

    @property
    def has_errors(self) -> bool:
        return any(finding.severity == "error" for findings in self.findings.values() for finding in findings)


class ApplyParams(RequestParams, frozen=True, kw_only=True):
    """Parameters of "apply", which starts a job that makes a change. The job continues if the client disconnects.

    Attributes:
        request: As in the `DraftParams` of the preview.
        config_dir: As in the `DraftParams` of the preview.
        local_only: As in the `DraftParams` of the preview.
        job_id: 16 random hexadecimal digits, to pass to "job". Repeating a call with the same ID starts nothing.
        base: The `DraftResult.base` of the preview that the user confirmed. If it is out of date, the change is
            refused.
        reason: The operator's comment, which is stored with the change.
        wait: After loading the change, wait until it has taken effect, for example until a new group runs.
        by: Ignored in requests. The server replaces it with the name of the authenticated user.
    """

    job_id: JobId
    base: str
    reason: str = ""
    wait: bool = True
    by: str = ""


class ApplyResult(ApiStruct, frozen=True, kw_only=True):
    """The outcome of a change.

    Attributes:
        changed: Something was changed. False if everything was already as requested, or the change was refused.
        refusal: Why the change was not made or, if `changed` is true, did not take effect; null on success.
        messages: What was done, and what remains to be done.
        version: With hbcored, the number of the new configuration version.
        config_digest: With hbcored, the digest of the new configuration. A node has loaded the change once its
            `NodeStatus.config_digest` has this value.
        group: With Pacemaker, the name of the group after the change; "" if there is none.
        undo_id: The ID with which the request "undo-change" reverts the change; "" if it cannot be undone.
        details: Like `DraftResult.details`, which they extend and override.
    """

    changed: bool = False
    refusal: Message | None = None
    messages: list[Message] = []
    version: int = 0
    config_digest: str = ""
    group: str = ""
    undo_id: str = ""
    details: dict[str, Any] = {}


class JobParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "job", which reports on a change. It works on any connection to the node that runs the job.

    Attributes:
        job_id: The `ApplyParams.job_id` of the change.
        offset: The number of progress messages that the client has already received.
    """

    job_id: JobId
    offset: Annotated[int, msgspec.Meta(ge=0)] = 0


class JobStatus(ApiStruct, frozen=True, kw_only=True):
    """The result of "apply" and "job".

    Attributes:
        job_id: The job's ID.
        progress: The progress messages after `JobParams.offset`, oldest first.
        result: The outcome; null while the job is running.
    """

    job_id: str
    progress: list[Message] = []
    result: ApplyResult | None = None
