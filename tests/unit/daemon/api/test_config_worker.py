"""Test how the daemon schedules its configuration helper processes."""

from __future__ import annotations

import asyncio
from collections import Counter
from pathlib import Path

import pytest

from hbcore.api.schema import SecretsResult
from hbcore.daemon.api.config_worker import ConfigWorkerClient


async def test_flapping_peer_has_one_catch_up_helper_at_a_time(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    started: Counter[bytes] = Counter()
    finish = asyncio.Event()

    async def run_helper(argv: list[str], request: bytes, *args: object, **options: object) -> bytes:
        started[request] += 1
        await finish.wait()
        return b"{}"

    monkeypatch.setattr("hbcore.daemon.api.config_worker.ForkClient.call", staticmethod(run_helper))
    workers = ConfigWorkerClient(tmp_path, tmp_path, "node1", "", lambda _: SecretsResult())
    calls = [asyncio.create_task(workers.catch_up(node, lambda *_: None)) for node in ["node2"] * 10 + ["node3"]]
    await asyncio.sleep(0)
    assert started == {b'"node2"': 1, b'"node3"': 1}
    finish.set()
    await asyncio.gather(*calls)
    assert started == {b'"node2"': 2, b'"node3"': 1}, "the peer may have changed since the first helper asked it"
