"""The latest release, from which the tests upgrade."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.support.paths import ROOT

BASELINE_FILE = ROOT / "tests/data/upgrade-baseline"
BASELINE_VERSION = "baseline"  # shows which tree a node runs, even if both have the same version


def git(*arguments: str) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=False)


def extract_baseline(folder: Path) -> None:
    """Write the baseline's hbcore into `folder`, with BASELINE_VERSION as its version."""
    if not (ROOT / ".git").exists():
        pytest.skip("this copy of the source is not a git repository")
    commit = BASELINE_FILE.read_text().strip()
    archive = git("archive", commit, "hbcore")
    if archive.returncode:
        pytest.fail(
            f"cannot read the commit in {BASELINE_FILE}: {archive.stderr.decode().strip()}\n"
            "In a shallow clone, run: git fetch --unshallow"
        )
    folder.mkdir()
    subprocess.run(["tar", "x", "-C", folder], input=archive.stdout, check=True)
    with (folder / "hbcore/__init__.py").open("a") as file:
        file.write(f'__version__ = "{BASELINE_VERSION}"\n')
