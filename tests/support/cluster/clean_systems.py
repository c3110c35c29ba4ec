"""Create clean system trees, and the packages of hbtui to install in them. Requires root and mmdebstrap.

The trees are kept in build/clean; delete it to renew them.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from tests.support.paths import ROOT

SYSTEMS_DIR = ROOT / "build/clean"
MIRROR_HOST = "deb.debian.org"
MIRROR = f"http://{MIRROR_HOST}/debian"
DEBIAN_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"  # which apt on Ubuntu does not trust by itself
UBUNTU_MIRROR = "http://archive.ubuntu.com/ubuntu"


def _create_tree(name: str, fill: Callable[[Path], object]) -> Path:
    """Return the tree of this name. If it does not exist, `fill` creates it at the path that it is given."""
    tree = SYSTEMS_DIR / name
    if not tree.exists():
        SYSTEMS_DIR.mkdir(parents=True, exist_ok=True)
        staging = tree.with_name(f"{name}.new")
        subprocess.run(["rm", "-rf", "--one-file-system", staging], check=True)
        fill(staging)
        staging.rename(tree)
    return tree


def bootstrap(name: str, suite: str, packages: str, *options: str, source: str = "") -> Path:
    """Return the tree of this name. If it does not exist, create it with these options of mmdebstrap.

    `source` is a line of sources.list(5), by default that of Debian's `suite`.
    """
    argv = ["mmdebstrap", "--variant=minbase", "--dpkgopt=force-unsafe-io", f"--keyring={DEBIAN_KEYRING}"]
    argv += [f"--include={packages}", *options, suite]
    source = source or f"deb {MIRROR} {suite} main"
    return _create_tree(name, lambda tree: subprocess.run([*argv, tree, source], check=True))


def extract(suite: str, package: str) -> Path:
    """Return a tree with the files of a Debian package, which is not installed on this machine."""
    return bootstrap(package, suite, package, "--variant=extract")


def bootstrap_ubuntu(suite: str, packages: str) -> Path:
    """Return an Ubuntu tree with these packages, separated by commas."""
    keyring = extract("trixie", "ubuntu-keyring") / "usr/share/keyrings/ubuntu-archive-keyring.gpg"  # not in Debian 12
    source = f"deb {UBUNTU_MIRROR} {suite} main universe"
    return bootstrap(suite, suite, f"apt,{packages}", f"--keyring={keyring}", source=source)


def build_image(name: str, dockerfile: str) -> Path:
    """Return a tree with the files of a container image, for a system that mmdebstrap cannot create. Needs Docker."""

    def fill(tree: Path) -> None:
        archive = tree.with_suffix(".tar")  # unlike a directory as output, it keeps the owners of the files
        argv = ["docker", "build", f"--output=type=tar,dest={archive}", "-"]
        subprocess.run(argv, input=dockerfile, text=True, check=True)
        tree.mkdir()
        subprocess.run(["tar", "-x", "--numeric-owner", "-f", archive, "-C", tree], check=True)
        archive.unlink()

    return _create_tree(name, fill)


def build_package(kind: str, *options: str) -> Path:
    """Build a package from the working tree, with these options of scripts/package.py, and return its path."""
    argv = [sys.executable, "-m", "scripts.package", kind, *options]
    result = subprocess.run(argv, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True)
    return ROOT / result.stdout.split()[0]
