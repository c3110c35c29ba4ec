"""Check a CIB with crm_verify(8), in the same way for every release of Pacemaker."""

from __future__ import annotations

import subprocess
from pathlib import Path

# The tests' CIBs stand for clusters from Pacemaker 2.1, so they have the old names of the fencing properties.
# From 3.0.2 on, crm_verify warns of them, adds a verdict and exits with 78.
_LEGACY_NAME = "warning: Support for legacy name 'stonith-"
_VERDICT = "Configuration may need attention"


def assert_valid_cib(path: Path) -> None:
    """Assert that crm_verify finds nothing wrong with a CIB file but the names that begin with `stonith-`."""
    result = subprocess.run(["crm_verify", "--xml-file", path, "-V"], capture_output=True, text=True, check=False)
    lines = result.stderr.splitlines()
    assert [line for line in lines if not line.startswith((_LEGACY_NAME, _VERDICT))] == []
    assert result.returncode == (78 if lines else 0)
