"""Test the TUI's pure functions: sparklines, formatting, filters, wrapping, rows, details and header."""

from __future__ import annotations

import io
import math
from typing import get_args

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from rich.cells import cell_len

from hbcore.api.analysis.incident_titles import MAX_TITLE_CELLS
from hbcore.api.analysis.summary import count_links
from hbcore.api.client.public import format_applying, list_incidents
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import CheckStatus, ClusterStatus, ConfigProgress, GroupStatus
from hbcore.cli.render import Colorizer
from hbcore.cli.status_text import format_nodes
from hbtui.data import filter
from hbtui.data.latency_history import BUCKET_S, LOST_SAMPLE, MAX_BUCKETS, SampleSeries
from hbtui.data.node_views import IncidentEntry
from hbtui.data.store import StatusSource
from hbtui.state.operation import is_effect_done
from hbtui.views import detail, events, formatting, header, headline, overview
from hbtui.views.glyphs import ASCII, UNICODE, GlyphName, Glyphs, get_node_style, select_glyphs
from hbtui.views.rows import Cell, Row, ViewContext, is_displaced
from hbtui.views.sparkline import render_sparkline, scale_step
from hbtui.views.wrap import wrap_runs
from tests.support.daemon.patroni import build_report
from tests.support.tui.memory_cluster import NODE1, NODE2, FakeCluster, degraded_status, healthy_status, large_status
from tests.support.tui.shop import lose_first_node, shop_status


def text_of(rows: list[Row]) -> list[str]:
    return [" ".join("".join(text for text, _ in cell) for cell in row.cells) for row in rows]


def join(line: Cell) -> str:
    return "".join(text for text, _ in line)


def group_rows(status: ClusterStatus, text: str = "", *, expand_all: bool = False) -> list[Row]:
    """Return the rows of the groups pane for the filter `text`."""
    view = ViewContext(UNICODE, row_filter=filter.parse(text))
    expanded = overview.select_expanded(status.groups, {}, 0, expand_all=expand_all)
    return overview.GroupTable().build(status, view, overview.filter_groups(status.groups, view.row_filter), expanded)[
        1
    ]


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
    rows = group_rows(status, "res-002-1")
    assert [row.key for row in rows if not row.is_note] == ["group:group-002", "resource:group-002/res-002-1"]
    assert [row.key for row in group_rows(status, "!group-00[1-5]")] == ["group:group-000"]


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


def test_rows_have_the_values_of_nodes_groups_and_resources() -> None:
    status = lose_first_node(shop_status())
    nodes = [text.split() for text in text_of(overview.build_node_table(status, ViewContext(UNICODE))[1])]
    assert nodes[0] == ["✖", "node1", "unreachable", "0/1", "-", "ok", "proxy", "app7"]
    assert nodes[2] == ["✔", "node3", "online", "1/1", "0.4", "ms", "none", "cache", "app6"]
    groups = [" ".join(text.split()) for text in text_of(group_rows(status, expand_all=True))]
    assert groups[:4] == [
        "▾ web started node2 192.168.100.100 - 41s moved",
        "├ vip started 192.168.100.100 41s",
        "└ apache2 started 41s",
        "▾ db started node2 192.168.100.101 passing 12d03h",
    ]


def test_pacemaker_address_is_never_taken_from_the_detail() -> None:
    status = healthy_status()
    resource = msgspec.structs.replace(status.groups[0].resources[1], agent="ocf:heartbeat:IPaddr2", detail="10.0.0.9")
    for address in ("10.0.0.7", "fd00::7", ""):
        group = msgspec.structs.replace(
            status.groups[0], resources=[msgspec.structs.replace(resource, address=address)]
        )
        text = group_rows(msgspec.structs.replace(status, groups=[group]))[0].text
        assert address in text and "10.0.0.9" not in text


def test_patroni_members_and_the_outlook_stand_below_their_group() -> None:
    status = shop_status(groups=1)
    group = msgspec.structs.replace(status.groups[0], prefer=["node1", "node2"])
    checks = [
        CheckStatus(node=node, group=group.name, name="pg", patroni=build_report(node, "node1"))
        for node in group.prefer
    ]
    status = msgspec.structs.replace(status, groups=[group], checks=checks)
    assert [" ".join(row.text.split()) for row in group_rows(status)[1:]] == [
        "node1 leader",
        "node2 sync replica lag 2.0 KiB",
        "a failover would lose no commit",
    ]
    assert overview.count_group_lines(status, [group.name]) == 4


def test_cached_rows_follow_the_uptime_and_the_check() -> None:
    status, table = lose_first_node(shop_status()), overview.GroupTable()
    matches = overview.filter_groups(status.groups, None)
    first = table.build(status, ViewContext(UNICODE), matches, ())[1]
    check = CheckStatus(node="node2", group=status.groups[1].name, name="sql", state="failing")
    second = table.build(msgspec.structs.replace(status, checks=[check]), ViewContext(UNICODE, lag=2.5), matches, ())[1]
    assert "43s" in second[0].text and "failing" in second[1].text and second[2] is first[2]


def test_failed_groups_are_expanded_unless_that_hides_a_group() -> None:
    groups = lose_first_node(shop_status()).groups
    proxy, app7 = groups[3].name, groups[6].name
    expanded = [overview.select_expanded(groups, {}, spare, expand_all=False) for spare in (1, 3, 4, -1)]
    assert expanded == [set(), {proxy}, {proxy, app7}, {proxy, app7}]
    assert overview.select_expanded(groups, {proxy: False}, 3, expand_all=False) == {app7}


@given(st.integers(6, 60), st.integers(0, 40), st.integers(1, 400), st.integers(0, 8))
def test_every_row_is_shown_if_it_fits_and_a_failover_moves_no_table(
    height: int, nodes: int, groups: int, lines: int
) -> None:
    nodes_height, groups_height = overview.split_height(height, nodes, groups, lines)
    fits = 1 + nodes + 2 + groups <= height
    assert nodes_height + groups_height <= height - (2 if lines and not fits else 0)
    assert nodes_height == overview.split_height(height, nodes, groups, 0)[0]
    if fits:
        assert nodes_height == 1 + nodes and groups_height >= 2 + groups


@pytest.mark.parametrize("glyphs", [UNICODE, ASCII])
def test_every_glyph_is_one_cell(glyphs: Glyphs) -> None:
    for name in get_args(GlyphName):
        assert cell_len(glyphs[name]) == 1, name
    for glyph in (glyphs.expanded, glyphs.collapsed, glyphs.lost, glyphs.ellipsis, glyphs.branch):
        assert cell_len(glyph) == 1
    assert len(glyphs.ramp) == 8
    assert select_glyphs("auto", "ISO-8859-1", {}) is ASCII and select_glyphs("auto", "UTF-8", {}) is UNICODE
    assert select_glyphs("auto", "UTF-8", {"HBTUI_GLYPHS": "ascii"}) is ASCII


# -- details -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("status", [healthy_status(), degraded_status(), lose_first_node(shop_status())])
def test_every_row_has_a_unique_key_and_a_detail_page(status: ClusterStatus) -> None:
    cluster, view = FakeCluster(status), ViewContext(UNICODE)
    for _ in range(3):
        cluster.emit_event("link", "again")
    node_rows, event_rows = (
        overview.build_node_table(status, view)[1],
        events.build_rows(cluster.log, [], status.at, 80),
    )
    rows = [*node_rows, *group_rows(status, expand_all=True), *event_rows]
    assert len({row.key for row in rows}) == len(rows)
    for row in rows:
        assert len(detail.render_page(status, cluster.log, row.key, view, 5)) >= 3, row.key
    assert len(detail.render_detail(status, [], "group:gone", view)) == 1
    change = ClusterEvent(id=1, at=1.0, node=NODE1, code="config-applied", kind="config", text="applied by alice")
    assert not any(join(line).split()[:1] == ["by"] for line in detail.render_event(change, view))


def test_fencing_without_a_known_author_is_not_called_automatic() -> None:
    event = ClusterEvent(id=1, at=1.0, node=NODE1, code="fenced", kind="fence", text="node2 was fenced")
    assert not any(join(line).split()[:1] == ["by"] for line in detail.render_event(event, ViewContext(UNICODE)))


def test_group_that_follows_a_leader_is_not_shown_as_moved() -> None:
    group = replace(healthy_status().groups[0], prefer=[NODE1, NODE2], node=NODE2)
    assert is_displaced(group)
    assert not is_displaced(replace(group, reasons=[Message(code="why-follows-leader", text="")]))


def test_pacemaker_groups_and_clone_instances_have_the_events_of_their_resources() -> None:
    status = healthy_status()
    group = status.groups[0]
    instances = [msgspec.structs.replace(group.resources[0], name=f"db@{node}") for node in ("a", "b")]
    clone = msgspec.structs.replace(group, name="data", kind="clone", resources=instances)
    status = msgspec.structs.replace(status, groups=[clone])
    log = [
        ClusterEvent(id=number, at=1.0, node=node, code="pcmk-done", subject=name, text=f"{name}: start on {node}")
        for number, (name, node) in enumerate([("db", "a"), ("db:1", "b"), ("db2", "a")])
    ]
    assert list(events.select_related(log, status, "group:data")) == log[:2]
    assert list(events.select_related(log, status, "resource:data/db@b")) == [log[1]]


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


def test_top_line_shows_a_change_in_progress() -> None:
    status = replace(shop_status(), applying=ConfigProgress(version=7, done=2, total=3))
    source = StatusSource("x", phase="live", role="admin", node="node2", status=status, received_at=100.0)
    assert format_applying(status) in join(header.render_top_line(source, 100.3, 0.0, UNICODE, 80))


@pytest.mark.parametrize("width", [40, 60, 80, 120])
def test_top_line_has_the_verdict_first_and_the_age_of_stale_data_at_every_width(width: int) -> None:
    source = StatusSource("x", phase="live", role="viewer", node="node2", status=shop_status(), received_at=100.0)
    fresh, stale = (join(header.render_top_line(source, now, 0.0, UNICODE, width)) for now in (100.3, 104.2))
    assert fresh.startswith(" HEALTHY  shop") and stale.startswith(" UNKNOWN  shop")
    assert cell_len(fresh) == cell_len(stale) == width
    assert "4.2 s" in stale and "3/3" not in stale and "yes" not in stale
    if width >= 80:
        assert all(part in fresh for part in ("nodes 3/3", "groups 8/8", "quorum yes", "VIEWER", "via node2"))


def test_unicast_link_counts_once_on_every_node() -> None:
    status = shop_status()
    per_peer = {link.peer: msgspec.structs.replace(link, name=f"eth1/{link.peer}") for link in status.links}
    assert len(per_peer) > 1
    status = msgspec.structs.replace(status, links=list(per_peer.values()))
    assert {count_links(status, node) for node in status.nodes} == {(1, 1)}


@pytest.mark.parametrize("width", [40, 80, 120])
def test_headline_has_the_longest_title_uncut_in_80_columns_and_counts_the_rest(width: int) -> None:
    status = lose_first_node(shop_status())
    worst = list_incidents(status)[0]
    title = msgspec.structs.replace(worst.title, text="x" * MAX_TITLE_CELLS)
    entries = [IncidentEntry(msgspec.structs.replace(worst, title=title))] * 12
    line = join(headline.render_title(entries, "!", UNICODE, status.at, width))
    assert cell_len(line) == width and "+11" in line and "! " in line
    assert (title.text in line) == (width >= 80)


def test_long_advice_and_keys_leave_room_for_the_impact() -> None:
    status = lose_first_node(shop_status())
    worst = list_incidents(status)[0]
    impact = msgspec.structs.replace(worst.impact, text="data may be corrupted")
    action = msgspec.structs.replace(worst.action, text=msgspec.structs.replace(impact, text="advice " * 18))
    incident = msgspec.structs.replace(worst, further_impact=impact, action=action)
    hints = [("i", "Events"), ("f", "label " * 9)]
    first, second = map(join, headline.render_explanation(incident, hints, status, UNICODE, 80, 2))
    assert impact.text in first and " f " in first and second.endswith(UNICODE.ellipsis)
    assert max(cell_len(first), cell_len(second)) <= 80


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


def test_stale_status_is_unknown() -> None:
    dead = StatusSource("x", phase="lost", node=NODE1, status=healthy_status(), received_at=50.0)
    assert header.describe_health(dead, 100.3)[0] == "UNKNOWN"


def test_hbctl_and_the_tui_name_a_silent_nodes_state_alike() -> None:
    status = lose_first_node(shop_status())
    silent = replace(status.nodes[0], state="offline", contact="lost")
    row = format_nodes(status, [silent], Colorizer(io.StringIO()))[1]
    assert get_node_style(status, silent).label == row.split()[1] != silent.state
