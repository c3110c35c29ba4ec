"""Identify the commit and the machine that a run's results belong to, and the directory in which they are kept."""

from __future__ import annotations

import hashlib
import os
import platform
import subprocess
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from tests.support.paths import ROOT

RAW_RESULTS = ROOT / "build/measurements"  # not tracked; docs/internals/results.md has the figures
# These do not count as the product or its tests. The guides, recipes and reference do, because slow tests execute them.
PROSE = (
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "README.md",
    "README.zh.md",
    "docs/design",
    "docs/index.md",
    "docs/internals",
    "docs/pictures",
    "docs/zh",
)


def digest_sources(patterns: Iterable[str]) -> str:
    """Return a digest (12 hex digits) of the files that match these globs, relative to the repository root.

    The order of the patterns matters.

    Raises:
        FileNotFoundError: A pattern matches no file.
    """
    hasher = hashlib.sha256()
    for pattern in patterns:
        paths = sorted(ROOT.glob(pattern))
        if not paths:
            raise FileNotFoundError(f"no file matches {pattern}")
        for path in paths:
            hasher.update(path.read_bytes())
    return hasher.hexdigest()[:12]


def describe_machine() -> str:
    cpuinfo = Path("/proc/cpuinfo").read_text().splitlines()
    cpu = next((line.split(":")[1].strip() for line in cpuinfo if "model name" in line), "")
    memory_gib = int(Path("/proc/meminfo").read_text().split()[1]) / 1024**2
    return (
        f"{os.cpu_count()} cores of {cpu or platform.machine()}, {memory_gib:.0f} GiB, Linux {platform.release()}, "
        f"Python {platform.python_version()}"
    )


def current_commit(root: Path = ROOT) -> str:
    """Return the abbreviated hash of the last commit that changed the product or its tests, or "" outside Git.

    A commit of prose does not change it, so figures can be entered between two runs. If the product or its tests have
    uncommitted changes, "-dirty-" and a digest of the files follow.
    """
    commit = _run_git(root, "log", "-1", "--format=%h").strip()
    if _run_git(root, "status", "--porcelain"):
        return f"{commit}-dirty-{_digest_tree(root)}"
    return commit


def get_results_directory(root: Path = ROOT) -> Path:
    """Return the directory for the results of the current commit, and create it if necessary.

    Each commit has its own, so a resumed run can never combine the results of different code.

    Raises:
        SystemExit: The product or its tests have changed since this process first asked.
    """
    commit = current_commit(root)
    if commit != _get_first_commit(root):
        raise SystemExit(f"the product or its tests have changed during the run at {_get_first_commit(root)}")
    directory = root / RAW_RESULTS.relative_to(ROOT) / commit
    directory.mkdir(parents=True, exist_ok=True)
    return directory


@cache
def _get_first_commit(root: Path) -> str:
    return current_commit(root)


def _digest_tree(root: Path) -> str:
    hasher = hashlib.sha256()
    for name in sorted(_run_git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")):
        if (path := root / name).is_file():
            hasher.update(os.fsencode(name) + b"\0" + hashlib.sha256(path.read_bytes()).digest())
    return hasher.hexdigest()[:8]


def _run_git(root: Path, *arguments: str) -> str:
    """Run a Git command on all paths but PROSE, and return its output; "" if it fails."""
    argv = ["git", "--no-optional-locks", *arguments, "--", ".", *(f":!{path}" for path in PROSE)]
    return os.fsdecode(subprocess.run(argv, cwd=root, capture_output=True, check=False).stdout)
