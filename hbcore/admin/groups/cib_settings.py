"""List and change the cluster properties, defaults and node attributes in the CIB, and check meta attributes.

The functions raise `ControlError` to refuse, and add their warnings to the `CibDraft`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from xml.etree.ElementTree import Element

from hbcore.admin import name_matching
from hbcore.admin.change.cib import CibDraft
from hbcore.admin.name_matching import suggest_name
from hbcore.api.errors import ControlError
from hbcore.api.requests.config import SetSetting, SettingInfo
from hbcore.api.schema.replication import ConfigFinding
from hbcore.messages.coded_text import coded
from hbcore.pacemaker import options
from hbcore.pacemaker.cib import attributes, clones, ids, roles
from hbcore.pacemaker.cib.attributes import SettingScope
from hbcore.pacemaker.options import OptionInfo
from hbcore.redact import MASK, is_secret_name

# The defaults that are listed even if they are not set.
COMMON_DEFAULTS = ("resource-stickiness", "migration-threshold", "failure-timeout", "timeout")
# The switches that protect against a split brain.
FENCING_PROPERTIES = ("stonith-enabled", "fencing-enabled", "startup-fencing")


def list_settings(cib: Element, properties: Mapping[str, OptionInfo]) -> list[SettingInfo]:
    """Return the settings that have a value, and then the common defaults and the remaining `properties`."""
    settings = [item for scope in attributes.list_scopes(cib) for item in _list_in_scope(cib, scope, properties)]
    return sorted(settings, key=lambda item: (not item.values, not item.values and item.defaults is None))


def _list_in_scope(cib: Element, scope: SettingScope, properties: Mapping[str, OptionInfo]) -> Iterator[SettingInfo]:
    values = scope.read(cib)
    known = _get_known_options(scope, properties)
    unset = [name for name in known if name not in values and (not scope.defaults or name in COMMON_DEFAULTS)]
    for name in (*values, *sorted(unset)):
        option = known.get(name, OptionInfo())
        value = MASK if is_secret_name(name) else values.get(name, "")
        effective_name = attributes.find_effective_name(cib, name) if scope == SettingScope() else name
        effective = value if effective_name == name else values.get(effective_name, "")
        yield SettingInfo(
            key=name,
            values=[value] if name in values else [],
            effective=effective or option.default,
            choices=["true", "false"] if option.type == "boolean" else list(option.choices),
            defaults=scope.defaults or None,
            node=scope.node,
            summary=option.summary,
        )


def set_setting(draft: CibDraft, request: SetSetting, properties: Mapping[str, OptionInfo]) -> None:
    """Set or remove a setting. `properties` are the cluster properties that this release of Pacemaker has."""
    if request.defaults and request.node:
        raise ControlError("options-conflict", options="--defaults, --node")
    if request.unset is bool(request.values):
        raise ControlError("setting-value-count", key=request.key)
    node = request.node and name_matching.resolve_name("node", request.node, draft.nodes, allow_prefix=False)
    scope = SettingScope(request.defaults or "", node)
    name = request.key
    value = " ".join(request.values)
    known = _get_known_options(scope, properties)
    if scope == SettingScope():
        _check_property(draft, name, value, known)
    if value == MASK:
        raise ControlError("group-masked", mask=MASK)
    if value:
        _check_value(draft, scope.title, name, value, known)
    parent = scope.create_element(draft.cib)
    with ids.ensure_unique(draft.cib):
        attributes.write_value(parent, name, value, scope.set_tag)
    _warn_of_overrides(draft, scope.title, name, attributes.find_overrides(draft.cib, parent, name, scope.set_tag))
    states = [state for state in draft.cib.iterfind("status/node_state") if node and state.get("uname") == node]
    if any(pair.get("name") == name for state in states for pair in state.iterfind("transient_attributes//nvpair")):
        _warn(draft, scope.title, "pcmk-attribute-transient", name=name, node=node)


def check_meta(draft: CibDraft, item: Element, meta: Mapping[str, str]) -> None:
    """Validate the meta attributes that an edit sets on a resource, group or clone. "" removes one."""
    location = item.get("id", "")
    inapplicable = clones.list_inapplicable_attributes(roles.get_clone_mode(item))
    for name, value in meta.items():
        if name == "promotable" or (value and name in inapplicable and item.tag != "bundle"):
            raise ControlError("pcmk-meta-clone", name=name, resource=location)
        if value:
            _check_value(draft, location, name, value, options.META_ATTRIBUTES)
        _warn_of_overrides(draft, location, name, attributes.find_overrides(draft.cib, item, name))


def _get_known_options(scope: SettingScope, properties: Mapping[str, OptionInfo]) -> Mapping[str, OptionInfo]:
    by_kind = {"": properties, "resource": options.META_ATTRIBUTES, "operation": options.OPERATION_DEFAULTS}
    return {} if scope.node else by_kind[scope.defaults]


def _check_property(draft: CibDraft, name: str, value: str, known: Mapping[str, OptionInfo]) -> None:
    scope = SettingScope()
    if name in attributes.MANAGED_PROPERTIES:
        raise ControlError("pcmk-property-managed", name=name)
    if name not in known and name not in scope.read(draft.cib):
        if name in options.META_ATTRIBUTES or name in options.OPERATION_DEFAULTS:
            kind = "resource" if name in options.META_ATTRIBUTES else "operation"
            raise ControlError("pcmk-property-is-default", name=name, kind=kind)
        if known:
            raise ControlError("pcmk-property-unknown", name=name[:64], hint=suggest_name(name, known))
        _warn(draft, scope.title, "pcmk-property-unverified", name=name)
    if name in attributes.RENAMED_PROPERTIES and (other := attributes.find_effective_name(draft.cib, name)) != name:
        _warn(draft, scope.title, "pcmk-property-renamed", name=name, other=other)
    disables_fencing = name in FENCING_PROPERTIES and value and value.lower() not in attributes.TRUE_VALUES
    if disables_fencing or (name, value) == ("no-quorum-policy", "ignore"):
        _warn(draft, scope.title, "pcmk-property-unsafe", name=name, value=value)


def _check_value(draft: CibDraft, location: str, name: str, value: str, known: Mapping[str, OptionInfo]) -> None:
    """Validate a value. An unknown name is allowed, because agents and rules can read any attribute."""
    options.validate_option(name, value, known)
    if known and name not in known:
        _warn(draft, location, "pcmk-attribute-unknown", name=name, hint=suggest_name(name, known))


def _warn_of_overrides(draft: CibDraft, location: str, name: str, set_ids: list[str]) -> None:
    if set_ids:
        _warn(draft, location, "pcmk-attribute-overridden", name=name, sets=", ".join(set_ids))


def _warn(draft: CibDraft, location: str, code: str, **args: object) -> None:
    draft.notes.append(ConfigFinding(severity="warning", code=code, text=coded(code, **args), location=location))
