"""Read the journal of a systemd unit with journalctl(1), for the "journal" method of both backends.

A service can write anything to its journal, so each message is masked, sanitized and cut before it leaves the node.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterator

import msgspec

from hbcore.api.errors import ControlError
from hbcore.api.sanitize import sanitize_text
from hbcore.api.schema.agents import MAX_JOURNAL_ENTRIES, JournalEntry, JournalExcerpt
from hbcore.host.process.run import MAX_OUTPUT_BYTES, run_process
from hbcore.redact import redact_secrets

TIMEOUT_S = 4.0
MAX_CONCURRENT_READS = 2
MAX_MESSAGE_BYTES = 1000
MAX_SOURCE_BYTES = 64
OMITTED = "[...]"  # journalctl reports a field of over 4096 bytes as null
_UNIT_NAME = re.compile(r"[\w:.@\\-]{1,255}", re.ASCII)  # systemd.unit(5); journalctl would expand a pattern
_CURSOR = re.compile(r"[\w=;]{0,255}", re.ASCII)


class _Record(msgspec.Struct, frozen=True):
    """A line of `journalctl --output=json`. A field with unprintable characters is a list of bytes."""

    cursor: str = msgspec.field(name="__CURSOR")
    at_us: str = msgspec.field(name="__REALTIME_TIMESTAMP")
    message: object = msgspec.field(name="MESSAGE", default="")
    source: object = msgspec.field(name="SYSLOG_IDENTIFIER", default="")


class JournalReader:
    """A reader of this host's journal that runs at most `MAX_CONCURRENT_READS` processes at a time."""

    def __init__(self) -> None:
        self._slots = asyncio.Semaphore(MAX_CONCURRENT_READS)

    async def read(self, node: str, unit: str, after: str) -> JournalExcerpt:
        """Return the unit's last entries, or the first ones after the cursor `after`.

        Args:
            node: This node's name.
            unit: The unit of a configured resource, or "" for an empty result. It must never come from a client.
            after: A `JournalExcerpt.cursor`, or "".

        Raises:
            ControlError: The journal cannot be read (journal-unreadable).
        """
        if not unit:
            return JournalExcerpt(node=node)
        if not _UNIT_NAME.fullmatch(unit) or not _CURSOR.fullmatch(after):
            raise ControlError("journal-unreadable", node=node, reason="invalid unit or cursor")
        argv = ["journalctl", "--quiet", "--no-pager", "--output=json", "--output-fields=MESSAGE,SYSLOG_IDENTIFIER"]
        argv += [f"--unit={unit}", f"--lines={MAX_JOURNAL_ENTRIES}"]
        if after:
            argv.append(f"--after-cursor={after}")
        try:
            async with self._slots:
                result = await run_process(argv, TIMEOUT_S, max_stdout=MAX_OUTPUT_BYTES, max_stderr=200)
                records = await asyncio.to_thread(lambda: list(_parse_entries(result.stdout)))
        except OSError as error:
            raise ControlError("journal-unreadable", node=node, reason=f"journalctl: {error.strerror}") from None
        if result.returncode != 0:
            reason = sanitize_text(result.stderr.decode("utf-8", "replace")) or "journalctl did not finish"
            raise ControlError("journal-unreadable", node=node, reason=reason)
        cursor = records[-1][0] if records else after
        return JournalExcerpt(node=node, unit=unit, entries=[entry for _, entry in records], cursor=cursor)


def _parse_entries(output: bytes) -> Iterator[tuple[str, JournalEntry]]:
    """Yield the cursor and the entry of each valid line."""
    for line in output.splitlines()[:MAX_JOURNAL_ENTRIES]:
        try:
            record = msgspec.json.decode(line, type=_Record)
            at = int(record.at_us) / 1e6
        except (msgspec.DecodeError, ValueError):
            continue
        source = _clean(record.source, MAX_SOURCE_BYTES)
        yield record.cursor, JournalEntry(at=at, source=source, text=_clean(record.message, MAX_MESSAGE_BYTES))


def _clean(value: object, max_bytes: int) -> str:
    """Return a field as safe text. Secrets are masked first, because a cut could leave a part of one."""
    if isinstance(value, list) and all(isinstance(byte, int) for byte in value):
        value = bytes(value).decode("utf-8", "replace")
    return sanitize_text(redact_secrets(value), max_bytes) if isinstance(value, str) else OMITTED
