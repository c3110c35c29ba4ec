"""Show a provisioning plan, ask for confirmation, run it and print the result, for `cluster setup` and `node add`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager
from typing import Any

from hbcore.admin.channel import AdminChannel, open_channel
from hbcore.admin.provision.hosts import is_local_root
from hbcore.admin.provision.plan import WAIT_TIMEOUT_S, ProvisionOutcome, ProvisionPlan
from hbcore.api.errors import ControlError
from hbcore.api.schema.base import Message
from hbcore.cli.command import Invocation
from hbcore.cli.diagnose.doctor import finding_to_json, format_finding
from hbcore.cli.output import EXIT_CODES, EXIT_FAILURE, EXIT_OK, ask_yes_no, print_json, print_lines, print_notice
from hbcore.messages import format_message


def open_host(invocation: Invocation, host: str) -> AbstractContextManager[AdminChannel]:
    """Open a channel to [USER@]HOST[:PORT]. root needs no SSH access to the machine on which it runs hbctl."""
    return open_channel(None) if is_local_root(invocation.parse_host(host)) else invocation.open_channel(host)


def report_progress(invocation: Invocation, message: Message) -> None:
    if not invocation.json:
        print_notice(message.text)


def run_plan(invocation: Invocation, plan: ProvisionPlan, *, announced: tuple[str, ...] = ()) -> int:
    """Review and run a plan, and return the exit code.

    Args:
        invocation: The shared options.
        plan: The plan.
        announced: Lines for what its verification does that needs confirmation, like its steps.
    """
    findings: dict[str, list[dict[str, Any]]] = {}
    for finding in plan.findings:
        findings.setdefault(finding.node, []).append(finding_to_json(finding))
    steps = [
        {"node": step.node, "code": message.code, "text": message.text}
        for step in plan.steps
        for message in step.descriptions
    ]
    report = {"changed": False, "nodes": plan.nodes, "joined": None, "files": plan.files, "findings": findings}
    report |= {"summary": plan.summary, "steps": steps, "messages": [], "missing": [], "offers": []}
    try:
        if plan.has_errors:
            errors = [finding for finding in plan.findings if finding.severity == "error"]
            if not invocation.json:
                print_notice("\n".join(line for finding in errors for line in format_finding(finding)))
            raise ControlError("setup-refused")
        if not invocation.json:
            print_lines([*_format_plan(plan), *announced])
        if invocation.dry_run:
            report["changed"] = bool(plan.steps)
            lines = [format_message("action-dry-run" if plan.steps else "show-nothing")]
        else:
            _confirm(invocation, plan, has_more=bool(announced))
            outcome = _execute(invocation, plan, report)
            report |= {"joined": outcome.joined, "messages": outcome.messages, "missing": outcome.missing}
            report["offers"] = outcome.offers
            lines = list(_format_outcome(plan, outcome))
    except ControlError as error:
        if not invocation.json:
            raise
        print_json({**report, "error": error.message})
        return EXIT_CODES.get(error.code, EXIT_FAILURE)
    if invocation.json:
        print_json(report)
    else:
        print_lines(lines)
    return EXIT_OK


def _format_plan(plan: ProvisionPlan) -> Iterator[str]:
    yield from (line for finding in plan.findings for line in format_finding(finding))
    for name, lines in plan.files.items():
        yield from (name, *lines)
    yield from (message.text for message in plan.summary)
    if plan.steps:
        yield format_message("setup-steps")
    yield from (f"  {step.node}: {message.text}" for step in plan.steps for message in step.descriptions)


def _confirm(invocation: Invocation, plan: ProvisionPlan, *, has_more: bool) -> None:
    if invocation.is_interactive:
        if (plan.steps or has_more) and not ask_yes_no(format_message("action-confirm")):
            raise ControlError("action-no-changes")
    elif plan.stopped_units and not invocation.yes:
        raise ControlError("setup-needs-yes", units=", ".join(plan.stopped_units))


def _execute(invocation: Invocation, plan: ProvisionPlan, report: dict[str, Any]) -> ProvisionOutcome:
    def on_progress(message: Message) -> None:
        report_progress(invocation, message)

    def on_step(index: int) -> None:
        step = plan.steps[index]
        report["changed"] = index > 0
        on_progress(Message(code="setup-step", text=f"[{index + 1}/{len(plan.steps)}] {step.node}: {step.text}"))

    try:
        plan.run_steps(on_step, on_progress, invocation.reason)
    except ControlError as error:
        raise ControlError(error.code, format_message("setup-resume", error=error.text.rstrip("."))) from None
    report["changed"] = bool(plan.steps)
    if not invocation.wait:
        return ProvisionOutcome(False, [], [])
    return plan.verify(on_progress, invocation.timeout_s or WAIT_TIMEOUT_S)


def _format_outcome(plan: ProvisionPlan, outcome: ProvisionOutcome) -> Iterator[str]:
    if not plan.steps:
        yield format_message("show-nothing")
    yield from (message.text for message in outcome.messages)
    if outcome.missing:
        yield format_message("setup-missing")
    yield from (f"  {message.text}" for message in outcome.missing)
    yield from (message.text for message in outcome.offers)
