"""Entry point of the lab: `python -m hbcore.lab [--once [--json]]`.

The process must be single-threaded until it has entered the sandbox. When it exits for any reason, the kernel
removes the whole lab.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import shlex
import signal
import sys
from pathlib import Path

from hbcore.lab.errors import LabError
from hbcore.lab.failover_demo import STEP_TIMEOUT_S, FailoverDemo
from hbcore.lab.lab import TEMPLATE_DIR, Lab, LabSpec, build_hbcored_argv
from hbcore.lab.machines.sandbox import LabSandbox, enter_sandbox
from hbcore.lab.protocol import LabServer, text_fields, write_message
from hbcore.messages import i18n


def parse_args(argv: list[str] | None = None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m hbcore.lab", description="Run a cluster in network namespaces.")
    parser.add_argument(
        "--once", action="store_true", help="run the failover scenario and exit with status 0 if it passes"
    )
    parser.add_argument("--json", action="store_true", help="with --once: print the result as JSON")
    parser.add_argument("--step-timeout", type=float, default=STEP_TIMEOUT_S, help="with --once: timeout per step (s)")
    parser.add_argument("--nodes", default=",".join(LabSpec().nodes), help="comma-separated host names")
    parser.add_argument("--interfaces", default="", help="comma-separated interface name per node (default: eth0)")
    parser.add_argument("--state-mb", type=int, default=0, help="size of each node's state file system, in MB")
    parser.add_argument("--config", type=Path, default=TEMPLATE_DIR, help="template for each node's /etc/ha.d")
    parser.add_argument(
        "--command", default=shlex.join(build_hbcored_argv()), help="command each node runs at boot (empty: none)"
    )
    parser.add_argument("--disk", type=Path, help="directory for the nodes' configuration, state and logs")
    parser.add_argument(
        "--address", default=LabSpec().address, help="virtual IP to probe; must match the configuration"
    )
    parser.add_argument("--heartbeat-port", type=int, default=694, help="heartbeat UDP port that `cut` blocks")
    parser.add_argument("--demo", action="store_true", help="run the demo cluster instead of --config")
    parser.add_argument("--no-host-services", action="store_true", help="hide the host's init scripts from the nodes")
    return parser.parse_args(argv)


def main(argv: list[str] | None = None) -> int:
    parent_pidfd = os.pidfd_open(os.getppid())  # becomes readable when the parent exits, even on SIGKILL
    options = parse_args(argv)
    if options.once and not options.json:
        i18n.set_language(os.environ)
    spec = LabSpec(
        nodes=tuple(options.nodes.split(",")),
        config=options.config.resolve(),
        command=tuple(shlex.split(options.command)),
        disk=options.disk.resolve() if options.disk else None,
        address=options.address,
        heartbeat_port=options.heartbeat_port,
        demo=options.demo,
        host_services=not (options.demo or options.no_host_services),
        interfaces=tuple(filter(None, options.interfaces.split(","))),
        state_mb=options.state_mb,
    )
    if sys.version_info < (3, 12):  # Python 3.11's default child watcher would start a thread for each child
        asyncio.set_child_watcher(asyncio.PidfdChildWatcher())
    try:
        sandbox = enter_sandbox()
        try:
            return asyncio.run(run_lab(spec, options, sandbox, parent_pidfd))
        finally:
            sandbox.close()
    except LabError as error:
        if options.once:
            print(error, file=sys.stderr)
        else:
            write_message({"event": "failed", "code": error.code, **text_fields(error.coded)})
        return 1
    except BrokenPipeError:
        return 1


async def run_lab(spec: LabSpec, options: argparse.Namespace, sandbox: LabSandbox, parent_pidfd: int) -> int:
    """Build the lab, then serve the JSON protocol or run the `--once` failover. Return the exit code."""
    lab = Lab(spec, sandbox)
    if not options.once:
        await LabServer(lab).serve()
        return 0
    demo = asyncio.create_task(FailoverDemo(lab, options.json, options.step_timeout).run())
    loop = asyncio.get_running_loop()
    for signum in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        loop.add_signal_handler(signum, demo.cancel)
    loop.add_reader(parent_pidfd, demo.cancel)
    try:
        return await demo
    except asyncio.CancelledError:
        return 130
    finally:
        loop.remove_reader(parent_pidfd)
        await lab.close()


if __name__ == "__main__":
    sys.exit(main())
