"""The fence agents of this machine, and what each wants to know.

Owns asking Pacemaker for them. Invariant: what Pacemaker fills in itself, or an agent has only for old configurations,
is no parameter here. Must not know which devices are configured.
"""

from __future__ import annotations

import re

from msgspec.structs import replace

from hbcore.agents import metadata
from hbcore.api.errors import make_message
from hbcore.api.schema import AgentDetails, AgentParameter
from hbcore.messages import format_message
from hbcore.pacemaker import tools

CLASS_PREFIX = "stonith:"
IMPLICIT_PARAMS = ("action", "port", "plug", "help", "version")  # Pacemaker says what to do, and with which node
PCMK_PARAM_PATTERN = re.compile(  # pacemaker-fenced(7)
    "pcmk_(host_(argument|map|list|check)|delay_(max|base)|action_limit|"
    "(reboot|off|on|list|monitor|status)_(action|timeout|retries))"
)
HOST_PARAMS = ("pcmk_host_list", "pcmk_host_map")  # of every device (pacemaker-fenced(7)); no agent names them


async def list_agents() -> list[str]:
    """As a word of haresources has them: stonith:fence_ipmilan. The older plug-ins are the last."""
    result = await tools.run("stonith_admin", "--list-installed")
    names = [line for line in result.stdout.splitlines() if line and " " not in line]
    return [f"{CLASS_PREFIX}{name}" for name in sorted(names, key=lambda name: (not name.startswith("fence_"), name))]


async def describe_agent(name: str) -> AgentDetails:
    """`name`: one of `names`."""
    result = await tools.run("crm_resource", "--show-metadata", name) if name in await list_agents() else None
    meta = metadata.parse_ocf_xml(result.stdout) if result is not None else None
    agent = AgentDetails(name=name, kind="stonith", path="", short="", about=[], parameters=[])
    if meta is None:
        return replace(agent, problem=make_message("pcmk-no-fence-agent", name=name))
    params = [
        AgentParameter(name=p.name, required=p.required, type=p.content_type, default=p.default, short=p.summary, about=p.description)
        for p in meta.parameters if p.name not in IMPLICIT_PARAMS and not p.deprecated
    ]  # fmt: skip
    host_params = [
        AgentParameter(name=param, required=False, type="string", default=None, short=format_message(f"pcmk-{param[5:]}"), about="")
        for param in HOST_PARAMS
    ]  # fmt: skip
    required_count = sum(param.required for param in params)
    return replace(
        agent,
        short=meta.summary,
        about=list(meta.description_lines),
        parameters=[*params[:required_count], *host_params, *params[required_count:]],
    )
