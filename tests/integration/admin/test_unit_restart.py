"""The stop command of hbcored's unit, against stand-ins that pass the instance lock on when they are signaled."""

from __future__ import annotations

import fcntl
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from hbcore.admin import local_daemon, service
from hbcore.host.process.instance_lock import PLAIN_RELOAD_ENV, SUCCESSOR_FD_ENV
from hbcore.paths import LOCK_FILE

STAND_IN = """trap 'printf "%-9s\\n" $NEXT 1<>"$LOCK"; exit' USR1; echo; read line"""


@pytest.mark.parametrize("is_absorbed", [False, True])
def test_restart_is_repeated_only_if_a_plain_reload_has_absorbed_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_absorbed: bool
) -> None:
    monkeypatch.setattr(local_daemon, "get_status", lambda: None)  # the stand-ins have no API
    lock = tmp_path / LOCK_FILE
    with ExitStack() as stack:

        def start(successor: int, *, is_plain: bool) -> int:
            env = {"NEXT": str(successor), "LOCK": str(lock), SUCCESSOR_FD_ENV: "3"}
            env[PLAIN_RELOAD_ENV] = str(int(is_plain))
            command = ["/bin/sh", "-c", STAND_IN, "hbcored"]
            process = subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            stack.enter_context(process)
            assert process.stdout is not None and process.stdout.readline(), "its trap is set"
            return process.pid

        third = start(0, is_plain=False)
        second = start(third, is_plain=is_absorbed)
        first = start(second, is_plain=True)
        lock.write_text(f"{first}\n")
        fcntl.flock(stack.enter_context(lock.open()), fcntl.LOCK_EX)
        assert service.hot_restart(tmp_path, by_systemd=True) == (first, third if is_absorbed else second)
