"""What the nodes say of a draft of the files, each sentence once.

Owns the order, the worst first, and the names before what not all nodes say. Must not know widgets.
"""

from __future__ import annotations

from hbcore.api.schema import DraftResult
from hbcore.messages import format_message
from hbtui.views.glyphs import Tone

TONE: dict[str, Tone] = {"error": "bad", "warning": "warn", "note": "muted"}  # the worst first


def to_read(drafted: DraftResult) -> bool:
    """Whether there is something to read before the change is made."""
    return any(tone != "muted" for _, tone in sentences(drafted))


def sentences(drafted: DraftResult) -> list[tuple[str, Tone]]:
    """What the change does to groups and nodes, then what the nodes found."""
    if drafted.refused is not None:
        return [(format_message("tui-plan-refused", why=drafted.refused.text), "bad")]
    out = [(format_message("review-stops", group=group), "warn") for group in drafted.stops]
    out += [(format_message("review-later", group=group), "warn") for group in drafted.later]
    out += [(format_message("review-down", node=node), "warn") for node in drafted.down]
    said: dict[tuple[str, str], list[str]] = {}
    for severity in TONE:
        for node, there in drafted.found.items():
            for one in there:
                if one.severity == severity:
                    said.setdefault((one.text, TONE[severity]), []).append(node)
    for (text, tone), nodes in said.items():
        out.append((text if len(nodes) == len(drafted.found) else f"{', '.join(nodes)}: {text}", tone))
    return out
