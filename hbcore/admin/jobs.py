"""Apply a change in a detached process, so that it runs to its end whatever happens to the client.

The process is forked, because starting an interpreter would take longer than most changes. It has its own session and
none of its parent's files, so Ctrl-C, a closed terminal, a lost SSH connection and a reload of the daemon do not reach
it. It reports through its log (`hbcore.api.job_log`).
"""

from __future__ import annotations

import gc
import os
import signal
import traceback
from pathlib import Path

from hbcore import set_process_name
from hbcore.admin import dispatch
from hbcore.admin.dispatch import AdminContext, ChangePlan
from hbcore.api.errors import ControlError, make_message
from hbcore.api.job_log import JobLogs, JobLogWriter
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.schema.changes import ApplyResult
from hbcore.paths import get_runtime_dir
from hbcore.redact import redact_secrets

JOB_TIMEOUT_S = 7200  # frees the slot of a job that hangs; longer than the longest --timeout and the steps around it


def start_job(
    job_id: str, request: ChangeRequest, context: AdminContext, base: str, plan: ChangePlan | None = None
) -> None:
    """Start `dispatch.apply_change` as a job, unless a job with this ID has been started before.

    Raises:
        ControlError: The job cannot be started. Nothing was changed.
    """
    try:
        if (log := JobLogs(get_runtime_dir()).create(job_id)) is None:
            return
        try:
            if (child := os.fork()) == 0:
                try:
                    os.setsid()
                    if os.fork() == 0:  # init adopts this process, so the caller need not reap it
                        _detach(log.fd)
                        log.add_result(_apply(request, context, base, plan, log))
                finally:
                    os._exit(0)
            os.waitpid(child, 0)
        finally:
            os.close(log.fd)
    except OSError as error:
        raise ControlError.from_os_error(error) from None


def _detach(log_fd: int) -> None:
    """Drop the files and signal handlers that this process has inherited."""
    gc.freeze()  # collecting one of the parent's objects would close a descriptor that has been reused
    signal.set_wakeup_fd(-1)
    for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGALRM):
        signal.signal(signum, signal.SIG_DFL)
    signal.alarm(JOB_TIMEOUT_S)
    null_fd = os.open(os.devnull, os.O_RDWR)
    for fd in range(3):
        os.dup2(null_fd, fd)
    os.closerange(3, log_fd)
    os.closerange(log_fd + 1, max(map(int, os.listdir("/proc/self/fd"))) + 1)
    set_process_name("hbcore-job")


def _apply(
    request: ChangeRequest, context: AdminContext, base: str, plan: ChangePlan | None, log: JobLogWriter
) -> ApplyResult:
    try:
        return dispatch.apply_change(request, context, base, log.add_progress, plan)
    except Exception as error:  # the job has no stderr for a traceback
        frame = traceback.extract_tb(error.__traceback__)[-1]
        text = redact_secrets(f"{type(error).__name__}: {error} ({Path(frame.filename).name}:{frame.lineno})")
        return ApplyResult(refusal=make_message("job-crashed", error=text))
