"""List the files of each component that `hbctl system install` offers, and of the distribution packages."""

from __future__ import annotations

import functools
import subprocess
import sys
from collections.abc import Mapping
from importlib import resources
from pathlib import Path

import msgspec

from hbcore import python_argv
from hbcore.admin.install.files import LEGACY_DIRS, MARKER, SHARE_DIR, InstallFile
from hbcore.api.errors import ControlError
from hbcore.api.server.auth import VIEWER_GROUP

UNIT_DIR = "/etc/systemd/system"
ALIAS_PATH = f"{UNIT_DIR}/heartbeat.service"
PACKAGE_PREFIX = "/usr/lib/hbtui"  # `sys.prefix` of the distribution package, which ships its own units
PACKAGED_UNIT_DIR = "/usr/lib/systemd/system"
COMPAT_ENTRY_POINT = "/usr/local/lib/hbtui/compat"
LEGACY_COMMANDS = (
    *(f"{directory}/{name}" for directory in LEGACY_DIRS for name in ("hb_standby", "hb_takeover", "ha_propagate")),
    "/usr/lib/heartbeat/send_arp",
    "/usr/lib64/heartbeat/send_arp",
    "/usr/bin/cl_status",
    "/usr/bin/hb_gui",
)
MONITORING_UNITS = ("hbtui-metrics.service", "hbtui-metrics.timer", "hbtui-exporter.service")
MONITORING_TEMPLATES = ("prometheus-rules.yml", "grafana-dashboard.json", "zabbix-template.yaml")
_COMPAT_SCRIPT = "import sys\n\nfrom hbcore.cli.compat.main import main\n\nsys.exit(main())\n"


def is_packaged() -> bool:
    """True if this program was installed from the distribution package."""
    return sys.prefix == PACKAGE_PREFIX


def list_service_files(*, pacemaker: bool) -> list[InstallFile]:
    """Return hbcored's unit and log rotation, or the unit of the Pacemaker API backend."""
    substitutions = {
        "@MARK@": f"{MARKER}-service",
        "@HBCORED@": _find_program("hbcored", python_argv("hbcore.cli.hbcored")),
        "@HBCTL@": _find_program("hbctl", python_argv("hbcore.cli.hbctl")),
        "@PACEMAKER@": " ".join(python_argv("hbcore.pacemaker", "--listen")),
    }
    paths = (
        {"hbtui-pacemaker.service": f"{UNIT_DIR}/hbtui-pacemaker.service"}
        if pacemaker
        else {"hbcored.service": f"{UNIT_DIR}/hbcored.service", "hbcored.logrotate": "/etc/logrotate.d/hbcored"}
    )
    return [InstallFile(path, _fill_template(name, substitutions)) for name, path in paths.items()]


@functools.cache
def list_documentation_files() -> tuple[InstallFile, ...]:
    """Return the manual pages and the shell completion.

    They describe the hbctl on this host, which may differ from the client's, so that hbctl is run to generate them.

    Raises:
        ControlError: They could not be generated.
    """
    argv = python_argv("hbcore.cli.install.documentation")
    result = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if result.returncode:
        error = result.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise ControlError("service-command-failed", command=" ".join(argv), error=error)
    texts = msgspec.json.decode(result.stdout, type=dict[str, str])
    return tuple(InstallFile(f"/usr/local/share/{path}", text) for path, text in texts.items())


def list_compat_files() -> list[InstallFile]:
    """Return heartbeat's command names, which are links to one small script, and the heartbeat.service alias."""
    script = f"#!{sys.executable} -P\n# hbtui: heartbeat-compatible commands, {MARKER}-compat\n{_COMPAT_SCRIPT}"
    unit_dir = PACKAGED_UNIT_DIR if is_packaged() else UNIT_DIR
    return [
        InstallFile(COMPAT_ENTRY_POINT, script, 0o755),
        *(InstallFile(name, link_target=COMPAT_ENTRY_POINT) for name in LEGACY_COMMANDS),
        InstallFile(ALIAS_PATH, link_target=f"{unit_dir}/hbcored.service"),
    ]


def list_monitoring_files(*, pacemaker: bool) -> list[InstallFile]:
    """Return the metrics units and the templates for monitoring systems.

    With hbcored, the exporter is an unprivileged viewer. That still works after a migration, which enables the service
    hbtui-pacemaker. Other Pacemaker hosts need not have that service, so the exporter must be able to run crm_mon.
    """
    if pacemaker:
        account = "# The exporter runs as root to query Pacemaker, but needs no capabilities."
    else:
        account = f"DynamicUser=yes\nSupplementaryGroups={VIEWER_GROUP}"
    substitutions = {
        "@MARK@": f"{MARKER}-monitoring",
        "@ACCOUNT@": account,
        "@HBCTL@": " ".join(python_argv("hbcore.cli.hbctl")),
    }
    return [
        InstallFile(f"{directory}/{name}", _fill_template(name, substitutions))
        for directory, names in ((UNIT_DIR, MONITORING_UNITS), (SHARE_DIR, MONITORING_TEMPLATES))
        for name in names
    ]


def render_package_files(bin_dir: str) -> dict[str, str]:
    """Return the units and the log rotation of a distribution package, by absolute path.

    `bin_dir` is the directory of the package's Python interpreter.
    """
    substitutions = {
        "@MARK@": "from the package hbtui",
        "@HBCORED@": "/usr/sbin/hbcored",
        "@HBCTL@": "/usr/bin/hbctl",
        "@PACEMAKER@": " ".join([f"{bin_dir}/python", *python_argv("hbcore.pacemaker", "--listen")[1:]]),
    }
    paths = {
        "hbcored.service": f"{PACKAGED_UNIT_DIR}/hbcored.service",
        "hbtui-pacemaker.service": f"{PACKAGED_UNIT_DIR}/hbtui-pacemaker.service",
        "hbcored.logrotate": "/etc/logrotate.d/hbtui",  # does not collide with the file of a source installation
    }
    return {path: _fill_template(name, substitutions) for name, path in paths.items()}


def _fill_template(name: str, substitutions: Mapping[str, str]) -> str:
    text = resources.files("hbcore.admin.install").joinpath("templates", name).read_text("utf-8")
    for placeholder, value in substitutions.items():
        text = text.replace(placeholder, value)
    return text


def _find_program(name: str, fallback: list[str]) -> str:
    """Return the path of the program installed next to this interpreter, or else the `fallback` command line."""
    path = Path(sys.executable).with_name(name)
    return str(path) if path.exists() else " ".join(fallback)
