"""When a plan gets a `pair_watchdog`, given what the two nodes offer."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin import pair_watchdog
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.api.requests.fence import WatchdogOffer
from hbcore.config.edit import yaml_edit
from hbcore.config.parsers import hbcore_yaml

HA_CF = "node node1 node2\nmcast eth0 225.0.0.1 694 1 0\n"
IPMI = {"agent": "fence_ipmilan", "ip": "192.0.2.1"}
GOOD, BUSY = WatchdogOffer(device="/dev/watchdog"), WatchdogOffer(obstacle="in-use", program="patroni")
PREPARED = "pair_watchdog: /dev/watchdog\n"


@pytest.mark.parametrize(
    ("ha_cf", "yaml", "device", "offer", "watchdog", "note"),
    [
        ("", "", IPMI, GOOD, "/dev/watchdog", "will reset a node on which hbcored hangs for 27 s"),
        ("", "timing: {fence_delay: 30}\n", IPMI, GOOD, "/dev/watchdog", "hangs for 67 s"),
        ("", PREPARED, IPMI, GOOD, "/dev/watchdog", "will reset"),
        ("", PREPARED, IPMI, BUSY, "", "(patroni) uses a watchdog on node2"),
        ("", "", IPMI, BUSY, "", "(patroni) uses a watchdog on node2"),
        ("", "", IPMI, WatchdogOffer(), "", "node2 could not be asked"),
        ("", "", IPMI, WatchdogOffer(obstacle="container"), "", "node2 runs in a container"),
        ("", "", IPMI, WatchdogOffer(device="/dev/watchdog1"), "", "different devices"),
        ("", "pair_watchdog: off\n", IPMI, GOOD, "", ""),
        ("watchdog /dev/watchdog\n", "", IPMI, GOOD, "", ""),
        ("node node3\n", "", IPMI, GOOD, "", ""),
        ("", "", {"agent": "fence_sbd", "devices": "/dev/sdb"}, GOOD, "", ""),
        ("", "", None, GOOD, "", ""),
    ],
)
def test_device_that_completes_the_fencing_of_a_pair_adds_a_watchdog_if_both_nodes_offer_it(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    ha_cf: str,
    yaml: str,
    device: dict[str, str] | None,
    offer: WatchdogOffer,
    watchdog: str,
    note: str,
) -> None:
    monkeypatch.setenv("HBCORE_CONFIG", str(tmp_path))
    monkeypatch.setattr(pair_watchdog, "_collect_offers", lambda *_: {"node1": GOOD, "node2": offer})
    (tmp_path / "ha.cf").write_text(HA_CF + ha_cf)
    (tmp_path / "haresources").write_text("node1 192.0.2.100\n")
    (tmp_path / "hbcore.yaml").write_text(yaml_edit.set_data(f"schema: 1\n{yaml}", ("fencing", "node1"), IPMI))
    context = AdminContext(config_dir=tmp_path)
    editor = GroupFileEditor(context)
    if device is not None:
        editor.yaml = yaml_edit.set_data(editor.yaml, ("fencing", "node2"), device)
    pair_watchdog.add_to_plan(editor, context)
    assert editor.config.pair_watchdog == watchdog
    assert [note in finding.text for finding in editor.notes] == [True] * bool(note)


@pytest.mark.parametrize("value", ["on", "/dev/sda", "[/dev/watchdog]", "''"])
def test_pair_watchdog_must_be_a_watchdog_device_or_off(value: str) -> None:
    parsed, problems = hbcore_yaml.parse(f"schema: 1\npair_watchdog: {value}\n")
    assert (parsed.pair_watchdog, [problem.code for problem in problems]) == ("", ["pair-watchdog-invalid"])
