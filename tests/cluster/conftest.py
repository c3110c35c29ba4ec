"""Fixtures for tests that run a cluster in the lab. Each fixture shuts down the lab that it starts."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from tests.support.cluster.audit import Auditor
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import reset_cluster


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[Any]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Attach the nodes' logs to a failure report, because a shared cluster stays up and does not print them."""
    report = yield
    if report.failed and call.when == "call":
        fixtures = getattr(item, "funcargs", {}).values()
        for candidate in [part for value in fixtures for part in (value if isinstance(value, tuple) else (value,))]:
            if isinstance(candidate, Cluster):
                report.sections.append(("what the nodes said", candidate.logs()))
                break
    return report


@pytest.fixture
def for_all() -> Iterator[Path]:
    """A temporary directory that every user can access, unlike pytest's `tmp_path`."""
    with TemporaryDirectory(prefix="hbtui-") as name:
        Path(name).chmod(0o755)
        yield Path(name)


@pytest.fixture
def lab() -> Iterator[Cluster]:
    """Two running nodes without hbcored, for testing the lab itself."""
    with Cluster(command=()) as cluster:
        cluster.start()
        yield cluster


@pytest.fixture(scope="module")
def shared_lab() -> Iterator[Cluster]:
    """A module-scoped variant of `lab`. Tests that use it must not affect each other."""
    with Cluster(command=()) as cluster:
        cluster.start()
        yield cluster


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """A newly started tutorial cluster with the service on node1."""
    with Cluster() as cluster:
        cluster.start()
        cluster.wait_served(by="node1", timeout=40)
        yield cluster


@pytest.fixture(scope="module")
def shared() -> Iterator[tuple[Cluster, Auditor]]:
    """One tutorial cluster for the whole module, and an auditor that has recorded its healthy state."""
    with Cluster() as c:
        c.start()
        reset_cluster(c)
        yield c, Auditor(c)
