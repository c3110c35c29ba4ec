"""Observe Pacemaker during a migration, and switch its CIB between passive and committed.

A passive CIB has `maintenance-mode` on and `stonith-enabled` off: Pacemaker probes the resources, but starts, stops and
fences nothing. The functions block, and raise ControlError if one of Pacemaker's tools fails.
"""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Collection, Coroutine, Mapping, Sequence
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from hbcore.admin.migration import storage
from hbcore.api.errors import ControlError
from hbcore.api.requests.migration import MigrationPlan
from hbcore.host.procfs import read_text
from hbcore.pacemaker import history, patches, planner, snapshot, tools
from hbcore.pacemaker.cib import attributes, node_limits
from hbcore.pacemaker.cib.attributes import MIGRATION_PASSIVE, MIGRATION_PROPERTY, SettingScope, read_property
from hbcore.pacemaker.snapshot import PacemakerSnapshot
from hbcore.pacemaker.status import Observation

# dc-deadtime delays the first election, so that a node that is late is not fenced. A passive cluster fences nobody.
PASSIVE_PROPERTIES = {
    "maintenance-mode": "true",
    "stonith-enabled": "false",
    "dc-deadtime": "2s",
    MIGRATION_PROPERTY: MIGRATION_PASSIVE,
}
_PROBE_STATES = {"0": "started", "7": "stopped"}  # by OCF exit code


def parse(text: str) -> Element:
    if (root := tools.parse_xml(text)) is None or root.find("configuration/crm_config") is None:
        raise ControlError("pcmk-unreadable")
    return root


def read_stored() -> Element | None:
    """Return the CIB that Pacemaker would load after a reboot, or None if there is none."""
    return tools.parse_xml(read_text(storage.CIB_PATH, tools.MAX_OUTPUT_BYTES))


def read_live() -> Element | None:
    """Return this node's current CIB, or None if Pacemaker is not running."""
    result = asyncio.run(tools.run("cibadmin", "--query"))
    return None if result.exit_code else tools.parse_xml(result.stdout)


def observe() -> Observation:
    return Observation.from_snapshot(asyncio.run(snapshot.capture()))


def is_in_control(cib: Element | None) -> bool:
    """True if Pacemaker may start, stop or fence with this CIB."""
    if cib is None or not (describe_primitives(cib) or read_property(cib, MIGRATION_PROPERTY)):
        return False
    return (read_property(cib, "maintenance-mode"), read_property(cib, "stonith-enabled")) != ("true", "false")


def is_committed(cib: Element | None) -> bool:
    """True if the migration's commit has reached this CIB, whatever an administrator has set since."""
    return cib is not None and read_property(cib, MIGRATION_PROPERTY) != MIGRATION_PASSIVE


def list_committed_properties(exported: Element, plan: MigrationPlan) -> dict[str, str]:
    """Return the properties that undo `PASSIVE_PROPERTIES`. An empty value removes one."""
    return {
        "maintenance-mode": "",
        "stonith-enabled": "true" if plan.uses_fencing else "false",
        "dc-deadtime": read_property(exported, "dc-deadtime"),
        MIGRATION_PROPERTY: "committed",
    }


def render(cib: Element, properties: Mapping[str, str]) -> str:
    """Return the text of a CIB with other cluster properties."""
    cib = copy.deepcopy(cib)
    scope = SettingScope()
    for name, value in properties.items():
        effective_name = attributes.find_effective_name(cib, name)
        attributes.write_value(scope.create_element(cib), effective_name, value, scope.set_tag)
    return ElementTree.tostring(cib, encoding="unicode")


def set_properties(current: Element, properties: Mapping[str, str]) -> None:
    """Change cluster properties in one patch, which fails if the live configuration is no longer `current`."""
    with tools.private_temp_dir() as directory:
        before, after = directory / "before.xml", directory / "after.xml"
        before.write_text(render(current, {}), "utf-8")
        after.write_text(render(current, properties), "utf-8")
        refusal = asyncio.run(patches.apply_patch(asyncio.run(patches.make_patch(before, after))))
    if refusal is not None:
        raise ControlError.from_message(refusal)


def describe_primitives(cib: Element) -> dict[str, object]:
    """Return what identifies the service of each primitive, by its ID."""
    return {
        item.get("id", ""): (
            [item.get(name) for name in ("class", "provider", "type")],
            attributes.read_values(item, "instance_attributes"),
        )
        for item in cib.iterfind("configuration/resources//primitive")
    }


# -- Probes ------------------------------------------------------------------------------------------------------------


def require_members(state: PacemakerSnapshot, nodes: Collection[str]) -> None:
    """Raise ControlError unless these nodes form a cluster with a Designated Controller and quorum."""
    flags = state.list_node_flags()
    missing = [node for node in nodes if flags.get(node, frozenset()) & {"online", "pending", "unclean"} != {"online"}]
    if missing or state.mon.find("summary/current_dc[@with_quorum='true']") is None:
        raise ControlError("migration-not-joined", nodes=", ".join(missing or nodes))


def read_probes(cib: Element, plan: MigrationPlan, node: str) -> dict[str, str]:
    """Return "started", "stopped" or the error that Pacemaker's probe has found for each resource on a node.

    Raises:
        ControlError: A probe has no result yet.
    """
    entries = {
        entry.get("id"): entry.findall("lrm_rsc_op")
        for state in cib.iterfind("status/node_state")
        if state.get("uname") == node
        for entry in state.iterfind("lrm/lrm_resources/lrm_resource")
    }
    states = {}
    excluded = node_limits.list_excluded_resources(cib, node)
    for resource in () if node in plan.witnesses else (item for item in plan.resources if item.id not in excluded):
        operations = entries.get(resource.id, [])
        if not operations or any(op.get("op-status") == history.OP_PENDING for op in operations):
            raise ControlError("migration-not-probed", resource=resource.id, node=node)
        code = max(operations, key=lambda op: history.parse_int(op.get("call-id"))).get("rc-code", "")
        states[resource.id] = _PROBE_STATES.get(code) or history.OCF_EXIT_REASONS.get(code, f"exit code {code}")
    return states


def reprobe(node: str = "") -> None:
    """Make Pacemaker forget its probes, on one node or all, and repeat them."""
    _run("crm_resource", "--refresh", *([f"--node={node}"] if node else []))


# -- The scheduler -----------------------------------------------------------------------------------------------------


def check_forecast(exported: Element, plan: MigrationPlan, locations: Mapping[str, str]) -> None:
    """Raise ControlError unless the exported CIB is valid, and would leave the running resources at `locations`."""
    with tools.private_temp_dir() as directory:
        path = directory / "cib.xml"
        # With fencing on, crm_verify would warn that a node in standby is unclean, because it has no status yet.
        path.write_text(render(exported, {}), "utf-8")
        _run("crm_verify", "--xml-file", str(path))
        path.write_text(render(exported, list_committed_properties(exported, plan)), "utf-8")
        probes = [f"--op-inject={resource_id}_monitor_0@{node}=0" for resource_id, node in locations.items()]
        nodes = [f"--node-up={node}" for node in plan.nodes]
        actions = _list_actions(planner.run_scheduler_after("--xml-file", str(path), "--quorum=true", *nodes, *probes))
    # An injected probe has no digest of the parameters, so the scheduler takes them for changed.
    _check_actions([item for item in actions if item.get("action") != "restart"], plan, ())


def check_commit(current: Element, properties: Mapping[str, str], plan: MigrationPlan, absent: Collection[str]) -> None:
    """Raise ControlError if, with these properties, Pacemaker would interrupt a resource on a node that is present."""
    with tools.private_temp_dir() as directory:
        path = directory / "cib.xml"
        path.write_text(render(current, properties), "utf-8")
        _check_actions(_list_actions(planner.run_scheduler("--xml-file", str(path))), plan, absent)


def is_idle() -> bool:
    """True if the scheduler has nothing to do."""
    return not _list_actions(planner.run_scheduler("--live-check"))


def _check_actions(actions: Sequence[Element], plan: MigrationPlan, absent: Collection[str]) -> None:
    members = {resource.id for resource in plan.resources}
    for item in actions:
        action = item.get("action", "")
        node = item.get("source", item.get("node", ""))
        if node not in absent and item.tag == "node_action":
            raise ControlError("migration-would-fence", node=node, reason=item.get("reason", ""))
        if node not in absent and item.get("resource") in members and action != "start":
            raise ControlError("migration-would-interrupt", action=action, resource=item.get("resource"), node=node)


def _list_actions(run: Coroutine[None, None, tuple[tools.ToolResult, list[Element] | None]]) -> list[Element]:
    result, actions = asyncio.run(run)
    if result.exit_code or actions is None:
        raise ControlError.from_message(tools.describe_refusal(result))
    return actions


def _run(*argv: str) -> None:
    if (result := asyncio.run(tools.run(*argv))).exit_code:
        raise ControlError.from_message(tools.describe_refusal(result))
