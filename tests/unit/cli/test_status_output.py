"""What hbctl prints, piece by piece."""

from __future__ import annotations

import io
import re
import time

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.admin.name_matching import resolve_name
from hbcore.api.client.public import ControlError
from hbcore.api.schema import (
    ActionPlan,
    ActorInfo,
    Alarm,
    ClusterEvent,
    EffectiveSetting,
    LocationOverride,
    Message,
    PingNodeStatus,
    PlannedEffect,
)
from hbcore.cli import render
from hbcore.cli.operate.status import diff_statuses, parse_time_option
from tests.support.api.memory_backend import sample_status

NOW = time.mktime((2026, 11, 22, 12, 0, 0, 0, 0, -1))
PLAIN = render.Colorizer(io.StringIO())


@pytest.mark.parametrize(
    ("text", "want"),
    [
        ("30s", NOW - 30), ("10m", NOW - 600), ("1.5h", NOW - 5400), ("3d", NOW - 3 * 86400), ("11:00", NOW - 3600),
        ("11:59:30", NOW - 30), ("13:00", NOW - 23 * 3600), ("1700000000", 1_700_000_000.0),
        ("1700000000.5", 1_700_000_000.5), ("1970-01-02T00:00:00+00:00", 86400.0),
    ],
)  # fmt: skip
def test_moments(text: str, want: float) -> None:
    assert parse_time_option(text, NOW) == pytest.approx(want)


@pytest.mark.parametrize("text", ["", "x", "25:00", "12:61", "-5m", "5y", "2026-13-01", "99999", "9" * 400])
def test_no_moments(text: str) -> None:
    with pytest.raises(ControlError):
        parse_time_option(text, NOW)


@pytest.mark.parametrize(
    ("seconds", "want"),
    [(-1, "0.0 s"), (0.31, "0.3 s"), (59.6, "60 s"), (119, "119 s"), (120, "2 min"), (7199, "119 min"),
     (7200, "2 h 00 min"), (172800, "2 d 0 h"), (274000, "3 d 4 h")],
)  # fmt: skip
def test_spans_have_units(seconds: float, want: str) -> None:
    assert render.format_duration(seconds) == want


def test_names() -> None:
    known = ["node1.xiaofei.com", "node2.xiaofei.com", "db", "db2"]
    for given, want in {
        "node1": known[0],
        "node2.x": known[1],
        "db": "db",
        "db2": "db2",
        "node1.xiaofei.com": known[0],
    }.items():
        assert resolve_name("node", given, known) == want
    for given in ("node", "", "nod1", "d"):
        with pytest.raises(ControlError):
            resolve_name("node", given, known)
    with pytest.raises(ControlError, match=r"nearest: node1\.xiaofei\.com"):
        resolve_name("node", "nod1", known)


def test_everything_a_status_knows_is_shown() -> None:
    full = msgspec.structs.replace(
        sample_status(),
        at=NOW,
        pending=2,
        pings=[PingNodeStatus(name="192.168.100.254", state="up", rtt_ms=0.2)],
        alarms=[Alarm(code="a", text="the VIP answers elsewhere", since=NOW - 75, about="vip", severity="critical")],
        rules=[LocationOverride(group="vip", node="node1", kind="pin", by="root", at="t", expires="2026-11-23", reason="why")],
        values=[EffectiveSetting(option="keepalive", value="100 ms", source="ours", heartbeats="1 s")],
        groups=[msgspec.structs.replace(sample_status().groups[0], since=NOW - 3600, wanted="stopped",
                                        weight_why=Message(code="w", text="httpd may run twice"))],
    )  # fmt: skip
    text = "\n".join(render.format_status(full, PLAIN, 0.31))
    for part in (
        "0.3 s old", "orders under way: 2", "192.168.100.254  up  0.2 ms",
        "critical  75 s  vip  the VIP answers elsewhere",
        "vip  pin  node1  by root  until 2026-11-23 00:00:00  why", "keepalive  100 ms  (heartbeat had 1 s)",
        "60 min", "stopped by an operator", "heavy: httpd may run twice",
    ):  # fmt: skip
        assert part in text
    assert text.count("H2") == 1, "a hole of the whole cluster is said once"
    assert not any(line != line.rstrip() for line in text.splitlines())


def test_an_event_names_who_and_the_tools_own_words_in_brackets() -> None:
    actor = ActorInfo(
        uid=1000, login=1000, name="xiaofei", ssh="192.0.2.7 5 192.0.2.1 22", tool="hbctl", reason="update"
    )
    event = ClusterEvent(
        id=1, at=NOW, node="node1", code="c", text="node1 goes standby", severity="warning", actor=actor
    )
    assert render.format_event(event) == (
        "2026-11-22 12:00:00 ! node1  node1 goes standby  by xiaofei (hbctl, 192.0.2.7): update"
    )


def test_events_stand_in_columns() -> None:
    events = [
        ClusterEvent(id=1, at=NOW, node=node, code="c", text="is up", severity="info") for node in ("n1", "node-two")
    ]
    first, second = (render.format_event(event, 8) for event in events)
    assert first.index("is up") == second.index("is up")


def test_long_lines_go_on_below_further_in_and_lose_nothing() -> None:
    line = "  hole H6: " + "everything of ours " * 12
    fitted = render.wrap_lines([line, "short"], 80)
    assert all(len(part) <= 80 for part in fitted) and len(fitted) > 3 and fitted[-1] == "short"
    assert all(part.startswith(("      every", "      o")) for part in fitted[1:-1])
    assert " ".join(fitted[:-1]).split() == line.split()
    assert render.wrap_lines([line], 0) == [line], "into a pipe a line stays a line"


def test_what_the_planner_says_stands_below_the_effect() -> None:
    effects = [
        PlannedEffect(kind="move", subject="web", node="n1", to="n2", outage_ms=16.4),
        PlannedEffect(kind="mode", subject="n1", node="n1", said=Message(code="c", text="takes nothing")),
    ]
    plan = ActionPlan(
        action="standby", generation=1, effects=effects, warnings=[], undo="hbctl online n1", refused=None, level=2,
        command="hbctl standby n1",
    )  # fmt: skip
    assert render.format_plan(plan, PLAIN) == [
        "hbctl standby n1", "  move  web  n1 -> n2  takes ~16.4 ms", "  mode  n1", "    takes nothing",
        "  undo: hbctl online n1",
    ]  # fmt: skip


def test_an_operators_stop_is_said_once() -> None:
    why = [Message(code="why-stopped-by-operator", text="stopped by the operator")]
    stopped = msgspec.structs.replace(sample_status().groups[0], wanted="stopped", state="stopped", why=why)
    text = "\n".join(render.format_status(msgspec.structs.replace(sample_status(), groups=[stopped]), PLAIN, 0.0))
    assert text.count("stopped by") == 1


def test_changes_name_what_came_and_went() -> None:
    before, after = sample_status(), sample_status("node2.xiaofei.com")
    assert list(diff_statuses(before, before)) == []
    assert ("group", "vip", "started node1.xiaofei.com", "started node2.xiaofei.com") in diff_statuses(before, after)
    alone = msgspec.structs.replace(before, links=[])
    assert list(diff_statuses(before, alone)) == [("link", "eth0 to node2.xiaofei.com", "up", "")]
    assert list(diff_statuses(alone, before)) == [("link", "eth0 to node2.xiaofei.com", "", "up")]


def test_many_addresses_side_by_side_have_one_line() -> None:
    """Of one that differs there is a line of its own."""
    (group, *_) = sample_status().groups
    address = replace(group.resources[0], agent="address", state="started", failcount=0, why=[])
    many = [replace(address, name=f"10.0.0.{n}", state="failed" if n == 30 else "started") for n in range(1, 41)]
    script = replace(address, name="httpd", agent="script")
    full = replace(sample_status(), groups=[replace(group, resources=[*many, script])])
    text = "\n".join(render.format_status(full, PLAIN, 0.0))
    assert re.search(r"10\.0\.0\.1 to 10\.0\.0\.29 +started +29 addresses", text)
    assert re.search(r"10\.0\.0\.30 +failed", text) and re.search(r"10\.0\.0\.31 to 10\.0\.0\.40", text)
    assert "httpd" in text and "10.0.0.2 " not in text
    stops = [PlannedEffect(kind="stop", subject=one.name, node="node1") for one in reversed(many)]
    assert render.format_effects(stops, PLAIN) == ["  stop  10.0.0.40 to 10.0.0.1  node1  40 addresses"]
