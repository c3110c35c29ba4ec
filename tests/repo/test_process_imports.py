"""Processes import no large modules that they do not need, so that memory use stays as the README states.

Each test inspects `sys.modules` in a fresh interpreter.
"""

from __future__ import annotations

import subprocess
import sys

LARGE_MODULES = {"asyncio", "concurrent", "email", "http", "logging", "pyroute2", "ssl", "subprocess", "yaml"}


def loaded_packages(program: str) -> set[str]:
    """Run `program` in a new interpreter and return the top-level names of all loaded modules."""
    program += "; import sys; print(*sys.modules)"
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    return {name.partition(".")[0] for name in result.stdout.split()}


def test_links_import_no_large_modules() -> None:
    packages = loaded_packages("import hbcore.links.udp, hbcore.links.codec.envelope, hbcore.links.ping")
    assert "msgspec" in packages
    assert packages & LARGE_MODULES == set()


def test_pulse_does_not_import_daemon_dependencies() -> None:
    unavoidable = loaded_packages("import hbcore, subprocess") & {"ctypes"}  # see hbcore.portable_python
    assert (loaded_packages("import hbcore.cli.hbcored") - unavoidable) & {
        "asyncio",
        "ctypes",
        "ssl",
        "html",
        "logging",
    } == set()


def test_daemon_starts_without_ssl_but_can_import_it_later() -> None:
    program = "from hbcore.daemon.__main__ import _import_asyncio; _import_asyncio(); import hbcore.daemon.startup"
    assert "ssl" not in loaded_packages(program)
    assert "ssl" in loaded_packages(f"{program}; import ssl")


def test_health_checks_load_nothing_that_they_do_not_use() -> None:
    program = "import sys, hbcore.daemon.startup; assert 'hbcore.checker' not in sys.modules"
    assert loaded_packages(program) & {"aiohttp", "regex"} == set()
    assert "asyncio" not in loaded_packages("import hbcore.admin.check.commands")  # pulse loads it
    assert loaded_packages("import hbcore.checker.service") & {"aiohttp", "dbus_fast", "yaml"} == set()


def test_libraries_are_loaded_on_first_use() -> None:
    modules = "hbcore.checks.runner, hbcore.admin.metrics.http_server, hbcore.lab.lab, hbcore.lab.probes.arp"
    assert loaded_packages(f"import {modules}") & {"asyncpg", "prometheus_client", "pyroute2"} == set()
