"""Summarize the nodes' validation of a proposed configuration change."""

from __future__ import annotations

from collections.abc import Mapping

from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.messages import format_message
from hbtui.views.glyphs import Tone

FINDING_TONES: dict[str, Tone] = {"error": "bad", "warning": "warn", "note": "muted"}  # most severe first
_ROUTINE_RESULT_CODES = (
    "review-written",
    "review-loaded",
    "review-reloaded",
    "pcmk-cib-updated",
    "fence-checked",
    "recover-in-sync",
)


def needs_review(draft: DraftResult) -> bool:
    """True if a preview has a refusal, error, warning, move or stop that the user should read."""
    return any(effect.kind in ("move", "stop") for effect in draft.effects) or any(
        tone != "muted" for _, tone in list_messages(draft, {})
    )


def list_caveats(result: ApplyResult) -> list[str]:
    """Return what limits the success of a change, such as a node that missed it or a group that cannot start yet."""
    return [message.text for message in result.messages if message.code not in _ROUTINE_RESULT_CODES]


def list_messages(draft: DraftResult, display_names: Mapping[str, str]) -> list[tuple[str, Tone]]:
    """Return (text, tone) pairs for the change's impact on groups and nodes, then for the nodes' findings.

    Findings are listed once each, most severe first. One that only some nodes report is prefixed with their names. For
    a refused change, the only message is the refusal.
    """
    if draft.refusal is not None:
        return [(format_message("tui-plan-refused", reason=draft.refusal.text), "bad")]
    messages = [
        (format_message("review-stops", group=display_names.get(group, group)), "warn") for group in draft.stops
    ]
    if draft.deletes:
        groups = ", ".join(display_names.get(group, group) for group in draft.deletes)
        messages.append((format_message("review-deletes", groups=groups), "warn"))
    messages += [(format_message("review-down", node=node), "warn") for node in draft.down]
    nodes_by_message: dict[tuple[str, str], list[str]] = {}
    for severity in FINDING_TONES:
        for node, findings in draft.findings.items():
            for finding in findings:
                if finding.severity == severity:
                    nodes_by_message.setdefault((finding.text, FINDING_TONES[severity]), []).append(node)
    for (text, tone), nodes in nodes_by_message.items():
        messages.append((text if len(nodes) == len(draft.findings) else f"{', '.join(nodes)}: {text}", tone))
    return messages
