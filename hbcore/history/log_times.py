"""Read the time at the beginning of a line in the log file of a known service."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta, timezone

_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_MONTH = rf"(?P<month>{'|'.join(_MONTHS)})"
_CLOCK = r"(?P<hour>\d\d?):(?P<minute>\d\d):(?P<second>\d\d)(?P<fraction>\.\d{1,9})?"
_ZONE = r"(?: ?(?P<offset>[+-]\d\d(?::?\d\d)?)\b|(?P<utc>Z| UTC| GMT)\b| [A-Z]{1,4}T(?= \[))?"
_FORMATS = tuple(
    re.compile(pattern, re.ASCII)
    for pattern in (
        rf"(?P<year>\d{{4}})[-/](?P<month>\d\d)[-/](?P<day>\d\d)(?:T|  ?){_CLOCK}{_ZONE}:? ?",  # most, and RFC 3339
        rf"\[(?P<year>\d{{4}})/(?P<month>\d\d)/(?P<day>\d\d) {_CLOCK},[^]]*\] ?",  # Samba
        rf"\[\w{{3}} {_MONTH} (?P<day>\d\d) {_CLOCK} (?P<year>\d{{4}})\] ?",  # Apache
        rf"\d+:[A-Z] (?P<day>\d\d) {_MONTH} (?P<year>\d{{4}}) {_CLOCK} ?",  # Redis
        rf"{_MONTH} (?P<day>[ \d]\d) {_CLOCK} ?",  # syslog, RFC 3164
    )
)


def split_time(line: str, modified_at: float) -> tuple[float | None, str]:
    """Return the Unix time of a line and the text after it, or None and the whole line.

    A time without an offset is taken as this host's local time, also if it names a zone such as CET, because such
    names are ambiguous.

    Args:
        line: A line of the file.
        modified_at: The Unix time of the file's last change. It supplies the year, which syslog omits.
    """
    for pattern in _FORMATS:
        if match := pattern.match(line):
            try:
                return _convert(match.groupdict(), modified_at), line[match.end() :]
            except (ValueError, OverflowError):
                break
    return None, line


def _convert(fields: dict[str, str], modified_at: float) -> float:
    month = _MONTHS.index(fields["month"]) + 1 if fields["month"] in _MONTHS else int(fields["month"])
    zone = UTC if fields.get("utc") else None
    if offset := fields.get("offset"):
        minutes = int(offset[1:3]) * 60 + int(offset[3:].lstrip(":") or 0)
        zone = timezone(timedelta(minutes=-minutes if offset[0] == "-" else minutes))
    if "year" in fields:
        year = int(fields["year"])
    else:
        modified = datetime.fromtimestamp(modified_at)
        year = modified.year - (month > modified.month)
    day, hour, minute, second = (int(fields[name]) for name in ("day", "hour", "minute", "second"))
    return datetime(year, month, day, hour, minute, second, tzinfo=zone).timestamp() + float(fields["fraction"] or 0)
