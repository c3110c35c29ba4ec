"""Requests that show, check and change the configuration as a whole, and its top-level settings."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Any, Literal

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.actions import ACTION_UNDO_PREFIX, MAX_UNDO_ID_CHARS, UNDO_VERB, Action
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.replication import ConfigFinding

VersionNumber = Annotated[int, Meta(ge=1, le=2**31)]
FileName = Literal["ha.cf", "haresources", "hbcore.yaml", "ldirectord.cf"]
FileData = Annotated[bytes, Meta(max_length=256 * 1024)]
DefaultsKind = Literal["resource", "operation"]
Word = Annotated[str, Meta(pattern=r"^[^\s#]+$", max_length=255)]


class ConfigFiles(ApiStruct, frozen=True, kw_only=True):
    """The configuration files of one node, without authkeys and secret files.

    Attributes:
        version: The number of their version; null if they were created or edited by hand since the last one.
        files: The contents of the files that exist, by name.
    """

    version: int | None
    files: dict[str, bytes]


class ShowConfig(QueryRequest[ConfigFiles], frozen=True, kw_only=True):
    """Return the configuration files.

    Attributes:
        version: The number of a version; null for the current files.
        masked: Mask the passwords that are written in the files.
    """

    COMMAND = "config show"

    version: VersionNumber | None = None
    masked: bool = True


class ConfigDiff(ApiStruct, frozen=True, kw_only=True):
    """The changes in a version.

    Attributes:
        version: Its number; null for manual edits since the last version.
        files: The lines of a unified diff, by file name. Passwords are masked.
    """

    version: int | None
    files: dict[str, list[str]]


class DiffConfig(QueryRequest[ConfigDiff], frozen=True, kw_only=True):
    """Return the changes in a version, or by default the latest changes, whether made by hand or with hbctl."""

    COMMAND = "config diff"

    version: VersionNumber | None = None


class VersionSummary(ApiStruct, frozen=True, kw_only=True):
    """One entry in a node's history. See `hbcore.api.schema.replication.ConfigVersionInfo` for the other fields.

    Attributes:
        number: Its number in the cluster.
        intermediate: This is the first step of a timing change or a move, which the next version completes.
    """

    number: int
    at: float
    by: str
    command: str
    reason: str
    intermediate: bool = False


class ConfigHistory(ApiStruct, frozen=True, kw_only=True):
    """A node's configuration versions.

    Attributes:
        path: The configuration directory.
        versions: Newest first.
        is_current: The newest version is equal to the files.
        unreadable: The files of the versions that are omitted because they cannot be read, by number.
    """

    path: str
    versions: list[VersionSummary]
    is_current: bool
    unreadable: dict[int, str] = {}


class ListVersions(QueryRequest[ConfigHistory], frozen=True, kw_only=True):
    """Return the history of the configuration."""

    COMMAND = "config history"


class ConfigCheckReport(ApiStruct, frozen=True, kw_only=True):
    """The directory or file that was checked, and its problems: errors first, then warnings, then notes."""

    path: str
    findings: list[ConfigFinding]


class CheckConfig(QueryRequest[ConfigCheckReport], frozen=True, kw_only=True):
    """Validate a configuration on the host that handles the request.

    Attributes:
        path: A configuration directory or one of its files; "" for the host's configuration.
        node: Check as this node; "" for the host itself.
    """

    COMMAND = "config check"

    path: str = ""
    node: str = ""


class SettingInfo(ApiStruct, frozen=True, kw_only=True):
    """A setting that `SetSetting` can change.

    Attributes:
        key: Its name.
        values: Its value as it is written in the files; empty if the default applies.
        effective: The resulting value, for display; "" if there is none.
        choices: The valid values, if there is a fixed set of them.
        defaults: As in `SetSetting`.
        node: As in `SetSetting`.
        summary: Pacemaker's description of a cluster property.
    """

    key: str
    values: list[str]
    effective: str = ""
    choices: list[str] = []
    defaults: DefaultsKind | None = None
    node: str = ""
    summary: str = ""


class ListSettings(QueryRequest[list[SettingInfo]], frozen=True, kw_only=True):
    """Return the top-level settings of ha.cf and hbcore.yaml on the node that handles the request.

    With Pacemaker, return the cluster properties, the resource and operation defaults, and the node attributes.
    """

    COMMAND = "config show"


class UndoChange(ChangeRequest, frozen=True, kw_only=True):
    """Restore the configuration, placement and overrides from before a change, unless they have changed since.

    Attributes:
        id: The `ApplyResult.undo_id` of the change. With hbcored, that is the number of its version.
    """

    COMMAND = "undo"
    ARGUMENTS = ("id",)

    id: Annotated[str, Meta(max_length=MAX_UNDO_ID_CHARS)]


def build_undo_request(undo_id: str) -> Action | UndoChange:
    """Return the request for an undo ID. It needs the same role as the command that it undoes."""
    if undo_id.startswith(ACTION_UNDO_PREFIX):
        return Action(verb=UNDO_VERB, undo_id=undo_id)
    return UndoChange(id=undo_id)


class DiscardEdits(ChangeRequest, frozen=True, kw_only=True):
    """Restore the committed version of the shared files that were edited by hand on this node. Copies are kept."""

    COMMAND = "config discard"


class RollBack(ChangeRequest, frozen=True, kw_only=True):
    """Restore an earlier version of the configuration, as a new version. The node list is kept.

    Attributes:
        version: Its number in the history of the node that handles the request.
    """

    COMMAND = "config rollback"
    ARGUMENTS = ("version",)

    version: VersionNumber


class SetSetting(ChangeRequest, frozen=True, kw_only=True):
    """Set a top-level setting of ha.cf or hbcore.yaml on all nodes, or a cluster property of Pacemaker.

    Attributes:
        key: The name of the setting, such as "deadtime".
        values: Its value. Only "ping" takes several. With Pacemaker, they are joined with spaces.
        unset: Restore its default. `values` must then be empty.
        defaults: Set a default of all resources or of all operations instead (Pacemaker only).
        node: Set a permanent attribute of this node instead (Pacemaker only).
    """

    COMMAND = "config set"
    ARGUMENTS = ("key", "values")

    key: str
    values: Annotated[list[Word], Meta(max_length=16)] = []
    unset: bool = False
    defaults: DefaultsKind | None = None
    node: str = ""


class ApplyFiles(ChangeRequest, frozen=True, kw_only=True):
    """Replace configuration files on all nodes. The peers receive the differences in ha.cf as edits of their own copy.

    Attributes:
        directory: Where the client read the files. It is only recorded in the history.
        files: The new contents by name. A file that is omitted stays as it is.
        secrets: Secret files by their path, "secrets/NAME". One that exists with other contents is an error.
        authkeys_digest: The SHA-256 of the client's authkeys, if it has that file. It is never installed, but a
            difference causes a warning.
        force: Also replace the versions of other nodes that this one does not descend from.
    """

    COMMAND = "config apply"
    ARGUMENTS = ("directory",)

    directory: str
    files: dict[FileName, FileData]
    secrets: Annotated[dict[str, FileData], Meta(max_length=256)] = {}
    authkeys_digest: Annotated[bytes, Meta(max_length=32)] = b""
    force: bool = False

    def format_field(self, name: str, value: Any) -> Iterator[str]:
        return super().format_field(name, value) if value and name in ("directory", "force") else iter(())


class EditFiles(ChangeRequest, frozen=True, kw_only=True):
    """Like `ApplyFiles`, for files that were read with `ShowConfig` and then edited.

    Attributes:
        files: The new contents by name.
        originals: The SHA-256 of each file as it was read. The request is refused if one has changed since.
    """

    COMMAND = "config edit"
    ARGUMENTS = ("files",)

    files: dict[FileName, FileData]
    originals: dict[FileName, Annotated[bytes, Meta(max_length=32)]]

    def format_field(self, name: str, value: Any) -> Iterator[str]:
        return iter(value if name == "files" else ())
