"""Fixtures for the tests that follow the pages of docs/recipes. Mark such a test with `NEEDS_CLEAN_SYSTEMS`."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.clean_systems import build_package
from tests.support.cluster.recipe import RecipeCluster, boot_recipe_cluster


@pytest.fixture(scope="session")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The Debian package of the working tree. It is a copy, because the next build overwrites the one in dist/."""
    return Path(shutil.copy(build_package("deb"), tmp_path_factory.mktemp("package")))


@pytest.fixture
def two_nodes(tmp_path: Path, package: Path) -> Iterator[RecipeCluster]:
    with boot_recipe_cluster(tmp_path, package, 2) as cluster:
        yield cluster


@pytest.fixture
def three_nodes(tmp_path: Path, package: Path) -> Iterator[RecipeCluster]:
    with boot_recipe_cluster(tmp_path, package, 3) as cluster:
        yield cluster


@pytest.fixture
def four_nodes(tmp_path: Path, package: Path) -> Iterator[RecipeCluster]:
    with boot_recipe_cluster(tmp_path, package, 4) as cluster:
        yield cluster
