"""Build the rows and details of the fencing tab.

The status names each device and has its periodic checks. Levels, parameters and methods come from `FencingInfo`, which
only an administrator can request; without it, those cells stay empty.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from hbcore.api.schema.status import ClusterStatus, FenceDeviceStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views import formatting
from hbtui.views.detail import Lines, labeled_line
from hbtui.views.glyphs import GROUP_STYLES, NODE_STYLES, StatusTone, get_state_style
from hbtui.views.rows import EMPTY_CELL, Cell, Column, Row, ViewContext, cell

if TYPE_CHECKING:
    from hbcore.api.requests.fence import FenceCheck, FenceDeviceInfo, FencingInfo


class PeriodicCheck(Struct, frozen=True):
    """The latest periodic check of a device by `node`. `error` is "" if it succeeded."""

    node: str
    age_s: float
    error: str


class DeviceTest(Struct, frozen=True):
    """The result of a test that the user ran. `at` is in monotonic seconds."""

    checks: Sequence[FenceCheck]
    at: float


class FenceEntry(Struct, frozen=True):
    """One row: a fence device, or a node that has none.

    Attributes:
        node: The node that is fenced.
        index: The device's position among those of the node.
        method: A `FenceMethod`, or "" if it is not known.
        agent: The fence agent; "" if there is no device.
        info: The device's configuration, if it is known.
        checks: The periodic checks by the other nodes.
    """

    node: str
    index: int
    method: str
    agent: str = ""
    info: FenceDeviceInfo | None = None
    checks: Sequence[PeriodicCheck] = ()

    @property
    def key(self) -> str:
        return f"fence:{self.node}/{self.index}"


def list_entries(
    status: ClusterStatus, statuses: Mapping[str, ClusterStatus], info: FencingInfo | None
) -> list[FenceEntry]:
    """Return the entries of all nodes. `statuses` holds each node's own status, by name."""
    entries = []
    for node in (node.name for node in status.nodes):
        agents = [device.agent for device in status.fence_devices if device.node == node]
        configured = [device for device in info.devices if device.node == node] if info else []
        is_loaded = [device.agent for device in configured] == agents  # the files may be ahead of the daemon
        if not agents:
            entries.append(FenceEntry(node, 0, info.methods.get(node, "") if info and is_loaded else ""))
        reports = _collect_reports(node, agents, {**statuses, status.node: status})
        for index, agent in enumerate(agents):
            checks = []
            for reporter, devices in reports.items():
                if checked_at := devices[index].checked_at:
                    age_s = max(0.0, statuses.get(reporter, status).at - checked_at)
                    checks.append(PeriodicCheck(reporter, age_s, devices[index].error))
            entries.append(FenceEntry(node, index, "device", agent, configured[index] if is_loaded else None, checks))
    return entries


def _collect_reports(
    node: str, agents: list[str], statuses: Mapping[str, ClusterStatus]
) -> dict[str, list[FenceDeviceStatus]]:
    """Return the devices that fence `node`, as reported by each other node that has the same `agents` for it."""
    reports = {}
    for reporter, status in statuses.items():
        devices = [device for device in status.fence_devices if device.node == node]
        if reporter != node and [device.agent for device in devices] == agents:  # a node never fences itself
            reports[reporter] = devices
    return reports


def summarize_test(checks: Sequence[FenceCheck]) -> tuple[bool, str]:
    """Return whether a test passed from every node, and a description of its result."""
    errors = [
        format_message("tui-fencing-failed", node=check.checked_from, error=check.error.text)
        for check in checks
        if check.error
    ]
    if errors or not checks:
        return False, "\n".join(errors) or format_message("fence-unchecked")
    nodes = ", ".join(dict.fromkeys(check.checked_from for check in checks))
    return True, format_message("tui-fencing-test-passed", nodes=nodes)


# -- Rows --------------------------------------------------------------------------------------------------------------


def build_columns(width: int) -> tuple[Column, ...]:
    if width < 70:
        return (Column("NODE", 12), Column("AGENT", 0), Column("LAST CHECK", 14))
    return (
        Column("NODE", 14 if width < 100 else 20),
        Column("METHOD", 8),
        Column("LEVEL", 5),
        Column("AGENT", 14 if width < 100 else 20),
        Column("LAST CHECK", 14),
        Column("DEVICE", 0),
    )


def build_rows(
    status: ClusterStatus, entries: Sequence[FenceEntry], tests: Mapping[str, DeviceTest | None], view: ViewContext
) -> list[Row]:
    """Return a row for each entry. `tests` has the user's latest test by node, or None while it is running."""
    short_names = status.short_names
    styles = {node.name: get_state_style(NODE_STYLES, node.state) for node in status.nodes}
    rows = []
    for entry in entries:
        style = styles[entry.node]
        info = entry.info
        name: Cell = ((f"{view.glyphs[style.glyph]} ", style.tone), (short_names[entry.node], "strong"))
        name, method = (EMPTY_CELL, EMPTY_CELL) if entry.index else (name, _render_method(entry.method))
        agent = cell(entry.agent) if entry.agent else cell("-", "muted")
        check = _render_last_check(entry, tests, view)
        level = cell(str(info.level) if info else "")
        device = cell(_format_address(info) if info else "", "muted")
        cells = (name, agent, check) if view.width < 70 else (name, method, level, agent, check, device)
        rows.append(Row(entry.key, cells))
    return rows


def _render_method(method: str) -> Cell:
    if method == "not-needed":
        return cell(_("witness"), "muted")
    return cell(format_message(f"fence-label-{method}") if method else "-", "text" if method == "device" else "muted")


def _format_address(device: FenceDeviceInfo) -> str:
    """Return the parameters that distinguish a device from others."""
    return " ".join(
        device.params[name] for name in ("ip", "ipaddr", "plug", "port", "devices") if name in device.params
    )


def _list_test_checks(entry: FenceEntry, test: DeviceTest | None) -> list[FenceCheck]:
    return [check for check in test.checks if check.device == entry.info] if test else []


def _render_last_check(entry: FenceEntry, tests: Mapping[str, DeviceTest | None], view: ViewContext) -> Cell:
    """Return the worst result. A periodic check does not verify the outlet, so it never overrides a failed test."""
    if not entry.agent:
        return cell("-", "muted")
    test = tests.get(entry.node)
    if test is None and entry.node in tests:
        return cell(f"{view.glyphs.busy} {_('testing')}", "busy")
    results = [(not check.error, check.age_s + view.lag) for check in entry.checks]
    if test is not None and (checks := _list_test_checks(entry, test)):
        age_s = view.now - test.at
        results = [(not any(check.error for check in checks), age_s), *(item for item in results if item[1] < age_s)]
    if not results:
        return cell(f"{view.glyphs.unknown} {_('unknown')}", "muted")
    passed, age_s = min(results)
    tone: StatusTone = "ok" if passed else "bad"
    label = "check-result-ok" if passed else "check-result-failed"
    return ((f"{view.glyphs[tone]} {format_message(label)}", tone), (f" {formatting.format_duration(age_s)}", "muted"))


def render_detail(entry: FenceEntry, test: DeviceTest | None, view: ViewContext, *, has_others: bool) -> Lines:
    """Return a device's parameters and check results or, for a node without one, the consequences."""
    if entry.method == "not-needed":
        return [cell(format_message("tui-fencing-method-not-needed", node=entry.node))]
    if not entry.agent:
        consequence = [cell(format_message(f"tui-fencing-method-{entry.method}"), "muted")] if entry.method else []
        return [cell(format_message("tui-fencing-none", node=entry.node)), *consequence]
    lines = [labeled_line("Agent", (entry.agent, "text"))]
    if entry.info is not None and entry.info.params:
        lines.append(labeled_line("Parameters", (shlex.join(map("=".join, entry.info.params.items())), "text")))
    results = [
        (format_message("tui-fencing-failed", node=check.node, error=check.error), "bad")
        if check.error
        else (
            format_message("tui-fencing-answered", node=check.node, age=formatting.format_duration(check.age_s)),
            "text",
        )
        for check in entry.checks
    ]
    tested = [
        (format_message("tui-fencing-failed", node=check.checked_from, error=check.error.text), "bad")
        if check.error
        else (
            format_message(
                "tui-fencing-power", node=check.checked_from, power=format_message(f"fence-power-{check.power}")
            ),
            "ok",
        )
        for check in _list_test_checks(entry, test)
    ]
    if not results and not tested:
        results = [(format_message("tui-fencing-unchecked"), "muted")]
    lines += [labeled_line("" if index else "Test", run) for index, run in enumerate(tested)]
    lines += [labeled_line("" if index else "Monitor", run) for index, run in enumerate(results)]
    return [*lines, cell(format_message("tui-fencing-levels"), "muted")] if has_others else lines


# -- Pacemaker ---------------------------------------------------------------------------------------------------------

PACEMAKER_COLUMNS = (Column("NAME", 20), Column("STATE", 11), Column("AGENT", 0), Column("RUNS ON", 14))


def build_pacemaker_rows(status: ClusterStatus, view: ViewContext) -> list[Row]:
    """Return the fence devices, which are resources, and then the nodes."""
    short_names = status.short_names
    devices = [
        (
            f"group:{group.name}",
            group.display_name,
            get_state_style(GROUP_STYLES, group.state),
            " ".join(resource.agent for resource in group.resources),
            " ".join(short_names.get(node, node) for node in group.nodes),
        )
        for group in status.groups
        if group.kind == "fencing"
    ]
    nodes = [
        (f"fence:{node.name}/0", short_names[node.name], get_state_style(NODE_STYLES, node.state), "", "")
        for node in status.nodes
    ]
    return [
        Row(
            key,
            (
                ((f"{view.glyphs[style.glyph]} ", style.tone), (name, "strong")),
                cell(style.label, style.tone),
                cell(agent),
                cell(location),
            ),
        )
        for key, name, style, agent, location in (*devices, *nodes)
    ]


def render_pacemaker_detail(status: ClusterStatus) -> Lines:
    return [
        *(cell(gap.text, "warn") for gap in status.protection.gaps),
        cell(format_message("tui-fencing-pacemaker"), "muted"),
    ]
