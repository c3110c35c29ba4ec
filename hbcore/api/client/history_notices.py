"""Say what the history lacks, in the same words for `hbctl report` and `hbctl events`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hbcore.api.client.history import HistoryCoverage
from hbcore.api.schema.events import Period
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime

MAX_GAPS = 10  # `hbctl report --json` has all


def format_gaps(gaps: Sequence[Period]) -> Iterator[str]:
    """Yield a sentence for each of the longest gaps, oldest first, and one that counts the others."""
    for gap in sorted(sorted(gaps, key=lambda gap: gap.since - gap.until)[:MAX_GAPS]):
        yield format_message("history-gap", since=format_datetime(gap.since), until=format_datetime(gap.until))
    if len(gaps) > MAX_GAPS:
        yield format_message("history-more-gaps", count=len(gaps) - MAX_GAPS)


def format_flaws(coverage: HistoryCoverage) -> Iterator[str]:
    """Yield a sentence for each node whose history is missing, damaged or partly unreadable."""
    for node, reason in coverage.errors.items():
        yield format_message("report-missing", node=node, reason=reason)
    for node, count in coverage.damaged_records.items():
        yield format_message("history-damaged", node=node, count=count)
    for node, paths in coverage.unread_files.items():
        yield format_message("history-unread-files", node=node, count=len(paths), path=paths[0])
