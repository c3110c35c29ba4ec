"""Requests that add, edit and delete resource groups.

A resource is written in haresources syntax, with all its parameters. A group is identified by its full name or address.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Any, Literal

from msgspec import Meta
from msgspec.structs import replace

from hbcore.api.requests.base import ChangeRequest, OptionSet

MAX_ITEMS = 4096  # above the number of resources that a configuration can have
WordList = Annotated[list[str], Meta(max_length=MAX_ITEMS)]
PairList = Annotated[list[tuple[str, str]], Meta(max_length=MAX_ITEMS)]


class GroupSettings(OptionSet, frozen=True, kw_only=True):
    """The settings of a group. Null leaves a setting unchanged, and an empty value removes it.

    Attributes:
        prefer: The preferred node. A new group of hbcored defaults to the node where its services already run, or
            else to the one with the fewest groups.
        nodes: The only nodes that may run it. If they omit its preferred node, the first one becomes that.
        name: The group's name.
        note: A comment on the group.
        options: The options that take a single value, such as "failback", with the keys and values of hbcore.yaml
            (hbcored only).
        starts_after: The groups that must be running before it starts.
        runs_with: The group with which it shares a node. Only Pacemaker accepts several.
        prefers_apart: The groups whose node it avoids if another node is available.
        policy: Settings of its resources, as RESOURCE:KEY=VALUE with the keys of hbcore.yaml. RESOURCE may also be a
            position in the resulting start order, counted from 1. Pacemaker adds the keys "promote_timeout",
            "demote_timeout", "promoted_monitor_interval" and "meta.NAME".
        resource_check: Health checks of its resources, as pairs of RESOURCE and KEY=VALUE with the fields of
            `CheckSettings`. An empty second item removes the check (hbcored only).
        check: Checks that a node must pass to run the group, likewise as pairs of a check's name and KEY=VALUE.
        clone: Whether it runs on several nodes at once, and whether one instance is promoted (Pacemaker only).
        meta: Its meta attributes, as NAME=VALUE. An empty value removes one (Pacemaker only).
    """

    prefer: str | None = None
    nodes: WordList | None = None
    name: str | None = None
    note: str | None = None
    options: Annotated[dict[str, Annotated[str, Meta(max_length=64)]], Meta(max_length=64)] = {}
    starts_after: WordList | None = None
    runs_with: WordList | None = None
    prefers_apart: WordList | None = None
    policy: WordList = []
    resource_check: PairList = []
    check: PairList = []
    clone: Literal["yes", "promotable", "no"] | None = None
    meta: WordList = []

    @property
    def constraints(self) -> dict[str, list[str]]:
        """The constraints that are given, by `hbcore.api.requests.constraint.ConstraintKind`."""
        given = {"starts-after": self.starts_after, "runs-with": self.runs_with, "prefers-apart": self.prefers_apart}
        return {kind: others for kind, others in given.items() if others is not None}

    def with_exclusive(self, value: str) -> GroupSettings:
        return replace(self, options={**self.options, "exclusive": value})


class AddGroup(ChangeRequest, frozen=True, kw_only=True):
    """Add a group and start it.

    Attributes:
        resources: Its resources, in start order.
        settings: Its settings.
        servers: The real servers of a new virtual service on the group's address (hbcored only).
        force: Do not try new health checks on the running service first.
        storage_fencing: Also set up storage fencing (hbcored only). With "", the preview offers it if it would work.
    """

    COMMAND = "group add"
    ARGUMENTS = ("resources",)

    resources: Annotated[list[str], Meta(min_length=1, max_length=MAX_ITEMS)]
    settings: GroupSettings = GroupSettings()
    servers: WordList = []
    force: bool = False
    storage_fencing: Literal["", "yes", "no"] = ""

    def with_exclusive(self, value: str) -> ChangeRequest:
        return replace(self, settings=self.settings.with_exclusive(value))


class ResourceAddition(OptionSet, frozen=True, kw_only=True):
    """A resource to add to a group.

    Attributes:
        resource: The new resource.
        after: The existing resource that it follows, or "" to make it the first. By default, an address follows the
            last address, and any other resource goes at the end. Storage that would follow a service is refused.
    """

    resource: str
    after: str | None = None


class EditGroup(ChangeRequest, frozen=True, kw_only=True):
    """Change the resources and settings of a group. An existing resource is identified by its name or its text.

    Attributes:
        group: The group.
        settings: The settings to change.
        drop: The resources to remove. One that is also in `add` is moved.
        add: The resources to add.
        set: The resources to replace, each with its replacement.
        start_order: Existing resources in their new start order. The others keep their positions.
        force: Do not try new health checks on the running service first.
    """

    COMMAND = "group edit"
    ARGUMENTS = ("group",)

    group: str
    settings: GroupSettings = GroupSettings()
    drop: WordList = []
    add: Annotated[list[ResourceAddition], Meta(max_length=MAX_ITEMS)] = []
    set: PairList = []
    start_order: WordList = []
    force: bool = False

    def with_exclusive(self, value: str) -> ChangeRequest:
        return replace(self, settings=self.settings.with_exclusive(value))

    def format_field(self, name: str, value: Any) -> Iterator[str]:
        return super().format_field("add" if name == "resource" else name, value)


class RemoveGroup(ChangeRequest, frozen=True, kw_only=True):
    """Stop a group and remove it, along with the constraints that refer to it.

    Attributes:
        group: The group.
        keep_comments: Keep its comments in haresources.
    """

    COMMAND = "group remove"
    ARGUMENTS = ("group",)

    group: str
    keep_comments: bool = False
