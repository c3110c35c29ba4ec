"""Disabling a unit changes nothing that belongs to another unit or user."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from hbcore.host import services

POSTGRES_UID = 4242


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to another user")
def test_linked_start_conf_is_edited_only_if_the_database_owns_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config_dir = tmp_path / "postgresql"
    (config_dir / "99").mkdir(parents=True)
    (config_dir / "99/main").symlink_to(tmp_path)
    monkeypatch.setattr(services, "POSTGRESQL_CONFIG_DIR", config_dir)
    target = tmp_path / "start.conf"
    target.write_text("auto\n")
    for owner in (0, POSTGRES_UID):
        os.chown(config_dir, owner, -1)
        with pytest.raises(PermissionError):
            services.disable_unit("postgresql@99-main.service")
        assert target.read_text() == "auto\n"

    os.chown(target, POSTGRES_UID, -1)
    services.disable_unit("postgresql@99-main.service")
    assert target.read_text() == "manual\n"


@pytest.mark.needs("systemd-analyze")
def test_linked_unit_named_in_also_is_disabled_but_keeps_its_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    link_dir = tmp_path / "etc/systemd/system"
    link_dir.mkdir(parents=True)
    (tmp_path / "opt").mkdir()
    monkeypatch.setattr(services, "LINK_DIR", link_dir)
    unit = "[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n"
    (link_dir / "app.service").write_text(unit + "Also=worker.service\n")
    (tmp_path / "opt/worker.service").write_text(unit + "Alias=jobs.service\n")
    (link_dir / "worker.service").symlink_to("/opt/worker.service")
    systemctl = ["systemctl", "--quiet", f"--root={tmp_path}"]
    subprocess.run([*systemctl, "enable", "app.service", "worker.service"], check=True)
    assert (link_dir / "jobs.service").is_symlink()
    with services.preserve_unit_links(["app.service"]):
        subprocess.run([*systemctl, "disable", "app.service"], check=True)
    assert [path.name for path in link_dir.rglob("*") if path.is_symlink()] == ["worker.service"]
