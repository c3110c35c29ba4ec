"""Pacemaker 3.0.2 has new names for the fencing properties, and prefers them. Earlier releases ignore them."""

from __future__ import annotations

from xml.etree.ElementTree import Element, SubElement

import pytest

from hbcore.admin.groups.cib_settings import list_settings
from hbcore.admin.migration import cib as migration
from hbcore.pacemaker.cib.attributes import SettingScope, read_property, write_value
from hbcore.pacemaker.options import OptionInfo
from hbcore.pacemaker.redundancy import has_watchdog_fencing
from hbcore.pacemaker.snapshot import PacemakerSnapshot

PACEMAKER_3_0_1 = "3.20.1"
PACEMAKER_3_0_2 = "3.20.5"


def make_cib(feature_set: str, properties: dict[str, str]) -> Element:
    cib = Element("cib", crm_feature_set=feature_set)
    SubElement(cib, "configuration")
    scope = SettingScope()
    for name, value in properties.items():
        write_value(scope.create_element(cib), name, value, scope.set_tag)
    return cib


@pytest.mark.parametrize(
    ("feature_set", "properties", "expected"),
    [
        (PACEMAKER_3_0_2, {"fencing-watchdog-timeout": "10s"}, True),
        (PACEMAKER_3_0_2, {"stonith-watchdog-timeout": "10s"}, True),
        (PACEMAKER_3_0_2, {"stonith-watchdog-timeout": "10s", "fencing-watchdog-timeout": "0"}, False),
        (PACEMAKER_3_0_1, {"fencing-watchdog-timeout": "10s"}, False),
    ],
)
def test_watchdog_timeout_is_read_as_pacemaker_does(
    feature_set: str, properties: dict[str, str], expected: bool
) -> None:
    cib = make_cib(feature_set, {"have-watchdog": "true", **properties})
    assert has_watchdog_fencing(PacemakerSnapshot(Element("mon"), cib, {})) is expected


@pytest.mark.parametrize("name", ["stonith-enabled", "fencing-enabled"])
def test_migration_changes_the_name_that_is_in_effect(name: str) -> None:
    text = migration.render(make_cib(PACEMAKER_3_0_2, {name: "false"}), {"stonith-enabled": "true"})
    assert SettingScope().read(migration.parse(text)) == {name: "true"}
    assert read_property(migration.parse(text), "stonith-enabled") == "true"


def test_new_name_is_listed_with_the_value_of_the_old_one() -> None:
    cib = make_cib(PACEMAKER_3_0_2, {"stonith-enabled": "false"})
    settings = list_settings(cib, {"fencing-enabled": OptionInfo("boolean", "true")})
    assert [item.effective for item in settings if item.key.endswith("-enabled")] == ["false", "false"]
