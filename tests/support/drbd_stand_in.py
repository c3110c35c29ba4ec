"""Stand-ins for drbdsetup and drbdadm that replay output captured from real DRBD."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from hbcore.drbd import kernel_log, tools
from tests.support.paths import ROOT

CAPTURED = ROOT / "tests/data/drbd"
DUMP = "resource r0 { on node1 { } on node2 { } }\n"  # DRBD's default policy
DRBDSETUP = """#!/bin/sh
cd {directory}
become() {{ /bin/cp {captured}/events2/$1.txt state.new; /bin/mv state.new state; }}
case $* in
*--now*) . ./on-read; exec /bin/cat state ;;
events2*) echo $$ >follower; echo 'exists -'; exec /bin/cat notifications ;;
secondary*|outdate*) echo "drbdsetup $*" >>commands; . ./on-drbdsetup ;;
esac
"""
DRBDADM = """#!/bin/sh
cd {directory}
become() {{ /bin/cp {captured}/events2/$1.txt state.new; /bin/mv state.new state; }}
[ "$2" = dump ] && {{ . ./on-dump; exec /bin/cat dump; }}
echo "$*" >>commands
. ./on-$1
"""


class StandInDrbd:
    """The tools for a resource r0 that is connected and secondary, and is not protected."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.directory = directory
        for name, text in (("drbdsetup", DRBDSETUP), ("drbdadm", DRBDADM)):
            (directory / name).write_text(text.format(directory=directory, captured=CAPTURED))
            (directory / name).chmod(0o755)
        (directory / "dump").write_text(DUMP)
        (directory / "commands").touch()
        self.on(read="", dump="", primary="become primary", secondary="become connected", outdate="become outdated")
        self.on(drbdsetup="", disconnect="", connect="")
        self.become("connected")
        os.mkfifo(directory / "notifications")
        self._notifications = os.open(directory / "notifications", os.O_RDWR)
        monkeypatch.setattr(tools, "SEARCH_PATH", str(directory))
        monkeypatch.setattr(tools, "MODULE_DIR", directory)
        monkeypatch.setattr(kernel_log, "KMSG", directory / "kmsg")

    def close(self) -> None:
        os.close(self._notifications)

    def on(self, **scripts: str) -> None:
        """Set the shell commands that run for a reading or a drbdadm command. `become NAME` changes the state."""
        for name, script in scripts.items():
            (self.directory / f"on-{name}").write_text(script + "\n")

    def become(self, name: str) -> None:
        """Change the state to that of a captured reading, without a notification."""
        (self.directory / "next").write_text((CAPTURED / "events2" / f"{name}.txt").read_text())
        (self.directory / "next").replace(self.directory / "state")

    def notify(self, *replication_states: str) -> None:
        lines = (f"change peer-device name:r0 volume:0 replication:{state}\n" for state in replication_states)
        os.write(self._notifications, "".join(lines).encode())

    @property
    def commands(self) -> list[str]:
        """The arguments of each command that changes something. Those of drbdsetup follow its name."""
        return (self.directory / "commands").read_text().splitlines()
