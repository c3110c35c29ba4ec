"""Test that the text and JSON of `hbctl simulate explain` are correct for each configuration and its timing.

Expected times are calculated by hand (safety.md 1), independently of the lease code.
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Set
from pathlib import Path
from typing import Any

import pytest

from tests.support.config.invalid_configs import BASE, write_config
from tests.support.forking import run_module

FAULTS = {
    "when-power",
    "when-frozen",
    "when-process",
    "when-paused",
    "when-one-link",
    "when-all-links",
    "when-idle",
    "when-boot",
    "when-shutdown",
    "when-service",
    "when-start",
    "when-stop",
}
EXCLUSIVE_RESOURCES = BASE["haresources"].replace("httpd", "Filesystem::/dev/sdb1::/srv::ext4 httpd")
DEFAULTS_HA_CF = (
    BASE["ha.cf"].replace("keepalive 100ms\ndeadtime 500ms\ninitdead 12\n", "").replace("auto_failback on\n", "")
)


def hbctl(*args: str) -> subprocess.CompletedProcess[str]:
    return run_module("hbcore.cli.hbctl", args)


def explain(
    tmp_path: Path, required_faults: Set[str] = FAULTS, **changed: str
) -> tuple[dict[str, Any], dict[str, str]]:
    """Run `hbctl simulate explain --json` on a variant of the base configuration.

    Args:
        tmp_path: Where to write the configuration.
        required_faults: Fault codes that the report must contain.
        **changed: File contents to replace, with `_` for the dot in the file name.

    Returns:
        The report, and the text for each fault code. Each line starts with `here:`, `heartbeat:` or `holes:`.
    """
    names = {"ha_cf": "ha.cf", "hbcore_yaml": "hbcore.yaml"}
    files = {**BASE, **{names.get(name, name): text for name, text in changed.items()}}
    result = hbctl("explain", str(write_config(tmp_path / "ha.d", files)), "--json")
    assert result.stderr == "" and result.returncode == 0
    report = json.loads(result.stdout)
    parts = {
        f["code"]: "\n".join(
            f"{kind}: {s['text']}" for kind in ("hbcore", "heartbeat", "protection_gaps") for s in f[kind]
        )
        for f in report["faults"]
    }
    assert parts.keys() >= required_faults
    assert not any("{" in text for text in parts.values())
    return report, parts


def test_non_exclusive_groups_with_standard_timing_are_explained(tmp_path: Path) -> None:
    report, faults = explain(tmp_path)
    assert report["nodes"] == ["node1", "node2"]
    assert [(g["name"], g["preferred_node"], g["kind"]) for g in report["groups"]] == [
        ("192.168.100.100", "node1", "gated"),
        ("192.168.100.101", "node2", "gated"),
    ]
    assert "hbcore: 192.168.100.100, 192.168.100.101: the peer takes over about 700 ms after" in faults["when-power"]
    assert "192.168.100.254 has responded to it continuously for 500 ms" in faults["when-power"]
    assert "stable for 1 s (auto_failback on)" in faults["when-power"]
    assert (
        "blocks the virtual IP 350 ms after" in faults["when-frozen"] and "protection_gaps" not in faults["when-frozen"]
    )
    assert "removes its virtual IPs 300 ms after" in faults["when-all-links"]
    assert "gap-H2" in json.dumps(report) and "gap-H3" not in json.dumps(report)
    assert "waits for 12 s" in faults["when-boot"]
    assert "neither node has reached the ping node for 500 ms" in faults["when-ping"]
    assert "H1" not in json.dumps(report) and "H4" not in json.dumps(report) and "H7" not in json.dumps(report)


def test_explained_times_follow_the_configured_timing(tmp_path: Path) -> None:
    """With deadtime 10 s and keepalive 2 s, the lease is min(6, 10 - 2 - 0.05 - 0.05) = 6 s.

    The gate closes after 6.05 s, and the takeover follows after 14 s.
    """
    ha_cf = BASE["ha.cf"].replace("100ms", "2").replace("500ms", "10").replace("initdead 12", "initdead 60")
    _, faults = explain(tmp_path, ha_cf=ha_cf)
    assert "about 14 s after the last heartbeat, plus script run time. It waits 10 s" in faults["when-power"]
    assert "6.05 s after the last lease renewal" in faults["when-frozen"]
    assert "heartbeat: each node declares the other dead after 10 s" in faults["when-all-links"]
    assert "wait 11 s" in faults["when-all-links"]
    assert "waits for 60 s" in faults["when-boot"]


def test_profile_fast_timing_is_explained(tmp_path: Path) -> None:
    """Deadtime is 100 ms and the lease 50 ms, and the gate closes 15 ms later.

    A claim of two heartbeats is shorter than a round of address probes, which takes 100 ms.
    """
    ha_cf = DEFAULTS_HA_CF.replace("node node1", "auto_failback on\nnode node1")
    _, faults = explain(tmp_path, ha_cf=ha_cf, hbcore_yaml="schema: 1\nprofile: fast\n")
    assert "about 200 ms after the last heartbeat, plus script run time. It waits 100 ms" in faults["when-power"]
    assert "blocks the virtual IP 65 ms after" in faults["when-frozen"]
    assert "the legacy protocol" not in faults["when-power"]


def test_heartbeat_comparison_uses_heartbeats_defaults_for_omitted_options(tmp_path: Path) -> None:
    _, faults = explain(tmp_path, ha_cf=DEFAULTS_HA_CF)
    assert "takes over all groups 30 s after" in faults["when-power"] and "the legacy protocol" in faults["when-power"]
    assert "wait 31 s" in faults["when-all-links"]
    assert "responded, or for 30 s" in faults["when-boot"] and "waits for 12 s" in faults["when-boot"]


def test_exclusive_group_without_fencing_waits_and_has_protection_gaps(tmp_path: Path) -> None:
    report, faults = explain(tmp_path, haresources=EXCLUSIVE_RESOURCES)
    assert [g["kind"] for g in report["groups"]] == ["unfenced", "gated"]
    assert (
        "192.168.100.100: the peer takes over about 16.8 s after the last heartbeat, plus script run time, if neither"
        in faults["when-power"]
    )
    assert "192.168.100.100: keeps running unmanaged" in faults["when-frozen"]
    assert "fence confirm" in faults["when-frozen"] and "hole" not in faults["when-power"]
    assert "192.168.100.101: the kernel blocks" in faults["when-frozen"]
    gaps = {f["code"]: [h["code"] for h in f["protection_gaps"]] for f in report["faults"]}
    assert gaps["when-frozen"] == ["gap-H4"]
    assert gaps["when-paused"] == ["gap-H5", "gap-H1"]
    assert gaps["when-all-links"] == ["gap-H2", "gap-H1"]


@pytest.mark.parametrize(("takeover", "text"), [("manual", "only when you run"), ("after 5m", "unreachable for 300 s")])
def test_manual_or_delayed_takeover_is_explained(tmp_path: Path, takeover: str, text: str) -> None:
    yaml = f"schema: 1\ngroups: {{192.168.100.100: {{takeover: {takeover}}}}}\n"
    assert text in explain(tmp_path, hbcore_yaml=yaml)[1]["when-power"]


def test_groups_without_an_address_or_guard_are_explained(tmp_path: Path) -> None:
    yaml = "schema: 1\ngroups:\n  192.168.100.101: {guard: off}\n"
    report, faults = explain(tmp_path, haresources=BASE["haresources"] + "node1 haproxy\n", hbcore_yaml=yaml)
    assert [g["kind"] for g in report["groups"]] == ["gated", "open", "bare"]
    assert (
        "192.168.100.101: the kernel does not block the virtual IP" in faults["when-frozen"]
        and "another 5 s" in faults["when-frozen"]
    )
    assert "haproxy: there is no virtual IP to block" in faults["when-frozen"]
    assert "may stay active on the failed node for up to 5 s" in faults["when-frozen"]
    assert "haproxy: no failover while the active node still responds" in faults["when-all-links"]
    assert "the group could run on both nodes" in faults["when-all-links"]


def test_missing_ping_node_is_explained_as_gap_h3(tmp_path: Path) -> None:
    report, faults = explain(tmp_path, ha_cf=BASE["ha.cf"].replace("ping 192.168.100.254\n", ""))
    assert "when-ping" not in faults
    assert "gap-H3" in json.dumps(report) and "gap-H2" not in json.dumps(report)
    assert "the gateway of the virtual IP's network" in faults["when-all-links"]


def test_link_failure_explanation_depends_on_second_link_and_ipfail(tmp_path: Path) -> None:
    _, single_link = explain(tmp_path / "one")
    assert "eth0 is the only heartbeat link" in single_link["when-one-link"] and "when-interface" not in single_link
    ha_cf = BASE["ha.cf"] + "mcast eth1 225.0.0.1 694 1 0\n"
    _, two_links = explain(tmp_path / "two", ha_cf=ha_cf)
    assert "After 500 ms the link is marked down" in two_links["when-one-link"]
    assert "ipfail is not in use" in two_links["when-interface"]
    assert "after 500 ms, exclusive groups after 5 s" in two_links["when-interface"]
    respawn = "respawn hacluster /usr/lib/heartbeat/ipfail\n"
    _, with_ipfail = explain(tmp_path / "three", ha_cf=ha_cf + respawn)
    assert (
        "declared dead (500 ms)" in with_ipfail["when-interface"]
        and "all groups 200 ms later" in with_ipfail["when-interface"]
    )


def test_weak_key_and_disabled_failback_are_explained(tmp_path: Path) -> None:
    ha_cf = BASE["ha.cf"].replace("auto_failback on", "auto_failback off")
    report, faults = explain(tmp_path, authkeys="auth 1\n1 sha1 0576e27920f46d92\n", ha_cf=ha_cf)
    assert any(s["code"] == "gap-H7" and "64 bit" in s["text"] for s in report["summary"])
    assert "do not fail back (auto_failback off)" in faults["when-power"]


def test_service_failure_is_detected_by_hbcored_but_not_by_heartbeat(tmp_path: Path) -> None:
    _, faults = explain(tmp_path)
    assert "hbcore: detected within 10 s" in faults["when-service"] and "more than 3 failures" in faults["when-service"]
    assert "heartbeat: not detected" in faults["when-service"]


TWO_SERVICES = BASE["haresources"].replace("httpd", "httpd mydb")
RESOURCE_POLICY_YAML = """schema: 1
groups:
  192.168.100.100:
    resources:
      httpd: {monitor: 30, start: 300, on_fail: move}
      mydb: {monitor: never, stop: 120}
"""


def test_per_resource_settings_are_explained(tmp_path: Path) -> None:
    report, faults = explain(tmp_path, haresources=TWO_SERVICES, hbcore_yaml=RESOURCE_POLICY_YAML)
    first, second = (group["policies"] for group in report["groups"])
    assert [line.rpartition("parentheses): ")[2] for line in first] == [
        "monitor 30 s (10 s), start 300 s (60 s), on_fail move (restart)",
        "monitor never (10 s), stop 120 s (60 s)",
    ]
    assert "httpd" in first[0] and "mydb" in first[1] and second == []
    services = faults["when-service"].splitlines()
    httpd, mydb, rest = (f"hbcore: {label}: " for label in RESOURCE_LABELS)
    assert services[0].startswith(httpd + "detected within 30 s. The group fails over immediately")
    assert services[1].startswith(mydb + "not detected")
    assert services[2].startswith(rest + "detected within 10 s") and "more than 3 failures within 600 s" in services[2]
    assert httpd + "a hung start counts as failed after 300 s" in faults["when-start"]
    assert (
        f"hbcore: {RESOURCE_LABELS[1]}, {RESOURCE_LABELS[2]}: a hung start counts as failed after 60 s"
        in faults["when-start"]
    )
    assert mydb + "a hung stop is killed after 120 s" in faults["when-stop"]
    text = hbctl("explain", str(tmp_path / "ha.d")).stdout
    assert f"    {first[0]}\n    {first[1]}\n" in text


RESOURCE_LABELS = ("httpd in 192.168.100.100", "mydb in 192.168.100.100", "named in 192.168.100.101")


def test_address_only_group_has_no_service_failures(tmp_path: Path) -> None:
    _, faults = explain(tmp_path, haresources="node1 192.168.100.100/24/eth0\n")
    assert faults["when-service"].splitlines() == [
        "hbcore: a virtual IP that is removed externally is added again automatically",
        "heartbeat: not detected",
    ]
    assert "hbcore: a hung st" not in faults["when-start"] + faults["when-stop"]


def test_address_recovery_is_not_mentioned_without_addresses(tmp_path: Path) -> None:
    assert "is added again" not in explain(tmp_path, haresources="node1 mydb\n")[1]["when-service"]


def test_each_link_type_is_named(tmp_path: Path) -> None:
    ha_cf = BASE["ha.cf"] + "bcast eth1\nucast6 eth0 fd00::2\nbaud 115200\nserial /dev/ttyS0\n"
    report, _ = explain(tmp_path, ha_cf=ha_cf)
    heartbeat_text = next(s["text"] for s in report["summary"] if s["code"] == "explain-timing")
    assert "eth1 (broadcast), eth0 (fd00::2), /dev/ttyS0 (115200 baud, every 100 ms)" in heartbeat_text


def test_protection_gap_names_the_affected_group(tmp_path: Path) -> None:
    explain(tmp_path, haresources=EXCLUSIVE_RESOURCES)
    text = hbctl("explain", str(tmp_path / "ha.d")).stdout
    assert "protection gap H1: 192.168.100.100: no fence device" in text and "protection gap H2: if all" in text


def test_text_output_matches_json(tmp_path: Path) -> None:
    report, _ = explain(tmp_path)
    result = hbctl("explain", str(tmp_path / "ha.d"))
    assert result.returncode == 0
    for fault in report["faults"]:
        assert f"\n{fault['text']}\n" in result.stdout
        assert all(f"  {message['text']}\n" in result.stdout for message in fault["hbcore"])
        assert all(f"  heartbeat 3: {message['text']}\n" in result.stdout for message in fault["heartbeat"])
        assert all(f": {gap['text']}\n" in result.stdout for gap in fault["protection_gaps"])
    assert "192.168.100.100/24/eth0/192.168.100.255  httpd" in result.stdout


@pytest.mark.parametrize(
    "files, word",
    [
        ({**BASE, "ha.cf": BASE["ha.cf"].replace("mcast", "mcats")}, "ha.cf:5: "),
        ({name: BASE[name] for name in ("ha.cf", "haresources")}, "authkeys: "),
    ],
)
def test_invalid_configuration_is_not_explained(tmp_path: Path, files: dict[str, str], word: str) -> None:
    directory = write_config(tmp_path / "ha.d", files)
    result = hbctl("explain", str(directory))
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.startswith(f"hbctl: {directory}/{word}") and "fix this and try again" in result.stderr


def test_missing_directory_is_a_usage_error(tmp_path: Path) -> None:
    assert hbctl("explain", str(tmp_path / "none")).returncode == 2


# -- fencing and majority voting ---------------------------------------------------------------------------------------

FENCING = "schema: 1\nfencing:\n" + "".join(f"  node{n}: {{agent: fence_apc, plug: {n}}}\n" for n in (1, 2, 3))


def test_fencing_replaces_the_wait_for_an_exclusive_group(tmp_path: Path) -> None:
    fencing_yaml = FENCING.replace("  node3: {agent: fence_apc, plug: 3}\n", "")
    report, faults = explain(tmp_path, haresources=EXCLUSIVE_RESOURCES, hbcore_yaml=fencing_yaml)
    assert [g["kind"] for g in report["groups"]] == ["fenced", "gated"]
    for code in ("when-power", "when-frozen", "when-all-links"):
        assert "192.168.100.100: the node is fenced after 5 s without heartbeats" in faults[code]
    assert "waits 10 s longer" in faults["when-all-links"]
    gaps = {f["code"]: [(h["code"], "100.100" in h["text"]) for h in f["protection_gaps"]] for f in report["faults"]}
    assert gaps["when-paused"] == [("gap-H5", False)] and gaps["when-all-links"] == [("gap-H2", False)]


def explain_majority_cluster(tmp_path: Path, nodes: int, **changed: str) -> tuple[dict[str, Any], dict[str, str]]:
    names = "".join(f"node node{number}\n" for number in range(3, nodes + 1))
    ha_cf = BASE["ha.cf"] + names + changed.pop("more", "")
    return explain(tmp_path, {"when-quorum-lost", "when-partition", "when-boot-quorum"}, ha_cf=ha_cf, **changed)


def test_three_node_cluster_with_a_witness_is_explained(tmp_path: Path) -> None:
    report, faults = explain_majority_cluster(
        tmp_path, 3, haresources=EXCLUSIVE_RESOURCES, hbcore_yaml="schema: 1\nwitness: [node3]\n"
    )
    messages = {message["code"]: message["text"] for message in report["summary"]}
    assert messages["explain-votes"].startswith("3 voting nodes, 2 needed for quorum: 1 can fail")
    assert "quorum is lost if one more node fails" in faults["when-witness"]
    assert "192.168.100.101: starts on the next node in its list just over 500 ms" in faults["when-power"]
    assert "192.168.100.100: the cluster cannot verify that the node is off" in faults["when-power"]
    assert "192.168.100.100: keeps running where it is" in faults["when-quorum-lost"]
    assert "heartbeat:" not in "".join(faults.values()) and "H2" not in json.dumps(report)


def test_majority_cluster_with_a_watchdog_or_fencing_is_explained(tmp_path: Path) -> None:
    report, faults = explain_majority_cluster(
        tmp_path / "four", 4, haresources=EXCLUSIVE_RESOURCES, more="watchdog /dev/watchdog\n"
    )
    assert report["groups"][0]["kind"] == "watched" and "an odd number" in faults["when-partition"]
    assert "about 27.5 s after the last heartbeat" in faults["when-power"]
    assert "then node2, node3, node4" in report["groups"][0]["description"]
    report, faults = explain_majority_cluster(
        tmp_path / "three", 3, haresources=EXCLUSIVE_RESOURCES, hbcore_yaml=FENCING
    )
    assert report["groups"][0]["kind"] == "fenced" and "the node is fenced" in faults["when-power"]


def test_fenced_pair_is_told_of_the_fence_delay_and_the_wait_at_boot(tmp_path: Path) -> None:
    fencing = "fencing: {node1: {agent: fence_cloud}, node2: {agent: fence_cloud}}\n"
    yaml = "schema: 1\narp_replies: untrusted\ntiming: {fence_delay: 47}\n" + fencing
    report, faults = explain(tmp_path, hbcore_yaml=yaml)
    assert all("47 s" in faults[code] for code in ("when-power", "when-frozen", "when-all-links"))
    (boot,) = (fault for fault in report["faults"] if fault["code"] == "when-boot")
    assert [message["code"] for message in boot["hbcore"]] == ["behavior-boot-both", "behavior-boot-fenced"]
