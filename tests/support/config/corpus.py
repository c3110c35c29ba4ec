"""A corpus of configurations that users have published, with the problems expected in each.

Each tests/data/trees/NAME holds ha.cf, authkeys and haresources, their origin in SOURCE, and one line per problem in
FINDINGS: `file[:line] severity code`. `python -m tests.support.config.corpus` regenerates the FINDINGS files; review
the diff before committing it.
"""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

from hbcore.admin.check.outcomes import list_outcomes
from hbcore.admin.check.preflight import run_preflight
from hbcore.model.config import Problem
from tests.support.paths import ROOT

CORPUS_DIR = ROOT / "tests/data/trees"
NAMES = tuple(sorted(path.name for path in CORPUS_DIR.iterdir()))
CONFIG_FILES = ("ha.cf", "authkeys", "haresources")


def copy_config(name: str, target: Path) -> Path:
    """Copy a configuration to `target`, and give authkeys the mode 0600, which git does not preserve."""
    target.mkdir()
    for file in CONFIG_FILES:
        if (CORPUS_DIR / name / file).exists():
            shutil.copyfile(CORPUS_DIR / name / file, target / file)
            (target / file).chmod(0o600 if file == "authkeys" else 0o644)
    return target


def format_findings(problems: tuple[Problem, ...]) -> list[str]:
    return [
        f"{p.location.file}{f':{p.location.line}' if p.location.line else ''} {p.severity} {p.code}"
        for p in sorted(problems, key=lambda p: (p.location.file, p.location.line, p.code))
    ]


def check_config(name: str, target: Path) -> list[str]:
    """Copy a configuration to `target` and return its findings, without checking this host's scripts and devices."""
    checked = run_preflight(copy_config(name, target), check_host=False)
    # Most of them have a key that is refused, which has no bearing on the outcomes.
    config = run_preflight(target, check_host=False, defers_refusals=True).config
    outcomes = list_outcomes(config, check_host=False) if config else []
    return format_findings((*checked.problems, *outcomes))


if __name__ == "__main__":
    for name in NAMES:
        with tempfile.TemporaryDirectory() as scratch:
            (CORPUS_DIR / name / "FINDINGS").write_text("\n".join(check_config(name, Path(scratch) / "ha.d")) + "\n")
