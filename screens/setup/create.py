"""Create a cluster, as `hbctl cluster setup` does, followed by `resource check`, `fence add` and `alert add`."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from ipaddress import ip_address, ip_network

from msgspec.structs import replace
from textual import on

from hbcore.admin.provision.facade import CheckedPlan, SetupOptions, select_local_daemon
from hbcore.api.client.public import SUDO_PREFIX, ControlError, find_profile, has_role, list_ssh_hosts
from hbcore.api.requests.alert import AddAlertRecipient
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.fence import AddFenceDevice
from hbcore.api.requests.health_check import CheckSettings, SetResourceCheck
from hbcore.api.schema.base import Message
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views.formatting import split_names
from hbtui.widgets.form import Form, FormField
from hbtui.widgets.form_fields import validate_ip_address, validate_ip_prefix, validate_url
from hbtui.wizard.resources import DEFAULT_CHECK_PATH
from screens.dialogs.overlap import OverlapDialog
from screens.setup.flow import (
    REMEMBER_FIELD,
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
                  help="Two or more [USER@]HOST[:PORT]. The service prefers the first."),
        SUDO_FIELD,
        REMEMBER_FIELD,
        FormField("witnesses", "Witness", example="root@node3", advanced=True, validate=validate_hosts,
                  help="A further host that only votes. It gives two nodes a majority."),
        FormField("interfaces", "Heartbeat interfaces", "automatic", advanced=True,
                  help="The first node's interfaces for heartbeats, separated by spaces."),
        FormField("ping", "Ping node", "the default gateway", advanced=True, validate=validate_ip_address,
                  help="An address that tells a node whether it is still connected to the network."),
        FormField("profile", "Timing profile", kind="choice", advanced=True,
                  choices=[("", _("automatic")), "standard", "vm", "fast"],
                  help="The default is standard. Choose vm for virtual machines that are sometimes paused."),
        FormField("overwrite", "Overwrite", "replace another configuration (--overwrite)", kind="toggle",
                  advanced=True, help="The old files are kept as backups. hbcored must be stopped."),
    ]  # fmt: skip


def find_web_server(services: Sequence[str]) -> str | None:
    return next((name for name in services if has_role(name, "web")), None)


def choose_example_address(networks: Sequence[str]) -> str:
    """Return a host address in the first of the networks. It may be in use."""
    network = ip_network(networks[0] if networks else "192.0.2.0/24")
    return str(network[min(100, network.num_addresses - 2)])


def build_service_fields(networks: Sequence[str], services: Sequence[str]) -> list[FormField]:
    def validate_address(text: str) -> str | None:
        parts = text.split("/")
        if (error := validate_ip_prefix("/".join(parts[:2]))) or len(parts) > 2:
            return error
        ip = ip_address(parts[0])
        if ip.version == 4 and not any(ip in ip_network(network) for network in networks):
            return format_message("tui-create-subnet", networks=", ".join(networks))
        return None

    names = dict.fromkeys(service.removeprefix("systemd:") for service in services)
    # A database is not offered, because it needs storage, which setup does not add.
    installed = [name for name in names if find_profile(name) and not has_role(name, "database")]
    return [
        FormField("address", "Virtual IP", example=choose_example_address(networks), validate=validate_address,
                  help="An unused address for clients to connect to. It moves with the service."),
        FormField("services", "Services", "none", suggestions=installed,
                  help="The systemd units to run where the virtual IP is, separated by spaces."),
        FormField("check", "Health check", kind="choice", choices=[("", _("none")), ("http", "HTTP"), ("tcp", "TCP")],
                  visible_if=lambda v: bool(v["services"]), help="Notices a service that runs but no longer answers."),
        FormField("http", "URL or path", default=DEFAULT_CHECK_PATH, required=True, validate=validate_url,
                  visible_if=lambda v: bool(v["services"]) and v["check"] == "http",
                  help="Must answer with a success status. A path is requested from the virtual IP."),
        FormField("tcp", "Port", example="80", required=True,
                  visible_if=lambda v: bool(v["services"]) and v["check"] == "tcp",
                  help="[HOST:]PORT that must accept a connection."),
        FormField("name", "Group name", "automatic", visible_if=lambda v: bool(v["address"] or v["services"])),
        FormField("test", "Test failover", "move it to every node and back", kind="toggle",
                  visible_if=lambda v: bool(v["address"] or v["services"]),
                  help="The failover test interrupts the service briefly at each move."),
    ]  # fmt: skip


def build_protection_fields(nodes: Sequence[str]) -> Iterator[FormField]:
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
        self.service = FormStep(_("Service"), "", build_service_fields((), ()))
        self.protection = FormStep(_("Protection"), format_message("tui-create-protection"), ())
        self.review = ReviewStep(
            self,
            self.check_service,
            _("Create cluster"),
            describe=self.describe_extras,
            command=self.format_command,
        )
        self.progress = RunStep(self, self.create, _("Start"), _("Open dashboard"))
        self.servers: Sequence[str] = ()  # the names of the nodes that are not witnesses
        self._proposed_check = ""
        self._exclusive = ""  # the answer to the question about the services
        checks = CheckStep(self, self.check_hosts, _("Checks"))
        self.steps = [self.hosts, checks, self.service, self.protection, self.review, self.progress]

    @on(Form.Changed)
    def propose_check(self, event: Form.Changed) -> None:
        """Select the HTTP check for a web server, unless the user chose otherwise."""
        values = self.service.form.values
        if event.key == "services" and values["services"] and values["check"] == self._proposed_check:
            self._proposed_check = "http" if find_web_server(values["services"].split()) else ""
            self.service.form.set_values({"check": self._proposed_check})

    def build_host_options(self) -> SetupOptions:
        values = self.hosts.form.values
        return SetupOptions(
            servers=tuple(list_targets(values["nodes"], values["sudo"])),
            witnesses=tuple(list_targets(values["witnesses"], values["sudo"])),
            interfaces=tuple(split_names(values["interfaces"])),
            ping=values["ping"],
            profile=values["profile"],
            overwrite=bool(values["overwrite"]),
        )

    def build_options(self) -> SetupOptions:
        values = self.service.form.values
        return replace(
            self.build_host_options(),
            address=values["address"],
            services=tuple(values["services"].split()),
            name=values["name"],
            exclusive=self._exclusive,
            test_failover=bool(values["test"]),
            fence_agent=self.protection.form.values.get("agent", ""),
        )

    def format_command(self) -> str:
        options = self.build_options()
        pairs = [("address", options.address), *(("service", name) for name in options.services)]
        pairs += [("name", options.name), ("exclusive", options.exclusive)]
        pairs += [("witness", host) for host in options.witnesses]
        pairs += [*(("interface", name) for name in options.interfaces), ("ping", options.ping)]
        pairs += [("profile", options.profile)]
        flags = {"test-failover": options.test_failover, "overwrite": options.overwrite}
        flags["sudo"] = bool(self.hosts.form.values["sudo"])
        words = [*options.servers, *(word for name, value in pairs if value for word in (f"--{name}", value))]
        words += [f"--{name}" for name, is_set in flags.items() if is_set]
        return shlex.join(["hbctl", "cluster", "setup", *(word.removeprefix(SUDO_PREFIX) for word in words)])

    def build_extras(self) -> Iterator[tuple[str, ChangeRequest]]:
        """Yield the changes that need the running cluster, each with its description."""
        values = self.service.form.values
        if kind := values["check"]:
            services = values["services"].split()
            service = find_web_server(services) or services[-1]
            check = CheckSettings(http=values["http"] or None, tcp=values["tcp"] or None)
            text = format_message("tui-create-add-check", service=service, target=values[kind])
            yield text, SetResourceCheck(resource=service, check=check)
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
        code = "tui-create-verify-test" if self.build_options().test_failover else "tui-create-verify"
        return [format_message(code), *(text for text, __ in self.build_extras())]

    async def check_hosts(self) -> CheckedPlan:
        """Check the hosts without a service, and adapt the later forms to what they have."""
        options = self.build_host_options()
        result = await self.session.check_cluster(options)
        if result.plan is not None:
            self.servers = result.plan.nodes[: len(options.servers)]
            self.service.intro.update(
                format_message("tui-create-resume" if result.is_resumed else "tui-create-service")
            )
            self.service.form.set_fields(build_service_fields(result.networks, result.services))
            self.protection.form.set_fields(list(build_protection_fields(self.servers)))
        return result

    async def check_service(self) -> CheckedPlan:
        """Plan the whole setup, after asking whether two copies of the services may run at once if that is unknown."""
        result = await self.session.check_cluster(self.build_options())
        if result.overlap is None:
            return result
        self._exclusive = await self.app.push_screen_wait(OverlapDialog(result.overlap))
        if not self._exclusive:
            raise ControlError("action-no-changes")
        return await self.session.check_cluster(self.build_options())

    def show_step(self, index: int) -> None:
        if index < self.steps.index(self.review):  # the services may change, and so may the user's mind
            self._exclusive = ""
        super().show_step(index)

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
        remember_cluster(self.app, self.hosts.form.values["remember"], targets)
        self.app.switch_cluster(targets)
