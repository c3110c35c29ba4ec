"""Requests that read or replace whole configuration files on one host, including its keys and secrets."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.replication import ConfigFinding

MAX_FILES = 1024


class HostFiles(ApiStruct, frozen=True, kw_only=True):
    """The configuration of one host.

    Attributes:
        node: The host's node name.
        config_dir: Its configuration directory.
        files: The contents of the files that exist, and of the shared secrets that they refer to, by relative path.
            If the node list was edited, ha.cf is the accepted one, which hbcored loads.
        errors: The errors that `hbctl config check` reports on that host.
    """

    node: str
    config_dir: str
    files: dict[str, bytes]
    errors: list[ConfigFinding] = []


class ReadHostFiles(QueryRequest[HostFiles], frozen=True, kw_only=True):
    """Return the host's configuration files, so that they can be installed on another host."""

    COMMAND = "config copy"


class InstallFiles(ChangeRequest, frozen=True, kw_only=True):
    """Replace configuration files on this host only, in the given order, and keep a backup of each.

    The change is refused if the host could not run the resulting configuration. Its `DraftResult.base` is the
    `hbcore.admin.handlers.config_files.compute_files_digest` of the files that it replaces.

    Attributes:
        files: The new contents by relative path; null removes a file. A secret that the host does not need is dropped.
        reload_keys: Then make a running hbcored reload authkeys and its tunnel credential.
        backup_suffix: What to append to a file's name for its backup.
        clear_overrides: First discard the stored overrides, such as standby and pins, the configuration history
            and the record of what has served there, because the host joins anew. Its hbcored must be stopped.
    """

    COMMAND = "config copy"

    files: Annotated[dict[str, bytes | None], Meta(max_length=MAX_FILES)]
    reload_keys: bool = False
    backup_suffix: Annotated[str, Meta(pattern=r"\A\.before[-\w]{0,40}\Z")] = ".before"
    clear_overrides: bool = False

    def list_arguments(self) -> Iterator[str]:
        return iter(())  # the command reads the files from its own node
