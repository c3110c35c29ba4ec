"""Connect to a cluster. The connection is tried first, so that an error appears beside what was typed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hbcore.api.client.public import ControlError, connect, list_ssh_hosts
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.data.store import NO_DAEMON_CODES
from hbtui.state.model import TOOL_NAME
from hbtui.widgets.form import FormField
from screens.dialogs.form import FieldError
from screens.setup.flow import SUDO_FIELD, Flow, FormStep, list_targets, remember_cluster

REMEMBER_FIELD = FormField(
    "remember", "Remember as", "optional name",
    help="Save the cluster under this name, to open it with `hbtui NAME` or from the list of clusters.",
)  # fmt: skip


class ConnectFlow(Flow):
    """The form for a connection. `clusters` are the saved ones, and the one named `saved` is opened at once."""

    def __init__(self, clusters: Mapping[str, Sequence[str]], saved: str = "") -> None:
        super().__init__(_("Connect to a cluster"))
        self.clusters = clusters
        self.submits_at_once = bool(saved)
        self.targets: Sequence[str] = ()
        hosts = FormField(
            "hosts", "Nodes", example="root@node1 root@node2", required=True,
            suggestions=[*clusters, *list_ssh_hosts()],
            help="One or more [USER@]HOST[:PORT], or the name of a saved cluster.",
        )  # fmt: skip
        fields = [hosts, SUDO_FIELD, REMEMBER_FIELD]
        intro = format_message("tui-connect-intro")
        self.entry = FormStep("", intro, fields, {"hosts": saved}, next_label=_("Connect"), on_submit=self.try_targets)
        self.steps = [self.entry]

    async def try_targets(self, values: dict[str, str]) -> None:
        """Raise FieldError unless some target answers, or lacks only its daemon, which the welcome screen handles."""
        saved = self.clusters.get(values["hosts"])
        self.targets = list_targets(" ".join(saved or [values["hosts"]]), values["sudo"])
        if saved and not values["sudo"]:
            self.targets = saved  # it may include the local daemon
        errors = []
        for target in self.targets:
            self.show_status(format_message("setup-connecting", host=target or "localhost"))
            try:
                async with connect(target, tool=TOOL_NAME, role="viewer", host_key_prompt=self.app.prompt_host_key):
                    return
            except ControlError as error:
                if error.code in NO_DAEMON_CODES and "/" not in target:
                    return
                errors.append(error.text)
        raise FieldError("hosts", "\n".join(errors) or _("required"))

    def finish(self) -> None:
        remember_cluster(self.app, self.entry.form.values["remember"], self.targets)
        self.app.switch_cluster(self.targets)
