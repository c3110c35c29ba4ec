"""Operate the two DRBD guests of the tests by hand (root). They run the code of this checkout.

    python -m tests.tools.drbd_lab up &        prints "ready" when both copies are in sync
    python -m tests.tools.drbd_lab sh node1 'cat /proc/drbd'
    python -m tests.tools.drbd_lab off node1   also: on
    python -m tests.tools.drbd_lab cut repl    also: lan, and restore
    python -m tests.tools.drbd_lab down

hbctl and hbtui run on the host: `hbctl --socket build/drbd-lab/node1.sock status`. The logs are next to that socket.
"""

from __future__ import annotations

import argparse
import json
import shutil
import socket
import sys
import threading
from contextlib import closing
from functools import partial
from pathlib import Path

from tests.support.cluster.drbd import DEFAULT_POLICY, RECOMMENDED_POLICY, DrbdCluster, DrbdSetup
from tests.support.cluster.guest_pair import NODES
from tests.support.cluster.uml_agent import receive_all
from tests.support.cluster.uml_uplink import Server
from tests.support.paths import ROOT

SOCKET_NAME = "lab.sock"


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--directory", type=Path, default=ROOT / "build/drbd-lab", help="one for each running lab")
    commands = parser.add_subparsers(dest="command", required=True)
    up = commands.add_parser("up")
    up.add_argument("--default-policy", action="store_true", help="leave DRBD without a fencing policy and handler")
    up.add_argument("--systemd", action="store_true", help="boot with systemd, and use the guide's resources")
    up.add_argument("--group-options", default=DrbdSetup().group_options, help="the group's settings in hbcore.yaml")
    for part in ("fencing", "database", "hbcored"):
        up.add_argument(f"--no-{part}", dest=part, action="store_false")
    shell = commands.add_parser("sh")
    shell.add_argument("target", choices=NODES)
    shell.add_argument("script")
    for name, targets in (("on", NODES), ("off", NODES), ("cut", ("repl", "lan")), ("restore", ("repl", "lan"))):
        commands.add_parser(name).add_argument("target", choices=targets)
    commands.add_parser("down")
    return parser


def execute(cluster: DrbdCluster, stopping: threading.Event, connection: socket.socket) -> None:
    command, target, script = json.loads(receive_all(connection))
    if command == "sh":
        try:
            output = cluster.run(target, script)
        except OSError as error:
            output = f"{target} does not answer: {error}\n"
        connection.sendall(output.encode())
    elif command in ("on", "off"):
        (cluster.power_on if command == "on" else cluster.power_off)(target)
    elif command in ("cut", "restore"):
        (cluster.set_replication_link if target == "repl" else cluster.set_heartbeat_link)(up=command == "restore")
    else:
        stopping.set()


def run_lab(directory: Path, options: argparse.Namespace) -> None:
    policy = DEFAULT_POLICY if options.default_policy else RECOMMENDED_POLICY
    setup = DrbdSetup(
        policy, options.fencing, options.database, options.systemd, options.hbcored, options.group_options
    )
    for node in NODES:
        shutil.rmtree(directory / node, ignore_errors=True)
    for name in (SOCKET_NAME, *(f"{node}.sock" for node in NODES)):
        (directory / name).unlink(missing_ok=True)
    stopping = threading.Event()
    with DrbdCluster(directory, setup) as cluster:
        handler = partial(execute, cluster, stopping)
        with closing(Server(socket.socket(socket.AF_UNIX), str(directory / SOCKET_NAME), handler)):
            print("ready", flush=True)
            stopping.wait()


def main() -> str | None:
    options = build_parser().parse_args()
    directory = options.directory.absolute()
    with socket.socket(socket.AF_UNIX) as lab:
        running = lab.connect_ex(str(directory / SOCKET_NAME)) == 0
        if running == (options.command == "up"):
            return f"A lab is already running in {directory}." if running else f"No lab is running in {directory}."
        if running:
            lab.sendall(json.dumps([vars(options).get(key) for key in ("command", "target", "script")]).encode())
            lab.shutdown(socket.SHUT_WR)
            print(receive_all(lab), end="")
        else:
            run_lab(directory, options)
    return None


if __name__ == "__main__":
    sys.exit(main())
