"""Build the network tab's list of heartbeat links and ping nodes, and the details of its selected row.

Like the matrix in `link_matrix`, it shows only what each node reports about itself.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from hbcore.api.schema.status import ClusterStatus, LinkStatus, PingNodeStatus
from hbcore.messages import format_message
from hbcore.messages.text_width import display_width, pad
from hbtui.data.latency_history import MAX_BUCKETS, LatencyHistory, link_key
from hbtui.views import formatting
from hbtui.views.detail import Lines
from hbtui.views.glyphs import LINK_STYLES, PING_STYLES, StateStyle, get_state_style
from hbtui.views.link_matrix import StatusByNode, collect_node_names
from hbtui.views.rows import EMPTY_CELL, Column, Row, ViewContext, cell, get_thresholds
from hbtui.views.sparkline import render_sparkline

MAX_DETAIL_PATHS = 64  # a link between 32 nodes has 992
_STATES_BY_SEVERITY = ("down", "one-way", "late", "up")


class HeartbeatLink(Struct, frozen=True):
    """A link as `hbctl link add` creates it. For unicast, that is all `ucast` lines of one interface.

    Attributes:
        media: The link type, without the "6" of IPv6.
        device: The network interface or serial port.
        addresses: The unicast addresses or the multicast group.
        names: The values of `LinkStatus.name` that belong to it, on the node whose status it comes from.
    """

    media: str
    device: str
    addresses: list[str]
    names: list[str]

    @property
    def title(self) -> str:
        return " ".join(filter(None, (self.media, self.device, *(self.addresses if self.media == "mcast" else ()))))

    @property
    def key(self) -> str:
        return f"media:{self.title}"


class Path(Struct, frozen=True):
    """What `node` reports about one of its links to one peer, or about a ping node."""

    node: str
    status: LinkStatus | PingNodeStatus

    @property
    def style(self) -> StateStyle:
        return get_state_style(LINK_STYLES if isinstance(self.status, LinkStatus) else PING_STYLES, self.status.state)

    @property
    def rank(self) -> int:
        """Sorts the worst state first."""
        return _STATES_BY_SEVERITY.index(self.status.state)


def list_links(status: ClusterStatus) -> list[HeartbeatLink]:
    """Return the links that a node has configured or, if it does not report its configuration, those that it uses."""
    entries = (
        [(link.name, link.directive.split()) for link in status.local_settings.links]
        if status.local_settings
        else [(name, [media, name]) for name, media in {link.name: link.media for link in status.links}.items()]
    )
    links: dict[str, HeartbeatLink] = {}
    for name, (media, device, *options) in entries:
        link = HeartbeatLink(media.removesuffix("6"), device, options[:1], [name])
        if (known := links.setdefault(link.key, link)) is not link:
            known.addresses.extend(link.addresses)
            known.names.append(name)
    return list(links.values())


def match_links(link: HeartbeatLink, local: ClusterStatus, statuses: StatusByNode) -> dict[str, HeartbeatLink]:
    """Return each node's counterpart of a link of `local`. Links whose interfaces have other names pair up in order."""
    own = [item for item in list_links(local) if item.media == link.media]
    matches = {}
    for node, status in statuses.items():
        theirs = {item.key: item for item in list_links(status) if item.media == link.media}
        only_ours = [item.key for item in own if item.key not in theirs]
        only_theirs = [item for key, item in theirs.items() if all(key != mine.key for mine in own)]
        if len(only_ours) == len(only_theirs):
            theirs |= dict(zip(only_ours, only_theirs, strict=True))
        if link.key in theirs:
            matches[node] = theirs[link.key]
    return matches


def list_link_paths(link: HeartbeatLink, local: ClusterStatus, statuses: StatusByNode) -> list[Path]:
    return [
        Path(node, item)
        for node, match in match_links(link, local, statuses).items()
        for item in statuses[node].links
        if item.name in match.names
    ]


def list_ping_paths(name: str, statuses: StatusByNode) -> list[Path]:
    return [Path(node, ping) for node, status in statuses.items() for ping in status.pings if ping.name == name]


def list_node_paths(status: ClusterStatus) -> list[Path]:
    return [*(Path(status.node, link) for link in status.links), *(Path(status.node, ping) for ping in status.pings)]


# -- The list ----------------------------------------------------------------------------------------------------------


def build_columns(width: int) -> tuple[Column, ...]:
    columns = (Column("TYPE", 6), Column("STATE", 8), Column("UP", 7), Column("MAX RTT", 9, align_right=True))
    return (Column("LINK", 18), *columns, Column("ADDRESS", 0)) if width >= 64 else (Column("LINK", 0), *columns)


def build_rows(local: ClusterStatus, statuses: StatusByNode, view: ViewContext) -> list[Row]:
    """Return a row for each link and ping node, with the worst state and latency that any node reports for it."""
    rows = [
        _build_row(link.key, link.device, link.media, link.addresses, list_link_paths(link, local, statuses), view)
        for link in list_links(local)
    ]
    pings = dict.fromkeys(ping.name for status in statuses.values() for ping in status.pings)
    return rows + [
        _build_row(f"ping:{name}", name, "ping", [], list_ping_paths(name, statuses), view) for name in pings
    ]


def _build_row(
    key: str, name: str, media: str, addresses: Sequence[str], paths: Sequence[Path], view: ViewContext
) -> Row:
    style = min(paths, key=lambda path: path.rank).style if paths else get_state_style({}, "unknown")
    up_count = sum(path.status.state == "up" for path in paths)
    if up_count and any(path.status.state == "down" for path in paths):  # it still connects some of the nodes
        style = get_state_style(LINK_STYLES, "partial")
    rtt_ms = max((path.status.rtt_ms for path in paths if path.status.rtt_ms is not None), default=None)
    cells = (
        ((f"{view.glyphs[style.glyph]} ", style.tone), (name, "strong")),
        cell(media),
        cell(style.label, style.tone),
        cell(f"{up_count}/{len(paths)}") if paths else EMPTY_CELL,
        cell(formatting.format_latency(rtt_ms)),
        cell(" ".join(addresses), "muted"),
    )
    return Row(key, cells[: len(build_columns(view.width))])


# -- Details -----------------------------------------------------------------------------------------------------------


def render_paths(paths: Sequence[Path], statuses: StatusByNode, latencies: LatencyHistory, view: ViewContext) -> Lines:
    """Return the state, latency and sparkline of each path, worst first, noting where the other end disagrees."""
    short_names = collect_node_names(statuses)
    shown = sorted(paths, key=lambda path: path.rank)[:MAX_DETAIL_PATHS]
    names = [
        format_message("tui-link-direction", node=short_names[path.node], peer=short_names[path.status.peer])
        + f"  {path.status.name}"
        if isinstance(path.status, LinkStatus)
        else f"{short_names[path.node]}  {path.status.name}"
        for path in shown
    ]
    name_width = max(map(display_width, names), default=0) + 2
    cell_count = max(0, min(MAX_BUCKETS, view.width - name_width - 22))
    lines: Lines = []
    for path, name in zip(shown, names, strict=True):
        item = path.status
        style = path.style
        series = latencies.for_node(path.node).get(
            link_key(item) if isinstance(item, LinkStatus) else f"ping:{item.name}"
        )
        samples = series.recent(view.now, cell_count) if series else ()
        lines.append(
            (
                (f"{view.glyphs[style.glyph]} ", style.tone),
                (pad(name, name_width), "text"),
                (pad(style.label, 8), style.tone),
                (f"{formatting.format_latency(item.rtt_ms):>8}  ", "text"),
                *render_sparkline(samples, view.glyphs, *get_thresholds(statuses[path.node])),
            )
        )
        if isinstance(item, LinkStatus):
            notes = (item.reason, _describe_disagreement(path.node, item, statuses))
            lines += [((f"    {formatting.shorten_node_names(note, short_names)}", "warn"),) for note in notes if note]
    if len(paths) > len(shown):
        lines.append(cell(format_message("tui-link-more", count=len(paths) - len(shown)), "muted"))
    return lines


def _describe_disagreement(node: str, link: LinkStatus, statuses: StatusByNode) -> str:
    peer_links = statuses[link.peer].links if link.peer in statuses else []
    reverse = next((item for item in peer_links if (item.peer, item.name) == (node, link.name)), None)
    if reverse is None or reverse.state == link.state:
        return ""
    return format_message(
        "tui-links-peer-reports", node=link.peer, value=get_state_style(LINK_STYLES, reverse.state).label
    )
