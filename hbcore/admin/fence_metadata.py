"""Validate a new fence device with its agent's actions "metadata" and "validate-all", which contact no device.

See ClusterLabs, "Fence Agent API".
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import replace

from hbcore.admin.check.preflight import get_local_node_name
from hbcore.agents import metadata
from hbcore.api.errors import ControlError
from hbcore.config.edit import yaml_edit
from hbcore.config.parsers import hbcore_yaml
from hbcore.config.syntax.lines import find_closest
from hbcore.daemon.drivers.fencing import run_fence_agent
from hbcore.host.fence_agent_paths import SEARCH_PATH
from hbcore.host.process.run import run_process
from hbcore.messages.coded_text import coded
from hbcore.model.config import FenceDevice, Severity
from hbcore.redact import MASK

METADATA_TIMEOUT_S = 20.0
NOT_CONFIGURABLE = ("action", "help", "version")  # each would replace the operation that hbcored requests


def require_valid_device(node: str, data: Mapping[str, str]) -> None:
    """Raise ControlError unless hbcore.yaml and the agent on this host accept a device, given as its YAML mapping."""
    parsed, problems = hbcore_yaml.parse(yaml_edit.set_data("", ("fencing", node), data))
    for problem in problems:
        if problem.severity is Severity.ERROR:
            raise ControlError(problem.code, coded(problem.code, **dict(problem.args)))
    device = parsed.fencing[0]
    asyncio.run(_consult_agent(device, _find_agent(device.agent)))


def _find_agent(agent: str) -> str:
    if path := shutil.which(agent, path=SEARCH_PATH):
        return path
    installed = [file.name for folder in SEARCH_PATH.split(":") for file in Path(folder).glob("fence_*")]
    if closest := find_closest(agent, installed, 0.8):
        raise ControlError("fence-agent-misspelled", agent=agent, node=get_local_node_name(), closest=closest)
    raise ControlError("fence-agent-missing", agent=agent, node=get_local_node_name())


async def _consult_agent(device: FenceDevice, path: str) -> None:
    text = await _fetch_metadata(path)
    if (description := metadata.parse_ocf_xml(text)) is None:
        raise ControlError("fence-no-metadata", agent=device.agent)
    parameters = [parameter for parameter in description.parameters if parameter.name not in NOT_CONFIGURABLE]
    current = [parameter.name for parameter in parameters if not parameter.deprecated]
    given = dict(device.options) | {name: MASK for name, _ in device.secrets}
    if unknown := next((name for name in given if all(name != parameter.name for parameter in parameters)), None):
        closest = find_closest(unknown, [parameter.name for parameter in parameters], 0.0)
        raise ControlError(
            "fence-param-unknown", agent=device.agent, name=unknown, closest=closest, known=", ".join(current)
        )
    for parameter in parameters:
        is_needed = parameter.required and not parameter.deprecated and parameter.default is None
        is_implied = device.is_storage_fence and parameter.name == "plug"  # the reservation key identifies the node
        if is_needed and not is_implied and not given.keys() & {parameter.name, parameter.obsoletes}:
            raise ControlError("fence-param-missing", agent=device.agent, name=parameter.name, text=parameter.summary)
    if '"validate-all"' in text:
        without_secrets = replace(device, options=tuple(given.items()), secrets=())
        code, output = await run_fence_agent(without_secrets, "validate-all")
        if code:
            raise ControlError("fence-params-rejected", agent=device.agent, error=output)


async def _fetch_metadata(path: str) -> str:
    result = await run_process(
        [path],
        METADATA_TIMEOUT_S,
        stdin=b"action=metadata\n",
        env={"PATH": SEARCH_PATH, "LC_ALL": "C.UTF-8"},
        max_stdout=metadata.MAX_SOURCE_BYTES,
    )
    return result.stdout.decode("utf-8", "replace")
