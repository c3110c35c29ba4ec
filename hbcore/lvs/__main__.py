"""Run a load balancer for an ldirectord.cf file until SIGTERM: `python -m hbcore.lvs FILE`.

The file is reloaded when it changes, and on SIGHUP. If it is invalid, the previous configuration stays in use and the
errors are logged, by default to standard error.

hbcored starts this process on each node with `--socket`. It then checks the real servers all the time, but balances
only when hbcored requests it. It also follows the committed version of the file; see `hbcore.lvs.config_watcher`.
"""

from __future__ import annotations

import argparse
import asyncio
import resource
import sys
from pathlib import Path

from hbcore.checks.memory_limit import apply_memory_limit
from hbcore.host.storage.config_versions import LDIRECTORD_CF, VersionStore
from hbcore.lvs.config_watcher import LvsConfigWatcher
from hbcore.lvs.control_socket import DirectorControlServer
from hbcore.lvs.director import LoadBalancer
from hbcore.lvs.ipvs_sync import ConnectionSyncConfig
from hbcore.messages import format_message


def main() -> int:
    """Run the load balancer and return the exit status: 2 if the file is invalid in standalone mode, otherwise 0."""
    parser = argparse.ArgumentParser(prog="hbcore.lvs", description=__doc__)
    parser.add_argument("file", type=Path)
    parser.add_argument("--socket", type=Path, metavar="SOCKET", help="control socket; stay in standby until started")
    parser.add_argument("--sync", nargs=2, metavar=("DEVICE", "NUMBER"), help="sync connections to the other director")
    options = parser.parse_args()
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]  # each running check needs a socket
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    apply_memory_limit()
    sync = ConnectionSyncConfig(options.sync[0], int(options.sync[1])) if options.sync else None
    if options.socket is not None:
        store = VersionStore(options.file.parent) if options.file.name == LDIRECTORD_CF else None
        asyncio.run(serve(LvsConfigWatcher(options.file, store), sync, options.socket))
        return 0
    watcher = LvsConfigWatcher(options.file)
    watcher.poll(force=True)
    print(*(error.text for error in watcher.errors), sep="\n", end="\n" * bool(watcher.errors), file=sys.stderr)
    if watcher.config is None:
        return 2
    asyncio.run(LoadBalancer(watcher, sync, log_to_stderr).run(standalone=True))
    return 0


async def serve(watcher: LvsConfigWatcher, sync: ConnectionSyncConfig | None, path: Path) -> None:
    """Run the load balancer under hbcored's control, with the control socket at `path`, until SIGTERM."""
    control = DirectorControlServer()
    balancer = LoadBalancer(watcher, sync, control.publish_log, path.with_suffix(".services"))
    server = await control.start(path, balancer)
    try:
        await balancer.run(standalone=False)
    finally:
        server.close()  # no wait_closed(): hbcored keeps a connection open to follow the log


def log_to_stderr(code: str, args: dict[str, str], severity: str) -> None:
    """Print a log message to standard error. This is the `LogCallback` in standalone mode."""
    print(format_message(code, **args), file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
