"""Examine DRBD's configuration in output that was captured from drbd-utils 9.22 and the 8.4.11 kernel module."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from hbcore.drbd.config import ConfigReport, examine_output, format_settings, list_resources
from tests.support.paths import ROOT

HBCTL = str(Path(sys.executable).with_name("hbctl"))


def read_output(name: str) -> str:
    return (ROOT / f"tests/data/drbd/config/{name}.txt").read_text().replace("/usr/bin/hbctl", HBCTL)


def summarize(report: ConfigReport) -> set[str]:
    """Return each problem as its code without the prefix, followed by its option if it has one."""
    return {f"{p.code.removeprefix('drbd-config-')} {p.arguments.get('option', '')}".strip() for p in report.problems}


PROTECTED = read_output("dump-8.4-protected")


@pytest.mark.parametrize("running", ["show-protected", "show-with-defaults", "show-standalone", ""])
def test_recommended_settings_are_protected(running: str) -> None:
    report = examine_output("r0", PROTECTED, running and read_output(running))
    assert report.protected and not report.missing
    assert (report.hosts, report.devices, report.location) == (("node1", "node2"), ("/dev/drbd0",), "/etc/drbd.conf:7")
    assert (report.ping_interval_s, report.wait_timeout_s, report.promotes_at_boot) == (3, 2, False)


def test_default_policy_lacks_fencing_and_the_handler() -> None:
    report = examine_output("r0", read_output("dump-8.4-defaults"), "")
    assert summarize(report) == {"option fencing", "no-handler"}
    assert format_settings(report.missing, "/opt/bin/hbctl") == [
        "disk { fencing resource-and-stonith; }",
        'handlers { fence-peer "/opt/bin/hbctl drbd fence-peer"; }',
    ]


def test_drbd_9_has_fencing_in_the_net_section() -> None:
    dump = read_output("dump-9")
    assert examine_output("r0", dump, "").protected
    assert format_settings(examine_output("r1", dump, "").missing, HBCTL)[0] == "net { fencing resource-and-stonith; }"


def test_auto_promote_of_drbd_9_is_reported_until_it_is_off_in_the_files_and_the_kernel() -> None:
    default = read_output("dump-9")
    off = default.replace("    net {", "    options { auto-promote no; }\n    net {")
    running = 'resource "r0" { options { %s } _this_host { node-id 0; } }'
    assert examine_output("r0", default, "").promotes_on_open
    assert examine_output("r0", off, running % "").promotes_on_open
    assert not examine_output("r0", off, running % "auto-promote no;").promotes_on_open
    assert not examine_output("r0", PROTECTED, read_output("show-protected")).promotes_on_open


def test_inherited_options_count_and_the_secret_is_not_reported() -> None:
    dump = read_output("dump-8.4-inherited")
    report = examine_output("r0", dump, read_output("show-unsafe"))
    assert {"option protocol", "option after-sb-0pri", "option fencing"} < summarize(report) and report.promotes_at_boot
    assert "s3 {" in dump and "s3 {" not in repr(report) and "topsecret" not in repr(report)


@pytest.mark.parametrize(
    "statement",
    [
        "protocol B",
        "allow-two-primaries",
        "on-congestion pull-ahead",
        "after-sb-0pri discard-zero-changes",
        "after-sb-1pri discard-secondary",
        "after-sb-2pri violently-as0p",
        "rr-conflict violently",
    ],
)
def test_each_unsafe_option_ends_the_protection(statement: str) -> None:
    report = examine_output("r0", PROTECTED.replace("protocol           C", statement), "")
    assert not report.protected and summarize(report) == {f"option {statement.split()[0]}"}


def test_kernel_must_have_the_options_too() -> None:
    report = examine_output("r0", PROTECTED, read_output("show-unsafe"))
    assert summarize(report) == {"not-adjusted fencing", "not-adjusted allow-two-primaries"}
    assert not report.protected and not report.missing


@pytest.mark.parametrize(
    ("handler", "problem"),
    [
        ("/usr/lib/heartbeat/drbd-peer-outdater -t 5", "other-handler"),
        ("hbctl drbd fence-peer", "other-handler"),
        ("HBCTL drbd fence-peer; exit 7", "other-handler"),
        ("HBCTL drbd fence-peer | logger", "other-handler"),
        ("/bin/true;HBCTL drbd fence-peer", "other-handler"),
        ("", "other-handler"),
        ("/nonexistent/hbctl drbd fence-peer", "handler-unusable"),
    ],
)
def test_only_the_exact_handler_protects(handler: str, problem: str) -> None:
    dump = PROTECTED.replace(f"{HBCTL} drbd fence-peer", handler.replace("HBCTL", HBCTL))
    assert summarize(examine_output("r0", dump, "")) == {problem}


@pytest.mark.parametrize(
    ("dump", "running"), [("", ""), (PROTECTED.rstrip()[:-1], ""), ("a {" * 100, ""), (PROTECTED, "resource r0 {")]
)
def test_unparsable_output_is_not_protected(dump: str, running: str) -> None:
    report = examine_output("r0", dump, running)
    assert not report.protected and summarize(report) == {"unparsable"}


@pytest.mark.parametrize("dump", ["dump-8.4-defaults", "dump-9"])
def test_resources_of_this_host_are_listed_with_their_devices(dump: str) -> None:
    assert list_resources(read_output(dump)) == {"r0": ("/dev/drbd0",), "r1": ("/dev/drbd1", "/dev/drbd_x")}
