"""Job logs are private and bounded, and show a killed job as such."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from hbcore.api.errors import ControlError
from hbcore.api.job_log import MAX_FINISHED_JOBS, MAX_PROGRESS_BYTES, MAX_RUNNING_JOBS, JobLogs, JobLogWriter
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult

STEP = Message(code="step", text="x" * 1000)
# The first job gets the only block of the file system, and the second one none.
ON_FULL_FILE_SYSTEM = """
import os, sys
from pathlib import Path
from hbcore.api.job_log import JobLogs
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult
from hbcore.lab.machines import syscalls

syscalls.mount("run", sys.argv[1], "tmpfs", data="nr_blocks=1")
logs = JobLogs(Path(sys.argv[1], "hbcore"))
for job_id in (os.urandom(8).hex(), os.urandom(8).hex()):
    log = logs.create(job_id)
    for _ in range(2000):
        log.add_progress(Message(code="step", text="x"))
    log.add_result(ApplyResult(changed=True))
    os.close(log.fd)
    print(logs.read(job_id).result.changed, logs.create(job_id))
"""


def create(logs: JobLogs, number: int) -> JobLogWriter:
    log = logs.create(f"{number:016x}")
    assert log is not None
    return log


def test_wait_ends_with_the_job_and_does_not_make_it_look_alive(tmp_path: Path) -> None:
    logs, job_id = JobLogs(tmp_path / "run"), f"{1:016x}"
    logs.await_end(job_id)  # an unknown job
    log = create(logs, 1)
    waiter = threading.Thread(target=logs.await_end, args=[job_id], daemon=True)
    waiter.start()
    waiter.join(0.05)
    assert waiter.is_alive() and logs.read(job_id).result is None
    os.close(log.fd)
    waiter.join()
    assert logs.read(job_id).result is not None


def test_job_is_running_until_its_result_or_its_death(tmp_path: Path) -> None:
    logs, job_id = JobLogs(tmp_path / "run"), f"{1:016x}"
    log = create(logs, 1)
    log.add_progress(STEP)
    assert (logs.read(job_id).progress, logs.read(job_id).result) == ([STEP], None)
    assert logs.read(job_id, offset=1).progress == []
    assert logs.create(job_id) is None
    assert (tmp_path / "run-jobs" / job_id).stat().st_mode & 0o777 == 0o600
    assert not (tmp_path / "run").exists(), "a private runtime directory would lock out haclient on Pacemaker"
    os.close(log.fd)
    result = logs.read(job_id).result
    assert result is not None and result.refusal is not None and result.refusal.code == "job-killed"


def test_endless_progress_is_cut_but_the_result_is_kept(tmp_path: Path) -> None:
    logs = JobLogs(tmp_path / "run")
    log = create(logs, 1)
    for _ in range(2000):
        log.add_progress(STEP)
    log.add_result(ApplyResult(changed=True))
    assert os.fstat(log.fd).st_size < MAX_PROGRESS_BYTES + 2000
    os.close(log.fd)
    assert logs.read(f"{1:016x}").result == ApplyResult(changed=True)


def test_number_of_jobs_is_bounded_and_running_ones_are_kept(tmp_path: Path) -> None:
    logs = JobLogs(tmp_path / "run")
    running = [create(logs, number) for number in range(MAX_RUNNING_JOBS - 1)]
    for number in range(100, 100 + 2 * MAX_FINISHED_JOBS):
        os.close(create(logs, number).fd)
    running.append(create(logs, 99))
    with pytest.raises(ControlError) as error:
        create(logs, 98)
    assert logs.read(f"{0:016x}").result is None
    for log in running:
        os.close(log.fd)
    assert error.value.code == "too-many-jobs"
    assert len(list((tmp_path / "run-jobs").iterdir())) == MAX_RUNNING_JOBS + MAX_FINISHED_JOBS


@pytest.mark.system
def test_result_is_recorded_on_a_full_file_system(tmp_path: Path) -> None:
    unshare = ["unshare", "--map-current-user", "--keep-caps", "--mount"]
    argv = [*unshare, sys.executable, "-c", ON_FULL_FILE_SYSTEM, str(tmp_path)]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert result.stdout.splitlines() == ["True None"] * 2, result


@pytest.mark.parametrize("plant", ["mkdir -m 777", "ln -s .", "install -d -m 700 -o nobody"])
def test_directory_that_another_user_has_planted_is_refused(tmp_path: Path, plant: str) -> None:
    if "nobody" in plant and os.geteuid() != 0:
        pytest.skip("needs root")
    logs = JobLogs(tmp_path)
    logs._directories = (Path("/proc/none"), tmp_path / "planted")
    subprocess.run([*plant.split(), tmp_path / "planted"], check=True)
    with pytest.raises(ControlError) as error:
        logs.create("0" * 16)
    assert error.value.code == "job-directory-unsafe"
