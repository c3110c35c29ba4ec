"""Test hbctl's formatting of statuses, events and plans, and its parsing of times and names."""

from __future__ import annotations

import io
import re
import time

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.admin.name_matching import resolve_name
from hbcore.api.client.public import ControlError
from hbcore.api.schema.actions import ActionPlan, PlannedEffect
from hbcore.api.schema.base import ActorInfo, Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import (
    Alarm,
    CheckStatus,
    EffectiveSetting,
    FenceDeviceStatus,
    LastServed,
    LocationOverride,
    PingNodeStatus,
)
from hbcore.cli import render
from hbcore.cli.operate.status import diff_statuses, parse_time_option
from hbcore.cli.status_text import format_group_details, format_status
from hbcore.messages import format_message
from hbcore.messages.time_format import format_estimate
from tests.support.api.memory_backend import sample_status

NOW = time.mktime((2026, 11, 22, 12, 0, 0, 0, 0, -1))
PLAIN = render.Colorizer(io.StringIO())


@pytest.mark.parametrize(
    ("text", "want"),
    [
        ("30s", NOW - 30),
        ("10m", NOW - 600),
        ("1.5h", NOW - 5400),
        ("3d", NOW - 3 * 86400),
        ("11:00", NOW - 3600),
        ("11:59:30", NOW - 30),
        ("13:00", NOW - 23 * 3600),
        ("1700000000", 1_700_000_000.0),
        ("1700000000.5", 1_700_000_000.5),
        ("1970-01-02T00:00:00+00:00", 86400.0),
    ],
)
def test_time_option_accepts_relative_and_absolute_times(text: str, want: float) -> None:
    assert parse_time_option(text, NOW) == pytest.approx(want)


@pytest.mark.parametrize("text", ["", "x", "25:00", "12:61", "-5m", "5y", "2026-13-01", "99999", "9" * 400])
def test_time_option_rejects_invalid_times(text: str) -> None:
    with pytest.raises(ControlError):
        parse_time_option(text, NOW)


@pytest.mark.parametrize(
    ("seconds", "want"),
    [
        (-1, "0.0 s"),
        (0.31, "0.3 s"),
        (59.6, "60 s"),
        (119, "119 s"),
        (120, "2 min"),
        (7199, "119 min"),
        (7200, "2 h 00 min"),
        (172800, "2 d 0 h"),
        (274000, "3 d 4 h"),
    ],
)
def test_durations_are_formatted_with_units(seconds: float, want: str) -> None:
    assert render.format_duration(seconds) == want


def test_node_name_resolves_by_exact_match_or_unique_prefix() -> None:
    known = ["node1.xiaofei.com", "node2.xiaofei.com", "db", "db2"]
    for given, expected in {
        "node1": known[0],
        "node2.x": known[1],
        "db": "db",
        "db2": "db2",
        "node1.xiaofei.com": known[0],
    }.items():
        assert resolve_name("node", given, known) == expected
    for given in ("node", "", "nod1", "d"):
        with pytest.raises(ControlError):
            resolve_name("node", given, known)
    with pytest.raises(ControlError, match=r"closest match: node1\.xiaofei\.com"):
        resolve_name("node", "nod1", known)


@pytest.mark.parametrize(("known", "ending"), [("", "no groups."), ("ab", ": a, b."), ("abcdefghi", "g, h (+1).")])
def test_unknown_name_has_no_closest_match_if_none_is_close(known: str, ending: str) -> None:
    with pytest.raises(ControlError) as error:
        resolve_name("group", "zzz", list(known))
    assert error.value.code == "unknown-group" and error.value.text.endswith(ending)


def test_status_output_includes_optional_fields() -> None:
    full = msgspec.structs.replace(
        sample_status(),
        at=NOW,
        pending=2,
        pings=[PingNodeStatus(name="192.168.100.254", state="up", rtt_ms=0.2)],
        alarms=[Alarm(code="a", text="the VIP answers elsewhere", since=NOW - 75, subject="vip", severity="critical")],
        location_overrides=[
            LocationOverride(
                group="vip", node="node1", kind="pin", by="root", at="t", expires="2026-11-23", reason="why"
            )
        ],
        settings=[EffectiveSetting(option="keepalive", value="100 ms", source="default", heartbeat_default="1 s")],
        groups=[
            msgspec.structs.replace(
                sample_status().groups[0],
                since=NOW - 3600,
                target_state="stopped",
                exclusive_reason=Message(code="w", text="httpd may run twice"),
            )
        ],
    )
    text = "\n".join(format_status(full, PLAIN, 0.31, wide=True))
    for part in (
        "0.3 s old",
        "pending commands: 2",
        "192.168.100.254  up  0.2 ms",
        "(75 s)",
        "the VIP answers elsewhere",
        "vip  pin  node1  by root  until 2026-11-23 00:00:00  why",
        "keepalive  100 ms  (heartbeat's default: 1 s)",
        "60 min",
        "stopped by an operator",
        "exclusive: httpd may run twice",
    ):
        assert part in text
    assert text.count("H2") == 1, "a cluster-wide protection gap is listed once"
    assert not any(line != line.rstrip() for line in text.splitlines())


def test_summary_has_the_verdict_then_groups_then_nodes_then_one_line_of_risks() -> None:
    verdict, groups, nodes, risks = "\n".join(format_status(sample_status(), PLAIN, 0.0)).split("\n\n")
    assert verdict.startswith("Cluster web: HEALTHY") and "\n" not in verdict + risks and risks.startswith("1 risk")
    assert [line.split() for line in groups.splitlines()[:2]] == [
        ["GROUP", "STATE", "NODE", "VIP"],
        ["vip", "started", "node1.xiaofei.com", "192.168.100.100"],
    ]
    assert [line.split()[1:] for line in nodes.splitlines()] == [["STATE", "LINKS"], *[["online", "1/1"]] * 2]


def test_summary_hides_no_alarm_failure_or_override() -> None:
    status = sample_status()
    (group,), (first, second), (link,) = status.groups, status.nodes, status.links
    failed = replace(group.resources[1], state="failed", failcount=3)
    status = replace(
        status,
        groups=[replace(group, resources=[group.resources[0], failed])],
        nodes=[first, replace(second, alarms=[Alarm(code="a", text="PEER ALARM", since=NOW, severity="critical")])],
        links=[replace(link, state="down", reason="LINK ERROR")],
        checks=[CheckStatus(node=second.name, group="vip", name="page", state="failing", output="CHECK OUTPUT")],
        fence_devices=[FenceDeviceStatus(node=first.name, agent="fence_x", checked_at=NOW, error="FENCE ERROR")],
        location_overrides=[
            LocationOverride(group="vip", node=first.name, kind="pin", by="", at="", expires=None, reason="PIN REASON")
        ],
    )
    verdict, *lines = format_status(status, PLAIN, 0.0)
    assert "CRITICAL" in verdict and "fencing 0/2" in verdict and status.short_names[second.name] in lines[-1]
    for text in ("PEER ALARM", "LINK ERROR", "CHECK OUTPUT", "FENCE ERROR", "PIN REASON", "httpd: failed, 3 failures"):
        assert any(text in line for line in lines), text


def test_witness_is_marked_and_does_not_lack_a_fence_device() -> None:
    status = sample_status()
    devices = [FenceDeviceStatus(node=node.name, agent="fence_x", checked_at=NOW) for node in status.nodes]
    witness = replace(status.nodes[1], name="third", witness=True)
    verdict, *lines = format_status(replace(status, nodes=[*status.nodes, witness], fence_devices=devices), PLAIN, 0.0)
    assert "fencing 2/2" in verdict
    assert sum(format_message("show-witness") in line for line in lines) == 1


def test_half_of_two_nodes_is_not_shown_as_a_quorum() -> None:
    status = sample_status()
    alone = replace(status, quorum=replace(status.quorum, votes=1))
    assert ["quorum yes" in format_status(item, PLAIN, 0.0)[0] for item in (status, alone)] == [True, False]


def test_estimates_are_rounded_up() -> None:
    estimates = [format_estimate(seconds) for seconds in (0.0, 0.0683, 1.2, 5.1, 43.0, 61.0, float("inf"))]
    assert estimates == ["1 s", "1 s", "2 s", "10 s", "45 s", "2 min", "?"]


def test_event_shows_actor_with_tool_and_address_in_parentheses() -> None:
    actor = ActorInfo(
        uid=1000, login=1000, name="xiaofei", ssh="192.0.2.7 5 192.0.2.1 22", tool="hbctl", reason="update"
    )
    event = ClusterEvent(
        id=1, at=NOW, node="node1", code="c", text="node1 goes standby", severity="warning", actor=actor
    )
    assert render.format_event(event) == (
        "2026-11-22 12:00:00 ! node1  node1 goes standby  by xiaofei (hbctl, 192.0.2.7): update"
    )


def test_event_text_is_aligned_across_node_names() -> None:
    events = [
        ClusterEvent(id=1, at=NOW, node=node, code="c", text="is up", severity="info") for node in ("n1", "node-two")
    ]
    first, second = (render.format_event(event, 8) for event in events)
    assert first.index("is up") == second.index("is up")


def test_long_line_wraps_with_hanging_indent_and_keeps_all_words() -> None:
    line = "  hole H6: " + "everything of ours " * 12
    wrapped = render.wrap_lines([line, "short"], 80)
    assert all(len(part) <= 80 for part in wrapped) and len(wrapped) > 3 and wrapped[-1] == "short"
    assert all(part.startswith(("      every", "      o")) for part in wrapped[1:-1])
    assert " ".join(wrapped[:-1]).split() == line.split()
    assert render.wrap_lines([line], 0) == [line], "piped output is not wrapped"


def test_plan_shows_message_below_its_effect() -> None:
    effects = [
        PlannedEffect(kind="move", subject="web", node="n1", to="n2", outage_ms=16.4),
        PlannedEffect(kind="mode", subject="n1", node="n1", message=Message(code="c", text="takes nothing")),
    ]
    plan = ActionPlan(
        action="standby",
        effects=effects,
        warnings=[],
        refusal=None,
        level=2,
        command="hbctl standby n1",
    )
    assert render.format_plan(plan, PLAIN) == [
        "hbctl standby n1",
        "  move  web  n1 -> n2  down about 1 s",
        "  mode  n1",
        "    takes nothing",
    ]


def test_operator_stop_is_shown_once() -> None:
    why = [Message(code="why-stopped-by-operator", text="stopped by the operator")]
    stopped = msgspec.structs.replace(sample_status().groups[0], target_state="stopped", state="stopped", reasons=why)
    text = "\n".join(format_status(msgspec.structs.replace(sample_status(), groups=[stopped]), PLAIN, 0.0))
    assert text.count("stopped by") == 1


def test_group_with_manual_failover_shows_its_home() -> None:
    status = sample_status()
    group = replace(status.groups[0], home="its-home")
    assert "its-home" in "\n".join(format_group_details(status, group, PLAIN))


def test_status_diff_lists_changed_added_and_removed_items() -> None:
    before, after = sample_status(), sample_status("node2.xiaofei.com")
    assert list(diff_statuses(before, before)) == []
    assert ("group", "vip", "started node1.xiaofei.com", "started node2.xiaofei.com") in diff_statuses(before, after)
    without_links = msgspec.structs.replace(before, links=[])
    assert list(diff_statuses(before, without_links)) == [("link", "eth0 to node2.xiaofei.com", "up", "")]
    assert list(diff_statuses(without_links, before)) == [("link", "eth0 to node2.xiaofei.com", "", "up")]


def test_consecutive_addresses_in_the_same_state_share_one_line() -> None:
    (group, *_) = sample_status().groups
    address = replace(group.resources[0], agent="address", state="started", failcount=0, reasons=[])
    addresses = [replace(address, name=f"10.0.0.{n}", state="failed" if n == 30 else "started") for n in range(1, 41)]
    script = replace(address, name="httpd", agent="script")
    full = replace(sample_status(), groups=[replace(group, resources=[*addresses, script])])
    text = "\n".join(format_status(full, PLAIN, 0.0, wide=True))
    assert re.search(r"10\.0\.0\.1 to 10\.0\.0\.29 +started +29 addresses", text)
    assert re.search(r"10\.0\.0\.30 +failed", text) and re.search(r"10\.0\.0\.31 to 10\.0\.0\.40", text)
    assert "httpd" in text and "10.0.0.2 " not in text
    stops = [PlannedEffect(kind="stop", subject=resource.name, node="node1") for resource in reversed(addresses)]
    assert render.format_effects(stops, PLAIN) == ["  stop  10.0.0.40 to 10.0.0.1  node1  40 addresses"]


def test_planned_reload_is_shown_as_an_operation_on_its_node() -> None:
    effect = PlannedEffect(kind="mode", subject="web", node="node1", to="reload")
    assert render.format_effects([effect], PLAIN) == ["  reload  web  node1"]


@pytest.mark.parametrize("wide", [False, True])
def test_standby_is_shown_with_its_date_or_as_untested(wide: bool) -> None:
    def show(at: float | None, **changes: object) -> str:
        status = sample_status()
        owner, standby = status.groups[0].prefer
        records = [LastServed(node=owner, at=NOW - 86400), LastServed(node=standby, at=at)]
        group = replace(status.groups[0], last_served=records, **changes)
        return "\n".join(format_status(replace(status, groups=[group]), PLAIN, 0.0, wide=wide)).lower()

    assert "2026-11-22" in show(NOW) and "untested" not in show(NOW)
    assert "2026-11-21" not in show(NOW), "the owner is no standby"
    assert "untested" in show(None)
    assert ("hbctl group test vip" in show(None)) is not wide
    assert "hbctl group test" not in show(None, state="maintenance", maintenance="on")
