"""The hbctl command: parse the command line, dispatch to a handler and map errors to exit codes.

The exit code is 0 on success, 1 if the command was refused or failed, 2 for a usage error, 3 if no daemon answers, and
4 if permission is denied. An error is reported as one message on stderr (with --json, as an object on stdout), never as
a traceback. Slow imports are deferred until a command needs them.
"""

from __future__ import annotations

import argparse
import errno
import io
import os
import shlex
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

from hbcore import reopen_closed_streams
from hbcore.cli import parser
from hbcore.cli.hbctl import EXIT_CODES
from hbcore.messages import format_message, i18n

if TYPE_CHECKING:
    from hbcore.api.errors import ControlError

EXIT_OK, EXIT_FAILURE, EXIT_USAGE, EXIT_NO_DAEMON, EXIT_NOT_PERMITTED = range(5)
LOCAL_ONLY_COMMANDS = (
    "restart",
    "stop",
    "check",
    "init",
    "import",
    "explain",
    "doctor",
    "facts",
    "drill",
    "receive",
    "install-compat",
    "install-service",
    "firewall",
    "config",
    "key",
    "node",
    "alert",
    "replay",
    "install-monitoring",
)
# their output is read by another hbtui process, which expects English
UNTRANSLATED_COMMANDS = ("stdio", "receive", "facts")
_EXIT_INTERRUPTED = 130  # 128 + SIGINT, as in shells


def main(argv: Sequence[str] | None = None, tool: str = "hbctl") -> int:
    """Run hbctl and return its exit code.

    Args:
        argv: The arguments without the program name; None uses `sys.argv`.
        tool: The name under which the command was invoked, for messages and for the actor recorded in events.
    """
    reopen_closed_streams()
    if "HBCTL_COMPLETE" in os.environ:
        from hbcore.cli import completion

        return completion.main()
    arguments = list(sys.argv[1:] if argv is None else argv)
    i18n.set_language(os.environ)
    args = parser.parse_args(arguments)
    if args.json or args.command in UNTRANSLATED_COMMANDS:
        i18n.set_language({})
    args.tool = tool
    args.line = shlex.join([tool, *arguments])
    args.words = arguments[arguments.index("group") + 1 :] if args.command == "group" else []
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")  # the locale may be unable to encode bar charts and non-ASCII names
    try:
        return _dispatch(args)
    except KeyboardInterrupt:
        return _EXIT_INTERRUPTED
    except BrokenPipeError:
        _discard_stdout()  # the reader has exited, as in `hbctl watch | head`
        return EXIT_OK
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EIO, errno.EDQUOT, errno.EBADF):
            raise
        _discard_stdout()
        sys.stderr.write(f"{tool}: {format_message('output-failed', error=error.strerror)}\n")
        return EXIT_FAILURE


def _discard_stdout() -> None:
    """Redirect stdout to /dev/null, so that flushing it at exit does not fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)


def _dispatch(args: argparse.Namespace) -> int:
    from hbcore.api.errors import ControlError

    try:
        local_only = args.command in LOCAL_ONLY_COMMANDS or (args.command == "lvs" and args.act != "status")
        if local_only and (args.host or args.socket):
            raise ControlError("only-local", command=args.command)
        match args.command:
            case "group" if args.act in parser.GROUP_EDITS:
                raise NotImplementedError
            case "lvs" if args.act in parser.LVS_EDITS:
                raise NotImplementedError
            case "config":
                raise NotImplementedError
            case "node":
                raise NotImplementedError
            case "lvs" if args.act == "real-server":
                raise NotImplementedError
            case "key":
                raise NotImplementedError
            case "alert":
                raise NotImplementedError
            case "metrics":
                raise NotImplementedError
            case "health":
                raise NotImplementedError
            case "check":
                raise NotImplementedError
            case "init":
                raise NotImplementedError
            case "import":
                raise NotImplementedError
            case "explain":
                raise NotImplementedError
            case "doctor":
                raise NotImplementedError
            case "facts":
                raise NotImplementedError
            case "drill":
                raise NotImplementedError
            case "replay":
                raise NotImplementedError
            case "stdio":
                return _run_stdio(args)
            case "install-compat":
                raise NotImplementedError
            case "install-service":
                raise NotImplementedError
            case "install-monitoring":
                raise NotImplementedError
            case "firewall":
                raise NotImplementedError
            case "stop":
                raise NotImplementedError
            case "restart":
                raise NotImplementedError
            case "receive":
                raise NotImplementedError
            case _:
                return _run_api_command(args)
    except ControlError as error:
        return _report_error(args, error)
    except OSError as error:
        if error.filename is None:
            raise
        code = "path-denied" if error.errno in (errno.EACCES, errno.EPERM) else "path-failed"
        return _report_error(args, ControlError(code, path=error.filename, error=error.strerror))


def _edits_via_api(args: argparse.Namespace) -> bool:
    """True if a group edit must go through the API, because it targets Pacemaker, --host or --socket."""
    from hbcore.api.client.pacemaker_launcher import is_pacemaker_host

    return bool(args.host or args.socket) or (args.config == parser.get_default_config_dir() and is_pacemaker_host())


def _report_error(args: argparse.Namespace, error: ControlError) -> int:
    if args.json:
        from hbcore.cli.output import print_json

        print_json({"error": error.message})
    else:
        sys.stderr.write(f"{args.tool}: {error}\n")
    return EXIT_CODES.get(error.code, EXIT_FAILURE)


def _run_stdio(args: argparse.Namespace) -> int:
    raise NotImplementedError


def _run_api_command(args: argparse.Namespace) -> int:
    """Run a command whose handler is a coroutine that connects to the API."""
    raise NotImplementedError


if __name__ == "__main__":
    sys.exit(main())
