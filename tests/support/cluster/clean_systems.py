"""Create clean Debian trees, and the packages of hbtui to install in them. Requires root and mmdebstrap.

The trees are kept in build/clean; delete it to renew them.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.support.paths import ROOT

SYSTEMS_DIR = ROOT / "build/clean"
MIRROR_HOST = "deb.debian.org"
MIRROR = f"http://{MIRROR_HOST}/debian"


def bootstrap(name: str, suite: str, packages: str, *options: str) -> Path:
    """Return the Debian tree of this name. If it does not exist, create it with these options of mmdebstrap."""
    tree = SYSTEMS_DIR / name
    if not tree.exists():
        SYSTEMS_DIR.mkdir(parents=True, exist_ok=True)
        staging = tree.with_suffix(".new")
        subprocess.run(["rm", "-rf", "--one-file-system", staging], check=True)
        argv = ["mmdebstrap", "--variant=minbase", "--dpkgopt=force-unsafe-io", f"--include={packages}"]
        subprocess.run([*argv, *options, suite, staging, f"deb {MIRROR} {suite} main"], check=True)
        staging.rename(tree)
    return tree


def build_package(kind: str, *version: str) -> Path:
    """Build a package from the working tree and return its path."""
    argv = [sys.executable, "scripts/package.py", kind, *version]
    result = subprocess.run(argv, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True)
    return ROOT / result.stdout.split()[0]
