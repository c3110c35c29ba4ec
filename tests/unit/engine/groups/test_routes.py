"""Routes return with their address, without a failure or a restart of later resources.

See docs/design/addresses.md#routes.
"""

from __future__ import annotations

import pytest

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.model.config import Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import AddressRemoved, LeaseExpired, OperationFinished, OperationOutcome
from tests.support.engine.single_node import SingleNode, owner_node
from tests.support.engine.two_nodes import VIP

RESOURCES = (
    Resource("Route", "ocf", "heartbeat:Route"),
    Resource("IPsrcaddr", "script", "IPsrcaddr", (VIP,)),
    Resource("proxy", "script", "proxy"),
)


@pytest.fixture
def node() -> SingleNode:
    node = owner_node(extra_resources=RESOURCES)
    node.effects.clear()
    return node


def finish_last_operation(node: SingleNode, name: str, outcome: OperationOutcome) -> None:
    runs = [effect for effect in node.effects if isinstance(effect, RunOperation) and effect.resource.name == name]
    node.step(OperationFinished(runs[-1].op, outcome))


def assert_restored(node: SingleNode, starts: list[str]) -> None:
    node.run(2000, node.heartbeat(epoch=4))
    assert node.group.phase is GroupPhase.RUNNING
    assert node.resources_run("start") == starts
    assert set(node.resources_run("stop")) <= {VIP}
    assert not any(entry.failures for entry in node.group.lifecycle.resources)


def test_routes_return_with_a_deleted_address(node: SingleNode) -> None:
    node.step(AddressRemoved(VIP, node.now))
    assert_restored(node, [VIP, "Route", "IPsrcaddr"])


def test_routes_return_with_the_lease(node: SingleNode) -> None:
    node.step(LeaseExpired("web", node.now))
    assert_restored(node, [VIP, "Route", "IPsrcaddr"])


@pytest.mark.parametrize("outcome", [OperationOutcome.OK, OperationOutcome.FAILED])
def test_start_is_repeated_if_the_address_is_lost_meanwhile(node: SingleNode, outcome: OperationOutcome) -> None:
    node.slow = True
    node.step(AddressRemoved(VIP, node.now))
    finish_last_operation(node, VIP, OperationOutcome.OK)
    node.step(AddressRemoved(VIP, node.now))
    node.slow = False
    finish_last_operation(node, "Route", outcome)
    assert_restored(node, [VIP, "Route", VIP, "Route", "IPsrcaddr"])


def test_late_start_is_repeated(node: SingleNode) -> None:
    node.slow = True
    node.step(AddressRemoved(VIP, node.now))
    finish_last_operation(node, VIP, OperationOutcome.OK)
    node.slow = False
    finish_last_operation(node, "Route", OperationOutcome.LATE)
    assert_restored(node, [VIP, "Route", "Route", "IPsrcaddr"])


def test_failed_restore_is_repeated(node: SingleNode) -> None:
    node.slow = True
    node.started.remove("Route")
    node.step(AddressRemoved(VIP, node.now))
    finish_last_operation(node, VIP, OperationOutcome.OK)
    node.slow = False
    finish_last_operation(node, "Route", OperationOutcome.FAILED)
    assert_restored(node, [VIP, "Route", "IPsrcaddr", "Route"])


def test_route_that_cannot_be_restored_fails_after_the_settle_time(node: SingleNode) -> None:
    node.started.remove("Route")
    node.failing.add("Route")
    node.step(AddressRemoved(VIP, node.now))
    node.run(9000, node.heartbeat(epoch=4))
    assert not node.group.lifecycle.is_serving
    assert not node.resources_run("stop")
    node.run(2000, node.heartbeat(epoch=4))
    assert node.group.lifecycle.failed
