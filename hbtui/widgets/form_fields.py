"""Validators for form fields, fields for an agent's parameters, and the attribution of findings to fields.

A validator returns an error message that says what to enter, or None. It catches typing errors early; the nodes
still validate the complete change.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Container, Mapping, Sequence

from msgspec import Struct

from hbcore.api.client.public import is_check_url, is_secret_name, parse_duration_ns
from hbcore.api.schema.agents import AgentDetails, AgentParameter
from hbcore.api.schema.changes import DraftResult
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.widgets.form import FieldKind, FormField, Validator

_INTEGER = re.compile(r"-?[0-9]{1,18}")
_BOOLEAN_SPELLINGS = (("true", "false"), ("yes", "no"), ("on", "off"), ("1", "0"))


def validate_ip_address(value: str) -> str | None:
    """Accept an IPv4 or IPv6 address."""
    try:
        ipaddress.ip_address(value)
    except ValueError:
        return format_message("tui-field-ip")
    return None


def validate_ip_prefix(value: str) -> str | None:
    """Accept an IP address with an optional prefix length, such as 192.0.2.10/24."""
    try:
        ipaddress.ip_interface(value)
    except ValueError:
        return format_message("tui-field-ip-prefix")
    return None


def validate_duration(value: str) -> str | None:
    """Accept a number of seconds, or a number with a unit, such as 500ms, 4 s or 2m."""
    return format_message("tui-field-duration") if parse_duration_ns(value) is None else None


def validate_word(value: str) -> str | None:
    """Accept a value without white space, such as the name of a host or an interface."""
    return None if len(value.split()) == 1 else format_message("tui-field-one-word")


def validate_integer(value: str) -> str | None:
    return None if _INTEGER.fullmatch(value) else format_message("tui-field-integer")


def build_range_validator(minimum: int, maximum: int) -> Validator:
    """Return a validator that accepts the integers from `minimum` to `maximum`, inclusive."""

    def validate(value: str) -> str | None:
        if _INTEGER.fullmatch(value) and minimum <= int(value) <= maximum:
            return None
        return format_message("tui-field-range", minimum=minimum, maximum=maximum)

    return validate


validate_port = build_range_validator(1, 65535)


def validate_url(value: str) -> str | None:
    """Accept the URL or path of an HTTP check."""
    return None if is_check_url(value) else format_message("tui-field-url")


def build_parameter_fields(agent: AgentDetails, *, prefix: str = "", common: Container[str] = ()) -> list[FormField]:
    """Return a field for each parameter of an OCF or fence agent, required ones first.

    Defaults are only placeholders, so a value of "" means that the parameter is not set.

    Args:
        agent: The agent's metadata.
        prefix: Prepended to each parameter's name to form the key of its field.
        common: The optional parameters to show from the start. The others are advanced, unless there are only a few.
    """
    few = len(agent.parameters) <= 6
    fields = [
        _build_parameter_field(parameter, prefix, advanced=not (few or parameter.required or parameter.name in common))
        for parameter in agent.parameters
    ]
    return sorted(fields, key=lambda field: (not field.required, field.advanced))


def _build_parameter_field(parameter: AgentParameter, prefix: str, *, advanced: bool) -> FormField:
    default = parameter.default or ""
    values: Sequence[str] = parameter.choices
    if parameter.type == "boolean":  # some agents understand only the spelling that their default has
        values = next((pair for pair in _BOOLEAN_SPELLINGS if default.lower() in pair), _BOOLEAN_SPELLINGS[0])
    unset = f"{_('default')} ({default})" if default else _("default")
    if parameter.required and not default:
        unset = "-"
    choices: Sequence[str | tuple[str, str]] = [("", unset), *values] if values else []
    input_kind: FieldKind = "secret" if is_secret_name(parameter.name) else "text"
    return FormField(
        prefix + parameter.name,
        parameter.name,
        default or ("" if parameter.required else _("optional")),
        kind="choice" if choices else input_kind,
        choices=choices,
        required=parameter.required and not default,
        help=" ".join((parameter.description or parameter.summary).split()),
        advanced=advanced,
        # Some agents declare an integer, but have a default such as "20s".
        validate=validate_integer if parameter.type == "integer" and _INTEGER.fullmatch(default or "0") else None,
        translate=False,
    )


class AttributedFindings(Struct, frozen=True):
    """The problems in a preview: `errors` and `warnings` by field key, and the errors that belong to no field."""

    errors: dict[str, str]
    warnings: dict[str, str]
    other_errors: list[str]


def attribute_findings(
    draft: DraftResult, fields: Sequence[FormField], values: Mapping[str, str], shorten: Callable[[str], str] = str
) -> AttributedFindings:
    """Assign a preview's refusal and findings to the text fields whose value, or else whose option, they mention.

    `shorten` is applied to each message, to abbreviate node names.
    """
    problems: dict[tuple[str, str], tuple[list[str], list[str]]] = {}
    if draft.refusal is not None:
        problems["error", draft.refusal.text] = (_split_words(draft.refusal.text), [])
    for node, findings in draft.findings.items():
        for finding in findings:
            if finding.severity != "note":
                mentioned = finding.values or _split_words(finding.text)
                problems.setdefault((finding.severity, finding.text), (mentioned, []))[1].append(node)
    result = AttributedFindings({}, {}, [])
    for (severity, text), (mentioned, nodes) in problems.items():
        keys = [field.key for field in fields if field.kind == "text" and values.get(field.key) in mentioned]
        keys += [field.key for field in fields if f"--{field.key}" in mentioned]
        message = shorten(f"{', '.join(nodes)}: {text}" if 0 < len(nodes) < len(draft.findings) else text)
        by_key = result.errors if severity == "error" else result.warnings
        if keys and keys[0] not in by_key:
            by_key[keys[0]] = message
        elif severity == "error":
            result.other_errors.append(message)
    return result


def _split_words(text: str) -> list[str]:
    return [stripped for word in re.split(r"[\s,;'\"`()，。；：“”（）]+", text) if (stripped := word.rstrip(".:"))]
