"""The last step of `hbctl node add`."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.channel import LocalChannel
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.provision.new_node import _offer_failover_test


def test_unreadable_status_after_the_join_is_not_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_CONFIG", str(tmp_path))
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))  # no daemon listens there
    assert _offer_failover_test(LocalChannel(AdminContext(config_dir=tmp_path)), "node2") == []
