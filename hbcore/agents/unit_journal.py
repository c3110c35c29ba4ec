"""Condense the journal of a failed systemd unit to the lines that name the cause."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterator

import msgspec

from hbcore.agents.output import MAX_SUMMARY_CHARS, sanitize, summarize_output
from hbcore.service_profiles import find_profile

QueryRunner = Callable[..., Awaitable[bytes | None]]

MAX_LINES = 20  # systemd adds about five of its own to those of the service
_FAILURE_PRIORITIES = frozenset("012345")  # LOG_NOTICE and above. "Starting ..." is LOG_INFO.


class _JournalLine(msgspec.Struct, frozen=True):
    """A line of `journalctl --output=json`. A message with unprintable characters is a list of bytes."""

    message: str | list[int] | None = msgspec.field(name="MESSAGE", default=None)
    pid: str = msgspec.field(name="_PID", default="")
    priority: str = msgspec.field(name="PRIORITY", default="")

    @property
    def is_from_systemd(self) -> bool:
        return self.pid == "1"

    @property
    def text(self) -> str:
        return sanitize(self.message.encode() if isinstance(self.message, str) else bytes(self.message or ()))


async def read_summary(run_query: QueryRunner, unit: str, since: float) -> str:
    """Return a summary of the unit's last journal lines, or "" if they cannot be read.

    Lines before `since`, in Unix seconds, are left out, because they may name the cause of an earlier failure.
    """
    output_options = "--quiet", "--no-pager", "--all", "--output=json", "--output-fields=MESSAGE,_PID,PRIORITY"
    selection = f"--lines={MAX_LINES}", f"--since=@{since:.6f}", f"--unit={unit}"
    return summarize_journal(await run_query("journalctl", *output_options, *selection) or b"", unit)


def summarize_journal(output: bytes, unit: str) -> str:
    """Condense the output of `journalctl --output=json` for a unit to one line.

    A summary keeps the last lines, and those are systemd's, which say only that the unit has failed. The service's own
    lines therefore come first. If there is room, systemd's first complaint follows, since it is the only trace of a
    timeout or a signal.
    """
    lines = list(_parse_lines(output))
    own_output = profile.own_output if (profile := find_profile(unit)) else ""
    quoted = (line.text for line in lines if not line.is_from_systemd and re.match(own_output, line.text))
    summary = summarize_output("\n".join(quoted))
    complaints = [line.text for line in lines if line.is_from_systemd and line.priority in _FAILURE_PRIORITIES]
    if not summary:
        return summarize_output("\n".join(complaints))
    extended = " | ".join([summary, *map(summarize_output, complaints[:1])])
    return extended if len(extended) <= MAX_SUMMARY_CHARS else summary


def _parse_lines(output: bytes) -> Iterator[_JournalLine]:
    for line in output.splitlines():
        try:
            yield msgspec.json.decode(line, type=_JournalLine)
        except msgspec.DecodeError:  # the output was cut off, or the entry has a field twice
            continue
