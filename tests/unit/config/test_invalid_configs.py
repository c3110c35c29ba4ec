"""Every mistake of the table is told once, in its line, by the word that helps; and the base has none.

Must not know how anything is read: only what `check` prints.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest

from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.model.config import Severity
from tests.support.config.invalid_configs import BASE, INVALID_CONFIGS, InvalidConfig, write_config


def test_there_are_enough_and_each_has_its_own_name() -> None:
    names = Counter(m.name for m in INVALID_CONFIGS)
    assert len(INVALID_CONFIGS) >= 100
    assert [name for name, count in names.items() if count > 1] == []
    assert all(m.files != BASE for m in INVALID_CONFIGS)
    assert all(sum(m.files[name] != BASE[name] for name in BASE) == 1 for m in INVALID_CONFIGS)


def test_the_base_is_accepted(tmp_path: Path) -> None:
    examined = run_preflight(write_config(tmp_path / "ha.d", BASE))
    assert [line for line in format_problems(examined.problems) if ": note: " not in line] == []
    assert examined.config is not None
    assert examined.keys is not None
    assert sorted(examined.scripts) == ["httpd", "named"]


@pytest.mark.parametrize("mistake", INVALID_CONFIGS, ids=lambda m: m.name)
def test_mistake(mistake: InvalidConfig, tmp_path: Path) -> None:
    examined = run_preflight(write_config(tmp_path / "ha.d", mistake.files))
    errors = [p for p in examined.problems if p.severity is Severity.ERROR]
    told = format_problems(errors)
    assert len(told) == 1, told
    place = mistake.file + (f":{mistake.line}: " if mistake.line else ": ")
    assert told[0].startswith(place)
    assert mistake.expected_text in told[0].removeprefix(place)
    assert "{" not in told[0]
    assert examined.config is None
    assert (examined.keys is None) == (mistake.file == "authkeys")
