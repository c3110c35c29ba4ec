"""Test the format number of undo IDs."""

from __future__ import annotations

import pytest

from hbcore.api import undo_id
from hbcore.api.action_commands import format_action
from hbcore.api.errors import ControlError
from hbcore.api.requests.config import build_undo_request
from hbcore.api.schema.actions import ACTION_UNDO_PREFIX, Action
from hbcore.api.undo_id import CONFIG_PREFIX, UndoRecord, encode_record
from hbcore.model import stored_format
from hbcore.model.undo import Setting, SettingKind, StateChange

RECORD = undo_id.UndoRecord((StateChange(SettingKind.PIN, "web", after=Setting("node2")),), b"\xff\x00")


def test_id_opens_in_a_later_format_and_is_refused_by_an_earlier_one(monkeypatch: pytest.MonkeyPatch) -> None:
    earlier = undo_id.encode_record(RECORD)
    with monkeypatch.context() as patch:
        patch.setitem(undo_id.MIGRATIONS, undo_id.FORMAT, stored_format.keep)
        patch.setattr(undo_id, "FORMAT", undo_id.FORMAT + 1)
        record = undo_id.decode_record(earlier)
        assert (record.changes, record.config_before) == (RECORD.changes, RECORD.config_before)
        later = undo_id.encode_record(RECORD)
    with pytest.raises(ControlError) as caught:
        undo_id.decode_record(later)
    assert caught.value.message.code == "undo-newer"


@pytest.mark.parametrize("prefix", [ACTION_UNDO_PREFIX, CONFIG_PREFIX])
def test_command_line_of_an_undo_has_its_id(prefix: str) -> None:
    undo_id = encode_record(UndoRecord((), b"before", b"after"), prefix)
    request = build_undo_request(undo_id)
    command = format_action(request, {}) if isinstance(request, Action) else request.format_command()
    assert command == f"hbctl undo {undo_id}"
