"""Describe and validate cluster properties, meta attributes and operation defaults.

Pacemaker stores any name and value, and silently ignores what it does not understand. The cluster properties differ
between releases, so they are read from the installed tools. The other options follow "Pacemaker Explained".
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from xml.etree.ElementTree import Element

from msgspec import Struct

from hbcore.api.errors import ControlError
from hbcore.pacemaker import tools
from hbcore.pacemaker.cib.attributes import MANAGED_PROPERTIES

DAEMON_DIRS = (Path("/usr/lib/pacemaker"), Path("/usr/libexec/pacemaker"))  # Debian, Red Hat
_DAEMONS = ("pacemaker-schedulerd", "pacemaker-controld", "pacemaker-based")
_NAME_PATTERN = re.compile(r"(?:#health|[A-Za-z_])[A-Za-z0-9_.:-]{0,127}")  # other names with # are built in
_SCORE = r"[+-]?(?:INFINITY|[0-9]{1,9})", "100, INFINITY"
_DURATION = r"[0-9]{1,9}(?:ms|msec|us|usec|s|sec|m|min|h|hr)?|P[0-9YMWDTHS]{2,20}", "30s, 2min"
_FORMATS = {  # by type, the pattern of a value and examples
    "boolean": (r"(?i:true|false|yes|no|y|n|on|off|1|0)", "true, false"),
    "score": _SCORE,
    "integer": _SCORE,  # Pacemaker 2.1 declares scores as integers
    "nonnegative_integer": (r"[0-9]{1,9}", "1, 2"),
    "percentage": (r"[0-9]{1,3}%?", "80%"),
    "duration": _DURATION,
    "timeout": (f"-?(?:{_DURATION[0]})", _DURATION[1]),  # stonith-watchdog-timeout may be negative
    "time": (f"-?(?:{_DURATION[0]})", _DURATION[1]),
}


class OptionInfo(Struct, frozen=True):
    """An option that Pacemaker knows.

    Attributes:
        type: Its type in OCF metadata, such as "boolean". A value of an unknown type is not validated.
        default: Its default, or "" if it has none or depends on the resource.
        choices: The valid values, if there is a fixed set of them.
        summary: Pacemaker's description, in English.
    """

    type: str = "string"
    default: str = ""
    choices: tuple[str, ...] = ()
    summary: str = ""


_BOOLEAN, _COUNT, _TEXT = OptionInfo("boolean"), OptionInfo("nonnegative_integer"), OptionInfo()
META_ATTRIBUTES = {
    "resource-stickiness": OptionInfo("score"),
    "migration-threshold": OptionInfo("score", "INFINITY"),
    "failure-timeout": OptionInfo("duration", "0"),
    "priority": OptionInfo("score", "0"),
    "target-role": OptionInfo(choices=("Started", "Stopped", "Promoted", "Unpromoted", "Master", "Slave")),
    "multiple-active": OptionInfo(choices=("block", "stop_only", "stop_start", "stop_unexpected")),
    "requires": OptionInfo(choices=("nothing", "quorum", "fencing", "unfencing")),
    **dict.fromkeys(("is-managed", "maintenance", "critical", "allow-migrate", "allow-unhealthy-nodes"), _BOOLEAN),
    **dict.fromkeys(("notify", "globally-unique", "ordered", "interleave"), _BOOLEAN),
    **dict.fromkeys(("clone-max", "clone-node-max", "clone-min", "promoted-max", "promoted-node-max"), _COUNT),
    **dict.fromkeys(("provides", "container-attribute-target", "remote-node", "remote-addr", "remote-port"), _TEXT),
}
OPERATION_DEFAULTS = {
    "timeout": OptionInfo("duration", "20s"),
    "on-fail": OptionInfo(choices=("ignore", "block", "stop", "demote", "restart", "standby", "fence")),
    "record-pending": OptionInfo("boolean", "true"),
    "start-delay": OptionInfo("duration", "0"),
    "enabled": OptionInfo("boolean", "true"),
}


async def fetch_cluster_properties() -> dict[str, OptionInfo]:
    """Return the cluster properties that an administrator can set, by name; none if the tools do not list them."""
    results = [await tools.run("crm_attribute", "--list-options=cluster", "--all", "--output-as=xml")]
    if results[0].exit_code:  # before Pacemaker 2.1.8
        folder = next((path for path in DAEMON_DIRS if (path / _DAEMONS[0]).exists()), DAEMON_DIRS[0])
        results = await asyncio.gather(*(tools.run(str(folder / daemon), "metadata") for daemon in _DAEMONS))
    roots = (tools.parse_xml(result.stdout) for result in results)
    return _parse_parameters(parameter for root in roots if root is not None for parameter in root.iter("parameter"))


def _parse_parameters(parameters: Iterable[Element]) -> dict[str, OptionInfo]:
    options: dict[str, OptionInfo] = {}
    for parameter in parameters:
        name = parameter.get("name", "")
        content = parameter.find("content")
        if content is not None and name not in MANAGED_PROPERTIES:
            choices = tuple(option.get("value", "") for option in content.iterfind("option"))
            summary = " ".join(parameter.findtext("shortdesc", "").replace("*** Advanced Use Only ***", "").split())
            options.setdefault(name, OptionInfo(content.get("type", ""), content.get("default", ""), choices, summary))
    return options


def validate_option(name: str, value: str, known: Mapping[str, OptionInfo]) -> None:
    """Raise ControlError if a name is malformed, or if the option is known and the value is not valid for it."""
    if _NAME_PATTERN.fullmatch(name) is None:
        raise ControlError("pcmk-attribute-name", name=name[:64])
    if not value.isprintable():
        raise ControlError("pcmk-attribute-text", name=name)
    option = known.get(name, _TEXT)
    if option.choices and value not in option.choices:
        raise ControlError("option-choice", option=name, allowed=", ".join(option.choices))
    if option.type in _FORMATS and re.fullmatch(_FORMATS[option.type][0], value) is None:
        raise ControlError("pcmk-attribute-value", name=name, value=value, examples=_FORMATS[option.type][1])
