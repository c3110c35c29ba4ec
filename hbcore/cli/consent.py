"""Obtain the operator's consent to a plan that can power off a node, cause a second writer or end an alarm about data.

The plan says whether it needs consent (`ActionPlan.needs_consent`, `DraftResult.hazard`), because the same command can
be harmless in one state and dangerous in the next. Only --yes, or a name that is typed at a terminal, gives it. If
nobody can be asked, the command is refused: a cron job or a pipe has not read the plan
(docs/design/administration.md#consent).
"""

from __future__ import annotations

from hbcore.api.errors import ControlError
from hbcore.api.schema.base import Message
from hbcore.cli.command import Invocation
from hbcore.cli.output import ask, print_notice
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded


def require_consent(invocation: Invocation, hazard: Message, name: str, *aliases: str) -> None:
    """Return only if --yes was given, or the user types `name` or one of its `aliases`.

    Raises:
        ControlError: Nobody can be asked, in which case the error quotes `hazard`, or the answer is wrong.
    """
    if invocation.yes:
        return
    if not invocation.can_ask:
        raise ControlError("consent-required", coded("consent-required-for", hazard=hazard.coded))
    if not ask_name(name, *aliases):
        raise ControlError("action-no-changes")


def ask_name(name: str, *aliases: str) -> bool:
    """Ask the user to type `name`, in any case. An empty answer, as at the end of the input, never confirms."""
    answer = ask(format_message("action-type-name", name=name)).lower()
    return bool(answer) and answer in map(str.lower, (name, *aliases))


def announce_cluster(name: str) -> None:
    """Say which cluster the next question is about, unless that is unknown."""
    if name:
        print_notice(format_message("action-cluster", name=name))
