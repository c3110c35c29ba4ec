"""Test that adding, editing and deleting a group leaves the rest of the configuration text unchanged.

The results are checked with `haresources.parse` and `hbcore_yaml.parse`, which are independent of the editing code.
"""

from __future__ import annotations

import difflib

import pytest

from hbcore.config.edit import haresources_edit
from hbcore.config.edit.group_edit import GroupEdit, GroupFiles, add, delete, edit
from hbcore.config.parsers import haresources, hbcore_yaml
from hbcore.model.config import Severity
from tests.support.paths import ROOT

TREES = ROOT / "tests/data/trees"
SYNTHETIC_FILES = {
    "tabs-and-notes": "node1 192.168.1.1/24 \\\n      Filesystem::/dev/sdb1::/srv::ext4 \\\n      apache # shop\n"
    "# next\nnode2\t10.0.0.1\tnamed   # dns\n",
    "dos": "# head\r\nnode1 10.0.0.1 \\\r\n   httpd\r\n\r\nnode2 10.0.0.2 nginx\r\n",
    "no-end": "node1 10.0.0.1 httpd",
    "some-a-line": "a 10.0.0.1 b c d \\\n e f \\\n g\n",
}


def valid_files() -> dict[str, str]:
    """Return the valid, non-empty haresources texts by name, both from real clusters and synthetic."""
    real_files = {path.parent.name: path.read_bytes().decode() for path in sorted(TREES.glob("*/haresources"))}
    valid = {
        name: text
        for name, text in (real_files | SYNTHETIC_FILES).items()
        if not has_errors(text) and haresources.parse(text)[0]
    }
    assert len(valid) > 25
    return valid


def has_errors(text: str) -> bool:
    return any(problem.severity is Severity.ERROR for problem in haresources.parse(text)[1])


def diff_lines(old: str, new: str) -> tuple[set[int], list[str]]:
    """Return the zero-based numbers of the removed or changed lines, and the text of the new lines."""
    before, after = old.split("\n"), new.split("\n")
    removed: set[int] = set()
    added: list[str] = []
    for kind, a, b, c, d in difflib.SequenceMatcher(None, before, after, autojunk=False).get_opcodes():
        if kind != "equal":
            removed |= set(range(a, b))
            added += after[c:d]
    return removed, added


def group_line_numbers(text: str, group: int) -> set[int]:
    """Return the zero-based line numbers of the group at index `group`."""
    parsed = haresources.parse(text)[0][group]
    return set(range(parsed.line - 1, parsed.resource_lines[-1]))


@pytest.mark.parametrize("name, text", valid_files().items(), ids=valid_files().keys())
def test_edit_changes_only_the_lines_of_its_group(name: str, text: str) -> None:
    words = haresources_edit.list_words(text)
    for index, group in enumerate(words):
        for resource in range(len(group) - 1):
            changed = edit(GroupFiles(text), index, GroupEdit(replaced={resource: "zzz::new"})).haresources
            assert haresources_edit.list_words(changed)[index][resource + 1] == "zzz::new"
            assert diff_lines(text, changed)[0] <= group_line_numbers(text, index)
            extended = edit(GroupFiles(text), index, GroupEdit(added=[(resource, "zzz::new")])).haresources
            assert haresources_edit.list_words(extended)[index] == [
                *group[: resource + 2],
                "zzz::new",
                *group[resource + 2 :],
            ]
            assert diff_lines(text, extended)[0] <= group_line_numbers(text, index)
            assert (
                edit(GroupFiles(extended), index, GroupEdit(removed=[resource + 1])).haresources.split() == text.split()
            )
            if len(group) > 2:
                reduced = edit(GroupFiles(text), index, GroupEdit(removed=[resource])).haresources
                assert haresources_edit.list_words(reduced)[index] == group[: resource + 1] + group[resource + 2 :]
                assert diff_lines(text, reduced)[0] <= group_line_numbers(text, index)
        deleted = delete(GroupFiles(text), index).haresources
        assert haresources_edit.list_words(deleted) == words[:index] + words[index + 1 :]
        rest = [line for number, line in enumerate(text.split("\n")) if number not in group_line_numbers(text, index)]
        lost = [line for line in rest if line.strip() and line not in deleted.split("\n")]
        assert all(line.lstrip().startswith("#") for line in lost), lost
    new = add(GroupFiles(text), [words[0][0], "10.9.9.9/24/eth0", "nginx"], "the note").haresources
    assert new.startswith(text) and haresources_edit.list_words(new)[:-1] == words
    assert delete(GroupFiles(new), len(words)).haresources.rstrip("\r\n") == text.rstrip("\r\n")


@pytest.mark.parametrize(
    ("before", "wanted", "after"),
    [
        ("n 10.0.0.1 \\\n  apache   # shop\n", GroupEdit(removed=[1]), "n 10.0.0.1  # shop\n"),
        ("n 10.0.0.1 apache   # shop\n", GroupEdit(added=[(1, "10.0.0.2")]), "n 10.0.0.1 apache 10.0.0.2   # shop\n"),
        ("n 10.0.0.1 \\\n  fs \\\n  apache\n", GroupEdit(added=[(0, "x")]),
         "n 10.0.0.1 \\\n  x \\\n  fs \\\n  apache\n"),
        ("n 10.0.0.1 \\\n  fs \\\n  apache\n", GroupEdit(added=[(2, "x")]),
         "n 10.0.0.1 \\\n  fs \\\n  apache \\\n  x\n"),
        ("n 10.0.0.1 \\\n  fs \\\n  apache\n", GroupEdit(removed=[2]), "n 10.0.0.1 \\\n  fs\n"),
        ("haproxy 10.0.0.1 haproxy\n", GroupEdit(replaced={1: "nginx"}), "haproxy 10.0.0.1 nginx\n"),
        ("haproxy 10.0.0.1 haproxy\n", GroupEdit(preferred_node="n"), "n 10.0.0.1 haproxy\n"),
        ("n 10.0.0.1 a b c\n", GroupEdit(added=[(0, "x"), (2, "y"), (0, "z")], removed=[1]), "n 10.0.0.1 x z b y c\n"),
        ("\n# shop\nn 10.0.0.1\n", GroupEdit(comment="store"), "\n# store\nn 10.0.0.1\n"),
        ("\n# shop\nn 10.0.0.1\n", GroupEdit(comment=""), "\nn 10.0.0.1\n"),
        ("# all\nn 10.0.0.1\nn 10.0.0.2\n", GroupEdit(comment="shop"), "# all\n# shop\nn 10.0.0.1\nn 10.0.0.2\n"),
        ("n 10.0.0.1 " + "a" * 60 + "\n", GroupEdit(added=[(1, "b" * 40)]),
         "n 10.0.0.1 " + "a" * 60 + " \\\n  " + "b" * 40 + "\n"),
    ],
)  # fmt: skip
def test_edit_follows_the_existing_layout(before: str, wanted: GroupEdit, after: str) -> None:
    assert edit(GroupFiles(before), 0, wanted).haresources == after


@pytest.mark.parametrize(
    ("before", "group", "after"),
    [
        ("# The cluster\n\n# mail\nn 10.0.0.1 b\n\n# web\nm 10.0.0.2 a\n", 0, "# The cluster\n\n# web\nm 10.0.0.2 a\n"),
        ("# mail and web\nn 10.0.0.1 postfix\nm 10.0.0.2 a\n", 0, "# mail and web\nm 10.0.0.2 a\n"),
        ("m 10.0.0.2 a\n#n 10.0.0.3 b\n# mail\nn 10.0.0.1 postfix\n", 1, "m 10.0.0.2 a\n#n 10.0.0.3 b\n"),
        ("# shop\nn 10.0.0.1\n", 0, ""),
    ],
)
def test_delete_removes_only_the_groups_own_comments(before: str, group: int, after: str) -> None:
    assert delete(GroupFiles(before), group).haresources == after


def test_long_group_is_written_with_one_resource_per_line() -> None:
    words = [
        "192.168.100.100/24/eth0",
        "Filesystem::/dev/sdb1::/srv::ext4",
        "ocf:heartbeat:mysql::datadir=/srv/mysql",
        "httpd",
    ]
    text = add(GroupFiles(""), ["node1", *words], "shop").haresources
    assert text == (
        "# shop\n"
        "node1 192.168.100.100/24/eth0 \\\n"
        "      Filesystem::/dev/sdb1::/srv::ext4 \\\n"
        "      ocf:heartbeat:mysql::datadir=/srv/mysql \\\n"
        "      httpd\n"
    )


def resources_with_policies(files: GroupFiles) -> dict[str, set[str]]:
    """Return the resources that have a policy in hbcore.yaml, by group, and assert that they all exist."""
    parsed, problems = hbcore_yaml.parse(files.yaml)
    assert problems == ()
    names = {
        group.name: {resource.name for resource in group.resources} for group in haresources.parse(files.haresources)[0]
    }
    by_group = {settings.group: {policy.resource for policy in settings.policies} for settings in parsed.groups}
    assert all(resources <= names[group] for group, resources in by_group.items())
    return by_group


def test_hbcore_yaml_follows_renamed_and_deleted_groups_and_resources() -> None:
    yaml = (
        "schema: 1\nprofile: fast   # it is quick\n\ngroups:\n  # the shop\n  10.0.0.1:\n    resources:\n"
        "      Filesystem: {stop_timeout: 120}   # slow\n      httpd:\n        monitor_interval: 30\n"
        "  named::x: {exclusive: false}\n"
    )
    first = GroupFiles("n 10.0.0.1 Filesystem::/a::/a httpd\nm named::x\n", yaml)
    two = edit(first, 0, GroupEdit(added=[(1, "Filesystem::/b::/b")]))  # a bare "Filesystem" is now ambiguous
    assert resources_with_policies(two) == {"10.0.0.1": {"Filesystem::/a", "httpd"}, "named::x": set()}
    assert "{stop_timeout: 120}   # slow" in two.yaml and "# it is quick" in two.yaml
    assert edit(two, 0, GroupEdit(removed=[2])) == first
    third = edit(add(first, ["n", "named::y"]), 2, GroupEdit(options={"exclusive": "true"}))
    assert resources_with_policies(third) == {"10.0.0.1": {"Filesystem", "httpd"}, "named::x": set(), "named::y": set()}
    moved = edit(first, 0, GroupEdit(replaced={0: "10.0.0.9"}))
    assert resources_with_policies(moved) == {"10.0.0.9": {"Filesystem", "httpd"}, "named::x": set()}
    other = edit(first, 0, GroupEdit(replaced={2: "nginx"}))
    assert resources_with_policies(other) == {"10.0.0.1": {"Filesystem"}, "named::x": set()}
    deleted = delete(first, 0)
    assert deleted.yaml == "schema: 1\nprofile: fast   # it is quick\n\ngroups:\n  named::x: {exclusive: false}\n"
    assert delete(deleted, 0).yaml == "schema: 1\nprofile: fast   # it is quick\n\n"


@pytest.mark.parametrize(
    "yaml",
    [
        "",
        "schema: 1",
        "schema: 1\ngroups:\n",
        "schema: 1\ngroups:   # none yet\nguard: auto\n",
        "schema: 1\ngroups: ~\n",
        "schema: 1\ngroups: {}\n",
        "{schema: 1}",
        "schema: 1\r\ngroups:\r\n    10.0.0.2:\r\n        exclusive: false\r\n",
        "schema: 1\ngroups: {10.0.0.2: {exclusive: false}}\n",
        "groups:\n  10.0.0.2:\n    exclusive: false\n\nschema: 1   # end",
        "schema: 1\ngroups:\n  10.0.0.2:\n    resources:\n      httpd: {stop_timeout: 5}\n\n# the end\n",
    ],
)
def test_policies_and_exclusivity_are_added_and_removed_in_any_yaml_layout(yaml: str) -> None:
    before = GroupFiles("n 10.0.0.1 mysql\nn 10.0.0.2 httpd\n", yaml)
    policies = {1: {"start_timeout": "120", "stop_timeout": "90"}}
    after = edit(before, 0, GroupEdit(options={"exclusive": "false"}, policies=policies))
    by_group = resources_with_policies(after)
    assert by_group.pop("10.0.0.1") == {"mysql"} and by_group == (resources_with_policies(before) if yaml else {})
    assert diff_lines(yaml, after.yaml)[0] <= {
        number for number, line in enumerate(yaml.split("\n")) if "{" in line or "~" in line or not line
    }
    updated = edit(
        after,
        0,
        GroupEdit(options={"exclusive": ""}, policies={1: {"start_timeout": "121", "monitor_interval": "never"}}),
    )
    assert "start_timeout: 121, stop_timeout: 90, monitor_interval: never" in updated.yaml
    assert (
        next(
            settings.values.get("exclusive")
            for settings in hbcore_yaml.parse(updated.yaml)[0].groups
            if settings.group == "10.0.0.1"
        )
        is None
    )
    assert resources_with_policies(delete(after, 0)) == (resources_with_policies(before) if yaml else {})


@pytest.mark.parametrize(
    ("change", "old", "new"),
    [(GroupEdit(replaced={0: "10.0.0.9"}), "10.0.0.1", "10.0.0.9"), (GroupEdit(title="shop"), "web", "shop")],
)
def test_constraints_follow_a_renamed_group(change: GroupEdit, old: str, new: str) -> None:
    yaml = (
        "schema: 1\ngroups:\n  10.0.0.1: {name: web}\n  10.0.0.2:\n    runs_with: 10.0.0.1  # comment\n"
        "  10.0.0.3: {starts_after: [10.0.0.2, 10.0.0.1], prefers_apart: web}\n"
    )
    assert edit(GroupFiles("n 10.0.0.1\nn 10.0.0.2\nn 10.0.0.3\n", yaml), 0, change).yaml == yaml.replace(old, new)
