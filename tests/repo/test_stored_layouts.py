"""A store's layout changes only with its format number, and every earlier number has a migration."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from hbcore.model.effects import StoredState
from tests.tools import golden, stored_layouts
from tests.tools.stored_layouts import STORES

RECORDED = (golden.GOLDEN_DIR / golden.STORED_FILE).read_text(encoding="utf-8")


class ExtendedState(StoredState, frozen=True):
    added: int = 0


def test_layouts_match_their_format_numbers() -> None:
    assert stored_layouts.find_unnumbered_changes(RECORDED) == [], stored_layouts.ADVICE
    assert list(stored_layouts.format_lines()) == RECORDED.splitlines(), "run `make golden`"


@pytest.mark.parametrize("name", STORES)
def test_chain_of_migrations_has_no_gap(name: str) -> None:
    assert STORES[name].migrations.keys() - {0} == set(range(1, STORES[name].number))


def test_make_golden_refuses_a_new_field_until_the_number_is_raised(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shutil.copytree(golden.GOLDEN_DIR, tmp_path, dirs_exist_ok=True)
    extended = STORES["state"]._replace(type=ExtendedState)
    monkeypatch.setitem(STORES, "state", extended)
    with pytest.raises(SystemExit, match=r"\$\.added"):
        golden.main(tmp_path)
    assert (tmp_path / golden.STORED_FILE).read_text(encoding="utf-8") == RECORDED
    monkeypatch.setitem(STORES, "state", extended._replace(number=extended.number + 1))
    assert stored_layouts.find_unnumbered_changes(RECORDED) == []
