"""Test that the load balancer processes follow the group definitions."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from hbcore.daemon.drivers import lvs
from hbcore.daemon.drivers.lvs import DirectorSupervisor
from hbcore.model.config import GroupDef, Resource
from tests.support.engine.two_nodes import NAMES, two_node_config
from tests.support.net.netns import in_namespace
from tests.support.wait import async_until


def define_director(file: Path) -> GroupDef:
    file.write_text("checkinterval=5\n")
    return GroupDef("lb", NAMES, (Resource("ldirectord", "script", "ldirectord", (file.name,)),))


@in_namespace
def test_old_director_runs_until_no_definition_has_it() -> None:
    async def replace_director(directory: Path) -> None:
        def list_pids() -> set[str]:
            return {path.name for path in directory.glob("*.processes/*")}

        old = define_director(directory / "old.cf")
        new = define_director(directory / "new.cf")
        directors = DirectorSupervisor(two_node_config(), directory, directory, os.environ, lambda *_: None)
        task = asyncio.create_task(directors.run())
        try:
            directors.set_definitions([old])
            await async_until(list_pids)
            old_pids = list_pids()
            (directory / "old.cf").unlink()
            directors.set_definitions([old, new])
            await async_until(lambda: list_pids() > old_pids)
            await async_until(lambda: all(directors.get_cached_statuses().values()))
            new_pids = list_pids() - old_pids
            assert list_pids() > old_pids
            directors.set_definitions([new])
            await async_until(lambda: list_pids() == new_pids)
            assert not task.done()
        finally:
            await directors.stop()

    with TemporaryDirectory() as name:
        asyncio.run(replace_director(Path(name)))


@pytest.mark.system
@in_namespace
def test_hang_timeout_applies_only_after_the_first_reply() -> None:
    async def start_director(directory: Path) -> None:
        directors = DirectorSupervisor(two_node_config(), directory, directory, os.environ, lambda *_: None)
        task = asyncio.create_task(directors.run())
        try:
            directors.set_definitions([define_director(directory / "lb.cf")])
            await async_until(lambda: all(directors.get_cached_statuses().values()))
            assert not task.done()
        finally:
            await directors.stop()

    with TemporaryDirectory() as name, pytest.MonkeyPatch.context() as patch:
        patch.setattr(lvs, "HANG_TIMEOUT_S", 0)
        asyncio.run(start_director(Path(name)))
