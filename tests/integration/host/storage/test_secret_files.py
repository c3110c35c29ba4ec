"""The last values of secrets outlive the daemon that has read them."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.host.storage.secret_files import SecretResolver, write_secret


def test_next_daemon_knows_the_last_value_of_a_deleted_secret_that_it_still_needs(tmp_path: Path) -> None:
    file, copies = tmp_path / "password", tmp_path / "copies"

    def resolve_in_new_daemon(*needed: Path) -> tuple[str, ...]:
        resolver = SecretResolver(tmp_path / "ha.d", copies)
        resolver.restore(map(str, needed))
        return resolver.resolve(["password=****"], [("password", str(file))])

    for value in (b"first secret\n", b"second secret\n"):
        write_secret(file, value)
        resolve_in_new_daemon(file)
    file.unlink()
    assert resolve_in_new_daemon(file) == ("password=second secret",)
    assert [path.stat().st_mode & 0o777 for path in (copies, *copies.iterdir())] == [0o700, 0o600]
    with pytest.raises(FileNotFoundError):
        resolve_in_new_daemon()
    assert not any(copies.iterdir())
