"""Turn new contents of the configuration files into a plan that distributes and loads them on all nodes."""

from __future__ import annotations

from hbcore.admin.change import changeset
from hbcore.admin.change.changeset import Changeset
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema import ApplyResult, DraftResult, Message
from hbcore.host.storage.config_versions import FileContents, compute_shared_digest


def plan_file_change(context: AdminContext, before: FileContents, after: FileContents) -> ChangePlan:
    """Validate a change of the configuration files on every node, and return its plan.

    Args:
        context: The request's context.
        before: The result of `AdminContext.read_files`.
        after: The new contents by file name, including any new secret files.

    Raises:
        ControlError: See `changeset.prepare`.
    """
    draft = changeset.prepare(
        context.config_dir, context.store, before, after, local_only=context.local_only
    ).add_forecast()
    return ChangePlan(build_preview(draft, context), lambda on_progress: _apply(draft, context, on_progress))


def build_preview(draft: Changeset, context: AdminContext) -> DraftResult:
    """Return the diff, findings and effects of a changeset."""
    groups = draft.rollout.groups if draft.rollout else {}
    return DraftResult(
        command=context.command,
        files=draft.diff_files(),
        findings={node: result.findings for node, result in draft.validations.items()},
        stops=draft.removed_groups if draft.rollout else [],
        deferred=draft.deferred_groups,
        down=draft.down_nodes,
        effects=list(draft.effects),
        display_names={name: group.display_name for name, group in groups.items()},
        base=compute_shared_digest(draft.before),
    )


def _apply(draft: Changeset, context: AdminContext, on_progress: ProgressCallback) -> ApplyResult:
    version = draft.write(context.command, context.reason, context.user)
    messages = [make_message("review-written", version=version, names=", ".join(draft.changed_files))]
    if (rollout := draft.rollout) is None:
        return ApplyResult(changed=True, version=version, messages=[*messages, make_message("review-next")])
    refusal = None
    try:
        on_progress(make_message("review-loading"))
        draft.reload()
        messages.append(make_message("review-loaded", nodes=", ".join((*rollout.peers, rollout.local_node))))
        if context.wait:
            draft.verify(lambda text: on_progress(Message(code="waiting", text=text)))
    except ControlError as error:
        refusal = error.message
    # The preview listed the nodes that were already down; these went down after validating the change.
    messages += [make_message("review-down", node=node) for node in draft.down_nodes if node in draft.validations]
    digest = draft.validations[rollout.local_node].config_digest
    return ApplyResult(changed=True, refusal=refusal, version=version, config_digest=digest, messages=messages)
