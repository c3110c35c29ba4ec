"""Validate, preview and apply administrative requests on this host.

Every front end ends up here, whether hbctl runs on the node, connects over SSH, or a client uses the daemon's API. The
requests run with the privileges of this process. The handlers are in `hbcore.admin.handlers`.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar, cast

import msgspec

from hbcore.admin import local_daemon
from hbcore.api.client.pacemaker_launcher import is_pacemaker_host
from hbcore.api.command_support import HBCORED, IMAGE_REFUSALS, PACEMAKER, require_command
from hbcore.api.errors import ControlError
from hbcore.api.requests.adoption import ResourceRef
from hbcore.api.requests.base import AdminRequest, ChangeRequest, QueryRequest
from hbcore.api.requests.migration import BeginMigration
from hbcore.api.requests.roll import PreviewRoll
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard
from hbcore.api.schema.replication import ConfigFinding
from hbcore.api.server.connection import sanitize_reason
from hbcore.host.storage import migration_files
from hbcore.host.storage.atomic_file import StateFileError
from hbcore.host.storage.config_versions import VersionStore
from hbcore.messages.coded_text import coded
from hbcore.model.config import ClusterConfig, Problem
from hbcore.paths import get_config_dir, get_state_dir, is_in_image, is_present

T = TypeVar("T")
ProgressCallback = Callable[[Message], object]
# The modules of `hbcore.api.requests` whose changes every node validates.
_REPLICATED = (
    "alert", "config", "config_files", "constraint", "fence", "group", "health_check", "link", "load_balancer", "nodes",
    "resource", "risk",
)  # fmt: skip


class AdminContext(msgspec.Struct, frozen=True, kw_only=True):
    """Where and on whose behalf a request is handled.

    Attributes:
        config_dir: The absolute path of the configuration directory.
        is_pacemaker: Pacemaker manages this host, so the cluster's configuration is the CIB.
        local_only: Change only this node's files, even if the cluster is running.
        wait: After loading a change, wait until it has taken effect.
        user: The user to record as the author of a change; "" for the user who started this process.
        reason: The operator's comment on a change.
        command: The equivalent command line of a change. This module fills it in.
        is_confirmed: The plan is about to be applied, so nobody will read its warnings. This module sets it.
    """

    config_dir: Path
    is_pacemaker: bool = False
    local_only: bool = False
    wait: bool = True
    user: str = ""
    reason: str = ""
    command: str = ""
    is_confirmed: bool = False

    @property
    def engine(self) -> str:
        return PACEMAKER if self.is_pacemaker else HBCORED

    @property
    def store(self) -> VersionStore:
        return VersionStore(self.config_dir)

    def read_files(self) -> dict[str, bytes | None]:
        """Complete any interrupted change, and return the configuration files as `VersionStore.read_files` does."""
        self.store.complete_pending()
        return self.store.read_files()

    def read_cluster_name(self) -> str:
        """Return the name of hbcored's cluster, or "" if there is no such configuration."""
        with contextlib.suppress(ControlError, OSError):
            return "" if self.is_pacemaker else self.load_draft()[0].display_name
        return ""

    def load_draft(self) -> tuple[ClusterConfig, tuple[Problem, ...]]:
        """Return as much of the committed configuration as can be parsed, and its problems.

        Raises:
            ControlError: There is no configuration, or hbcore.yaml cannot be read at all.
        """
        from hbcore.admin.load_config import read_committed_files
        from hbcore.config.load import load_config  # slow to load

        loaded = load_config(self.config_dir, committed=read_committed_files(self.config_dir))
        if loaded.draft is None or not is_present(self.config_dir / "ha.cf"):
            raise ControlError("config-no-files", path=self.config_dir)
        for problem in loaded.problems:
            if problem.location.file == "hbcore.yaml" and problem.code in ("yaml-syntax", "file-unreadable"):
                error = coded(problem.code, **dict(problem.args))
                raise ControlError("problem-at", location=f"hbcore.yaml:{problem.location.line}", text=error)
        return loaded.draft, loaded.problems


def build_context(config_dir: str | None, *, local_only: bool) -> AdminContext:
    """Return the context for a user's own requests. Without `config_dir`, they concern this host's cluster."""
    return AdminContext(
        config_dir=Path(config_dir or get_config_dir()).absolute(),
        is_pacemaker=not config_dir and is_pacemaker_host(),
        local_only=local_only,
    )


class ChangePlan(msgspec.Struct, frozen=True):
    """A validated change. Creating a plan modifies nothing.

    Attributes:
        preview: What the change would do.
        apply: Makes the change and waits for it to take effect, reporting progress through its argument. It is called
            only if the preview has changes and no errors, and raises `ControlError` on failure.
        base_changed_code: The message code of the refusal if the confirmed preview had another `base`.
        running_on: The nodes on which the resources that it adds already run, the best one to keep them first.
        adopted: The node of each resource that it adds and that keeps running there without a restart.
    """

    preview: DraftResult
    apply: Callable[[ProgressCallback], ApplyResult]
    base_changed_code: str = "review-changed"
    running_on: Sequence[str] = ()
    adopted: Mapping[ResourceRef, str] = {}

    def add_findings(self, findings: Sequence[ConfigFinding], *, replaces: Sequence[str] = ()) -> ChangePlan:
        """Return this plan with further findings for all nodes, and without those whose code is in `replaces`."""
        by_node = {}
        for node, found in (self.preview.findings or {"": []}).items():
            kept = [finding for finding in found if finding.code not in replaces]
            by_node[node] = [*kept, *findings]
        return msgspec.structs.replace(self, preview=msgspec.structs.replace(self.preview, findings=by_node))

    def add_hazard(self, hazard: Hazard | None) -> ChangePlan:
        """Return this plan with a hazard, if there is one. It is part of `base`, so no harmless preview confirms it."""
        if hazard is None:
            return self
        base = f"{self.preview.base} {hazard.message.code} {hazard.name}"
        return msgspec.structs.replace(self, preview=msgspec.structs.replace(self.preview, hazard=hazard, base=base))


@functools.singledispatch
def plan_change(request: ChangeRequest, context: AdminContext) -> ChangePlan:
    """Plan a change on a host that hbcored manages. Handlers register with this function."""
    raise ControlError("command-unsupported", command=type(request).__name__)


@functools.singledispatch
def plan_pacemaker_change(request: ChangeRequest, context: AdminContext) -> ChangePlan:
    """Plan a change on a host that Pacemaker manages. A handler that suits both backends registers with both."""
    raise ControlError("command-unsupported", command=type(request).__name__)


@functools.singledispatch
def answer_query(request: QueryRequest[Any], context: AdminContext) -> Any:
    """Return the result of a query. Handlers register with this function."""
    raise AssertionError(f"no handler for {type(request).__name__}")


def run_query(request: QueryRequest[T], context: AdminContext) -> T:
    """Answer a query. Raises ControlError if it is invalid or fails."""
    _require_support(request, context)
    with _convert_os_errors():
        return cast(T, answer_query(_load_handler(request), context))


def preview_change(request: ChangeRequest, context: AdminContext) -> DraftResult:
    """Return what a change would do, or why it is refused. Nothing is modified."""
    return preview_with_plan(request, context)[0]


def preview_with_plan(request: ChangeRequest, context: AdminContext) -> tuple[DraftResult, ChangePlan | None]:
    """Return the result of `preview_change`, and the plan for `apply_change` unless planning has failed."""
    try:
        plan = _plan(request, context)
        return msgspec.structs.replace(plan.preview, cluster=plan.preview.cluster or context.read_cluster_name()), plan
    except ControlError as error:
        return DraftResult(command=request.format_command(), refusal=error.message), None


def _start_helpers(request: ChangeRequest, context: AdminContext) -> contextlib.AbstractContextManager[None]:
    """Have all nodes load the code that validates a change, while this process loads the code that plans it."""
    is_replicated = not context.is_pacemaker and not context.local_only and _get_topic(request) in _REPLICATED
    if is_replicated and context.config_dir.resolve() == get_config_dir().resolve():
        return local_daemon.announce_change()
    return contextlib.nullcontext()


def apply_change(
    request: ChangeRequest,
    context: AdminContext,
    base: str,
    on_progress: ProgressCallback,
    plan: ChangePlan | None = None,
) -> ApplyResult:
    """Plan a change again and apply it. The result has a `refusal` if that fails.

    Args:
        request: The change.
        context: Where to apply it.
        base: The `DraftResult.base` of the preview that the user confirmed. The change is refused if it is outdated.
        on_progress: Called before each step that may take long.
        plan: The plan of that preview, if it was made just now. Planning again would then only repeat it.
    """
    try:
        plan = plan or _plan(request, msgspec.structs.replace(context, is_confirmed=True))
        if plan.preview.refusal is not None:
            return ApplyResult(refusal=plan.preview.refusal)
        if plan.preview.has_errors:
            raise ControlError("review-refused")
        if not plan.preview.changed:
            return ApplyResult()
        if plan.preview.base != base:
            if plan.preview.base.partition(" ")[0] == base.partition(" ")[0]:  # only the hazard differs
                raise ControlError("state-changed")
            raise ControlError(plan.base_changed_code, name=context.config_dir)
        with _convert_os_errors():
            return plan.apply(on_progress)
    except ControlError as error:
        return ApplyResult(refusal=error.message)


def _plan(request: ChangeRequest, context: AdminContext) -> ChangePlan:
    with _convert_os_errors(), _start_helpers(request, context):
        request = _load_handler(request)
        reason = context.reason and sanitize_reason(context.reason)  # which is slow to load
        context = msgspec.structs.replace(context, command=request.format_command(), reason=reason)
        _check_no_migration(request, context)
        _require_support(request, context)
        return (plan_pacemaker_change if context.is_pacemaker else plan_change)(request, context)


def _require_support(request: AdminRequest, context: AdminContext) -> None:
    command = request.COMMAND.partition(" --")[0]
    require_command(command, context.engine)
    # The other queries of these commands only describe the node, and the TUI sends some of them unasked.
    if command in IMAGE_REFUSALS and isinstance(request, ChangeRequest | PreviewRoll) and is_in_image():
        raise ControlError(IMAGE_REFUSALS[command], command=command)


def _check_no_migration(request: ChangeRequest, context: AdminContext) -> None:
    """Refuse a change to this host's cluster while it is between two cluster managers."""
    is_own = request.COMMAND == BeginMigration.COMMAND or context.config_dir.resolve() != get_config_dir().resolve()
    if not is_own and migration_files.read_step(get_state_dir()) not in ("", "verify", "finish", "cleanup"):
        raise ControlError("migration-in-progress")


@contextlib.contextmanager
def _convert_os_errors() -> Iterator[None]:
    """Report a failed system call or an undecodable file like any other refusal, so that handlers need not."""
    try:
        yield
    except OSError as error:
        raise ControlError.from_os_error(error) from None
    except StateFileError as error:
        raise ControlError(error.code, **error.details) from None


def _get_topic(request: AdminRequest) -> str:
    """Return the name of a request's module, which is also that of its handler's."""
    return type(request).__module__.rpartition(".")[2]


RequestT = TypeVar("RequestT", bound=AdminRequest)


def _load_handler(request: RequestT) -> RequestT:
    """Import the handler of a request, and return the request as a remote node would decode it.

    Decoding enforces the limits in the field types, which constructing a request in this process does not.
    """
    importlib.import_module(f"hbcore.admin.handlers.{_get_topic(request)}")
    try:
        return decode(msgspec.json.encode(request), type(request))
    except MalformedMessageError as error:
        raise ControlError("draft-invalid", reason=error) from None
