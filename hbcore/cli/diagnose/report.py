"""`hbctl report`: list the outages and split brains of a period, from the recorded events of all nodes.

Each outage is shown with what was logged about its group and its node, and is attributed to no fault. The report
says which part of the period the history covers, because the outages of any other part are unknown. Passwords are
redacted, including any in the stored history.
"""

from __future__ import annotations

import functools
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import asdict

from hbcore.api.analysis.outages import (
    FAILURE_KINDS,
    Outage,
    format_downtime,
)
from hbcore.api.client.connection import ApiClient
from hbcore.api.client.history import ClusterHistory, HistoryCoverage
from hbcore.api.client.report import (
    Report,
    build_report,
    fetch_history,
    format_coverage,
    format_no_outages,
    list_totals,
)
from hbcore.api.errors import ControlError
from hbcore.api.requests.report import CollectPacemakerFiles
from hbcore.api.sanitize import sanitize_text
from hbcore.api.schema.status import ClusterStatus
from hbcore.cli import render
from hbcore.cli.changes import run_query
from hbcore.cli.command import Invocation, command, option
from hbcore.cli.operate.status import fetch_status, parse_time_option
from hbcore.cli.output import EXIT_OK, print_json, print_lines, print_notice
from hbcore.messages import format_message
from hbcore.messages.short_names import shorten_node_names
from hbcore.messages.time_format import format_datetime, format_time
from hbcore.redact import redact_secrets
from hbcore.trusted_paths import open_private

PAGE_WIDTH = 100
MAX_OUTAGES = 100  # in the text report; --json has no limit
MAX_STEPS = 6  # of each outage in the text report
SHOWN_STEP_KINDS = ("lost", "booted", "fence-failed", "fenced", "restarting", *FAILURE_KINDS)
PACEMAKER_DOWN_CODES = ("pcmk-stopped", "pcmk-tool-timeout", "pcmk-unreadable")  # its files can still be collected


@command
@option("--since", "start", metavar="TIME", default="2h", help="help-report-since")
@option("--until", "end", metavar="TIME", help="help-report-until")
@option("--output", metavar="FILE", help="help-report-output")
def report(invocation: Invocation, start: str, end: str | None, output: str | None) -> int:
    """Print the report, or write it to a file.

    Raises:
        ControlError: A time is invalid, the connection failed, or no node's history is available.
    """
    now = time.time()
    since, until = parse_time_option(start, now), parse_time_option(end, now) if end else now
    if until <= since:
        raise ControlError("bad-period", since=start)

    async def collect(client: ApiClient) -> tuple[ClusterStatus, ClusterHistory]:
        current = await fetch_status(invocation, client)
        return current, await fetch_history(client, current, since)

    try:
        status, history = invocation.query_api(collect)
    except ControlError as error:
        if not output or invocation.json or error.code not in PACEMAKER_DOWN_CODES:
            raise
        _write_report(invocation, output, [error.text], _collect_attachments(invocation, since, until))
        raise
    has_attachments = status.is_pacemaker and (invocation.json or bool(output))
    attachments = _collect_attachments(invocation, since, until) if has_attachments else {}
    document = build_report(history, status, since, until)
    names = status.short_names
    if invocation.json:
        print_json(_mask_secrets(asdict(document)) | ({"files": attachments} if attachments else {}))
        return EXIT_OK
    lines = [
        redact_secrets(shorten_node_names(line, names)) for line in format_report(document, history.coverage, status)
    ]
    if output:
        _write_report(invocation, output, lines, attachments)
    else:
        hint = ["", format_message("pcmk-report-attachments")] if status.is_pacemaker else []
        print_lines(render.wrap_lines([*lines, *hint], PAGE_WIDTH))
    return EXIT_OK


def _collect_attachments(invocation: Invocation, since: float, until: float) -> dict[str, str]:
    """Return the text of Pacemaker's configuration and logs by name, or a note on why they are missing."""
    try:
        files = run_query(invocation, CollectPacemakerFiles(since=since, until=until))
    except ControlError as error:
        return {"error": format_message("pcmk-report-no-attachments", reason=error.text)}
    return {
        name: "".join(f"{sanitize_text(line)}\n" for line in data.decode("utf-8", "replace").expandtabs().splitlines())
        for name, data in files.items()
    }


def _write_report(invocation: Invocation, output: str, lines: Sequence[str], attachments: Mapping[str, str]) -> None:
    with open(output, "w", opener=open_private) as file:
        file.writelines(f"{line}\n" for line in render.wrap_lines(lines, PAGE_WIDTH))
        file.writelines(f"\n===== {name} =====\n{text}" for name, text in attachments.items())
    print_notice(f"{invocation.tool}: {format_message('report-written', path=output)}")


_redact_repeated = functools.lru_cache(4096)(redact_secrets)  # the same names and texts recur in every outage


def _mask_secrets(value: Any) -> Any:
    match value:
        case str():
            return _redact_repeated(value)
        case msgspec.Struct():  # encoded at once, because thousands of outages would take far more memory as dicts
            return msgspec.Raw(msgspec.json.encode(_mask_secrets(asdict(value))))
        case list() | tuple():
            return [_mask_secrets(item) for item in value]
        case dict():
            # A secret is recognized by the words around it, which a message's separate arguments lack.
            return {key: _mask_secrets(item) for key, item in value.items() if not key.endswith("_ref")}
    return value


# -- Text report -------------------------------------------------------------------------------------------------------


def format_report(document: Report, coverage: HistoryCoverage, status: ClusterStatus) -> Iterator[str]:
    """Yield the lines of the report, not yet redacted or wrapped."""
    yield format_message(
        "report-title",
        cluster=status.display_name,
        since=format_datetime(document.since),
        until=format_datetime(document.until),
        node=status.node,
    )
    yield from format_coverage(document, coverage, status)
    split_brains = [f"{format_datetime(event.at)}  {event.text}" for event in document.split_brains]
    yield from _format_section("report-split-brains", split_brains)
    yield from _format_section("report-outages", list(_format_outages(document)))
    yield from _format_section("report-totals", list(_format_totals(document.outages, status)))
    yield ""
    yield format_message("report-see-also")


def _format_section(code: str, lines: Sequence[str]) -> Iterator[str]:
    if lines:
        yield ""
        yield format_message(code)
        yield from (f"  {line}" for line in lines)


def _format_outages(document: Report) -> Iterator[str]:
    outages = document.outages
    if not outages:
        yield format_no_outages(document)
    if len(outages) > MAX_OUTAGES:
        yield format_message("report-older", count=len(outages) - MAX_OUTAGES)
    for outage in outages[-MAX_OUTAGES:]:
        code = "report-outage" if outage.destination else "report-outage-ended"
        if outage.until is None:
            code = "report-outage-ongoing" if outage.is_confirmed else "report-outage-unconfirmed"
        at = format_datetime(outage.since)
        yield format_message(code, group=outage.title, at=at, duration=format_downtime(outage), node=outage.destination)
        steps: dict[str, float] = {}  # when each text was first logged
        for step in outage.steps:
            if step.kind in SHOWN_STEP_KINDS and step.text:
                steps.setdefault(step.text, step.at)
            elif step.reason:
                steps.setdefault(format_message("report-stop-reason", node=step.node, reason=step.text), step.at)
        yield from (f"  {format_time(at)}  {text}" for text, at in list(steps.items())[:MAX_STEPS])


def _format_totals(outages: Sequence[Outage], status: ClusterStatus) -> Iterator[str]:
    for total in list_totals(outages, status):
        code = "report-total-planned" if total.planned else "report-total"
        yield format_message(code, group=total.group, duration=total.downtime, planned=total.planned)
