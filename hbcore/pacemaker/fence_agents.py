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

CLASS = "stonith:"
OURS = ("action", "port", "plug", "help", "version")  # Pacemaker says what to do, and with which node
OF_PACEMAKER = re.compile(  # pacemaker-fenced(7)
    "pcmk_(host_(argument|map|list|check)|delay_(max|base)|action_limit|"
    "(reboot|off|on|list|monitor|status)_(action|timeout|retries))"
)
HOSTS = ("pcmk_host_list", "pcmk_host_map")  # of every device (pacemaker-fenced(7)); no agent names them


async def names() -> list[str]:
    """As a word of haresources has them: stonith:fence_ipmilan. The older plug-ins are the last."""
    listed = await tools.run("stonith_admin", "--list-installed")
    found = [line for line in listed.out.splitlines() if line and " " not in line]
    return [f"{CLASS}{name}" for name in sorted(found, key=lambda name: (not name.startswith("fence_"), name))]


async def described(name: str) -> AgentDetails:
    """`name`: one of `names`."""
    told = await tools.run("crm_resource", "--show-metadata", name) if name in await names() else None
    found = metadata.parse_ocf_xml(told.out) if told is not None else None
    agent = AgentDetails(name=name, kind="stonith", path="", short="", about=[], parameters=[])
    if found is None:
        return replace(agent, problem=make_message("pcmk-no-fence-agent", name=name))
    own = [
        AgentParameter(name=p.name, required=p.required, type=p.content_type, default=p.default, short=p.summary, about=p.description)
        for p in found.parameters if p.name not in OURS and not p.deprecated
    ]  # fmt: skip
    hosts = [
        AgentParameter(name=one, required=False, type="string", default=None, short=format_message(f"pcmk-{one[5:]}"), about="")
        for one in HOSTS
    ]  # fmt: skip
    needed = sum(one.required for one in own)
    return replace(
        agent,
        short=found.summary,
        about=list(found.description_lines),
        parameters=[*own[:needed], *hosts, *own[needed:]],
    )
