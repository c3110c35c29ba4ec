"""Deliver notifications to webhooks and with apprise, in a helper process of hbcored and for `hbctl alert test`.

`python -m hbcore.alerts.delivery` reads a `DeliveryRequest` from standard input and prints one line with a
`DeliveryResult` for each target. It is a separate process because importing apprise takes 0.6 s and 45 MB.

Target labels and error messages never contain secrets. Sending ends within DELIVERY_TIMEOUT_S.
"""

from __future__ import annotations

import contextlib
import logging
import os
import re
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, get_args
from urllib.parse import unquote

import msgspec
from msgspec import Struct

from hbcore.alerts.compose import AlertKind, AlertMessage, DeliveryRequest, DeliveryResult
from hbcore.alerts.webhook import Webhook, parse_webhook, post_alert
from hbcore.api.sanitize import sanitize_text
from hbcore.config.load import MAX_FILE_BYTES
from hbcore.config.parsers.alert_targets import parse_target_file
from hbcore.config.syntax.lines import ProblemReport
from hbcore.file_text import decode_text, replace_invalid
from hbcore.messages import format_message, i18n
from hbcore.messages.coded_text import coded, localize, ref_of
from hbcore.messages.time_format import format_duration, format_time
from hbcore.model.config import AlertTarget, Problem, SourceLocation, is_shared_secret

DELIVERY_TIMEOUT_S = 25.0  # must be below hbcore.alerts.dispatcher.HELPER_TIMEOUT_S
MAX_REPLY_CHARS = 65536  # the longest status line of http.client; a secret must not be cut before it is redacted
MIN_SECRET_CHARS = 4  # shorter parts of a URL are not treated as secrets
# Extracts the cause from an exception that apprise logs: a system error, a timeout or an SMTP reply.
ERROR_PATTERN = re.compile(r"\[Errno -?\d+\] ([^'\")]+)|(timed out|\(\d{3}, .*\))")
DOUBLE_FULL_STOP = re.compile(r"(?<![.。])([.。])[.。]$")  # Pacemaker's reasons are complete sentences


class InvalidAlertTargetError(Exception):
    """An alert target is misconfigured. The argument is the message for the administrator."""


class AlertDestination(Struct, frozen=True):
    """An alert target that is ready for use.

    Attributes:
        location: Where it is configured, as FILE:LINE.
        host: Its scheme and, for a webhook, its host.
        secrets: The parts of its URL to redact from error messages.
        notifier: The `Webhook`, or the apprise plugin instance that sends to it.
    """

    location: str
    host: str
    secrets: tuple[str, ...]
    notifier: Any

    @property
    def label(self) -> str:
        return f"{self.host} ({self.location})"


def main() -> int:
    request = msgspec.json.decode(sys.stdin.buffer.read(), type=DeliveryRequest)
    reply = msgspec.json.encode(deliver(request)) + b"\n"
    # The daemon may have exited meanwhile.
    with contextlib.suppress(BrokenPipeError), open(1, "wb", buffering=0, closefd=False) as out:
        out.write(reply)
    os._exit(0)  # do not wait for sender threads that have timed out


def deliver(request: DeliveryRequest) -> list[DeliveryResult]:
    """Send the messages to all targets in parallel, and return a result for each target.

    A target that does not respond within DELIVERY_TIMEOUT_S counts as failed.
    """
    results: list[DeliveryResult] = []
    pending: list[tuple[AlertDestination, list[AlertMessage]]] = []
    errors: dict[str, str] = {}
    for target in expand_targets(request.targets, Path(request.config_dir)):
        location = format_location(target.location)
        try:
            destination = parse_destination(target)
        except InvalidAlertTargetError as error:
            results.append(_outcome(location, location, error.args[0]))
            continue
        pending.append((destination, [message for message in request.messages if location not in message.delivered_to]))
    with i18n.use_language(os.environ):  # translate only the messages; the daemon expects results in English
        texts = [merge_messages(messages, request.dropped, time.time()) for _, messages in pending]
    threads = []
    for (destination, messages), (title, body) in zip(pending, texts, strict=True):
        thread = threading.Thread(target=_send, args=(destination, title, body, messages, errors), daemon=True)
        thread.start()
        threads.append((destination, thread))
    deadline = time.monotonic() + DELIVERY_TIMEOUT_S
    for destination, thread in threads:
        thread.join(max(0.0, deadline - time.monotonic()))
        timeout_error = coded("alert-timeout", seconds=f"{DELIVERY_TIMEOUT_S:g}")
        results.append(
            _outcome(destination.location, destination.label, errors.get(destination.location, timeout_error))
        )
    return results


def _outcome(place: str, shown: str, error: str) -> DeliveryResult:
    return DeliveryResult(place, shown, str(error), ref_of(error))


def expand_targets(targets: Sequence[AlertTarget], config_dir: Path) -> Iterator[AlertTarget]:
    """Yield the targets, replacing each file path with the URLs in that file.

    An unreadable or empty file is yielded as its absolute path, so that `parse_destination` reports the problem.
    """
    for target in targets:
        is_shared = is_shared_secret(target.to)
        if not is_shared and not target.to.startswith("/"):
            yield target
            continue
        file = AlertTarget(str((config_dir / target.to).absolute()), target.location)
        try:
            text = read_secret_file(file.to)
        except InvalidAlertTargetError:
            text = ""
        # Only the first line of a shared secret reaches the other nodes.
        yield from parse_target_file(target.to, text.partition("\n")[0] if is_shared else text) or [file]


def read_secret_file(path: str) -> str:
    """Return the text of a file that contains secret URLs.

    Raises:
        InvalidAlertTargetError: The file is unreadable, or its mode grants access to the group or to others.
    """
    try:
        with open(path, "rb") as file:
            if os.fstat(file.fileno()).st_mode & 0o077:
                raise PermissionError(1, "readable by other users: run chmod 600")
            return replace_invalid(decode_text(file.read(MAX_FILE_BYTES)))
    except OSError as error:
        raise InvalidAlertTargetError(coded("alert-file", path=path, reason=error.strerror)) from None


def parse_destination(target: AlertTarget) -> AlertDestination:
    """Create the notifier for a target from `expand_targets`.

    Raises:
        InvalidAlertTargetError: apprise does not accept the URL, or the target is an unreadable or empty file.
    """
    if target.to.startswith("/"):
        read_secret_file(target.to)
        raise InvalidAlertTargetError(coded("alert-file-empty", path=target.to))
    import apprise

    logger = logging.getLogger("apprise")
    logger.propagate = False
    logger.addHandler(logging.NullHandler())  # otherwise it would print parts of URLs
    service = apprise.Apprise.instantiate(target.to)
    notifier = parse_webhook(target.to) if service is None else service
    if isinstance(notifier, Webhook):
        host = notifier.origin
    elif isinstance(notifier, apprise.NotifyBase):
        host = f"{target.to.partition('://')[0]}://"  # some services have a secret in its place, such as ntfy's topic
    else:
        raise InvalidAlertTargetError(coded("alert-unsupported-url"))
    tokens = {
        token
        for token in re.split(r"[/:@?&=#,;+]", f"{target.to} {unquote(target.to)}")
        if len(token) >= MIN_SECRET_CHARS
    }
    return AlertDestination(
        format_location(target.location),
        host,
        tuple(token for token in tokens if token not in host),
        notifier,
    )


def format_location(location: SourceLocation) -> str:
    return f"{location.file}:{location.line}"


def _send(
    destination: AlertDestination, title: str, body: str, messages: Sequence[AlertMessage], errors: dict[str, str]
) -> None:
    """Send one notification, in its own thread, and store the error in `errors`; "" means success."""
    kinds = [message.kind for message in messages]
    kind: AlertKind = max(kinds, key=get_args(AlertKind).index, default="info")
    fields = [message.fields for message in messages]
    try:
        if not title:
            reason = ""
        elif isinstance(destination.notifier, Webhook):
            reason = sanitize_text(post_alert(destination.notifier, title, body, kind, fields), MAX_REPLY_CHARS)
        else:
            reason = _notify_service(destination.notifier, title, body, kind)
    except Exception as error:  # apprise has about a hundred plugins, which may raise anything
        reason = type(error).__name__
    errors[destination.location] = _redact(destination.secrets, reason)


def _notify_service(notifier: Any, title: str, body: str, kind: AlertKind) -> str:
    """Send a notification with an apprise plugin. Return "" on success, or else the reason."""
    from apprise import NotifyType

    handler = _AppriseErrorHandler(threading.get_ident())
    logger = logging.getLogger("apprise")
    logger.setLevel(logging.DEBUG)
    logger.addHandler(handler)
    succeeded = notifier.notify(title=title, body=body, body_format="text", notify_type=NotifyType(kind))
    return "" if succeeded else handler.reason


class _AppriseErrorHandler(logging.Handler):
    """A log handler that captures why apprise failed in one thread."""

    def __init__(self, thread_id: int) -> None:
        super().__init__()
        self._thread_id = thread_id
        self.reason = coded("alert-refused")
        self._has_specific_reason = False

    def emit(self, record: logging.LogRecord) -> None:
        if record.thread != self._thread_id:
            return
        text = record.getMessage()
        if cause := ERROR_PATTERN.search(text):
            self.reason = cause[1] or cause[2]
            self._has_specific_reason = True
        elif record.levelno >= logging.WARNING and not self._has_specific_reason:
            self.reason = text.rstrip(".")


def _redact(secrets: Sequence[str], text: str) -> str:
    if ref_of(text):  # a catalog message, which quotes no part of the URL
        return text
    for secret in sorted(secrets, key=len, reverse=True):
        text = text.replace(secret, "***")
    return " ".join(text.split())[:300]


def merge_messages(messages: Sequence[AlertMessage], dropped: int, now: float) -> tuple[str, str]:
    """Combine the queued messages into one notification in the current language.

    Args:
        messages: The messages, oldest first.
        dropped: The number of older messages that were discarded.
        now: The current Unix time, to show how late a delayed message is.

    Returns:
        The title and the body, which are both "" if there are no messages.
    """
    if not messages:
        return "", ""
    title = localize(messages[0].texts[0])
    more = len(messages) - 1
    parts = []
    for message in messages:
        late = (
            [format_message("alert-late", at=format_time(message.at), duration=format_duration(now - message.at))]
            if message.delayed
            else []
        )
        heading, *lines = map(localize, message.texts)
        lines = [line for line in lines if line != "。"]  # the advice is empty if the translation has only one sentence
        lines = [DOUBLE_FULL_STOP.sub(r"\1", line) for line in lines]
        parts.append("\n".join([*([heading] if more else []), *late, *lines]))
    if dropped:
        parts.append(format_message("alert-dropped", count=dropped))
    return format_message("alert-more", cause=title, count=more) if more else str(title), "\n\n".join(parts)


def check_alert_targets(targets: Sequence[AlertTarget], config_dir: Path) -> tuple[Problem, ...]:
    """Return warnings about unusable targets, without sending anything."""
    problems: list[Problem] = []
    for target in expand_targets(targets, config_dir):
        if parse_webhook(target.to) is not None:  # usable whether or not apprise knows the service, so it is not loaded
            continue
        findings = ProblemReport(target.location.file)
        try:
            parse_destination(target)
        except InvalidAlertTargetError as error:
            findings.warning(target.location.line, "alert-unusable", reason=str(error.args[0]))
        problems += findings.finish()
    return tuple(problems)


if __name__ == "__main__":
    sys.exit(main())
