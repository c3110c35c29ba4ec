"""The length of a secret that hbctl reads from a file or from standard input."""

from __future__ import annotations

import io
from pathlib import Path

import pytest

from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MAX_TEXT_BYTES
from hbcore.cli.passwords import read_password, read_secret_file


def test_longest_secret_is_read_whole(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    secret = "x" * MAX_TEXT_BYTES
    (tmp_path / "secret").write_text(f"{secret}\r\n")
    monkeypatch.setattr("sys.stdin", io.StringIO(f"{secret}\r\nnext\n"))
    assert read_secret_file(tmp_path / "secret") == secret.encode()
    assert (read_password("password"), read_password("token")) == (secret, "next")


def test_endless_secret_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(ControlError, match=str(MAX_TEXT_BYTES)):
        read_secret_file(Path("/dev/zero"))
    with open("/dev/zero") as stdin, pytest.raises(ControlError, match=str(MAX_TEXT_BYTES)):
        monkeypatch.setattr("sys.stdin", stdin)
        read_password("password")
