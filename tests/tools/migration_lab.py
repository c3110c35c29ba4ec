"""Run the two servers of the migration tests until SIGTERM or SIGINT, to operate them by hand (root).

    python -m tests.tools.migration_lab DIR [--groups ledger|tutorial|both] &      prints "ready" when it is healthy
    DIR/ssh node1 'crm_mon -1'
    DIR/hbctl --host node1 status         hbctl on the workstation
    DIR/power node1 ForceOff              also: On

The servers run the code of this checkout. DIR/db.ledger names the writer of each record, DIR/db.calls the unit that has
started or stopped it, and DIR/alerts.jsonl has the alerts. A server's files are in DIR/NODE/own, also while it is off.
"""

from __future__ import annotations

import argparse
import shlex
import signal
import sys
from pathlib import Path

from tests.support.cluster.migration import LEDGER_GROUP, TUTORIAL_GROUP, MigrationCluster, run_cluster
from tests.support.cluster.rack import BMC_PASSWORD, BMC_USER, GATEWAY, SYSTEMS_URI

GROUPS = {"ledger": LEDGER_GROUP, "tutorial": TUTORIAL_GROUP, "both": TUTORIAL_GROUP + LEDGER_GROUP}


def write_commands(cluster: MigrationCluster) -> None:
    environment = cluster.admin.environment
    prefix = shlex.join([*cluster.network.prefix, "env", *map("=".join, environment.items())])
    commands = {
        "ssh": f'ssh -F {shlex.quote(environment["HBCORE_SSH_CONFIG"])} "$@"',
        "hbctl": f'{shlex.quote(sys.executable)} -m hbcore.cli.hbctl "$@"',
        "power": f"curl -sSk --noproxy '*' -o /dev/null -u '{BMC_USER}:{BMC_PASSWORD}' "
        f"""-d '{{"ResetType": "'"$2"'"}}' "https://{GATEWAY}{SYSTEMS_URI}/$1" """,
    }
    for name, command in commands.items():
        (cluster.directory / name).write_text(f"#!/bin/sh\nexec {prefix} {command}\n")
        (cluster.directory / name).chmod(0o755)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=Path, help="must not exist yet")
    parser.add_argument("--groups", choices=GROUPS, default="ledger")
    parser.add_argument("--default-pacemaker", action="store_true", help="start it as installing the packages does")
    args = parser.parse_args()
    args.directory.mkdir(parents=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with run_cluster(args.directory.absolute(), GROUPS[args.groups]) as cluster:
        if args.default_pacemaker:
            cluster.start_default_pacemaker()
        write_commands(cluster)
        print("ready", flush=True)
        while True:
            signal.pause()


if __name__ == "__main__":
    main()
