"""The command line of hbctl: its commands, flags and help.

Owns what can be typed. Invariant: global flags mean the same before and after the command, and a line that parses is
complete; nothing here needs the daemon or a slow import, so that --help answers at once.
Must not know what the commands do.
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
CLASSES = ("script", "lsb", "ocf", "systemd", "stonith")
ROLES = ("viewer", "operator", "admin")
PACEMAKERS = ("restart", "ban", "promote", "unmanage", "manage")  # what only Pacemaker can do with a group
RELATIONS = ("starts-after", "runs-with", "never-with")  # rules between groups, which only Pacemaker has
EDITS = ("add", "edit", "delete", "undo")  # of groups, in the files
LVS_EDITS = ("drain", "restore", "add", "remove")  # of real servers, in ldirectord.cf
_CHOICE = re.compile(r"invalid choice: '([^']*)' \(choose from (.*)\)")
_DEFAULTS = {"json": False, "socket": None, "host": None}


class Parser(argparse.ArgumentParser):
    misused = 2  # exit code

    def exit(self, status: int = 0, message: str | None = None) -> NoReturn:
        super().exit(self.misused if status == 2 else status, message)

    def error(self, message: str) -> NoReturn:
        """As argparse, with the nearest word named."""
        if found := _CHOICE.search(message):
            if now := COMMAND_EQUIVALENTS.get(found[1]):
                remark = f" ({_(now.remark)})" if now.remark else ""
                said = format_message(
                    "usage-formerly", given=found[1], of=now.software, line=now.replacement, remark=remark
                )
                self.exit(2, f"{self.prog}: {said}\n")
            known = re.findall(r"'([^']*)'", found[2])
            near = difflib.get_close_matches(found[1], known, 1)
            message = format_message("usage-none", given=found[1], known=", ".join(known))
            message = format_message("usage-nearest", given=found[1], nearest=near[0]) if near else message
        super().error(message)


def parse(argv: Sequence[str] | None) -> argparse.Namespace:
    """`command` is always set. Exits with 2 on a wrong line, 0 after --help and --version."""
    parser = build()
    found, rest = parser.parse_known_args(argv)
    if rest:
        _command(parser, found.command).error(format_message("usage-unknown", given=" ".join(rest)))
    for name, value in _DEFAULTS.items():
        if not hasattr(found, name):
            setattr(found, name, value)
    if found.socket and found.host:
        parser.error(format_message("usage-socket-or-host"))
    if found.command == "agents" and (found.act is None) != (found.agent is None):
        _command(parser, "agents").error(format_message("usage-agents-show"))
    if found.command in ("standby", "takeover"):
        _split_scope(_command(parser, found.command), found)
    return found


def _command(parser: Parser, name: str) -> Parser:
    """Its own parser, whose usage an error shows."""
    (commands,) = (action.choices for action in parser._actions if isinstance(action, argparse._SubParsersAction))
    return cast(Parser, commands[name])


def build() -> Parser:
    """All of it; also for the manual."""
    everywhere = Parser(add_help=False, argument_default=argparse.SUPPRESS)
    everywhere.add_argument("--socket", metavar="PATH", help=format_message("help-socket"))
    everywhere.add_argument("--host", metavar="[USER@]HOST", help=format_message("help-host"))
    everywhere.add_argument("--json", action="store_true", help=format_message("help-json"))

    parser = Parser(
        prog="hbctl",
        description=format_message("hbctl-about"),
        epilog=format_message("hbctl-epilog"),
        parents=[everywhere],
        allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--version", action="version", version=f"hbctl {__version__}", help=format_message("argparse-version")
    )
    commands = parser.add_subparsers(dest="command", metavar="COMMAND", required=True, parser_class=Parser)

    config = default_config()

    def command(name: str) -> Parser:
        text = format_message(f"help-{name}")
        return commands.add_parser(name, help=text, description=text, parents=[everywhere], allow_abbrev=False)

    command("status")
    events = command("events")
    events.add_argument("--since", metavar="T", help=format_message("help-since"))
    events.add_argument("--limit", metavar="N", type=_whole, default=100, help=format_message("help-limit"))
    command("watch")
    _monitoring(command)
    report = command("report")
    report.add_argument("--since", metavar="T", default="2h", help=format_message("help-report-since"))
    report.add_argument("--until", metavar="T", help=format_message("help-report-until"))
    report.add_argument("--output", metavar="FILE", help=format_message("help-report-output"))
    ack = command("ack")
    ack.add_argument("about", nargs="?", metavar="ALARM", default="", help=format_message("help-ack-about"))
    ack.add_argument("--reason", metavar="TEXT", default="", help=format_message("help-reason"))
    for name in ("standby", "takeover"):
        _acting(command(name)).add_argument(
            "words", nargs="*", metavar="[NODE] [SCOPE]", help=format_message("help-scope")
        )
    _acting(command("online")).add_argument("node", nargs="?", metavar="NODE", help=format_message("help-one-node"))
    command("whatif").add_argument("nodes", nargs="+", metavar="NODE", help=format_message("help-whatif-node"))
    maintenance = _acting(command("maintenance"))
    maintenance.add_argument(
        "act", choices=("on", "off"), metavar="on|off", help=format_message("help-maintenance-act")
    )
    maintenance.add_argument("node", nargs="?", metavar="NODE", help=format_message("help-maintenance-node"))
    _group(command("group"), everywhere, config)
    cleanup = _acting(command("cleanup"))
    cleanup.add_argument("resource", metavar="RESOURCE", help=format_message("help-resource"))
    cleanup.add_argument("--group", metavar="GROUP", help=format_message("help-resource-group"))
    output = command("output")
    output.add_argument("resource", metavar="RESOURCE", help=format_message("help-resource"))
    output.add_argument("--group", metavar="GROUP", help=format_message("help-resource-group"))
    output.add_argument("--operation", choices=OPERATIONS, help=format_message("help-operation"))
    agents = command("agents")
    agents.add_argument("act", nargs="?", choices=("show",), metavar="show", help=format_message("help-agents-show"))
    agents.add_argument("agent", nargs="?", metavar="AGENT", help=format_message("help-agent"))
    agents.add_argument("--class", choices=CLASSES, dest="kind", help=format_message("help-class"))
    fence = _acting(command("fence"))
    fence.add_argument("node", metavar="NODE", help=format_message("help-fence-node"))
    fence.add_argument("--confirm-off", action="store_true", help=format_message("help-confirm-off"))
    _cluster(command("cluster"), everywhere)
    check = command("check")
    check.add_argument("path", nargs="?", metavar="PATH", default=config, help=format_message("help-path"))
    check.add_argument("--node", metavar="N", help=format_message("help-check-node"))
    init = _asking(command("init"))
    init.add_argument("dir", nargs="?", metavar="DIR", default=config, help=format_message("help-init-dir"))
    command("explain").add_argument(
        "dir", nargs="?", metavar="DIR", default=config, help=format_message("help-explain-dir")
    )
    doctor = command("doctor")
    doctor.add_argument("--peer", nargs="?", const="", metavar="[USER@]HOST", help=format_message("help-doctor-peer"))
    doctor.add_argument("--config", metavar="DIR", default=config, help=format_message("help-drill-config"))
    command("facts")
    _history(command("config"), everywhere, config)
    _nodes(command("node"), everywhere, config)
    _lvs(command("lvs"), everywhere, config)
    alert = command("alert")
    alert.add_argument("act", choices=("test",), metavar="test", help=format_message("help-alert-test"))
    alert.add_argument("--config", metavar="DIR", default=config, help=format_message("help-drill-config"))
    key = command("key")
    key.add_argument("act", choices=("renew",), metavar="renew", help=format_message("help-key-renew"))
    key.add_argument("nodes", metavar="[USER@]HOST", nargs="*", help=format_message("help-key-nodes"))
    key.add_argument("--config", metavar="DIR", default=config, help=format_message("help-drill-config"))
    drill = command("drill")
    drill.add_argument("--seeds", metavar="N", type=_runs, default=200, help=format_message("help-seeds"))
    drill.add_argument("--config", metavar="DIR", default=config, help=format_message("help-drill-config"))
    replay = command("replay")
    replay.add_argument("file", nargs="?", metavar="FILE", help=format_message("help-replay-file"))
    replay.add_argument("--since", metavar="T", help=format_message("help-replay-since"))
    command("stdio").add_argument("--role", choices=ROLES, help=format_message("help-role"))
    command("receive")
    command("restart").add_argument("--by-systemd", action="store_true", help=format_message("help-by-systemd"))
    stop = command("stop")
    stop.add_argument("--dry-run", action="store_true", help=format_message("help-dry-run"))
    stop.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))
    stop.add_argument("--force", action="store_true", help=format_message("help-stop-force"))
    stop.add_argument(
        "--timeout", metavar="SECONDS", type=_seconds, default=300.0, help=format_message("help-stop-timeout")
    )
    _installing(command("install-compat"))
    service = _installing(command("install-service"))
    service.add_argument("--print", action="store_true", help=format_message("help-print"))
    service.add_argument("--pacemaker", action="store_true", help=format_message("help-service-pacemaker"))
    _installing(command("install-monitoring"))
    firewall = command("firewall")
    firewall.add_argument("--config", metavar="DIR", default=config, help=format_message("help-drill-config"))
    return parser


def default_config() -> str:
    return os.environ.get("HBCORE_CONFIG", "/etc/ha.d")


def _asking(parser: Parser) -> Parser:
    """What only a person knows; init finds out the rest."""
    parser.add_argument("--peer", metavar="NAME", action="append", help=format_message("help-init-peer"))
    parser.add_argument("--witness", metavar="NAME", action="append", help=format_message("help-init-witness"))
    parser.add_argument("--peer-address", metavar="IP", action="append", help=format_message("help-init-peer-address"))
    parser.add_argument("--address", metavar="IP[/MASK[/DEVICE]]", help=format_message("help-init-address"))
    parser.add_argument("--service", metavar="SCRIPT", action="append", help=format_message("help-init-service"))
    parser.add_argument("--device", metavar="DEVICE", action="append", help=format_message("help-init-device"))
    parser.add_argument("--ping", metavar="IP", help=format_message("help-init-ping"))
    parser.add_argument("--node", metavar="NAME", help=format_message("help-init-node"))
    return parser


def _acting(parser: Parser) -> Parser:
    parser.add_argument("--dry-run", action="store_true", help=format_message("help-dry-run"))
    parser.add_argument("--wait", action="store_true", default=True, help=format_message("help-wait"))
    parser.add_argument("--no-wait", action="store_false", dest="wait", help=format_message("help-no-wait"))
    parser.add_argument(
        "--timeout", metavar="SECONDS", type=_seconds, default=60.0, help=format_message("help-timeout")
    )
    parser.add_argument("--reason", metavar="TEXT", default="", help=format_message("help-reason"))
    parser.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))
    return parser


def _cluster(parser: Parser, everywhere: Parser) -> None:
    """Add the commands that act on the cluster as a whole."""
    acts = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=Parser)
    text = format_message("help-cluster-force-quorum")
    _acting(acts.add_parser("force-quorum", help=text, description=text, parents=[everywhere], allow_abbrev=False))


def _group(parser: Parser, everywhere: Parser, config: str) -> None:
    """Acts on a running group, and on groups in the files."""
    acts = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=Parser)

    def act(name: str) -> Parser:
        text = format_message(f"help-group-{name}")
        return acts.add_parser(name, help=text, description=text, parents=[everywhere], allow_abbrev=False)

    for name in ("start", "stop", "move", "clear", *PACEMAKERS):
        made = _acting(act(name))
        made.add_argument("group", metavar="GROUP", help=format_message("help-group-name"))
        made.add_argument("node", nargs="?", metavar="NODE", help=format_message("help-group-node"))
    add, edit, delete, __ = (_writing(act(name), config) for name in EDITS)
    add.add_argument("resources", nargs="+", metavar="RESOURCE", help=format_message("help-group-resource"))
    for made in (edit, delete):
        made.add_argument("group", metavar="GROUP", help=format_message("help-group-name"))
    for made in (add, edit):
        made.add_argument("--home", metavar="NODE", help=format_message("help-group-home"))
        made.add_argument("--name", metavar="NAME", help=format_message("help-group-title"))
        made.add_argument("--note", metavar="TEXT", help=format_message("help-group-note"))
        made.add_argument(
            "--weight", choices=("light", "heavy", "auto"), default="", help=format_message("help-group-weight")
        )
        if made is add:
            made.add_argument("--servers", metavar="SERVER,...", default="", help=format_message("help-group-servers"))
        for relation in RELATIONS:
            made.add_argument(f"--{relation}", metavar="GROUP", help=format_message(f"help-group-{relation}"))
        made.add_argument("--care", metavar="CARE", action="append", default=[], help=format_message("help-group-care"))
    edit.add_argument("--add", metavar="RESOURCE", action=_Adding, default=[], help=format_message("help-group-more"))
    edit.add_argument("--after", metavar="RESOURCE", action=_Adding, help=format_message("help-group-after"))
    edit.add_argument(
        "--set",
        metavar=("OLD", "NEW"),
        nargs=2,
        action="append",
        default=[],
        dest="changed",
        help=format_message("help-group-set"),
    )
    edit.add_argument("--drop", metavar="RESOURCE", action="append", default=[], help=format_message("help-group-drop"))
    delete.add_argument("--keep-comments", action="store_true", help=format_message("help-group-comments"))


class _Adding(argparse.Action):
    """`--add WORD [--after WORD]`, as a list of pairs."""

    def __call__(self, parser: argparse.ArgumentParser, found: argparse.Namespace, value: object, *__: object) -> None:
        added = [*found.add]
        if self.dest == "add":
            added.append((value, None))
        elif added:
            added[-1] = (added[-1][0], value)
        else:
            parser.error(format_message("usage-after"))
        found.add = added


def _monitoring(command: Callable[[str], Parser]) -> None:
    """What other monitoring asks."""
    way = command("metrics").add_mutually_exclusive_group()
    way.add_argument("--output", metavar="FILE", help=format_message("help-metrics-output"))
    way.add_argument("--listen", metavar="ADDRESS:PORT", type=_door, help=format_message("help-metrics-listen"))
    command("health").misused = 3  # "unknown" for Nagios, to which 2 is "critical"


def _nodes(parser: Parser, everywhere: Parser, config: str) -> None:
    """The list of nodes."""
    acts = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=Parser)
    for name in ("add", "remove", "replace", "cancel"):
        text = format_message(f"help-node-{name}")
        made = acts.add_parser(name, help=text, description=text, parents=[everywhere], allow_abbrev=False)
        if name in ("remove", "replace"):
            made.add_argument("node", metavar="NODE", help=format_message("help-node-old"))
            made.add_argument(
                "--old-address", metavar="IP", action="append", help=format_message("help-node-old-address")
            )
        if name in ("add", "replace"):
            made.add_argument("new", metavar="[USER@]NODE", help=format_message("help-node-new"))
            made.add_argument(
                "--ucast",
                metavar=("DEVICE", "ADDRESS"),
                nargs=2,
                action="append",
                help=format_message("help-node-ucast"),
            )
            made.add_argument("--no-copy", action="store_true", help=format_message("help-node-no-copy"))
        if name == "add":
            made.add_argument("--witness", action="store_true", help=format_message("help-node-witness"))
        _writing(made, config)


def _lvs(parser: Parser, everywhere: Parser, config: str) -> None:
    acts = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=Parser)

    def act(name: str) -> Parser:
        text = format_message(f"help-lvs-{name}")
        return acts.add_parser(name, help=text, description=text, parents=[everywhere], allow_abbrev=False)

    act("status")
    for name in LVS_EDITS:
        made = _writing(act(name), config)
        server, service = (
            ("help-lvs-new", "help-lvs-where") if name == "add" else ("help-lvs-server", "help-lvs-service")
        )
        made.add_argument("server", metavar="SERVER", help=format_message(server))
        made.add_argument("--service", metavar="ADDRESS:PORT", default="", help=format_message(service))
        if name == "add":
            made.add_argument("--weight", metavar="N", type=_whole, default=0, help=format_message("help-lvs-weight"))
            made.add_argument(
                "--forward", choices=("gate", "masq", "ipip"), default="", help=format_message("help-lvs-forward")
            )
    made = act("real-server")
    made.add_argument("address", metavar="ADDRESS", type=_address, help=format_message("help-lvs-address"))
    made.add_argument("--undo", action="store_true", help=format_message("help-lvs-undo"))
    made.add_argument("--dry-run", action="store_true", help=format_message("help-dry-run"))
    made.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))


def _history(parser: Parser, everywhere: Parser, config: str) -> None:
    acts = parser.add_subparsers(dest="act", metavar="ACT", required=True, parser_class=Parser)
    for name in ("history", "show", "diff", "rollback", "copy"):
        text = format_message(f"help-config-{name}")
        made = acts.add_parser(name, help=text, description=text, parents=[everywhere], allow_abbrev=False)
        if name == "copy":
            made.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))
            made.add_argument("nodes", metavar="NODE", nargs="*", help=format_message("help-config-copy-nodes"))
        elif name != "history":
            made.add_argument("version", metavar="N", type=_whole, help=format_message("help-version"))
        if name == "rollback":
            _writing(made, config)
        else:
            made.add_argument("--config", metavar="DIR", default=config, help=format_message("help-drill-config"))


def _writing(parser: Parser, config: str) -> Parser:
    """What changes the files of a configuration."""
    parser.add_argument("--config", metavar="DIR", default=config, help=format_message("help-drill-config"))
    parser.add_argument("--dry-run", action="store_true", help=format_message("help-dry-write"))
    parser.add_argument("--only-here", action="store_true", help=format_message("help-only-here"))
    parser.add_argument("--reason", metavar="TEXT", default="", help=format_message("help-reason-kept"))
    parser.add_argument("--yes", "-y", action="store_true", help=format_message("help-yes"))
    return parser


def _installing(parser: Parser) -> Parser:
    parser.add_argument("--prefix", metavar="DIR", default="/", help=format_message("help-prefix"))
    parser.add_argument("--remove", action="store_true", help=format_message("help-remove"))
    return parser


def _split_scope(parser: Parser, found: argparse.Namespace) -> None:
    """`standby`, `standby NODE`, `standby foreign`, `standby NODE foreign`: as hb_standby was typed; takeover
    likewise.
    """
    words = list(found.words)
    found.node = words.pop(0) if words and (len(words) > 1 or words[0] not in SCOPES) else None
    found.scope = words.pop(0) if words else "all"
    if words or found.scope not in SCOPES:
        given = words[0] if words else found.scope
        near = difflib.get_close_matches(given, SCOPES, 1, 0.4)
        parser.error(format_message("usage-scope", given=given, nearest=near[0] if near else "|".join(SCOPES)))


def _whole(text: str) -> int:
    value = int(text) if text.isascii() and text.isdigit() else 0
    if not 1 <= value <= 1000:
        raise argparse.ArgumentTypeError(format_message("usage-range", given=text, least=1, most=1000))
    return value


def _runs(text: str) -> int:
    value = int(text) if text.isascii() and text.isdigit() else 0
    if not 1 <= value <= 1_000_000:
        raise argparse.ArgumentTypeError(format_message("usage-range", given=text, least=1, most=1_000_000))
    return value


def _address(text: str) -> str:
    """As the kernel writes it."""
    from ipaddress import ip_address

    try:
        found = ip_address(text)
    except ValueError:
        found = ip_address("::")
    if found.is_unspecified or found.is_loopback or found.is_link_local or found.is_multicast:
        raise argparse.ArgumentTypeError(format_message("usage-lvs-address", given=text))
    return str(found)


def _door(text: str) -> tuple[str, int]:
    """Port 0: any that is free."""
    from ipaddress import ip_address

    host, __, port = text.rpartition(":")
    try:
        found = str(ip_address(host.removeprefix("[").removesuffix("]")))
        if port.isascii() and port.isdigit() and int(port) < 65536:
            return found, int(port)
    except ValueError:
        pass
    raise argparse.ArgumentTypeError(format_message("usage-listen", given=text))


def _seconds(text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = 0.0
    if not 0 < value <= 3600:
        raise argparse.ArgumentTypeError(format_message("usage-range", given=text, least=0, most=3600))
    return value
