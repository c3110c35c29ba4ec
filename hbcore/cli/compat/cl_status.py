"""A replacement for heartbeat's cl_status, for existing scripts and monitoring checks.

It maps the daemon's `ClusterStatus` to the output and exit codes of heartbeat 3.0.6 (cl_status(1)). Standard output has
only what a script would compare. If hbcored has no exact equivalent, a note goes to standard error.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NoReturn

from msgspec import Struct

from hbcore.admin.name_matching import suggest_name
from hbcore.api.errors import ControlError
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.messages import format_message
from hbcore.suggestions import find_closest

EXIT_OK, EXIT_FAILURE, EXIT_BAD_PARAMETER, EXIT_TIMEOUT, EXIT_UNKNOWN = 0, 1, 11, 12, 13
TIMEOUT_S = 5.0  # same as heartbeat
DEFAULT_WEIGHT = "100"  # heartbeat's default node weight
REFUSED_CODES = ("socket-not-permitted", "not-permitted", "too-many-clients")
NO_DAEMON_CODES = ("no-daemon", "lost")


class ClStatusQuery(Struct, frozen=True):
    """A parsed cl_status command line.

    Attributes:
        command: The subcommand, with aliases resolved.
        args: The subcommand's positional arguments.
        human: Print human-readable output (-m).
        verbose: Print details (-v).
        normal: List only cluster nodes (-n).
        ping: List only ping nodes (-p).
        parameter: The name of the parameter for `hbparameter -p`.
    """

    command: str
    args: tuple[str, ...] = ()
    human: bool = False
    verbose: bool = False
    normal: bool = False
    ping: bool = False
    parameter: str = ""


class ClStatusResult(Struct, frozen=True):
    """The outcome of a query: the exit code, the lines for stdout, and an optional note for stderr."""

    exit_code: int
    lines: tuple[str, ...] = ()
    stderr: str = ""


class BadParameterError(Exception):
    """An argument is invalid, or names something that this cluster does not have."""


def main(argv: Sequence[str] | None = None) -> int:
    """Run cl_status and return its exit code. `argv` excludes the program name."""
    try:
        query = _parse_args(sys.argv[1:] if argv is None else argv)
        result = _query_daemon(query)
    except BadParameterError as error:
        result = ClStatusResult(EXIT_BAD_PARAMETER, stderr=str(error))
    sys.stdout.write("".join(f"{line}\n" for line in result.lines))
    sys.stdout.flush()
    if result.stderr:
        sys.stderr.write(f"cl_status: {result.stderr}\n")
    return result.exit_code


def _query_daemon(query: ClStatusQuery) -> ClStatusResult:
    from hbcore.admin import local_daemon

    try:
        return evaluate_query(query, local_daemon.get_status(tool="cl_status", timeout_s=TIMEOUT_S))
    except ControlError as error:
        return handle_daemon_error(query, error)


def handle_daemon_error(query: ClStatusQuery, error: ControlError) -> ClStatusResult:
    """Return the result for a query that failed because the daemon is unavailable or refused it."""
    if error.code in ("no-response", "timeout", "pcmk-tool-timeout"):
        return ClStatusResult(EXIT_TIMEOUT, stderr=error.text)
    if error.code not in (*NO_DAEMON_CODES, *REFUSED_CODES):
        return ClStatusResult(EXIT_UNKNOWN, stderr=error.text)
    if query.command != "hbstatus":
        return ClStatusResult(EXIT_FAILURE, stderr=error.text)
    if error.code in REFUSED_CODES:
        return ClStatusResult(EXIT_OK, (format_message("cl-refuses"),))
    return ClStatusResult(EXIT_FAILURE, (format_message("cl-stopped"),))


def evaluate_query(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    """Answer a query from `status`, without I/O.

    Raises:
        BadParameterError: The query names an unknown node or link, or lacks the parameter name.
    """
    return COMMANDS[query.command].handler(query, status)


# -- Subcommands -------------------------------------------------------------------------------------------------------


def _run_hbstatus(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    lines = [format_message("cl-running")]
    if query.verbose:
        lines += ["", format_message("cl-version", version=status.version), format_message("cl-managed"), ""]
        lines += _describe_nodes(_list_nodes(status) + _list_ping_nodes(status), status)
    return ClStatusResult(EXIT_OK, tuple(lines))


def _run_listnodes(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    names = ([] if query.ping else _list_nodes(status)) + ([] if query.normal else _list_ping_nodes(status))
    if query.verbose:
        return ClStatusResult(EXIT_OK, tuple(_describe_nodes(names, status)))
    return ClStatusResult(
        EXIT_OK, (format_message("cl-nodes"), *(f"\t{name}" for name in names)) if query.human else tuple(names)
    )


def _describe_nodes(names: Sequence[str], status: ClusterStatus) -> list[str]:
    lines = []
    for name in names:
        lines.append(f"{name}\t{_get_node_state(name, status)}\t(nodetype: {_get_node_type(name, status)})")
        lines += [f"\t{link}\t{_get_link_state(name, link, status)}" for link in _list_links(name, status)]
        lines.append("")
    return lines


def _run_nodestatus(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    name = _resolve_node(query.args[0], status)
    state = _get_node_state(name, status)
    exit_code = EXIT_OK if state in ("active", "up", "ping") else EXIT_FAILURE
    return _build_result(
        query, exit_code, state, "cl-is-node", name=name, kind=_get_node_type(name, status), state=state
    )


def _run_nodetype(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    name = _resolve_node(query.args[0], status)
    node_type = _get_node_type(name, status)
    return _build_result(query, EXIT_OK, node_type, "cl-is-type", name=name, kind=node_type)


def _run_nodeweight(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    name = _resolve_node(query.args[0], status)
    return _build_result(query, EXIT_OK, DEFAULT_WEIGHT, "cl-is-weight", name=name, value=DEFAULT_WEIGHT)


def _run_nodesite(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    return _build_result(query, EXIT_OK, "", "cl-is-site", name=_resolve_node(query.args[0], status))


def _run_listhblinks(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    name = _resolve_node(query.args[0], status)
    lines = [
        f"\t{link}" + (f"\t{_get_link_state(name, link, status)}" if query.verbose else "")
        for link in _list_links(name, status)
    ]
    return ClStatusResult(EXIT_OK, (format_message("cl-links", name=name), *lines) if query.human else tuple(lines))


def _run_hblinkstatus(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    name = _resolve_node(query.args[0], status)
    link = query.args[1]
    links = _list_links(name, status)
    if link not in links:
        raise BadParameterError(format_message("cl-no-link", link=link, name=name, known=", ".join(links) or "-"))
    state = _get_link_state(name, link, status)
    note = ""
    if name == status.node:
        peer = next((n for n in _list_nodes(status) if n != name), "-")
        note = format_message("cl-own-link", name=name, other=peer)
    elif any(entry.name == link and entry.state == "one-way" for entry in status.links):
        note = format_message("cl-one-way", link=link, name=name)
    exit_code = EXIT_OK if state == "up" else EXIT_FAILURE
    return ClStatusResult(
        exit_code, (format_message("cl-is-link", link=link, name=name, state=state) if query.human else state,), note
    )


def _run_clientstatus(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    name = _resolve_node(query.args[0], status)
    client = query.args[1]
    line = format_message("cl-is-client", client=client, name=name, state="offline") if query.human else "offline"
    return ClStatusResult(EXIT_FAILURE, (line,), format_message("cl-no-clients", client=client))


def _run_rscstatus(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    scope, approximate = classify_held_resources(status)
    note = ""
    if approximate:
        hosted = [group for group in status.groups if _runs_locally(group, status)]
        note = format_message("cl-some-groups", held=len(hosted), all=len(status.groups))
    return ClStatusResult(EXIT_OK, (format_message("cl-is-holding", state=scope) if query.human else scope,), note)


def classify_held_resources(status: ClusterStatus) -> tuple[str, bool]:
    """Return heartbeat's `rscstatus` value for this node, and whether it is only an approximation.

    The value is "none", "local", "foreign", "all" or "transition". It can be inexact because heartbeat moved all local
    or all foreign groups together, whereas hbcored moves groups individually.
    """
    is_joining = any(node.name == status.node and node.state == "joining" for node in status.nodes)
    is_moving = any(g.state in ("starting", "stopping") and g.node == status.node for g in status.groups)
    if is_joining or is_moving:
        return "transition", False
    hosted = {group.name for group in status.groups if _runs_locally(group, status)}
    if not hosted:
        return "none", False
    local = {group.name for group in status.groups if group.prefer[:1] == [status.node]}
    foreign = {group.name for group in status.groups} - local
    has_peer = any(node.contact in ("two-way", "one-way") for node in status.nodes if node.name != status.node)
    if hosted == local | foreign and (not has_peer or (local and foreign)):
        return "all", False
    hosts_all_local = bool(local) and local <= hosted
    if hosted & foreign and not hosts_all_local:
        return "foreign", hosted != foreign
    return "local", hosted != local


def _run_hbparameter(query: ClStatusQuery, status: ClusterStatus) -> ClStatusResult:
    parameters = _collect_parameters(status)
    if not query.parameter:
        raise BadParameterError(format_message("cl-no-name", known=", ".join(parameters)))
    value = parameters.get(query.parameter)
    if value is None:
        return ClStatusResult(
            EXIT_FAILURE, stderr=format_message("cl-no-parameter", name=query.parameter, known=", ".join(parameters))
        )
    return _build_result(query, EXIT_OK, value, "cl-is-parameter", name=query.parameter, value=value)


def _collect_parameters(status: ClusterStatus) -> dict[str, str]:
    """Return the values that `cl_status hbparameter` can print, by name. Times use ha.cf syntax: "2" or "500ms"."""
    parameters = {value.option: value.value.removesuffix(" s").replace(" ms", "ms") for value in status.settings}
    return {**parameters, "cluster": status.cluster, "hbversion": status.version, "node": " ".join(_list_nodes(status))}


# -- Status lookups ----------------------------------------------------------------------------------------------------


def _list_nodes(status: ClusterStatus) -> list[str]:
    return [node.name for node in status.nodes]


def _list_ping_nodes(status: ClusterStatus) -> list[str]:
    return [ping.name for ping in status.pings]


def _resolve_node(name: str, status: ClusterStatus) -> str:
    names = _list_nodes(status) + _list_ping_nodes(status)
    if matches := [known for known in names if known.lower() == name.lower()]:
        return matches[0]
    raise BadParameterError(format_message("cl-no-node", name=name[:64], hint=suggest_name(name, names)))


def _get_node_type(name: str, status: ClusterStatus) -> str:
    return "ping" if name in _list_ping_nodes(status) else "normal"


def _get_node_state(name: str, status: ClusterStatus) -> str:
    """Return a node's state as heartbeat's cl_status names it: "active", "up", "init", "dead" or "ping".

    "up" means still joining. A node that has not been heard since startup is "init" until initdead has passed.
    """
    for ping in status.pings:
        if ping.name == name:
            return "ping" if ping.state == "up" else "dead"
    node = next(node for node in status.nodes if node.name == name)
    if node.contact in ("lost", "left"):
        return "dead"
    if node.contact == "never":
        return "init"
    return "up" if node.state == "joining" else "active"


def _list_links(name: str, status: ClusterStatus) -> list[str]:
    """Return the names of a node's links.

    As in heartbeat, a ping node has one link, named after itself. The local node's links are those to its peers.
    """
    if name in _list_ping_nodes(status):
        return [name]
    return list(dict.fromkeys(link.name for link in status.links if name in (link.peer, status.node)))


def _get_link_state(name: str, link: str, status: ClusterStatus) -> str:
    if name in _list_ping_nodes(status):
        return "up" if _get_node_state(name, status) == "ping" else "dead"
    match = next((entry for entry in status.links if entry.name == link and entry.peer == name), None)
    return "up" if match is not None and match.state in ("up", "late") else "dead"


def _runs_locally(group: GroupStatus, status: ClusterStatus) -> bool:
    return group.node == status.node


def _build_result(
    query: ClStatusQuery, exit_code: int, value: str, message_code: str, /, **args: str
) -> ClStatusResult:
    """Return a query's result, whose output is `value`, or the message `message_code` if -m (human) was given."""
    return ClStatusResult(exit_code, (format_message(message_code, **args) if query.human else value,))


class ClStatusCommand(Struct, frozen=True):
    """A subcommand's handler and the number of positional arguments that it accepts."""

    handler: Callable[[ClStatusQuery, ClusterStatus], ClStatusResult]
    min_args: int = 0
    max_args: int = 0


COMMANDS: dict[str, ClStatusCommand] = {
    "hbstatus": ClStatusCommand(_run_hbstatus),
    "listnodes": ClStatusCommand(_run_listnodes),
    "nodestatus": ClStatusCommand(_run_nodestatus, 1, 1),
    "nodetype": ClStatusCommand(_run_nodetype, 1, 1),
    "nodeweight": ClStatusCommand(_run_nodeweight, 1, 1),
    "nodesite": ClStatusCommand(_run_nodesite, 1, 1),
    "listhblinks": ClStatusCommand(_run_listhblinks, 1, 1),
    "hblinkstatus": ClStatusCommand(_run_hblinkstatus, 2, 2),
    "clientstatus": ClStatusCommand(_run_clientstatus, 2, 3),
    "rscstatus": ClStatusCommand(_run_rscstatus),
    "hbparameter": ClStatusCommand(_run_hbparameter),
}
ALIASES = {"parameter": "hbparameter"}  # the name in heartbeat's manual page


class _ClStatusParser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        """Report a usage error and exit with heartbeat's exit code."""
        self.print_usage(sys.stderr)
        self.exit(EXIT_BAD_PARAMETER, f"{Path(self.prog).name}: {message}\n")


def _parse_args(argv: Sequence[str]) -> ClStatusQuery:
    """Parse the command line, or exit with status 11. As with getopt, options may appear in any position."""
    parser = _ClStatusParser(
        prog="cl_status",
        description=format_message("cl-about"),
        epilog=format_message("cl-epilog"),
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    command_names = [*COMMANDS, *ALIASES]
    parser.add_argument("command", metavar="SUB-COMMAND")
    parser.add_argument("words", nargs="*", metavar="PARAMETER", default=[])
    parser.add_argument("-m", dest="human", action="store_true", help=format_message("cl-help-m"))
    parser.add_argument("-n", dest="normal", action="store_true", help=format_message("cl-help-n"))
    parser.add_argument("-p", dest="ping", action="store_true", help=format_message("cl-help-p"))
    parser.add_argument("-v", dest="verbose", action="store_true", help=format_message("cl-help-v"))
    args = parser.parse_intermixed_args(list(argv))
    name = ALIASES.get(args.command, args.command)
    if name not in COMMANDS:
        closest = find_closest(args.command, command_names)
        code = "usage-nearest" if closest else "usage-invalid-choice"
        parser.error(format_message(code, value=args.command[:64], closest=closest, known=", ".join(command_names)))
    positionals = tuple(args.words)
    parameter = ""
    if name == "hbparameter" and args.ping:
        parameter, positionals = (positionals[0], positionals[1:]) if positionals else ("", ())
    elif name == "hbparameter" and positionals:
        raise BadParameterError(
            format_message(
                "usage-nearest", value=f"hbparameter {positionals[0]}"[:64], closest=f"hbparameter -p {positionals[0]}"
            )
        )
    if not COMMANDS[name].min_args <= len(positionals) <= COMMANDS[name].max_args:
        parser.error(
            format_message("cl-argument-count", command=name, expected=COMMANDS[name].min_args, count=len(positionals))
        )
    return ClStatusQuery(name, positionals, args.human, args.verbose, args.normal, args.ping, parameter)


if __name__ == "__main__":
    sys.exit(main())
