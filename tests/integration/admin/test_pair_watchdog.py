"""When a plan gets a `pair_watchdog`, given what the two nodes offer."""

from __future__ import annotations

from pathlib import Path
from typing import cast

import pytest

from hbcore import __version__
from hbcore.admin import pair_watchdog
from hbcore.admin.channel import AdminChannel
from hbcore.admin.dispatch import AdminContext, ProgressCallback, apply_change, preview_change
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.provision import setup, watchdog
from hbcore.admin.provision.hosts import Host
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.fence import ChooseWatchdog, WatchdogOffer
from hbcore.api.requests.provision import HostSubnet, HostSurvey
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.config.edit import yaml_edit
from hbcore.config.load import parse_draft
from hbcore.config.parsers import hbcore_yaml
from hbcore.model.watchdog import derive_watchdog_policy
from tests.support.config.invalid_configs import BASE, write_config

HA_CF = "node node1 node2\nmcast eth0 225.0.0.1 694 1 0\n"
IPMI = {"agent": "fence_ipmilan", "ip": "192.0.2.1"}
GOOD, BUSY = WatchdogOffer(device="/dev/watchdog"), WatchdogOffer(obstacle="in-use", program="patroni")
PREPARED = "pair_watchdog: /dev/watchdog\n"


@pytest.mark.parametrize(
    ("ha_cf", "yaml", "device", "offer", "expected", "note"),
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
    expected: str,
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
    assert editor.config.pair_watchdog == expected
    assert [note in finding.text for finding in editor.notes] == [True] * bool(note)


@pytest.mark.parametrize("value", ["on", "/dev/sda", "[/dev/watchdog]", "''"])
def test_pair_watchdog_must_be_a_watchdog_device_or_off(value: str) -> None:
    parsed, problems = hbcore_yaml.parse(f"schema: 1\npair_watchdog: {value}\n")
    assert (parsed.pair_watchdog, [problem.code for problem in problems]) == ("", ["pair-watchdog-invalid"])


class FakeChannel:
    """A host that offers a watchdog, and handles changes in this process."""

    def __init__(self, offer: WatchdogOffer, config_dir: Path) -> None:
        self._offer, self._context = offer, AdminContext(config_dir=config_dir, local_only=True)

    def query(self, request: ChooseWatchdog) -> WatchdogOffer:
        return self._offer

    def preview(self, request: ChangeRequest) -> DraftResult:
        return preview_change(request, self._context)

    def apply(self, request: ChangeRequest, base: str, on_progress: ProgressCallback, reason: str) -> ApplyResult:
        return apply_change(request, self._context, base, on_progress)


def make_hosts(config_dir: Path, *offers: WatchdogOffer) -> list[Host]:
    return [
        Host(
            cast(AdminChannel, FakeChannel(offer, config_dir)),
            HostSurvey(
                node=f"node{number}",
                version=__version__,
                is_root=True,
                is_pacemaker=False,
                has_systemd=True,
                daemon_running=False,
                gateway="",
                subnets=[HostSubnet(network="192.0.2.0/24", device="eth0", ip=f"192.0.2.{number}")],
                services=[],
            ),
            {},
        )
        for number, offer in enumerate(offers, 1)
    ]


@pytest.mark.parametrize(
    ("offers", "device"), [((GOOD, GOOD), "/dev/watchdog"), ((GOOD, BUSY), ""), ((GOOD, GOOD, GOOD), "")]
)
def test_setup_names_the_watchdog_of_a_new_pair_in_advance(
    tmp_path: Path, offers: tuple[WatchdogOffer, ...], device: str
) -> None:
    hosts = make_hosts(tmp_path, *offers)
    options = setup.SetupOptions(servers=tuple(host.node for host in hosts), address="192.0.2.100")
    _, files = setup._choose_configuration(options, hosts)
    config = parse_draft(files)
    assert (config.pair_watchdog, derive_watchdog_policy(config).device) == (device, "")
    assert [message.code for message in watchdog.describe(config, "")] == ["pair-watchdog-prepared"] * bool(device)


@pytest.mark.parametrize(("yaml", "device"), [("", "/dev/watchdog"), ("pair_watchdog: off\n", "")])
def test_setup_adds_a_watchdog_to_the_fenced_pair_that_it_completes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, yaml: str, device: str
) -> None:
    monkeypatch.setenv("HBCORE_NODE", "node1")
    fenced = yaml_edit.set_data(
        f"schema: 1\n{yaml}", ("fencing",), {"node1": IPMI, "node2": {**IPMI, "ip": "192.0.2.2"}}
    )
    ha_cf = HA_CF.replace("eth0", "lo")
    context = AdminContext(
        config_dir=write_config(tmp_path / "ha.d", {**BASE, "ha.cf": ha_cf, "haresources": "", "hbcore.yaml": fenced})
    )
    hosts = make_hosts(context.config_dir, GOOD, GOOD)
    assert watchdog.choose_addition(hosts, context.read_files()) == device
    if device:
        assert "27 s" in next(watchdog.describe(parse_draft(context.read_files()), device)).text
        watchdog.add(hosts[0], device, lambda message: None)
    assert derive_watchdog_policy(parse_draft(context.read_files())).device == device
