"""Read the journal of a systemd unit and the log files in its profile, for the "journal" method of both backends.

A service can write anything to its log, so each message is masked, sanitized and cut before it leaves the node. The
result goes only to the admin who has asked for it. It never becomes an event, an alarm or a part of the history.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from hbcore import python_argv
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import sanitize_text
from hbcore.api.schema.agents import MAX_LOG_ENTRIES, JournalEntry, JournalExcerpt, JournalParams, LogFileExcerpt
from hbcore.api.schema.base import Message
from hbcore.history.checked_service import CheckedUnit, find_checked_unit
from hbcore.history.log_file_helper import MAX_PART_BYTES, OMITTED, FilePart
from hbcore.host.process.run import run_process
from hbcore.messages.coded_text import coded
from hbcore.model.config import CheckDef, GroupDef
from hbcore.redact import redact_secrets

TIMEOUT_S = 4.0
MAX_CONCURRENT_READS = 4
MAX_MESSAGE_BYTES = 1000
MAX_SOURCE_BYTES = 64
MAX_OUTPUT_BYTES = 40 << 20  # journalctl writes a binary message of 4096 bytes as a list of numbers
CHECKED_UNIT_TTL_S = 30.0  # the search for a unit may visit every process
_UNIT_NAME = re.compile(r"[\w:.@\\-]{0,255}", re.ASCII)  # systemd.unit(5); journalctl would expand a pattern
_CURSOR = re.compile(r"[\w=;]{0,255}", re.ASCII)
_COLOR = re.compile(r"\x1b\[[0-9;]{0,40}m")  # `sanitize_text` would leave its parameters behind


class _Record(msgspec.Struct, frozen=True):
    """A line of `journalctl --output=json`. A field with unprintable characters is a list of bytes."""

    cursor: str = msgspec.field(name="__CURSOR")
    at_us: str = msgspec.field(name="__REALTIME_TIMESTAMP")
    message: object = msgspec.field(name="MESSAGE", default="")
    source: object = msgspec.field(name="SYSLOG_IDENTIFIER", default="")


class JournalReader:
    """A reader of this host's logs that runs at most `MAX_CONCURRENT_READS` processes at a time."""

    def __init__(self) -> None:
        self._slots = asyncio.Semaphore(MAX_CONCURRENT_READS)
        self._checked_units: dict[CheckDef, tuple[float, CheckedUnit]] = {}  # with their monotonic expiry

    async def find_checked_unit(self, check: CheckDef, group: GroupDef, groups: Sequence[GroupDef]) -> CheckedUnit:
        """Like `checked_service.find_checked_unit`, but keep the result for the calls that follow a log."""
        now = time.monotonic()
        self._checked_units = {key: value for key, value in self._checked_units.items() if value[0] > now}
        if check not in self._checked_units:
            async with self._slots:
                unit = await find_checked_unit(check, group, groups)
            self._checked_units[check] = now + CHECKED_UNIT_TTL_S, unit
        return self._checked_units[check][1]

    async def read(self, node: str, unit: str, paths: Sequence[str], params: JournalParams) -> JournalExcerpt:
        """Return the entries of a service's logs that `params` selects.

        Args:
            node: This node's name.
            unit: The unit of a configured resource or check, or "". It must never come from a client.
            paths: The log files in the service's profile. They must never come from a client either.
            params: The request.

        Raises:
            ControlError: The journal cannot be read (journal-unreadable), and no files were requested.
        """
        params = replace(params, limit=max(1, min(params.limit, MAX_LOG_ENTRIES)))
        if params.files_after is None:
            return await self._read_journal(node, unit, params)

        async def read_journal() -> JournalExcerpt:
            try:
                return await self._read_journal(node, unit, params)
            except ControlError as error:
                return JournalExcerpt(node=node, unit=unit, cursor=params.after, error=error.message)

        excerpt, files = await asyncio.gather(read_journal(), self._read_files(node, paths, params))
        return replace(excerpt, files=files)

    async def _read_journal(self, node: str, unit: str, params: JournalParams) -> JournalExcerpt:
        last = await self._run_journalctl(node, unit, params, None)
        if params.failed_at is None or params.after or not last.has_more:
            return last
        earlier = await self._run_journalctl(node, unit, params, params.failed_at)
        return replace(last, entries=_join(earlier.entries, last.entries))

    async def _run_journalctl(self, node: str, unit: str, params: JournalParams, until: float | None) -> JournalExcerpt:
        if not unit:
            return JournalExcerpt(node=node)
        if not _UNIT_NAME.fullmatch(unit) or not _CURSOR.fullmatch(params.after):
            raise ControlError("journal-unreadable", node=node, reason="invalid unit or cursor")
        argv = ["journalctl", "--quiet", "--no-pager", "--output=json", "--output-fields=MESSAGE,SYSLOG_IDENTIFIER"]
        argv += [f"--unit={unit}", f"--lines={params.limit}"]
        if params.after:
            argv.append(f"--after-cursor={params.after}")
        else:  # without --reverse, systemd 252 counts the lines from the end of the journal, whatever --until says
            argv += ["--reverse", *([] if until is None else [f"--until=@{until:.6f}"])]
        try:
            async with self._slots:
                result = await run_process(argv, TIMEOUT_S, max_stdout=MAX_OUTPUT_BYTES, max_stderr=200)
                records, has_more = await asyncio.to_thread(_parse_entries, result.stdout, params.limit)
        except OSError as error:
            raise ControlError("journal-unreadable", node=node, reason=f"journalctl: {error.strerror}") from None
        if result.returncode != 0:
            reason = sanitize_text(result.stderr.decode("utf-8", "replace")) or "journalctl did not finish"
            raise ControlError("journal-unreadable", node=node, reason=reason)
        if not params.after:
            records.reverse()
        cursor = records[-1][0] if records else params.after
        entries = [entry for _, entry in records]
        return JournalExcerpt(node=node, unit=unit, entries=entries, cursor=cursor, has_more=has_more)

    async def _read_files(self, node: str, paths: Sequence[str], params: JournalParams) -> list[LogFileExcerpt]:
        if not paths:
            return []
        cursors = params.files_after or {}
        request = [(path, cursors.get(path, ""), None, params.limit, time.time()) for path in paths]
        earlier = [] if params.failed_at is None else [path for path in paths if not cursors.get(path)]
        queries = [*request, *((path, "", params.failed_at, params.limit, time.time()) for path in earlier)]
        argv = python_argv("hbcore.history.log_file_helper")
        try:
            async with self._slots:
                stdin = msgspec.json.encode(queries)
                result = await run_process(argv, TIMEOUT_S, stdin=stdin, max_stdout=MAX_OUTPUT_BYTES)
                if result.returncode == 0:
                    return await asyncio.to_thread(_parse_files, node, [*paths, *earlier], result.stdout)
            reason = coded("logs-file-timeout" if result.returncode is None else "logs-file-failed")
        except OSError as error:
            reason = error.strerror or ""
        return [
            LogFileExcerpt(path=path, cursor=cursors.get(path, ""), error=_describe_failure(node, path, reason))
            for path in paths
        ]


def _parse_entries(output: bytes, limit: int) -> tuple[list[tuple[str, JournalEntry]], bool]:
    """Return the cursor and the entry of each valid line, and whether the journal may have further ones."""
    records: list[tuple[str, JournalEntry]] = []
    size = 0
    for line in output.splitlines():
        try:
            record = msgspec.json.decode(line, type=_Record)
            at = int(record.at_us) / 1e6
        except (msgspec.DecodeError, ValueError):
            continue
        source, text = _clean(record.source, MAX_SOURCE_BYTES), _clean(record.message, MAX_MESSAGE_BYTES)
        records.append((record.cursor, JournalEntry(at=at, source=source, text=text)))
        size += len(text.encode())
        if len(records) >= limit or size >= MAX_PART_BYTES:
            return records, True
    return records, False


def _parse_files(node: str, paths: Sequence[str], output: bytes) -> list[LogFileExcerpt]:
    """Return an excerpt of each file that exists. The second result for a path has the lines before the failure."""
    files: dict[str, LogFileExcerpt] = {}
    for path, part in zip(paths, msgspec.json.decode(output, type=list[FilePart | None]), strict=True):
        last = files.get(path)
        if part is None or (last is not None and not last.has_more):
            continue
        source = _clean(part["path"].rpartition("/")[2], MAX_SOURCE_BYTES)
        entries = [
            JournalEntry(at=at, source=source, text=_clean(text, MAX_MESSAGE_BYTES)) for at, text in part["lines"]
        ]
        if last is not None:
            files[path] = replace(last, entries=_join(entries, last.entries))
        else:
            error = _describe_failure(node, path, part["error"]) if part["error"] else None
            files[path] = LogFileExcerpt(
                path=path, entries=entries, cursor=part["cursor"], has_more=part["has_more"], error=error
            )
    return list(files.values())


def _join(earlier: list[JournalEntry], last: list[JournalEntry]) -> list[JournalEntry]:
    """Join two parts of a log, with a mark between them unless they overlap."""
    if not earlier or not last:
        return last
    first = last[0]
    if first in earlier:
        return [*earlier[: earlier.index(first)], *last]
    if earlier[-1].at > first.at:
        return last
    return [*earlier, replace(first, text=OMITTED), *last]


def _describe_failure(node: str, path: str, reason: str) -> Message:
    return Message(code="logs-file-unreadable", text=coded("logs-file-unreadable", path=path, node=node, reason=reason))


def _clean(value: object, max_bytes: int) -> str:
    """Return a field as safe text. Secrets are masked first, because a cut could leave a part of one."""
    if isinstance(value, list) and all(isinstance(byte, int) for byte in value):
        value = bytes(value).decode("utf-8", "replace")
    if not isinstance(value, str):
        return OMITTED  # journalctl reports a field of over 4096 bytes as null
    return sanitize_text(redact_secrets(_COLOR.sub("", value)), max_bytes)
