"""Identify the source code that a measurement belongs to, by content digest and by commit, and its machine."""

from __future__ import annotations

import hashlib
import os
import platform
import subprocess
from collections.abc import Iterable
from pathlib import Path

from tests.support.paths import ROOT

RAW_RESULTS = ROOT / "build/measurements"  # not tracked; the summaries are in docs/
# These do not count as the product or its tests. The guides, recipes and reference do, because slow tests execute them.
RECORDS_AND_PROSE = (
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "README.md",  # `make bench` writes its figures into both
    "README.zh.md",
    "docs/decisions",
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

    A commit of recorded results does not change it, so all records of one version name the same commit. The hash is
    followed by "-dirty" if the product or its tests have uncommitted changes.
    """
    commit = _run_git(root, "log", "-1", "--format=%h").strip()
    if _run_git(root, "status", "--porcelain"):
        return f"{commit}-dirty"
    return commit


def digest_tree(root: Path) -> str:
    """Return a digest (16 hex digits) of the product and its tests in a Git checkout, with uncommitted changes."""
    hasher = hashlib.sha256()
    for name in sorted(_run_git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")):
        if (path := root / name).is_file():
            hasher.update(os.fsencode(name) + b"\0" + hashlib.sha256(path.read_bytes()).digest())
    return hasher.hexdigest()[:16]


def _run_git(root: Path, *arguments: str) -> str:
    """Run a Git command on all paths but RECORDS_AND_PROSE, and return its output; "" if it fails."""
    argv = ["git", "--no-optional-locks", *arguments, "--", ".", *(f":!{path}" for path in RECORDS_AND_PROSE)]
    return os.fsdecode(subprocess.run(argv, cwd=root, capture_output=True, check=False).stdout)
