"""List the installed fence agents and describe their parameters.

Deprecated parameters, and those that Pacemaker supplies itself, are omitted.
"""

from __future__ import annotations

import re

from msgspec.structs import replace

from hbcore.agents import metadata
from hbcore.api.errors import make_message
from hbcore.api.schema.agents import AgentDetails, AgentParameter
from hbcore.messages import format_message
from hbcore.pacemaker import tools

CLASS_PREFIX = "stonith:"
IMPLICIT_PARAMS = ("action", "port", "plug", "help", "version")  # Pacemaker supplies the action and the target
PCMK_PARAM_PATTERN = re.compile(  # pacemaker-fenced(7)
    "pcmk_(host_(argument|map|list|check)|delay_(max|base)|action_limit|"
    "(reboot|off|on|list|monitor|status)_(action|timeout|retries))"
)
HOST_PARAMS = ("pcmk_host_list", "pcmk_host_map")  # valid for every device, but in no agent's metadata


async def list_agents() -> list[str]:
    """Return the agents in haresources syntax, such as `stonith:fence_ipmilan`. Legacy plugins come last."""
    result = await tools.run("stonith_admin", "--list-installed")
    names = [line for line in result.stdout.splitlines() if line and " " not in line]
    return [f"{CLASS_PREFIX}{name}" for name in sorted(names, key=lambda name: (not name.startswith("fence_"), name))]


async def describe_agent(name: str) -> AgentDetails:
    """Return the description and parameters of an agent from `list_agents`. For other names, `problem` is set."""
    result = await tools.run("crm_resource", "--show-metadata", name) if name in await list_agents() else None
    meta = metadata.parse_ocf_xml(result.stdout) if result is not None else None
    agent = AgentDetails(name=name, kind="stonith", path="", summary="", description=[], parameters=[])
    if meta is None:
        return replace(agent, problem=make_message("pcmk-no-fence-agent", name=name))
    params = [
        AgentParameter(
            name=p.name,
            required=p.required,
            type=p.content_type,
            default=p.default,
            summary=p.summary,
            description=p.description,
            choices=list(p.choices),
        )
        for p in meta.parameters
        if p.name not in IMPLICIT_PARAMS and not p.deprecated
    ]
    host_params = [
        AgentParameter(
            name=param,
            required=False,
            type="string",
            default=None,
            summary=format_message(f"pcmk-{param[5:]}"),
            description="",
        )
        for param in HOST_PARAMS
    ]
    required_count = sum(param.required for param in params)
    return replace(
        agent,
        summary=meta.summary,
        description=list(meta.description_lines),
        parameters=[*params[:required_count], *host_params, *params[required_count:]],
    )
