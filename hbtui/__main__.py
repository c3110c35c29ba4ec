"""hbtui: the window's command line.

Owns the arguments and the choice between screen, text and demo. Invariant: Textual is imported only when a screen
will be shown, so that --help and --once answer at once; without a terminal nothing but text is written.
Must not know what a screen shows.

Exit status: 0 ok, 1 warning, 2 critical, no daemon or wrong use, 3 unknown; of the demo without a screen, the lab's.
"""

from __future__ import annotations

import argparse
import logging
import os
import shutil
import sys
from collections.abc import Sequence

from hbcore import __version__, python_argv, reopen_closed_streams
from hbcore.messages import format_message, i18n

SCENARIOS = ("failover",)
MOST = 7  # nodes of a demo: more would only slow one another down


def names(count: int) -> str:
    """Of the demo's nodes, by commas."""
    return ",".join(f"node{number}" for number in range(1, count + 1))


def parser() -> argparse.ArgumentParser:
    made = argparse.ArgumentParser(
        prog="hbtui",
        description=format_message("hbtui-about"),
        epilog=format_message("hbtui-epilog"),
    )
    made.add_argument("targets", nargs="*", metavar="TARGET")
    made.add_argument(
        "--demo", nargs="?", const=SCENARIOS[0], metavar="SCENARIO", help=format_message("hbtui-help-demo")
    )
    made.add_argument(
        "--engine", choices=("hbcore", "pacemaker"), default="hbcore", help=format_message("hbtui-help-engine")
    )
    made.add_argument(
        "--nodes", type=int, choices=range(2, MOST + 1), default=2, metavar="N",
        help=format_message("hbtui-help-nodes", most=MOST),
    )  # fmt: skip
    how = made.add_mutually_exclusive_group()
    how.add_argument("--once", action="store_true", help=format_message("hbtui-help-once"))
    how.add_argument("--json", action="store_true", help=format_message("hbtui-help-json"))
    made.add_argument("--ascii", action="store_true", help=format_message("hbtui-help-ascii"))
    made.add_argument("--viewer", action="store_true", help=format_message("hbtui-help-viewer"))
    made.add_argument(
        "--version", action="version", version=f"hbtui {__version__}", help=format_message("argparse-version")
    )
    return made


def _in_background() -> bool:
    """The kernel would stop this process at its first look at the keyboard."""
    try:
        return os.tcgetpgrp(sys.stdin.fileno()) != os.getpgrp()
    except OSError:  # a terminal, but not the one that controls us
        return False


def main(argv: Sequence[str] | None = None) -> int:
    """The process's exit status."""
    reopen_closed_streams()
    typed = sys.argv[1:] if argv is None else argv
    i18n.set_language({} if "--json" in typed else os.environ)
    arguments = parser().parse_args(typed)
    screen = sys.stdin.isatty() and sys.stdout.isatty() and not arguments.once and not arguments.json
    if arguments.demo is not None:
        if arguments.demo not in SCENARIOS:
            print(
                format_message("tui-demo-scenarios", scenario=arguments.demo, known=", ".join(SCENARIOS)),
                file=sys.stderr,
            )
            return 2
        if arguments.engine == "pacemaker" and (os.geteuid() != 0 or shutil.which("pacemakerd") is None):
            print(format_message("tui-demo-pacemaker"), file=sys.stderr)
            return 2
        if not screen:
            as_json = ["--json"] if arguments.json else []
            named = ["--nodes", names(arguments.nodes)] if arguments.nodes > 2 else []
            os.execv(sys.executable, python_argv("hbcore.lab", "--demo", "--once", *as_json, *named))
    targets = arguments.targets or [""]
    if not screen:
        from hbtui import text_mode

        return text_mode.run(targets, arguments.json)
    from hbtui.views.glyphs import choose

    glyphs = choose("ascii" if arguments.ascii else "auto", sys.stdout.encoding)
    term = os.environ.get("TERM", "")
    if term in ("", "dumb", "unknown"):
        print(format_message("tui-dumb", term=term or '""'), file=sys.stderr)
        return 2
    if _in_background():
        print(format_message("tui-background"), file=sys.stderr)
        return 2
    logging.getLogger().addHandler(logging.NullHandler())  # a library's complaint must not land on the screen
    from hbcore.api.client.public import ControlError, parse_target
    from hbcore.api.schema import Role
    from hbtui import settings
    from hbtui.app import run
    from hbtui.terminal import hangup

    hangup.watch(sys.stdout.fileno())
    try:
        role: Role | None = "viewer" if arguments.viewer else None
        demo = "" if arguments.demo is None else str(arguments.engine)
        nodes = names(arguments.nodes) if arguments.nodes > 2 else ""
        here = parse_target(None).socket
        welcome = not demo and not arguments.targets and not (here is not None and here.exists())
        liked = settings.load(settings.place())
        if len(targets) == 1:
            targets = liked.clusters.get(targets[0], targets)
        if not arguments.ascii and not os.environ.get("HBTUI_GLYPHS") and liked.glyphs != "auto":
            glyphs = choose(liked.glyphs)
        return run(
            targets,
            liked,
            glyphs,
            demo=demo,
            nodes=nodes,
            role=role,
            no_color="NO_COLOR" in os.environ,
            welcome=welcome,
        )
    except ControlError as error:
        print(f"hbtui: {error}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
