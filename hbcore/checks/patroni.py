"""A client of Patroni's REST API (https://patroni.readthedocs.io/en/latest/rest_api.html), and the `patroni` check.

It uses `http.client`, which follows no redirect and knows no proxy variable, so a request reaches only the configured
server. Patroni authenticates only the requests that change something, so only a switchover carries the password.

The records hold those fields of Patroni's `RestApiHandler` and `cluster_as_json` that this project reads.
"""

from __future__ import annotations

import asyncio
import base64
import http.client
import ssl
from contextlib import closing
from typing import Annotated, Any, Self, TypeVar
from urllib.parse import urlsplit

import msgspec
from msgspec import Meta, Struct

from hbcore.checks.base import (
    MAX_BODY_BYTES,
    SYSTEM_CA,
    CheckResult,
    HealthCheck,
    describe_os_error,
    make_result,
    sanitize_reply,
)
from hbcore.checks.stream import load_tls_context
from hbcore.model.config import SECOND, CheckDef
from hbcore.redact import KNOWN_SECRETS

MAX_MEMBERS = 64
# Patroni answers once the leader has changed, and gives up after twice `loop_wait`, but no sooner than after 20 s.
SWITCHOVER_TIMEOUT_S = 60.0
SYNCHRONOUS_STATES = ("sync", "quorum")  # of `pg_stat_replication.sync_state`

T = TypeVar("T")
Word = Annotated[str, Meta(max_length=255)]


class PatroniError(Exception):
    """A request has failed. The text is safe to show."""


class Identity(Struct, frozen=True):
    """The Patroni process that has answered. Releases before 3.1 do not tell their `name`."""

    version: Word
    name: Word = ""


class Sender(Struct, frozen=True):
    """A row of the leader's `pg_stat_replication`. Patroni makes `application_name` the name of the member."""

    application_name: Word = ""
    sync_state: Word = ""


class LocalState(Struct, frozen=True):
    """The answer to GET /patroni, which comes from the member's own PostgreSQL."""

    patroni: Identity
    state: Word
    replication: list[Sender] = []
    watchdog_failed: bool = False


class Member(Struct, frozen=True):
    """A member in the answer to GET /cluster. `lag` is in bytes, or "unknown"."""

    name: Word
    role: Word
    state: Word = ""
    lag: int | Word | None = None
    tags: dict[str, Any] = {}

    @property
    def may_be_promoted(self) -> bool:
        """False if a tag excludes the member from elections. As in Patroni, `nofailover` takes precedence."""
        if (nofailover := self.tags.get("nofailover")) is not None:
            return not nofailover
        return str(self.tags.get("failover_priority", 1)).lstrip("0")[:1] not in ("", "-")


class Topology(Struct, frozen=True):
    """The answer to GET /cluster, which comes from the configuration store, such as etcd."""

    members: Annotated[list[Member], Meta(max_length=MAX_MEMBERS)]
    pause: bool = False


class _PostgresqlSettings(Struct, frozen=True):
    parameters: dict[str, Any] | None = None


class Settings(Struct, frozen=True):
    """The answer to GET /config: the settings that all members share."""

    synchronous_mode: Any = False
    synchronous_mode_strict: Any = False
    postgresql: _PostgresqlSettings | None = None

    @property
    def is_synchronous(self) -> bool:
        """True if a commit waits until a replica has it on disk, and only such a replica is promoted."""
        parameters = (self.postgresql and self.postgresql.parameters) or {}
        level = str(parameters.get("synchronous_commit", "on")).lower()
        has_mode = _is_on(self.synchronous_mode) or str(self.synchronous_mode).lower() == "quorum"
        return has_mode and (_is_on(level) or level == "remote_apply")

    @property
    def is_strict(self) -> bool:
        """True if commits wait for as long as there is no replica."""
        return self.is_synchronous and _is_on(self.synchronous_mode_strict)


def _is_on(value: object) -> bool:
    """Parse a Boolean as Patroni's `parse_bool` does."""
    return str(value).lower() in ("on", "true", "yes", "1")


class PatroniClient(Struct, frozen=True):
    """One member's REST API. Every method blocks, and raises `PatroniError`.

    Attributes:
        url: The scheme, host and port.
        timeout_s: The limit for each network operation.
        ca: The file with the authority of the server's certificate; "" for those of the system.
        cert: The file with a client certificate and its key; "" for none.
    """

    url: str
    timeout_s: float
    ca: str = ""
    cert: str = ""

    @classmethod
    def for_check(cls, check: CheckDef) -> Self:
        return cls(check.target, check.timeout_ns / SECOND, check.ca, check.cert)

    def is_leader(self) -> bool:
        """True if the member holds the leader lock. As for a load balancer, the status alone says that."""
        return self._expect("/primary", (200, 503))[0] == 200

    def is_live(self) -> bool:
        """True if the member's main loop is running. The API has its own threads, and answers even if it is not."""
        return self._expect("/liveness", (200, 503))[0] == 200

    def read_local_state(self) -> LocalState:
        return self._read("/patroni", LocalState)

    def read_topology(self) -> Topology:
        return self._read("/cluster", Topology)

    def read_settings(self) -> Settings:
        return self._read("/config", Settings)

    def switch_over(self, leader: str, candidate: str, user: str, password: str) -> None:
        """Make the member `candidate` the leader. Patroni refuses that unless `leader` still leads."""
        headers = {"Content-Type": "application/json"}
        token = base64.b64encode(f"{user}:{password}".encode()).decode()
        if user:
            KNOWN_SECRETS.add(token)
            headers["Authorization"] = f"Basic {token}"
        body = msgspec.json.encode({"leader": leader, "candidate": candidate})
        status, answer = self._request("POST", "/switchover", SWITCHOVER_TIMEOUT_S, body, headers)
        if status != 200:
            raise PatroniError(sanitize_reply(f"HTTP {status}, {KNOWN_SECRETS.mask(answer.decode(errors='replace'))}"))

    def _read(self, path: str, record: type[T]) -> T:
        try:
            return msgspec.json.decode(self._expect(path, (200,))[1], type=record)
        except (ValueError, RecursionError) as error:
            raise PatroniError(sanitize_reply(f"{path}: {error}")) from None

    def _expect(self, path: str, statuses: tuple[int, ...]) -> tuple[int, bytes]:
        status, body = self._request("GET", path, self.timeout_s, None, {})
        if status not in statuses:
            raise PatroniError(f"{path}: HTTP {status}")
        return status, body

    def _request(
        self, method: str, path: str, timeout_s: float, body: bytes | None, headers: dict[str, str]
    ) -> tuple[int, bytes]:
        try:
            with closing(self._connect(timeout_s)) as connection:
                connection.request(method, path, body, headers)
                with connection.getresponse() as response:
                    return response.status, response.read(MAX_BODY_BYTES)
        except OSError as error:
            raise PatroniError(sanitize_reply(describe_os_error(error))) from None
        except (http.client.HTTPException, ValueError) as error:  # its text may quote the answer
            raise PatroniError(f"{path}: {type(error).__name__}") from None

    def _connect(self, timeout_s: float) -> http.client.HTTPConnection:
        url = urlsplit(self.url)
        if url.scheme == "http":
            return http.client.HTTPConnection(url.netloc, timeout=timeout_s)
        return http.client.HTTPSConnection(url.netloc, timeout=timeout_s, context=_load_tls(self.ca, self.cert))


def _load_tls(ca: str, cert: str) -> ssl.SSLContext:
    try:
        return load_tls_context(ca or SYSTEM_CA, cert)
    except OSError as error:
        files = error.filename or ", ".join(filter(None, (ca, cert)))
        raise PatroniError(f"{files}: {describe_os_error(error)}") from None


async def check_patroni(check: HealthCheck) -> CheckResult:
    """Check that the Patroni at the URL `check.request` is the leader.

    This asks for nothing else. Any request that needs the configuration store may hang while that elects a leader of
    its own, and must not cost a working database its address.
    """
    try:
        is_leader = await asyncio.to_thread(PatroniClient(check.request, check.timeout, check.ca, check.cert).is_leader)
    except PatroniError as error:
        return make_result(False, "patroni-no-answer", reason=error)
    return make_result(is_leader, "patroni-leads" if is_leader else "patroni-follows")
