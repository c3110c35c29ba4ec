"""Parse ha.cf, which defines the cluster's nodes, links, ping nodes and timers.

The syntax is heartbeat's: the file is read from top to bottom, `#` starts a comment anywhere, and values are separated
by whitespace or commas. A questionable line that heartbeat runs gets heartbeat's meaning and a warning, unless that
would be unsafe. An invalid line is reported once, and the result contains only valid values.

`hbcore.config.timing` checks the timers against each other, and `hbcore.config.cluster` checks ha.cf against the other
files.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.config.parsers import ha_cf_directives, ha_cf_links, ha_cf_ping
from hbcore.config.parsers.ha_cf_links import split_values
from hbcore.config.syntax import values
from hbcore.config.syntax.lines import ConfigLine, LocatedWord, ProblemReport, iter_lines
from hbcore.config.syntax.values import ParseFailure
from hbcore.file_text import decode_text
from hbcore.model.config import DEFAULT_CLUSTER, LinkConfig, PingGroup, Problem, Respawn, Severity, SourceLocation
from hbcore.suggestions import find_closest

MAX_RESPAWN_PROGRAMS = 16
EXAMPLES = {
    **ha_cf_links.EXAMPLES,
    **ha_cf_ping.EXAMPLES,
    "node": "node node1 node2",
    "logfile": "logfile /var/log/ha-log",
    "watchdog": "watchdog /dev/watchdog",
    "debugfile": "debugfile /var/log/ha-debug",
    "logfacility": "logfacility local0",
    "auto_failback": "auto_failback on",
    "nice_failback": "auto_failback off",
    "keepalive": "keepalive 100ms",
    "deadtime": "deadtime 500ms",
    "warntime": "warntime 250ms",
    "initdead": "initdead 12",
    "deadping": "deadping 500ms",
    "autojoin": "autojoin none",
}
_VALID_PREFIX_BY_FAILURE = {"number-bad": re.compile(r"[0-9]+"), "time-unit-unknown": re.compile(r"(?i)[0-9.]+[mu]s")}


class HaCf(Struct, frozen=True):
    """The settings in ha.cf. None means that a directive is omitted.

    Attributes:
        pings: The addresses of ping nodes and the names of ping groups.
        times: The timers that are set, as option -> (nanoseconds, line).
        has_invalid_node_line: An invalid line seems to list nodes, so `nodes` may be incomplete.
    """

    nodes: tuple[LocatedWord, ...] = ()
    links: tuple[LinkConfig, ...] = ()
    pings: tuple[LocatedWord, ...] = ()
    ping_groups: tuple[PingGroup, ...] = ()
    times: dict[str, tuple[int, int]] = field(default_factory=dict)
    auto_failback: bool | None = None
    cluster: str = DEFAULT_CLUSTER
    logfile: str | None = None
    watchdog: str | None = None
    debugfile: str | None = None
    logfacility: str | None = None
    respawn: tuple[Respawn, ...] = ()
    has_invalid_node_line: bool = False

    @property
    def ping_targets(self) -> list[LocatedWord]:
        """All addresses that are pinged, including the members of ping groups."""
        members = {group.name: group.members for group in self.ping_groups}
        return [LocatedWord(word, ping.line) for ping in self.pings for word in members.get(ping.word, (ping.word,))]


@functools.lru_cache(maxsize=4)  # a change parses its old and new text many times
def parse(text: str, file: str = "ha.cf") -> tuple[HaCf, tuple[Problem, ...]]:
    """Parse ha.cf, and return its valid settings and its problems, sorted by line."""
    report = ProblemReport(file)
    parser = _HaCfParser(report)
    for line in iter_lines(text, report):
        if line.truncated_word:
            report.warning(line.number, "comment-truncates-value", value=line.truncated_word)
        if line.body:
            parser.parse_line(line)
    parsed = parser.finish()
    error_lines = {p.location.line for p in report.problems if p.severity is Severity.ERROR and p.location.line}
    raw_lines = text.split("\n")
    return replace(
        parsed, has_invalid_node_line=any("node" in raw_lines[line - 1].lower() for line in error_lines)
    ), report.finish()


class _HaCfParser:
    """A line-by-line parser that accumulates the settings."""

    def __init__(self, report: ProblemReport) -> None:
        self.report = report
        self.nodes: list[LocatedWord] = []
        self.link_parser = ha_cf_links.LinkParser(report, self._parse_value, self._parse_single_value)
        self.ping_parser = ha_cf_ping.PingParser(report, self.nodes, self._parse_value)
        self.programs: list[Respawn] = []
        self.times: dict[str, tuple[int, int]] = {}
        self.scalars: dict[str, object] = {}
        self.line_by_option: dict[str, int] = {}  # the latest line of each single-valued directive
        self.handlers: dict[str, Callable[[int, str, list[str]], None]] = {
            **dict.fromkeys(ha_cf_directives.TIMERS, self.parse_time),
            **dict.fromkeys(
                ("auto_failback", "nice_failback", "cluster", "watchdog", "logfile", "debugfile", "logfacility"),
                self.parse_scalar,
            ),
            **dict.fromkeys(("crm", "pacemaker"), self.parse_crm),
            "node": self.parse_node,
            "autojoin": self.parse_autojoin,
            "respawn": self.parse_respawn,
            **self.link_parser.handlers,
            **self.ping_parser.handlers,
        }

    def finish(self) -> HaCf:
        if not self.report.has_errors:  # otherwise the missing directive may be on an invalid line
            if not self.nodes:
                self.report.error(0, "no-node")
            if not self.link_parser.links:
                self.report.error(0, "no-link")
        self.link_parser.finish()
        scalars = self.scalars
        if "nice_failback" in scalars:
            scalars.setdefault("auto_failback", not scalars["nice_failback"])
        return HaCf(
            nodes=tuple(self.nodes),
            links=tuple(self.link_parser.links),
            pings=tuple(self.ping_parser.pings),
            ping_groups=tuple(self.ping_parser.groups),
            times=self.times,
            auto_failback=None if "auto_failback" not in scalars else bool(scalars["auto_failback"]),
            cluster=str(scalars.get("cluster", DEFAULT_CLUSTER)),
            logfile=_to_optional_str(scalars.get("logfile")),
            watchdog=_to_optional_str(scalars.get("watchdog")),
            debugfile=_to_optional_str(scalars.get("debugfile")),
            logfacility=_to_optional_str(scalars.get("logfacility")),
            respawn=tuple(self.programs),
        )

    def parse_line(self, line: ConfigLine) -> None:
        directive = line.words[0]
        if assignment := re.match(r"([A-Za-z_]+)[ \t]*[=:][ \t]*(.*)", line.body):
            name = assignment[1].lower()
            rest = assignment[2].strip()
            if name in ha_cf_directives.KNOWN - ha_cf_directives.REJECTED.keys():
                self.report.error(line.number, "equals-sign", option=name, suggestion=f"{name} {rest or 'VALUE'}")
                return
        if directive not in ha_cf_directives.KNOWN:
            self._report_unknown(line.number, directive)
        elif directive in ("stonith", "stonith_host"):
            code, args = ha_cf_directives.suggest_stonith_replacement(line.words)
            self.report.error(line.number, code, option=directive, **args)
        elif directive in ha_cf_directives.REJECTED:
            self.report.error(line.number, ha_cf_directives.REJECTED[directive], option=directive)
        elif line.body.endswith("\\"):
            self.report.error(line.number, "ha-continuation")
        elif not split_values(line.words[1:]):
            add_problem = self.report.error if directive in ha_cf_directives.VALUE_REQUIRED else self.report.warning
            add_problem(
                line.number, "no-value", option=directive, example=EXAMPLES.get(directive, f"{directive} VALUE")
            )
        elif quoted := next((w for w in line.words if w[0] in "\"'`" or w[-1] in "\"'`"), None):
            self.report.error(
                line.number, "quotes", value=quoted, suggestion=quoted.strip("\"'`") or "an unquoted value"
            )
        elif directive in ha_cf_directives.IGNORED:
            self._report_ignored(line, directive, ha_cf_directives.IGNORED[directive])
        else:
            self.handlers[directive](line.number, directive, line.words[1:])

    # -- Directives ----------------------------------------------------------------------------------------------------

    def parse_time(self, line: int, option: str, words: list[str]) -> None:
        parts = split_values(words)
        if len(parts) == 2 and parts[1] and values.is_time_unit(parts[1]):
            joined = values.parse_time_ns("".join(parts))
            corrected = "".join(parts) if not isinstance(joined, ParseFailure) else _get_correction(joined)
            self.report.error(line, "time-unit-space", option=option, value=" ".join(parts), suggestion=corrected)
            return
        if len(parts) == 2 and "," in "".join(words) and all(p.isdigit() for p in parts):
            self.report.error(line, "time-comma", option=option, value=",".join(parts), suggestion=".".join(parts))
            return
        ns = self._parse_single_value(line, option, parts, values.parse_time_ns)
        if isinstance(ns, int) and self._record_occurrence(line, option):
            if ns == 0:
                self.report.error(line, "time-zero", option=option, example=EXAMPLES[option])
            else:
                self.times[option] = (ns, line)

    def parse_scalar(self, line: int, option: str, words: list[str]) -> None:
        parts = split_values(words)
        parsers: dict[str, Callable[[str], object]] = {
            "auto_failback": values.parse_bool,
            "nice_failback": values.parse_bool,
            "cluster": _parse_cluster_name,
            "logfile": values.parse_path,
            "watchdog": values.parse_path,
            "debugfile": values.parse_path,
            "logfacility": _parse_facility,
        }
        if option == "auto_failback" and [p.lower() for p in parts] == ["legacy"]:
            self.report.warning(line, "failback-legacy")
            parts = ["on"]
        value = self._parse_single_value(line, option, parts, parsers[option])
        if value is not None and self._record_occurrence(line, option):
            self.scalars[option] = value
            if option == "nice_failback":
                self.report.warning(line, "nice-failback", value="off" if value else "on")

    def parse_node(self, line: int, option: str, words: list[str]) -> None:
        for word in split_values(words):
            name = self._parse_value(line, option, word, values.parse_node_name)
            if name is None:
                return
            if other := next((n for n in self.nodes if n.word == name), None):
                self.report.warning(line, "node-duplicate", node=name, other=other.line)
                continue
            self.nodes.append(LocatedWord(str(name), line))

    def parse_autojoin(self, line: int, option: str, words: list[str]) -> None:
        choice = self._parse_single_value(line, option, split_values(words), lambda w: w.lower())
        if choice in ("other", "any"):
            self.report.error(line, "unsupported-autojoin", value=choice)
        elif choice is not None and choice != "none":
            self.report.error(line, "not-one-of", option=option, value=choice, allowed="none")

    def parse_crm(self, line: int, option: str, words: list[str]) -> None:
        choice = self._parse_single_value(line, option, split_values(words), lambda w: w.lower())
        if choice in values.TRUE_WORDS or choice in ha_cf_directives.CRM_MODES:
            self.report.error(line, "unsupported-crm", option=option, value=choice)
        elif choice is not None and choice not in values.FALSE_WORDS:
            self.report.error(line, "not-one-of", option=option, value=choice, allowed="no")

    def parse_respawn(self, line: int, option: str, words: list[str]) -> None:
        if len(words) < 2 or not words[1].startswith("/"):
            self.report.error(line, "respawn-incomplete")
            return
        program = words[1].rpartition("/")[2]
        if program in ha_cf_directives.BUILT_IN_PROGRAMS:
            self.report.note(line, "respawn-built-in", program=program)
        elif program == "dopd":
            self.report.error(line, "respawn-dopd")
        elif program in ha_cf_directives.UNNEEDED_PROGRAMS:
            self.report.note(line, "respawn-obsolete", program=program)
        elif len(self.programs) >= MAX_RESPAWN_PROGRAMS:
            self.report.error(line, "too-many-respawn", limit=MAX_RESPAWN_PROGRAMS)
        else:
            self.programs.append(Respawn(words[0], tuple(words[1:]), SourceLocation(self.report.file, line)))

    # -- Helpers -------------------------------------------------------------------------------------------------------

    def _report_unknown(self, line: int, word: str) -> None:
        suggestion = ha_cf_directives.SUGGESTIONS.get(word.lower()) or find_closest(word, ha_cf_directives.KNOWN)
        if (
            suggestion is None
            and values.parse_device(word) == word
            and re.fullmatch(r"(eth|en|wl|bond|br)[a-z]*[0-9].*", word)
        ):
            self.report.error(line, "link-type-missing", value=word)
        elif suggestion is None:
            self.report.error(line, "unknown-directive", value=word)
        else:
            self.report.error(line, "unknown-directive-near", value=word, closest=suggestion)

    def _report_ignored(self, line: ConfigLine, option: str, directive: ha_cf_directives.IgnoredDirective) -> None:
        parts = split_values(line.words[1:]) if directive.parser is not None else []
        for part in parts:
            if directive.parser is not None and self._parse_value(line.number, option, part, directive.parser) is None:
                return
        add_problem = self.report.note if directive.severity == "note" else self.report.warning
        add_problem(line.number, directive.code, option=option)

    def _record_occurrence(self, line: int, option: str) -> bool:
        """Record a single-valued directive and warn if it is repeated. Always return True.

        As in heartbeat, the last occurrence wins.
        """
        if option in self.line_by_option:
            self.report.warning(line, "repeated", option=option, other=self.line_by_option[option])
        self.line_by_option[option] = line
        return True

    def _parse_single_value(self, line: int, option: str, parts: list[str], parser: Callable[[str], object]) -> object:
        """Return the last value, as heartbeat does, or report a failure and return None. All must be valid."""
        value = None
        for part in parts:
            if (value := self._parse_value(line, option, part, parser)) is None:
                return None
        if len(parts) > 1:
            self.report.warning(line, "too-many-values", option=option, value=parts[-1])
        return value

    def _parse_value(self, line: int, option: str, word: str, parser: Callable[[str], object]) -> object:
        """Return the parsed value, or report the failure and return None.

        As in heartbeat, characters after an integer or after the unit of a duration are ignored.
        """
        value = parser(word)
        if not isinstance(value, ParseFailure):
            return value
        pattern = _VALID_PREFIX_BY_FAILURE.get(value.code)
        if pattern and (prefix := pattern.match(word)) and not isinstance(parser(prefix[0]), ParseFailure):
            self.report.warning(line, "value-trailing", option=option, value=word, suggestion=prefix[0])
            return parser(prefix[0])
        self.report.error(line, value.code, option=option, **dict(value.args))
        return None


def _to_optional_str(value: object) -> str | None:
    return None if value is None or value == "none" else str(value)


def _get_correction(failure: ParseFailure) -> str:
    return dict(failure.args).get("suggestion", "SECONDS")


def _parse_facility(word: str) -> str | ParseFailure:
    if word in ha_cf_directives.FACILITIES:
        return word
    suggestion = find_closest(word, ha_cf_directives.FACILITIES) or "local0"
    return values.make_failure("facility-bad", value=word, closest=suggestion)


def _parse_cluster_name(word: str) -> str | ParseFailure:
    return word if re.fullmatch(r"[A-Za-z0-9._-]{1,64}", word) else values.make_failure("cluster-bad", value=word)


def list_nodes(data: bytes | None) -> list[str]:
    """Return the sorted names of the nodes in the contents of ha.cf."""
    return sorted(node.word for node in parse(decode_text(data))[0].nodes)
