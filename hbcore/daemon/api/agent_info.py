"""Convert resource agent metadata from the catalog to its API representation."""

from __future__ import annotations

from hbcore.agents.catalog import AgentCatalogEntry
from hbcore.api.errors import make_message
from hbcore.api.schema.agents import AgentDetails, AgentParameter


def to_api_agent(name: str, entry: AgentCatalogEntry) -> AgentDetails:
    """Return the API description of an agent. `name` is the name as the client specified it."""
    parameters = [
        AgentParameter(
            name=p.name,
            required=p.required,
            type=p.content_type,
            default=p.default,
            summary=p.summary,
            description=p.description,
            choices=list(p.choices),
        )
        for p in entry.metadata.parameters
    ]
    return AgentDetails(
        name=name,
        kind=entry.agent_class,
        path=entry.path,
        summary=entry.metadata.summary,
        description=list(entry.metadata.description_lines),
        parameters=parameters,
        problem=make_message(entry.code, **entry.args) if entry.code else None,
    )
