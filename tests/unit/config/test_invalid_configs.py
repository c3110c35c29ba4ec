"""Test that `hbctl config check` reports each entry of `INVALID_CONFIGS` once, with the expected line and text."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest

from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.model.config import Severity
from tests.support.config.invalid_configs import BASE, INVALID_CONFIGS, InvalidConfig, write_config


def test_table_has_at_least_100_unique_cases_that_each_change_one_file() -> None:
    names = Counter(case.name for case in INVALID_CONFIGS)
    assert len(INVALID_CONFIGS) >= 100
    assert [name for name, count in names.items() if count > 1] == []
    assert all(case.files != BASE for case in INVALID_CONFIGS)
    assert all(sum(case.files[name] != BASE[name] for name in BASE) == 1 for case in INVALID_CONFIGS)


def test_base_configuration_is_accepted(tmp_path: Path) -> None:
    result = run_preflight(write_config(tmp_path / "ha.d", BASE))
    assert [line for line in format_problems(result.problems) if ": note: " not in line] == []
    assert result.config is not None
    assert result.keys is not None
    assert sorted(result.scripts) == ["httpd", "named"]


@pytest.mark.parametrize("mistake", INVALID_CONFIGS, ids=lambda m: m.name)
def test_invalid_configuration_gives_exactly_one_error_at_its_location(mistake: InvalidConfig, tmp_path: Path) -> None:
    result = run_preflight(write_config(tmp_path / "ha.d", mistake.files))
    errors = [p for p in result.problems if p.severity is Severity.ERROR]
    messages = format_problems(errors)
    assert len(messages) == 1, messages
    prefix = mistake.file + (f":{mistake.line}: " if mistake.line else ": ")
    assert messages[0].startswith(prefix)
    assert mistake.expected_text in messages[0].removeprefix(prefix)
    assert "{" not in messages[0]
    assert result.config is None
    assert (result.keys is None) == (mistake.file == "authkeys")
