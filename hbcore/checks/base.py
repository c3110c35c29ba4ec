"""The parameters and the result of a health check, and helpers that the checks share."""

from __future__ import annotations

import os
import socket
import ssl
from contextlib import suppress

import regex
from msgspec import Struct

from hbcore.api.sanitize import sanitize_text

MAX_BODY_BYTES = 256 * 1024
REGEX_TIMEOUT_S = 0.05
REGEX_ATTEMPTS = 2  # a pause of a virtual machine can count as CPU time, and time out even a trivial search
SYSTEM_CA = "yes"  # as `verifycert` in ldirectord.cf spells it
MAX_QUOTED_CHARS = 200  # the maximum length of server output in a message


class HealthCheck(Struct, frozen=True):
    """The parameters of one health check. Equal checks share one result.

    Attributes:
        kind: "connect", "ping", "external", "external-perl", "on", "off", "none", a protocol such as "http", or a kind
            that was added to the `CheckRunner`.
        connects: The number of connect-only checks between two full checks of a healthy server.
        interval: The seconds between the starts of two checks.
        timeout: The time limit of one check, in seconds.
        tries: The maximum number of echo requests in one ping check (`checkcount`).
        failures: The number of consecutive failures after which the server is down.
        request: What to request, such as a URL path or an SQL query, depending on the protocol.
        receive: A regular expression that the response must contain; "" accepts any response.
        method: The HTTP method.
        host: The HTTP virtual host.
        command: The command line of an external check.
        arguments: The arguments to append to `command`.
        successes: The number of consecutive successes after which the server is up again.
        protocol: The protocol of the virtual service: "tcp", "udp", or "fwm" for a firewall mark.
        instance: Keeps the state of this check apart from that of otherwise equal ones.
        slow_start: The server may still be starting, so even at first it is down only after `failures` failures.
        secrets: (variable, path) pairs for the environment of a command.
        ca: What the server's certificate must be issued by: the path of a file, or `SYSTEM_CA`. "" accepts any.
        cert: The path of a file with a client certificate and its key; "" for none.
        statuses: The inclusive ranges of the HTTP statuses that pass; if empty, all below 400 do.
    """

    ip: str
    port: int
    kind: str
    connects: int
    interval: float
    timeout: float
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
    protocol: str = "tcp"
    instance: str = ""
    slow_start: bool = False
    secrets: tuple[tuple[str, str], ...] = ()
    ca: str = ""
    cert: str = ""
    statuses: tuple[tuple[int, int], ...] = ()


class CheckResult(Struct, frozen=True):
    """The outcome of one health check, with the code and arguments of the message that explains it."""

    ok: bool
    code: str
    args: tuple[tuple[str, str], ...] = ()


class CheckNotRunError(Exception):
    """A check could not run because of a local error, such as a lack of sockets. The server's health is unknown."""


class CheckFailedError(Exception):
    """The server failed its check. `result` has the given message code and arguments."""

    def __init__(self, code: str, /, **args: object) -> None:
        super().__init__(code)
        self.result = make_result(False, code, **args)


def make_result(ok: bool, code: str, /, **args: object) -> CheckResult:
    """Build a result from a message code and its arguments, which are sanitized and truncated."""
    return CheckResult(ok, code, tuple((name, sanitize_reply(str(value))) for name, value in args.items()))


def evaluate_body(check: HealthCheck, body: bytes) -> CheckResult:
    """Return a result that is successful if `body` matches `check.receive`."""
    return make_result(True, "server-healthy") if matches_expected(check, body) else mismatch_result(check)


def mismatch_result(check: HealthCheck) -> CheckResult:
    """Return the failure for a response that does not match `check.receive`."""
    return make_result(False, "server-mismatch", pattern=check.receive)


def matches_expected(check: HealthCheck, text: bytes) -> bool:
    """True if `check.receive` is empty or matches anywhere in `text`.

    Raises:
        CheckFailedError: Every attempt exceeded REGEX_TIMEOUT_S. Without that limit, a crafted response could block
            the event loop, and with it all other checks.
    """
    if not check.receive:
        return True
    for _ in range(REGEX_ATTEMPTS):
        with suppress(TimeoutError):
            return regex.search(os.fsencode(check.receive), text, timeout=REGEX_TIMEOUT_S) is not None
    raise CheckFailedError("server-match-timeout", pattern=check.receive)


def sanitize_reply(text: bytes | str) -> str:
    """Make a server's output safe to quote in a message, and truncate it."""
    data = os.fsencode(text) if isinstance(text, str) else text
    return sanitize_text(data.decode("utf-8", "replace"), MAX_QUOTED_CHARS)


def describe_os_error(error: OSError) -> str:
    """Describe a connection error. The `errno` of a TLS or resolver error is not a system one."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"TLS, {error.verify_message}"
    if isinstance(error, ssl.SSLError):
        return f"TLS, {error.reason or error}"
    if isinstance(error, socket.gaierror):
        return f"DNS, {error.strerror}"
    return os.strerror(error.errno) if error.errno else str(error)
