"""Apply a change through the API and follow its job to the end, across lost connections.

A connection is expected to break during a change, because loading a configuration replaces the daemon. The client
chooses the job's ID, so it can safely repeat an "apply" whose response it did not receive.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Awaitable, Callable

import msgspec

from hbcore.api.client.connection import ApiClient
from hbcore.api.client.session import MANUAL_RETRY_CODES
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyParams, ApplyResult, JobStatus

RECONNECT_TIMEOUT_S = 30.0
RECONNECT_NOTICE_S = 3.0  # longer than a reload of the daemon usually takes
POLL_INTERVAL_S = 0.02  # a job reports in a file, so its progress is no change of the status
RETRY_INTERVAL_S = 0.25
# After these errors, it is unknown whether the node has received a call.
_NO_ANSWER_CODES = ("lost", "timeout", "bad-response", "ssh-failed", "remote-stdio-failed", "config-request-timeout")


def generate_job_id() -> str:
    return os.urandom(8).hex()


def build_apply_params(request: ChangeRequest, base: str, *, reason: str = "", wait: bool = True) -> ApplyParams:
    """Return the parameters that apply a previewed change as a new job."""
    encoded = msgspec.Raw(msgspec.json.encode(request))
    return ApplyParams(request=encoded, job_id=generate_job_id(), base=base, reason=reason, wait=wait)


async def apply_and_follow(
    get_client: Callable[[], Awaitable[ApiClient]], params: ApplyParams, on_progress: Callable[[Message], object]
) -> ApplyResult:
    """Start a change and return its result. Canceling this coroutine does not stop the change.

    Args:
        get_client: Returns a connection to the node, which must be a new one if the previous one was lost.
        params: The result of `build_apply_params`.
        on_progress: Receives each progress message once.

    Raises:
        ControlError: The change was not started, or its outcome is unknown ("job-contact-lost" and "no-such-job").
    """
    client = await get_client()
    status: JobStatus | None = None
    offset = 0
    failed_at = None
    is_notified = False
    while True:
        try:
            client = client if failed_at is None else await get_client()
            status = await (client.start_change(params) if status is None else client.get_job(params.job_id, offset))
        except ControlError as error:
            is_refusal = status is None and failed_at is None and error.code not in _NO_ANSWER_CODES
            if is_refusal or error.code == "no-such-job":
                raise
            failed_at = failed_at or time.monotonic()
            if time.monotonic() - failed_at > RECONNECT_TIMEOUT_S or error.code in MANUAL_RETRY_CODES:
                raise ControlError("job-contact-lost", target=client.target_name, reason=error) from None
            if time.monotonic() - failed_at > RECONNECT_NOTICE_S and not is_notified:
                is_notified = True
                on_progress(make_message("job-reconnecting", target=client.target_name))
            await asyncio.sleep(RETRY_INTERVAL_S)
            continue
        offset = offset + len(status.progress)
        failed_at = None
        is_notified = False
        for message in status.progress:
            on_progress(message)
        if status.result is not None:
            return status.result
        await asyncio.sleep(POLL_INTERVAL_S)
