"""Add or replace a node, as `hbctl node add` and `node replace` do, and start a node that is configured but stopped."""

from __future__ import annotations

import time
from collections.abc import Iterator

from hbcore.admin.provision.facade import CheckedPlan
from hbcore.api.client.public import ControlError, list_ssh_hosts, parse_host, parse_target
from hbcore.api.requests.nodes import AddNode, ReplaceNode
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views.formatting import split_names
from hbtui.widgets.form import FormField
from screens.setup.flow import SUDO_FIELD, FormStep, list_targets, validate_hosts
from screens.setup.provision import CheckStep, ProvisionFlow, ReviewStep, RunStep
from screens.setup.report import Line


def validate_host(text: str) -> str | None:
    return format_message("tui-node-one-host") if len(split_names(text)) > 1 else validate_hosts(text)


def validate_links(text: str) -> str | None:
    return format_message("tui-node-links") if len(text.split()) % 2 else None


def build_fields(*, is_replacement: bool) -> Iterator[FormField]:
    yield FormField(
        "host", "New node", example="root@node3", required=True, validate=validate_host, suggestions=list_ssh_hosts(),
        help="The [USER@]HOST[:PORT] at which SSH reaches it.",
    )  # fmt: skip
    yield SUDO_FIELD
    if is_replacement:
        yield FormField(
            "old-address", "Old addresses", "from its name", advanced=True,
            help="With unicast heartbeats, the old node's addresses in ha.cf, if its name does not resolve to them.",
        )  # fmt: skip
    else:
        yield FormField("witness", "Witness", "only vote, and run no groups", kind="toggle")
    yield FormField(
        "ucast", "Unicast links", "automatic", advanced=True, validate=validate_links,
        help="With unicast heartbeats, the interface and the new node's address for each link: eth0 192.0.2.3",
    )  # fmt: skip
    yield FormField(
        "overwrite", "Overwrite", "replace another configuration (--overwrite)", kind="toggle", advanced=True,
        help="The old files are kept as backups. hbcored must be stopped.",
    )  # fmt: skip
    yield FormField(
        "no-copy", "Without SSH", "only change the node list (--no-copy)", kind="toggle", advanced=True,
        help="You copy the configuration to the new node and start it yourself.",
    )  # fmt: skip


class NewNodeFlow(ProvisionFlow):
    """The flow that adds a node to the cluster behind the target `cluster`, or replaces the node `old` with it."""

    def __init__(self, cluster: str, old: str = "") -> None:
        super().__init__(format_message("tui-node-replace-title", node=old) if old else _("Add node"))
        self.cluster = cluster
        self.old = old
        fields = list(build_fields(is_replacement=bool(old)))
        values = {"sudo": str(parse_target(cluster).sudo)}
        self.entry = FormStep(_("Node"), format_message("tui-node-intro"), fields, values)
        self.review = ReviewStep(
            self,
            self.check,
            _("Replace node") if old else _("Add node"),
            describe=lambda: [format_message("tui-node-verify")],
            command=self.format_command,
        )
        self.progress = RunStep(self, self.add, _("Start"), _("Open dashboard"))
        self.steps = [self.entry, CheckStep(self, self.check, _("Checks")), self.review, self.progress]
        for step in self.steps[1:]:
            step.is_skipped = self.is_list_only

    def is_list_only(self) -> bool:
        return bool(self.entry.form.values["no-copy"])

    def build_target(self) -> str:
        """Return the new node's SSH target. As with hbctl, its user is by default that of the cluster's connection."""
        values = self.entry.form.values
        user = parse_target(self.cluster).user
        host = split_names(values["host"])[0]
        return list_targets(f"{user}@{host}" if user and "@" not in host else host, values["sudo"])[0]

    def build_request(self, name: str = "") -> AddNode | ReplaceNode:
        values = self.entry.form.values
        name = name or parse_host(self.build_target()).host
        words = values["ucast"].split()
        ucast = list(zip(words[::2], words[1::2], strict=True))
        if self.old:
            return ReplaceNode(old=self.old, new=name, ucast=ucast, old_address=split_names(values["old-address"]))
        return AddNode(node=name, ucast=ucast, witness=bool(values["witness"]))

    def format_command(self) -> str:
        flags = [f"--{key}" for key in ("overwrite", "sudo") if self.entry.form.values[key]]
        return " ".join([self.build_request(str(parse_host(self.build_target()))).format_command(), *flags])

    async def check(self) -> CheckedPlan:
        overwrite = bool(self.entry.form.values["overwrite"])
        request = self.build_request()
        return await self.session.check_new_node(self.cluster, self.build_target(), request, overwrite=overwrite)

    async def add(self) -> list[Line]:
        log = self.app.model.log
        refusal = format_message("tui-node-interrupted")
        try:
            outcome = await self.progress.run_plan(self.review.result, [format_message("tui-node-verify")])
            refusal = ""
        except ControlError as error:
            refusal = error.text
            raise
        finally:
            log.record_config_change(time.time(), self.cluster, self.format_command(), refusal)
        return list(self.progress.render_outcome(outcome))

    def finish(self) -> None:
        if self.is_list_only():
            self.app.confirm(self.build_request(), self.title_text, on_close=lambda sent: sent and self.dismiss())
        else:
            self.dismiss()


class StartNodeFlow(ProvisionFlow):
    """The flow that starts hbcored on an SSH target, or on this host if that is ""."""

    def __init__(self, target: str) -> None:
        super().__init__(_("Start hbcored"))
        self.target = target
        self.review = ReviewStep(self, lambda: self.session.check_restart(target), _("Start hbcored"))
        self.progress = RunStep(self, self.start, _("Start"), _("Open dashboard"))
        self.steps = [self.review, self.progress]

    async def start(self) -> list[Line]:
        return list(self.progress.render_outcome(await self.progress.run_plan(self.review.result)))

    def finish(self) -> None:
        self.app.switch_cluster(list(self.app.model.store.sources))
