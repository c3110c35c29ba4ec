"""A service keeps the storage that precedes it."""

import pytest

from hbcore.admin.change.dependent_storage import find_error
from hbcore.config.load import parse_draft
from hbcore.model.config import ClusterConfig

DATA = "Filesystem::/dev/sdb::/data::ext4"
LOGS = "Filesystem::/dev/sdc::/logs::ext4"


def parse(resources: str, yaml: str = "") -> ClusterConfig:
    files = {"ha.cf": "node a b\nbcast eth0\n", "haresources": f"a {resources}\n", "hbcore.yaml": f"schema: 1\n{yaml}"}
    return parse_draft({name: text.encode() for name, text in files.items()})


@pytest.mark.parametrize(
    ("before", "after", "is_refused"),
    [
        (f"10.0.0.1 {DATA} db", "10.0.0.1 db", True),
        (f"{DATA} db 10.0.0.1", "db 10.0.0.1", True),
        (f"10.0.0.1 {DATA} {LOGS} db", f"10.0.0.1 {DATA} db", True),
        (f"10.0.0.1 {DATA} db", f"10.0.0.1 db {DATA}", True),
        (f"10.0.0.1 {DATA} db", f"10.0.0.1 {DATA}\na 10.0.0.2 db", True),
        (f"10.0.0.1 {DATA} db", f"10.0.0.1 {LOGS} db", True),
        (f"10.0.0.1 {DATA} db", "10.0.0.1 Filesystem::/dev/sdc::/data/::xfs db", False),
        (f"10.0.0.1 LVM::a {DATA} db", f"10.0.0.1 LVM::b {DATA} db", False),
        (f"10.0.0.1 {DATA} db", "10.0.0.1", False),
        (f"10.0.0.1 {DATA} db {LOGS}", f"10.0.0.1 {DATA} db", False),
        (f"10.0.0.1 {DATA} db\na 10.0.0.2 db", f"10.0.0.1 {DATA} db\na 10.0.0.2 db web", False),
        (f"10.0.0.1 {DATA} db\na 10.0.0.2 db", "10.0.0.2 db", False),
        (f"10.0.0.1 {DATA} db", "10.0.0.1 db::new", True),
        (f"10.0.0.1 {DATA} db::x", "10.0.0.2 db::y", False),
        (f"10.0.0.1 {DATA} db::x", "10.0.0.2 db::x", True),
        (f"10.0.0.1 {DATA} db::x", "10.0.0.2 10.0.0.1 db::y", True),
        (f"10.0.0.1 {DATA} db::x", f"10.0.0.2 db::y\na 10.0.0.3 {DATA}", True),
        (f"10.0.0.1 db::w\na 10.0.0.2 {DATA} db::x", f"10.0.0.1 db::y\na 10.0.0.2 {DATA} db::z", False),
        (f"10.0.0.1 {LOGS} db::w\na 10.0.0.2 {DATA} db::x", f"10.0.0.1 db::y\na 10.0.0.2 {DATA} db::z", True),
    ],
)
def test_service_cannot_lose_storage(before: str, after: str, is_refused: bool) -> None:
    assert parse(before).groups and parse(after).groups
    assert (find_error(parse(before), parse(after)) is not None) == is_refused


@pytest.mark.parametrize(
    ("after", "is_ordered", "is_refused"),
    [
        (f"10.0.0.1 {DATA}\na 10.0.0.2\na 10.0.0.3 db", True, True),
        (f"10.0.0.1 {LOGS}\na 10.0.0.2 db", True, True),
        (f"10.0.0.1 {DATA} db\na 10.0.0.2", True, False),
        (f"10.0.0.1 {DATA}\na 10.0.0.2 db", False, False),
    ],
)
def test_service_of_a_dependent_keeps_its_primarys_mount(after: str, is_ordered: bool, is_refused: bool) -> None:
    ordered = "groups: {10.0.0.2: {runs_with: 10.0.0.1, starts_after: 10.0.0.1}}\n"
    before = parse(f"10.0.0.1 {DATA}\na 10.0.0.2 db", ordered)
    assert (find_error(before, parse(after, ordered if is_ordered else "")) is not None) == is_refused
