"""hbctl: the cluster from a command line and from scripts.

Owns the way from a line to an exit code. Invariant: 0 done, 1 refused or failed, 2 usage, 3 no daemon, 4 not permitted;
an error is one sentence on standard error (with --json an object on standard output), never a traceback.
Must not know the daemon; slow imports happen only where a command needs them.
"""

from __future__ import annotations

import argparse
import errno
import io
import os
import shlex
import signal
import sys
from collections.abc import Coroutine, Sequence
from typing import TYPE_CHECKING

from hbcore import reopen_closed_streams
from hbcore.cli import parser
from hbcore.messages import format_message, i18n

if TYPE_CHECKING:
    from hbcore.api.errors import ControlError

DONE, FAILED, USAGE, NO_DAEMON, NOT_PERMITTED = range(5)
ONLY_HERE = (
    "restart", "stop", "check", "init", "explain", "doctor", "facts", "drill", "receive", "install-compat",
    "install-service", "firewall", "config", "key", "node", "alert", "replay", "install-monitoring",
)  # fmt: skip
FOR_PROGRAMS = ("stdio", "receive", "facts")  # the other end is one of ours, and knows English sentences
_INTERRUPTED = 130  # as shells say of SIGINT

EXITS = {
    "bad-target": USAGE,
    "bad-time": USAGE,
    "not-a-part": USAGE,
    "only-here": USAGE,
    "init-no-peer": USAGE,
    "init-peer-self": USAGE,
    "init-option": USAGE,
    "init-no-device": USAGE,
    "init-device": USAGE,
    "init-peer-far": USAGE,
    "init-far": USAGE,
    "no-such-path": USAGE,
    "control-path-long": USAGE,
    "no-daemon": NO_DAEMON,
    "no-daemon-there": NO_DAEMON,
    "pcmk-stopped": NO_DAEMON,
    "pcmk-not-permitted": NOT_PERMITTED,
    "no-answer": NO_DAEMON,
    "not-permitted": NOT_PERMITTED,
    "path-denied": NOT_PERMITTED,
    "not-permitted-there": NOT_PERMITTED,
    "role-too-low": NOT_PERMITTED,
    "socket-not-permitted": NOT_PERMITTED,
    "ssh-auth": NOT_PERMITTED,
}


def main(argv: Sequence[str] | None = None, tool: str = "hbctl") -> int:
    """`tool`: the name it was called by, for messages and the event's actor."""
    reopen_closed_streams()
    if "HBCTL_COMPLETE" in os.environ:
        from hbcore.cli import completion

        return completion.main()
    typed = list(sys.argv[1:] if argv is None else argv)
    i18n.set_language(os.environ)
    if any("=-" in word for word in typed):
        from hbcore.cli import passwords

        typed = passwords.filled_in(typed)
    args = parser.parse(typed)
    if args.json or args.command in FOR_PROGRAMS:
        i18n.set_language({})
    args.tool = tool
    args.line = shlex.join([tool, *typed])
    args.words = typed[typed.index("group") + 1 :] if args.command == "group" else []
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")  # bars and foreign names in a locale that has no such letters
    try:
        return _run(args)
    except KeyboardInterrupt:
        return _INTERRUPTED
    except BrokenPipeError:
        _hush()  # `hbctl watch | head`: nobody reads on
        return DONE
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EIO, errno.EDQUOT, errno.EBADF):
            raise
        _hush()
        sys.stderr.write(f"{tool}: {format_message('output-failed', error=error.strerror)}\n")
        return FAILED


def _hush() -> None:
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)


def _run(args: argparse.Namespace) -> int:
    from hbcore.api.errors import ControlError

    try:
        here = args.command in ONLY_HERE or (args.command == "lvs" and args.act != "status")
        if here and (args.host or args.socket):
            raise ControlError("only-here", command=args.command)
        match args.command:
            case "group" if args.act in parser.EDITS and not _configured_there(args):
                from hbcore.cli.configure import group

                return group.group(args)
            case "lvs" if args.act in parser.LVS_EDITS:
                from hbcore.cli.configure import lvs

                return lvs.change(args)
            case "config":
                from hbcore.cli.configure import config

                return config.history(args)
            case "node":
                from hbcore.cli.configure import node

                return node.change(args)
            case "lvs" if args.act == "real-server":
                from hbcore.cli.install import real_server

                return real_server.real_server(args)
            case "key":
                from hbcore.cli.configure import key

                return key.renew(args)
            case "alert":
                from hbcore.alerts import delivery

                return delivery.run_alert_test(args)
            case "metrics":
                from hbcore.cli.operate import metrics

                return metrics.metrics(args)
            case "health":
                from hbcore.cli.operate import health

                return health.health(args)
            case "check":
                from hbcore.cli.operate import status

                return status.check(args)
            case "init":
                from hbcore.cli.configure import init

                return init.init(args)
            case "explain":
                from hbcore.cli.diagnose import explain

                return explain.explain(args)
            case "doctor":
                from hbcore.cli.diagnose import doctor

                return doctor.doctor(args)
            case "facts":
                from hbcore.cli.diagnose import doctor

                return doctor.serve()
            case "drill":
                from hbcore.cli.diagnose import drill

                return drill.drill(args)
            case "replay":
                from hbcore.cli.diagnose import replay

                return replay.replay(args)
            case "stdio":
                return _bridge(args)
            case "install-compat":
                from hbcore.cli.install import files

                return files.compat(args)
            case "install-service":
                from hbcore.cli.install import service

                return service.service(args)
            case "install-monitoring":
                from hbcore.cli.install import monitoring

                return monitoring.monitoring(args)
            case "firewall":
                from hbcore.cli.install import firewall

                return firewall.firewall(args)
            case "stop":
                from hbcore.cli.operate import stop

                return stop.stop(args)
            case "restart":
                from hbcore.cli.operate import restart

                return restart.restart(args)
            case "receive":
                from hbcore.admin.change import receive

                return receive.run()
            case _:
                return _ask_daemon(args)
    except ControlError as error:
        return _refused(args, error)
    except OSError as error:
        if error.filename is None:
            raise
        code = "path-denied" if error.errno in (errno.EACCES, errno.EPERM) else "path-failed"
        return _refused(args, ControlError(code, path=error.filename, error=error.strerror))


def _configured_there(args: argparse.Namespace) -> bool:
    """Groups are in the cluster's own configuration, or another machine's, and not in files here."""
    from hbcore.api.client.pacemaker_launcher import is_pacemaker_host

    return bool(args.host or args.socket) or (args.config == parser.default_config() and is_pacemaker_host())


def _refused(args: argparse.Namespace, error: ControlError) -> int:
    if args.json:
        from hbcore.cli.operate.status import put_json

        put_json({"error": error.message})
    else:
        sys.stderr.write(f"{args.tool}: {error}\n")
    return EXITS.get(error.code, FAILED)


def _bridge(args: argparse.Namespace) -> int:
    from hbcore.api.client.target import parse_target
    from hbcore.api.errors import ControlError
    from hbcore.cli.operate import stdio

    path = parse_target(args.socket).socket
    if path is None or args.host:
        raise ControlError("bad-target", target=args.socket or args.host)
    args.json = False  # the bridge itself put the error on standard output
    stdio.run(path, args.role)
    return DONE


def _ask_daemon(args: argparse.Namespace) -> int:
    import asyncio

    from hbcore.api.client.target import ConnectionTarget, parse_host, parse_target
    from hbcore.cli.configure import group_pacemaker
    from hbcore.cli.diagnose import report
    from hbcore.cli.operate import ack, actions, agents, lvs, status
    from hbcore.cli.prompts import asker

    target: ConnectionTarget = parse_host(args.host) if args.host else parse_target(args.socket)
    looking = {
        "status": status.status, "events": status.events, "watch": status.watch, "output": agents.output,
        "agents": agents.agents, "whatif": actions.whatif, "lvs": lvs.status, "report": report.report, "ack": ack.ack,
    }  # fmt: skip
    edits = args.command == "group" and args.act in parser.EDITS
    job = group_pacemaker.change if edits else looking.get(args.command, actions.act)
    try:
        return asyncio.run(_until_interrupted(job(args, target, asker())))
    except asyncio.CancelledError:
        raise KeyboardInterrupt from None


async def _until_interrupted(job: Coroutine[None, None, int]) -> int:
    """SIGINT cancels the job at once. The handler of asyncio.run can miss a signal that arrives just before the loop
    waits: it runs after the loop's next event then, and `hbctl watch` may wait long for one.
    """
    import asyncio

    task = asyncio.current_task()
    if task is not None and signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
        asyncio.get_running_loop().add_signal_handler(signal.SIGINT, task.cancel)
    return await job


if __name__ == "__main__":
    sys.exit(main())
