"""`hbctl ack`: acknowledge alarms. This suppresses notifications about them, unless a service is down."""

from __future__ import annotations

import argparse

from hbcore.api.client.public import ConnectionTarget, add_split_brain_alarms, connect, find_acknowledgment
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import Action
from hbcore.cli.output import print_json, print_lines
from hbcore.messages import format_message


async def run_ack(args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None) -> int:
    """Acknowledge the alarms whose code or subject is `args.about`, or all alarms. Return 0 even if none match.

    Raises:
        ControlError: The connection failed, or the daemon refused a request.
    """
    async with connect(target, tool=args.tool, host_key_prompt=host_key_prompt) as client:
        status = await add_split_brain_alarms(client, await client.get_status(), str(target), args.tool)
        unacknowledged = [alarm for alarm in status.all_alarms if find_acknowledgment(alarm, [status]) is None]
        selected = [alarm for alarm in unacknowledged if args.about in ("", alarm.code, alarm.subject)]
        for alarm in selected:
            await client.execute_action(
                Action(verb="acknowledge", alarm=f"{alarm.code} {alarm.subject}", reason=args.reason, tool=args.tool)
            )
    if args.json:
        print_json(selected)
    else:
        print_lines(
            [format_message("alarm-acknowledged", alarm=alarm.text) for alarm in selected]
            or [format_message("ack-none")]
        )
    return 0
