"""Requests that add, change and remove single resources.

An existing resource is identified by its name in the status, or by its text in haresources.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Annotated, Any

from msgspec import Meta
from msgspec.structs import replace

from hbcore.api.requests.base import ChangeRequest, OptionSet
from hbcore.api.requests.group import GroupSettings, WordList
from hbcore.redact import mask_parameter

META_PREFIX = "meta."  # of the keys in a resource's policy that are meta attributes of Pacemaker

# Values are UTF-8. They are bytes because they may be secrets, or contain any character.
ParameterValues = Annotated[dict[str, Annotated[bytes, Meta(max_length=4096)]], Meta(max_length=256)]


class PolicySettings(OptionSet, frozen=True, kw_only=True):
    """How a resource is monitored and recovered. Null leaves a setting unchanged, and "" restores its default.

    A duration is a number of seconds, or has a unit, as in "500ms" or "2m".

    Attributes:
        monitor_interval: The duration between status checks, or "never".
        monitor_timeout: The timeout of a status check.
        start_timeout: The timeout of the start operation.
        stop_timeout: The timeout of the stop operation.
        on_fail: What a failure causes: "restart", "move" or "ignore".
        restarts: The number of restarts on one node, after which the next failure moves the group.
        failure_timeout: The duration for which a failure counts.
        settle: The duration after a successful start for which the status may still say "stopped" (hbcored only).
        kill_after: The duration after which the stop of a failed systemd service kills it (hbcored only).
        has_status: "false" for a script without a status action, which is never probed or monitored (hbcored only).
        per_node: "true" for a service of which every node may run its own instance (hbcored only).
        promote_timeout: The timeout of the promote operation. This and the following settings require Pacemaker.
        demote_timeout: The timeout of the demote operation.
        promoted_monitor_interval: The duration between status checks of a promoted instance.
        meta: Meta attributes, as NAME=VALUE. An empty value removes one.
    """

    monitor_interval: str | None = None
    monitor_timeout: str | None = None
    start_timeout: str | None = None
    stop_timeout: str | None = None
    on_fail: str | None = None
    restarts: str | None = None
    failure_timeout: str | None = None
    settle: str | None = None
    kill_after: str | None = None
    has_status: str | None = None
    per_node: str | None = None
    promote_timeout: str | None = None
    demote_timeout: str | None = None
    promoted_monitor_interval: str | None = None
    meta: WordList = []


class AddResource(ChangeRequest, frozen=True, kw_only=True):
    """Add a resource to a group.

    Attributes:
        group: The group's full name or address.
        resource: The new resource, in haresources syntax.
        params: Further parameters, by name.
        after: As in `ResourceAddition.after`.
        policy: Its policy. Timeouts default to those that its agent recommends.
        exclusive: The option "exclusive" of its group, as in `GroupSettings.options` (hbcored only).
    """

    COMMAND = "resource add"
    ARGUMENTS = ("group", "resource", "params")

    group: str
    resource: str
    params: ParameterValues = {}
    after: str | None = None
    policy: PolicySettings = PolicySettings()
    exclusive: Annotated[str, Meta(max_length=64)] | None = None

    @property
    def group_settings(self) -> GroupSettings:
        return GroupSettings() if self.exclusive is None else GroupSettings(options={"exclusive": self.exclusive})

    def with_exclusive(self, value: str) -> ChangeRequest:
        return replace(self, exclusive=value)

    def format_field(self, name: str, value: Any) -> Iterator[str]:
        return _format_params(value) if name == "params" else super().format_field(name, value)


class EditResource(ChangeRequest, frozen=True, kw_only=True):
    """Change some parameters or the policy of a resource, and keep the rest.

    Attributes:
        resource: The resource.
        params: The parameters to set, by name. An empty value removes a parameter.
        group: Its group; required only if several groups have such a resource.
        policy: The settings to change.
    """

    COMMAND = "resource edit"
    ARGUMENTS = ("resource", "params")

    resource: str
    params: ParameterValues = {}
    group: str | None = None
    policy: PolicySettings = PolicySettings()

    def format_field(self, name: str, value: Any) -> Iterator[str]:
        return _format_params(value) if name == "params" else super().format_field(name, value)


class RemoveResource(ChangeRequest, frozen=True, kw_only=True):
    """Remove a resource from its group.

    Attributes:
        resource: The resource.
        group: As in `EditResource.group`.
    """

    COMMAND = "resource remove"
    ARGUMENTS = ("resource",)

    resource: str
    group: str | None = None


class DisableResource(ChangeRequest, frozen=True, kw_only=True):
    """Run a group without one of its resources and those that follow it. A running group is restarted (hbcored only).

    The fields are those of `RemoveResource`.
    """

    COMMAND = "resource disable"
    ARGUMENTS = ("resource",)

    resource: str
    group: str | None = None


class EnableResource(ChangeRequest, frozen=True, kw_only=True):
    """Revert `DisableResource` for a resource, and for those before it, on which it depends."""

    COMMAND = "resource enable"
    ARGUMENTS = ("resource",)

    resource: str
    group: str | None = None


def _format_params(params: Mapping[str, bytes]) -> Iterator[str]:
    return (mask_parameter(name, value.decode("utf-8", "replace")) for name, value in params.items())
