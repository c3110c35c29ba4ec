"""The actions that move through the cluster's history."""

from __future__ import annotations

from hbcore.messages import format_message
from screens.base import BaseApp, UiAction


def is_in_history(app: BaseApp) -> bool:
    return app.model.history_point is not None


def find_history_blocker(app: BaseApp) -> str | None:
    is_missing = app.model.is_pacemaker and not app.model.source.supports("history")
    return format_message("pcmk-service-missing") if is_missing else None


ACTIONS = (
    UiAction("history.previous", "left_square_bracket", "Previous event", lambda app: app.step_history(-1),
             "History: previous event", "history", blocker=find_history_blocker, footer=96,
             suggested=lambda app: app.view.ID == "overview" and not find_history_blocker(app)),
    UiAction("history.next", "right_square_bracket", "Next event", lambda app: app.step_history(1),
             "History: next event", "history", when=is_in_history),
    UiAction("history.previous_problem", "left_curly_bracket", "Previous problem",
             lambda app: app.step_history(-1, problems_only=True),
             "History: previous warning or error", "history", blocker=find_history_blocker),
    UiAction("history.next_problem", "right_curly_bracket", "Next problem",
             lambda app: app.step_history(1, problems_only=True),
             "History: next warning or error", "history", when=is_in_history),
    UiAction("history.live", "L", "Live", lambda app: app.leave_history(),
             "Leave the history view", "history", footer=1, when=is_in_history),
)  # fmt: skip
