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


def current_commit() -> str:
    """Return the abbreviated hash of HEAD, or "" outside a Git repository."""
    argv = ["git", "rev-parse", "--short", "HEAD"]
    return subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()
