"""Run a command of `hbcore.cli.tree` and map errors to exit codes.

The exit code is 0 on success, 1 if the command was refused or failed, 2 for a usage error, 3 if no daemon answers, and
4 if permission is denied. An error is reported as one message on stderr (with --json, as an object on stdout), never as
a traceback.
"""

from __future__ import annotations

import errno
import io
import os
import sys

import click

from hbcore.api.errors import ControlError
from hbcore.cli import command_group, tree
from hbcore.cli.command import Invocation
from hbcore.cli.output import (
    EXIT_CODES,
    EXIT_FAILURE,
    EXIT_NO_DAEMON,
    EXIT_OK,
    EXIT_USAGE,
    print_json,
    print_notice,
)
from hbcore.messages import format_message, i18n

_EXIT_INTERRUPTED = 130  # 128 + SIGINT, as in shells
_EXIT_NAGIOS_UNKNOWN = 3
# The package scripts run these on Pacemaker hosts too, and must learn that there is no hbcored.
_DAEMON_COMMANDS = ("cluster stop", "system reload")


def run(arguments: list[str], tool: str, *, is_routine: bool) -> int:
    """Do the work of `hbcore.cli.hbctl.main`."""
    i18n.set_language({} if "--json" in arguments else os.environ)  # programs that read JSON expect English
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")  # the locale may be unable to encode bar charts and non-ASCII names
    if i18n.is_translating():
        i18n.patch_click()
    try:
        if instruction := os.environ.get(tree.COMPLETE_ENV_VAR):
            from hbcore.cli import completion

            return completion.run_instruction(instruction)
        return _run_command(Invocation(tool=tool, is_routine=is_routine), arguments)
    except KeyboardInterrupt:
        return _EXIT_INTERRUPTED
    except BrokenPipeError:
        _discard_stdout()  # the reader has exited, as in `hbctl events --follow | head`
        return EXIT_OK
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EIO, errno.EDQUOT, errno.EBADF):
            raise
        _discard_stdout()
        sys.stderr.write(f"{tool}: {format_message('output-failed', error=error.strerror)}\n")
        return EXIT_FAILURE


def _run_command(invocation: Invocation, arguments: list[str]) -> int:
    root = command_group.CommandGroup()
    try:
        with root.make_context("hbctl", list(arguments), obj=invocation) as ctx:
            return int(root.invoke(ctx))
    except click.exceptions.Exit as finished:  # after --help or --version
        return finished.exit_code
    except click.UsageError as error:
        return _report_usage_error(invocation, arguments, error)
    except ControlError as error:
        return _report_error(invocation, error)
    except UnicodeEncodeError as error:  # an argument is not UTF-8, so no request can carry it
        return _report_error(invocation, ControlError("draft-invalid", reason=error))
    except OSError as error:
        if error.filename is None:
            raise
        return _report_error(invocation, ControlError.from_os_error(error))


def _report_usage_error(invocation: Invocation, arguments: list[str], error: click.UsageError) -> int:
    from hbcore.cli import usage

    path, _ = tree.split_command(arguments)
    if "--json" in arguments:  # parsing may have failed before it reached the option
        print_json({"error": ControlError("usage-error", reason=usage.explain_error(error)).message})
    elif isinstance(error, click.exceptions.NoArgsIsHelpError):
        print_notice(error.format_message())
    else:
        print_notice("\n".join([f"{invocation.tool}: {usage.explain_error(error)}", *usage.format_advice(error, path)]))
    return _EXIT_NAGIOS_UNKNOWN if path == "health" else EXIT_USAGE


def _report_error(invocation: Invocation, error: ControlError) -> int:
    if invocation.json:
        print_json({"error": error.message})
    else:
        print_notice(f"{invocation.tool}: {error}")
    if error.code == "command-needs-hbcored" and invocation.command in _DAEMON_COMMANDS:
        return EXIT_NO_DAEMON
    return EXIT_CODES.get(error.code, EXIT_FAILURE)


def _discard_stdout() -> None:
    """Redirect stdout to /dev/null, so that flushing it at exit does not fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
