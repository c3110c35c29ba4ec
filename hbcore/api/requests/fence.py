"""Requests that list, add, remove and test fence devices.

A device has no name. It is identified by the node that it fences, its agent and its parameters.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Any, Literal

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.requests.resource import ParameterValues
from hbcore.api.schema.agents import AgentDetails
from hbcore.api.schema.base import ApiStruct, Message
from hbcore.api.schema.replication import ConfigFinding
from hbcore.redact import MASK, is_secret_name

FenceMethod = Literal["device", "watchdog", "timeout", "manual", "not-needed"]


class FenceDeviceInfo(ApiStruct, frozen=True, kw_only=True):
    """A configured fence device.

    Attributes:
        node: The node that it fences.
        level: Its place in the order in which the node's devices are tried, from 1. All devices of a level must
            succeed.
        agent: The fence agent.
        params: Its parameters. A secret appears as the path of its file, under a name that ends in "_file".
    """

    node: str
    level: int
    agent: str
    params: dict[str, str]


class FencingInfo(ApiStruct, frozen=True, kw_only=True):
    """How the cluster is configured to fence its nodes.

    Attributes:
        devices: The fence devices.
        methods: By node, what lets its exclusive groups fail over when it is lost: a fence "device", the "watchdog",
            a "timeout" after which it is presumed to have stopped them, or "manual" confirmation. It is "not-needed"
            for a witness.
        findings: The resulting protection, and what is missing.
    """

    devices: list[FenceDeviceInfo]
    methods: dict[str, FenceMethod]
    findings: list[ConfigFinding]


class ListFenceDevices(QueryRequest[FencingInfo], frozen=True, kw_only=True):
    """Return the fence devices in the configuration, without contacting them."""

    COMMAND = "fence list"


class FenceCheck(ApiStruct, frozen=True, kw_only=True):
    """The answer of one fence device to one node.

    Attributes:
        device: The device.
        checked_from: The node that asked.
        power: The power state that the device reported.
        error: Why the device cannot be relied on from that node; null if it can.
    """

    device: FenceDeviceInfo
    checked_from: str
    power: Literal["on", "off", "unknown"] = "unknown"
    error: Message | None = None


class CheckFenceDevices(QueryRequest[list[FenceCheck]], frozen=True, kw_only=True):
    """Ask each device for its node's power state, from every other node. The state is never changed.

    Attributes:
        node: Ask only the devices that fence this node; "" for all devices.
    """

    COMMAND = "fence test"

    node: str = ""


class CheckNewFenceDevice(QueryRequest[list[FenceCheck]], frozen=True, kw_only=True):
    """Test a device like `CheckFenceDevices`, but without saving it. Its secrets are not written to any file.

    Attributes:
        node: As in `AddFenceDevice`.
        agent: As in `AddFenceDevice`.
        params: As in `AddFenceDevice`.
    """

    COMMAND = "fence test"

    node: str
    agent: str
    params: ParameterValues = {}


class WatchdogOffer(ApiStruct, frozen=True, kw_only=True):
    """The watchdog that a host could use as `pair_watchdog`.

    Attributes:
        device: Its path, which may exist only once hbcored has loaded softdog; "" if there is none.
        obstacle: Why there is none: "container", "in-use", or "unsuitable" if no device is known to qualify.
        program: The program that uses a watchdog; "" if it is not known.
    """

    device: Annotated[str, Meta(pattern=r"\A(/dev/watchdog[0-9]*)?\Z")] = ""
    obstacle: str = ""
    program: str = ""


class ChooseWatchdog(QueryRequest[WatchdogOffer], frozen=True, kw_only=True):
    """Return a watchdog of the responding host that can be disarmed and can wait for `timeout_s`. None is opened."""

    COMMAND = "fence add"

    timeout_s: int


class ReservationSupport(ApiStruct, frozen=True, kw_only=True):
    """What a host knows about storage fencing on some disks.

    Attributes:
        identities: By path, the IDs of the disks that it leads to.
        errors: By path, why it cannot be used.
        mounted: The paths that are mounted.
        missing_programs: The programs that fence_scsi needs, and that are not installed.
    """

    identities: dict[str, list[str]] = {}
    errors: dict[str, Message] = {}
    mounted: list[str] = []
    missing_programs: list[str] = []


class InspectReservations(QueryRequest[ReservationSupport], frozen=True, kw_only=True):
    """Ask disks of the responding host whether they support persistent SCSI reservations. Nothing is changed."""

    COMMAND = "fence add"

    disks: Annotated[list[Annotated[str, Meta(pattern=r"\A/dev/[^\x00]+\Z")]], Meta(max_length=1024)]


class FenceAgentInfo(ApiStruct, frozen=True, kw_only=True):
    """An installed fence agent.

    Attributes:
        summary: A one-line description; "" if it has none that can be read without running it.
    """

    name: str
    summary: str


class ListFenceAgents(QueryRequest[list[FenceAgentInfo]], frozen=True, kw_only=True):
    """Return the fence agents that are installed on the responding node, sorted by name."""

    COMMAND = "agent list"


class DescribeFenceAgent(QueryRequest[AgentDetails], frozen=True, kw_only=True):
    """Return a fence agent's description, and its parameters for `AddFenceDevice` except for deprecated ones.

    Attributes:
        agent: The fence agent, such as "fence_ipmilan".
    """

    COMMAND = "agent show"

    agent: str


class _DeviceChange(ChangeRequest, frozen=True, kw_only=True):
    ARGUMENTS = ("node", "agent", "params")

    def format_field(self, name: str, value: Any) -> Iterator[str]:
        if name != "params":
            return super().format_field(name, value)
        return (f"{key}={MASK if is_secret_name(key) else value[key].decode('utf-8', 'replace')}" for key in value)


class AddFenceDevice(_DeviceChange, frozen=True, kw_only=True):
    """Add a fence device, and test it from the nodes that would use it.

    If the node has other devices, exactly one of `replace`, `fallback` and `together` must be set.

    Attributes:
        node: The node that it fences.
        agent: The fence agent, such as "fence_ipmilan".
        params: The agent's parameters, and the settings "action" and "timeout". Secrets are stored in private files.
        replace: Replace all devices of the node.
        fallback: Try it if the node's other devices fail.
        together: Use it together with the node's last device, as for a second power supply.
    """

    COMMAND = "fence add"

    node: str
    agent: str
    params: ParameterValues = {}
    replace: bool = False
    fallback: bool = False
    together: bool = False


class RemoveFenceDevice(_DeviceChange, frozen=True, kw_only=True):
    """Remove the matching fence devices of a node, and those that are used together with them.

    Attributes:
        node: The node that they fence.
        agent: Only devices with this agent; "" for any.
        params: Only devices with these parameters.
    """

    COMMAND = "fence remove"

    node: str
    agent: str = ""
    params: ParameterValues = {}
