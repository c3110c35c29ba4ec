"""Dependencies between the units of different groups."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.host.services import parse_unit
from hbcore.host.unit_dependencies import find_foreign_dependencies
from hbcore.model.config import Resource
from tests.support.engine.majority import database_config

PROPERTIES = (
    "Id=app.service\nWants=wrapper.service",
    "Id=wrapper.service\nRequires=db.service app.service",
    "Id=db.service",
)


@pytest.mark.parametrize(
    ("is_exclusive", "runs_with", "expected"), [(True, (), ["db.service"]), (True, ("db",), []), (False, (), [])]
)
def test_indirect_dependency_on_an_exclusive_group_needs_colocation(
    is_exclusive: bool, runs_with: tuple[str, ...], expected: list[str]
) -> None:
    app, db = (Resource(name, "systemd", f"{name}.service") for name in ("app", "db"))
    template = database_config(2).groups[0]
    groups = [
        replace(template, name="app", resources=(app,), runs_with=runs_with),
        replace(template, name="db", resources=(db,), exclusive=is_exclusive),
    ]
    units = {unit.name: unit for text in PROPERTIES if (unit := parse_unit(text))}
    found = find_foreign_dependencies(groups, {app: app.kind, db: db.kind}, units)
    assert [dependency.unit for dependency in found] == expected
