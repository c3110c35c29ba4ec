"""Describe the overrides and placement of a Pacemaker cluster as undo settings, and write recorded ones back.

A group goes back to its earlier node under a temporary location constraint, which is removed once the cluster has
settled. It also expires, in case no client waits for that.
"""

from __future__ import annotations

import copy
import hashlib
from collections.abc import Container, Iterable, Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import GroupStatus
from hbcore.model.undo import MAX_SCORE, Setting, SettingKey, SettingKind, Settings, StateChange, find_conflict
from hbcore.pacemaker import tools
from hbcore.pacemaker.cib import attributes, ids, meta, roles, rules
from hbcore.pacemaker.cib.attributes import SettingScope
from hbcore.pacemaker.cib.constraints import BAN_ID_PREFIX, MOVE_ID_PREFIX, is_promoted_role
from hbcore.pacemaker.status import Observation

CIB_DIR = Path("/var/lib/pacemaker/cib")  # Pacemaker keeps its last 100 configurations here, as cib-N.raw
RETURN_ID_SUFFIX = "-undo-return"
RETURN_LIFETIME_S = 900  # longer than the stop and start timeouts of a database
DIGEST_BYTES = 6
META_NAMES = {
    SettingKind.STOPPED: "target-role",
    SettingKind.MANAGED: "is-managed",
    SettingKind.GROUP_MAINTENANCE: "maintenance",
}
SCOPE_NAMES = {
    SettingKind.STANDBY: "standby",
    SettingKind.NODE_MAINTENANCE: "maintenance",
    SettingKind.CLUSTER_MAINTENANCE: "maintenance-mode",
}
_SET_TAGS = (attributes.META, "instance_attributes", "cluster_property_set")
_BOOLEANS = ("", *attributes.TRUE_VALUES, "false", "off", "no", "n", "0")
_TARGET_ROLES = ("", "started", "stopped", "promoted", "unpromoted", "master", "slave")


# -- Reading -----------------------------------------------------------------------------------------------------------


def read_settings(now: Observation) -> dict[SettingKey, Setting]:
    """Return the cluster's current overrides and locations."""
    locations = {group.name: _read_location(group) for group in now.status.groups}
    known = {(SettingKind.LOCATION, name): setting for name, setting in locations.items() if setting is not None}
    return read_overrides(now.snapshot.cib) | known


def predict_settings(now: Observation, cib: Element, effects: Iterable[PlannedEffect]) -> dict[SettingKey, Setting]:
    """Return the settings once the cluster has the configuration `cib`, and the planned `effects` have happened."""
    resources = meta.index_resources(cib)
    settings = read_overrides(cib)
    for group in now.status.groups:
        if group.name in resources and (location := _read_location(group)) is not None:
            settings[SettingKind.LOCATION, group.name] = location
    for effect in effects:
        key = (SettingKind.LOCATION, effect.subject)
        if key in settings and effect.kind in ("move", "stop") and effect.node == settings[key].value:
            settings[key] = Setting(effect.to, promoted=settings[key].promoted) if effect.to else Setting()
    return settings


def _read_location(group: GroupStatus) -> Setting | None:
    """Return where a group runs, or where a clone is promoted; None unless that is exactly one node."""
    if group.target_state == "stopped":
        return Setting()
    nodes = group.primaries if group.instances else group.nodes
    return Setting(nodes[0], promoted=bool(group.instances)) if len(nodes) == 1 else None


def read_overrides(cib: Element) -> dict[SettingKey, Setting]:
    """Return the settings that operators' commands write into a CIB."""
    settings = {key: setting for key, setting, _ in _iter_constraints(cib)}
    for name, element in meta.index_resources(cib).items():
        values = attributes.read_values(element)
        settings |= {(kind, name): Setting(values[key]) for kind, key in META_NAMES.items() if values.get(key)}
    for scope in attributes.list_scopes(cib):
        for kind, key in SCOPE_NAMES.items():
            is_in_scope = not scope.defaults and bool(scope.node) != (kind is SettingKind.CLUSTER_MAINTENANCE)
            if is_in_scope and (value := scope.read(cib).get(key)):
                settings[kind, scope.node] = Setting(value)
    return settings


def _iter_constraints(cib: Element) -> Iterator[tuple[SettingKey, Setting, Element]]:
    """Yield the pins and bans that have the form which crm_resource(8) gives them."""
    for item in cib.iterfind("configuration/constraints/rsc_location[@rsc]"):
        resource = item.get("rsc", "")
        node = item.get("node") or next((test.get("value", "") for test in item.iter("expression")), "")
        if item.get("id") == MOVE_ID_PREFIX + resource:
            key = (SettingKind.PIN, resource)
        elif item.get("id") == f"{BAN_ID_PREFIX}{resource}-on-{node}":
            key = (SettingKind.BAN, f"{resource}@{node}")
        else:
            continue
        score = next((attributes.parse_score(part.get("score", "")) for part in item.iter() if part.get("score")), 0)
        end = next((date.get("end") for date in item.iter("date_expression")), None)
        try:
            expires_s = int(rules.parse_date(end)) if end else 0
        except (ValueError, OverflowError):
            continue
        promoted = any(is_promoted_role(part.get("role", "")) for part in item.iter())
        yield key, Setting(node, expires_s, score=int(max(-MAX_SCORE, min(score, MAX_SCORE))), promoted=promoted), item


def compute_config_digest(cib: Element) -> bytes:
    """Return a digest of the configuration without the operators' overrides and Pacemaker's own properties."""
    cib = copy.deepcopy(cib)
    remove_returns(cib)
    write_overrides(cib, dict.fromkeys(read_overrides(cib), Setting()))
    for name in attributes.MANAGED_PROPERTIES:
        _write_scope(cib, SettingScope(), name, "")
    (configuration,) = cib.findall("configuration")
    for parent in list(configuration.iter()):
        for item in [item for item in parent if item.tag in _SET_TAGS and item.get("id") and not len(item)]:
            parent.remove(item)
    text = ElementTree.canonicalize(ElementTree.tostring(configuration, encoding="unicode"), strip_text=True)
    return hashlib.sha256(text.encode()).digest()[:DIGEST_BYTES]


# -- Checking ----------------------------------------------------------------------------------------------------------


def require_restorable(changes: Sequence[StateChange], now: Observation) -> None:
    """Raise ControlError if a recorded setting is invalid or has changed since. A removed resource is not checked."""
    nodes = [node.name for node in now.status.nodes]
    for change in changes:
        if not _is_valid(change, nodes):
            raise ControlError("undo-invalid")
    if (conflict := find_conflict(changes, read_settings(now), now.status.at)) is not None:
        raise ControlError("undo-changed", subject=conflict.subject or now.status.cluster)


def _is_valid(change: StateChange, nodes: Sequence[str]) -> bool:
    value = change.before.value
    match change.kind:
        case SettingKind.LOCATION:
            return value in nodes
        case SettingKind.PIN:
            return value in ("", *nodes)
        case SettingKind.BAN:
            node = change.subject.partition("@")[2]
            # With a positive score it would be a pin that evades the checks of a move or promotion.
            return node in nodes and value in ("", node) and change.before.score <= 0
        case SettingKind.STOPPED:
            return value.lower() in _TARGET_ROLES
        case SettingKind.STANDBY | SettingKind.NODE_MAINTENANCE:
            return change.subject in nodes and value.lower() in _BOOLEANS
        case SettingKind.CLUSTER_MAINTENANCE:
            return not change.subject and value.lower() in _BOOLEANS
        case SettingKind.HOME:
            return False
    return value.lower() in _BOOLEANS


def get_resource(key: SettingKey) -> str:
    """Return the resource that a setting belongs to, or "" for a setting of a node or the cluster."""
    kind, subject = key
    if kind in SCOPE_NAMES:
        return ""
    return subject.partition("@")[0] if kind is SettingKind.BAN else subject


def find_unrestored(changes: Sequence[StateChange], now: Observation) -> Iterator[Message]:
    """Yield a message for each setting that is not as it was before the command."""
    current = read_settings(now)
    for change in changes:
        if not change.before.matches(current.get(change.key, Setting()), now.status.at):
            yield make_message("undo-incomplete", subject=change.subject or now.status.cluster)


# -- Writing -----------------------------------------------------------------------------------------------------------


def restore_settings(cib: Element, changes: Sequence[StateChange], now: Observation) -> None:
    """Write the earlier overrides into a CIB, and a temporary constraint for each group that is not where it was."""
    now_s = now.status.at
    current = read_settings(now)
    write_overrides(cib, {change.key: change.before.at(now_s) for change in changes if change.before != change.after})
    end_returns(cib, changes)
    for change in changes:
        if change.kind is SettingKind.LOCATION and not change.before.matches(current.get(change.key, Setting()), now_s):
            end_s = int(now_s) + RETURN_LIFETIME_S
            pin = Setting(change.before.value, end_s, score=MAX_SCORE, promoted=change.before.promoted)
            _add_constraint(cib, f"{MOVE_ID_PREFIX}{change.subject}{RETURN_ID_SUFFIX}", change.subject, pin)


def end_returns(cib: Element, changes: Sequence[StateChange]) -> None:
    """Remove the temporary constraints for the groups in one undo record. Those of a concurrent undo remain."""
    remove_returns(cib, {change.subject for change in changes if change.kind is SettingKind.LOCATION})


def remove_returns(cib: Element, groups: Container[str] | None = None) -> None:
    """Remove the temporary constraints of `restore_settings`: all of them, or those of some groups."""
    removed = [item for item in _list_returns(cib) if groups is None or item.get("rsc", "") in groups]
    for section in cib.iterfind("configuration/constraints"):
        section[:] = [item for item in section if item not in removed]


def _list_returns(cib: Element) -> list[Element]:
    constraints = cib.iterfind("configuration/constraints/rsc_location")
    return [item for item in constraints if item.get("id") == f"{MOVE_ID_PREFIX}{item.get('rsc')}{RETURN_ID_SUFFIX}"]


def write_overrides(cib: Element, settings: Settings) -> None:
    """Set or remove overrides in a CIB. Locations, and the overrides of unknown resources, are skipped."""
    resources = meta.index_resources(cib)
    replaced = [item for key, _, item in _iter_constraints(cib) if key in settings]
    for section in cib.iterfind("configuration/constraints"):
        section[:] = [item for item in section if item not in replaced]
    with ids.ensure_unique(cib):
        for (kind, subject), setting in settings.items():
            resource = get_resource((kind, subject))
            if kind in SCOPE_NAMES:
                _write_scope(cib, SettingScope(node=subject), SCOPE_NAMES[kind], setting.value)
            elif resource not in resources:
                continue
            elif kind in META_NAMES:
                attributes.write_value(resources[resource], META_NAMES[kind], setting.value)
            elif kind is SettingKind.PIN and setting.value:
                _add_constraint(cib, MOVE_ID_PREFIX + resource, resource, setting)
            elif kind is SettingKind.BAN and setting.value:
                _add_constraint(cib, f"{BAN_ID_PREFIX}{resource}-on-{setting.value}", resource, setting)


def _write_scope(cib: Element, scope: SettingScope, name: str, value: str) -> None:
    element = scope.create_element(cib) if value else scope.find_element(cib)
    if element is not None:
        attributes.write_value(element, name, value, scope.set_tag)


def _add_constraint(cib: Element, constraint_id: str, resource: str, setting: Setting) -> None:
    """Add a location constraint in the form that crm_resource(8) uses, so that `--clear` recognizes it."""
    (section,) = cib.findall("configuration/constraints")
    role = roles.format_role(cib, roles.PROMOTED) if setting.promoted else "Started"
    score = str(setting.score).replace(str(MAX_SCORE), "INFINITY")
    item = SubElement(section, "rsc_location", {"id": constraint_id, "rsc": resource, "role": role})
    if not setting.expires_s:
        item.attrib |= {"node": setting.value, "score": score}
        return
    end = datetime.fromtimestamp(setting.expires_s, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
    rule = SubElement(item, "rule", {"id": f"{constraint_id}-rule", "score": score, "boolean-op": "and"})
    test = {"attribute": "#uname", "operation": "eq", "value": setting.value, "type": "string"}
    SubElement(rule, "expression", {"id": f"{constraint_id}-expr", **test})
    SubElement(rule, "date_expression", {"id": f"{constraint_id}-lifetime", "operation": "lt", "end": end})


def restore_configuration(cib: Element, digest: bytes) -> None:
    """Replace the configuration in a CIB with the archived one that has this digest, but keep the overrides.

    Raises:
        ControlError: This node no longer has that configuration.
        OSError: The archive cannot be read.
    """
    paths = sorted(CIB_DIR.glob("cib-*.raw"), key=lambda path: path.stat().st_mtime, reverse=True)
    archive = (tools.parse_xml(path.read_text(errors="replace")) for path in paths)
    complete = (item for item in archive if item is not None and item.find("configuration") is not None)
    earlier = next((item for item in complete if compute_config_digest(item) == digest), None)
    if earlier is None:
        raise ControlError("pcmk-undo-not-archived", path=CIB_DIR)
    remove_returns(earlier)
    resources = meta.index_resources(earlier)
    for section in earlier.iterfind("configuration/constraints"):  # another undo may be in progress
        section.extend(item for item in _list_returns(cib) if item.get("rsc") in resources)
    current = read_overrides(cib)
    archived = read_overrides(earlier)
    differing = (key for key in {**archived, **current} if archived.get(key) != current.get(key))
    write_overrides(earlier, {key: current.get(key, Setting()) for key in differing})
    (properties,) = cib.findall("configuration/crm_config")
    values = attributes.read_values(properties, SettingScope().set_tag)
    for name in attributes.MANAGED_PROPERTIES:
        _write_scope(earlier, SettingScope(), name, values.get(name, ""))
    (configuration,) = cib.findall("configuration")
    configuration[:] = earlier.findall("configuration/*")
