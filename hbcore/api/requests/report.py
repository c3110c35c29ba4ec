"""The request for the files that `hbctl report` attaches on a Pacemaker node."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from hbcore.api.requests.base import QueryRequest


class CollectPacemakerFiles(QueryRequest[dict[str, bytes]], frozen=True, kw_only=True):
    """Return the CIB, corosync.conf and the end of this node's cluster logs by name, with secrets masked.

    If a file cannot be read, its content is the reason.

    Attributes:
        since: The Unix time from which to read the journal.
        until: The Unix time up to which to read it.
    """

    COMMAND = "report"

    since: Annotated[float, Meta(ge=-1e11, le=1e11)]
    until: Annotated[float, Meta(ge=-1e11, le=1e11)]
