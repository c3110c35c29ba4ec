"""Parse the descriptions, parameters and timeouts that OCF agents, init scripts and systemd units declare.

Malformed input yields an empty result or None, never an exception. XML entities are never expanded.

The formats are defined in the OCF resource agent API 1.1, "Metadata"; LSB 5.0, "Comment Conventions for Init Scripts";
and systemd.unit(5).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from xml.etree import ElementTree

from msgspec import Struct

MAX_SOURCE_BYTES = 256 << 10  # the rest of a file is ignored
_PARAMETER = re.compile(r"<parameter\s([^<>]*)>")
_ACTION = re.compile(r"<action\s([^<>]*)>")
_ACTION_ATTRIBUTE = re.compile(r"""\b(name|timeout|role)\s*=\s*["']([^"'$]*)["']""")
_PARAMETER_ATTRIBUTE = re.compile(r"""\b(name|required)\s*=\s*["']([^"'$]*)["']""")
_DESCRIPTION_LINE = re.compile(r"^[#;]?[ \t]*(Short-Description|Description)[ \t]*[:=][ \t]*(\S.*)$", re.I | re.M)

_SHORTDESC = re.compile(r"<shortdesc[^<>]*>([^<>]*)</shortdesc>")
_PYTHON_SHORTDESC = re.compile(
    r"""\bshortdesc\s*=\s*["']([^"'\n]+)["']""", re.I
)  # the agent's precedes the parameters'
MAX_SUMMARY_CHARS = 200

_UNIT_TIMEOUT = re.compile(r"^Timeout(Start|Stop|)Sec[ \t]*=[ \t]*(\S.*?)[ \t]*$", re.M)
_TIME_SPAN_PART = re.compile(r"(\d{1,6}) *(ms|min|m|hr|h|sec|s|)")
_TIME_UNITS_S = {"": 1, "s": 1, "sec": 1, "m": 60, "min": 60, "h": 3600, "hr": 3600, "ms": 0}
INFINITE_TIMEOUT_S = 3600  # used in place of an unlimited timeout


class OcfParameter(Struct, frozen=True):
    """One parameter in an OCF agent's metadata.

    Attributes:
        content_type: The declared type, such as "string", "integer" or "boolean". It is not validated.
        default: The default value, or None if none is declared.
        summary: The `shortdesc`, on one line.
        description: The `longdesc`, on one line.
        obsoletes: The deprecated name of this parameter, which fence agents still accept; "" if there is none.
        choices: The permitted values of a parameter of type "select".
    """

    name: str
    required: bool
    content_type: str
    default: str | None
    summary: str
    description: str
    deprecated: bool = False
    obsoletes: str = ""
    choices: tuple[str, ...] = ()


class AgentMetadata(Struct, frozen=True):
    """An agent's description of itself. Scripts and units have only a summary.

    Attributes:
        summary: A one-line description.
        description_lines: The lines of the long description.
        parameters: The required parameters, then the optional ones, each in the agent's order.
    """

    summary: str = ""
    description_lines: tuple[str, ...] = ()
    parameters: tuple[OcfParameter, ...] = ()


def parse_ocf_xml(text: str) -> AgentMetadata | None:
    """Parse the output of an OCF agent's `meta-data` action. Return None if it is invalid or declares entities."""
    if "<!ENTITY" in text:
        return None
    try:
        start = text.find("<")  # some agents print a warning before the XML
        root = ElementTree.fromstring(text[start:])  # noqa: S314 -- no entities, and bounded
    except (ElementTree.ParseError, ValueError):
        return None
    if root.tag != "resource-agent":
        return None
    parameters = [_parse_parameter(element) for element in root.iterfind("parameters/parameter")]
    parameters.sort(key=lambda parameter: not parameter.required)
    description_lines = (root.findtext("longdesc") or "").strip().splitlines()
    return AgentMetadata(
        _collapse_whitespace(root.findtext("shortdesc")),
        tuple(line.rstrip() for line in description_lines),
        tuple(parameters),
    )


def read_declared_parameters(path: Path) -> dict[str, bool]:
    """Return an OCF agent's parameter names and whether each is required, without running the agent.

    The metadata is extracted from the agent's source. The result is empty for an agent that generates its metadata at
    run time, as three of Debian's 141 agents do.
    """
    parameters = {}
    for attributes in _PARAMETER.findall(_read_source(path)):
        values = dict(_PARAMETER_ATTRIBUTE.findall(attributes))
        if not values.get("name"):
            return {}  # the name is generated at run time
        parameters[values["name"]] = _is_true(values.get("required", ""))
    return parameters


def read_summary(path: Path) -> str:
    """Return the one-line description of an OCF agent, script or unit file without running it, or "" if it has none."""
    source = _read_source(path)
    xml = source.partition("<resource-agent")[2]
    own_xml = xml.partition("<parameter")[0] + xml.rpartition("</parameters>")[2]
    match = _SHORTDESC.search(own_xml) or _PYTHON_SHORTDESC.search(source)
    return (_collapse_whitespace(match[1]) if match else parse_header(source).summary)[:MAX_SUMMARY_CHARS]


def read_advised_timeouts(path: Path) -> dict[str, int]:
    """Return the timeouts in seconds that an OCF agent's source advises, by action. Role-specific ones are skipped."""
    timeouts: dict[str, int] = {}
    for attributes in _ACTION.findall(_read_source(path)):
        values = dict(_ACTION_ATTRIBUTE.findall(attributes))
        if "role" not in values and (match := re.fullmatch(r"(\d{1,6})s?", values.get("timeout", ""))):
            timeouts.setdefault(values.get("name", ""), int(match[1]))
    return timeouts


def declares_promote(path: Path) -> bool:
    """True if an OCF agent's source lists the `promote` action in its metadata."""
    actions = (dict(_ACTION_ATTRIBUTE.findall(attributes)) for attributes in _ACTION.findall(_read_source(path)))
    return any(action.get("name") == "promote" for action in actions)


def detects_promotable_mode(path: Path) -> bool:
    """True if an OCF agent's source asks whether it runs as a promotable clone, so it may also run as a plain one."""
    return re.search(r"\bocf_is_ms\b", _read_source(path)) is not None


def read_unit_timeouts(unit: Path, unit_dirs: Sequence[Path]) -> dict[str, int]:
    """Return the timeouts that a unit file and its drop-ins set.

    Args:
        unit: The unit file.
        unit_dirs: The directories to search for drop-ins, highest precedence first.

    Returns:
        Seconds under the keys "start" and "stop". A key is absent if the unit does not set that timeout.
    """
    drop_ins = {
        file.name: file for directory in reversed(unit_dirs) for file in (directory / f"{unit.name}.d").glob("*.conf")
    }
    timeouts: dict[str, int] = {}
    for file in (unit, *(drop_ins[name] for name in sorted(drop_ins))):
        for operation, value in _UNIT_TIMEOUT.findall(_read_source(file)):
            if (seconds := _parse_time_span(value)) is not None:
                timeouts |= dict.fromkeys(("start", "stop") if not operation else (operation.lower(),), seconds)
    return timeouts


def _parse_time_span(text: str) -> int | None:
    """Convert a systemd.time(7) span to seconds. Return None if it is unsupported or only milliseconds.

    "0" and "infinity" disable a timeout, and yield INFINITE_TIMEOUT_S.
    """
    if text in ("0", "infinity"):
        return INFINITE_TIMEOUT_S
    parts = _TIME_SPAN_PART.findall(text)
    if not parts or "".join(number + unit for number, unit in parts) != text.replace(" ", ""):
        return None
    return sum(int(number) * _TIME_UNITS_S[unit] for number, unit in parts) or None


def _read_source(path: Path) -> str:
    try:
        with path.open("rb") as file:
            return file.read(MAX_SOURCE_BYTES).decode("utf-8", "replace")
    except OSError:
        return ""


def _is_true(word: str) -> bool:
    return word.lower() in ("1", "true", "yes")


def _parse_parameter(element: ElementTree.Element) -> OcfParameter:
    content = element.find("content")
    if content is None:
        content = ElementTree.Element("content")
    required = _is_true(element.get("required", ""))
    return OcfParameter(
        element.get("name", "?"),
        required,
        content.get("type", "string"),
        content.get("default"),
        _collapse_whitespace(element.findtext("shortdesc")),
        _collapse_whitespace(element.findtext("longdesc")),
        _is_true(element.get("deprecated", "")),
        element.get("obsoletes", ""),
        tuple(value for option in content.iterfind("option") if (value := option.get("value"))),
    )


def parse_header(text: str) -> AgentMetadata:
    """Extract the summary from an init script's header comments or from a unit file."""
    fields = {name.lower(): value for name, value in reversed(_DESCRIPTION_LINE.findall(text))}
    return AgentMetadata(_collapse_whitespace(fields.get("short-description") or fields.get("description")))


def _collapse_whitespace(text: str | None) -> str:
    return " ".join((text or "").split())
