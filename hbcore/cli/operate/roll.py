"""`hbctl cluster roll`: run a command on each node in turn and reboot it, or follow, resume or abandon that."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence

import click
import msgspec

from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.api.analysis.roll_progress import RollProgress, describe_outcome, describe_work
from hbcore.api.client.connection import ApiClient
from hbcore.api.client.roll import POLL_INTERVAL_S, RollChange, RollSession
from hbcore.api.client.target import parse_socket
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.roll import (
    DEFAULT_TIMEOUT_S,
    MAX_COMMAND_BYTES,
    MAX_TIMEOUT_S,
    RollLogEntry,
    RollOptions,
    parse_placements,
)
from hbcore.api.schema.changes import ApplyResult
from hbcore.cli.changes import review_plan
from hbcore.cli.command import DurationType, Invocation, command, job_options, option
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines, print_notice
from hbcore.cli.prompts import get_host_key_prompt
from hbcore.messages import format_message
from hbcore.messages.time_format import format_time


@command
@option("--run", metavar="COMMAND", help="help-roll-run")
@option("--reboot", is_flag=True, help="help-roll-reboot")
@option("--stop-manual", is_flag=True, help="help-roll-stop-manual")
@option("--place", metavar="GROUP=NODE", multiple=True, help="help-roll-place")
@option("--skip", metavar="NODE", multiple=True, help="help-roll-skip")
@option("--timeout", metavar="DURATION", type=DurationType(MAX_TIMEOUT_S), help="help-roll-timeout")
@option("--follow", is_flag=True, help="help-roll-follow")
@option("--resume", is_flag=True, help="help-roll-resume")
@option("--abandon", is_flag=True, help="help-roll-abandon")
@job_options
def roll(
    invocation: Invocation,
    run: str | None,
    reboot: bool,
    stop_manual: bool,
    place: Sequence[str],
    skip: Sequence[str],
    timeout: float | None,
    follow: bool,
    resume: bool,
    abandon: bool,
) -> int:
    options = RollOptions(
        run=_encode_command(run),
        reboot=reboot,
        stop_manual=stop_manual,
        place=_parse_placements(place),
        skip=list(skip),
        timeout=max(1, round(timeout or DEFAULT_TIMEOUT_S)),
    )
    is_new = bool(options.run or reboot)
    if is_new + follow + resume + abandon != 1 or (not is_new and options != RollOptions()):
        raise click.UsageError(format_message("roll-usage"))
    with asyncio.Runner() as runner:
        follower = _Follower(invocation, runner)
        try:
            if follow:
                return follower.attach()
            if abandon:
                return follower.review(runner.run(follower.session.plan_abandon()), is_abandoning=True)
            return follower.review(
                runner.run(follower.session.plan_resume() if resume else follower.session.plan_start(options))
            )
        finally:
            runner.run(follower.session.close())


def _encode_command(text: str | None) -> bytes:
    """Return the bytes that the user has typed. An empty command is usually an unset shell variable."""
    data = os.fsencode(text or "")
    if (text is not None and not text.strip()) or len(data) > MAX_COMMAND_BYTES:
        raise click.UsageError(format_message("roll-bad-command"))
    return data


def _parse_placements(words: Sequence[str]) -> dict[str, str]:
    try:
        return parse_placements(words)
    except ControlError as error:
        raise click.UsageError(str(error)) from None


class _Follower:
    """Prints the nodes' logs until the roll ends. With --json, they go to stderr as one object per line."""

    def __init__(self, invocation: Invocation, runner: asyncio.Runner) -> None:
        self._invocation = invocation
        self._runner = runner
        self._entries: list[tuple[str, RollLogEntry]] = []
        status = invocation.query_api(ApiClient.get_status)
        entry = invocation.target or parse_socket(None)
        if entry.is_local and entry.socket is None:  # --sudo
            entry = msgspec.structs.replace(parse_socket(None), sudo=True)
        prompt = get_host_key_prompt()
        self.session = RollSession(
            status,
            {status.node: entry},
            lambda node, item: self._entries.append((node, item)),
            tool=invocation.tool,
            host_key_prompt=prompt,
            may_log_in=prompt is not None,
        )

    def review(self, change: RollChange, *, is_abandoning: bool = False) -> int:
        def apply(on_progress: ProgressCallback) -> ApplyResult:
            self._entries.clear()  # those of an earlier roll or attempt
            self._runner.run(change.apply(self._invocation.reason))
            return self._follow(is_abandoning=is_abandoning)

        return review_plan(self._invocation, ChangePlan(change.preview, apply))

    def attach(self) -> int:
        progress = self._runner.run(self.session.require_latest())
        roll_id = progress.record.id
        self._entries[:] = [item for item in self._entries if self.session.get_roll_id(item[0]) == roll_id]
        if not self._invocation.json:
            print_lines([describe_work(progress.record.plan).text])
        result = self._follow()
        if self._invocation.json:
            error = {"error": result.refusal} if result.refusal else {}
            print_json({"changed": False, "messages": result.messages, **result.details, **error})
        else:
            print_lines(message.text for message in result.messages)
            if result.refusal is not None:
                print_notice(f"{self._invocation.tool}: {result.refusal.text}")
        return EXIT_FAILURE if result.refusal else EXIT_OK

    def _follow(self, *, is_abandoning: bool = False) -> ApplyResult:
        try:
            progress = self._runner.run(self._print_until_idle())
        except KeyboardInterrupt:
            print_notice(format_message("roll-continues"))
            raise
        nodes = [{"node": node.turn.node, "step": node.step} for node in progress.nodes]
        failure = make_message("roll-stopped", reason=progress.failure.coded) if progress.failure else None
        if progress.state == "abandoned" and not is_abandoning:  # a script must not go on as if all nodes were done
            failure = describe_outcome(progress)
        messages = [] if failure else [describe_outcome(progress)]
        return ApplyResult(
            changed=True,
            refusal=failure,
            messages=[*messages, *progress.leftovers],
            details={"state": progress.state, "nodes": nodes},
        )

    async def _print_until_idle(self) -> RollProgress:
        had_answer = True
        while True:
            self._print_entries()
            progress = self.session.progress
            if progress is None:
                raise ControlError("roll-never")
            if not self._invocation.wait or not progress.is_under_way:
                return progress
            await asyncio.sleep(POLL_INTERVAL_S)
            await self.session.refresh()
            if had_answer and not self.session.has_answer:
                print_notice(format_message("roll-no-answer"))
            had_answer = self.session.has_answer

    def _print_entries(self) -> None:
        order = self.session.progress.record.plan.order if self.session.progress else []
        for node, entry in sorted(self._entries, key=lambda item: order.index(item[0]) if item[0] in order else 0):
            if self._invocation.json:
                print_notice(msgspec.json.encode({"node": node, **msgspec.to_builtins(entry)}).decode())
            elif entry.message is not None:
                print_notice(f"{format_time(entry.at)} {node}: {entry.message.text}")
            else:
                print_notice(f"{format_time(entry.at)} {node} | {entry.output}")
        self._entries.clear()
