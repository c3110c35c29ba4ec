"""An agent of the catalogue as the API tells of it.

Owns that shape. Pure. Must not know how an agent is found or asked.
"""

from __future__ import annotations

from hbcore.agents.catalog import Entry
from hbcore.api import schema
from hbcore.api.errors import make_message


def described(name: str, found: Entry) -> schema.AgentDetails:
    """`name`: as it was asked for."""
    fields = [
        schema.AgentParameter(
            name=p.name, required=p.required, type=p.kind, default=p.default, short=p.short, about=p.about
        )
        for p in found.description.parameters
    ]
    return schema.AgentDetails(
        name=name, kind=found.cls, path=found.path, short=found.description.short,
        about=list(found.description.about), parameters=fields,
        problem=make_message(found.code, **found.args) if found.code else None,
    )  # fmt: skip
