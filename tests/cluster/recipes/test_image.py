"""Follow docs/recipes/image.md with Podman on three hosts, and judge each failover by a client and by ARP."""

from __future__ import annotations

import re
import shutil
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from hbcore import __version__
from tests.support.cluster.containers import NET, VIP, Container
from tests.support.cluster.image_hosts import (
    REPOSITORY,
    assert_single_arp_answer,
    boot_image_hosts,
    build_archive,
    fetch_host_name,
)
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, RecipeCluster, measure_outage
from tests.support.guides import read_recipe

pytestmark = [*NEEDS_CLEAN_SYSTEMS, pytest.mark.needs("buildah"), pytest.mark.slow]

PAGE = "image.md"
HBCTL = "podman exec hbtui hbctl"
IMAGE = f"localhost/hbtui:{__version__}"
ADDED_VIP = f"{NET}.101"
NEXT_VERSION = f"{__version__}.post1"
INIT_FILE = "/usr/lib/hbtui/lib/python3.11/site-packages/hbcore/__init__.py"
BUILD_NEXT_IMAGE = f"""set -e
mkdir /tmp/next && cd /tmp/next
podman exec hbtui sed 's/{__version__}/{NEXT_VERSION}/' {INIT_FILE} >init.py
printf 'FROM {IMAGE}\\nCOPY init.py {INIT_FILE}\\n' >Containerfile
podman build --format docker --tag localhost/hbtui:{NEXT_VERSION} .
"""


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return Path(shutil.copy(build_archive(), tmp_path_factory.mktemp("image")))


@pytest.fixture
def cluster(tmp_path: Path, archive: Path) -> Iterator[RecipeCluster]:
    """The page's cluster, with node1 serving."""
    with boot_image_hosts(tmp_path, archive) as cluster:
        for step in read_recipe(PAGE, "What you need"):
            cluster.run_step(step._replace(script=step.script.replace("REPOSITORY", REPOSITORY)))
        cluster.run_section(PAGE, "Set it up")
        wait_settled(cluster)
        yield cluster


def wait_settled(cluster: RecipeCluster) -> None:
    """Wait until all nodes are healthy, and node1 serves. Repeated faults suspend the failback until a cleanup."""

    def is_settled() -> bool:
        cluster.nodes["node1"].execute(f"{HBCTL} group cleanup vip --yes")
        is_healthy = not any(host.execute(f"{HBCTL} health").returncode for host in cluster.nodes.values())
        return is_healthy and fetch_host_name(cluster) == "node1"

    until(is_settled, WAIT_S, 1)


def wait_served(cluster: RecipeCluster, address: str, host_name: str) -> None:
    until(lambda: fetch_host_name(cluster, address) == host_name, WAIT_S)


def read_run_command() -> str:
    """Return the page's `podman run`, without the lines around it."""
    script = read_recipe(PAGE, "Set it up")[-1].script
    return script[script.index("podman run") : script.index("systemctl")].replace("$version", __version__)


def read_refusal(host: Container, command: str) -> str:
    """Run a variant of the page's command in the foreground, and return the reason why its container has exited."""
    result = host.execute(command.replace("--detach --name hbtui --restart always", "--rm"))
    assert result.returncode
    return result.stderr


def test_address_moves_and_never_answers_twice(cluster: RecipeCluster) -> None:
    node1, node2, _ = cluster.nodes.values()
    cluster.run_section(PAGE, "Test it")
    # Pulse locks its memory only if it has real-time scheduling, which the test's cgroup may deny.
    lock_memory = "from hbcore.host.process.realtime import lock_memory; print(lock_memory())"
    assert node1.run(f"podman exec hbtui /usr/lib/hbtui/bin/python -c '{lock_memory}'") == "\n"
    faults: dict[str, tuple[Callable[[], object], Callable[[], object]]] = {
        "stop": (partial(node1.run, "podman stop hbtui"), partial(node1.run, "podman start hbtui")),
        "kill": (partial(node1.run, "podman kill hbtui"), partial(node1.run, "podman start hbtui")),
        "pause": (partial(node1.run, "podman pause hbtui"), partial(node1.run, "podman unpause hbtui")),
        "check": (partial(node1.run, "systemctl stop nginx"), partial(node1.run, "systemctl start nginx")),
        "power loss": (node1.power_off, node1.boot),
    }
    for name, (fault, repair) in faults.items():
        with assert_single_arp_answer(cluster.client):
            outage_s = measure_outage(lambda: bool(fetch_host_name(cluster)), fault)
            print(f"outage after {name}: {outage_s:.2f} s")
            assert fetch_host_name(cluster) in ("node2", "node3")
            if node1.pid:
                until(lambda: not node1.run(f"ip -o address show to {VIP}"), WAIT_S)
            if name == "stop":
                assert node1.run("podman inspect --format '{{.State.ExitCode}}' hbtui") == "0\n"
            # A failure elsewhere must not make an orchestrator replace this container.
            node2.run("podman healthcheck run hbtui")
            repair()
            wait_settled(cluster)

    # Neither a hot restart nor a crash of pulse ends the container.
    started = partial(node1.run, "podman inspect --format '{{.State.StartedAt}}' hbtui")
    started_at = started()
    node1.run(f"{HBCTL} system reload")
    node1.run("podman exec hbtui sh -c 'kill -KILL $(cat /run/hbcore/hbcored.lock)'")
    wait_settled(cluster)
    assert started() == started_at
    assert "Z" not in node1.run("podman exec hbtui ps --ppid 1 -o state=")

    secret = node1.run("cat /etc/hbtui.secret").strip()
    keys = re.findall("[0-9a-f]{64}", node1.run("podman exec hbtui cat /etc/ha.d/authkeys /etc/ha.d/tunnel.key"))
    visible = node1.run("podman logs hbtui 2>&1; podman inspect hbtui; podman exec hbtui cat /proc/1/environ")
    assert len(keys) == 2 and not [key for key in (secret, *keys) if key in visible]


def test_edits_outlast_upgrades_and_rebuilds_and_mistakes_are_refused(cluster: RecipeCluster) -> None:
    node1, node2, node3 = cluster.nodes.values()
    command = read_run_command()
    node1.run(f"{HBCTL} group add {ADDED_VIP} --name added --prefer node1 --yes")
    for arguments in (
        f"group add {NET}.102 systemd:nginx",
        f"group add {NET}.102 Filesystem::/dev/sdb1::/srv::ext4",
        f"group add {NET}.102 --exclusive true",
        "group check vip --systemd nginx",
        "cluster roll --reboot",
    ):
        refusal = node1.execute(f"{HBCTL} {arguments} --yes")
        assert refusal.returncode == 1 and "docs/guide/install.md" in refusal.stdout + refusal.stderr, arguments

    assert "secret file" in node1.execute(f"{HBCTL} cluster rotate-key --yes").stderr
    assert "694" in read_refusal(node1, command)  # a second container
    assert "HB_ADDRESSES" in read_refusal(node1, command.replace(VIP, ADDED_VIP))
    assert "--cap-add NET_RAW" in read_refusal(node1, command.replace("--cap-add NET_RAW", ""))
    assert "/var/lib/hbcore" in read_refusal(node1, command.replace("--volume hbtui-state:/var/lib/hbcore", ""))
    assert fetch_host_name(cluster) == "node1"

    (removal,) = read_recipe(PAGE, "Upgrade")

    def upgrade(host: Container) -> None:
        host.run(removal.script + command.replace(IMAGE, f"localhost/hbtui:{NEXT_VERSION}"))
        host.run(f"{HBCTL} health --wait")

    with assert_single_arp_answer(cluster.client):
        for host in cluster.nodes.values():
            host.run(BUILD_NEXT_IMAGE)
            outage_s = measure_outage(lambda: bool(fetch_host_name(cluster)), partial(upgrade, host))
            print(f"outage during the upgrade of {host.name}: {outage_s:.2f} s")
            assert NEXT_VERSION in host.run(f"{HBCTL} --version")

    # node2 loses its volumes, and is first given a wrong address for node1.
    mistyped = command.replace(f"node1={NET}.1,", f"node1={NET}.11,")
    node2.run(f"{removal.script}podman volume rm hbtui-config hbtui-state\n{mistyped}")
    until(lambda: node2.execute(f"{HBCTL} node list").returncode == 0, WAIT_S, 1)
    node2.run(removal.script + command)
    # node3 continues with a mounted copy of its files, without variables or a secret.
    node3.run(f"podman cp hbtui:/etc/ha.d /srv\n{removal.script}")
    mounted = re.sub(r"--env \S+|--volume /etc/hbtui.secret\S+", "", command).replace("hbtui-config", "/srv/ha.d")
    node3.run(mounted)
    wait_settled(cluster)
    for host in (node2, node3):
        node1.run(f"{HBCTL} group move added {host.name} --yes")
        wait_served(cluster, ADDED_VIP, host.name)
