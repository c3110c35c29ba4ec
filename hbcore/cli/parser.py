"""The argument parser of hbctl: its commands, options and help.

Global options mean the same before and after the command, and arguments that parse successfully form a complete
command. This module needs neither the daemon nor slow imports, so --help responds immediately.
"""

from __future__ import annotations

import argparse
import difflib
import os
import re
from collections.abc import Callable, Sequence
from typing import NoReturn, cast

from hbcore import __version__
from hbcore.messages import format_message
from hbcore.messages.command_aliases import COMMAND_EQUIVALENTS
from hbcore.messages.i18n import _

SCOPES = ("all", "local", "foreign", "failback")
OPERATIONS = ("start", "stop", "status")
HOOK_EVENTS = ("active", "standby", "fault", "stop")
AGENT_CLASSES = ("script", "lsb", "ocf", "systemd", "stonith")
ROLES = ("viewer", "operator", "admin")
PACEMAKER_ACTIONS = ("ban", "promote", "unmanage", "manage")  # group actions that require Pacemaker
PINNING_ACTIONS = ("move", "ban", "promote")  # group actions that take --for
CONSTRAINT_OPTIONS = ("starts-after", "runs-with", "never-with")  # constraints between groups; Pacemaker only
GROUP_EDITS = ("add", "edit", "delete", "undo")  # `hbctl group` subcommands that edit the configuration
LVS_EDITS = ("drain", "restore", "add", "remove")  # `hbctl lvs` subcommands that edit ldirectord.cf
MAX_VRRP_PRIORITY = 255
_INVALID_CHOICE = re.compile(r"invalid choice: '([^']*)' \(choose from (.*)\)")
_GLOBAL_DEFAULTS = {"json": False, "socket": None, "host": None}


class HbctlParser(argparse.ArgumentParser):
    """An argument parser that suggests corrections and has a configurable exit code for usage errors."""

    usage_exit_code = 2

    def exit(self, status: int = 0, message: str | None = None) -> NoReturn:
        super().exit(self.usage_exit_code if status == 2 else status, message)

    def error(self, message: str) -> NoReturn:
        """Report a usage error and exit.

        For an invalid choice, suggest the closest match, or the hbctl equivalent of another cluster manager's command.
        """
        if match := _INVALID_CHOICE.search(message):
            if replacement := COMMAND_EQUIVALENTS.get(match[1]):
                remark = f" ({_(replacement.remark)})" if replacement.remark else ""
                hint = format_message(
                    "usage-equivalent",
                    value=match[1],
                    software=replacement.software,
                    line=replacement.replacement,
                    remark=remark,
                )
                self.exit(2, f"{self.prog}: {hint}\n")
            choices = re.findall(r"'([^']*)'", match[2])
            close_matches = difflib.get_close_matches(match[1], choices, 1)
            message = format_message("usage-invalid-choice", value=match[1], known=", ".join(choices))
            message = (
                format_message("usage-nearest", value=match[1], closest=close_matches[0]) if close_matches else message
            )
        super().error(message)


def parse_args(argv: Sequence[str] | None) -> argparse.Namespace:
    """Parse and validate hbctl's arguments. The result always has `command`, `json`, `socket` and `host`.

    Raises:
        SystemExit: With status 2 on a usage error (3 for `hbctl health`), and 0 after --help or --version.
    """
    parser = build_parser()
    args, unknown = parser.parse_known_args(argv)
    if unknown:
        _get_subparser(parser, args.command).error(format_message("usage-unknown", value=" ".join(unknown)))
    for name, value in _GLOBAL_DEFAULTS.items():
        if not hasattr(args, name):
            setattr(args, name, value)
    if args.socket and args.host:
        parser.error(format_message("usage-socket-or-host"))
    if args.command == "agents" and (args.act is None) != (args.agent is None):
        _get_subparser(parser, "agents").error(format_message("usage-agents-show"))
    if args.command in ("standby", "takeover"):
        _split_scope(_get_subparser(parser, args.command), args)
    if args.command == "standby" and args.duration_s and args.scope == "all":
        _get_subparser(parser, "standby").error(format_message("usage-standby-duration"))
    return args


def _get_subparser(parser: HbctlParser, name: str) -> HbctlParser:
    """Return the parser of a command, so that an error shows that command's usage."""
    (commands,) = (action.choices for action in parser._actions if isinstance(action, argparse._SubParsersAction))
    return cast(HbctlParser, commands[name])


def build_parser() -> HbctlParser:
    """Build the argument parser, which is also the source of the manual page and of shell completion."""
    global_options = HbctlParser(add_help=False, argument_default=argparse.SUPPRESS)
    global_options.add_argument("--socket", metavar="PATH", help=format_message("help-socket"))
    global_options.add_argument("--host", metavar="[USER@]HOST", help=format_message("help-host"))
    global_options.add_argument("--json", action="store_true", help=format_message("help-json"))

    parser = HbctlParser(
        prog="hbctl",
        description=format_message("hbctl-about"),
        epilog=format_message("hbctl-epilog"),
        parents=[global_options],
        allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--version", action="version", version=f"hbctl {__version__}", help=format_message("argparse-version")
    )
    commands = parser.add_subparsers(dest="command", metavar="COMMAND", required=True, parser_class=HbctlParser)

    config_dir = get_default_config_dir()

    def add_command(name: str) -> HbctlParser:
        text = format_message(f"help-{name}")
        return commands.add_parser(name, help=text, description=text, parents=[global_options], allow_abbrev=False)

    add_command("status")
    events = add_command("events")
    events.add_argument("--since", metavar="T", help=format_message("help-since"))
    events.add_argument(
        "--limit", metavar="N", type=_parse_positive_int, default=100, help=format_message("help-limit")
    )
    add_command("watch")
    _add_monitoring_commands(add_command)
    report = add_command("report")
    report.add_argument("--since", metavar="T", default="2h", help=format_message("help-report-since"))
    report.add_argument("--until", metavar="T", help=format_message("help-report-until"))
    report.add_argument("--output", metavar="FILE", help=format_message("help-report-output"))
    ack = add_command("ack")
    ack.add_argument("about", nargs="?", metavar="ALARM", default="", help=format_message("help-ack-about"))
    ack.add_argument("--reason", metavar="TEXT", default="", help=format_message("help-reason"))
    for name in ("standby", "takeover"):
        _add_duration_option(_add_action_options(add_command(name))).add_argument(
            "words", nargs="*", metavar="[NODE] [SCOPE]", help=format_message("help-scope")
        )
    _add_action_options(add_command("online")).add_argument(
        "node", nargs="?", metavar="NODE", help=format_message("help-one-node")
    )
    add_command("whatif").add_argument("nodes", nargs="+", metavar="NODE", help=format_message("help-whatif-node"))
    maintenance = _add_action_options(add_command("maintenance"))
    maintenance.add_argument(
        "act", choices=("on", "off"), metavar="on|off", help=format_message("help-maintenance-mode")
    )
    scope = maintenance.add_mutually_exclusive_group()
    scope.add_argument("--node", metavar="NODE", help=format_message("help-maintenance-node"))
    scope.add_argument("--group", metavar="GROUP", help=format_message("help-maintenance-group"))
    _add_group_commands(add_command("group"), global_options, config_dir)
    cleanup = _add_action_options(add_command("cleanup"))
    cleanup.add_argument("resource", metavar="RESOURCE", help=format_message("help-resource"))
    cleanup.add_argument("--group", metavar="GROUP", help=format_message("help-resource-group"))
    output = add_command("output")
    output.add_argument("resource", metavar="RESOURCE", help=format_message("help-output-resource"))
    output.add_argument("--group", metavar="GROUP", help=format_message("help-resource-group"))
    output.add_argument("--operation", choices=OPERATIONS, help=format_message("help-operation"))
    output.add_argument("--event", choices=HOOK_EVENTS, help=format_message("help-output-event"))
    agents = add_command("agents")
    agents.add_argument("act", nargs="?", choices=("show",), metavar="show", help=format_message("help-agents-show"))
    agents.add_argument("agent", nargs="?", metavar="AGENT", help=format_message("help-agent"))
    agents.add_argument("--class", choices=AGENT_CLASSES, dest="kind", help=format_message("help-class"))
    fence = _add_action_options(add_command("fence"))
    fence.add_argument("node", metavar="NODE", help=format_message("help-fence-node"))
    fence.add_argument("--confirm-off", action="store_true", help=format_message("help-confirm-off"))
    _add_cluster_commands(add_command("cluster"), global_options)
    check = add_command("check")
    check.add_argument("path", nargs="?", metavar="PATH", default=config_dir, help=format_message("help-path"))
    check.add_argument("--node", metavar="N", help=format_message("help-check-node"))
    init = _add_init_options(add_command("init"))
    init.add_argument("dir", nargs="?", metavar="DIR", default=config_dir, help=format_message("help-init-dir"))
    _add_import_options(add_command("import"))
    add_command("explain").add_argument(
        "dir", nargs="?", metavar="DIR", default=config_dir, help=format_message("help-explain-dir")
    )
    doctor = add_command("doctor")
    doctor.add_argument("--peer", nargs="?", const="", metavar="[USER@]HOST", help=format_message("help-doctor-peer"))
    doctor.add_argument("--config", metavar="DIR", default=config_dir, help=format_message("help-drill-config"))
    add_command("facts")
    _add_config_commands(add_command("config"), global_options, config_dir)
    _add_node_commands(add_command("node"), global_options, config_dir)
    _add_lvs_commands(add_command("lvs"), global_options, config_dir)
    alert = add_command("alert")
    alert.add_argument("act", choices=("test",), metavar="test", help=format_message("help-alert-test"))
    alert.add_argument("--config", metavar="DIR", default=config_dir, help=format_message("help-drill-config"))
    key = add_command("key")
    key.add_argument("act", choices=("renew",), metavar="renew", help=format_message("help-key-renew"))
    key.add_argument("nodes", metavar="[USER@]HOST", nargs="*", help=format_message("help-key-nodes"))
    key.add_argument("--config", metavar="DIR", default=config_dir, help=format_message("help-drill-config"))
    drill = add_command("drill")
    drill.add_argument("--seeds", metavar="N", type=_parse_seed_count, default=200, help=format_message("help-seeds"))
    drill.add_argument("--config", metavar="DIR", default=config_dir, help=format_message("help-drill-config"))
    replay = add_command("replay")
    replay.add_argument("file", nargs="?", metavar="FILE", help=format_message("help-replay-file"))
    replay.add_argument("--since", metavar="T", help=format_message("help-replay-since"))
    add_command("stdio").add_argument("--role", choices=ROLES, help=format_message("help-role"))
    add_command("receive")
    add_command("restart").add_argument("--by-systemd", action="store_true", help=format_message("help-by-systemd"))
    stop = add_command("stop")
    stop.add_argument("--dry-run", action="store_true", help=format_message("help-dry-run"))
    stop.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))
    stop.add_argument("--force", action="store_true", help=format_message("help-stop-force"))
    stop.add_argument(
        "--timeout", metavar="SECONDS", type=_parse_timeout, default=300.0, help=format_message("help-stop-timeout")
    )
    _add_install_options(add_command("install-compat"))
    service = _add_install_options(add_command("install-service"))
    service.add_argument("--print", action="store_true", help=format_message("help-print"))
    service.add_argument("--pacemaker", action="store_true", help=format_message("help-service-pacemaker"))
    _add_install_options(add_command("install-monitoring"))
    firewall = add_command("firewall")
    firewall.add_argument("--config", metavar="DIR", default=config_dir, help=format_message("help-drill-config"))
    return parser


def get_default_config_dir() -> str:
    """Return the configuration directory to use if the command line names none."""
    return os.environ.get("HBCORE_CONFIG", "/etc/ha.d")


def _add_init_options(parser: HbctlParser) -> HbctlParser:
    """Add the options of `hbctl init`, which detects the remaining settings from the host."""
    parser.add_argument("--peer", metavar="NAME", action="append", help=format_message("help-init-peer"))
    parser.add_argument("--witness", metavar="NAME", action="append", help=format_message("help-init-witness"))
    parser.add_argument("--peer-address", metavar="IP", action="append", help=format_message("help-init-peer-address"))
    parser.add_argument("--address", metavar="IP[/MASK[/DEVICE]]", help=format_message("help-init-address"))
    parser.add_argument("--service", metavar="SCRIPT", action="append", help=format_message("help-init-service"))
    parser.add_argument("--device", metavar="DEVICE", action="append", help=format_message("help-init-device"))
    parser.add_argument("--ping", metavar="IP", help=format_message("help-init-ping"))
    parser.add_argument("--node", metavar="NAME", help=format_message("help-init-node"))
    return parser


def _add_import_options(parser: HbctlParser) -> None:
    parser.add_argument("act", choices=("keepalived",), metavar="keepalived", help=format_message("help-import-format"))
    parser.add_argument("sources", nargs="+", metavar="NODE=FILE", help=format_message("help-import-sources"))
    parser.add_argument("--output", metavar="DIR", required=True, help=format_message("help-import-output"))
    parser.add_argument("--peer", metavar="NODE", help=format_message("help-import-peer"))
    parser.add_argument(
        "--peer-priority",
        metavar="N",
        type=lambda text: _parse_positive_int(text, MAX_VRRP_PRIORITY),
        help=format_message("help-import-peer-priority"),
    )


def _add_action_options(parser: HbctlParser) -> HbctlParser:
    """Add the options shared by commands that act on the running cluster."""
    parser.add_argument("--dry-run", action="store_true", help=format_message("help-dry-run"))
    parser.add_argument("--wait", action="store_true", default=True, help=format_message("help-wait"))
    parser.add_argument("--no-wait", action="store_false", dest="wait", help=format_message("help-no-wait"))
    parser.add_argument(
        "--timeout", metavar="SECONDS", type=_parse_timeout, default=60.0, help=format_message("help-timeout")
    )
    parser.add_argument("--reason", metavar="TEXT", default="", help=format_message("help-reason"))
    parser.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))
    return parser


def _add_duration_option(parser: HbctlParser) -> HbctlParser:
    parser.add_argument(
        "--for", metavar="DURATION", dest="duration_s", type=_parse_duration, default=0, help=format_message("help-for")
    )
    return parser


def _add_cluster_commands(parser: HbctlParser, global_options: HbctlParser) -> None:
    """Add the commands that act on the cluster as a whole."""
    subparsers = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=HbctlParser)
    text = format_message("help-cluster-force-quorum")
    _add_action_options(
        subparsers.add_parser("force-quorum", help=text, description=text, parents=[global_options], allow_abbrev=False)
    )


def _add_group_commands(parser: HbctlParser, global_options: HbctlParser, config_dir: str) -> None:
    """Add the subcommands that operate a group and those that edit its configuration."""
    subparsers = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=HbctlParser)

    def add_command(name: str) -> HbctlParser:
        text = format_message(f"help-group-{name}")
        return subparsers.add_parser(name, help=text, description=text, parents=[global_options], allow_abbrev=False)

    for name in ("start", "stop", "restart", "move", "clear", *PACEMAKER_ACTIONS):
        command = _add_action_options(add_command(name))
        command.add_argument("group", metavar="GROUP", help=format_message("help-group-name"))
        if name == "restart":
            command.add_argument(
                "resource", nargs="?", metavar="RESOURCE", help=format_message("help-restart-resource")
            )
        else:
            command.add_argument("node", nargs="?", metavar="NODE", help=format_message("help-group-node"))
        if name in PINNING_ACTIONS:
            _add_duration_option(command)
    add, edit, delete, __ = (_add_edit_options(add_command(name), config_dir) for name in GROUP_EDITS)
    add.add_argument("resources", nargs="+", metavar="RESOURCE", help=format_message("help-group-resource"))
    for command in (edit, delete):
        command.add_argument("group", metavar="GROUP", help=format_message("help-group-name"))
    for command in (add, edit):
        command.add_argument("--prefer", metavar="NODE", help=format_message("help-group-prefer"))
        command.add_argument("--name", metavar="NAME", help=format_message("help-group-set-name"))
        command.add_argument("--note", metavar="TEXT", help=format_message("help-group-note"))
        exclusivity = command.add_mutually_exclusive_group()
        for option, value, help_text in (
            ("--exclusive", True, format_message("help-group-exclusive")),
            ("--no-exclusive", False, format_message("help-group-exclusive")),
            ("--auto-exclusive", "auto", format_message("help-group-auto-exclusive")),
        ):
            exclusivity.add_argument(option, action="store_const", const=value, dest="exclusive", help=help_text)
        if command is add:
            command.add_argument(
                "--servers", metavar="SERVER,...", default="", help=format_message("help-group-servers")
            )
        for constraint in CONSTRAINT_OPTIONS:
            command.add_argument(f"--{constraint}", metavar="GROUP", help=format_message(f"help-group-{constraint}"))
        command.add_argument(
            "--policy", metavar="POLICY", action="append", default=[], help=format_message("help-group-policy")
        )
    edit.add_argument(
        "--add",
        metavar="RESOURCE",
        action=_AddResourceAction,
        default=[],
        help=format_message("help-group-add-resource"),
    )
    edit.add_argument("--after", metavar="RESOURCE", action=_AddResourceAction, help=format_message("help-group-after"))
    edit.add_argument(
        "--set",
        metavar=("OLD", "NEW"),
        nargs=2,
        action="append",
        default=[],
        dest="changed",
        help=format_message("help-group-set"),
    )
    edit.add_argument(
        "--drop", metavar="RESOURCE", action="append", default=[], help=format_message("help-group-remove-resource")
    )
    delete.add_argument("--keep-comments", action="store_true", help=format_message("help-group-comments"))


class _AddResourceAction(argparse.Action):
    """An action that collects `--add RESOURCE [--after RESOURCE]` as pairs of (resource, after or None)."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, value: object, *__: object
    ) -> None:
        added = [*namespace.add]
        if self.dest == "add":
            added.append((value, None))
        elif added:
            added[-1] = (added[-1][0], value)
        else:
            parser.error(format_message("usage-after"))
        namespace.add = added


def _add_monitoring_commands(add_command: Callable[[str], HbctlParser]) -> None:
    """Add `metrics` and `health`, the commands for external monitoring systems."""
    destination = add_command("metrics").add_mutually_exclusive_group()
    destination.add_argument("--output", metavar="FILE", help=format_message("help-metrics-output"))
    destination.add_argument(
        "--listen", metavar="ADDRESS:PORT", type=_parse_listen_address, help=format_message("help-metrics-listen")
    )
    add_command("health").usage_exit_code = 3  # UNKNOWN in Nagios, where 2 means CRITICAL


def _add_node_commands(parser: HbctlParser, global_options: HbctlParser, config_dir: str) -> None:
    """Add the subcommands that change the node list."""
    subparsers = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=HbctlParser)
    for name in ("add", "remove", "replace", "cancel"):
        text = format_message(f"help-node-{name}")
        command = subparsers.add_parser(name, help=text, description=text, parents=[global_options], allow_abbrev=False)
        if name in ("remove", "replace"):
            command.add_argument("node", metavar="NODE", help=format_message("help-node-old"))
            command.add_argument(
                "--old-address", metavar="IP", action="append", help=format_message("help-node-old-address")
            )
        if name in ("add", "replace"):
            command.add_argument("new", metavar="[USER@]NODE", help=format_message("help-node-new"))
            command.add_argument(
                "--ucast",
                metavar=("DEVICE", "ADDRESS"),
                nargs=2,
                action="append",
                help=format_message("help-node-ucast"),
            )
            command.add_argument("--no-copy", action="store_true", help=format_message("help-node-no-copy"))
        if name == "add":
            command.add_argument("--witness", action="store_true", help=format_message("help-node-witness"))
        _add_edit_options(command, config_dir)


def _add_lvs_commands(parser: HbctlParser, global_options: HbctlParser, config_dir: str) -> None:
    subparsers = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=HbctlParser)

    def add_command(name: str) -> HbctlParser:
        text = format_message(f"help-lvs-{name}")
        return subparsers.add_parser(name, help=text, description=text, parents=[global_options], allow_abbrev=False)

    add_command("status")
    for name in LVS_EDITS:
        command = _add_edit_options(add_command(name), config_dir)
        server_help, service_help = (
            ("help-lvs-new", "help-lvs-target-service") if name == "add" else ("help-lvs-server", "help-lvs-service")
        )
        command.add_argument("server", metavar="SERVER", help=format_message(server_help))
        command.add_argument("--service", metavar="ADDRESS:PORT", default="", help=format_message(service_help))
        if name == "add":
            command.add_argument(
                "--weight", metavar="N", type=_parse_positive_int, default=0, help=format_message("help-lvs-weight")
            )
            command.add_argument(
                "--forward", choices=("gate", "masq", "ipip"), default="", help=format_message("help-lvs-forward")
            )
    command = add_command("real-server")
    command.add_argument("address", metavar="ADDRESS", type=_parse_vip, help=format_message("help-lvs-address"))
    command.add_argument("--undo", action="store_true", help=format_message("help-lvs-undo"))
    command.add_argument("--dry-run", action="store_true", help=format_message("help-dry-run"))
    command.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))


def _add_config_commands(parser: HbctlParser, global_options: HbctlParser, config_dir: str) -> None:
    subparsers = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=HbctlParser)
    for name in ("history", "show", "diff", "rollback", "copy"):
        text = format_message(f"help-config-{name}")
        command = subparsers.add_parser(name, help=text, description=text, parents=[global_options], allow_abbrev=False)
        if name == "copy":
            command.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))
            command.add_argument("nodes", metavar="NODE", nargs="*", help=format_message("help-config-copy-nodes"))
        elif name != "history":
            command.add_argument("version", metavar="N", type=_parse_positive_int, help=format_message("help-version"))
        if name == "rollback":
            _add_edit_options(command, config_dir)
        else:
            command.add_argument(
                "--config", metavar="DIR", default=config_dir, help=format_message("help-drill-config")
            )


def _add_edit_options(parser: HbctlParser, config_dir: str) -> HbctlParser:
    """Add the options shared by commands that change the configuration."""
    parser.add_argument("--config", metavar="DIR", default=config_dir, help=format_message("help-drill-config"))
    parser.add_argument("--dry-run", action="store_true", help=format_message("help-dry-run-edit"))
    parser.add_argument("--local", action="store_true", help=format_message("help-local"))
    parser.add_argument("--reason", metavar="TEXT", default="", help=format_message("help-reason-version"))
    parser.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))
    return parser


def _add_install_options(parser: HbctlParser) -> HbctlParser:
    parser.add_argument("--prefix", metavar="DIR", default="/", help=format_message("help-prefix"))
    parser.add_argument("--remove", action="store_true", help=format_message("help-remove"))
    return parser


def _split_scope(parser: HbctlParser, args: argparse.Namespace) -> None:
    """Split the positional arguments of `standby` and `takeover` into `args.node` and `args.scope`.

    Both are optional. A single argument is the scope if it is a valid one, as in `hb_standby foreign`, and otherwise
    the node.
    """
    positionals = list(args.words)
    args.node = positionals.pop(0) if positionals and (len(positionals) > 1 or positionals[0] not in SCOPES) else None
    args.scope = positionals.pop(0) if positionals else "all"
    if positionals or args.scope not in SCOPES:
        invalid = positionals[0] if positionals else args.scope
        close_matches = difflib.get_close_matches(invalid, SCOPES, 1, 0.4)
        parser.error(
            format_message(
                "usage-scope", value=invalid, closest=close_matches[0] if close_matches else "|".join(SCOPES)
            )
        )


def _parse_positive_int(text: str, high: int = 1000) -> int:
    value = int(text) if text.isascii() and text.isdigit() else 0
    if not 1 <= value <= high:
        raise argparse.ArgumentTypeError(format_message("usage-range", value=text, min=1, max=high))
    return value


def _parse_seed_count(text: str) -> int:
    value = int(text) if text.isascii() and text.isdigit() else 0
    if not 1 <= value <= 1_000_000:
        raise argparse.ArgumentTypeError(format_message("usage-range", value=text, min=1, max=1_000_000))
    return value


def _parse_vip(text: str) -> str:
    """Validate a virtual IP address and return it in the canonical form that the kernel reports."""
    from ipaddress import ip_address

    try:
        ip = ip_address(text)
    except ValueError:
        ip = ip_address("::")
    if ip.is_unspecified or ip.is_loopback or ip.is_link_local or ip.is_multicast:
        raise argparse.ArgumentTypeError(format_message("usage-lvs-address", value=text))
    return str(ip)


def _parse_listen_address(text: str) -> tuple[str, int]:
    """Parse ADDRESS:PORT into (address, port). Port 0 selects any free port."""
    from ipaddress import ip_address

    host, __, port = text.rpartition(":")
    try:
        ip = str(ip_address(host.removeprefix("[").removesuffix("]")))
        if port.isascii() and port.isdigit() and int(port) < 65536:
            return ip, int(port)
    except ValueError:
        pass
    raise argparse.ArgumentTypeError(format_message("usage-listen", value=text))


def _parse_duration(text: str) -> int:
    from hbcore.api.schema import MAX_PIN_DURATION_S
    from hbcore.messages.time_format import parse_duration

    seconds = round(parse_duration(text) or 0)
    if not 0 < seconds <= MAX_PIN_DURATION_S:
        raise argparse.ArgumentTypeError(format_message("usage-duration", value=text, days=MAX_PIN_DURATION_S // 86400))
    return seconds


def _parse_timeout(text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = 0.0
    if not 0 < value <= 3600:
        raise argparse.ArgumentTypeError(format_message("usage-range", value=text, min=0, max=3600))
    return value
