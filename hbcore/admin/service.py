"""Start, stop and reload the hbcored on this host.

A reload is a hot restart: a new hbcored, with the code and configuration on disk, replaces the running one while the
resources keep running. `systemctl restart` is a stop followed by a start: the unit's stop command requests the hot
restart, and the start command then finds the new hbcored already running (docs/design/processes.md#hot-restart).
"""

from __future__ import annotations

import os
import signal
import subprocess
import time
from pathlib import Path

from hbcore.admin import local_daemon
from hbcore.admin.check import members
from hbcore.admin.check.committed import enforce_new_refusals
from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import VersionRef
from hbcore.host.process import instance_lock
from hbcore.host.services import has_systemd
from hbcore.host.storage.config_versions import VersionStore, compute_wire_digest
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded
from hbcore.model.config import has_errors
from hbcore.paths import LOCK_FILE, get_config_dir, get_local_node_name, get_runtime_dir

RESTART_TIMEOUT_S = 120.0  # a stop, or a start that cannot be resumed, has to finish first
SUCCESSOR_GRACE_S = 2.0  # give up once there has been no successor process for this long
PROPOSAL_TIMEOUT_S = 4.0  # for the nodes to commit edited files that all of them have
EVENT_PREFIX = "reload-"  # identifies the events that hbcored logs about a hot restart
POLL_INTERVAL_S = 0.02
COMMAND_TIMEOUT_S = 90.0  # longer than the unit's TimeoutStartSec
UNIT_NAME = "hbcored.service"


def find_pid() -> int:
    """Return the PID of hbcored, or 0 if it is not running. Raises ControlError if this user may not know."""
    try:
        return instance_lock.find_holder(get_runtime_dir())
    except PermissionError:
        raise ControlError("not-permitted", coded("root-only")) from None


def require_pid() -> int:
    """Like `find_pid`, but also raise ControlError if hbcored is not running."""
    if not (pid := find_pid()):
        raise ControlError("no-daemon", path=get_runtime_dir() / LOCK_FILE)
    return pid


def list_config_errors(config_dir: Path, *, as_edited: bool = False) -> list[str]:
    """Return the errors that would keep hbcored from starting, or those of the edited files, each with its location."""
    store = VersionStore(config_dir)
    head = None if as_edited else store.read_head()
    committed = {} if head is None else members.select_committed(store, head)
    node = get_local_node_name()
    checked = run_preflight(config_dir, node, committed=committed, defers_refusals=True)
    problems = checked.problems if committed else enforce_new_refusals(checked.problems, config_dir, node)
    lines = format_problems([problem for problem in problems if has_errors([problem])], f"{config_dir}/")
    if lines and head and (note := members.explain_ignored_edits(store, head, committed, is_valid=False)):
        lines.append(note)
    return lines


# -- systemd -----------------------------------------------------------------------------------------------------------


def run_command(*argv: str, timeout_s: float = COMMAND_TIMEOUT_S) -> str:
    """Run a system administration command and return its output. Raises ControlError if it fails."""
    environment = {**os.environ, "PATH": f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"}
    try:
        result = subprocess.run(
            argv,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            env=environment,
            timeout=timeout_s,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ControlError("service-command-failed", command=" ".join(argv), error=error) from None
    if result.returncode:
        raise ControlError("service-command-failed", command=" ".join(argv), error=" ".join(result.stderr.split()))
    return result.stdout


def read_unit_property(name: str, unit: str = UNIT_NAME) -> str:
    return run_command("systemctl", "show", f"--property={name}", "--value", unit).strip()


def can_add_alias() -> bool:
    """True if the unit may be given another name now, which is only while it is stopped.

    The unit refers to heartbeat.service, so systemd knows that name as an inactive unit. If it becomes an alias, a
    reload of systemd 252 may apply that state to the running hbcored, and PID 1 aborts when the process exits.
    """
    return not has_systemd() or read_unit_property("ActiveState") in ("inactive", "failed")


def has_stop_job() -> bool:
    """True if systemd is stopping the unit. A start then waits for that."""
    return has_systemd() and _has_job("stop")


def check_unit() -> None:
    """Raise ControlError unless this process can enable and start hbcored's unit."""
    if not has_systemd():
        raise ControlError("start-no-systemd", node=get_local_node_name())
    if read_unit_property("LoadState") == "not-found":
        raise ControlError("start-no-unit", node=get_local_node_name())
    if os.geteuid() != 0:
        raise ControlError("not-permitted", coded("root-only"))


def start() -> None:
    """Start the unit and wait until hbcored answers. Raises ControlError if it does not."""
    run_command("systemctl", "start", UNIT_NAME)
    _wait_for_daemon(get_runtime_dir())


def request_stop() -> int:
    """Ask hbcored to stop, and return its PID without waiting. Raises ControlError if that is not permitted."""
    pid = find_pid()
    if pid and has_systemd() and read_unit_property("MainPID") == str(pid):
        run_command("systemctl", "stop", "--no-block", UNIT_NAME)  # after a signal, systemd would restart it
        return pid
    try:
        return instance_lock.signal_holder(get_runtime_dir(), signal.SIGTERM)
    except PermissionError:
        raise ControlError("not-permitted", coded("root-only")) from None


def handle_unit_stop() -> None:
    """Act as the unit's stop command: perform a hot restart if systemd is restarting the unit.

    On a plain stop, systemd sends SIGTERM next. The job's type tells the two apart (systemctl(1), list-jobs).

    Raises:
        ControlError: See `hot_restart`.
    """
    if not _has_job("restart"):
        return
    runtime = get_runtime_dir()
    hot_restart(runtime, by_systemd=True)
    if _has_job("stop"):  # it has replaced the restart, and systemd does not know the successor
        instance_lock.signal_holder(runtime, signal.SIGTERM)
        while instance_lock.find_holder(runtime):  # limited by TimeoutStopSec=
            time.sleep(POLL_INTERVAL_S)


def _has_job(job_type: str) -> bool:
    jobs = run_command("systemctl", "list-jobs", "--no-legend", "--full", UNIT_NAME)
    return any(line.split()[1:3] == [UNIT_NAME, job_type] for line in jobs.splitlines())


# -- Hot restart -------------------------------------------------------------------------------------------------------


def describe_proposal(store: VersionStore) -> Message:
    """After a reload, return what has become of the edited files. Wait briefly if all nodes have the same ones."""
    digest = compute_wire_digest(store.read_files())
    deadline = time.monotonic() + PROPOSAL_TIMEOUT_S
    for _ in local_daemon.watch_changes():
        status = local_daemon.get_status()
        versions = {node.name: node.config_version or VersionRef() for node in status.nodes}
        if all(version.digest == digest for version in versions.values()):
            break
        peers = [node for node in status.nodes if node.name != status.node]
        if time.monotonic() > deadline or any(digest not in (p.edited_files, versions[p.name].digest) for p in peers):
            break
    running = versions[status.node]
    return make_message("edits-committed" if running.digest == digest else "edits-proposed", version=running.number)


def _query_restart_events(since_s: float) -> list[ClusterEvent]:
    """Return the hot restart events since `since_s` (Unix seconds), or [] if hbcored does not answer."""
    try:
        events = local_daemon.query(lambda client: client.get_events(since_s))
    except ControlError:
        return []
    return [event for event in events if event.code.startswith(EVENT_PREFIX)]


def hot_restart(runtime: Path, *, by_systemd: bool = False) -> tuple[int, int]:
    """Make hbcored replace itself with a new process without stopping resources, and wait for the handover.

    A reload that is already in progress can absorb the request, although it may have read the files before their last
    change. The request is then repeated after that reload has succeeded or failed.

    Args:
        runtime: The runtime directory, which contains the instance lock.
        by_systemd: The request comes from the unit's stop command. Do not wait for the API of the final daemon.

    Returns:
        The PIDs of the old and the new hbcored.

    Raises:
        ControlError: hbcored is not running (no-daemon), may not be signaled (not-permitted), or was not replaced
            (restart-refused, restart-crashed), or the new daemon does not answer.
    """
    requested_at = time.time()
    signum = signal.SIGUSR1 if by_systemd else signal.SIGUSR2
    try:
        earlier_successors = _list_successors(instance_lock.find_holder(runtime))
        old_pid, new_pid = _replace_holder(runtime, signum)
        # A reload that begins after that listing absorbs the request too. Its successor becomes the unit's main
        # process, which systemd would stop next.
        is_absorbed = by_systemd and f"{instance_lock.PLAIN_RELOAD_ENV}=1" in _read_environment(new_pid)
        has_own_successor = bool(new_pid) and new_pid not in earlier_successors
        if is_absorbed or (earlier_successors and not has_own_successor):
            _wait_for_daemon(runtime)  # pulse ignores SIGUSR1 until it has a daemon
            requested_at = time.time()  # so that the earlier reload's failure is not given as the reason
            _, new_pid = _replace_holder(runtime, signum)
        if not new_pid:
            running_pid = instance_lock.find_holder(runtime)
            raise ControlError("restart-refused", pid=running_pid, reason=_explain_failure(requested_at))
    except PermissionError:
        raise ControlError("not-permitted", coded("root-only")) from None
    if not by_systemd:  # systemd has its own readiness protocol
        _wait_for_daemon(runtime)
    return old_pid, new_pid


def _replace_holder(runtime: Path, signum: signal.Signals) -> tuple[int, int]:
    """Signal hbcored, and wait for its successor. Return the old PID, and the new PID or 0 if nothing replaced it."""
    if not (old_pid := instance_lock.signal_holder(runtime, signum)):
        raise ControlError("no-daemon", path=runtime / LOCK_FILE)
    new_pid = _wait_for_successor(runtime, old_pid)
    if new_pid and not _is_successor(new_pid):
        raise ControlError("restart-crashed")
    return old_pid, new_pid


def _wait_for_daemon(runtime: Path) -> None:
    """Wait until the daemon answers. Raise ControlError if hbcored exits or RESTART_TIMEOUT_S passes."""
    deadline = time.monotonic() + RESTART_TIMEOUT_S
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
    return "\n".join(list_config_errors(get_config_dir())) or format_message("restart-log")


def _wait_for_successor(runtime: Path, old_pid: int) -> int:
    """Wait until a new hbcored holds the instance lock and return its PID, or 0 if none does.

    Raises:
        ControlError: All processes of hbcored have exited (no-daemon).
    """
    last_seen = time.monotonic()
    deadline = last_seen + RESTART_TIMEOUT_S
    while (now := time.monotonic()) < deadline:
        holder_pid = instance_lock.find_holder(runtime)
        if holder_pid not in (0, old_pid):
            return holder_pid
        if not instance_lock.is_held(runtime):
            raise ControlError("no-daemon", path=runtime / LOCK_FILE)
        if _list_successors(old_pid):
            last_seen = now
        elif now - last_seen > SUCCESSOR_GRACE_S and holder_pid == old_pid:
            return 0  # the successor has exited or never started
        time.sleep(POLL_INTERVAL_S)
    return 0


def _list_successors(pid: int) -> list[int]:
    """Return the PIDs of the processes that this hbcored has started to replace it in a hot restart."""
    successors = []
    for child in _read_proc_file(f"/proc/{pid}/task/{pid}/children").split():
        argv = _read_proc_file(f"/proc/{child}/cmdline").split("\0")
        if any("hbcored" in arg for arg in argv) and "hbcore.daemon" not in argv:
            successors.append(int(child))
    return successors


def _is_successor(pid: int) -> bool:
    """True if a hot restart started this hbcored, rather than a cold start or the recovery from a crash."""
    return any(variable.startswith(f"{instance_lock.SUCCESSOR_FD_ENV}=") for variable in _read_environment(pid))


def _read_environment(pid: int) -> list[str]:
    """Return a process's initial environment, including what it has removed since (proc_pid_environ(5))."""
    return _read_proc_file(f"/proc/{pid}/environ").split("\0")


def _read_proc_file(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""
