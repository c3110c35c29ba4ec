"""Dependencies between the units of groups."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.host.services import parse_unit
from hbcore.host.unit_dependencies import find_unsafe_dependencies
from hbcore.model.config import Resource
from tests.support.engine.majority import database_config

PROPERTIES = (
    "Id=app.service\nWants=wrapper.service",
    "Id=wrapper.service\nRequires=db.service app.service",
    "Id=db.service\nRequires=required.mount",
)


@pytest.mark.parametrize(
    ("is_exclusive", "runs_with", "expected"),
    [(True, (), ["db.service"]), (True, ("db",), ["db.service"]), (False, (), [])],
)
def test_indirect_dependency_on_an_exclusive_group_is_unsafe(
    is_exclusive: bool, runs_with: tuple[str, ...], expected: list[str]
) -> None:
    app, db = (Resource(name, "systemd", f"{name}.service") for name in ("app", "db"))
    template = database_config(2).groups[0]
    groups = [
        replace(template, name="app", resources=(app,), runs_with=runs_with),
        replace(template, name="db", resources=(db,), exclusive=is_exclusive),
    ]
    units = {unit.name: unit for text in PROPERTIES if (unit := parse_unit(text))}
    found = find_unsafe_dependencies(groups, {app: app.kind, db: db.kind}, units)
    assert [dependency.unit for dependency in found] == expected


@pytest.mark.parametrize(
    ("order", "expected"),
    [
        ("app disk db", ["disk"]),
        ("app srv db", ["srv"]),
        ("app required db", []),
        ("disk app db", []),
        ("db disk app", []),
    ],
)
def test_dependency_within_a_group_must_not_skip_a_mount(order: str, expected: list[str]) -> None:
    resources = {name: Resource(name, "systemd", f"{name}.service") for name in ("app", "db")}
    resources |= {name: Resource(name, "systemd", f"{name}.mount") for name in ("srv", "required")}
    names = {resource: resource.kind for resource in resources.values()}
    resources["disk"] = Resource("disk", "script", "Filesystem", ("/dev/sdb", "/srv", "ext4"))
    group = replace(database_config(2).groups[0], resources=tuple(resources[name] for name in order.split()))
    units = {unit.name: unit for text in PROPERTIES if (unit := parse_unit(text))}
    assert [dependency.mount for dependency in find_unsafe_dependencies([group], names, units)] == expected
