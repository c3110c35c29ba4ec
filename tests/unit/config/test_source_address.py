"""The built-in IPsrcaddr refuses what it would not honor."""

from __future__ import annotations

import pytest

from hbcore.config.cluster import ParsedFiles
from hbcore.config.parsers import ha_cf, haresources
from tests.support.config.profiles import assemble

AGENT = "ocf:heartbeat:IPsrcaddr::ipaddress=10.0.0.100"
OTHER = "ocf:heartbeat:IPsrcaddr::ipaddress=10.0.0.101"


@pytest.mark.parametrize(
    ("resources", "codes"),
    [
        ("IPsrcaddr::10.0.0.100", []),
        (f"{AGENT}::cidr_netmask=24::destination=10.1.0.0/16", []),
        (f"{AGENT}::table=local", ["source-address-parameter"]),
        (f"{AGENT}::destination=default", ["source-address-invalid"]),
        ("IPsrcaddr", ["source-address-invalid"]),
        ("IPsrcaddr::10.0.0.100::24", ["source-address-invalid"]),
        ("IPsrcaddr::10.0.0.101 10.0.0.101/24", ["source-address-order"]),
        ("IPsrcaddr::10.0.0.10", ["source-address-not-virtual"]),
        (f"{AGENT}\nnode2 10.0.0.101/24 IPsrcaddr::10.0.0.101", ["source-address-conflict"]),
        (f"{AGENT}\nnode2 10.0.0.101/24 {OTHER}::destination=10.0.0.0/24", ["source-address-conflict"]),
        (f"{AGENT}\nnode2 10.0.0.101/24 {OTHER}::destination=10.1.0.0/24", []),
    ],
)
def test_parameters_are_checked(resources: str, codes: list[str]) -> None:
    settings, _ = ha_cf.parse("node node1 node2\nbcast eth0\nping 10.0.0.254\n")
    groups, _ = haresources.parse(f"node1 10.0.0.100/24 {resources}\n")
    _, problems = assemble(ParsedFiles(settings, groups))
    assert [problem.code for problem in problems] == codes
