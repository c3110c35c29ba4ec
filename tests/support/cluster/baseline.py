"""The latest release, from which the tests upgrade."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.paths import ROOT

BASELINE_FILE = ROOT / "tests/data/upgrade-baseline"
BASELINE_VERSION = "baseline"  # shows which tree a node runs, even if both have the same version


def git(*arguments: str) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=False)


def _get_commit() -> str:
    return BASELINE_FILE.read_text().strip()


def _extract(folder: Path, *paths: str) -> None:
    """Write these paths of the baseline, or all of it, into a new folder."""
    if not (ROOT / ".git").exists():
        pytest.skip("this copy of the source is not a git repository")
    archive = git("archive", _get_commit(), *paths)
    if archive.returncode:
        pytest.fail(
            f"cannot read the commit in {BASELINE_FILE}: {archive.stderr.decode().strip()}\n"
            "In a shallow clone, run: git fetch --unshallow"
        )
    folder.mkdir()
    subprocess.run(["tar", "x", "-C", folder], input=archive.stdout, check=True)


def extract_baseline(folder: Path) -> None:
    """Write the baseline's hbcore into `folder`, with BASELINE_VERSION as its version."""
    _extract(folder, "hbcore")
    with (folder / "hbcore/__init__.py").open("a") as file:
        file.write(f'__version__ = "{BASELINE_VERSION}"\n')


def read_baseline_file(path: str) -> str:
    """Return a file as the baseline has it."""
    result = git("show", f"{_get_commit()}:{path}")
    result.check_returncode()
    return result.stdout.decode()


def build_baseline_package() -> Path:
    """Return the baseline's Debian package, built by its own script with its own libraries. It is kept in build/."""
    package = ROOT / f"build/baseline-{_get_commit()[:9]}.deb"
    if not package.exists():
        package.parent.mkdir(exist_ok=True)
        with TemporaryDirectory() as directory:  # outside a Git checkout, the version gets no commit number
            source = Path(directory, "source")
            _extract(source)
            subprocess.run([sys.executable, "-m", "scripts.package", "deb"], cwd=source, check=True)
            (built,) = source.glob("dist/*.deb")
            shutil.move(built, package)
    return package
