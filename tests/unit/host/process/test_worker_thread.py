"""What pulse has done beside its loop."""

from __future__ import annotations

import threading
from queue import SimpleQueue

import pytest

from hbcore.host.process.worker_thread import WorkerThread


def test_nobody_waits_and_of_one_thing_no_more_than_one_does() -> None:
    beside, held, done = WorkerThread(), threading.Event(), SimpleQueue[str]()
    begun = threading.Event()

    def stuck() -> None:
        begun.set()
        held.wait()
        done.put("first")

    beside.submit("look", stuck)
    assert begun.wait(10)
    for name in ("second", "third"):
        beside.submit("look", lambda name=name: done.put(name))  # type: ignore[misc]
    beside.submit("refresh", lambda: done.put("other"))
    assert done.empty()
    held.set()
    assert [done.get(timeout=10) for _ in range(3)] == ["first", "second", "other"]


def test_without_a_thread_it_is_done_all_the_same(monkeypatch: pytest.MonkeyPatch) -> None:
    def refused(_: threading.Thread) -> None:
        raise RuntimeError

    done: list[int] = []
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refused)
        WorkerThread().submit("look", lambda: done.append(1))
    assert done == [1]
