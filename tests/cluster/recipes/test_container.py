"""Follow docs/recipes/container.md with Podman, and judge each failover with redis-cli.

Docker Hub is not used. A registry on the client mirrors it, with an image that is made of Debian's Redis.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, NESTED_PODMAN_FILES, WAIT_S, RecipeCluster
from tests.support.cluster.stock.observer import list_processes
from tests.support.cluster.storage_recipe import Writer, attach_disk, create_fenced_pair

pytestmark = NEEDS_CLEAN_SYSTEMS

PAGE = "container.md"
WRITE = f"timeout 0.5 redis-cli -e -h {VIP} rpush ledger $record"
READ = f"redis-cli -h {VIP} lrange ledger 0 -1"
POLL_INTERVAL_S = 0.05
PUBLISH_IMAGE = """set -e
apt-get install -y --no-install-recommends docker-registry skopeo umoci redis-tools
sed -i '/^auth:/,/path:/d' /etc/docker/registry/config.yml
systemctl restart docker-registry
mkdir -p /tmp/root/data /tmp/root/usr/bin
cd /tmp
cp /usr/bin/redis-check-rdb root/usr/bin/redis-server  # one program, which goes by the name that it is called by
ldd root/usr/bin/redis-server | grep -o '/[^ ]*' | xargs cp --parents --dereference --target-directory root
umoci init --layout image
umoci new --image image:7
umoci insert --image image:7 root /
umoci config --image image:7 --config.workingdir /data --config.env PATH=/usr/bin
skopeo copy --retry-times 5 --dest-tls-verify=false oci:image:7 docker://localhost:5000/library/redis:7
"""
MIRROR_CONFIG = '[[registry]]\nprefix = "docker.io"\nlocation = "{host}:5000"\ninsecure = true\n'


def provide_image(cluster: RecipeCluster) -> None:
    """Let the nodes pull and run the page's image, once they have Podman."""
    cluster.client.run(PUBLISH_IMAGE)
    files = NESTED_PODMAN_FILES | {"registries.conf.d/mirror.conf": MIRROR_CONFIG.format(host=cluster.client.name)}
    for node in cluster.nodes.values():
        node.run("apt-get install -y --no-install-recommends runc")
        node.run("mkdir -p /etc/containers/registries.conf.d /etc/containers/containers.conf.d")
        for name, text in files.items():
            node.path(f"/etc/containers/{name}").write_text(text)


def list_redis_nodes(cluster: RecipeCluster) -> list[Container]:
    return [node for node in cluster.nodes.values() if "redis-server" in list_processes(node)]


@contextmanager
def assert_single_instance(cluster: RecipeCluster) -> Iterator[None]:
    """Fail afterwards if Redis has run on both nodes at once, or was never seen."""
    is_done = threading.Event()

    def find_highest_count() -> int:
        highest = 0
        while not is_done.wait(POLL_INTERVAL_S):
            highest = max(highest, len(list_redis_nodes(cluster)))
        return highest

    with ThreadPoolExecutor(1) as pool:
        highest_count = pool.submit(find_highest_count)
        try:
            yield
        finally:
            is_done.set()
    assert highest_count.result() == 1


def return_group(node: Container) -> None:
    """Move the group to a node that has just booted, once that is accepted."""
    until(lambda: node.execute(f"hbctl group move container {node.name} --yes").returncode == 0, WAIT_S, 2)


def test_container_finds_its_data_and_never_runs_twice(two_nodes: RecipeCluster) -> None:
    cluster = two_nodes
    node1, node2 = cluster.nodes.values()
    provide_image(cluster)
    cluster.run_section(PAGE, "What you need")
    with attach_disk(cluster), create_fenced_pair(cluster) as rack, assert_single_instance(cluster):
        cluster.run_section(PAGE, "Set it up")
        assert cluster.run_section(PAGE, "Test it").splitlines()[-1] == '"saved"'
        node2.execute("systemctl start container")
        assert list_redis_nodes(cluster) == [node1]

        check = Writer(cluster, WRITE, READ).check_fault
        assert check("a kill of Redis", partial(node1.run, "pkill -KILL -x redis-server")) is node1
        assert check("a move", partial(node1.run, "hbctl group move container node2 --yes")) is node2
        # Podman's monitor is the unit's main process. The container must not outlive it.
        assert check("a kill of conmon", partial(node2.run, "pkill -KILL -x conmon")) is node2
        assert node2.run("pgrep --count -x redis-server") == "1\n"
        assert not rack.resets

        with ExitStack() as outage:
            assert check("a power loss", partial(outage.enter_context, rack.power_loss(node2))) is node1
            assert ("node2", "ForceOff") in rack.resets

        # The power loss has left a container of the same name on node2.
        assert check("the return", partial(return_group, node2)) is node2
