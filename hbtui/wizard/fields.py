"""The fields on each page of the wizard."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from hbcore.api.client.public import (
    AFTER,
    GROUP_OPTIONS,
    GroupOption,
    has_role,
    is_database_agent,
    is_secret_name,
    split_parameters,
)
from hbcore.api.requests.resource import META_PREFIX
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views.formatting import split_names
from hbtui.widgets.form import FieldKind, FormField, Validator
from hbtui.widgets.form_fields import build_parameter_fields, build_range_validator, validate_duration, validate_url
from hbtui.wizard.catalog import ResourceCatalog
from hbtui.wizard.draft import DELAY_SUFFIX, GroupDraft
from hbtui.wizard.resources import (
    ADDRESS_KEY,
    ARGUMENT,
    CHECK,
    DEFAULT_CHECK_PATH,
    DISK_AGENT,
    DRBD_KEY,
    POLICY,
    SERVERS_KEY,
    SERVICE_KEY,
    WizardResource,
    is_address,
    select_values,
)

COMMON_PARAMETERS = 5  # agents list their most important parameters first
COMMON_META_ATTRIBUTES = ("resource-stickiness", "priority", "multiple-active", "requires", "critical")
_GROUP_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_.-]{0,31}")  # as hbcore.yaml requires


# -- Basics and policy -------------------------------------------------------------------------------------------------


def build_basics_fields(
    draft: GroupDraft, nodes: Sequence[str], other_groups: Sequence[str], *, requires_node: bool, can_limit: bool
) -> list[FormField]:
    """Return the name, the nodes and the note. With `requires_node`, the user must choose the preferred one."""

    def validate_name(name: str) -> str | None:
        if name in other_groups:
            return format_message("tui-wizard-name-used", name=name)
        is_valid = _GROUP_NAME.fullmatch(name) or (draft.config is not None and name == draft.config.title)
        return None if is_valid else format_message("tui-wizard-name-bad")

    def validate_nodes(text: str) -> str | None:
        unknown = [name for name in split_names(text) if name not in nodes]
        return format_message("tui-wizard-unknown-node", name=unknown[0]) if unknown else None

    limit = FormField("nodes", "Only on nodes", "all nodes", validate=validate_nodes, suggestions=nodes,
                      help="The other nodes need neither the group's software nor its disks.")  # fmt: skip
    return [
        FormField("name", "Name", required=draft.config is None, validate=validate_name,
                  help="Identifies the group on screen and in commands."),
        FormField("prefer", "Preferred node", kind="choice",
                  choices=nodes if requires_node else (("", _("automatic")), *nodes),
                  help="The node that normally runs the group. Left and Right change it."),
        *([limit] if can_limit else []),
        FormField("note", "Note", "optional", help="A comment that is stored with the group."),
    ]  # fmt: skip


def build_policy_fields(
    draft: GroupDraft, other_groups: Sequence[str], has_option: Callable[[str], bool], *, is_unfenced_pair: bool = True
) -> list[FormField]:
    """Return the checks, options, constraints and clone settings that the backend has, and that can have an effect."""
    fields: list[FormField] = []
    if has_option("check"):
        for prefix in draft.check_prefixes:
            kind = FormField("kind", "Group check", help="Runs on every node. The group leaves a node where it fails.")
            url = FormField("http", "URL or path", default=DEFAULT_CHECK_PATH,
                            help="Must answer with a success status. A path is requested from 127.0.0.1.")  # fmt: skip
            fields += [*_build_check_fields(kind, url, prefix, has_patroni=True), _build_leader_field(prefix)]
    for option in GROUP_OPTIONS.values():
        is_idle = option.key == "unfenced_disk" and not is_unfenced_pair and not draft.options.get(option.name)
        if has_option(option.name) and not is_idle:
            fields += _build_option_fields(option, draft)
    constraints = (
        FormField("starts-after", "Starts after", help="Starts after these groups. Stops before one it runs with."),
        FormField("runs-with", "Runs with", help="Runs only on the same node as this group."),
        FormField("prefers-apart", "Prefers apart", help="Avoids the nodes on which these groups run."),
    )
    for field in constraints:
        configured = split_names(draft.config.relations.get(field.key, "")) if draft.config else []
        if has_option(field.key):
            validate = _build_groups_validator([*other_groups, *configured])
            fields.append(replace(field, hint="none", validate=validate, suggestions=other_groups))
    return [*fields, *(_build_clone_fields(draft) if has_option("clone") else ())]


def _is_option_visible(option: GroupOption, draft: GroupDraft, values: Mapping[str, str]) -> bool:
    """True if the group has what the option needs. `values` are those of the form's fields."""
    if option.needs == "checks":
        return any(values.get(f"{prefix}kind") for prefix in draft.check_prefixes)
    if values[option.name]:  # one that is set must stay visible, so that it can be removed
        return True
    kinds = {resource.kind for resource in draft.resources}
    mounts_device = any(resource.mounts_device for resource in draft.resources)
    if option.needs == "database":
        return any(has_role(item.title, "database") or is_database_agent(item.title) for item in draft.resources)
    if option.needs == "drbd":
        return "drbd" in kinds
    if option.needs == "filesystem":
        return mounts_device
    if option.needs == "mount":
        return any(resource.program.endswith((DISK_AGENT, ".mount", ":ZFS")) for resource in draft.resources)
    if option.needs == "exclusive":  # any service may make the group exclusive
        by_default = "true" if kinds - {"address", "balancer"} else "false"
        return (values.get("exclusive") or by_default) == "true"
    if option.needs == "guard":  # only the addresses of a group that is not exclusive are guarded
        by_default = "true" if mounts_device or "drbd" in kinds else "false"
        return "address" in kinds and (values.get("exclusive") or by_default) == "false"
    return True


def _build_option_fields(option: GroupOption, draft: GroupDraft) -> list[FormField]:
    """Return the choice for an option, followed by its delay if it can have one. The default is the first choice."""
    label = format_message(option.label_code)
    text = format_message(option.help_code)
    words = (*option.choices, AFTER) if option.has_delay else option.choices
    effects = {word: f"{word}: {format_message(option.get_effect_code(word))}" for word in words}
    default_effect = effects.pop(option.default, _("default"))
    choices = [("", default_effect), *effects.items()]
    is_visible = partial(_is_option_visible, option, draft)
    choice = FormField(option.name, label, kind="choice", choices=choices, help=text[0].upper() + text[1:],
                       advanced=option.is_advanced, visible_if=is_visible, translate=False)  # fmt: skip
    if not option.has_delay:
        return [choice]
    delay = FormField(option.name + DELAY_SUFFIX, format_message("group-option-delay", option=label), example="5m",
                      required=True, validate=validate_duration, help=choice.help, translate=False,
                      visible_if=lambda values: values[option.name] == AFTER)  # fmt: skip
    return [choice, delay]


def _build_clone_fields(draft: GroupDraft) -> list[FormField]:
    """Return whether the group is a Pacemaker clone, and its meta attributes."""
    configured = draft.config.meta if draft.config else {}

    def show_for(name: str, *modes: str) -> Callable[[Mapping[str, str]], bool]:
        return lambda values: values["clone"] in modes or name in configured

    modes = (("", _("no: one node")), ("yes", _("yes: every node")), ("promotable", _("promotable: with a primary")))
    count = build_range_validator(0, 1000)
    fields = [
        FormField("clone", "Clone", kind="choice", choices=modes,
                  help="A clone runs on several nodes at once. Replicated databases are promotable clones."),
        FormField("meta.clone-max", "Instances", "one per node", validate=count,
                  visible_if=show_for("clone-max", "yes", "promotable"), help="The meta attribute clone-max."),
        FormField("meta.promoted-max", "Primaries", hint="1", validate=count,
                  visible_if=show_for("promoted-max", "promotable"), help="The meta attribute promoted-max."),
    ]  # fmt: skip
    fields += [
        replace(field, visible_if=show_for(field.label, "yes", "promotable"))
        for field in _build_meta_fields(META_PREFIX, ("notify", "interleave", "ordered"))
    ]
    if draft.config is not None and not draft.config.clone and len(draft.config.resources) == 1 and not configured:
        return fields  # a standalone resource has its meta attributes on its own page
    names = (*COMMON_META_ATTRIBUTES, "migration-threshold", "failure-timeout", *configured)
    keys = [field.key for field in fields]
    return fields + [field for field in _build_meta_fields(META_PREFIX, names) if field.key not in keys]


def _build_meta_fields(prefix: str, names: Sequence[str]) -> list[FormField]:
    return [
        FormField(prefix + name, name, _("default"), kind="secret" if is_secret_name(name) else "text", advanced=True,
                  help=format_message("tui-wizard-meta"), translate=False)
        for name in dict.fromkeys(names)
    ]  # fmt: skip


def _build_leader_field(prefix: str) -> FormField:
    return FormField(f"{prefix}leader", "Passes on", kind="choice", advanced=True,
                     choices=(("", _("every working node")), ("true", _("the leader only"))),
                     visible_if=lambda values: values[f"{prefix}kind"] not in ("", "patroni"),
                     help="For a service that elects its own leader, such as Patroni.")  # fmt: skip


def _build_groups_validator(known: Sequence[str]) -> Validator:
    def validate(text: str) -> str | None:
        unknown = [name for name in split_names(text) if name not in known]
        return format_message("tui-wizard-unknown-group", name=unknown[0]) if unknown else None

    return validate


def _build_check_fields(
    kind_field: FormField, url_field: FormField, prefix: str, *, has_patroni: bool = False
) -> list[FormField]:
    """Return the fields of a health check. `kind_field` and `url_field` supply their own labels and help texts."""

    def show_for(*kinds: str) -> Callable[[Mapping[str, str]], bool]:
        return lambda values: values[f"{prefix}kind"] in kinds

    def show_tuning(key: str) -> Callable[[Mapping[str, str]], bool]:
        """The defaults of a `patroni` check are not those of the hints, so it shows only a value that is set."""
        return lambda values: show_for(*kinds)(values) or (show_for("patroni")(values) and bool(values[prefix + key]))

    kinds = {
        "http": "HTTP",
        "tcp": "TCP",
        "run": _("command"),
        "systemd": _("systemd unit"),
        "link": _("network link"),
    }
    patroni = (
        FormField("patroni", "REST API", example="http://127.0.0.1:8008", required=True, validate=validate_url,
                  help="The URL of the node's own Patroni. The group follows its leader."),
        FormField("user", "User", advanced=True, visible_if=show_for("run", "patroni"),
                  help="The user that runs the command (by default, root), or that of Patroni's REST API."),
        FormField("password_file", "Password file", advanced=True,
                  help="Holds that user's password, which a switchover needs."),
        FormField("ca", "CA file", advanced=True, help="For https. By default, the system's authorities are trusted."),
        FormField("cert", "Client certificate", advanced=True, help="A file with the certificate and its key."),
    )  # fmt: skip
    user = FormField("user", "Run as", advanced=True, visible_if=show_for("run"), help="By default, root.")
    others = [replace(item, visible_if=item.visible_if or show_for("patroni")) for item in patroni]
    targets = (
        replace(url_field, validate=validate_url),
        FormField("tcp", "Port", example="80", help="[HOST:]PORT that must accept a connection."),
        FormField("run", "Command", example="killall -0 haproxy", help="Must exit with 0. It is run without a shell."),
        FormField("systemd", "Unit", help="A systemd unit that must be active, such as haproxy."),
        FormField("link", "Interface", example="eth1", help="The interface that must have a carrier."),
    )  # fmt: skip
    threshold = build_range_validator(1, 1000)
    tuning = (
        FormField("interval", "Check interval", hint="2s", validate=validate_duration,
                  help="The time between checks."),
        FormField("timeout", "Check timeout", hint="the interval", validate=validate_duration,
                  help="By default, the interval."),
        FormField("fall", "Fails after", hint="2", validate=threshold,
                  help="Consecutive failures before it counts as failing."),
        FormField("rise", "Passes after", hint="2", validate=threshold,
                  help="Consecutive successes before it counts as passing."),
    )  # fmt: skip
    fields = [
        replace(
            kind_field,
            kind="choice",
            choices=(("", _("none")), *kinds.items(), *([("patroni", "Patroni")] if has_patroni else [])),
        ),
        *(replace(field, required=True, visible_if=show_for(field.key)) for field in targets),
        *(replace(field, advanced=True, visible_if=show_tuning(field.key)) for field in tuning),
        *(others if has_patroni else [user]),
    ]
    return [replace(field, key=prefix + field.key) for field in fields]


# -- Resources ---------------------------------------------------------------------------------------------------------


def build_resource_fields(
    resource: WizardResource, catalog: ResourceCatalog, *, has_checks: bool, has_meta: bool = False
) -> list[FormField]:
    """Return a resource's arguments, check and policy. An agent's rarely used parameters come last."""
    arguments = _build_argument_fields(resource, catalog)
    if resource.kind == "address" and not (has_meta and resource.original):  # only one in a CIB can have settings
        return arguments
    kind = FormField("kind", "Health check", help="Notices a service that runs but no longer answers.")
    url = FormField(
        "http", "URL or path", default=DEFAULT_CHECK_PATH,
        help="Must answer with a success status. A path is requested from the virtual IP.",
    )  # fmt: skip
    settings = [*(_build_check_fields(kind, url, CHECK) if has_checks else ()), *_build_resource_policy_fields()]
    if has_meta:
        settings += _build_pacemaker_fields(resource)
    elif resource.kind in ("service", "agent"):
        settings += _build_hbcored_fields(resource)
    if resource.kind not in ("service", "agent"):
        settings = [replace(field, advanced=True) for field in settings]
    return [*(f for f in arguments if not f.advanced), *settings, *(f for f in arguments if f.advanced)]


def _build_argument_fields(resource: WizardResource, catalog: ResourceCatalog) -> list[FormField]:
    match resource.kind:
        case "address":
            return [
                FormField(ADDRESS_KEY, "Address", example="192.168.100.101", required=True, validate=_validate_address,
                          help="An unused address for clients, as ADDRESS[/PREFIX[/INTERFACE]].")
            ]  # fmt: skip
        case "drbd":
            return [
                FormField(DRBD_KEY, "DRBD resource", example="r0", required=True, suggestions=[*catalog.drbd_devices],
                          help="A resource from /etc/drbd.d whose volume already has a file system.")
            ]  # fmt: skip
        case "disk":
            return [
                FormField("arg.device", "Device", example="/dev/sdb1", required=True,
                          suggestions=[disk.path for disk in catalog.list_disks()],
                          help="A shared disk, or an NFS export (SERVER:/PATH)."),
                FormField("arg.directory", "Mount point", required=True, help="The directory to mount it on."),
                FormField("arg.fstype", "Type", help="Such as ext4 or xfs; nfs for an export."),
                FormField("arg.options", "Options", "optional", help="Options for mount(8), such as noatime."),
            ]  # fmt: skip
        case "balancer":
            return [
                FormField(SERVERS_KEY, "Real servers", example="10.0.0.11, 10.0.0.12", required=True,
                          help="As ADDRESS or ADDRESS:PORT. The default port is 80."),
            ]  # fmt: skip
        case "service":
            return [
                FormField(SERVICE_KEY, "Service", "press / to search", required=True,
                          help="A unit, script or agent. Press / to search.")
            ]  # fmt: skip
        case "agent":
            return _build_agent_fields(resource, catalog)


def _build_agent_fields(resource: WizardResource, catalog: ResourceCatalog) -> list[FormField]:
    """Return a field for each parameter that the agent declares or that the resource has."""
    fields = []
    if (agent := catalog.agents.get(resource.agent)) is not None:
        common = {*(parameter.name for parameter in agent.parameters[:COMMON_PARAMETERS]), *resource.arguments}
        fields = build_parameter_fields(agent, prefix=ARGUMENT, common=common)
    for name in resource.arguments:
        if all(field.key != ARGUMENT + name for field in fields):
            kind: FieldKind = "secret" if is_secret_name(name) else "text"
            fields.append(FormField(ARGUMENT + name, name, kind=kind, translate=False))
    return [replace(field, validate=_add_separator_check(field.validate)) for field in fields]


def _add_separator_check(validator: Validator | None) -> Validator:
    def validate(value: str) -> str | None:
        if len(split_parameters(value)) > 1:
            return format_message("tui-wizard-separator")
        return validator(value) if validator is not None else None

    return validate


def _build_resource_policy_fields() -> list[FormField]:
    reactions = (("", _("restart, then move")), ("move", _("move the group")), ("ignore", _("ignore")))
    fields = [
        FormField("policy.monitor_interval", "Monitor every", hint="10s", validate=_validate_monitor,
                  help="How often its status is checked, or never."),
        FormField("policy.on_fail", "On failure", kind="choice", choices=reactions,
                  help="What happens when the resource or its health check fails."),
        FormField("policy.restarts", "Restarts", "default", advanced=True, validate=build_range_validator(0, 1000),
                  help="The restarts on one node, after which the next failure moves the group."),
    ]  # fmt: skip
    durations = (
        FormField("policy.failure_timeout", "Failure timeout", help="How long a failure counts."),
        FormField("policy.start_timeout", "Start timeout", help="By default, at least what the agent recommends."),
        FormField("policy.stop_timeout", "Stop timeout", help="By default, at least what the agent recommends."),
        FormField("policy.monitor_timeout", "Monitor timeout", help="By default, at least what the agent recommends."),
    )
    return fields + [replace(field, hint="default", advanced=True, validate=validate_duration) for field in durations]


def _build_hbcored_fields(resource: WizardResource) -> list[FormField]:
    """Return the settings of a service that Pacemaker does not have."""
    fields = [
        FormField("policy.settle", "Settle time", hint="10s", validate=validate_duration,
                  help="How long its status may still say stopped after a start."),
        FormField("policy.per_node", "Per node", kind="choice", choices=(("", _("no")), ("true", _("yes"))),
                  help="Whether every node may run its own instance. Never for a service with shared data."),
    ]  # fmt: skip
    if resource.kind == "service":
        fields.append(
            FormField("policy.has_status", "Has status", kind="choice", choices=(("", _("yes")), ("false", _("no"))),
                      help="A script without a status action is never probed or monitored.")
        )  # fmt: skip
    if resource.spec.startswith("systemd:"):
        fields.append(
            FormField("policy.kill_after", "Kill after", hint="never", validate=validate_duration,
                      help="How long its stop may take after a failure, before it is killed.")
        )  # fmt: skip
    return [replace(field, advanced=True) for field in fields]


def _build_pacemaker_fields(resource: WizardResource) -> list[FormField]:
    """Return the operations of an agent that may be promoted, and the resource's meta attributes."""
    durations = (
        FormField(
            "policy.promoted_monitor_interval", "Monitor primary every", help="Must differ from the other interval."
        ),
        FormField("policy.promote_timeout", "Promote timeout", help="By default, at least what the agent recommends."),
        FormField("policy.demote_timeout", "Demote timeout", help="By default, at least what the agent recommends."),
    )
    fields = [replace(field, hint="default", advanced=True, validate=validate_duration) for field in durations]
    prefix = POLICY + META_PREFIX
    configured = select_values((resource.original or resource).values, prefix)
    meta = _build_meta_fields(prefix, (*COMMON_META_ATTRIBUTES, *configured))
    return [*fields, *meta] if resource.kind == "agent" else meta


def _validate_address(value: str) -> str | None:
    return None if is_address(value) else format_message("tui-field-ip-prefix")


def _validate_monitor(value: str) -> str | None:
    return None if value == "never" else validate_duration(value)


def find_edits(stored: Mapping[str, str], form_values: Mapping[str, str]) -> dict[str, str]:
    """Return the values of a form that differ from the stored ones. That a form strips white space is not an edit."""
    return {key: value for key, value in form_values.items() if value not in (old := stored.get(key, ""), old.strip())}


def find_errors(fields: Sequence[FormField], values: Mapping[str, str]) -> dict[str, str]:
    """Return the errors that a form with these fields would report, by key, without creating that form."""
    complete = {field.key: values.get(field.key, "") for field in fields}
    applicable = (field for field in fields if field.visible_if is None or field.visible_if(complete))
    return {field.key: error for field in applicable if (error := field.find_error(complete[field.key]))}
