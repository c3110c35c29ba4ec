"""The status shows a resource's parameters by their names, wherever the CIB has them. crm_resource is the oracle."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.api.analysis.summary import list_addresses
from hbcore.pacemaker.cib import primitives
from tests.support.pacemaker.file_cluster import SteppedCluster, parse_xml

pytestmark = pytest.mark.needs("crm_mon", "crm_simulate")
ADDRESS = "192.0.2.100"
IPADDR2 = 'class="ocf" provider="heartbeat" type="IPaddr2"'
ON_B = '<rule id="r" score="0"><expression id="e" attribute="#uname" operation="eq" value="b"/></rule>'


def parameters(set_id: str, score: int = 0, rule: str = "", **values: str) -> str:
    pairs = "".join(f'<nvpair id="{set_id}-{name}" name="{name}" value="{value}"/>' for name, value in values.items())
    return f'<instance_attributes id="{set_id}" score="{score}">{rule}{pairs}</instance_attributes>'


def vip(*sets: str) -> str:
    return f'<primitive id="vip" {IPADDR2}>{"".join(sets)}</primitive>'


SORTED = parameters("own", broadcast="192.0.2.255", cidr_netmask="24", ip=ADDRESS)
OTHER = f'<primitive id="other" class="ocf" provider="heartbeat" type="Dummy">{SORTED}</primitive>'
BY_SCORE = vip(parameters("low", 1, ip="192.0.2.1"), parameters("high", 2, ip=ADDRESS))
RESOURCES = {
    "sorted-by-pcs": vip(SORTED),
    "sets-with-scores": BY_SCORE,
    "set-for-another-node": vip(parameters("site", 2, ON_B, ip="192.0.2.1"), SORTED),
    "template": f'<template id="base" {IPADDR2}>{SORTED}</template><primitive id="vip" template="base"/>',
    "group": f'<group id="web">{SORTED}{vip()}</group>',
    "shared-set": OTHER + vip('<instance_attributes id-ref="own"/>'),
    "shared-value": OTHER + vip('<instance_attributes id="i"><nvpair id-ref="own-ip"/></instance_attributes>'),
}


@pytest.mark.parametrize("resources", RESOURCES.values(), ids=RESOURCES)
def test_address_is_the_one_that_the_agent_gets(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, resources: str
) -> None:
    c = SteppedCluster(tmp_path, monkeypatch)
    c.start(resources, nodes="a")
    assert c.run("crm_resource --resource vip --get-parameter ip").strip() == ADDRESS
    groups = c.read_status().groups
    assert [address for group in groups for address in list_addresses(group)] == [ADDRESS]
    assert groups[-1].resources[0].detail == ADDRESS


def test_detail_does_not_depend_on_the_order_of_the_parameters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    c = SteppedCluster(tmp_path, monkeypatch)
    template = '<primitive id="{}" class="ocf" provider="heartbeat" type="Dummy">{}</primitive>'
    sets = [parameters("a", fstype="xfs", device="/dev/sdb"), parameters("b", x="1", y="2"), parameters("c", x="1")]
    c.start("".join(template.format(f"r{number}", item) for number, item in enumerate(sets)))
    assert [group.resources[0].detail for group in c.read_status().groups] == ["/dev/sdb", "", "x=1"]


def test_edit_changes_the_set_that_takes_precedence() -> None:
    element = parse_xml(BY_SCORE)
    assert primitives.get_ip(primitives.from_element(element)) == ADDRESS
    primitives.set_parameters(element, {"ip": "192.0.2.7"})
    assert [pair.get("value") for pair in element.iter("nvpair")] == ["192.0.2.1", "192.0.2.7"]
