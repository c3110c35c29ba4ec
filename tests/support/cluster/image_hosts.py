"""Hosts with Podman and a web server, but without hbtui, for docs/recipes/image.md. Requires root.

`python -m tests.support.cluster.image_hosts ARCHIVE` boots three of them and a client, to try the page by hand.
"""

from __future__ import annotations

import hashlib
import json
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile

from hbcore import __version__, python_argv
from hbcore.lab.probes.address_owners import OwnerSighting, find_conflicts
from tests.support.cluster.clean_systems import bootstrap, build_package
from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.recipe import NESTED_PODMAN_FILES, SERVER_PACKAGES, RecipeCluster, boot_recipe_cluster
from tests.support.paths import ROOT

REPOSITORY = "file:///repository"  # stands for the page's placeholder
HOST_PACKAGES = f"{SERVER_PACKAGES},podman,runc,curl,openssl,nginx-light"
REQUEST_TIMEOUT_S = 0.05


def build_archive() -> Path:
    """Build the image of the working tree, with the version number that the page has, and return its archive."""
    argv = [sys.executable, "-m", "scripts.image", f"--package={build_package('deb', f'--version={__version__}')}"]
    return ROOT / subprocess.run(argv, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout.split()[0]


@contextmanager
def boot_image_hosts(directory: Path, archive: Path) -> Iterator[RecipeCluster]:
    """Yield three hosts and a client. Each host serves its name, and has the archive as a download of `REPOSITORY`."""
    checksums = f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}\n"
    tree = bootstrap("bookworm-podman-host", "bookworm", HOST_PACKAGES)
    with boot_recipe_cluster(directory, None, 3, tree) as cluster:
        for host in cluster.nodes.values():
            release = f"{REPOSITORY.removeprefix('file://')}/releases/download/v{__version__}"
            host.run(f"mkdir -p {release} /etc/containers/containers.conf.d && hostname >/var/www/html/index.html")
            shutil.copy(archive, host.path(release))
            host.path(f"{release}/SHA256SUMS").write_text(checksums)
            for name, text in NESTED_PODMAN_FILES.items():
                host.path(f"/etc/containers/{name}").write_text(text)
        yield cluster


def fetch_host_name(cluster: RecipeCluster, address: str = VIP) -> str:
    """Return the name of the host that serves the address, or "" if none answers at once."""
    try:
        with cluster.network.open_connection(address, 80, REQUEST_TIMEOUT_S) as connection:
            connection.sendall(b"GET /\r\n")
            return connection.recv(100).decode().strip()
    except OSError:
        return ""


@contextmanager
def assert_single_arp_answer(observer: Container) -> Iterator[None]:
    """Ask for the virtual IP every 20 ms. Fail afterwards if a request got two answers, or if none got any."""
    argv = ["nsenter", f"--target={observer.pid}", "--net", *python_argv("hbcore.lab.probes.arp", VIP)]
    with TemporaryFile("w+") as output:
        with subprocess.Popen(argv, stdout=output) as probe:
            try:
                yield
                assert probe.poll() is None
            finally:
                probe.kill()
        output.seek(0)
        lines = output.read().split("\n")[:-1]  # the last may be incomplete
    sightings = [OwnerSighting(*entry) for line in lines for entry in json.loads(line)["sightings"]]
    assert any(sighting.probe_seq for sighting in sightings)
    assert not find_conflicts(sightings)


def main(archive: Path) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with TemporaryDirectory() as directory, boot_image_hosts(Path(directory), archive) as cluster:
        print(f"REPOSITORY is {REPOSITORY}. Press Ctrl-C to end. These commands open a shell, or run their argument:")
        for machine in cluster.network.containers:
            script = Path(directory, f"on-{machine.name}")
            script.write_text(f'exec {shlex.join(machine.build_command("")[:-1])} "cd; ${{*:-bash}}"\n')
            print(f"  sh {script}", flush=True)
        signal.pause()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
