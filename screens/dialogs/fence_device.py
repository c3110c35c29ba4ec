"""Add or edit a fence device: search for its agent, then fill in a form that is built from the agent's metadata."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from hbcore.api.client.public import MASK, ControlError, find_secrets, is_secret_name
from hbcore.api.requests.fence import (
    AddFenceDevice,
    CheckNewFenceDevice,
    DescribeFenceAgent,
    FenceDeviceInfo,
    ListFenceAgents,
)
from hbcore.api.schema.agents import AgentDetails
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.views import fencing
from hbtui.widgets.form import FormField
from hbtui.widgets.form_fields import build_parameter_fields, validate_duration
from screens.base import BaseApp
from screens.dialogs.form import FormDialog
from screens.dialogs.loading import LoadingDialog
from screens.dialogs.search import SearchDialog, SearchEntry

PREFIX = "param:"  # of the key of a parameter's field
# What most devices need, in the order of the form. Agents declare few of them as required.
COMMON_PARAMETERS = (
    "ip",
    "username",
    "password",
    "plug",
    "port",
    "devices",
    "lanplus",
    "identity_file",
    "ssl_insecure",
)
COMMON_AGENTS = ("fence_ipmilan", "fence_redfish", "fence_apc", "fence_virsh", "fence_vmware_rest", "fence_scsi")
# With another node's value for one of these, a device would pass its test and then fence the wrong machine.
PLUG_PARAMETERS = ("plug", "port")
NODE_PARAMETERS = (*PLUG_PARAMETERS, "key", "key_value", "managed", "nodename", "systems_uri", "target", "uuid")
ADDRESS_PARAMETERS = ("ip", "ipaddr", "ipport")
KEY_PARAMETERS = ("hexadecimal_kg",)  # secrets that `is_secret_name` does not know; see fence_ipmilan(8)


def add_device(app: BaseApp, node: str, devices: Sequence[FenceDeviceInfo]) -> None:
    """Let the user choose an agent, and open its form for `node`.

    The agents of the existing `devices` are listed first, and their form starts from such a device.
    """
    model = app.model
    search_title = format_message("tui-fencing-agents", node=model.short_name(node))
    search = SearchDialog(search_title, (), format_message("tui-loading"))

    async def load_agents() -> None:
        try:
            if not (agents := await model.get_client(model.source.target).query(ListFenceAgents())):
                raise ControlError("tui-fencing-no-agents")
        except ControlError as error:
            app.notify(str(error), severity="error")
            if app.screen is search:
                search.action_cancel()
            return
        first = [*(device.agent for device in devices), *COMMON_AGENTS]
        agents.sort(key=lambda agent: first.index(agent.name) if agent.name in first else len(first))
        search.set_entries(SearchEntry(agent.name, agent.summary) for agent in agents)

    def on_chosen(agent: str | None) -> None:
        if agent:
            title = format_message("tui-fencing-add", agent=agent)
            template = next((device for device in devices if device.agent == agent), None)
            app.push_screen(LoadingDialog(title, partial(_build_dialog, model, title, node, agent, template=template)))

    app.push_screen(search, on_chosen)
    search.call_later(search.run_worker, load_agents)


def edit_device(app: BaseApp, device: FenceDeviceInfo) -> None:
    """Open the form for a node's only device, which the result replaces."""
    title = format_message("tui-fencing-edit", agent=device.agent, node=app.model.short_name(device.node))
    app.push_screen(LoadingDialog(title, partial(_build_dialog, app.model, title, device.node, device.agent, device)))


async def _build_dialog(
    model: AppModel,
    title: str,
    node: str,
    agent: str,
    old: FenceDeviceInfo | None = None,
    template: FenceDeviceInfo | None = None,
) -> FormDialog:
    details = await model.get_client(model.source.target).query(DescribeFenceAgent(agent=agent))
    values = {"node": node, **(_build_values(old) if old else {})}
    fields = [*([] if old else _build_target_fields(model)), *_build_device_fields(details, values, bool(old))]
    intro = details.summary
    if template is not None and (copied := copy_shared_values(template, details)):
        values |= copied
        intro = format_message("tui-fencing-copied", node=model.short_name(template.node))

    def build_request(values: Mapping[str, str]) -> AddFenceDevice:
        position = "replace" if old else values["position"]
        return AddFenceDevice(
            node=values.get("node", node),
            agent=agent,
            params={
                key.removeprefix(PREFIX): value.encode()
                for key, value in values.items()
                if key.startswith(PREFIX) and value
            },
            replace=position == "replace",
            fallback=position == "fallback",
            together=position == "together",
        )

    async def test(values: Mapping[str, str]) -> tuple[bool, str]:
        device = build_request(values)
        request = CheckNewFenceDevice(node=device.node, agent=agent, params=device.params)
        checks = await model.get_client(model.source.target).query(request)
        passed, text = fencing.summarize_test(checks)
        return passed, model.shorten_names(text)

    return FormDialog(title, fields, build_request, values=values, test=test, intro=intro)


def copy_shared_values(device: FenceDeviceInfo, agent: AgentDetails) -> dict[str, str]:
    """Return the form's values for a further device like this one, without secrets and what identifies its node.

    The address of a power switch or a hypervisor is shared, because the plug selects the machine. Any other address,
    such as that of a BMC, is the machine's own.
    """
    declared = {parameter.name for parameter in agent.parameters}
    is_shared = "port_as_ip" not in declared and not device.params.keys().isdisjoint(PLUG_PARAMETERS)
    omitted = {*NODE_PARAMETERS, *KEY_PARAMETERS, *(() if is_shared else ADDRESS_PARAMETERS)}
    node_name = re.compile(rf"(?<![a-z0-9]){re.escape(device.node.partition('.')[0])}(?![a-z0-9])", re.IGNORECASE)
    return {
        PREFIX + name: value
        for name, value in device.params.items()
        if name in {*declared, "action", "timeout"} - omitted
        and not is_secret_name(name.removesuffix("_file").removesuffix("_script"))
        and not find_secrets([value])
        and not node_name.search(value)
    }


def _build_values(device: FenceDeviceInfo) -> dict[str, str]:
    """Return the form's values for a device. A stored secret becomes `MASK`, which the node resolves again."""
    values = {}
    for name, value in device.params.items():
        is_secret = name.endswith("_file") and is_secret_name(name.removesuffix("_file"))
        values[PREFIX + (name.removesuffix("_file") if is_secret else name)] = MASK if is_secret else value
    return values


def _build_target_fields(model: AppModel) -> list[FormField]:
    status = model.status
    nodes = [(node.name, model.short_name(node.name)) for node in (status.nodes if status else ())]
    with_device = {device.node for device in (status.fence_devices if status else ())}
    positions = [(name, format_message(f"tui-fencing-{name}")) for name in ("fallback", "together", "replace")]
    return [
        FormField("node", "Node", kind="choice", choices=nodes, help="The node that this device powers off."),
        FormField("position", "Existing devices", kind="choice", choices=positions,
                  visible_if=lambda values: values["node"] in with_device),
    ]  # fmt: skip


def _build_device_fields(agent: AgentDetails, values: Mapping[str, str], is_edit: bool) -> list[FormField]:
    common = list(COMMON_PARAMETERS)
    if any(parameter.name == "port_as_ip" for parameter in agent.parameters):
        common.remove("plug")  # such a device controls a single machine
    parameters = sorted(
        agent.parameters, key=lambda item: common.index(item.name) if item.name in common else len(common)
    )
    fields = build_parameter_fields(replace(agent, parameters=parameters), prefix=PREFIX, common=common)
    if is_edit:  # a required parameter may be configured under its deprecated name
        fields = [field if field.key in values else dataclasses.replace(field, required=False) for field in fields]
    actions = [("", format_message("tui-fencing-reboot")), ("off", format_message("tui-fencing-off"))]
    settings = [
        FormField(f"{PREFIX}action", "After fencing", kind="choice", choices=actions, advanced=True),
        FormField(f"{PREFIX}timeout", "Timeout", "60", advanced=True, validate=validate_duration,
                  help="The time limit for each call of the agent, in seconds."),
    ]  # fmt: skip
    known = {field.key for field in (*fields, *settings)}
    undeclared = [
        FormField(key, key.removeprefix(PREFIX), kind="secret" if value == MASK else "text", translate=False)
        for key, value in values.items()
        if key.startswith(PREFIX) and key not in known
    ]
    basic = [field for field in fields if not field.advanced]
    return [*basic, *undeclared, *settings, *(field for field in fields if field.advanced)]
