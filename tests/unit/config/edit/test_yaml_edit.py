"""Sections and lists in hbcore.yaml are edited in place, in block and flow style."""

import pytest

from hbcore.config.edit import yaml_edit

PATH = ("alerts", "to")


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("alerts:\n  to:\n    - a  # first\nz: 1\n", "alerts:\n  to:\n    - a  # first\n    - /b\nz: 1\n"),
        ("alerts:\n  to:\n  - {url: a}\n", "alerts:\n  to:\n  - {url: a}\n  - /b\n"),
        ("alerts: {to: [a,]}  # mail\n", "alerts: {to: [a, /b,]}  # mail\n"),
        ("z: 1\n", "z: 1\nalerts:\n  to: [/b]\n"),
    ],
)
def test_list_item_is_added_once_and_removed_without_trace(before: str, after: str) -> None:
    assert yaml_edit.add_item(before, PATH, "/b") == after
    assert yaml_edit.add_item(after, PATH, "/b") == after
    assert yaml_edit.remove_item(after, PATH, yaml_edit.list_items(after, PATH).index("/b")) == before


def test_single_value_becomes_a_list() -> None:
    assert yaml_edit.add_item("alerts: {to: a}\n", PATH, "b") == "alerts: {to: [a, b]}\n"


def test_set_data_keeps_comments_of_existing_mapping() -> None:
    text = "checks:\n  web:\n    # slow\n    timeout: 5  # seconds\n    tcp: a\nz: 1\n"
    data = {"timeout": "9", "run": "test -e '/a b', c"}
    edited = yaml_edit.set_data(text, ("checks", "web"), data)
    assert edited.startswith("checks:\n  web:\n    # slow\n    timeout: 9  # seconds\n")
    assert yaml_edit.get_data(edited, ()) == {"checks": {"web": data}, "z": "1"}
    assert yaml_edit.set_data(edited, ("checks", "web"), data) == edited


@pytest.mark.parametrize("old", ["a:\n  - x\n  - y\n", "a:\n  x: 1\n", "a: |\n  x\n", "a:\n"])
def test_replacing_a_block_keeps_what_follows(old: str) -> None:
    assert yaml_edit.set_data(f"{old}# next\nz: 1\n", ("a",), ["n"]) == "a: [n]\n# next\nz: 1\n"


def test_key_is_set_below_null_in_flow_mapping() -> None:
    edited = yaml_edit.set_data("a: {b: null, c: 1,}\n", ("a", "b", "x"), "1")
    assert yaml_edit.get_data(yaml_edit.set_data(edited, ("a", "d"), "2"), ("a",)) == {
        "b": {"x": "1"},
        "c": "1",
        "d": "2",
    }
