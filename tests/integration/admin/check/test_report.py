"""What `hbctl config check` takes from the running cluster."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin import local_daemon
from hbcore.admin.check import report
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.tui.memory_cluster import healthy_status, make_group


@pytest.mark.parametrize(("in_use", "node"), [("ha.d", "b"), ("other", "a")])
def test_forecast_begins_where_the_group_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, in_use: str, node: str
) -> None:
    files = {"ha.cf": "bcast lo\nnode a b\n", "haresources": "a httpd\n", "hbcore.yaml": "schema: 1\n"}
    directory = write_config(tmp_path / "ha.d", {**BASE, **files})
    status = replace(healthy_status(), groups=[make_group("httpd", "b", ["a", "b"], 0.0, ("httpd", "script", "httpd"))])
    monkeypatch.setattr(local_daemon, "get_status", lambda: status)
    monkeypatch.setattr(report, "get_config_dir", lambda: tmp_path / in_use)
    (outcome,) = (problem for problem in report.check_path(directory, "a") if problem.code.startswith("power-loss"))
    assert dict(outcome.args)["node"] == node
