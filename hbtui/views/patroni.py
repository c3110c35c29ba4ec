"""Render the Patroni cluster that a group follows: a line for each member, and one for the outlook of a failover."""

from __future__ import annotations

from hbcore.api.client.public import PatroniView, format_lag, format_role
from hbcore.api.schema.patroni import PatroniMember
from hbcore.messages import format_message
from hbcore.messages.text_width import display_width, pad
from hbtui.views.rows import Cell


def render_patroni(view: PatroniView) -> list[Cell]:
    """Return the lines, which the overview shows below the group and the details in a section."""
    node_width = max(map(display_width, view.members), default=0)
    role_width = max((display_width(format_role(member)) for member in view.members.values()), default=0)
    lines: list[Cell] = [
        (
            (pad(node, node_width) + "  ", "text"),
            (pad(format_role(member), role_width), "ok" if member.in_sync or node == view.leader else "warn"),
            *_render_condition(member),
        )
        for node, member in view.members.items()
    ]
    return [*lines, ((view.format_failover(), "ok" if view.failover == "lossless" else "warn"),)]


def _render_condition(member: PatroniMember) -> Cell:
    if not member.is_running:
        return () if member.state == member.role else ((f"  {member.state}", "warn"),)
    lag = format_lag(member)
    return ((f"  {format_message('patroni-lag', lag=lag)}", "muted"),) if lag else ()
