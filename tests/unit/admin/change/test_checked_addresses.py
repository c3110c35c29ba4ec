"""Changes that take a virtual IP away from the health check of a resource."""

from __future__ import annotations

import pytest

from hbcore.admin.change.checked_addresses import find_lost_address
from hbcore.config.load import parse_draft
from hbcore.model.config import ClusterConfig
from tests.support.config.invalid_configs import BASE

IPS = {"a": "192.168.100.100", "b": "192.168.100.101", "checked": "192.168.100.102"}


def build_config(layout: str) -> ClusterConfig:
    """Return a configuration with "|" between the groups, in which httpd checks the address "checked"."""
    groups = [[IPS.get(word, word) for word in line.split()] for line in layout.split("|")]
    group = next(resources[0] for resources in groups if "httpd" in resources)
    files = {
        "ha.cf": BASE["ha.cf"],
        "haresources": "".join(f"node1 {' '.join(resources)}\n" for resources in groups),
        "hbcore.yaml": f"schema: 1\ngroups:\n  {group}:\n    resources:\n"
        f"      httpd: {{check: {{tcp: '{IPS['checked']}:80'}}}}\n",
    }
    return parse_draft({name: text.encode() for name, text in files.items()})


@pytest.mark.parametrize(
    ("before", "after", "is_refused"),
    [
        ("a checked httpd | b", "a httpd | b", True),
        ("a checked httpd | b", "a httpd | b checked", True),
        ("a checked httpd | b", "a checked | b httpd", True),
        ("a httpd | b checked", "a httpd | b", True),
        ("a checked httpd | b", "a | b checked httpd", False),
        ("a httpd | b checked", "a httpd | b checked named", False),
        ("a httpd | b", "a httpd", False),
    ],
)
def test_check_keeps_its_address(before: str, after: str, is_refused: bool) -> None:
    error = find_lost_address(build_config(before), build_config(after))
    assert (error is not None) == is_refused
