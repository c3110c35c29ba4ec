"""Debian's own MariaDB unit under cluster control. `make installed` runs more services and faults on clean systems."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster.stock.cluster import run_stock_cluster
from tests.support.cluster.stock.scenarios import add_groups
from tests.support.cluster.stock.services import MARIADB
from tests.support.cluster.workstation import NEEDS_SERVERS

pytestmark = [
    *NEEDS_SERVERS,
    pytest.mark.needs("mariadbd", "mkfs.ext4", "openssl", "/usr/lib/ocf/resource.d/heartbeat"),
]


@pytest.mark.slow
def test_mount_over_running_and_enabled_mariadb_loses_no_row(tmp_path: Path) -> None:
    with run_stock_cluster(tmp_path, [MARIADB]) as cluster:
        cluster.run_scenario(add_groups)
