"""Pulse is one small process, and a node's memory is told in the README: what each process loads must stay light."""

from __future__ import annotations

import subprocess
import sys

HEAVY = {"asyncio", "concurrent", "email", "http", "logging", "pyroute2", "ssl", "subprocess", "yaml"}


def loaded(program: str) -> set[str]:
    """The modules, without what is in their packages."""
    program += "; import sys; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    return {name.partition(".")[0] for name in done.stdout.split()}


def test_links_load_nothing_heavy() -> None:
    found = loaded("import hbcore.links.udp, hbcore.links.codec.envelope, hbcore.links.ping")
    assert "msgspec" in found
    assert found & HEAVY == set()


def test_hbcored_becomes_pulse_without_what_only_its_daemon_needs() -> None:
    assert loaded("import hbcore.cli.hbcored") & {"asyncio", "ctypes", "ssl", "html", "logging"} == set()


def test_the_daemon_has_no_tls_but_can_have_it() -> None:
    program = "from hbcore.daemon.__main__ import _import_asyncio; _import_asyncio(); import hbcore.daemon.startup"
    assert "ssl" not in loaded(program)
    assert "ssl" in loaded(f"{program}; import ssl")


def test_libraries_are_loaded_on_first_use() -> None:
    modules = "hbcore.lvs.checks.runner, hbcore.admin.metrics.http_server, hbcore.lab.lab, hbcore.lab.probes.arp"
    assert loaded(f"import {modules}") & {"asyncpg", "prometheus_client", "pyroute2"} == set()
