"""The contents of the group form, and the request that they translate to."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from msgspec import Struct, field

from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings, ResourceAddition
from hbcore.api.schema import GroupConfigInfo
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.wizard import templates
from hbtui.wizard.templates import FormField, GroupTemplate, WizardResource

GROUP_FIELDS = (  # each key is an option of `hbctl group`
    FormField(
        "prefer",
        "preferred node",
        "The node that normally runs the group.",
        required=False,
        choices="nodes",
        hint="the node with the fewest groups",
    ),
    FormField("name", "name", "A short name for the group, as in `hbctl group move web node2`.", required=False),
    FormField("note", "note", "A comment written above the group.", required=False),
    FormField(
        "starts-after",
        "starts after",
        "Starts after these groups and stops before them.",
        required=False,
        choices="groups",
    ),
    FormField(
        "runs-with",
        "runs with",
        "Runs only on the same node as these groups.",
        required=False,
        choices="groups",
    ),
    FormField(
        "never-with", "never with", "Never runs on the same node as these groups.", required=False, choices="groups"
    ),
)


class GroupFormData(Struct):
    """The values in the form for a new or existing group.

    Attributes:
        title: The form's heading.
        resources: The group's resources, in start order.
        options: The values of `GROUP_FIELDS`, by key.
        group: The name of the group being edited, or "" for a new group.
        original_specs: The group's resources as currently configured.
        original_options: The group's options as currently configured.
    """

    title: str
    resources: list[WizardResource]
    options: dict[str, str] = field(default_factory=dict)
    group: str = ""
    original_specs: Sequence[str] = ()
    original_options: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def from_template(cls, template: GroupTemplate) -> GroupFormData:
        """Return the form data for a new group, with the template's resources and their defaults."""
        return cls(
            format_message("tui-form-new", template=_(template.title)),
            [templates.new_resource(kind) for kind in template.kinds],
        )

    @classmethod
    def from_config(cls, group: str, config: GroupConfigInfo) -> GroupFormData:
        """Return the form data for editing an existing group."""
        options = {"prefer": config.preferred_node, "name": config.title, "note": config.note, **config.relations}
        resources = [templates.parse_spec(spec) for spec in config.resources]
        title = format_message("tui-form-edit", group=config.title or group)
        return cls(title, resources, dict(options), group, config.resources, options)

    @property
    def request(self) -> AddGroup | EditGroup:
        """The request that adds the group or applies the edits."""
        if not self.group:
            return _build_add_request(self.resources, self.options)
        changed_options = {
            key: value for key, value in self.options.items() if value != self.original_options.get(key, "")
        }
        return _build_edit_request(self.group, self.original_specs, self.resources, changed_options)


def _split_names(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _build_settings(options: Mapping[str, str]) -> GroupSettings:
    """Convert the values of `GROUP_FIELDS`, by key."""
    lists = {item.key for item in GROUP_FIELDS if item.choices == "groups"}
    values: dict[str, Any] = {
        key.replace("-", "_"): _split_names(value) if key in lists else value for key, value in options.items()
    }
    return GroupSettings(**values)


def _build_add_request(resources: Sequence[WizardResource], options: Mapping[str, str]) -> AddGroup:
    return AddGroup(
        resources=[resource.spec for resource in resources],
        settings=_build_settings({key: value for key, value in options.items() if value}),
        servers=[server for resource in resources for server in _split_names(resource.options.get("servers", ""))],
    )


def _build_edit_request(
    group: str, original_specs: Sequence[str], resources: Sequence[WizardResource], changed_options: Mapping[str, str]
) -> EditGroup:
    """Return the request that turns `original_specs` into `resources` and sets the changed options.

    A resource that was moved is dropped and added again at its new position.
    """
    moved, last_index = set(), -1
    for resource in resources:
        if resource.original_spec and original_specs.index(resource.original_spec) < last_index:
            moved.add(resource.original_spec)
        elif resource.original_spec:
            last_index = original_specs.index(resource.original_spec)
    in_place = {resource.original_spec for resource in resources} - moved
    added, replaced, previous_spec = [], [], None
    for resource in resources:
        if not resource.original_spec or resource.original_spec in moved:
            added.append(ResourceAddition(resource=resource.spec, after=previous_spec))
        else:
            previous_spec = resource.original_spec
            if resource.spec != resource.original_spec:
                replaced.append((resource.original_spec, resource.spec))
    dropped = [spec for spec in original_specs if spec not in in_place]
    return EditGroup(group=group, settings=_build_settings(changed_options), drop=dropped, add=added, set=replaced)
