"""Test the Prometheus, Grafana, Zabbix and systemd files that `hbctl system install monitoring` installs.

They are checked against the exported metrics, and with systemd-analyze and promtool.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from hbcore.admin.install.components import MONITORING_TEMPLATES, MONITORING_UNITS, list_monitoring_files
from hbcore.admin.install.files import install
from hbcore.messages import CATALOG
from tests.support.api.hbctl import hbctl
from tests.support.paths import ROOT

SHARE, UNITS = Path("usr/local/share/hbtui"), Path("etc/systemd/system")
METRICS = {code.removeprefix("metric-") for code in CATALOG if code.startswith("metric-")}


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    prefix = tmp_path_factory.mktemp("root")
    result = hbctl("system", "install", "monitoring", "--prefix", str(prefix))
    assert result.returncode == 0 and "systemctl enable --now hbtui-metrics.timer" in result.stdout, result.stderr
    return prefix


def test_all_files_are_installed_without_placeholders_and_can_be_removed(installed: Path, tmp_path: Path) -> None:
    files = [path for path in installed.rglob("*") if path.is_file()]
    assert {path.name for path in files} == {*MONITORING_UNITS, *MONITORING_TEMPLATES}
    assert [path for path in files if re.search("@[A-Z]+@", path.read_text())] == []
    assert hbctl("system", "install", "monitoring", "--prefix", str(tmp_path)).returncode == 0
    assert hbctl("system", "install", "monitoring", "--prefix", str(tmp_path), "--remove").returncode == 0
    assert [path for path in tmp_path.rglob("*") if path.is_file() or path.name == "hbtui"] == []


@pytest.mark.parametrize("name", MONITORING_TEMPLATES)
def test_templates_refer_only_to_existing_metrics(installed: Path, name: str) -> None:
    text = (installed / SHARE / name).read_text()
    named = set(re.findall(r"\bhbcore_[a-z_]+", text))
    assert len(named) > 4 and named <= METRICS
    parsed = json.loads(text) if name.endswith(".json") else yaml.safe_load(text)
    assert isinstance(parsed, dict)


def test_zabbix_template_defines_the_items_it_uses_and_has_valid_uuids(installed: Path) -> None:
    text = (installed / SHARE / "zabbix-template.yaml").read_text()
    (template,) = yaml.safe_load(text)["zabbix_export"]["templates"]
    prototypes = [item for rule in template["discovery_rules"] for item in rule["item_prototypes"]]
    keys = {item["key"] for item in [*template["items"], *prototypes]}
    used = set(re.findall(rf"/{template['template']}/(hbtui[a-z.]+(?:\[[^]]*\])?)", text))
    assert len(used) > 4 and used <= keys
    ids = re.findall(r"uuid: (\w+)", text)
    assert len(set(ids)) == len(ids) and all(
        re.fullmatch(r"[0-9a-f]{12}4[0-9a-f]{3}[89ab][0-9a-f]{15}", i) for i in ids
    )


@pytest.mark.needs("systemd-analyze")
@pytest.mark.parametrize("unit", MONITORING_UNITS)
def test_units_pass_systemd_analyze_verify(installed: Path, unit: str) -> None:
    argv = ["systemd-analyze", "verify", "--man=no", str(installed / UNITS / unit)]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=30, check=False)
    assert [line for line in result.stderr.splitlines() if "hbtui" in line] == []


def test_exporter_is_root_only_on_pacemaker(installed: Path, tmp_path: Path) -> None:
    unit = UNITS / "hbtui-exporter.service"
    assert {"DynamicUser=yes", "SupplementaryGroups=haviewer"} <= set((installed / unit).read_text().splitlines())
    install(list_monitoring_files(pacemaker=True), tmp_path)
    assert not re.search("User=|Groups=", (tmp_path / unit).read_text())


def test_exec_start_commands_of_the_units_are_valid(installed: Path) -> None:
    for unit, option in {"hbtui-metrics.service": "--output", "hbtui-exporter.service": "--listen"}.items():
        (line,) = re.findall("^ExecStart=(.*)$", (installed / UNITS / unit).read_text(), re.M)
        argv = [word for word in line.split() if not word.startswith("$")]
        assert argv[-1] == option
        result = subprocess.run([*argv[:-1], "--help"], capture_output=True, text=True, timeout=60, check=False)
        assert result.returncode == 0 and option in result.stdout, result.stderr


@pytest.mark.slow
@pytest.mark.needs("promtool")
def test_prometheus_alert_rules_pass_promtool_tests(installed: Path, tmp_path: Path) -> None:
    for file in (installed / SHARE / "prometheus-rules.yml", ROOT / "tests/data/monitoring/alerts.yml"):
        shutil.copy(file, tmp_path)
    argv = ["promtool", "test", "rules", str(tmp_path / "alerts.yml")]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.needs("promtool")
@pytest.mark.parametrize(("state", "expected"), [("started", 0), ("maintenance", 0), ("stopped", 1)])
def test_dashboard_does_not_count_a_group_in_maintenance_as_down(
    installed: Path, tmp_path: Path, state: str, expected: int
) -> None:
    panels = json.loads((installed / SHARE / "grafana-dashboard.json").read_text())["panels"]
    (query,) = (t["expr"] for panel in panels for t in panel["targets"] if "hbcore_group_enabled" in t["expr"])
    series = (
        'hbcore_info{cluster="shop"}',
        'hbcore_group_enabled{cluster="shop",group="web"}',
        f'hbcore_group_state{{cluster="shop",group="web",state="{state}"}}',
    )
    case = {
        "interval": "1m",
        "input_series": [{"series": name, "values": "1"} for name in series],
        "promql_expr_test": [{"expr": query.replace("$cluster", "shop"), "exp_samples": [{"value": expected}]}],
    }
    (tmp_path / "dashboard.yml").write_text(yaml.safe_dump({"tests": [case]}))
    argv = ["promtool", "test", "rules", str(tmp_path / "dashboard.yml")]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
