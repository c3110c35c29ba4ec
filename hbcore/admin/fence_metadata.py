"""List and describe fence agents, and validate a new fence device.

Only the agent's actions "metadata" and "validate-all" are used, which contact no device. See ClusterLabs,
"Fence Agent API".
"""

from __future__ import annotations

import asyncio
import re
import shutil
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import replace

from hbcore.admin.name_matching import suggest_name
from hbcore.agents import metadata
from hbcore.api.errors import ControlError
from hbcore.api.requests.fence import FenceAgentInfo
from hbcore.api.schema.agents import AgentDetails, AgentParameter
from hbcore.config.edit import yaml_edit
from hbcore.config.parsers import hbcore_yaml
from hbcore.config.parsers.fence_devices import AGENT_NAME, CUTS_POWER, DEVICE_KEYS, needs_power_declaration
from hbcore.daemon.drivers.fencing import declares_fabric_fencing, fetch_metadata, run_fence_agent
from hbcore.host.fence_agent_paths import SEARCH_PATH
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded
from hbcore.model.config import FenceDevice, Severity
from hbcore.paths import get_local_node_name
from hbcore.redact import MASK
from hbcore.service_profiles import STORAGE_FENCE_AGENTS
from hbcore.suggestions import find_closest

NOT_CONFIGURABLE = ("action", "help", "version")  # each would replace the operation that hbcored requests
# How agents written with ClusterLabs' fencing library declare their description.
_LIBRARY_SHORTDESC = re.compile(r"""\bdocs\[["']shortdesc["']\]\s*=\s*"([^"\n\\]+)""")


def list_agents() -> list[FenceAgentInfo]:
    """Return the installed agents. None is run, which would take several seconds for all of them."""
    paths = {name: shutil.which(name, path=SEARCH_PATH) for name in _list_agent_names()}
    return [FenceAgentInfo(name=name, summary=_read_summary(Path(path))) for name, path in paths.items() if path]


def _list_agent_names() -> list[str]:
    names = {file.name for folder in SEARCH_PATH.split(":") for file in Path(folder).glob("fence_*")}
    return sorted(filter(AGENT_NAME.fullmatch, names - {"fence_ack_manual"}))  # that one is a command, not an agent


def _read_summary(path: Path) -> str:
    with path.open("rb") as file:
        source = file.read(metadata.MAX_SOURCE_BYTES).decode("utf-8", "replace")
    if not source.startswith("#!"):  # a compiled agent has only a format string
        return ""
    match = _LIBRARY_SHORTDESC.search(source)
    return match[1][: metadata.MAX_SUMMARY_CHARS] if match else metadata.read_summary(path)


def describe_agent(agent: str) -> AgentDetails:
    """Return an agent's description and current parameters. Raises ControlError if it is missing or has no metadata."""
    path = _find_agent(agent)
    if (description := metadata.parse_ocf_xml(asyncio.run(fetch_metadata(path)))) is None:
        raise ControlError("fence-no-metadata", agent=agent)
    parameters = [
        AgentParameter(
            name=parameter.name,
            required=_is_needed(agent, parameter),
            type=parameter.content_type,
            default=parameter.default,
            summary=parameter.summary,
            description=parameter.description,
            choices=list(parameter.choices),
        )
        for parameter in description.parameters
        if not parameter.deprecated and parameter.name not in (*NOT_CONFIGURABLE, *DEVICE_KEYS)
    ]
    if needs_power_declaration(agent):
        parameters.append(_describe_power_declaration())
    return AgentDetails(
        name=agent,
        kind="stonith",
        path=path,
        summary=description.summary or _read_summary(Path(path)),
        description=list(description.description_lines),
        parameters=sorted(parameters, key=lambda parameter: not parameter.required),
    )


def _describe_power_declaration() -> AgentParameter:
    """Describe `cuts_power` like a parameter of the agent, so that forms ask for it."""
    summary = format_message("fence-cuts-power")
    return AgentParameter(
        name=CUTS_POWER, required=True, type="select", default=None, summary=summary, description="", choices=["true"]
    )


def _is_needed(agent: str, parameter: metadata.OcfParameter) -> bool:
    is_implied = agent in STORAGE_FENCE_AGENTS and parameter.name == "plug"  # the reservation key identifies the node
    return parameter.required and not parameter.deprecated and parameter.default is None and not is_implied


def require_valid_device(node: str, data: Mapping[str, str]) -> FenceDevice:
    """Parse a device's YAML mapping. Raise ControlError unless hbcore.yaml and the agent on this host accept it."""
    path = _find_agent(data["agent"])  # first, because the parser takes a misspelled agent for an unknown one
    parsed, problems = hbcore_yaml.parse(yaml_edit.set_data("", ("fencing", node), data))
    for problem in problems:
        if problem.severity is Severity.ERROR:
            raise ControlError(problem.code, coded(problem.code, **dict(problem.args)))
    device = parsed.fencing[0]
    asyncio.run(_consult_agent(device, path))
    return device


def _find_agent(agent: str) -> str:
    if path := shutil.which(agent, path=SEARCH_PATH):
        return path
    if closest := find_closest(agent, _list_agent_names(), 0.8):
        raise ControlError("fence-agent-misspelled", agent=agent, node=get_local_node_name(), closest=closest)
    raise ControlError("fence-agent-missing", agent=agent, node=get_local_node_name())


async def _consult_agent(device: FenceDevice, path: str) -> None:
    text = await fetch_metadata(path)
    if (description := metadata.parse_ocf_xml(text)) is None:
        raise ControlError("fence-no-metadata", agent=device.agent)
    if declares_fabric_fencing(text) and not device.is_storage_fence:
        raise ControlError("fencing-fabric", agent=device.agent)
    parameters = [parameter for parameter in description.parameters if parameter.name not in NOT_CONFIGURABLE]
    current = [parameter.name for parameter in parameters if not parameter.deprecated]
    given = dict(device.options) | {name: MASK for name, _ in device.secrets}
    if unknown := next((name for name in given if all(name != parameter.name for parameter in parameters)), None):
        hint = suggest_name(unknown, [parameter.name for parameter in parameters])
        raise ControlError("fence-param-unknown", agent=device.agent, name=unknown, hint=hint, known=", ".join(current))
    for parameter in parameters:
        if _is_needed(device.agent, parameter) and not given.keys() & {parameter.name, parameter.obsoletes}:
            raise ControlError("fence-param-missing", agent=device.agent, name=parameter.name, text=parameter.summary)
    if '"validate-all"' in text:
        without_secrets = replace(device, options=tuple(given.items()), secrets=())
        code, output = await run_fence_agent(without_secrets, "validate-all")
        if code:
            raise ControlError("fence-params-rejected", agent=device.agent, error=output)
