"""Test the TUI's pure functions: sparklines, formatting, filters, wrapping, rows, details, header and keymap."""

from __future__ import annotations

import math

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.cells import cell_len

from hbcore.api.client.public import PeerPollState, build_node_view
from hbcore.api.schema import ClusterStatus, GroupStatus, Message, PlannedEffect
from hbtui import keymap
from hbtui.data import filter
from hbtui.data.latency_history import BUCKET_S, LOST_SAMPLE, MAX_BUCKETS, SampleSeries
from hbtui.data.node_views import NodeViewSet
from hbtui.data.store import StatusSource, StatusStore
from hbtui.state.operation import is_effect_done
from hbtui.views import detail, formatting, header
from hbtui.views.glyphs import ASCII, UNICODE, Glyphs, select_glyphs
from hbtui.views.rows import Row, ViewContext, event_rows, group_rows, node_rows
from hbtui.views.sparkline import render_sparkline, scale_step
from hbtui.views.wrap import wrap_runs
from tests.support.tui.memory_cluster import NODE1, NODE2, FakeCluster, degraded_status, healthy_status, large_status


def text_of(rows: list[Row]) -> list[str]:
    return [" ".join("".join(text for text, _ in cell) for cell in row.cells) for row in rows]


# -- sparkline ---------------------------------------------------------------------------------------------------------


def test_sparkline_scale_is_fixed_and_logarithmic() -> None:
    assert scale_step(0.05, 500, 8) == 0 and scale_step(0.1, 500, 8) == 0
    assert scale_step(500, 500, 8) == 7 and scale_step(90_000, 500, 8) == 7
    steps = [scale_step(ms, 500, 8) for ms in (0.1, 0.3, 0.9, 2.5, 7.5, 21, 60, 200)]
    assert steps == list(range(8)), "each step is about a factor of 2.9"
    # Noise below 1 ms stays low, because the scale does not adapt to the samples.
    assert render_sparkline((0.4, 0.5, 0.4), UNICODE, 250, 500) == (("▂▂▂", "ok"),)


def test_sparkline_color_changes_at_warntime_and_deadtime() -> None:
    runs = render_sparkline((None, 1.0, 250.0, 499.0, 500.0, LOST_SAMPLE), UNICODE, 250, 500)
    assert [tone for _, tone in runs] == ["muted", "ok", "warn", "bad"]
    assert runs[0][0] == " " and runs[-1][0] == "█×"
    assert render_sparkline((LOST_SAMPLE,), ASCII, 250, 500) == (("x", "bad"),)


def test_sample_series_keeps_the_worst_sample_per_bucket_and_leaves_gaps() -> None:
    history = SampleSeries()
    for at, rtt in ((0.0, 1.0), (1.0, 9.0), (4.9, 2.0), (5.0, 3.0), (15.0, LOST_SAMPLE), (16.0, None)):
        history.add(at, rtt)
    assert history.recent(16.0, 4) == (9.0, 3.0, None, LOST_SAMPLE)
    assert history.recent(100.0, 3) == (None, None, None)
    for number in range(10_000):
        history.add(number * BUCKET_S, 1.0)
    assert len(history.recent(10_000 * BUCKET_S, MAX_BUCKETS)) == MAX_BUCKETS


# -- formatting --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(None, "-"), (-3, "0s"), (8.9, "8s"), (125, "2m05s"), (11_220, "3h07m"), (273_600, "3d04h"), (35_600_000, "412d")],
)
def test_duration_is_formatted_in_at_most_six_characters(seconds: float | None, text: str) -> None:
    assert formatting.format_duration(seconds) == text and len(text) <= 6


@pytest.mark.parametrize(
    ("ms", "text"),
    [(None, "-"), (0.04, "0.04 ms"), (0.41, "0.4 ms"), (38.12, "38.1 ms"), (412, "412 ms"), (1234, "1.2 s")],
)
def test_latency_is_formatted_in_at_most_eight_characters(ms: float | None, text: str) -> None:
    assert formatting.format_latency(ms) == text and len(text) <= 8


def test_duration_text_is_parsed_to_milliseconds() -> None:
    assert [formatting.parse_duration_ms(t) for t in ("500 ms", "12 s", "0.5s", "2", "on", "-1 s", "1e9")] == [
        500.0,
        12_000.0,
        500.0,
        2000.0,
        None,
        None,
        None,
    ]


def test_node_names_are_shortened_only_if_they_stay_distinct() -> None:
    assert formatting.build_short_names([NODE1, NODE2]) == {NODE1: "node1", NODE2: "node2"}
    assert formatting.build_short_names(["a.x", "a.y"]) == {"a.x": "a.x", "a.y": "a.y"}
    assert formatting.build_short_names(["10.0.0.1", "10.0.0.2"]) == {"10.0.0.1": "10.0.0.1", "10.0.0.2": "10.0.0.2"}
    assert formatting.build_short_names(["n1", "n2"]) == {"n1": "n1", "n2": "n2"}


def test_only_whole_node_names_are_shortened_in_messages() -> None:
    short = formatting.build_short_names([NODE1, NODE2])
    assert (
        formatting.shorten_node_names(f"{NODE1}: run `hbctl online {NODE2}`.", short)
        == "node1: run `hbctl online node2`."
    )
    for unchanged in (f"my{NODE1}", f"www.{NODE1}", f"{NODE1}-old", f"x-{NODE1}", "node1"):
        assert formatting.shorten_node_names(unchanged, short) == unchanged
    assert formatting.shorten_node_names("a.x and a.y", formatting.build_short_names(["a.x", "a.y"])) == "a.x and a.y"


# -- filter ------------------------------------------------------------------------------------------------------------

FIELDS = {"name": "db/postgres", "state": "failed", "node": "hb2", "prefer": "hb1", "moved": "yes", "kind": "group"}


@pytest.mark.parametrize(
    ("text", "kept"),
    [
        ("post", True),
        ("POST", True),
        ("!post", False),
        ("p.st", True),
        ("[", False),
        ("!", False),
        ("yes", False),
        ("state:failed node:hb2", True),
        ("state:failed node:hb1", False),
        ("!state:started", True),
        ("moved:yes", True),
        ("nosuch:x", False),
    ],
)
def test_filter_supports_patterns_fields_and_negation(text: str, kept: bool) -> None:
    matches = filter.parse(text)
    assert matches is not None and matches(FIELDS) is kept


@pytest.mark.system
@given(st.text(max_size=60))
def test_any_text_parses_as_a_filter(text: str) -> None:
    matches = filter.parse(text)
    assert (matches is None) == (not text.split())
    if matches is not None:
        matches(FIELDS)


def test_filter_keeps_the_group_of_a_matching_resource() -> None:
    status = large_status(4, 6, 3)
    rows = group_rows(status, ViewContext(UNICODE, row_filter=filter.parse("res-002-1")))
    assert [row.key for row in rows if not row.is_note] == ["group:group-002", "resource:group-002/res-002-1"]


# -- wrapping ----------------------------------------------------------------------------------------------------------


@given(
    st.lists(st.text(alphabet="ab 节é-", max_size=40).map(lambda t: (t, "text")), min_size=1, max_size=5),
    st.integers(min_value=4, max_value=50),
)
def test_wrap_keeps_all_text_within_the_width(runs: list[tuple[str, str]], width: int) -> None:
    lines = wrap_runs(tuple(runs), width)
    assert all(cell_len("".join(t for t, _ in line)) <= max(width, 2) for line in lines)
    squeezed = "".join("".join(t for t, _ in line) for line in lines).replace(" ", "")
    assert squeezed == "".join(t for t, _ in runs).replace(" ", "")


def test_wrap_indents_continuation_lines_past_the_label() -> None:
    lines = wrap_runs((("label    ", "muted"), ("one two three four five six", "text")), 27)
    assert ["".join(t for t, _ in line) for line in lines] == ["label    one two three four", "         five six"]
    lines = wrap_runs((("! ", "warn"), ("it stays there for 8 h at most", "text")), 23)
    assert ["".join(t for t, _ in line) for line in lines] == ["! it stays there for ", "  8 h at most"]


# -- rows --------------------------------------------------------------------------------------------------------------


def test_healthy_cluster_renders_node_and_group_rows() -> None:
    status, view = healthy_status(), ViewContext(UNICODE, width=56)
    nodes = text_of(node_rows(status, view))
    assert nodes[0].startswith("✔ node1") and "self" in nodes[0]
    assert "two-way" in nodes[1] and "✔ eth0 mcast up" in nodes[2] and "0.4 ms" in nodes[2]
    assert nodes[3].startswith("~ 192.168.100.254 up ping")
    groups = text_of(group_rows(status, view))
    assert groups[0].startswith("▾ ✔ 192.168.100.100 started node1") and groups[0].endswith("3h07m")
    assert "httpd started node1" in groups[2] and "comes first in haresources" in groups[3]
    assert group_rows(status, view) == group_rows(healthy_status(status.at), view), "equal input, equal rows"


def test_moved_group_shows_preferred_node_and_pin() -> None:
    rows = text_of(group_rows(degraded_status(), ViewContext(UNICODE, width=56)))
    assert "node2 ⇄ node1" in rows[0]
    assert "pinned to node2 by root until 2026-11-22 17:00" in rows[1]


def test_folded_group_has_one_row_unless_it_has_a_problem() -> None:
    status = large_status(2, 3, 4)
    assert len(group_rows(status, ViewContext(UNICODE, is_folded=lambda name: True))) == 3
    broken = msgspec.structs.replace(
        status.groups[0], state="blocked", reasons=[Message(code="w", text="fence or confirm")]
    )
    status = msgspec.structs.replace(status, groups=[broken, *status.groups[1:]])
    rows = text_of(group_rows(status, ViewContext(UNICODE, is_folded=lambda name: True)))
    assert "BLOCKED" in rows[0] and "fence or confirm" in rows[1]


def test_row_keys_are_unique() -> None:
    for status in (healthy_status(), degraded_status(), large_status(5, 9, 3)):
        view = ViewContext(UNICODE)
        for rows in (node_rows(status, view), group_rows(status, view)):
            assert len({row.key for row in rows}) == len(rows)
    cluster = FakeCluster(healthy_status())
    for _ in range(3):
        cluster.emit_event("link", "again")
    assert len({row.key for row in event_rows(cluster.log, ViewContext(UNICODE), [])}) == 4


@pytest.mark.parametrize("glyphs", [UNICODE, ASCII])
def test_every_glyph_is_one_cell(glyphs: Glyphs) -> None:
    for name in (
        "ok",
        "bad",
        "warn",
        "busy",
        "pause",
        "off",
        "unknown",
        "fence",
        "moved",
        "ping",
        "expanded",
        "collapsed",
        "lost",
    ):
        assert cell_len(glyphs[name]) == 1, name
    assert len(glyphs.ramp) == 8
    assert select_glyphs("auto", "ISO-8859-1", {}) is ASCII and select_glyphs("auto", "UTF-8", {}) is UNICODE
    assert select_glyphs("auto", "UTF-8", {"HBTUI_GLYPHS": "ascii"}) is ASCII


# -- detail and protection ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize("make", [healthy_status, degraded_status])
def test_every_row_has_a_detail_page(make: object) -> None:
    status: ClusterStatus = make()  # type: ignore[operator]
    cluster, view = FakeCluster(status), ViewContext(UNICODE)
    rows = [*node_rows(status, view), *group_rows(status, view), *event_rows(cluster.log, view, [])]
    for row in rows:
        if not row.is_note:
            lines = detail.render_page(status, cluster.log, row.key, view)
            assert len(lines) >= 3, row.key
            assert "no longer exists" not in str(lines)
    assert "no longer exists" in str(detail.render_detail(status, [], "group:gone", view))


def test_protection_page_lists_gaps_and_applied_defaults() -> None:
    text = "\n".join(
        "".join(t for t, _ in line) for line in detail.render_protection(healthy_status(), ViewContext(UNICODE))
    )
    for expected in ("two-node: ", "H1:", "H7:", "keepalive 100 ms (heartbeat 1 s)", "deadtime 500 ms", "mcast eth0"):
        assert expected in text
    bare = msgspec.structs.replace(
        healthy_status(),
        settings=[],
        protection=msgspec.structs.replace(healthy_status().protection, level="full", gaps=[]),
    )
    assert "no known protection gaps" in str(detail.render_protection(bare, ViewContext(UNICODE)))


# -- header ------------------------------------------------------------------------------------------------------------


def test_freshness_text_reflects_connection_phase_and_data_age() -> None:
    source = StatusSource("x", phase="live", status=healthy_status(), received_at=100.0)
    assert header.describe_freshness(source, 100.3) == ("live", "ok")
    assert header.describe_freshness(source, 102.9)[0] == "live 2.9 s"
    assert header.describe_freshness(source, 104.2) == ("stale 4.2 s", "alarm")
    source.phase, source.retry_at = "lost", 107.0
    assert header.describe_freshness(source, 105.0)[0] == "reconnecting in 2 s, data 5.0 s old"
    assert header.describe_freshness(source, 107.0)[0] == "reconnecting now, data 7.0 s old"
    source.retry_at = math.inf
    assert header.describe_freshness(source, 107.0)[0].startswith("disconnected")
    assert header.describe_freshness(StatusSource("x"), 0.0) == ("connecting", "warn")


@pytest.mark.parametrize("width", [12, 40, 60, 80, 100, 120, 200])
def test_top_line_shows_freshness_at_every_width(width: int) -> None:
    source = StatusSource(
        "x", phase="live", role="operator", node=NODE1, transport="ssh", status=healthy_status(), received_at=100.0
    )
    other = StatusSource("y", phase="lost", node=NODE2, retry_at=200.0)
    runs = header.render_top_line([source, other], source, 100.3, 0.0, UNICODE, width)
    text = "".join(t for t, _ in runs)
    assert "live" in text
    if width >= 60:
        assert cell_len(text) <= width
    if width >= 100:
        assert "OPERATOR" in text and "ssh node1" in text and "node2 reconnecting in" in text


@pytest.mark.parametrize("width", range(60, 130))
def test_top_line_keeps_a_gap_before_the_role_at_every_width(width: int) -> None:
    source = StatusSource(
        "x", phase="live", role="admin", node=NODE1, transport="local", status=healthy_status(), received_at=100.0
    )
    other = StatusSource("y", phase="live", role="admin", node=NODE2, status=healthy_status(), received_at=100.0)
    text = "".join(t for t, _ in header.render_top_line([source, other], source, 100.3, 0.0, UNICODE, width))
    assert "ADMIN" not in text or "  ADMIN" in text, text


def test_alarm_line_shows_the_worst_alarm_and_counts_the_rest() -> None:
    base = degraded_status()
    warning = msgspec.structs.replace(base.alarms[0], text="quiet", severity="warning", since=base.at)
    status = msgspec.structs.replace(base, alarms=[warning, warning, *base.alarms])
    lines = ["".join(t for t, _ in line) for line in header.render_alarm_lines(status, UNICODE, 0.0, 1, 80)]
    assert "one-way on every link" in lines[0] and "+2 more" in lines[0] and len(lines) == 1


# -- plan progress -----------------------------------------------------------------------------------------------------


def test_effects_are_done_when_the_status_shows_them() -> None:
    status = healthy_status()
    group: GroupStatus = status.groups[0]
    stop, start = (
        PlannedEffect(kind="stop", subject=group.name, node=NODE1),
        PlannedEffect(kind="start", subject=group.name, node=NODE2),
    )
    move = PlannedEffect(kind="move", subject=group.name, node=NODE1, to=NODE2)
    assert [is_effect_done(e, status) for e in (stop, start, move)] == [False, False, False]
    on_two = msgspec.structs.replace(status, groups=[msgspec.structs.replace(group, node=NODE2)])
    assert [is_effect_done(e, on_two) for e in (stop, start, move)] == [True, True, True]
    unknown = msgspec.structs.replace(status, groups=[msgspec.structs.replace(group, state="unknown", node=NODE2)])
    assert is_effect_done(move, unknown) is False, "unknown is not started"
    assert is_effect_done(PlannedEffect(kind="override", subject=group.name), status) is None


# -- keymap ------------------------------------------------------------------------------------------------------------

INTERCEPTED_KEYS = {"ctrl+a", "ctrl+b", "ctrl+d", "ctrl+k", "ctrl+s", "ctrl+space", "ctrl+o", "f10", "f11"}


def test_keymap_has_no_duplicate_ids_or_keys_and_no_intercepted_keys() -> None:
    assert len(keymap.BY_ID) == len(keymap.KEYS)
    keys = [key for binding in keymap.KEYS for key in binding.keys.split(",")]
    assert len(keys) == len(set(keys))
    assert not INTERCEPTED_KEYS & set(keys)
    mutating = [binding for binding in keymap.KEYS if binding.mutates]
    assert {binding.id for binding in mutating} >= {"node.standby", "group.takeover", "group.move", "node.fence"}
    assert not any(key.startswith("ctrl") for binding in mutating for key in binding.keys.split(","))


def test_stale_status_is_unknown_and_the_history_bar_uses_a_live_source() -> None:
    dead = StatusSource("x", phase="lost", node=NODE1, status=healthy_status(), received_at=50.0)
    live = StatusSource("y", phase="live", node=NODE2, status=degraded_status(), received_at=100.0)
    assert header.describe_health(dead, 100.3)[0] == "UNKNOWN"
    ((text, _),) = header.render_history_line([dead, live], healthy_status(), 100.3, 0.0, 200)
    assert header.describe_health(live, 100.3)[0] in text and "OK" not in text


def test_alarms_of_other_nodes_are_listed_when_the_source_is_stale() -> None:
    other = msgspec.structs.replace(degraded_status(), node=NODE2)
    views = NodeViewSet(polled_peers={NODE2: PeerPollState(NODE2, build_node_view(other, 100.0))})
    dead = StatusSource("x", phase="lost", node=NODE1, status=healthy_status(), received_at=50.0)
    listed = views.list_alarms(StatusStore({"x": dead}), dead, 100.3)
    assert [entry.alarm.code for entry in listed] == [alarm.code for alarm in other.alarms] != []
    assert NODE2 in listed[0].alarm.text
