"""Limit what a load balancer's file expands to: its real servers and its compiled regular expressions.

The size of the file limits neither. One line can name a thousand servers, and 24 characters can compile to gigabytes.
"""

from __future__ import annotations

import re

from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.values import ParseFailure, make_failure
from hbcore.file_text import encode_text

MAX_REAL_SERVERS = 8192  # a status lists them all in one line of 4 MiB (`hbcore.lvs.control_socket`)
# A committed file must still load beyond the limit. Its ranges are expanded only this far, so a refusal stays quick.
MAX_EXPANDED_SERVERS = 4 * MAX_REAL_SERVERS
MAX_PATTERN_ELEMENTS = 100_000  # of all distinct patterns; the library needs about 300 bytes for each

_PATTERN_TOKEN = re.compile(
    r"""
      \\. | \[ \^? \]? (?: \[:\^?\w+:\] | \\. | [^\]\\] )* \]?  # an escape or a character class
    | \{ (?P<minimum> [0-9\s]+ ) (?: , [0-9\s]* )? \} [?+]?     # in verbose mode, a count may contain spaces
    | (?P<plus> \+ ) [?+]?
    | (?P<optional> [*?] [?+]? )
    | .
    """,
    re.VERBOSE | re.DOTALL,
)


def estimate_elements(pattern: str) -> int:
    """Estimate the size of a compiled regular expression without compiling it.

    The library copies a repeated part once for each mandatory repetition, and once more for the optional ones. Nested
    repetitions therefore multiply, and even `+` doubles.
    """
    sizes = [0]  # of the whole pattern and of each open group
    last = 0  # the size of the part to which a quantifier would apply
    for token in _PATTERN_TOKEN.finditer(pattern):
        if token[0] == "(":
            sizes.append(1)
            last = 0
        elif token["minimum"] or token["plus"]:
            copies = last * _parse_count(token["minimum"] or "1")
            sizes[-1] += copies
            last += copies
        elif token[0].isspace():
            sizes[-1] += 1  # in verbose mode, a quantifier applies to the part before the space
            last = max(last, 1)
        elif not token["optional"]:
            last = sizes.pop() if token[0] == ")" and len(sizes) > 1 else 1
            sizes[-1] += last
    return sum(sizes)


def _parse_count(text: str) -> int:
    """Return a repetition count, or 0 for one that the library rejects as a syntax error, which costs it no memory."""
    count = int("".join(text.split()).lstrip("0")[:11] or "0")  # eleven digits are too many already
    return count if count < 2**32 - 1 else 0


class ExpansionBudget:
    """The real servers and regular expressions that one file has used so far."""

    def __init__(self, report: ProblemReport) -> None:
        self._report = report
        self._servers = 0
        self._pattern_elements = 0
        self._valid_patterns: set[str] = set()

    @property
    def expandable_servers(self) -> int:
        """How many servers to take from the next range. It is at least one, so that no service becomes empty."""
        return max(1, MAX_EXPANDED_SERVERS - self._servers)

    def count_servers(self, line: int, count: int) -> None:
        """Count a line's real servers, and refuse the line at which they pass a limit."""
        before, self._servers = self._servers, self._servers + count
        if before <= MAX_REAL_SERVERS < self._servers:
            self._report.refuse(line, "lvs-too-many-servers", limit=MAX_REAL_SERVERS)
        if before < MAX_EXPANDED_SERVERS <= self._servers:
            self._report.refuse(line, "lvs-ranges-cut", limit=MAX_EXPANDED_SERVERS)

    def parse_pattern(self, line: int, pattern: str) -> str | ParseFailure:
        """Validate a regular expression in Perl's syntax. One that is too large is refused without being compiled."""
        import regex  # slow to load, and every edit imports this module

        if pattern in self._valid_patterns:
            return pattern
        elements = estimate_elements(pattern)
        if self._pattern_elements + elements > MAX_PATTERN_ELEMENTS:
            self._report.refuse(line, "lvs-pattern-too-large", value=pattern, limit=MAX_PATTERN_ELEMENTS)
            return pattern
        self._pattern_elements += elements
        try:
            regex.compile(encode_text(pattern))
        except (regex.error, ValueError, OverflowError, RecursionError) as error:  # ValueError: conflicting flags
            return make_failure("lvs-pattern", value=pattern, reason=str(error))
        self._valid_patterns.add(pattern)
        return pattern
