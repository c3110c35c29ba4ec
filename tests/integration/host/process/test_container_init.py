"""The container's init lives exactly as long as any process of hbcored, whichever of them it has started."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from hbcore import python_argv
from tests.support.wait import until

pytestmark = pytest.mark.needs("unshare")

# A stand-in for pulse. SIGUSR2 makes it pass the lock to a successor, as in a hot restart. Each one leaves an orphan.
PULSE = """# hbcored
import os, signal, sys
from pathlib import Path
from hbcore.host.process import instance_lock
runtime = Path(os.environ["HBCORE_RUNTIME"])
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM, signal.SIGUSR2})
instance_lock.acquire(runtime)
for generation in range(10):
    os.system("true &")
    (runtime / str(generation)).touch()
    if signal.sigwait({signal.SIGTERM, signal.SIGUSR2}) == signal.SIGTERM:
        sys.exit(10 + generation)
    if os.fork():
        os._exit(0)
    instance_lock.update_pid(runtime)
"""


def list_children(pid: int) -> list[int]:
    return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


@contextmanager
def run_init(runtime: Path, script: str) -> Iterator[subprocess.Popen[bytes]]:
    """Yield the parent of an init in a new PID namespace. It exits with the init's status."""
    argv = ["unshare", "--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"]
    argv += python_argv("hbcore.host.process.container_init", sys.executable, "-c", script)
    with subprocess.Popen(argv, env=os.environ | {"HBCORE_RUNTIME": str(runtime)}) as process:
        try:
            yield process
        finally:
            process.kill()


def test_init_outlives_hot_restarts_reaps_orphans_and_stops_the_last_pulse(tmp_path: Path) -> None:
    with run_init(tmp_path, PULSE) as process:
        until((tmp_path / "0").exists, 30)
        (init,) = list_children(process.pid)
        for generation in ("1", "2"):
            os.kill(init, signal.SIGUSR2)
            until((tmp_path / generation).exists, 30)
        until(lambda: len(list_children(init)) == 1, 30)  # a zombie is listed too
        os.kill(init, signal.SIGTERM)
        assert process.wait(30) == 12


@pytest.mark.parametrize(("script", "status"), [("exit(78)", 78), ("import os; os.kill(os.getpid(), 9)", 137)])
def test_init_exits_with_an_hbcored_that_does_not_start(tmp_path: Path, script: str, status: int) -> None:
    with run_init(tmp_path, script) as process:
        assert process.wait(30) == status
