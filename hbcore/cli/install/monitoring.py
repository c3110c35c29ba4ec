"""`hbctl install-monitoring`: install the metrics units, and templates for Prometheus, Grafana and Zabbix.

The units are neither enabled nor started.
"""

from __future__ import annotations

import argparse
from importlib import resources

from hbcore import python_argv
from hbcore.cli.install import files
from hbcore.cli.install.files import MARKER, SHARE_DIR, InstallFile
from hbcore.cli.output import print_lines
from hbcore.messages import format_message

UNITS = ("hbtui-metrics.service", "hbtui-metrics.timer", "hbtui-exporter.service")
TEMPLATES = ("prometheus-rules.yml", "grafana-dashboard.json", "zabbix-template.yaml")


def run_install_monitoring(args: argparse.Namespace) -> int:
    """Install or remove the monitoring files and return the exit code."""
    entries = [InstallFile(f"/etc/systemd/system/{name}", _render_file(name)) for name in UNITS]
    entries += [InstallFile(f"{SHARE_DIR}/{name}", _render_file(name)) for name in TEMPLATES]
    exit_code = files.install_or_remove(args, entries)
    if not args.remove and not args.json:
        print_lines(format_message("monitoring-next").splitlines())
    return exit_code


def _render_file(name: str) -> str:
    text = resources.files("hbcore.cli").joinpath("files", name).read_text("utf-8")
    return text.replace("@MARK@", f"{MARKER}-monitoring").replace("@HBCTL@", " ".join(python_argv("hbcore.cli.hbctl")))
