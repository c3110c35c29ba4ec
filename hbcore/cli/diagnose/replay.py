"""`hbctl replay`: run recordings through a node's engine, and print the decisions and any differences."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator

import msgspec

from hbcore import __version__
from hbcore.api.requests.replay import ReplayRecordings, ReplayResult
from hbcore.cli.changes import run_query
from hbcore.cli.command import Invocation, argument, command, option
from hbcore.cli.operate.status import parse_time_option
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime

DEFAULT_SINCE_S = 3600.0
MAX_LINE_CHARS = 2000


@command
@argument("file", required=False, help="help-replay-file")
@option("--since", metavar="TIME", help="help-replay-since")
def replay(invocation: Invocation, file: str | None, since: str | None) -> int:
    """Return 0 if all steps match, otherwise 1."""
    if since:
        since_s = parse_time_option(since, time.time())
    else:
        since_s = 0.0 if file else time.time() - DEFAULT_SINCE_S
    path = os.path.abspath(file) if file and not invocation.host else file or ""
    results = run_query(invocation, ReplayRecordings(file=path, since=since_s))
    for result in results:
        if invocation.json:
            print_json({"identical": result.is_identical, **msgspec.structs.asdict(result)})
        else:
            print_lines([line[:MAX_LINE_CHARS].replace("\n", " ") for line in _format_result(result)])
    return EXIT_OK if all(result.is_identical for result in results) else EXIT_FAILURE


def _format_result(result: ReplayResult) -> Iterator[str]:
    yield format_message("replay-file", path=result.path, node=result.node, release=result.release)
    if result.release != __version__:
        yield format_message("replay-other-release", recorded_version=result.release, current_version=__version__)
    if result.recorded is not None:
        yield format_message("replay-as-recorded", recorded_version=result.release)
    for decision in result.decisions if result.recorded is None else result.recorded:
        yield f"  {_format_time(decision.at)}  {decision.text}"
    if result.first_difference is not None:
        yield format_message(
            "replay-differs", steps=result.steps, count=result.differing, at=_format_time(result.first_difference.at)
        )
        for code, texts in (
            ("replay-recorded", result.first_difference.recorded),
            ("replay-replayed", result.first_difference.replayed),
        ):
            for text in texts or [format_message("replay-nothing")]:
                yield format_message(code, effect=text)
    if result.error:
        yield format_message("replay-aborted", reason=result.error)
    elif result.is_identical:
        code = "replay-same" if result.decisions else "replay-quiet"
        yield format_message(code, steps=result.steps, decisions=len(result.decisions))


def _format_time(at: float) -> str:
    """Format Unix seconds with milliseconds, because decisions follow each other quickly."""
    return f"{format_datetime(at)}.{int(at * 1000) % 1000:03}"
