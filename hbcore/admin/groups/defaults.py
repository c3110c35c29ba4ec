"""Work out the values that a group gets for the settings that it omits, for display in the wizard.

The resources may be incomplete or invalid, because the user is still entering them. An unknown value is left out.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping
from contextlib import suppress
from xml.etree.ElementTree import Element

from hbcore.admin.change import cib as cib_change
from hbcore.admin.change.ha_cf_change import decode_file
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.groups import file_editor
from hbcore.api.errors import ControlError
from hbcore.api.requests.inventory import ListGroupDefaults, PlannedResource
from hbcore.api.requests.resource import META_PREFIX
from hbcore.api.schema.inventory import GroupDefaults
from hbcore.config.edit import group_edit, profile_edit, yaml_edit
from hbcore.config.edit.group_edit import GroupEdit, GroupFiles
from hbcore.config.exclusivity import classify_group
from hbcore.config.load import parse_draft
from hbcore.config.parsers import haresources
from hbcore.config.parsers.hbcore_yaml import POLICY_TIME_FIELDS
from hbcore.file_text import encode_text
from hbcore.model.config import SECOND, Resource
from hbcore.pacemaker.cib import policies, primitives, roles
from hbcore.pacemaker.cib.attributes import TRUE_VALUES, SettingScope, read_property, read_values
from hbcore.pacemaker.cib.meta import index_resources

# From "Pacemaker Explained", Resource Meta-Attributes and Clone Options. `requires` depends on the fence devices.
_PACEMAKER_META = {
    "resource-stickiness": "0",
    "priority": "0",
    "multiple-active": "stop_start",
    "critical": "true",
    "migration-threshold": "INFINITY",
    "failure-timeout": "0",
    "notify": "false",
    "interleave": "false",
    "ordered": "false",
}


def parse_resource(spec: str) -> Resource | None:
    """Return the resource, without its arguments if haresources cannot express them, or None if it is invalid."""
    for text in (spec, spec.partition("::")[0]):
        lines, _ = haresources.parse(f"node {text}\n")
        if lines:
            return lines[0].resources[0]
    return None


def list_hbcored_defaults(request: ListGroupDefaults, context: AdminContext) -> GroupDefaults:
    """Return the defaults that follow from the resources and from the cluster's configuration files."""
    parsed = [parse_resource(item.spec) for item in request.resources]
    resources = [resource for resource in parsed if resource is not None]
    added = [resource for item, resource in zip(request.resources, parsed, strict=True) if resource and item.is_new]
    is_exclusive, _, _ = classify_group(resources)
    needs_fencing = profile_edit.choose_exclusivity(resources, added) == "true"
    is_exclusive |= needs_fencing
    declared = request.options.get("exclusive") or ("true" if needs_fencing else "")
    options = {}
    if is_exclusive or len(resources) == len(parsed):  # otherwise a missing resource could change them
        options = {"exclusive": str(is_exclusive).lower(), **_resolve_options(request, declared, resources, context)}
    if declared:
        is_exclusive = declared == "true"
    members = [
        _resolve_policy(resource, context, is_exclusive=is_exclusive, is_new=item.is_new) if resource else {}
        for item, resource in zip(request.resources, parsed, strict=True)
    ]
    return GroupDefaults(options=options, members=members)


def _resolve_options(
    request: ListGroupDefaults, declared: str, resources: list[Resource], context: AdminContext
) -> dict[str, str]:
    """Return the failback and the guard mode that a configuration with only this group would give it."""
    current = context.read_files()
    words = [item.address.spec if item.address else haresources.format_resource(item) for item in resources]
    line = " ".join(["node", *words])
    lines, _ = haresources.parse(f"{line}\n")
    if not lines:
        return {}
    files = GroupFiles(f"{line}\n", yaml_edit.remove_key(decode_file(current, "hbcore.yaml"), ("groups",)))
    if declared in ("true", "false"):
        files = group_edit.edit(files, 0, GroupEdit(options={"exclusive": declared}))
    if request.is_new:
        files = group_edit.apply_default_failback(files, 0)
    config = parse_draft(
        {**current, "haresources": encode_text(files.haresources), "hbcore.yaml": encode_text(files.yaml)}
    )
    group = config.groups[0]
    fails_back = config.has_auto_failback(group)
    return {"failback": "auto" if fails_back else "manual", "guard": group.guard.value if group.is_gated else "off"}


def _resolve_policy(resource: Resource, context: AdminContext, *, is_exclusive: bool, is_new: bool) -> dict[str, str]:
    policy = resource.get_default_policy(is_exclusive)
    seconds = {key: str(getattr(policy, field) // SECOND) for key, field in POLICY_TIME_FIELDS.items()}
    seconds["kill_after"] = str(resource.kill_after_ns // SECOND)
    if is_new:
        seconds |= file_editor.read_advised_timeouts(resource, is_exclusive, context.config_dir)
    return {key: f"{value}s" for key, value in seconds.items() if value != "0"} | {"restarts": str(policy.restarts)}


def list_pacemaker_defaults(request: ListGroupDefaults, cib: Element) -> GroupDefaults:
    """Return the defaults that follow from the agents and from the CIB. Defaults with rules are not evaluated."""
    meta = dict(_PACEMAKER_META)
    if request.options.get("clone"):
        meta["resource-stickiness"] = "1"
    meta |= {name: value for name, value in SettingScope("resource").read(cib).items() if name in (*meta, "requires")}
    options = {META_PREFIX + name: value for name, value in meta.items()}
    inherited = options | request.options
    timeout = SettingScope("operation").read(cib).get("timeout", f"{primitives.DEFAULT_OP_TIMEOUT_S}s")
    threshold = inherited[f"{META_PREFIX}migration-threshold"]
    is_limited = threshold.isdecimal() and int(threshold) > 0
    common = {
        **inherited,
        **{f"{action}_timeout": timeout for action in ("start", "stop", "monitor", "promote", "demote")},
        "monitor_interval": policies.DEFAULT_INTERVAL,
        "restarts": str(int(threshold) - 1) if is_limited else "INFINITY",
        "failure_timeout": inherited[f"{META_PREFIX}failure-timeout"],
    }
    members = [
        {f"{META_PREFIX}requires": _resolve_requires(cib, item.spec), **common, **_read_initial_policy(item, cib)}
        for item in request.resources
    ]
    return GroupDefaults(options={f"{META_PREFIX}requires": _resolve_requires(cib), **options}, members=members)


def _resolve_requires(cib: Element, spec: str = "") -> str:
    """Return what a resource or group needs before it starts ("Pacemaker Explained", Resource Meta-Attributes)."""
    is_fenced = (read_property(cib, "stonith-enabled") or "true").lower() in TRUE_VALUES
    if spec.startswith("stonith:") or not is_fenced:
        return "quorum"
    devices = cib.iterfind("configuration/resources//primitive[@class='stonith']")
    return "unfencing" if any(read_values(item).get("provides") == "unfencing" for item in devices) else "fencing"


def _read_initial_policy(resource: PlannedResource, cib: Element) -> Mapping[str, str]:
    """Return the settings that are written with a new resource, or when an existing one becomes promotable."""
    if resource.is_new:
        with suppress(ControlError):
            spec = primitives.parse(resource.spec)
            advised = cib_change.read_advised_timeouts(spec)
            element = primitives.build_element("new", spec, advised)
            policies.add_role_operations(cib, element, advised)
            return policies.read_policy(element)
    elif (existing := index_resources(cib).get(resource.name)) is not None:
        key = "promoted_monitor_interval"
        clone = roles.map_clones(cib).get(resource.name)
        is_promotable = clone is not None and roles.get_clone_mode(clone) == "promotable"
        if is_promotable and key not in policies.read_policy(existing):
            return {key: "never"}  # Pacemaker monitors a primary only with an operation for that role
        element = copy.deepcopy(existing)
        policies.set_promoted_monitor(cib, element)
        return {key: policies.read_policy(element)[key]}
    return {}
