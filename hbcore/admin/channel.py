"""Send administrative requests to a host: this one, another over SSH, or the daemon behind a socket."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Protocol, TypeVar

import msgspec

from hbcore.admin import dispatch
from hbcore.admin.dispatch import AdminContext, ProgressCallback
from hbcore.api.client.pacemaker_launcher import is_pacemaker_host
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.errors import ControlError
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema import ApplyResult, DraftResult
from hbcore.paths import get_config_dir

T = TypeVar("T")


class AdminChannel(Protocol):
    """A blocking connection for administrative requests. Every method raises `ControlError` if the connection fails."""

    def query(self, request: QueryRequest[T]) -> T:
        """Return the result of a query."""

    def preview(self, request: ChangeRequest) -> DraftResult:
        """Return what a change would do, or why it is refused."""

    def apply(
        self, request: ChangeRequest, base: str, on_progress: ProgressCallback, *, reason: str = "", wait: bool = True
    ) -> ApplyResult:
        """Apply a previewed change; see `hbcore.admin.dispatch.apply_change`."""


# Opens a channel over SSH to [USER@]HOST[:PORT]. An operation on several hosts takes one, and runs in the client.
ChannelFactory = Callable[[str], contextlib.AbstractContextManager[AdminChannel]]


class LocalChannel:
    """A channel that handles requests on this host, with the privileges of this process."""

    def __init__(self, context: AdminContext) -> None:
        self._context = context

    def query(self, request: QueryRequest[T]) -> T:
        return dispatch.run_query(request, self._context)

    def preview(self, request: ChangeRequest) -> DraftResult:
        return dispatch.preview_change(request, self._context)

    def apply(
        self, request: ChangeRequest, base: str, on_progress: ProgressCallback, *, reason: str = "", wait: bool = True
    ) -> ApplyResult:
        context = msgspec.structs.replace(self._context, reason=reason, wait=wait)
        return dispatch.apply_change(request, context, base, on_progress)


@contextlib.contextmanager
def open_channel(
    target: ConnectionTarget | None,
    *,
    config_dir: str | None = None,
    local_only: bool = False,
    host_key_prompt: HostKeyPrompt | None = None,
) -> Iterator[AdminChannel]:
    """Yield a channel to a host. An SSH target, like this host, needs no running daemon.

    Args:
        target: An SSH host or a control socket; None for this host.
        config_dir: The configuration directory on that host; None for its default.
        local_only: As in `AdminContext`.
        host_key_prompt: Decides whether to trust an unknown SSH host key. If None, such hosts are rejected.

    Raises:
        ControlError: The connection failed or was refused.
    """
    if target is not None:
        raise ControlError("only-local", command="this command")
    path = Path(config_dir or get_config_dir()).absolute()
    is_pacemaker = config_dir is None and is_pacemaker_host()
    yield LocalChannel(AdminContext(config_dir=path, is_pacemaker=is_pacemaker, local_only=local_only))
