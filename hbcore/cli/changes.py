"""Preview a change request, ask for confirmation, apply it and print the result.

On a terminal, nothing is changed until the user confirms, unless --yes or --json is given. Without a terminal, the
change is made, unless it restarts a resource or needs consent (`hbcore.cli.consent`): that requires --yes.
--yes never confirms that the other servers are stopped, or that a service may run twice, because scripts pass it
routinely.
"""

from __future__ import annotations

import shutil
import sys
import threading
from collections.abc import Iterator
from typing import TypeVar

import msgspec

from hbcore.admin.channel import AdminChannel
from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.api.client.last_command import forget_last_command
from hbcore.api.errors import ControlError
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.requests.group import AddGroup
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult, FencingQuestion, OverlapQuestion
from hbcore.cli import render
from hbcore.cli.command import Invocation
from hbcore.cli.consent import announce_cluster, ask_name, require_consent
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, ask_yes_no, print_json, print_lines, print_notice
from hbcore.cli.undo_hint import offer_undo
from hbcore.messages import format_message
from hbcore.messages.i18n import _

SLOW_LOAD_S = 3.0
OTHERS_STOPPED = "others-stopped"  # typed in place of the option of that name

T = TypeVar("T")


def run_query(invocation: Invocation, request: QueryRequest[T]) -> T:
    """Return the result of a query on the invocation's target. Raises ControlError on failure."""
    with invocation.open_channel() as channel:
        return channel.query(request)


def run_change(invocation: Invocation, request: ChangeRequest) -> int:
    """Make a change on the invocation's target, and return the exit code.

    Raises:
        ControlError: The change was refused or declined, or failed before anything was changed.
    """
    with invocation.open_channel(is_unattended=not invocation.can_ask) as channel:
        return review_and_apply(invocation, channel, request)


def review_and_apply(invocation: Invocation, channel: AdminChannel, request: ChangeRequest) -> int:
    """Like `run_change`, on a channel that is already open."""
    preview = channel.preview(request)
    if exclusive := ask_exclusive(invocation, preview.overlap):
        request = request.with_exclusive(exclusive)
        preview = channel.preview(request)
    if isinstance(request, AddGroup) and (offer := preview.storage_fencing) and _can_ask(invocation):
        is_wanted = _ask_question(offer, "fencing-offer-prompt")
        request = msgspec.structs.replace(request, storage_fencing="yes" if is_wanted else "no")
        preview = channel.preview(request)
    return review_plan(invocation, plan_remote_change(invocation, channel, request, preview))


def plan_remote_change(
    invocation: Invocation, channel: AdminChannel, request: ChangeRequest, preview: DraftResult
) -> ChangePlan:
    """Return the plan that applies a previewed request through the channel."""

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        return channel.apply(request, preview.base, on_progress, reason=invocation.reason, wait=invocation.wait)

    return ChangePlan(preview, apply)


def ask_exclusive(invocation: Invocation, overlap: OverlapQuestion | None) -> str:
    """Ask whether two copies of a service may run at once, and return the group's `exclusive`: "true" or "false".

    Returns "" if there is no question or nobody to ask. A dry run never asks.
    """
    if overlap is None or not _can_ask(invocation):
        return ""
    return "false" if _ask_question(overlap, "overlap-prompt") else "true"


def _can_ask(invocation: Invocation) -> bool:
    return invocation.is_interactive and not invocation.dry_run


def _ask_question(question: OverlapQuestion | FencingQuestion, prompt_code: str) -> bool:
    lines = [
        question.question.text,
        question.advice.text,
        "  " + format_message("overlap-if-no", outcome=question.if_no.text),
        "  " + format_message("overlap-if-yes", outcome=question.if_yes.text),
    ]
    print_notice("\n".join(render.wrap_lines(lines, shutil.get_terminal_size().columns)))
    return ask_yes_no(format_message(prompt_code))


def review_plan(invocation: Invocation, plan: ChangePlan) -> int:
    """Like `run_change`, for a plan that was made in this process, such as one that involves several hosts."""
    preview = plan.preview
    result = ApplyResult()
    _raise_refusal(preview.refusal)
    if not invocation.json and not preview.has_errors:
        print_lines(format_preview(preview))
    if preview.changed and not preview.has_errors and not invocation.dry_run:
        _require_confirmation(invocation, preview)
        forget_last_command()
        result = plan.apply(lambda message: None) if invocation.json else _apply_with_progress(plan)
        if not result.changed:
            _raise_refusal(result.refusal)
    undo_hint = offer_undo(invocation, preview.command, result.undo_id)
    _print_outcome(invocation, preview, result)
    if not invocation.json:
        print_lines(undo_hint)
    return EXIT_FAILURE if preview.has_errors or result.refusal else EXIT_OK


def _apply_with_progress(plan: ChangePlan) -> ApplyResult:
    """Apply a plan and print its progress. Loading is part of every change, so it is mentioned only if it is slow."""
    timers: list[threading.Timer] = []

    def cancel_timers() -> None:
        while timers:
            timers.pop().cancel()

    def print_progress(message: Message) -> None:
        cancel_timers()
        if message.code == "review-loading":
            timers.append(threading.Timer(SLOW_LOAD_S, print_notice, [message.text]))
            timers[0].start()
        else:
            print_notice(message.text)

    try:
        return plan.apply(print_progress)
    finally:
        cancel_timers()


def _require_confirmation(invocation: Invocation, preview: DraftResult) -> None:
    assumption = None if invocation.others_stopped else preview.assumption
    if invocation.is_interactive or (invocation.can_ask and (assumption or preview.hazard)):
        announce_cluster(preview.cluster)
    if assumption is not None:
        if not invocation.can_ask:
            raise ControlError("local-unconfirmed", assumption=assumption.coded)
        if not ask_name(OTHERS_STOPPED):
            raise ControlError("action-no-changes")
    if (hazard := preview.hazard) is not None:
        require_consent(invocation, hazard.message, hazard.name)
    elif invocation.is_interactive:
        if assumption is None and not ask_yes_no(format_message("action-confirm")):
            raise ControlError("action-no-changes")
    elif not invocation.yes and not invocation.is_routine:
        _raise_refusal(preview.unconfirmed)
        if preview.has_restarts:
            raise ControlError("restart-unconfirmed")


def _raise_refusal(refusal: Message | None) -> None:
    if refusal is not None:
        raise ControlError.from_message(refusal)


def _print_outcome(invocation: Invocation, preview: DraftResult, result: ApplyResult) -> None:
    if invocation.json:
        would_change = invocation.dry_run and preview.changed and not preview.has_errors
        outcome = {
            "changed": result.changed or would_change,
            "version": result.version or None,
            "undo_id": result.undo_id,
            "messages": result.messages,
        }
        error = ControlError("review-refused").message if preview.has_errors else result.refusal
        hidden = ("base", "cluster", "refusal", "unconfirmed", "overlap", "storage_fencing")
        shown = {name: value for name, value in msgspec.to_builtins(preview).items() if name not in hidden}
        shown |= shown.pop("details", {}) | result.details
        print_json({**outcome, **shown, **({"error": error} if error else {})})
    elif preview.has_errors:
        print_notice("\n".join([*format_findings(preview, ("error",)), format_message("review-refused")]))
    elif not preview.changed:
        print_lines([format_message("show-nothing")])
    elif invocation.dry_run:
        print_lines([format_message("action-dry-run")])
    else:
        print_lines(message.text for message in result.messages)
        if result.refusal is not None:
            print_notice(f"{invocation.tool}: {result.refusal.text}")


def format_preview(preview: DraftResult) -> Iterator[str]:
    """Yield the lines that show a change: its effects first, then its steps, settings, diff and any warnings."""
    names = preview.display_names
    yield from render.format_effects(preview.effects, render.Colorizer(sys.stdout), names)
    if preview.deletes:
        yield format_message("review-deletes", groups=", ".join(names.get(group, group) for group in preview.deletes))
    yield from (step.text for step in preview.steps)
    yield from (f"{item.key} {item.old or _('none')} -> {item.new or _('none')}" for item in preview.settings)
    for name, lines in preview.files.items():
        yield from (name, *lines)
    yield from format_findings(preview, ("warning", "note"))
    yield from (format_message("review-down", node=node) for node in preview.down)
    yield from (format_message("review-stops", group=names.get(group, group)) for group in preview.stops)
    if preview.assumption is not None:
        yield preview.assumption.text
    if preview.hazard is not None:
        yield preview.hazard.message.text


def format_findings(preview: DraftResult, severities: tuple[str, ...]) -> list[str]:
    """Return a line for each distinct finding, prefixed with node names unless all nodes report it."""
    nodes_by_line: dict[str, list[str]] = {}
    for node, findings in preview.findings.items():
        for finding in findings:
            if finding.severity in severities:
                line = f"{finding.location}: {format_message(f'severity-{finding.severity}')}: {finding.text}"
                nodes_by_line.setdefault(line, []).append(node)
    return [
        line if len(nodes) == len(preview.findings) else f"{', '.join(nodes)}: {line}"
        for line, nodes in nodes_by_line.items()
    ]
