"""Which source a result is about.

Owns the digest that results are kept under. Invariant: the same files give the same digest. Must not know whose.
"""

from __future__ import annotations

import hashlib
import subprocess
from collections.abc import Iterable

from tests.support.paths import ROOT

RAW_RESULTS = ROOT / "build/measurements"  # not tracked; the summaries are in docs/


def digest_sources(patterns: Iterable[str]) -> str:
    """12 hex digits of all files that these globs find below the checkout, in their order."""
    hasher = hashlib.sha256()
    for pattern in patterns:
        paths = sorted(ROOT.glob(pattern))
        if not paths:
            raise FileNotFoundError(f"no file matches {pattern}")
        for path in paths:
            hasher.update(path.read_bytes())
    return hasher.hexdigest()[:12]


def current_commit() -> str:
    """Short, "" where there is no repository."""
    argv = ["git", "rev-parse", "--short", "HEAD"]
    return subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()
