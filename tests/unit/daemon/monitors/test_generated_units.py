"""A generated unit has no file while systemd reloads, and is missing only once systemd says so."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from hbcore.agents.lookup import AgentPaths
from hbcore.daemon.monitors import host_facts
from hbcore.daemon.monitors.generated_units import GeneratedUnits
from hbcore.engine.groups.blockers import SCRIPT_MISSING
from hbcore.host.net.interface_table import InterfaceTable
from tests.support.config.profiles import parse_valid


@pytest.mark.parametrize("directory", ["generator", "system"])
async def test_unit_without_its_file_is_missing_unless_systemd_may_be_regenerating_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, directory: str
) -> None:
    file = tmp_path / directory / "app.service"
    file.parent.mkdir()
    file.touch()
    monkeypatch.setattr(host_facts, "build_agent_paths", lambda path: AgentPaths(path, unit_dirs=(file.parent,)))
    config = parse_valid("", "", "node1 systemd:app\n")
    answers: asyncio.Queue[bool] = asyncio.Queue()
    units = GeneratedUnits(lambda unit: answers.get())
    removed = asyncio.Event()

    def find_problem() -> str:
        host = InterfaceTable([], [], frozenset(), 0)
        return host_facts.gather(config, config.groups, host, tmp_path, generated_units=units).event.groups[0].problem

    assert not find_problem()
    file.unlink()
    if directory == "generator":
        watcher = asyncio.create_task(units.watch(removed.set))
        answers.put_nowait(True)
        while not answers.empty():
            assert not find_problem()
            await asyncio.sleep(0)
        assert not find_problem() and not removed.is_set()
        answers.put_nowait(False)
        await removed.wait()
        watcher.cancel()
    assert find_problem() == SCRIPT_MISSING
