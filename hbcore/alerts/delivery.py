"""Messages on their way: `python -m hbcore.alerts.delivery`, which hbcored starts for them, and `hbctl alert test`.

Standard input has an Errand, standard output gets one line, a Reached for each address. Owns apprise, which takes
0.6 s and 45 MB to import, and the files of secrets. Invariant: what is shown of an address, or of an error, has no
secret; all ends within LIMIT_S. Must not know why there is a message.
"""

from __future__ import annotations

import argparse
import logging
import os
import re
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import msgspec
from msgspec import Struct

from hbcore.alerts.compose import Errand, Message, Reached
from hbcore.api.errors import ControlError
from hbcore.config.load import HBCORE_YAML, MAX_FILE_BYTES, load_config
from hbcore.config.parsers.alert_targets import parse_target_file
from hbcore.config.syntax.lines import ProblemReport
from hbcore.messages import format_message, i18n
from hbcore.messages.coded_text import coded, localize, ref_of
from hbcore.messages.time_format import format_duration, format_time
from hbcore.model.config import AlertTarget, Problem, SourceLocation

LIMIT_S = 25.0  # below hbcore.alerts.dispatcher.LIMIT_S
LEAST = 4  # letters of a word in an address that may be a secret
PLAIN = {"http": "json", "https": "jsons"}  # a webhook of no service that apprise knows
# What apprise says of an exception: an error of the system, or the answer of a mail server.
REASON = re.compile(r"\[Errno -?\d+\] ([^'\")]+)|(timed out|\(\d{3}, .*\))")


class Unusable(Exception):
    """What a person has to correct, as a sentence."""


class Address(Struct, frozen=True):
    """`send` is apprise's object for it."""

    place: str
    shown: str
    secrets: tuple[str, ...]
    send: Any


def main() -> int:
    errand = msgspec.json.decode(sys.stdin.buffer.read(), type=Errand)
    answer = msgspec.json.encode(deliver(errand)) + b"\n"
    with open(1, "wb", buffering=0, closefd=False) as out:
        out.write(answer)
    os._exit(0)  # threads that still wait for somebody hold nothing


def deliver(errand: Errand) -> list[Reached]:
    """To all addresses side by side. What does not answer in time counts as not reached."""
    found: list[Reached] = []
    missing: list[tuple[Address, list[Message]]] = []
    answers: dict[str, str] = {}
    for target in opened(errand.targets):
        place = placed(target.location)
        try:
            address = understood(target)
        except Unusable as error:
            found.append(_outcome(place, place, error.args[0]))
            continue
        missing.append((address, [one for one in errand.messages if place not in one.reached]))
    with i18n.use_language(os.environ):  # people read the messages; what comes of them goes to the daemon, in English
        texts = [joined(messages, errand.dropped, time.time()) for _, messages in missing]
    jobs = []
    for (address, _), (title, body) in zip(missing, texts, strict=True):
        job = threading.Thread(target=_send, args=(address, title, body, answers), daemon=True)
        job.start()
        jobs.append((address, job))
    end = time.monotonic() + LIMIT_S
    for address, job in jobs:
        job.join(max(0.0, end - time.monotonic()))
        silent = coded("alert-silent", seconds=f"{LIMIT_S:g}")
        found.append(_outcome(address.place, address.shown, answers.get(address.place, silent)))
    return found


def _outcome(place: str, shown: str, error: str) -> Reached:
    return Reached(place, shown, str(error), ref_of(error))


def opened(targets: Sequence[AlertTarget]) -> Iterator[AlertTarget]:
    """Each with an address, those in files too. What is wrong with a file is found when it is `understood`."""
    for target in targets:
        if not target.to.startswith("/"):
            yield target
            continue
        try:
            yield from parse_target_file(target.to, secret(target.to)) or [target]
        except Unusable:
            yield target


def secret(path: str) -> str:
    """Raises Unusable, also where others may read the file."""
    try:
        with open(path, "rb") as file:
            if os.fstat(file.fileno()).st_mode & 0o077:
                raise PermissionError(1, "others may read it: chmod 600")
            return file.read(MAX_FILE_BYTES).decode("utf-8", "replace")
    except OSError as error:
        raise Unusable(coded("alert-file", path=path, why=error.strerror)) from None


def understood(target: AlertTarget) -> Address:
    """Raises Unusable."""
    if target.to.startswith("/"):
        secret(target.to)
        raise Unusable(coded("alert-file-empty", path=target.to))
    import apprise

    logger = logging.getLogger("apprise")
    logger.propagate = False
    logger.addHandler(logging.NullHandler())  # else it prints parts of addresses
    scheme, _, rest = target.to.partition("://")
    send = apprise.Apprise.instantiate(target.to)
    if send is None and scheme in PLAIN:
        send = apprise.Apprise.instantiate(f"{PLAIN[scheme]}://{rest}")
    if not isinstance(send, apprise.NotifyBase):
        raise Unusable(coded("alert-unknown"))
    veiled = urlsplit(_spelt(send, privacy=True))
    host = f"{scheme}://{veiled.netloc.rpartition('@')[2]}"
    words = {word for word in re.split(r"[/:@?&=#,;+]", f"{target.to} {unquote(target.to)}") if len(word) >= LEAST}
    return Address(
        placed(target.location),
        f"{host} ({placed(target.location)})",
        tuple(word for word in words if word not in host),
        send,
    )


def _spelt(send: Any, *, privacy: bool) -> str:
    return str(send.url(privacy=privacy))


def _veils(address: Address) -> bool:
    """apprise knows a secret in it."""
    return _spelt(address.send, privacy=True) != _spelt(address.send, privacy=False)


def placed(where: SourceLocation) -> str:
    return f"{where.file}:{where.line}"


def _send(address: Address, title: str, body: str, answers: dict[str, str]) -> None:
    """In a thread of its own. The answer is "" where it worked."""
    heard = _Heard(threading.get_ident())
    logger = logging.getLogger("apprise")
    logger.setLevel(logging.DEBUG)
    logger.addHandler(heard)
    try:
        worked = not title or address.send.notify(title=title, body=body, body_format="text")
        answers[address.place] = "" if worked else _without(address.secrets, heard.reason)
    except Exception as error:  # of a library that speaks to a hundred services
        answers[address.place] = _without(address.secrets, type(error).__name__)


class _Heard(logging.Handler):
    """What apprise says in one thread of why it failed."""

    def __init__(self, thread: int) -> None:
        super().__init__()
        self._thread = thread
        self.reason = coded("alert-refused")
        self._known = False

    def emit(self, record: logging.LogRecord) -> None:
        if record.thread != self._thread:
            return
        text = record.getMessage()
        if cause := REASON.search(text):
            self.reason, self._known = cause[1] or cause[2], True
        elif record.levelno >= logging.WARNING and not self._known:
            self.reason = text.rstrip(".")


def _without(secrets: Sequence[str], text: str) -> str:
    if ref_of(text):  # our own message, which quotes nothing
        return text
    for word in sorted(secrets, key=len, reverse=True):
        text = text.replace(word, "***")
    return " ".join(text.split())[:300]


def joined(messages: Sequence[Message], dropped: int, now: float) -> tuple[str, str]:
    """One title and one text: what gathered while nothing could be sent comes as one message."""
    if not messages:
        return "", ""
    title, more = localize(messages[0].texts[0]), len(messages) - 1
    parts = []
    for one in messages:
        late = (
            [format_message("alert-late", at=format_time(one.at), span=format_duration(now - one.at))]
            if one.late
            else []
        )
        heading, *lines = map(localize, one.texts)
        lines = [line for line in lines if line != "。"]  # the advice is empty if the translation has only one sentence
        parts.append("\n".join([*([heading] if more else []), *late, *lines]))
    if dropped:
        parts.append(format_message("alert-dropped", count=dropped))
    return format_message("alert-more", cause=title, count=more) if more else str(title), "\n\n".join(parts)


# -- hbctl -------------------------------------------------------------------------------------------------------------


def test(args: argparse.Namespace) -> int:
    """`hbctl alert test`. Exit 1 where an address was not reached."""
    from hbcore.cli.operate.status import put_json, put_lines

    folder = Path(args.config)
    draft = load_config(folder).draft
    if draft is None or not draft.alerts:
        raise ControlError("alert-none", path=folder / HBCORE_YAML)
    body = format_message("alert-test-body", node=os.uname().nodename)
    found = deliver(Errand(draft.alerts, (Message("", format_message("alert-test"), (body,), time.time()),)))
    if args.json:
        put_json(found)
    else:
        put_lines(
            [
                format_message(f"alert-test-{'failed' if one.error else 'sent'}", target=one.shown, why=one.error)
                for one in found
            ]
        )
    return 1 if any(one.error for one in found) else 0


def problems(targets: Sequence[AlertTarget]) -> tuple[Problem, ...]:
    """For `hbctl check`. Nothing is sent."""
    found: list[Problem] = []
    for target in opened(targets):
        told = ProblemReport(target.location.file)
        try:
            address = understood(target)
        except Unusable as error:
            told.warning(target.location.line, "alert-unusable", why=str(error.args[0]))
        else:
            if target.location.file == HBCORE_YAML and _veils(address):
                told.warning(target.location.line, "alert-token")
        found += told.finish()
    return tuple(found)


if __name__ == "__main__":
    sys.exit(main())
