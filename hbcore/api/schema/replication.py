"""Configuration versions, and the messages with which nodes validate and install them."""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, UnsetType

from hbcore.api.schema.actions import MAX_UNDO_ID_CHARS
from hbcore.api.schema.base import ApiStruct, Message, TextStruct
from hbcore.api.schema.status import LocalSettings, VersionRef
from hbcore.messages.coded_text import MessageRef


class NodeChange(ApiStruct, frozen=True, kw_only=True):
    """A change of the node list, which each node applies to the `node` and `ucast` lines of its ha.cf.

    ha.cf is not replicated, because the rest of it may differ between nodes.

    Attributes:
        add: The name of the node to add; "" for none.
        remove: The name of the node to remove; "" for none. If both are set, the new node replaces the old one.
        ucast: The `ucast` lines to add for the new node, each as "INTERFACE ADDRESS".
        removed_addresses: The addresses whose `ucast` lines are removed.
    """

    add: str = ""
    remove: str = ""
    ucast: list[str] = []
    removed_addresses: list[str] = []


class DirectiveEdit(ApiStruct, frozen=True, kw_only=True):
    """Directives to remove from and add to ha.cf, each written as its words with single spaces.

    Attributes:
        node: The only node that makes this edit; "" for all.
        remove: The first words of the directives to remove, such as "deadtime" or "ucast eth1".
        add: The directives to add, unless they exist.
    """

    node: str = ""
    remove: list[str] = []
    add: list[str] = []


class HaCfChange(ApiStruct, frozen=True, kw_only=True):
    """A change that each node applies to its own ha.cf.

    Attributes:
        revert: The IDs of earlier versions, newest first. Each node first reverts what they did to its links and other
            node-specific directives.
        edits: The edits to make afterward, in order.
        continues: The previous version is an intermediate step of the same command; both are undone together.
    """

    revert: list[str] = []
    edits: list[DirectiveEdit] = []
    continues: bool = False


class ConfigVersionInfo(ApiStruct, frozen=True, kw_only=True):
    """One version of the replicated configuration files: haresources, hbcore.yaml and ldirectord.cf.

    Attributes:
        id: Identifies the version on all nodes; "" for the files on disk.
        number: Its number, which is higher than that of every ancestor.
        ancestors: The number and the digest of each ancestor, in four bytes each. Empty in the result of "versions".
        incomplete: The node has learned it from heartbeats, and lacks its author and its changes to ha.cf.
        digest: A digest of these files.
        at: Unix time at which the version was created.
        by: The user who created it.
        command: The command line that created it.
        reason: The operator's comment, if any.
        files: The contents by file name, in base64; null for a file that does not exist. Empty in the result of
            "versions". "install-config" also takes the secret files that they refer to, as "secrets/NAME".
        nodes: The change that the version makes to the node list in each node's ha.cf; null if there is none.
        ha_cf: Its other changes to ha.cf; null if there are none. Empty in the result of "versions".
        undo_record: The overrides and placement that it changed, in an internal format; "" if it cannot be undone.
            Empty in the result of "versions".
        overrides: Those that are committed with it, in an internal format. Empty in the result of "versions".
    """

    id: str
    number: Annotated[int, msgspec.Meta(ge=0, lt=2**29)] = 0
    ancestors: Annotated[bytes, msgspec.Meta(max_length=8192)] = b""
    incomplete: bool = False
    digest: str
    at: float = 0.0
    by: str = ""
    command: str = ""
    reason: str = ""
    files: dict[str, bytes | None] = {}
    nodes: NodeChange | None = None
    ha_cf: HaCfChange | None = None
    undo_record: Annotated[str, msgspec.Meta(max_length=MAX_UNDO_ID_CHARS)] = ""
    overrides: Annotated[bytes, msgspec.Meta(max_length=256 * 1024)] = b""


class ConfigVersionsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "versions". A witness must set `for_witness`, which omits the commands and their reasons."""

    for_witness: bool = False


class ConfigVersionParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "version", which returns the configuration version `id` with its files.

    The ID "" returns the current files, including ha.cf. A witness must set `for_witness`, which omits the files, the
    command and the reason of a version that has no witness or contains a secret.
    """

    id: str
    for_witness: bool = False


class SecretsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "secrets", by which nodes compare their secret files and fetch missing ones.

    Attributes:
        files: The files to return, each as "secrets/NAME".
    """

    files: list[str] = []


class SecretsResult(ApiStruct, frozen=True, kw_only=True):
    """The result of "secrets".

    Attributes:
        digests: The SHA-256 of each resource's secret that the node can read, by path.
        files: The contents of the requested files that the node has, in base64.
    """

    digests: dict[str, str] = {}
    files: dict[str, bytes] = {}


class ValidateConfigParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "validate-config", which runs `hbctl config check` on proposed files without installing them.

    Attributes:
        files: The files to check in place of the node's own, as in `ConfigVersionInfo.files`.
        nodes: A proposed change to the node list in the node's ha.cf, if any.
        ha_cf: Other proposed changes to that file, if any.
    """

    files: dict[str, bytes | None]
    nodes: NodeChange | None = None
    ha_cf: HaCfChange | None = None


class ExpectChangeParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "expect-change", which starts a node's helper process. With `on_peers`, the peers start theirs."""

    on_peers: bool = False


class ForecastParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "forecast-config", which returns the stops, moves and starts that new groups would cause.

    Attributes:
        groups: The new definitions, in an internal format that only nodes of the same release share.
        admit_only: Only check that they may be committed now, and return no effects.
    """

    groups: bytes
    admit_only: bool = False


class ConfigFinding(TextStruct, frozen=True, kw_only=True):
    """A problem found in the configuration.

    Attributes:
        code: An identifier of the kind of problem.
        location: Its location, as FILE or FILE:LINE. With Pacemaker, the name of the group.
        values: The values that `text` mentions, as written in the configuration.
    """

    severity: Literal["error", "warning", "note"]
    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET
    location: str
    values: list[str] = []


class EditedHaCf(ApiStruct, frozen=True, kw_only=True):
    """What a node would run if it loaded its committed version with its ha.cf, which was edited by hand.

    Attributes:
        keywords: The directives that were edited.
        cluster: Its `ClusterStatus.cluster`.
        config_digest: Its `NodeStatus.config_digest`.
        settings: Its `ClusterStatus.local_settings`.
    """

    keywords: list[str]
    cluster: str
    config_digest: str
    settings: LocalSettings


class ValidateConfigResult(ApiStruct, frozen=True, kw_only=True):
    """The result of "validate-config".

    Attributes:
        findings: The problems that the proposed files would introduce. Existing problems are omitted, unless they would
            keep the node from starting.
        config_digest: The node's `NodeStatus.config_digest` once it has loaded the files; "" if they cannot be loaded.
        base: The digest of the node's shared files on disk.
        version: Its committed version.
        ha_cf_base: The digest of its current ha.cf, for `InstallConfigParams.ha_cf_base`.
        ha_cf_diff: The lines of a unified diff of its ha.cf.
        settings: The node's `ClusterStatus.local_settings` once it has loaded the files; null if they cannot be loaded.
        subnets: The subnets of each of the node's interfaces.
        edited_ha_cf: Null unless its ha.cf was edited since the last commit.
    """

    findings: list[ConfigFinding]
    config_digest: str = ""
    base: str = ""
    version: VersionRef = VersionRef()
    ha_cf_base: str = ""
    ha_cf_diff: list[str] = []
    settings: LocalSettings | None = None
    subnets: dict[str, list[str]] = {}
    edited_ha_cf: EditedHaCf | None = None


class InstallConfigParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "install-config", which commits a version on a node if it descends from that node's.

    Attributes:
        version: The version to install, including its files.
        ha_cf_base: The digest that the node's ha.cf must have; "" to accept any.
        prepare_only: Only store a copy, which the node commits if a peer announces that version.
    """

    version: ConfigVersionInfo
    ha_cf_base: str = ""
    prepare_only: bool = False


class InstallConfigResult(ApiStruct, frozen=True, kw_only=True):
    """The result of "install-config".

    Attributes:
        refusal: Why the files were not replaced; null on success.
    """

    refusal: Message | None = None
