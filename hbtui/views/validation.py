"""What the nodes say of a draft of the files, each sentence once.

Owns the order, the worst first, and the names before what not all nodes say. Must not know widgets.
"""

from __future__ import annotations

from hbcore.api.schema import DraftResult
from hbcore.messages import format_message
from hbtui.views.glyphs import Tone

FINDING_TONES: dict[str, Tone] = {"error": "bad", "warning": "warn", "note": "muted"}  # the worst first


def needs_review(draft: DraftResult) -> bool:
    """Whether there is something to read before the change is made."""
    return any(tone != "muted" for _, tone in list_messages(draft))


def list_messages(draft: DraftResult) -> list[tuple[str, Tone]]:
    """What the change does to groups and nodes, then what the nodes found."""
    if draft.refused is not None:
        return [(format_message("tui-plan-refused", why=draft.refused.text), "bad")]
    messages = [(format_message("review-stops", group=group), "warn") for group in draft.stops]
    messages += [(format_message("review-later", group=group), "warn") for group in draft.later]
    messages += [(format_message("review-down", node=node), "warn") for node in draft.down]
    nodes_by_message: dict[tuple[str, str], list[str]] = {}
    for severity in FINDING_TONES:
        for node, findings in draft.found.items():
            for finding in findings:
                if finding.severity == severity:
                    nodes_by_message.setdefault((finding.text, FINDING_TONES[severity]), []).append(node)
    for (text, tone), nodes in nodes_by_message.items():
        messages.append((text if len(nodes) == len(draft.found) else f"{', '.join(nodes)}: {text}", tone))
    return messages
