"""Import keepalived configurations: read them, plan the cluster, and validate the generated files."""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.check.commands import ConfiguredCommand, inspect_command
from hbcore.admin.keepalived.leftovers import report_leftovers
from hbcore.admin.keepalived.plan import ClusterPlan, NodeSetup, build_plan
from hbcore.admin.keepalived.render import RenderedFile, render_plan
from hbcore.admin.keepalived.scripts import DEFAULT_SCRIPT_USER, NodeAccess, ScriptHost, ScriptReader, is_local_user
from hbcore.admin.keepalived.syntax import ImportReport, parse_file
from hbcore.admin.keepalived.virtual_servers import read_virtual_services
from hbcore.admin.keepalived.vrrp import VrrpReader
from hbcore.admin.new_config import create_files
from hbcore.config.load import load_config
from hbcore.config.lvs import load as lvs_load
from hbcore.config.refusals import enforce_refusals
from hbcore.config.syntax.lines import ProblemReport
from hbcore.messages import format_message
from hbcore.model.config import CheckKind, Problem, Severity, SourceLocation
from hbcore.paths import get_local_node_name
from hbcore.redact import redact_secrets


class Twin(Struct, frozen=True):
    """A node that is assumed to have the only given file, but with `priority`. None means one lower."""

    node: str
    priority: int | None = None


class ImportResult(Struct, frozen=True):
    """The outcome of an import.

    Attributes:
        problems: Sorted by file and line.
        plan: The new cluster, or None if there is an error.
        texts: The text of each new file by name; empty if there is an error. It includes the secret key.
    """

    problems: tuple[Problem, ...]
    plan: ClusterPlan | None = None
    texts: Mapping[str, str] = {}


class KeepalivedFile(Struct, frozen=True):
    """A node's keepalived.conf.

    Attributes:
        copies: The texts of it and its includes by path, if it is on another host.
        has_default_user: That host has keepalived's default account for scripts.
    """

    path: str
    copies: Mapping[str, str] | None = None
    has_default_user: bool = False


def import_keepalived(files: Mapping[str, KeepalivedFile], twin: Twin | None = None) -> ImportResult:
    """Translate keepalived configurations. Only a temporary directory is written.

    Args:
        files: The file of each node, by node name.
        twin: The second node, if there is only one file.
    """
    report = ImportReport()
    setups = [read_node(node, file, report, has_twin=twin is not None) for node, file in files.items()]
    if report.has_errors:
        return ImportResult(report.finish())
    if twin is not None:
        setups.append(_read_twin(setups[0], files[setups[0].node], twin, report))
    plan = build_plan(setups, report)
    _inspect_commands(plan, report)
    if report.has_errors:
        return ImportResult(report.finish())
    rendered = render_plan(plan)
    _validate(rendered, setups[0].location, report)
    if report.has_errors:
        return ImportResult(report.finish())
    return ImportResult(report.finish(), plan, {name: file.text for name, file in rendered.items()})


def read_node(node: str, file: KeepalivedFile, report: ImportReport, *, has_twin: bool = False) -> NodeSetup:
    """Return what keepalived does on `node` with this file, and report what is not translated."""
    parsed = parse_file(file.path, node, report, file.copies)
    location = parsed.root.location
    if has_twin and parsed.is_conditional:
        report.error(location, "import-twin-conditional", node=node, path=file.path)
    if report.has_errors:  # lines are missing from the tree, so further problems would be misleading
        return NodeSetup(node, location, (), (), ())
    scripts = ScriptReader(parsed.root, _describe_host(node, file), report)
    reader = VrrpReader(parsed.root, scripts, report)
    units = reader.read_units()
    services = read_virtual_services(parsed.root, scripts, report)
    alert_urls = reader.read_alert_urls(has_real_servers=bool(services))
    report_leftovers(parsed.root, report)
    return NodeSetup(node, location, units, services, alert_urls)


def _describe_host(node: str, file: KeepalivedFile) -> ScriptHost:
    if file.copies is not None:
        return ScriptHost(node, NodeAccess.REMOTE, file.has_default_user)
    access = NodeAccess.LOCAL if node == get_local_node_name() else NodeAccess.NONE
    return ScriptHost(node, access, is_local_user(DEFAULT_SCRIPT_USER))


def _read_twin(setup: NodeSetup, file: KeepalivedFile, twin: Twin, report: ImportReport) -> NodeSetup:
    """Return the setup of the assumed second node, and report the assumption."""
    for instance in (instance for unit in setup.units for instance in unit.instances):
        report.warning(
            instance.location,
            "import-twin",
            node=twin.node,
            name=instance.name,
            priority=_get_twin_priority(instance.priority, twin),
            other=instance.priority,
        )
    # The file is read again because the priority decides which checks apply. Its problems are already known.
    root = parse_file(file.path, twin.node, ImportReport(), file.copies).root
    scripts = ScriptReader(root, _describe_host(setup.node, file), ImportReport())
    reader = VrrpReader(root, scripts, ImportReport(), lambda priority: _get_twin_priority(priority, twin))
    return replace(setup, node=twin.node, units=reader.read_units())


def _get_twin_priority(priority: int, twin: Twin) -> int:
    return twin.priority or max(1, priority - 1)


def _inspect_commands(plan: ClusterPlan, report: ImportReport) -> None:
    """Inspect the programs of checks and hooks as `hbctl config check` will.

    This machine need not be a node, so the only error is a script that relies on keepalived.
    """
    commands: list[tuple[ConfiguredCommand, SourceLocation, bool]] = []
    for group in plan.groups:
        for planned in (planned for planned in group.checks if planned.check.kind is CheckKind.RUN):
            subject = format_message("subject-check", name=planned.check.name)
            command = ConfiguredCommand(subject, planned.check.target, planned.check.user, 0, is_check=True)
            commands.append((command, planned.location, planned.runs))
        for hook, location in group.hooks:
            command = ConfiguredCommand(format_message("import-subject-notify"), hook.command, hook.user, 0)
            commands.append((command, location, True))
    for command, location, runs in commands:
        if redact_secrets(command.command) != command.command:
            report.warning(location, "import-secret")
        findings = ProblemReport(location.file)
        if runs:
            inspect_command(command, findings)
        for problem in findings.finish():
            args = dict(problem.args)
            if problem.is_refusal:
                report.error(location, problem.code, **args)
            else:
                report.warning(
                    location, "import-script-absent" if problem.code == "program-missing" else problem.code, **args
                )


def _validate(files: Mapping[str, RenderedFile], fallback: SourceLocation, report: ImportReport) -> None:
    """Load the generated files as hbcored would, and report their problems at the directives that caused them."""
    with tempfile.TemporaryDirectory(prefix="hbctl-import-") as temporary:
        directory = Path(temporary)
        with create_files(directory, {name: file.text for name, file in files.items()}):
            problems = list(load_config(directory).problems)
            for name in (name for name in files if name.startswith("ldirectord")):
                problems += lvs_load.load(directory, name)[1]
    for problem in (problem for problem in enforce_refusals(problems) if problem.severity is not Severity.NOTE):
        name = problem.location.file
        line = problem.location.line
        origin = files[name].origins.get(line, fallback) if name in files else fallback
        report.add(origin, problem.severity, problem.code, **dict(problem.args))
