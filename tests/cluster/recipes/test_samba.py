"""Follow docs/recipes/samba.md, and judge each failover with smbclient."""

from __future__ import annotations

from tests.support.cluster.containers import VIP
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, RecipeCluster
from tests.support.cluster.storage_recipe import Writer, attach_disk, check_failovers, create_fenced_pair
from tests.support.processes.questions import PASSWORD

pytestmark = NEEDS_CLEAN_SYSTEMS

PAGE = "samba.md"
SMBCLIENT = f"smbclient //{VIP}/files --user alice%{PASSWORD}"
WRITE = f'echo $record | timeout 1 {SMBCLIENT} --command "put - file$record"'
READ = f"cd $(mktemp -d) && {SMBCLIENT} --command 'prompt; mget file*' >&2 && cat file*"


def test_client_reconnects_and_finds_its_files(two_nodes: RecipeCluster) -> None:
    cluster = two_nodes
    cluster.run_section(PAGE, "What you need")
    with attach_disk(cluster), create_fenced_pair(cluster) as rack:
        cluster.run_section(PAGE, "Set it up")
        assert "saved" in cluster.run_section(PAGE, "Test it").split()
        check_failovers(cluster, rack, Writer(cluster, WRITE, READ), "files", "smbd")
