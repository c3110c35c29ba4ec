"""The messages between the daemon and the checker process: one JSON value per line, on the checker's standard input.

The daemon sends a `CheckerSetup`, then a list of `CheckRequest` whenever the checks to run change. The checker sends
lists of `CheckReport`: at once when a check changes its state, and otherwise every REPORT_INTERVAL_S, even if empty.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import CheckDef
from hbcore.service_profiles import RecoveryQuery

REPORT_INTERVAL_S = 1.0
MAX_LINE_BYTES = 32 << 20
MAX_OUTPUT_CHARS = 2048  # of the end of a command's output


class CheckerSetup(Struct, frozen=True):
    """The settings of a checker process.

    Attributes:
        environment: The environment of commands.
        pid_dir: Where to register running commands; see `hbcore.agents.orphans`.
        expects_http: Whether to load the HTTP client before it is requested. An outage ends with a resource's first
            passed check, which must not wait for that import.
    """

    environment: dict[str, str]
    pid_dir: str
    expects_http: bool


class CheckRequest(Struct, frozen=True):
    """A check to run. `id` is never reused, so a resource's check begins afresh under a new one after each start.

    `recovery` is asked when the check begins to fail, before that is reported.
    """

    id: int
    definition: CheckDef
    for_resource: bool
    recovery: RecoveryQuery | None = None


class CheckReport(Struct, frozen=True):
    """The latest run of a check.

    Attributes:
        id: `CheckRequest.id`.
        passing: The state after `rise` and `fall`, or None if the results so far do not decide it.
        ran: False if the check could not be run, so that `passing` is no more recent than before.
        age_s: The time since the run ended.
        code: The code of the message that describes the result.
        args: Its arguments. They may contain secrets, which only the daemon knows.
        is_recovering: When the check began to fail, its service was recovering from a crash.
    """

    id: int
    passing: bool | None
    ran: bool
    age_s: float
    code: str
    args: tuple[tuple[str, str], ...]
    is_recovering: bool = False
