"""`python -m hbcore.lvs FILE`: balances by an ldirectord.cf until SIGTERM.

A changed file counts at once; SIGHUP has it read again. One that is at fault changes nothing: the old one goes on, and
standard error says what is wrong.

hbcored starts it with `--door`, on each node: it then checks the servers, and balances while hbcored wants it to.
"""

from __future__ import annotations

import argparse
import asyncio
import resource
import sys
from pathlib import Path

from hbcore.lvs.config_watcher import LvsConfigWatcher
from hbcore.lvs.control_socket import DirectorControlServer
from hbcore.lvs.director import LoadBalancer
from hbcore.lvs.ipvs_sync import ConnectionSyncConfig
from hbcore.lvs.memory_limit import apply_memory_limit
from hbcore.messages import format_message


def main() -> int:
    """2 where the file is at fault."""
    parser = argparse.ArgumentParser(prog="hbcore.lvs", description=__doc__)
    parser.add_argument("file", type=Path)
    parser.add_argument("--door", type=Path, metavar="SOCKET", help="take orders there, and balance only when told")
    parser.add_argument("--copy", nargs=2, metavar=("DEVICE", "NUMBER"), help="copy connections to the other director")
    options = parser.parse_args()
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]  # a connection for each server
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    apply_memory_limit()
    sync = ConnectionSyncConfig(options.copy[0], int(options.copy[1])) if options.copy else None
    watcher = LvsConfigWatcher(options.file)
    if options.door is not None:
        asyncio.run(serve(watcher, sync, options.door))
        return 0
    watcher.poll(force=True)
    print(*(error.text for error in watcher.errors), sep="\n", end="\n" * bool(watcher.errors), file=sys.stderr)
    if watcher.config is None:
        return 2
    asyncio.run(LoadBalancer(watcher, sync, log_to_stderr).run(standalone=True))
    return 0


async def serve(watcher: LvsConfigWatcher, sync: ConnectionSyncConfig | None, path: Path) -> None:
    """Until SIGTERM."""
    control = DirectorControlServer()
    balancer = LoadBalancer(watcher, sync, control.publish_log, path.with_suffix(".ours"))
    server = await control.start(path, balancer)
    try:
        await balancer.run(standalone=False)
    finally:
        server.close()  # without waiting for hbcored, which follows the news


def log_to_stderr(code: str, args: dict[str, str], severity: str) -> None:
    """On standard error."""
    print(format_message(code, **args), file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
