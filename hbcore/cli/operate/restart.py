"""`hbctl restart`: a new hbcored, by the code and the files on the disk, goes on in the place of the one that runs.

Owns asking for it, and waiting until it is done; also for systemd, whose `restart` is a stop and a start: the stop asks
for a successor instead, and the start finds it (docs/decisions/0010-succession.md). Must not know how it is done.
"""

from __future__ import annotations

import argparse
import os
import signal
import subprocess
import time
from pathlib import Path

from hbcore.admin import local_daemon
from hbcore.admin.check.preflight import format_problems, get_local_node_name, has_errors, run_preflight
from hbcore.api.client.public import ControlError
from hbcore.api.schema import ClusterEvent
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.host.process import instance_lock
from hbcore.messages import format_message

WAIT_S = 120.0  # a start or stop that is under way comes to its end first
GONE_S = 2.0  # without a successor, before it is given up
EVENT_PREFIX = "successor-"  # of the codes that hbcored logs about a hot restart
STEP_S = 0.02
UNIT = "hbcored.service"


def restart(args: argparse.Namespace) -> int:
    """Exit code. Raises ControlError no-daemon, not-permitted, restart-refused."""
    if args.by_systemd and not _restarting():
        return 0  # a stop: SIGTERM comes next
    begun = time.monotonic()
    asked_s = time.time()
    old, new = again(Path(os.environ.get("HBCORE_RUNTIME", "/run/hbcore")), managed=args.by_systemd)
    took_ms = round((time.monotonic() - begun) * 1000)
    later = [] if args.by_systemd else [event.text for event in _told(asked_s) if event.code.endswith("-later")]
    if args.json:
        put_json({"old": old, "new": new, "took_ms": took_ms, "later": later})
    else:
        put_lines([format_message("restart-done", old=old, new=new, took=took_ms), *later])
    return 0


def _told(since_s: float) -> list[ClusterEvent]:
    """What hbcored says of the restart; nothing where it does not answer."""
    try:
        events = local_daemon.call(lambda client: client.get_events(since_s))
    except ControlError:
        return []
    return [event for event in events if event.code.startswith(EVENT_PREFIX)]


def again(runtime: Path, *, managed: bool = False) -> tuple[int, int]:
    """Process numbers of the former hbcored and of the new one. `managed`: systemd asked. Raises as `restart`."""
    asked_s, until = time.time(), time.monotonic() + WAIT_S
    try:
        old = instance_lock.signal_holder(runtime, signal.SIGUSR1 if managed else signal.SIGUSR2)
    except PermissionError:
        raise ControlError("not-permitted", format_message("root-only")) from None
    if not old:
        raise ControlError("no-daemon", path=runtime / instance_lock.LOCK_FILE)
    if not (new := _successor(runtime, old, until)):
        raise ControlError("restart-refused", pid=old, why=_why(asked_s))
    if not managed:  # systemd has its own readiness protocol
        _await_answer(runtime, until)
    return old, new


def _await_answer(runtime: Path, until: float) -> None:
    """Wait until the new daemon answers. Raise ControlError if hbcored exits, or the monotonic time `until` passes."""
    while True:
        try:
            local_daemon.get_status()
            return
        except ControlError:
            if time.monotonic() > until or not instance_lock.find_holder(runtime):
                raise
        time.sleep(STEP_S)


def _why(since_s: float) -> str:
    """What the old hbcored says of it, or what is wrong in the files: by them the new one did not start."""
    told = _told(since_s)
    if told and not told[-1].code.endswith("-failed"):
        return told[-1].text
    folder = Path(os.environ.get("HBCORE_CONFIG", "/etc/ha.d"))
    wrong = [one for one in run_preflight(folder, get_local_node_name()).problems if has_errors([one])]
    return "\n".join(format_problems(wrong, f"{folder}/")) or format_message("restart-log")


def _successor(runtime: Path, old: int, until: float) -> int:
    """Process number of the new hbcored, 0 where none came up."""
    seen = time.monotonic()
    while (at := time.monotonic()) < until:
        now = instance_lock.find_holder(runtime)
        if now not in (0, old):
            return now
        if _children(old):
            seen = at
        elif at - seen > GONE_S and now == old:
            return 0  # it came, and went again
        time.sleep(STEP_S)
    return 0


def _children(pid: int) -> bool:
    """Whether that process has started the new hbcored."""
    for child in _read(f"/proc/{pid}/task/{pid}/children").split():
        words = _read(f"/proc/{child}/cmdline").split("\0")
        if any("hbcored" in word for word in words) and "hbcore.daemon" not in words:
            return True
    return False


def _read(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""


def service_started() -> bool:
    """Whether systemd runs hbcored now. It is only started, not enabled: that is the administrator's affair."""
    if not Path("/run/systemd/system").is_dir():
        return False
    done = subprocess.run(["systemctl", "start", UNIT], check=False, capture_output=True, timeout=20)
    return done.returncode == 0


def _restarting() -> bool:
    """Whether systemd stops us for a restart: its job says so (systemctl(1), list-jobs)."""
    argv = ["systemctl", "list-jobs", "--no-legend", "--full", UNIT]
    done = subprocess.run(argv, check=False, capture_output=True, text=True, timeout=20)
    return any(line.split()[1:3] == [UNIT, "restart"] for line in done.stdout.splitlines())
