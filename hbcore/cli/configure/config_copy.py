"""`hbctl config copy` and ha_propagate: copy one node's configuration to other nodes over SSH.

An invalid configuration is never copied. No file is replaced until the differences have been shown and confirmed, at
the prompt or with --yes. Keys are never printed.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from hbcore.admin.cluster_nodes import find_status, require_identity
from hbcore.admin.provision import copy as selection
from hbcore.api.errors import ControlError
from hbcore.api.requests.config_files import HostFiles, ReadHostFiles
from hbcore.api.requests.provision import SurveyHost
from hbcore.api.schema.status import ClusterStatus
from hbcore.cli.changes import format_findings, format_preview
from hbcore.cli.command import Invocation, argument, command, config_option, confirmation_options, option
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, ask_yes_no, print_json, print_lines, print_notice
from hbcore.config.load import CONFIG_FILES, parse_draft
from hbcore.messages import format_message

HEARTBEAT_FILES = ("ha.cf", "authkeys")  # heartbeat's ha_propagate did not copy haresources either


@command
@argument("nodes", metavar="[[USER@]HOST]...", nargs=-1, help="help-config-copy-nodes")
@option("--all/--no-all", "all_files", default=True, help="help-config-copy-all")
@confirmation_options
@config_option
def copy(invocation: Invocation, nodes: tuple[str, ...], all_files: bool) -> int:
    with invocation.open_channel() as channel:
        source, status = channel.query(ReadHostFiles()), find_status(channel)
    names = CONFIG_FILES if all_files else HEARTBEAT_FILES
    selection.check_source(source)
    hosts = {host: invocation.parse_host(host) for host in nodes or selection.list_peers(source)}
    results: dict[str, dict[str, Any]] = {}
    for host, target in hosts.items():
        results[host] = {"changed": False}
        try:
            _copy_to(invocation, source, status, names, host, target.host, results[host])
        except ControlError as error:
            results[host]["error"] = error.message
            if not invocation.json:
                print_notice(f"{invocation.tool}: {host}: {error}")
    changed = any(result["changed"] for result in results.values())
    if invocation.json:
        print_json({"changed": changed, "nodes": results})
    elif changed:
        print_lines([format_message("action-dry-run" if invocation.dry_run else "propagate-next")])
    return EXIT_FAILURE if any("error" in result for result in results.values()) else EXIT_OK


def _copy_to(
    invocation: Invocation,
    source: HostFiles,
    status: ClusterStatus | None,
    names: Sequence[str],
    host: str,
    ssh_host: str,
    report: dict[str, Any],
) -> None:
    """Preview the copy on one host and apply it, recording the outcome in `report`. Raises ControlError on failure."""
    with invocation.open_channel(host, status) as channel:
        survey = channel.query(SurveyHost())
        node = survey.node
        if survey.is_pacemaker:  # the source uses hbcored, so Pacemaker may only have been installed there by accident
            raise ControlError("setup-pacemaker", node=node)
        require_identity(parse_draft(source.files), ssh_host, node)
        request = selection.build_request(source, names, node)
        preview = channel.preview(request)
        if preview.refusal is not None:
            raise ControlError.from_message(preview.refusal)
        report |= {"files": preview.files, "steps": preview.steps}
        if preview.has_errors:
            raise ControlError("propagate-rejected", error=format_findings(preview, ("error",))[0])
        if not invocation.json:
            heading = format_message("propagate-changes" if preview.changed else "propagate-nothing", node=host)
            print_lines([heading, *format_preview(preview)])
        if not preview.changed or invocation.dry_run:
            report["changed"] = preview.changed
            return
        if not invocation.yes and not invocation.is_interactive:
            raise ControlError("propagate-no-terminal")
        if not invocation.yes and not ask_yes_no(format_message("propagate-ask", node=host)):
            raise ControlError("action-no-changes")
        result = channel.apply(request, preview.base, lambda message: print_notice(message.text))
    report |= {"changed": result.changed, "messages": result.messages}
    if not invocation.json:
        print_lines(f"{host}: {message.text}" for message in result.messages)
    if result.refusal is not None:
        raise ControlError.from_message(result.refusal)
