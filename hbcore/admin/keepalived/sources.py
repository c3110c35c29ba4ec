"""Parse the NODE=FILE arguments of an import, and fetch the files that are on other hosts."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from hbcore.admin.channel import ChannelFactory
from hbcore.admin.keepalived.importer import KeepalivedFile, Twin
from hbcore.api.errors import ControlError
from hbcore.api.requests.provision import ReadKeepalivedFiles
from hbcore.config.syntax import values
from hbcore.file_text import decode_text
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded

_REMOTE_PATH = re.compile(r"(?P<host>[^/]+):(?P<path>/.*)")  # as for scp(1)


def parse_sources(
    sources: Sequence[str], peer: str | None, peer_priority: int | None
) -> tuple[dict[str, str], Twin | None]:
    """Return the path of each node's file, and the node that --peer names. Raises ControlError if they are invalid."""
    paths: dict[str, str] = {}
    for source in sources:
        name, _, path = source.partition("=")
        if not path:
            raise ControlError("import-usage-source", value=source)
        paths[_parse_new_node(name, paths)] = path
    if (len(paths) == 1) != (peer is not None) or (peer_priority and not peer):
        raise ControlError("import-usage-peer")
    return paths, Twin(_parse_new_node(peer, paths), peer_priority) if peer is not None else None


def _parse_new_node(word: str, known: dict[str, str]) -> str:
    node = values.parse_node_name(word)
    if isinstance(node, values.ParseFailure):
        error = format_message(node.code, option="NODE", **dict(node.args))
        raise ControlError("init-option", option="NODE", error=error)
    if node in known:
        raise ControlError("import-usage-duplicate", node=node)
    return node


def fetch_files(paths: Mapping[str, str], open_host: ChannelFactory) -> dict[str, KeepalivedFile]:
    """Return each node's file, reading those given as [USER@]HOST:/PATH from their host. Raises ControlError."""
    files = {}
    for node, path in paths.items():
        files[node] = KeepalivedFile(path)
        if remote := _REMOTE_PATH.fullmatch(path):
            with open_host(remote["host"]) as channel:
                try:
                    found = channel.query(ReadKeepalivedFiles(path=remote["path"]))
                except ControlError as error:
                    raise ControlError(error.code, coded("setup-on-node", node=node, text=error.coded)) from None
            copies = {name: decode_text(data) for name, data in found.files.items()}
            files[node] = KeepalivedFile(remote["path"], copies, found.has_default_user)
    return files
