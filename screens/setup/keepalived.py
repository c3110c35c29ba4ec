"""Import keepalived's configuration, as `hbctl config import` does, and lead to the documented migration.

Nothing here starts hbcored or stops keepalived, because the order of those commands decides whether there is an outage.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from hbcore.admin.provision.facade import CheckedPlan, CheckState, ImportResult
from hbcore.api.client.public import list_ssh_hosts
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views.glyphs import Glyphs
from hbtui.widgets.form import FormField
from screens.setup.create import validate_servers
from screens.setup.flow import SUDO_FIELD, FormStep, ReportStep, build_host_values, list_targets, validate_hosts
from screens.setup.provision import ProvisionFlow, ReviewStep, RunStep, mark
from screens.setup.report import Line, build_heading, build_table

DEFAULT_PATH = "/etc/keepalived/keepalived.conf"
SEVERITY_STATES: dict[str, CheckState] = {"error": "error", "warning": "warning"}


def validate_files(text: str) -> str | None:
    """Accept NODE=FILE for every node, or one of them and the name of its twin."""
    try:
        words = shlex.split(text)
    except ValueError:
        words = []
    files = [word for word in words if "=" in word]
    is_valid = len(words) > 1 and (files == words or (len(files), len(words)) == (1, 2))
    return None if is_valid else format_message("tui-import-files")


def split_files(text: str) -> tuple[list[str], str | None]:
    """Return the NODE=FILE words, with "~" expanded as by a shell, and the name of the twin."""
    words = [word.partition("=") for word in shlex.split(text)]
    sources = [f"{node}={os.path.expanduser(path)}" for node, equals, path in words if equals]
    return sources, next((node for node, equals, __ in words if not equals), None)


def build_source_fields() -> list[FormField]:
    modes = [("ssh", _("the nodes, over SSH")), ("files", _("files on this machine"))]
    return [
        FormField("mode", "Read from", kind="choice", choices=modes),
        FormField("nodes", "Nodes", example="root@lb1 root@lb2", required=True, validate=validate_servers,
                  suggestions=list_ssh_hosts(), visible_if=lambda values: values["mode"] == "ssh",
                  help="Every host that runs keepalived, as [USER@]HOST[:PORT]. They need hbtui."),
        FormField("path", "File", default=DEFAULT_PATH, required=True,
                  validate=lambda path: None if path.startswith("/") else format_message("tui-import-path"),
                  visible_if=lambda values: values["mode"] == "ssh"),
        FormField("files", "Files", example="lb1=./lb1.conf lb2=./lb2.conf", required=True, validate=validate_files,
                  visible_if=lambda values: values["mode"] == "files",
                  help="NODE=FILE for each node. With one file, add the other node's name: it gets a lower priority."),
        SUDO_FIELD,
    ]  # fmt: skip


def build_destination_fields(hosts: str, *, is_remote: bool) -> list[FormField]:
    modes = [("install", _("install it on the nodes")), ("write", _("write it to a directory on this machine"))]
    return [
        FormField("mode", "Configuration", kind="choice", choices=modes, default="install" if is_remote else "write"),
        FormField("nodes", "Nodes", default=hosts, required=True, validate=validate_hosts,
                  visible_if=lambda values: values["mode"] == "install",
                  help="Every host that runs keepalived, as [USER@]HOST[:PORT]. They need hbtui."),
        FormField("directory", "Directory", default="ha.d", required=True,
                  visible_if=lambda values: values["mode"] == "write", help="No existing file is overwritten."),
    ]  # fmt: skip


def render_import(result: ImportResult, glyphs: Glyphs) -> Iterator[Line]:
    """Yield the resulting groups, and every directive that has no exact equivalent, with its file and line."""
    yield from _render_groups(result)
    for severity in ("error", "warning", "note"):
        problems = [problem for problem in result.problems if problem.severity == severity]
        if problems:
            yield build_heading(format_message(f"tui-import-{severity}s", count=len(problems)))
        state = SEVERITY_STATES.get(severity)
        for problem in problems:
            location = problem.location.file
            if problem.location.line:
                location += f":{problem.location.line}"
            yield mark(glyphs, state, location) if state else Line(location, prefix=((f"{glyphs.dot} ", "muted"),))
            yield Line(format_message(problem.code, **dict(problem.args)), "muted", (("  ", "text"),))


def _render_groups(result: ImportResult) -> Iterator[Line]:
    if result.plan is None:
        return
    groups = result.plan.groups
    titles = (_("Group"), _("Preferred node"), _("Checks"), _("Hooks"), _("Virtual IP"))
    rows = [[(title.upper(), "muted") for title in titles]]
    for group in groups:
        enabled = sum(planned.enabled for planned in group.checks)
        checks = f"{enabled}/{len(group.checks)}" if group.checks else "-"
        hooks = str(len(group.hooks) or "-")
        addresses = " ".join(f"{address.ip}/{address.prefix}" for address in group.addresses)
        rows.append(
            [(group.title, "strong"), *((text, "text") for text in (group.prefer[0], checks, hooks, addresses))]
        )
    yield from build_table(rows)
    for group in groups:
        if group.services:
            yield Line(format_message("tui-import-services", group=group.title, count=len(group.services)))
    yield Line()


def render_migration(result: ImportResult, holders: Sequence[str] | None) -> Iterator[Line]:
    """Yield the commands of docs/guide/keepalived.md. `holders` have the virtual IPs now; None if that is unknown."""
    assert result.plan is not None, "the import has succeeded"
    yield from (Line(), build_heading(_("Switch over")), Line(format_message("tui-import-guide")))
    if len(holders or ()) > 1 or any(group.services for group in result.plan.groups):
        yield from (Line(), Line(format_message("tui-import-outage"), "warn"))
        return
    holder = holders[0] if holders else result.plan.groups[0].prefer[0]
    others = ", ".join(node for node in result.plan.nodes if node != holder)
    stop = "systemctl disable --now keepalived"
    start = "systemctl enable --now hbcored"
    commands = ((others, stop), (others, start), (holder, start), (holder, stop))
    yield from (Line(format_message("tui-import-holder" if holders else "tui-import-assumed", node=holder)), Line())
    yield from build_table(
        [[(str(number), "muted"), (node, "strong"), (text, "text")] for number, (node, text) in enumerate(commands, 1)]
    )
    yield from (Line(), Line(format_message("tui-import-order", node=holder)))


class TranslationStep(ReportStep):
    """Read and translate the files. `result` is None until that has completed."""

    CAN_REPEAT = True

    def __init__(self, flow: ImportFlow) -> None:
        super().__init__(_("Result"))
        self.flow = flow
        self.result: ImportResult | None = None

    async def load(self) -> None:
        flow = self.flow
        values = self.flow.source.form.values
        self.result = None
        self.report.show(())
        if values["mode"] == "ssh":
            result = await flow.session.import_hosts(list_targets(values["nodes"], values["sudo"]), values["path"])
        else:
            result = await flow.session.import_files(*split_files(values["files"]))
        self.result, self.is_ready = result, result.plan is not None
        self.report.show(render_import(result, flow.app.model.glyphs))
        if result.plan is None:
            flow.show_status(format_message("import-failed"), "bad")
            return
        flow.show_status(format_message("tui-import-translated"), "ok")
        hosts = values["nodes"] or " ".join(result.plan.nodes)
        flow.destination.form.set_fields(build_destination_fields(hosts, is_remote=values["mode"] == "ssh"))


class ImportFlow(ProvisionFlow):
    """The flow from keepalived.conf files to an installed configuration. `targets` are filled in as its nodes."""

    def __init__(self, targets: Sequence[str] = ()) -> None:
        super().__init__(_("Import keepalived"))
        values = build_host_values("nodes", targets)
        self.source = FormStep(_("Source"), format_message("tui-import-source"), build_source_fields(), values)
        self.translation = TranslationStep(self)
        fields = build_destination_fields("", is_remote=True)
        self.destination = FormStep(_("Destination"), format_message("tui-import-destination"), fields)
        self.review = ReviewStep(self, self.check, _("Install"))
        self.review.is_skipped = lambda: self.destination.form.values["mode"] == "write"
        self.progress = RunStep(self, self.install, _("Migrate"), _("Close"))
        self.steps = [self.source, self.translation, self.destination, self.review, self.progress]

    @property
    def result(self) -> ImportResult:
        assert self.translation.result is not None, "the translation comes first"
        return self.translation.result

    @property
    def directory(self) -> Path:
        return Path(os.path.expanduser(self.destination.form.values["directory"])).absolute()

    async def check(self) -> CheckedPlan:
        targets = list_targets(self.destination.form.values["nodes"], self.source.form.values["sudo"])
        return await self.session.check_installation(targets, self.result)

    async def install(self) -> list[Line]:
        if self.review.is_skipped():
            await self.session.write_import(self.directory, self.result)
            done = mark(self.app.model.glyphs, "ok", format_message("tui-import-written", dir=self.directory))
            return [done, *render_migration(self.result, None)]
        checked = self.review.result
        outcome = await self.progress.run_plan(checked)
        assert checked is not None, "the review has passed"
        glyphs = self.app.model.glyphs
        failbacks = []
        for issue in (issue for issue in checked.checklist.issues if issue.code == "dr-keepalived-failback"):
            failbacks.append(mark(glyphs, "warning", f"{issue.text}: {issue.fix}"))
        return [*self.progress.render_outcome(outcome), *failbacks, *render_migration(self.result, checked.holders)]
