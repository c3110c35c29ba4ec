"""`hbctl install-monitoring`: what keeps the metrics fresh, and ready files for Prometheus, Grafana and Zabbix.

Owns where they go. Invariant: nothing is started or enabled here. Must not know what the metrics are.
"""

from __future__ import annotations

import argparse
from importlib import resources

from hbcore import python_argv
from hbcore.cli.install import files
from hbcore.cli.install.files import MARK, SHARE, Piece
from hbcore.cli.operate.status import put_lines
from hbcore.messages import format_message

UNITS = ("hbtui-metrics.service", "hbtui-metrics.timer", "hbtui-exporter.service")
READY = ("prometheus-rules.yml", "grafana-dashboard.json", "zabbix-template.yaml")


def monitoring(args: argparse.Namespace) -> int:
    pieces = [Piece(f"/etc/systemd/system/{name}", _file(name)) for name in UNITS]
    pieces += [Piece(f"{SHARE}/{name}", _file(name)) for name in READY]
    done = files.carry_out(args, pieces)
    if not args.remove and not args.json:
        put_lines(format_message("monitoring-next").splitlines())
    return done


def _file(name: str) -> str:
    text = resources.files("hbcore.cli").joinpath("files", name).read_text("utf-8")
    return text.replace("@MARK@", f"{MARK}-monitoring").replace("@HBCTL@", " ".join(python_argv("hbcore.cli.hbctl")))
