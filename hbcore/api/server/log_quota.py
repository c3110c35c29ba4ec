"""Limit how much the clients of one server can make it log.

A command must always leave a record, so excess commands are refused. Excess diagnostics are dropped.
"""

from __future__ import annotations

import asyncio

from hbcore.api.rate_limit import EventRateLimiter
from hbcore.api.server.auth import CallerCredentials
from hbcore.model.effects import LogEvent

MAX_COMMANDS_PER_MINUTE = 100


class LogQuota:
    """The rate limits that all connections share, so that reconnecting does not reset them."""

    def __init__(self) -> None:
        self._commands = EventRateLimiter(MAX_COMMANDS_PER_MINUTE)
        self._diagnostics = EventRateLimiter()

    def admit_command(self, caller: CallerCredentials, verb: str) -> bool:
        """Count a user's command, and return whether it may run.

        Acknowledgments are counted separately, so that a storm of alarms does not keep an operator from acting.
        """
        user = caller.login_uid if caller.uid == 0 else caller.uid  # users of sudo must not share one limit
        kind = verb if verb == "acknowledge" else "command"
        return _admit(self._commands, LogEvent(kind, about=str(user)))

    def admit_diagnostic(self, code: str, subject: str = "") -> bool:
        """Count a message that a client has caused, and return whether it may be logged."""
        return _admit(self._diagnostics, LogEvent(code, about=subject))


def _admit(limiter: EventRateLimiter, event: LogEvent) -> bool:
    now_s = asyncio.get_running_loop().time()
    limiter.pop_suppressed(now_s)
    return limiter.admit(event, now_s)
