"""The reference for hbcore.yaml is current, documents every key that the parser accepts, and has valid examples."""

from __future__ import annotations

import re
from types import ModuleType

import pytest

from hbcore.config.parsers import alert_targets, checks, fence_devices, hbcore_yaml, hooks
from tests.tools.yaml_reference import PAGE, render_page

# Found by name, so that a new table is checked without being listed here.
KEY_TABLES = {
    name: module
    for module in (hbcore_yaml, fence_devices, alert_targets, hooks, checks)
    for name in vars(module)
    if name.endswith("_KEYS") and name != "RESERVED_KEYS"  # those are rejected
}


def test_generated_page_is_current() -> None:
    assert PAGE.read_text() == render_page(), "run: python -m tests.tools.yaml_reference"


@pytest.mark.parametrize(("table", "module"), KEY_TABLES.items(), ids=list(KEY_TABLES))
def test_undocumented_key_is_detected(table: str, module: ModuleType, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, table, (*getattr(module, table), "new_key"))
    with pytest.raises(ValueError, match="new_key"):
        render_page()


def test_examples_are_valid() -> None:
    examples = re.findall(r"^```yaml\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    assert examples
    for example in examples:
        text = example if example.startswith("schema:") else f"schema: {hbcore_yaml.SCHEMA_VERSION}\n{example}"
        assert hbcore_yaml.parse(text)[1] == (), example
