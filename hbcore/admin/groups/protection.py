"""Say in the preview of a new or edited exclusive group whether fencing protects it."""

from __future__ import annotations

from xml.etree.ElementTree import Element

from hbcore.admin.groups.defaults import parse_resource
from hbcore.api.schema.replication import ConfigFinding
from hbcore.config.exclusivity import classify_group
from hbcore.messages.coded_text import coded
from hbcore.model.config import ClusterConfig
from hbcore.pacemaker.cib import groups, primitives, roles
from hbcore.pacemaker.cib.attributes import TRUE_VALUES, read_property


def list_hbcored_notes(before: ClusterConfig, after: ClusterConfig) -> list[ConfigFinding]:
    """Return a note for each exclusive group that a change adds or edits."""
    unfenced = [node for node in after.resource_nodes if after.fence_method(node) not in ("device", "watchdog")]
    unchanged = {group.digest() for group in before.groups}
    edited = [group for group in after.groups if group.exclusive and group.digest() not in unchanged]
    # The validation warns about a group that storage fencing does not cover.
    notes = []
    for group in edited:
        if not all(after.can_fence(node, group) for node in after.fenceable_nodes if not group.excludes(node)):
            continue
        if nodes := ", ".join(node for node in unfenced if not group.excludes(node)):
            notes.append(_make_note("review-unfenced", "haresources", group=group.display_name, nodes=nodes))
        else:
            notes.append(_make_note("review-fenced", "haresources", group=group.display_name))
    return notes


def list_pacemaker_notes(cib: Element, group: str) -> list[ConfigFinding]:
    """Return a note if hbcored would call the group exclusive. Pacemaker has no such distinction."""
    element = groups.find_element(cib, group)
    is_device = any(item.get("class") == "stonith" for item in element.iter("primitive"))
    parsed = [parse_resource(primitives.format_spec(spec)) for spec in groups.get_members(cib, group).values()]
    is_exclusive, _, _ = classify_group([resource for resource in parsed if resource is not None])
    if is_device or roles.get_clone_mode(element) != "no" or not is_exclusive:
        return []
    enabled = read_property(cib, "stonith-enabled") or "true"
    code = "review-fencing-enabled" if enabled.lower() in TRUE_VALUES else "review-fencing-disabled"
    return [_make_note(code, group, group=group)]


def _make_note(code: str, location: str, **args: str) -> ConfigFinding:
    return ConfigFinding(severity="note", code=code, text=coded(code, **args), location=location)
