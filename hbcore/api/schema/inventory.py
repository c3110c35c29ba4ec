"""What a node has, and how its groups are configured: the input of the group wizard."""

from __future__ import annotations

from hbcore.api.schema.base import ApiStruct


class ServiceInfo(ApiStruct, frozen=True, kw_only=True):
    """A script, systemd unit or OCF agent that is installed on a node.

    Attributes:
        name: The service as it would be written in haresources.
        summary: A one-line description; "" if it has none.
        restriction: Why it is unsuitable for a group: "address" if a virtual IP must be written directly instead,
            "promotable" if it works only with promotion, or "wrapper" if it only starts other units. Otherwise "".
    """

    name: str
    summary: str = ""
    restriction: str = ""


class DiskInfo(ApiStruct, frozen=True, kw_only=True):
    """A block device that has a file system.

    Attributes:
        path: A path that persists across reboots, if there is one; otherwise the same as `device`.
        device: The current kernel device path, such as "/dev/sdb1".
        fs: The type of the file system.
        label: The label of the file system; "" if it has none.
        size: The size in bytes.
        mount_point: The mount point; "" if it is not mounted.
    """

    path: str
    device: str
    fs: str
    label: str = ""
    size: int = 0
    mount_point: str = ""


class DrbdResourceInfo(ApiStruct, frozen=True, kw_only=True):
    """A DRBD resource that is defined for a node, with the block device of each volume."""

    name: str
    devices: list[str]


class NodeInventory(ApiStruct, frozen=True, kw_only=True):
    """The services, disks, OCF agents and DRBD resources on one node that could be added to a group."""

    node: str
    services: list[ServiceInfo]
    disks: list[DiskInfo]
    agents: list[ServiceInfo] = []
    drbd_resources: list[DrbdResourceInfo] = []


class ResourceConfigInfo(ApiStruct, frozen=True, kw_only=True):
    """The settings of one resource that the configuration spells out.

    Attributes:
        name: As in `ResourceStatus.name`.
        policy: Its policy, by key in hbcore.yaml, such as "monitor_interval" or "on_fail".
        check: Its health check, by option of `hbctl resource check`, such as "http" or "interval".
    """

    name: str
    policy: dict[str, str] = {}
    check: dict[str, str] = {}


class GroupConfigInfo(ApiStruct, frozen=True, kw_only=True):
    """The configuration of one group.

    Attributes:
        preferred_node: Its preferred node. With Pacemaker, any number of nodes, separated by spaces.
        nodes: The only nodes that may run it; empty if it is not limited.
        resources: Its resources in haresources syntax. With hbcored, they include their `params`, the first one gives
            the group its name, and "****" stands for a value that an edit keeps, such as a password.
        note: The comment above it in haresources. With Pacemaker, its description.
        title: As in `GroupStatus.title`.
        relations: Its constraints. Each key is the option of `hbctl group` that sets one, such as "starts-after", and
            each value is a list of names separated by spaces.
        members: The settings of each item of `resources`.
        options: The options that take a single value and are set, such as "failback", by key in hbcore.yaml.
        checks: The group's health checks by name, each as in `ResourceConfigInfo.check`.
        clone: "yes" for a Pacemaker clone, "promotable" for a promotable one, and otherwise "".
        meta: Its meta attributes with Pacemaker. Those of a standalone resource are in the policy of its member.
    """

    preferred_node: str
    resources: list[str]
    note: str = ""
    title: str = ""
    relations: dict[str, str] = {}
    members: list[ResourceConfigInfo] = []
    options: dict[str, str] = {}
    checks: dict[str, dict[str, str]] = {}
    clone: str = ""
    meta: dict[str, str] = {}
    nodes: list[str] = []


class GroupDefaults(ApiStruct, frozen=True, kw_only=True):
    """The values that apply to a group where it sets none. An unknown value is absent.

    Attributes:
        options: Those of the group, by the keys of `GroupConfigInfo.options`, or "meta.NAME" for a meta attribute.
        members: Those of each resource, by the keys of `ResourceConfigInfo.policy`.
    """

    options: dict[str, str]
    members: list[dict[str, str]]
