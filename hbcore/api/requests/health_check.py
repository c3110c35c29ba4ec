"""Requests that set, try and remove the health checks of resources and groups. Only hbcored has health checks."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, OptionSet, QueryRequest
from hbcore.api.schema.base import ApiStruct, Message

Threshold = Annotated[int, Meta(ge=1, le=1000)]


class CheckSettings(OptionSet, frozen=True, kw_only=True):
    """The definition of a health check. Null leaves a setting unchanged. At most one of the first six may be given.

    Without a host, a resource's check connects to its group's virtual IP, and a group's check to 127.0.0.1.

    Attributes:
        http: A URL or path that must answer with a success status.
        tcp: [HOST:]PORT that must accept a connection.
        run: A command line that must exit with 0. It is run without a shell.
        systemd: A unit that must be active.
        link: An interface that must have a carrier.
        patroni: The URL of Patroni's REST API, which must be the leader. Only for a group.
        interval: The duration between two runs, in seconds or with a unit; "" for the default.
        timeout: The duration after which a run fails; "" for the default.
        rise: The number of consecutive successes after which the check passes.
        fall: The number of consecutive failures after which the check fails.
        user: The user that runs the command, or that of Patroni's REST API; "" for the default.
        leader: "true" if the check passes only on the leader of a service such as Patroni. Only for a group.
        password_file: The secret file with the password for Patroni's REST API.
        ca: The file with the authority of Patroni's certificate; "" for those of the system.
        cert: The file with a client certificate for Patroni, and its key.
    """

    http: str | None = None
    tcp: str | None = None
    run: str | None = None
    systemd: str | None = None
    link: str | None = None
    patroni: str | None = None
    interval: str | None = None
    timeout: str | None = None
    rise: Threshold | None = None
    fall: Threshold | None = None
    user: str | None = None
    leader: Literal["true", "false", ""] | None = None
    password_file: str | None = None
    ca: str | None = None
    cert: str | None = None


class SetResourceCheck(ChangeRequest, frozen=True, kw_only=True):
    """Set or remove the check that runs where a resource runs, and whose failure counts as a failure of the resource.

    Attributes:
        resource: As in `EditResource.resource`.
        group: As in `EditResource.group`.
        check: The settings to change.
        remove: Remove the check.
        force: Do not try the check on the running service first.
    """

    COMMAND = "resource check"
    ARGUMENTS = ("resource",)

    resource: str
    group: str | None = None
    check: CheckSettings = CheckSettings()
    remove: bool = False
    force: bool = False


class SetGroupCheck(ChangeRequest, frozen=True, kw_only=True):
    """Set or remove a check that a node must pass in order to run a group.

    Attributes:
        group: The group's full name or address.
        name: The check's name in hbcore.yaml. By default, it is the group's check with the given target, or else
            GROUP-KIND. Without a target, it is the group's only check.
        check: The settings to change.
        all_fail: Whether the group keeps running or stops if no node passes its checks.
        remove: Remove the check from the group.
        force: Do not try the check on the running service first.
    """

    COMMAND = "group check"
    ARGUMENTS = ("group",)

    group: str
    name: str | None = None
    check: CheckSettings = CheckSettings()
    all_fail: Literal["keep", "stop"] | None = None
    remove: bool = False
    force: bool = False


class TrialResult(ApiStruct, frozen=True, kw_only=True):
    """The result of one run of a health check. `output` describes it, with secrets masked."""

    passed: bool
    output: Message


class TryCheck(QueryRequest[TrialResult], frozen=True, kw_only=True):
    """Run a health check once on this node. This is a step of the changes that add one, and has no command of its own.

    Attributes:
        haresources: The contents of that file after the change.
        yaml: Those of hbcore.yaml, which defines the check.
        group: The ID of the check's group.
        resource: The name of its resource; "" for a check of the group.
        name: The name of the check.
    """

    COMMAND = "resource check"

    haresources: bytes
    yaml: bytes
    group: str
    resource: str
    name: str
