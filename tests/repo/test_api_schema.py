"""Test that the API schema changes only by addition, compared with the published docs/reference/api.json."""

from __future__ import annotations

import copy
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.support.paths import ROOT
from tests.tools.api_schema import export_schema, find_breaking_changes, main

API = ROOT / "docs/reference/api.json"
Schema = dict[str, Any]


def test_schema_is_compatible_with_the_published_file() -> None:
    assert find_breaking_changes(json.loads(API.read_text()), export_schema()) == []


def test_published_file_is_up_to_date() -> None:
    assert find_breaking_changes(export_schema(), json.loads(API.read_text())) == [], (
        "run: python -m tests.tools.api_schema docs/reference/api.json"
    )


def _drop(schema: Schema) -> None:
    del schema["types"]["NodeStatus"]["properties"]["contact"]


def _rename(schema: Schema) -> None:
    fields = schema["types"]["GroupStatus"]["properties"]
    fields["owner"] = fields.pop("node")


def _retype(schema: Schema) -> None:
    schema["types"]["ClusterEvent"]["properties"]["at"] = {"type": "string"}


def _drop_value(schema: Schema) -> None:
    schema["types"]["NodeStatus"]["properties"]["state"]["enum"].remove("standby")


def _require(schema: Schema) -> None:
    schema["types"]["Action"]["properties"]["token"] = {"type": "string"}
    schema["types"]["Action"]["required"].append("token")


def _loosen(schema: Schema) -> None:
    schema["types"]["ClusterStatus"]["required"].remove("groups")


def _remove(schema: Schema) -> None:
    del schema["methods"]["wait"]


def _raise_role(schema: Schema) -> None:
    schema["methods"]["act"]["role"] = "admin"


def _forget(schema: Schema) -> None:
    del schema["notifications"]["event"]


@pytest.mark.parametrize(
    ("change", "word"),
    [
        (_drop, "NodeStatus.contact"),
        (_rename, "GroupStatus.node"),
        (_retype, "ClusterEvent.at"),
        (_drop_value, "NodeStatus.state"),
        (_require, "Action.token"),
        (_loosen, "ClusterStatus.groups"),
        (_remove, "wait"),
        (_raise_role, "act"),
        (_forget, "event"),
    ],
)
def test_breaking_change_is_reported_unless_major_version_changes(change: Callable[[Schema], None], word: str) -> None:
    new = copy.deepcopy(export_schema())
    change(new)
    (message,) = find_breaking_changes(export_schema(), new)
    assert word in message
    new["api"] = "2.0"
    assert find_breaking_changes(export_schema(), new) == []


def test_additions_are_compatible() -> None:
    new = copy.deepcopy(export_schema())
    new["types"]["ClusterStatus"]["properties"]["mood"] = {"type": "string"}
    new["types"]["ClusterStatus"]["required"].append("mood")
    new["types"]["Action"]["properties"]["hint"] = {"type": "string"}
    new["types"]["NodeStatus"]["properties"]["state"]["enum"].append("asleep")
    new["methods"]["sing"] = new["methods"]["ping"]
    assert find_breaking_changes(export_schema(), new) == []


def test_export_refuses_a_breaking_schema(tmp_path: Path) -> None:
    old = copy.deepcopy(export_schema())
    old["types"]["NodeStatus"]["properties"]["mood"] = {"type": "string"}
    path = tmp_path / "api.json"
    path.write_text(json.dumps(old))
    assert main([str(path)]) == 1
    assert json.loads(path.read_text()) == old
    path.unlink()
    assert main([str(path)]) == 0
    assert find_breaking_changes(json.loads(path.read_text()), export_schema()) == []
