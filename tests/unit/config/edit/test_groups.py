"""Groups are added, changed and deleted in real files, and every other byte stays.

Invariant: the meaning is read back by haresources.parse and hbcore_yaml.parse, which know nothing of editing.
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
OWN = {
    "tabs-and-notes": "node1 192.168.1.1/24 \\\n      Filesystem::/dev/sdb1::/srv::ext4 \\\n      apache # shop\n"
    "# next\nnode2\t10.0.0.1\tnamed   # dns\n",
    "dos": "# head\r\nnode1 10.0.0.1 \\\r\n   httpd\r\n\r\nnode2 10.0.0.2 nginx\r\n",
    "no-end": "node1 10.0.0.1 httpd",
    "some-a-line": "a 10.0.0.1 b c d \\\n e f \\\n g\n",
}


def files() -> dict[str, str]:
    """Every haresources without an error, of real clusters and made up."""
    found = {path.parent.name: path.read_bytes().decode() for path in sorted(TREES.glob("*/haresources"))}
    good = {name: text for name, text in (found | OWN).items() if not wrong(text) and haresources.parse(text)[0]}
    assert len(good) > 25
    return good


def wrong(text: str) -> bool:
    return any(problem.severity is Severity.ERROR for problem in haresources.parse(text)[1])


def touched(old: str, new: str) -> tuple[set[int], list[str]]:
    """The old lines that are gone or changed, and the new ones."""
    before, after = old.split("\n"), new.split("\n")
    gone: set[int] = set()
    come: list[str] = []
    for kind, a, b, c, d in difflib.SequenceMatcher(None, before, after, autojunk=False).get_opcodes():
        if kind != "equal":
            gone |= set(range(a, b))
            come += after[c:d]
    return gone, come


def lines_of(text: str, group: int) -> set[int]:
    """The lines that a group has, from 0."""
    found = haresources.parse(text)[0][group]
    return set(range(found.line - 1, found.resource_lines[-1]))


@pytest.mark.parametrize("name, text", files().items(), ids=files().keys())
def test_no_byte_beside_the_change_is_touched(name: str, text: str) -> None:
    words = haresources_edit.list_words(text)
    for place, group in enumerate(words):
        for resource in range(len(group) - 1):
            changed = edit(GroupFiles(text), place, GroupEdit(replaced={resource: "zzz::new"})).haresources
            assert haresources_edit.list_words(changed)[place][resource + 1] == "zzz::new"
            assert touched(text, changed)[0] <= lines_of(text, place)
            more = edit(GroupFiles(text), place, GroupEdit(added=[(resource, "zzz::new")])).haresources
            assert haresources_edit.list_words(more)[place] == [
                *group[: resource + 2],
                "zzz::new",
                *group[resource + 2 :],
            ]
            assert touched(text, more)[0] <= lines_of(text, place)
            assert edit(GroupFiles(more), place, GroupEdit(removed=[resource + 1])).haresources.split() == text.split()
            if len(group) > 2:
                less = edit(GroupFiles(text), place, GroupEdit(removed=[resource])).haresources
                assert haresources_edit.list_words(less)[place] == group[: resource + 1] + group[resource + 2 :]
                assert touched(text, less)[0] <= lines_of(text, place)
        gone = delete(GroupFiles(text), place).haresources
        assert haresources_edit.list_words(gone) == words[:place] + words[place + 1 :]
        rest = [line for number, line in enumerate(text.split("\n")) if number not in lines_of(text, place)]
        lost = [line for line in rest if line.strip() and line not in gone.split("\n")]
        assert all(line.lstrip().startswith("#") for line in lost), lost
    new = add(GroupFiles(text), [words[0][0], "10.9.9.9/24/eth0", "nginx"], "the note").haresources
    assert new.startswith(text) and haresources_edit.list_words(new)[:-1] == words
    assert delete(GroupFiles(new), len(words)).haresources.rstrip("\r\n") == text.rstrip("\r\n")


@pytest.mark.parametrize(
    ("before", "wanted", "after"),
    [
        ("n 10.0.0.1 \\\n  apache   # shop\n", GroupEdit(removed=[1]), "n 10.0.0.1  # shop\n"),
        ("n 10.0.0.1 apache   # shop\n", GroupEdit(added=[(1, "10.0.0.2")]), "n 10.0.0.1 apache 10.0.0.2   # shop\n"),
        ("n 10.0.0.1 \\\n  fs \\\n  apache\n", GroupEdit(added=[(0, "x")]), "n 10.0.0.1 \\\n  x \\\n  fs \\\n  apache\n"),
        ("n 10.0.0.1 \\\n  fs \\\n  apache\n", GroupEdit(added=[(2, "x")]), "n 10.0.0.1 \\\n  fs \\\n  apache \\\n  x\n"),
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
def test_what_a_person_would_have_written(before: str, wanted: GroupEdit, after: str) -> None:
    assert edit(GroupFiles(before), 0, wanted).haresources == after


@pytest.mark.parametrize(
    ("before", "group", "after"),
    [
        ("# The cluster\n\n# mail\nn 10.0.0.1 b\n\n# web\nm 10.0.0.2 a\n", 0, "# The cluster\n\n# web\nm 10.0.0.2 a\n"),
        ("# mail and web\nn 10.0.0.1 postfix\nm 10.0.0.2 a\n", 0, "# mail and web\nm 10.0.0.2 a\n"),
        ("m 10.0.0.2 a\n#n 10.0.0.3 b\n# mail\nn 10.0.0.1 postfix\n", 1, "m 10.0.0.2 a\n#n 10.0.0.3 b\n"),
        ("# shop\nn 10.0.0.1\n", 0, ""),
    ],
)  # fmt: skip
def test_a_group_takes_its_own_comments_along(before: str, group: int, after: str) -> None:
    assert delete(GroupFiles(before), group).haresources == after


def test_a_long_group_has_a_line_for_each_resource() -> None:
    words = [
        "192.168.100.100/24/eth0",
        "Filesystem::/dev/sdb1::/srv::ext4",
        "ocf:heartbeat:mysql::datadir=/srv/mysql",
        "httpd",
    ]
    made = add(GroupFiles(""), ["node1", *words], "shop").haresources
    assert made == (
        "# shop\n"
        "node1 192.168.100.100/24/eth0 \\\n"
        "      Filesystem::/dev/sdb1::/srv::ext4 \\\n"
        "      ocf:heartbeat:mysql::datadir=/srv/mysql \\\n"
        "      httpd\n"
    )


def cares(files: GroupFiles) -> dict[str, set[str]]:
    """The resources that hbcore.yaml speaks of; no error stands in it."""
    said, problems = hbcore_yaml.parse(files.yaml)
    assert problems == ()
    names = {
        group.name: {resource.name for resource in group.resources} for group in haresources.parse(files.haresources)[0]
    }
    told = {tag.group: {cared.resource for cared in tag.policies} for tag in said.groups}
    assert all(resources <= names[group] for group, resources in told.items())
    return told


def test_what_hbcore_yaml_says_follows_the_names() -> None:
    yaml = (
        "schema: 1\nprofile: fast   # it is quick\n\ngroups:\n  # the shop\n  10.0.0.1:\n    resources:\n"
        "      Filesystem: {stop: 120}   # slow\n      httpd:\n        monitor: 30\n  named: {weight: light}\n"
    )
    first = GroupFiles("n 10.0.0.1 Filesystem::/a::/a httpd\nm named::x\n", yaml)
    two = edit(first, 0, GroupEdit(added=[(1, "Filesystem::/b::/b")]))  # a bare "Filesystem" would stand for both
    assert cares(two) == {"10.0.0.1": {"Filesystem::/a", "httpd"}, "named": set()}
    assert "{stop: 120}   # slow" in two.yaml and "# it is quick" in two.yaml
    assert edit(two, 0, GroupEdit(removed=[2])) == first
    third = edit(add(first, ["n", "named::y"]), 2, GroupEdit(weight="heavy"))
    assert cares(third) == {"10.0.0.1": {"Filesystem", "httpd"}, "named::x": set(), "named::y": set()}
    moved = edit(first, 0, GroupEdit(replaced={0: "10.0.0.9"}))
    assert cares(moved) == {"10.0.0.9": {"Filesystem", "httpd"}, "named": set()}
    other = edit(first, 0, GroupEdit(replaced={2: "nginx"}))
    assert cares(other) == {"10.0.0.1": {"Filesystem"}, "named": set()}
    gone = delete(first, 0)
    assert gone.yaml == "schema: 1\nprofile: fast   # it is quick\n\ngroups:\n  named: {weight: light}\n"
    assert delete(gone, 0).yaml == "schema: 1\nprofile: fast   # it is quick\n\n"


@pytest.mark.parametrize(
    "yaml",
    [
        "", "schema: 1", "schema: 1\ngroups:\n", "schema: 1\ngroups:   # none yet\nguard: auto\n",
        "schema: 1\ngroups: ~\n",
        "schema: 1\ngroups: {}\n", "{schema: 1}", "schema: 1\r\ngroups:\r\n    10.0.0.2:\r\n        weight: light\r\n",
        "schema: 1\ngroups: {10.0.0.2: {weight: light}}\n",
        "groups:\n  10.0.0.2:\n    weight: light\n\nschema: 1   # end",
        "schema: 1\ngroups:\n  10.0.0.2:\n    resources:\n      httpd: {stop: 5}\n\n# the end\n",
    ],
)  # fmt: skip
def test_cares_and_a_weight_are_put_into_any_hbcore_yaml_and_taken_out(yaml: str) -> None:
    before = GroupFiles("n 10.0.0.1 mysql\nn 10.0.0.2 httpd\n", yaml)
    care = {1: {"start": "120", "stop": "90"}}
    after = edit(before, 0, GroupEdit(weight="light", policies=care))
    told = cares(after)
    assert told.pop("10.0.0.1") == {"mysql"} and told == (cares(before) if yaml else {})
    assert touched(yaml, after.yaml)[0] <= {
        number for number, line in enumerate(yaml.split("\n")) if "{" in line or "~" in line or not line
    }
    more = edit(after, 0, GroupEdit(weight="auto", policies={1: {"start": "121", "monitor": "never"}}))
    assert "start: 121, stop: 90, monitor: never" in more.yaml
    assert next(tag.weight for tag in hbcore_yaml.parse(more.yaml)[0].groups if tag.group == "10.0.0.1") is None
    assert cares(delete(after, 0)) == (cares(before) if yaml else {})
