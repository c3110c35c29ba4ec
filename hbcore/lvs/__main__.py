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

from hbcore.lvs.config_watcher import Source
from hbcore.lvs.control_socket import Door
from hbcore.lvs.director import Work
from hbcore.lvs.ipvs_sync import Copying
from hbcore.lvs.memory_limit import apply_memory_limit
from hbcore.messages import format_message


def main() -> int:
    """2 where the file is at fault."""
    parser = argparse.ArgumentParser(prog="hbcore.lvs", description=__doc__)
    parser.add_argument("file", type=Path)
    parser.add_argument("--door", type=Path, metavar="SOCKET", help="take orders there, and balance only when told")
    parser.add_argument("--copy", nargs=2, metavar=("DEVICE", "NUMBER"), help="copy connections to the other director")
    options = parser.parse_args()
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]  # a connection for each server
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    apply_memory_limit()
    copying = Copying(options.copy[0], int(options.copy[1])) if options.copy else None
    source = Source(options.file)
    if options.door is not None:
        asyncio.run(served(source, copying, options.door))
        return 0
    source.look(now=True)
    print(*(one.text for one in source.troubles), sep="\n", end="\n" * bool(source.troubles), file=sys.stderr)
    if source.director is None:
        return 2
    asyncio.run(Work(source, copying, tell).run(alone=True))
    return 0


async def served(source: Source, copying: Copying | None, path: Path) -> None:
    """Until SIGTERM."""
    door = Door()
    work = Work(source, copying, door.tell, path.with_suffix(".ours"))
    server = await door.opened(path, work)
    try:
        await work.run(alone=False)
    finally:
        server.close()  # without waiting for hbcored, which follows the news


def tell(code: str, args: dict[str, str], severity: str) -> None:
    """On standard error."""
    print(format_message(code, **args), file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
