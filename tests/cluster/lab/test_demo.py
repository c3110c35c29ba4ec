"""`python -m hbcore.lab --once` runs a failover and judges it only by what the client sees.

It must exit with 0 only if the service ran on node1, moved to node2 and came back.
"""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from typing import Any

import pytest

from tests.support.cluster.lab_checks import PYTHON, TAKE_ADDRESS
from tests.support.paths import ROOT

pytestmark = pytest.mark.system


def run_demo(*arguments: str) -> tuple[int, dict[str, Any]]:
    result = subprocess.run(
        [sys.executable, "-m", "hbcore.lab", "--once", "--json", *arguments],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=100,
        check=False,
    )
    assert result.stdout.count("\n") == 1, result
    return result.returncode, json.loads(result.stdout)


@pytest.mark.slow
def test_demo_fails_if_no_takeover_happens() -> None:
    """The boot command starts the service only on node1."""
    serve = f"""
import subprocess, time
exec({TAKE_ADDRESS!r})
subprocess.run(["/etc/ha.d/resource.d/httpd", "start"], check=True)
time.sleep(600)
"""
    on_node1 = f"import socket\nif socket.gethostname().startswith('node1'): exec({serve!r})"
    code, summary = run_demo("--step-timeout", "4", "--command", shlex.join([PYTHON, "-c", on_node1]))
    assert code == 1 and summary["start"]["served"] and not summary["takeover"]["served"] and not summary["ok"], summary
    assert summary["takeover"]["echo"]["open"] and summary["takeover"]["echo"]["ms"] > 3000


def test_demo_fails_if_two_nodes_answer() -> None:
    serve = f"import subprocess\nexec({TAKE_ADDRESS!r})\nsubprocess.run(['/etc/ha.d/resource.d/httpd', 'start'])\n"
    code, summary = run_demo("--step-timeout", "4", "--command", shlex.join([PYTHON, "-c", serve]))
    assert code == 1 and summary["two_owners"] and not summary["ok"], summary
