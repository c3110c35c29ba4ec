"""Test haresources entries with an explicit class: OCF agents, systemd units and LSB scripts."""

from __future__ import annotations

import pytest

from hbcore.config.exclusivity import classify_group
from hbcore.config.parsers import haresources
from hbcore.config.parsers.haresources import format_resource
from hbcore.model.config import Resource


def parse_resource(word: str) -> Resource:
    (group,), problems = haresources.parse(f"node1 {word}\n")
    assert problems == ()
    (parsed,) = group.resources
    return parsed


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        (
            "ocf:heartbeat:Filesystem::device=/dev/sdb1::directory=/srv",
            Resource("Filesystem", "ocf", "heartbeat:Filesystem", ("device=/dev/sdb1", "directory=/srv")),
        ),
        ("ocf:linbit:drbd::drbd_resource=r0", Resource("drbd", "ocf", "linbit:drbd", ("drbd_resource=r0",))),
        ("systemd:apache2", Resource("apache2", "systemd", "apache2.service")),
        ("systemd:apache2.service", Resource("apache2", "systemd", "apache2.service")),
        ("mariadb.service", Resource("mariadb", "systemd", "mariadb.service")),
        ("srv-data.mount", Resource("srv-data.mount", "systemd", "srv-data.mount")),
        ("systemd:postgresql@15-main", Resource("postgresql@15-main", "systemd", "postgresql@15-main.service")),
        ("lsb:mydb::fast", Resource("mydb", "lsb", "mydb", ("fast",))),
        ("httpd", Resource("httpd", "script", "httpd")),
    ],
)
def test_each_resource_class_is_parsed(word: str, expected: Resource) -> None:
    assert parse_resource(word) == expected


@pytest.mark.parametrize(
    "word", ["ocf:heartbeat:Filesystem::device=/dev/sdb1", "systemd:apache2.service", "lsb:mydb::x"]
)
def test_formatted_resource_round_trips(word: str) -> None:
    assert format_resource(parse_resource(word)) == word


@pytest.mark.parametrize(
    ("word", "exclusive"),
    [
        ("systemd:apache2", False),
        ("ocf:heartbeat:apache", False),
        ("lsb:nginx", False),
        ("systemd:mariadb", True),
        ("ocf:heartbeat:Filesystem::device=/dev/sdb1", True),
        ("apache2.socket", True),
    ],
)
def test_exclusivity_is_inferred_for_every_resource_class(word: str, exclusive: bool) -> None:
    assert classify_group([parse_resource(word)])[0] is exclusive
