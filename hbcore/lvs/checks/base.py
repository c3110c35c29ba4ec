"""The request and the result of a real server health check, and helpers that the checks share."""

from __future__ import annotations

import os
import ssl

import regex
from msgspec import Struct

from hbcore.api.sanitize import sanitize_text

MAX_BODY_BYTES = 256 * 1024
REGEX_TIMEOUT_S = 0.05
MAX_QUOTED_CHARS = 200  # of what a server says, a person reads so much


class HealthCheck(Struct, frozen=True):
    """How one server is asked. Services that ask a server the same question share its answer. Times are seconds."""

    ip: str
    port: int
    kind: str  # connect, ping, external, external-perl, on, off, or the protocol: http, ...
    connects: int
    interval: int
    timeout: int
    tries: int
    failures: int
    request: str = ""
    receive: str = ""
    method: str = "GET"
    host: str = ""
    login: str = ""
    passwd: str = ""
    database: str = ""
    command: str = ""
    arguments: tuple[str, ...] = ()
    successes: int = 1
    protocol: str = "tcp"  # that is balanced: tcp, udp, or fwm for a mark


class CheckResult(Struct, frozen=True):
    """`code` and `args` are the sentence that a person reads of it."""

    ok: bool
    code: str
    args: tuple[tuple[str, str], ...] = ()


class CheckFailedError(Exception):
    """Ends a check: the server is not healthy, for this reason."""

    def __init__(self, code: str, /, **args: object) -> None:
        super().__init__(code)
        self.result = make_result(False, code, **args)


def make_result(ok: bool, code: str, /, **args: object) -> CheckResult:
    return CheckResult(ok, code, tuple((name, sanitize_reply(str(value))) for name, value in args.items()))


def evaluate_body(check: HealthCheck, body: bytes) -> CheckResult:
    """Whether a server's text has what the file says it should have."""
    return make_result(True, "server-well") if matches_expected(check, body) else mismatch_result(check)


def mismatch_result(check: HealthCheck) -> CheckResult:
    return make_result(False, "server-other-text", pattern=check.receive)


def matches_expected(check: HealthCheck, text: bytes) -> bool:
    """Raises Failure where the search takes long: a server could choose its text so, and no other one is asked then."""
    try:
        return not check.receive or regex.search(os.fsencode(check.receive), text, timeout=REGEX_TIMEOUT_S) is not None
    except TimeoutError:
        raise CheckFailedError("server-hard-text", pattern=check.receive) from None


def sanitize_reply(text: bytes | str) -> str:
    """What a server said, fit for a sentence."""
    data = os.fsencode(text) if isinstance(text, str) else text
    return sanitize_text(data.decode("utf-8", "replace"), MAX_QUOTED_CHARS)


def describe_os_error(error: OSError) -> str:
    """TLS has errors of its own below the same numbers."""
    if isinstance(error, ssl.SSLError):
        return f"TLS, {error.reason or error}"
    return os.strerror(error.errno) if error.errno else str(error)
