"""`hbctl restart`: replace the running hbcored with one that uses the code and configuration on disk.

This module requests the hot restart, in which resources keep running, and waits for it. It also supports `systemctl
restart`, which is a stop followed by a start: the unit's stop command requests the hot restart, and the start command
then finds the new hbcored already running (docs/decisions/0010-hot-restart.md).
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
from hbcore.cli.output import print_json, print_lines
from hbcore.host.process import instance_lock
from hbcore.messages import format_message

RESTART_TIMEOUT_S = 120.0  # a resource start or stop in progress has to finish first
SUCCESSOR_GRACE_S = 2.0  # give up once there has been no successor process for this long
EVENT_PREFIX = "reload-"  # identifies the events that hbcored logs about a hot restart
POLL_INTERVAL_S = 0.02
UNIT_NAME = "hbcored.service"


def run_restart(args: argparse.Namespace) -> int:
    """Perform a hot restart, print the result and return 0.

    With --by-systemd, do nothing unless systemd is restarting the unit.

    Raises:
        ControlError: See `hot_restart`.
    """
    if args.by_systemd and not _is_systemd_restart():
        return 0  # a plain stop: systemd sends SIGTERM next
    started = time.monotonic()
    requested_at = time.time()
    old_pid, new_pid = hot_restart(Path(os.environ.get("HBCORE_RUNTIME", "/run/hbcore")), by_systemd=args.by_systemd)
    duration_ms = round((time.monotonic() - started) * 1000)
    deferred = (
        []
        if args.by_systemd
        else [event.text for event in _query_restart_events(requested_at) if event.code.endswith("-deferred")]
    )
    if args.json:
        print_json({"old_pid": old_pid, "new_pid": new_pid, "duration_ms": duration_ms, "deferred": deferred})
    else:
        print_lines([format_message("restart-done", old=old_pid, new=new_pid, duration=duration_ms), *deferred])
    return 0


def _query_restart_events(since_s: float) -> list[ClusterEvent]:
    """Return the hot restart events since `since_s` (Unix seconds), or [] if hbcored does not answer."""
    try:
        events = local_daemon.call(lambda client: client.get_events(since_s))
    except ControlError:
        return []
    return [event for event in events if event.code.startswith(EVENT_PREFIX)]


def hot_restart(runtime: Path, *, by_systemd: bool = False) -> tuple[int, int]:
    """Make hbcored replace itself with a new process without stopping resources, and wait for the handover.

    Args:
        runtime: The runtime directory, which contains the instance lock.
        by_systemd: The request comes from the unit's stop command. Do not wait for the new daemon's API.

    Returns:
        The PIDs of the old and the new hbcored.

    Raises:
        ControlError: hbcored is not running (no-daemon), may not be signaled (not-permitted), or was not replaced
            (restart-refused), or the new daemon does not answer.
    """
    requested_at, deadline = time.time(), time.monotonic() + RESTART_TIMEOUT_S
    try:
        old_pid = instance_lock.signal_holder(runtime, signal.SIGUSR1 if by_systemd else signal.SIGUSR2)
    except PermissionError:
        raise ControlError("not-permitted", format_message("root-only")) from None
    if not old_pid:
        raise ControlError("no-daemon", path=runtime / instance_lock.LOCK_FILE)
    if not (new_pid := _wait_for_successor(runtime, old_pid, deadline)):
        raise ControlError("restart-refused", pid=old_pid, reason=_explain_failure(requested_at))
    if not by_systemd:  # systemd has its own readiness protocol
        _wait_for_daemon(runtime, deadline)
    return old_pid, new_pid


def _wait_for_daemon(runtime: Path, deadline: float) -> None:
    """Wait until the new daemon answers. Raise ControlError if hbcored exits or the monotonic `deadline` passes."""
    while True:
        try:
            local_daemon.get_status()
            return
        except ControlError:
            if time.monotonic() > deadline or not instance_lock.find_holder(runtime):
                raise
        time.sleep(POLL_INTERVAL_S)


def _explain_failure(since_s: float) -> str:
    """Return why the restart failed: the old hbcored's reason, or else the errors in the configuration."""
    events = _query_restart_events(since_s)
    if events and not events[-1].code.endswith("-failed"):
        return events[-1].text
    config_dir = Path(os.environ.get("HBCORE_CONFIG", "/etc/ha.d"))
    errors = [problem for problem in run_preflight(config_dir, get_local_node_name()).problems if has_errors([problem])]
    return "\n".join(format_problems(errors, f"{config_dir}/")) or format_message("restart-log")


def _wait_for_successor(runtime: Path, old_pid: int, deadline: float) -> int:
    """Wait until a new hbcored holds the instance lock and return its PID, or 0 if none does."""
    last_seen = time.monotonic()
    while (now := time.monotonic()) < deadline:
        holder_pid = instance_lock.find_holder(runtime)
        if holder_pid not in (0, old_pid):
            return holder_pid
        if _has_successor_child(old_pid):
            last_seen = now
        elif now - last_seen > SUCCESSOR_GRACE_S and holder_pid == old_pid:
            return 0  # the successor has exited or never started
        time.sleep(POLL_INTERVAL_S)
    return 0


def _has_successor_child(pid: int) -> bool:
    """True if the hbcored with this PID has started the new hbcored that is to replace it in a hot restart."""
    for child in _read_proc_file(f"/proc/{pid}/task/{pid}/children").split():
        argv = _read_proc_file(f"/proc/{child}/cmdline").split("\0")
        if any("hbcored" in arg for arg in argv) and "hbcore.daemon" not in argv:
            return True
    return False


def _read_proc_file(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""


def start_service() -> bool:
    """Start hbcored through systemd and return True on success. Enabling the unit is left to the administrator."""
    if not Path("/run/systemd/system").is_dir():
        return False
    result = subprocess.run(["systemctl", "start", UNIT_NAME], check=False, capture_output=True, timeout=20)
    return result.returncode == 0


def _is_systemd_restart() -> bool:
    """True if systemd has a restart job for the unit (systemctl(1), list-jobs)."""
    argv = ["systemctl", "list-jobs", "--no-legend", "--full", UNIT_NAME]
    result = subprocess.run(argv, check=False, capture_output=True, text=True, timeout=20)
    return any(line.split()[1:3] == [UNIT_NAME, "restart"] for line in result.stdout.splitlines())
