"""The actions that take an incident's next step.

They apply to the selected incident on the alarms page, and elsewhere to the one in the headline.
"""

from __future__ import annotations

from hbcore.api.client.public import Incident, NextAction
from hbcore.messages import format_message
from hbtui.views import headline
from screens.actions.group import open_logs
from screens.actions.roll import open_roll
from screens.base import BaseApp, UiAction

_TAB_IDS = {"events": "events", "links": "network", "fencing": "fencing"}


def find_incident(app: BaseApp) -> Incident | None:
    """Return the incident to which the actions apply, or None."""
    model = app.model
    entries = model.incidents.entries
    if model.selection.startswith("incident:"):
        return next((entry.incident for entry in entries if entry.row_key == model.selection), None)
    return next((entry.incident for entry in headline.select_incidents(entries)), None)


def _get_next_action(app: BaseApp) -> NextAction:
    incident = find_incident(app)
    assert incident is not None, "the blockers require one"
    return incident.action


def _find_inspect_blocker(app: BaseApp) -> str | None:
    incident = find_incident(app)
    if incident is None:
        return format_message("tui-no-alarms")
    return None if incident.action.view else format_message("tui-incident-no-view")


def _find_fix_blocker(app: BaseApp) -> str | None:
    incident = find_incident(app)
    if incident is None:
        return format_message("tui-no-alarms")
    return None if incident.action.action is not None else format_message("tui-incident-no-command")


def _is_listed(app: BaseApp) -> bool:
    """True if an incident is selected. Otherwise the headline shows the keys."""
    return app.model.selection.startswith("incident:")


def inspect(app: BaseApp) -> None:
    step = _get_next_action(app)
    if step.view == "logs":
        open_logs(app, step.group, step.resource, step.node)
    elif step.view == "roll":
        open_roll(app)
    else:
        app.show_tab(_TAB_IDS[step.view])


def fix(app: BaseApp) -> None:
    if (action := _get_next_action(app).action) is not None:
        app.confirm(action)


ACTIONS = (
    UiAction("incident.inspect", "i", "Inspect incident", inspect,
             "Show the logs, events, links or fence devices that explain it", "cluster", footer=4,
             blocker=_find_inspect_blocker, suggested=_is_listed),
    UiAction("incident.fix", "f", "Next action", fix, "Preview the incident's next action",
             "cluster", footer=3, blocker=_find_fix_blocker, suggested=_is_listed),
)  # fmt: skip
