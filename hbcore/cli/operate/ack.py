"""`hbctl ack`: say that you have seen the alarms, so that nobody is told of them again.

Owns which alarms are meant. Must not know what follows from it.
"""

from __future__ import annotations

import argparse

from hbcore.api.client.public import ConnectionTarget, add_split_brain_alarms, connect, find_acknowledgment
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import Action
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.messages import format_message


async def ack(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    """Exit code 0 also where there is nothing to say it of. Raises ControlError, also for a refusal."""
    async with connect(target, tool=args.tool, host_key_prompt=ask) as client:
        status = await add_split_brain_alarms(client, await client.get_status(), str(target), args.tool)
        new = [alarm for alarm in status.all_alarms if find_acknowledgment(alarm, [status]) is None]
        meant = [alarm for alarm in new if args.about in ("", alarm.code, alarm.about)]
        for alarm in meant:
            await client.execute_action(
                Action(verb="acknowledge", alarm=f"{alarm.code} {alarm.about}", reason=args.reason, tool=args.tool)
            )
    if args.json:
        put_json(meant)
    else:
        put_lines([format_message("alarm-seen", alarm=alarm.text) for alarm in meant] or [format_message("ack-none")])
    return 0
