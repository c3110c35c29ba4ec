"""The record files: who may read them, and what they survive."""

from __future__ import annotations

import stat
from pathlib import Path

from hbcore.host.storage.resource_records import BOOT_ID, RecordStore
from hbcore.model.config import GroupDef, Resource
from hbcore.model.effects import GroupRecord, RecordStage, ResourceRecord

GROUP = GroupDef("../db", ("node1", "node2"), (Resource("db", "script", "db", ("password=secret",)),))
RECORD = GroupRecord(GROUP, (ResourceRecord("db", RecordStage.STOPPING, has_said_running=True),))


def test_record_is_private_and_lasts_until_it_is_erased(tmp_path: Path) -> None:
    directory = tmp_path / "records"
    RecordStore(tmp_path).write(RECORD)
    assert [stat.S_IMODE(path.stat().st_mode) for path in (directory, *directory.iterdir())] == [0o700, 0o600]
    assert RecordStore(tmp_path).load() == [RECORD]
    RecordStore(tmp_path).write(GroupRecord(GROUP, ()))
    assert list(directory.iterdir()) == []


def test_damaged_record_and_that_of_an_earlier_boot_are_ignored(tmp_path: Path) -> None:
    RecordStore(tmp_path).write(RECORD)
    path = RecordStore(tmp_path).build_path(RECORD)
    text = path.read_text()
    for changed in (text[:-5], text.replace(BOOT_ID.read_text().strip(), "earlier")):
        path.write_text(changed)
        assert RecordStore(tmp_path).load() == []


def test_failed_write_is_reported_until_a_retry_succeeds(tmp_path: Path) -> None:
    store = RecordStore(tmp_path / "runtime")
    store.write(RECORD)
    assert store.error and not store.is_written(GROUP.name)
    (tmp_path / "runtime").mkdir()
    store.retry_writes()
    assert (store.error, store.is_written(GROUP.name), store.load()) == ("", True, [RECORD])
