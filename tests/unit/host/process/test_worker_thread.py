"""Test `WorkerThread`, which runs blocking calls outside pulse's loop."""

from __future__ import annotations

import threading
from queue import SimpleQueue

import pytest

from hbcore.host.process.worker_thread import WorkerThread


def test_submit_does_not_block_and_queues_one_job_per_key() -> None:
    worker, release, done = WorkerThread(), threading.Event(), SimpleQueue[str]()
    started = threading.Event()

    def blocking_job() -> None:
        started.set()
        release.wait()
        done.put("first")

    worker.submit("look", blocking_job)
    assert started.wait(10)
    for name in ("second", "third"):
        worker.submit("look", lambda name=name: done.put(name))  # type: ignore[misc]
    worker.submit("refresh", lambda: done.put("other"))
    assert done.empty()
    release.set()
    assert [done.get(timeout=10) for _ in range(3)] == ["first", "second", "other"]


def test_job_runs_in_the_caller_if_the_thread_cannot_start(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail_to_start(_: threading.Thread) -> None:
        raise RuntimeError

    done: list[int] = []
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", fail_to_start)
        WorkerThread().submit("look", lambda: done.append(1))
    assert done == [1]
