"""An agent of the catalogue as the API tells of it.

Owns that shape. Pure. Must not know how an agent is found or asked.
"""

from __future__ import annotations

from hbcore.agents.catalog import AgentCatalogEntry
from hbcore.api import schema
from hbcore.api.errors import make_message


def described(name: str, found: AgentCatalogEntry) -> schema.AgentDetails:
    """`name`: as it was asked for."""
    fields = [
        schema.AgentParameter(
            name=p.name,
            required=p.required,
            type=p.content_type,
            default=p.default,
            short=p.summary,
            about=p.description,
        )
        for p in found.metadata.parameters
    ]
    return schema.AgentDetails(
        name=name, kind=found.agent_class, path=found.path, short=found.metadata.summary,
        about=list(found.metadata.description_lines), parameters=fields,
        problem=make_message(found.code, **found.args) if found.code else None,
    )  # fmt: skip
