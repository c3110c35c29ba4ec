"""An agent of the catalogue as the API tells of it.

Owns that shape. Pure. Must not know how an agent is found or asked.
"""

from __future__ import annotations

from hbcore.agents.catalog import AgentCatalogEntry
from hbcore.api import schema
from hbcore.api.errors import make_message


def to_api_agent(name: str, entry: AgentCatalogEntry) -> schema.AgentDetails:
    """`name`: as it was asked for."""
    parameters = [
        schema.AgentParameter(
            name=p.name,
            required=p.required,
            type=p.content_type,
            default=p.default,
            short=p.summary,
            about=p.description,
        )
        for p in entry.metadata.parameters
    ]
    return schema.AgentDetails(
        name=name, kind=entry.agent_class, path=entry.path, short=entry.metadata.summary,
        about=list(entry.metadata.description_lines), parameters=parameters,
        problem=make_message(entry.code, **entry.args) if entry.code else None,
    )  # fmt: skip
