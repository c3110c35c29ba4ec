"""The effective values of the top-level settings, before and after a change."""

from __future__ import annotations

import pytest

from hbcore.admin.change.file_change import apply_settings, list_setting_changes
from hbcore.config.edit.settings_edit import SettingsEditor
from hbcore.config.syntax.values import format_time, parse_duration

HA_CF, YAML = "node node1\nnode node2\nbcast eth0\n", "schema: 1\nprofile: vm\n"
FILES = {"ha.cf": HA_CF.encode(), "haresources": b"", "hbcore.yaml": YAML.encode()}


@pytest.mark.parametrize("ms", [250, 1500, 4000, 6050])
def test_displayed_duration_is_accepted(ms: int) -> None:
    assert parse_duration(format_time(ms * 1_000_000)) == ms * 1_000_000


def test_change_of_the_deadtime_lists_its_side_effects() -> None:
    editor = SettingsEditor(HA_CF, YAML)
    editor.set_values("deadtime", ["4 s"])
    changes = {item.key: (item.old, item.new) for item in list_setting_changes(FILES, apply_settings(FILES, editor))}
    assert changes["deadtime"] == ("3 s", "4 s") and changes["profile"] == ("vm", "")
    assert "deadping" in changes and "keepalive" not in changes


@pytest.mark.parametrize(
    ("name", "data"), [("hbcore.yaml", b"profile: ["), ("ha.cf", b"deadtime x\n"), ("ha.cf", None)]
)
def test_invalid_file_changes_no_timer(name: str, data: bytes | None) -> None:
    assert all(item.key != "keepalive" for item in list_setting_changes(FILES, {**FILES, name: data}))
