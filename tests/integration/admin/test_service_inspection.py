"""Probe real scripts and mount points before their adoption."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.change import preparation
from hbcore.admin.change.adoption import build_inspection
from hbcore.admin.change.file_change import plan_file_change
from hbcore.admin.dispatch import AdminContext, run_query
from hbcore.api.errors import ControlError
from hbcore.api.requests.adoption import ServiceCopy
from hbcore.paths import get_local_node_name


def write_group(directory: Path, resource: str, script: str, settings: str = "") -> AdminContext:
    (directory / "ha.cf").write_text(f"node {get_local_node_name()} b\nucast lo 192.0.2.2\n")
    (directory / "authkeys").write_text(f"auth 1\n1 sha1 {'0123456789abcdef' * 4}\n")
    (directory / "authkeys").chmod(0o600)
    (directory / "haresources").write_text(f"b {resource}\n")
    (directory / "hbcore.yaml").write_text(f"schema: 1\n{settings}")
    path = directory / "resource.d" / resource.partition("::")[0]
    path.parent.mkdir()
    path.write_text(f"#!/bin/sh\ntouch {directory}/called\n{script}\n")
    path.chmod(0o755)
    return AdminContext(config_dir=directory, local_only=True)


def inspect(context: AdminContext) -> ServiceCopy:
    return run_query(build_inspection(context.read_files()), context)[0]


@pytest.mark.parametrize(
    ("output", "state"),
    [("running", "running"), ("stopped", "stopped"), ("", "unknown"), ("usage: start|stop", "unknown")],
)
def test_only_a_clear_status_counts(output: str, state: str, tmp_path: Path) -> None:
    assert inspect(write_group(tmp_path, "db", f"[ $1 = status ] && echo '{output}'")).state == state


@pytest.mark.parametrize(
    ("script", "settings"), [("true", ""), ("echo $1", "groups: {db: {resources: {db: {has_status: false}}}}\n")]
)
def test_script_without_a_status_is_unknown_and_not_called(script: str, settings: str, tmp_path: Path) -> None:
    assert inspect(write_group(tmp_path, "db", script, settings)).state == "unknown"
    assert not (tmp_path / "called").exists()


@pytest.mark.parametrize(
    ("name", "expected"), [("missing", (False, False)), ("resource.d", (True, False)), ("loop/data", (False, True))]
)
def test_unreadable_mount_point_is_not_empty(name: str, expected: tuple[bool, bool], tmp_path: Path) -> None:
    (tmp_path / "loop").symlink_to("loop")
    copy = inspect(write_group(tmp_path, f"Filesystem::/dev/sdz::{tmp_path / name}::ext4", "echo $1 stopped"))
    assert (copy.hides_data, copy.mount_point_unreadable) == expected


def test_mount_unit_whose_disk_cannot_be_read_may_hide_files(tmp_path: Path) -> None:
    copy = inspect(write_group(tmp_path, "systemd:usr.mount", ""))
    assert (copy.hides_data, copy.disk_contents) == (True, "unread")


def test_local_change_says_that_it_adopts_nothing(tmp_path: Path) -> None:
    context = write_group(tmp_path, "db", "echo $1")
    before = context.read_files()
    preview = plan_file_change(context, before, {**before, "haresources": b"b db\nb db::other\n"}).preview
    assert "adopt-skipped" in [finding.code for finding in preview.findings[""]], preview.findings


def test_concurrent_change_is_noticed_before_anything_is_written(tmp_path: Path) -> None:
    context = write_group(tmp_path, "db", "echo $1")
    before = context.read_files()
    draft = preparation.prepare(tmp_path, context.store, before, {**before, "haresources": b""}, local_only=True)
    draft.require_current()
    (tmp_path / "haresources").write_text("b db::other\n")
    with pytest.raises(ControlError) as raised:
        draft.require_current()
    assert raised.value.code == "review-changed"
