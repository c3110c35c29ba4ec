"""The record of `make differential` and `make installed`."""

from __future__ import annotations

from pathlib import Path

from tests.tools.record import record_run

EXIT = ["sh", "-c", 'exit "$0"']


def test_page_lists_every_run_at_the_latest_commit(tmp_path: Path) -> None:
    page = tmp_path / "installed.md"
    page.touch()
    assert record_run(page, "1111111", EXIT, ["3"]) == 3
    assert record_run(page, "1111111", EXIT, ["0"]) == 0
    assert all(text in page.read_text() for text in ("1111111", "| `3` | failed |", "| `0` | passed |"))

    record_run(page, "2222222", EXIT, ["0"])
    assert "2222222" in page.read_text()
    assert not any(text in page.read_text() for text in ("1111111", "failed"))
