"""The `hbtui` command: parse the arguments and start the TUI, the text output or the demo.

Textual is imported only when the TUI starts, so that --help and --once respond quickly. Without a terminal, the output
is plain text.

Exit status: 0 ok; 1 warning; 2 critical, daemon unreachable or usage error; 3 unknown. A non-interactive demo exits
with the lab's status.
"""

from __future__ import annotations

import argparse
import contextlib
import gc
import logging
import os
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from hbcore import __version__, python_argv, reopen_closed_streams
from hbcore.messages import format_message, i18n
from hbtui.demo_command import DEFAULT_NODE_COUNT, build_lab_command

SCENARIOS = ("failover",)
MAX_DEMO_NODES = 7  # more nodes would only slow each other down


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="hbtui",
        description=format_message("hbtui-about"),
        epilog=format_message("hbtui-epilog"),
    )
    parser.add_argument("targets", nargs="*", metavar="TARGET")
    parser.add_argument("--socket", type=Path, metavar="PATH", help=format_message("hbtui-help-socket"))
    parser.add_argument(
        "--demo", nargs="?", const=SCENARIOS[0], metavar="SCENARIO", help=format_message("hbtui-help-demo")
    )
    parser.add_argument(
        "--engine", choices=("hbcore", "pacemaker"), default="hbcore", help=format_message("hbtui-help-engine")
    )
    parser.add_argument(
        "--nodes",
        type=int,
        choices=range(2, MAX_DEMO_NODES + 1),
        default=DEFAULT_NODE_COUNT,
        metavar="N",
        help=format_message("hbtui-help-nodes", max=MAX_DEMO_NODES),
    )
    output_group = parser.add_mutually_exclusive_group()
    output_group.add_argument("--once", action="store_true", help=format_message("hbtui-help-once"))
    output_group.add_argument("--json", action="store_true", help=format_message("hbtui-help-json"))
    parser.add_argument("--ascii", action="store_true", help=format_message("hbtui-help-ascii"))
    parser.add_argument("--viewer", action="store_true", help=format_message("hbtui-help-viewer"))
    parser.add_argument("--sudo", action="store_true", help=format_message("hbtui-help-sudo"))
    parser.add_argument(
        "--version", action="version", version=f"hbtui {__version__}", help=format_message("argparse-version")
    )
    return parser


def _is_in_background() -> bool:
    """True if this is a background job, which the kernel would stop as soon as it reads from the terminal."""
    try:
        return os.tcgetpgrp(sys.stdin.fileno()) != os.getpgrp()
    except OSError:  # stdin is a terminal, but not the controlling one
        return False


def _resolve_targets(targets: Sequence[str]) -> Sequence[str]:
    """Return the nodes of a saved cluster if its name is the only target; otherwise, `targets`."""
    from hbtui import settings

    return settings.load(settings.default_path()).clusters.get(targets[0], targets) if len(targets) == 1 else targets


def _enable_sudo(targets: Sequence[str], arguments: Sequence[str]) -> None:
    """Make every SSH connection use sudo. If all targets are local, replace this process with one that runs as root.

    A mixture of local and SSH targets is refused, because root would not have the user's SSH keys and known hosts.

    A local sudo may ask for a password, which is possible only before the TUI takes over the terminal.
    """
    from hbcore.api.client.public import ControlError, build_remote_command, build_sudo_argv, parse_target

    if (saved := _resolve_targets(targets)) != targets:
        # root does not have the user's saved clusters
        arguments, targets = [*(argument for argument in arguments if argument != targets[0]), *saved], saved
    os.environ["HBCORE_REMOTE"] = build_remote_command("", sudo=True).rstrip()
    with contextlib.suppress(ControlError):  # an invalid target is reported when connecting
        local = [parse_target(target).is_local for target in targets]
        if os.geteuid() != 0 and any(local):
            if not all(local):
                print(f"hbtui: {format_message('tui-sudo-mixed')}", file=sys.stderr)
                sys.exit(2)
            try:
                os.execvp("sudo", [*build_sudo_argv(), *python_argv("hbtui", *arguments)])
            except FileNotFoundError:
                print(f"hbtui: {format_message('no-sudo')}", file=sys.stderr)
                sys.exit(2)


def main(argv: Sequence[str] | None = None) -> int:
    """Run hbtui and return its exit status."""
    reopen_closed_streams()
    raw_args = sys.argv[1:] if argv is None else argv
    i18n.set_language({} if "--json" in raw_args else os.environ)
    args = build_parser().parse_args(raw_args)
    interactive = sys.stdin.isatty() and sys.stdout.isatty() and not args.once and not args.json
    if args.demo is not None:
        if error := _check_demo(args, interactive=interactive):
            print(error, file=sys.stderr)
            return 2
        if not interactive:
            json_args = ["--json"] if args.json else []
            os.execv(sys.executable, [*build_lab_command(args.engine, args.nodes), "--once", *json_args])
    if args.socket is not None:
        args.targets.insert(0, str(args.socket.absolute()))
    targets = args.targets or [""]
    if args.sudo and args.demo is None:
        _enable_sudo(targets, raw_args)
    targets = list(_resolve_targets(targets))
    if not interactive:
        from hbtui import text_mode

        return text_mode.run(targets, args.json)
    if error := _check_terminal():
        print(error, file=sys.stderr)
        return 2
    return _run_tui(args, raw_args, targets)


def _check_demo(args: argparse.Namespace, *, interactive: bool) -> str:
    """Return why the requested demo cannot run, or ""."""
    if args.demo not in SCENARIOS:
        return format_message("tui-demo-scenarios", scenario=args.demo, known=", ".join(SCENARIOS))
    if args.engine != "pacemaker":
        return ""
    if not interactive:
        return format_message("tui-demo-pacemaker-once")
    if os.geteuid() != 0 or shutil.which("pacemakerd") is None:
        return format_message("tui-demo-pacemaker")
    return ""


def _check_terminal() -> str:
    """Return why the TUI cannot use the terminal, or ""."""
    term = os.environ.get("TERM", "")
    if term in ("", "dumb", "unknown"):
        return format_message("tui-dumb-terminal", term=term or '""')
    if _is_in_background():
        return format_message("tui-background")
    return ""


def _run_tui(args: argparse.Namespace, raw_args: Sequence[str], targets: list[str]) -> int:
    gc.disable()  # imports create little garbage, and collecting during them delays the first screen
    from hbtui.views.glyphs import select_glyphs

    glyphs = select_glyphs("ascii" if args.ascii else "auto", sys.stdout.encoding)
    logging.getLogger().addHandler(logging.NullHandler())  # keep libraries' log messages off the screen
    from hbcore.api.client.public import ControlError, parse_target
    from hbcore.api.schema.base import Role
    from hbtui import settings
    from hbtui.terminal import hangup, job_control
    from screens.app import run

    gc.freeze()
    gc.enable()
    hangup.start_watcher(sys.stdout.fileno())
    try:
        role: Role | None = "viewer" if args.viewer else None
        demo_command = () if args.demo is None else build_lab_command(args.engine, args.nodes)
        local_socket = parse_target(None).socket
        welcome = not demo_command and not args.targets and not os.path.exists(local_socket or "")
        user_settings = settings.load(settings.default_path())
        if not args.ascii and not os.environ.get("HBTUI_GLYPHS") and user_settings.glyphs != "auto":
            glyphs = select_glyphs(user_settings.glyphs)
        status = run(
            targets,
            user_settings,
            glyphs,
            demo_command=demo_command,
            role=role,
            no_color="NO_COLOR" in os.environ,
            welcome=welcome,
        )
        if status == job_control.RESTART_WITH_SUDO:
            _enable_sudo([""], [*raw_args, "--sudo"])
        return status
    except ControlError as error:
        print(f"hbtui: {error}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
