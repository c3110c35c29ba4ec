"""The ready files for Prometheus, Grafana, Zabbix and systemd, as `hbctl install-monitoring` puts them down."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from hbcore.cli.install import monitoring
from hbcore.messages import CATALOG
from tests.support.api.hbctl import hbctl
from tests.support.paths import ROOT

SHARE, UNITS = Path("usr/local/share/hbtui"), Path("etc/systemd/system")
METRICS = {code.removeprefix("metric-") for code in CATALOG if code.startswith("metric-")}


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("root")
    done = hbctl("install-monitoring", "--prefix", str(place))
    assert done.returncode == 0 and "systemctl enable --now hbtui-metrics.timer" in done.stdout, done.stderr
    return place


def test_nothing_is_left_out_and_all_goes_as_it_came(installed: Path, tmp_path: Path) -> None:
    found = [path for path in installed.rglob("*") if path.is_file()]
    assert {path.name for path in found} == {*monitoring.UNITS, *monitoring.TEMPLATES}
    assert [path for path in found if re.search("@[A-Z]+@", path.read_text())] == []
    assert hbctl("install-monitoring", "--prefix", str(tmp_path)).returncode == 0
    assert hbctl("install-monitoring", "--prefix", str(tmp_path), "--remove").returncode == 0
    assert [path for path in tmp_path.rglob("*") if path.is_file() or path.name == "hbtui"] == []


@pytest.mark.parametrize("name", monitoring.TEMPLATES)
def test_each_metric_that_a_file_names_exists(installed: Path, name: str) -> None:
    text = (installed / SHARE / name).read_text()
    named = set(re.findall(r"\bhbcore_[a-z_]+", text))
    assert len(named) > 4 and named <= METRICS
    parsed = json.loads(text) if name.endswith(".json") else yaml.safe_load(text)
    assert isinstance(parsed, dict)


def test_what_the_zabbix_template_names_is_in_it(installed: Path) -> None:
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
@pytest.mark.parametrize("unit", monitoring.UNITS)
def test_systemd_finds_nothing_wrong_with_a_unit(installed: Path, unit: str) -> None:
    argv = ["systemd-analyze", "verify", "--man=no", str(installed / UNITS / unit)]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=30, check=False)
    assert [line for line in done.stderr.splitlines() if "hbtui" in line] == []


def test_what_the_units_call_can_be_called(installed: Path) -> None:
    for unit, said in {"hbtui-metrics.service": "--output", "hbtui-exporter.service": "--listen"}.items():
        (line,) = re.findall("^ExecStart=(.*)$", (installed / UNITS / unit).read_text(), re.M)
        words = [word for word in line.split() if not word.startswith("$")]
        assert words[-1] == said
        done = subprocess.run([*words[:-1], "--help"], capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 0 and said in done.stdout, done.stderr


@pytest.mark.slow
@pytest.mark.needs("promtool")
def test_the_alerts_come_when_they_should_and_only_then(installed: Path, tmp_path: Path) -> None:
    for file in (installed / SHARE / "prometheus-rules.yml", ROOT / "tests/data/monitoring/alerts.yml"):
        shutil.copy(file, tmp_path)
    argv = ["promtool", "test", "rules", str(tmp_path / "alerts.yml")]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
