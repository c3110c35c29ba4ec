"""The hbctl command: run a command of `hbcore.cli.tree` and map errors to exit codes.

The exit code is 0 on success, 1 if the command was refused or failed, 2 for a usage error, 3 if no daemon answers, and
4 if permission is denied. An error is reported as one message on stderr (with --json, as an object on stdout), never as
a traceback.
"""

from __future__ import annotations

import atexit
import errno
import gc
import io
import os
import sys
from collections.abc import Sequence

import click

from hbcore import reopen_closed_streams
from hbcore.api.errors import ControlError
from hbcore.cli import tree
from hbcore.cli.command import Invocation
from hbcore.cli.output import (
    EXIT_FAILURE,
    EXIT_NO_DAEMON,
    EXIT_NOT_PERMITTED,
    EXIT_OK,
    EXIT_USAGE,
    print_json,
    print_notice,
)
from hbcore.messages import format_message, i18n

_EXIT_INTERRUPTED = 130  # 128 + SIGINT, as in shells
_EXIT_NAGIOS_UNKNOWN = 3
_GC_THRESHOLD = 100_000  # new objects between collections
# The package scripts run these on Pacemaker hosts too, and must learn that there is no hbcored.
_DAEMON_COMMANDS = ("cluster stop", "system reload")
_LONG_COMMANDS = ("cluster", "node", "system", "group test", "drbd recover", *tree.HIDDEN)
_LONG_OPTIONS = ("--watch", "-w", "--follow", "-f", "--listen")

EXIT_CODES = {
    "bad-target": EXIT_USAGE,
    "bad-time": EXIT_USAGE,
    "config-dir-not-accepted": EXIT_USAGE,
    "not-a-config-file": EXIT_USAGE,
    "only-local": EXIT_USAGE,
    "service-via-socket": EXIT_USAGE,
    "usage-lvs-address": EXIT_USAGE,
    "password-in-arguments": EXIT_USAGE,
    "import-usage-source": EXIT_USAGE,
    "import-usage-peer": EXIT_USAGE,
    "import-usage-duplicate": EXIT_USAGE,
    "export-address-syntax": EXIT_USAGE,
    "export-address-mismatch": EXIT_USAGE,
    "init-no-peer": EXIT_USAGE,
    "init-peer-self": EXIT_USAGE,
    "init-option": EXIT_USAGE,
    "init-no-device": EXIT_USAGE,
    "init-device": EXIT_USAGE,
    "init-peer-not-on-subnet": EXIT_USAGE,
    "init-vip-not-on-subnet": EXIT_USAGE,
    "setup-too-few": EXIT_USAGE,
    "setup-no-group": EXIT_USAGE,
    "no-such-path": EXIT_USAGE,
    "control-path-long": EXIT_USAGE,
    "no-daemon": EXIT_NO_DAEMON,
    "no-remote-daemon": EXIT_NO_DAEMON,
    "pcmk-stopped": EXIT_NO_DAEMON,
    "pcmk-not-permitted": EXIT_NOT_PERMITTED,
    "no-response": EXIT_NO_DAEMON,
    "not-permitted": EXIT_NOT_PERMITTED,
    "path-denied": EXIT_NOT_PERMITTED,
    "remote-not-permitted": EXIT_NOT_PERMITTED,
    "role-too-low": EXIT_NOT_PERMITTED,
    "socket-not-permitted": EXIT_NOT_PERMITTED,
    "ssh-auth": EXIT_NOT_PERMITTED,
    "sudo-failed": EXIT_NOT_PERMITTED,
}


def main(argv: Sequence[str] | None = None, tool: str = "hbctl", *, is_routine: bool = False) -> int:
    """Run hbctl and return its exit code.

    Args:
        argv: The arguments without the program name; None uses `sys.argv`.
        tool: The name under which the command was invoked, for messages and for the actor recorded in events.
        is_routine: See `Invocation.is_routine`.
    """
    reopen_closed_streams()
    if argv is None:  # in a process of its own, collections would mostly scan the imported modules
        gc.set_threshold(_GC_THRESHOLD)
        atexit.register(gc.freeze)
        _defer_imports(sys.argv[1:])
    arguments = list(sys.argv[1:] if argv is None else argv)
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


def _defer_imports(arguments: list[str]) -> None:
    """Load each of hbcore's remaining modules only when it is used (PEP 810), unless the command may run for long.

    Importing takes most of a short command's time. A long one may outlast an upgrade, after which it would combine its
    modules with newer ones. Libraries may rely on the side effects of their imports, so those are not deferred.
    """
    path, _ = tree.split_command(arguments)
    is_long = path.startswith(_LONG_COMMANDS) or any(word.startswith(_LONG_OPTIONS) for word in arguments)
    if sys.version_info >= (3, 15) and path in tree.COMMANDS and not is_long:
        # The filter also cancels the standard library's own lazy imports. The slow ones are asyncio's, and _colorize.
        import asyncio  # noqa: F401

        sys.set_lazy_imports_filter(lambda importer, name, _: importer.startswith("hbcore.") or name == "_colorize")
        sys.set_lazy_imports("all")


def _run_command(invocation: Invocation, arguments: list[str]) -> int:
    root = tree.CommandGroup()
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


if __name__ == "__main__":
    sys.exit(main())
