"""Run servers with systemd and sshd until SIGTERM or SIGINT, to follow a guide on them by hand (root).

    python -m tests.tools.server_lab DIR --servers 3 &       servers without a cluster; prints "ready"
    python -m tests.tools.server_lab DIR --groups ledger &   the healthy cluster of the migration tests
    DIR/ssh node1 'hbctl status'
    DIR/hbctl --host node1 status         hbctl on the workstation; also: DIR/hbtui
    DIR/power node1 ForceOff              also: On

The servers run the code of this checkout. Their files are in DIR/NODE/own, also while they are off. Each has a Redfish
controller (`tests.support.cluster.rack`). With --groups, DIR/db.ledger names the writer of each record, DIR/db.calls
the unit that has started or stopped it, and DIR/alerts.jsonl has the alerts.
"""

from __future__ import annotations

import argparse
import shlex
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.cluster.containers import NUMBERS, create_network
from tests.support.cluster.migration import LEDGER_GROUP, TUTORIAL_GROUP, run_cluster
from tests.support.cluster.rack import BMC_PASSWORD, BMC_USER, GATEWAY, SYSTEMS_URI, run_rack
from tests.support.cluster.workstation import Workstation

GROUPS = {"ledger": LEDGER_GROUP, "tutorial": TUTORIAL_GROUP, "both": TUTORIAL_GROUP + LEDGER_GROUP}


def write_commands(admin: Workstation) -> None:
    # The state directory is named hbtui, like one of the commands.
    environment = {**admin.environment, "XDG_STATE_HOME": str(admin.network.directory / "state")}
    python = shlex.quote(sys.executable)
    prefix = shlex.join([*admin.network.prefix, "env", *map("=".join, environment.items())])
    commands = {
        "ssh": f'ssh -F {shlex.quote(environment["HBCORE_SSH_CONFIG"])} "$@"',
        "hbctl": f'{python} -m hbcore.cli.hbctl "$@"',
        "hbtui": f'{python} -m hbtui "$@"',
        "power": f"curl -sSk --noproxy '*' -o /dev/null -u '{BMC_USER}:{BMC_PASSWORD}' "
        f"""-d '{{"ResetType": "'"$2"'"}}' "https://{GATEWAY}{SYSTEMS_URI}/$1" """,
    }
    for name, command in commands.items():
        path = admin.network.directory / name
        path.write_text(f"#!/bin/sh\nexec {prefix} {command}\n")
        path.chmod(0o755)


@contextmanager
def run_servers(options: argparse.Namespace) -> Iterator[Workstation]:
    """Boot the servers that the options describe, and yield their workstation."""
    directory = options.directory.absolute()
    if options.groups:
        with run_cluster(directory, GROUPS[options.groups]) as cluster:
            if options.default_pacemaker:
                cluster.start_default_pacemaker()
            yield cluster.admin
        return
    with create_network(directory) as network, run_rack(network):
        admin = Workstation(network)
        for server in [admin.add_server() for _ in range(options.servers)]:
            server.run("mkdir -p /root/.ssh")
            admin.share_credentials(server)
        yield admin


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=Path, help="must not exist yet")
    kind = parser.add_mutually_exclusive_group(required=True)
    kind.add_argument("--servers", type=int, choices=NUMBERS)
    kind.add_argument("--groups", choices=GROUPS)
    parser.add_argument("--default-pacemaker", action="store_true", help="with --groups: start it as its packages do")
    options = parser.parse_args()
    options.directory.mkdir(parents=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with run_servers(options) as admin:
        write_commands(admin)
        print("ready", flush=True)
        while True:
            signal.pause()


if __name__ == "__main__":
    main()
