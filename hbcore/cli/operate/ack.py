"""`hbctl ack`: say that you have seen the alarms, so that nobody is told of them again.

Owns which alarms are meant. Must not know what follows from it.
"""

from __future__ import annotations

import argparse

from hbcore.api.client.public import Target, acknowledgement, compared, connect
from hbcore.api.client.transport import Ask
from hbcore.api.schema import Action
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.messages import format_message


async def ack(args: argparse.Namespace, target: Target, ask: Ask | None) -> int:
    """Exit code 0 also where there is nothing to say it of. Raises ControlError, also for a refusal."""
    async with connect(target, tool=args.tool, ask=ask) as client:
        status = await compared(client, await client.status(), str(target), args.tool)
        new = [alarm for alarm in status.all_alarms if acknowledgement(alarm, [status]) is None]
        meant = [alarm for alarm in new if args.about in ("", alarm.code, alarm.about)]
        for alarm in meant:
            await client.act(
                Action(verb="acknowledge", alarm=f"{alarm.code} {alarm.about}", reason=args.reason, tool=args.tool)
            )
    if args.json:
        put_json(meant)
    else:
        put_lines([format_message("alarm-seen", alarm=alarm.text) for alarm in meant] or [format_message("ack-none")])
    return 0
