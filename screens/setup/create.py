"""Create a cluster, as `hbctl cluster setup` does, followed by `fence add` and `alert add`.

The cluster has no group at first. The flow ends in the group wizard, which needs the running nodes.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from hbcore.admin.provision.facade import CheckedPlan, SetupOptions, find_name_error, select_local_daemon
from hbcore.api.client.public import SUDO_PREFIX, ControlError, list_ssh_hosts
from hbcore.api.requests.alert import AddAlertRecipient
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.fence import AddFenceDevice
from hbcore.api.schema.base import Message
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views.formatting import split_names
from hbtui.widgets.form import FormField
from hbtui.widgets.form_fields import validate_ip_address
from screens.setup.flow import (
    SUDO_FIELD,
    FormStep,
    build_host_values,
    list_targets,
    remember_cluster,
    validate_hosts,
)
from screens.setup.provision import CheckStep, ProvisionFlow, ReviewStep, RunStep
from screens.setup.report import Line

ALERT_NAME = "admin"
COMMON_FENCE_AGENTS = ("fence_ipmilan", "fence_redfish", "fence_vmware_rest", "fence_virsh")


def validate_servers(text: str) -> str | None:
    return validate_hosts(text) or (format_message("tui-setup-two-nodes") if len(split_names(text)) < 2 else None)


def validate_parameters(text: str) -> str | None:
    try:
        is_valid = all("=" in word[1:] for word in shlex.split(text))
    except ValueError:
        is_valid = False
    return None if is_valid else format_message("tui-create-parameters")


def build_node_fields() -> list[FormField]:
    return [
        FormField("nodes", "Nodes", example="root@node1 root@node2", required=True, validate=validate_servers,
                  suggestions=list_ssh_hosts(),
                  help="Two or more [USER@]HOST[:PORT], separated by spaces."),
        FormField("name", "Cluster name", example="shop", required=True, validate=find_name_error,
                  help="Shown in headers, confirmations and alerts. `hbtui NAME` then opens the cluster."),
        SUDO_FIELD,
        FormField("witnesses", "Witness", example="root@node3", advanced=True, validate=validate_hosts,
                  help="A further host that only votes. It gives two nodes a majority."),
        FormField("interfaces", "Heartbeat interfaces", "automatic", advanced=True,
                  help="The first node's interfaces for heartbeats, separated by spaces."),
        FormField("ping", "Ping node", "the default gateway", advanced=True, validate=validate_ip_address,
                  help="An address that tells a node whether it is still connected to the network."),
        FormField("overwrite", "Overwrite", "replace another configuration (--overwrite)", kind="toggle",
                  advanced=True, help="The old files are kept as backups. hbcored must be stopped."),
    ]  # fmt: skip


def build_protection_fields(nodes: Sequence[str]) -> Iterator[FormField]:
    yield FormField(
        "profile", "Timing profile", kind="choice", choices=[("", _("automatic")), "standard", "vm", "fast"],
        help="The default is standard. Choose vm for virtual machines that are sometimes paused.",
    )  # fmt: skip
    yield FormField(
        "agent", "Fence agent", "none", suggestions=COMMON_FENCE_AGENTS,
        help="Powers off an unreachable node. Databases and shared disks need this.",
    )  # fmt: skip
    for node in nodes:
        label = format_message("tui-create-device", node=node)
        example = "ip=192.0.2.11 username=admin"
        yield FormField(
            f"params:{node}", label, example=example, required=True, validate=validate_parameters, translate=False,
            visible_if=lambda values: bool(values["agent"]), help=format_message("tui-create-parameters"),
        )  # fmt: skip
        yield FormField(f"password:{node}", "Password", kind="secret", visible_if=lambda values: bool(values["agent"]))
    yield FormField(
        "alert", "Alert URL", "none", kind="secret",
        validate=lambda url: None if "://" in url else format_message("tui-create-alert-url"),
        help="A webhook or an Apprise URL, such as mailto://example.org?to=ops@example.org.",
    )  # fmt: skip


class CreateClusterFlow(ProvisionFlow):
    """The flow from host names to a running cluster. `targets` are filled in as its first nodes."""

    def __init__(self, targets: Sequence[str] = ()) -> None:
        super().__init__(_("Create cluster"))
        values = build_host_values("nodes", targets)
        self.hosts = FormStep(_("Nodes"), format_message("tui-create-nodes"), build_node_fields(), values)
        self.protection = FormStep(_("Protection"), format_message("tui-create-protection"), ())
        self.review = ReviewStep(
            self,
            lambda: self.session.check_cluster(self.build_options()),
            _("Create cluster"),
            describe=self.describe_extras,
            command=self.format_command,
        )
        self.progress = RunStep(self, self.create, _("Start"), _("Open dashboard"))
        self.servers: Sequence[str] = ()  # the names of the nodes that are not witnesses
        self._is_resumed = False  # the cluster may then have its groups already
        checks = CheckStep(self, self.check_hosts, _("Checks"))
        self.steps = [self.hosts, checks, self.protection, self.review, self.progress]

    def build_host_options(self) -> SetupOptions:
        values = self.hosts.form.values
        return SetupOptions(
            servers=tuple(list_targets(values["nodes"], values["sudo"])),
            witnesses=tuple(list_targets(values["witnesses"], values["sudo"])),
            cluster_name=values["name"],
            interfaces=tuple(split_names(values["interfaces"])),
            ping=values["ping"],
            overwrite=bool(values["overwrite"]),
        )

    def build_options(self) -> SetupOptions:
        values = self.protection.form.values
        return replace(self.build_host_options(), profile=values["profile"], fence_agent=values["agent"])

    def format_command(self) -> str:
        options = self.build_options()
        pairs = [("cluster-name", options.cluster_name), *(("witness", host) for host in options.witnesses)]
        pairs += [*(("interface", name) for name in options.interfaces), ("ping", options.ping)]
        pairs += [("profile", options.profile)]
        flags = {"overwrite": options.overwrite, "sudo": bool(self.hosts.form.values["sudo"])}
        words = [*options.servers, *(word for name, value in pairs if value for word in (f"--{name}", value))]
        words += [f"--{name}" for name, is_set in flags.items() if is_set]
        return shlex.join(["hbctl", "cluster", "setup", *(word.removeprefix(SUDO_PREFIX) for word in words)])

    def build_extras(self) -> Iterator[tuple[str, ChangeRequest]]:
        """Yield the changes that need the running cluster, each with its description."""
        values = self.protection.form.values
        for node in self.servers if values["agent"] else ():
            params = dict(word.split("=", 1) for word in shlex.split(values[f"params:{node}"]))
            params |= {"password": password} if (password := values[f"password:{node}"]) else {}
            encoded = {name: value.encode() for name, value in params.items()}
            request = AddFenceDevice(node=node, agent=values["agent"], params=encoded)
            yield format_message("tui-create-add-fence", node=node, agent=values["agent"]), request
        if url := values["alert"].strip():
            yield format_message("tui-create-add-alert"), AddAlertRecipient(name=ALERT_NAME, url=url.encode())

    def describe_extras(self) -> list[str]:
        return [format_message("tui-create-verify"), *(text for text, __ in self.build_extras())]

    async def check_hosts(self) -> CheckedPlan:
        """Check the hosts, and adapt the later steps to what they have."""
        options = self.build_host_options()
        result = await self.session.check_cluster(options)
        if result.plan is not None:
            self.servers = result.plan.nodes[: len(options.servers)]
            self._is_resumed = result.is_resumed
            self.progress.next_label = _("Open dashboard") if result.is_resumed else _("Add group")
            form = self.protection.form
            form.set_fields(list(build_protection_fields(self.servers)))
            is_virtual = any(message.code == "setup-virtual-machines" for message in result.plan.summary)
            form.show_errors({}, {"profile": format_message("tui-create-virtual")} if is_virtual else {})
        return result

    async def create(self) -> list[Line]:
        outcome = await self.progress.run_plan(self.review.result, self.describe_extras())
        for text, request in self.build_extras():
            self.progress.show_task(self.progress.position + 1)
            try:
                outcome = await self.session.extend(self.build_options().servers[0], request, outcome)
                if isinstance(request, AddAlertRecipient):
                    outcome.messages.append(Message(code="alert", text=format_message("tui-create-alert-added")))
            except ControlError as error:  # the cluster works, and its tabs have better forms for a second attempt
                text = format_message("tui-create-not-added", step=text, error=error.text.rstrip("."))
                outcome = replace(outcome, missing=[Message(code=error.code, text=text), *outcome.missing])
        ready = Message(code="setup-ready", text=format_message("tui-create-ready", nodes=", ".join(self.servers)))
        messages = [ready if message.code == ready.code else message for message in outcome.messages]
        return list(self.progress.render_outcome(replace(outcome, messages=messages)))

    def finish(self) -> None:
        targets = [select_local_daemon(target) for target in self.build_options().servers]
        remember_cluster(self.app, self.hosts.form.values["name"], targets)
        self.app.switch_cluster(targets, then="" if self._is_resumed else "group.add")
