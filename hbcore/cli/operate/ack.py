"""`hbctl alert ack`: acknowledge alarms. This suppresses notifications about them, unless a service is down."""

from __future__ import annotations

from hbcore.api.analysis.split_brain_advice import find_acknowledgment
from hbcore.api.client.connection import ApiClient
from hbcore.api.client.peer_sessions import fetch_cluster_view
from hbcore.api.errors import ControlError
from hbcore.api.schema.actions import Action, ActionPlan
from hbcore.api.schema.status import Alarm
from hbcore.cli.command import Invocation, argument, command, confirmation_options, option
from hbcore.cli.consent import require_consent
from hbcore.cli.output import EXIT_OK, print_json, print_lines
from hbcore.messages import format_message


@command
@argument("about", required=False, default="", metavar="[SUBJECT]", help="help-ack-about")
@option("--reason", metavar="TEXT", default="", help="help-reason")
@confirmation_options
def ack(invocation: Invocation, about: str, reason: str) -> int:
    """Acknowledge the alarms whose code or subject is `about`, or all alarms. It succeeds even if none match."""

    async def acknowledge(client: ApiClient) -> list[Alarm]:
        status = await fetch_cluster_view(client, invocation.target or "", invocation.tool)
        names = status.display_names
        selected = [
            alarm
            for alarm in status.all_alarms
            if about in ("", alarm.code, alarm.subject, names.get(alarm.subject))
            and find_acknowledgment(alarm, [status]) is None
        ]
        actions = {}
        for alarm in selected:  # a refusal must come before the first acknowledgment
            action = Action(verb="acknowledge", alarm=f"{alarm.code} {alarm.subject}", reason=reason)
            plan = _require_allowed(await client.plan_action(action))
            if plan.needs_consent and action.alarm not in actions and not invocation.dry_run:
                if invocation.can_ask:
                    print_lines([alarm.text, plan.warnings[0].text])
                require_consent(invocation, plan.warnings[0], names.get(alarm.subject, alarm.subject), alarm.subject)
            actions[action.alarm] = action
        for action in () if invocation.dry_run else actions.values():
            _require_allowed((await client.execute_action(action)).plan)
        return selected

    alarms = invocation.call_api(acknowledge)
    if invocation.json:
        print_json({"changed": bool(alarms), "alarms": alarms})
    elif alarms and invocation.dry_run:
        print_lines([*(alarm.text for alarm in alarms), format_message("action-dry-run")])
    else:
        lines = [format_message("alarm-acknowledged", alarm=alarm.text) for alarm in alarms]
        print_lines(lines or [format_message("ack-none")])
    return EXIT_OK


def _require_allowed(plan: ActionPlan) -> ActionPlan:
    if plan.refusal is not None:
        raise ControlError.from_message(plan.refusal)
    return plan
