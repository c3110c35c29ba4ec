"""Collect the facts about the Patroni that a group follows on this node."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from hbcore.api.node_facts import MAX_TEXT_CHARS, PatroniFact
from hbcore.host.procfs import list_directory, list_processes, read_text
from hbcore.model.config import CheckDef, CheckKind, GroupDef

MAX_CONFIG_BYTES = 1 << 20
MAX_CONFIG_FILES = 100
LEADER_PATHS = ("/primary", "/master", "/leader", "/read-write")  # the endpoints that pass only on Patroni's leader


def inspect_patroni(groups: Iterable[GroupDef], root: Path) -> Iterator[PatroniFact]:
    """Yield a fact for each group that follows Patroni, with a `patroni` check or with an `http` check."""
    for group in groups:
        check = group.patroni_check or next(filter(_may_ask_patroni, group.checks), None)
        if check is not None and (fact := _inspect(group, check, root)):
            yield fact


def _may_ask_patroni(check: CheckDef) -> bool:
    return check.leader and check.kind is CheckKind.HTTP and urlsplit(check.target).path in LEADER_PATHS


def _inspect(group: GroupDef, check: CheckDef, root: Path) -> PatroniFact | None:
    from hbcore.checks.patroni import PatroniClient, PatroniError  # slow to load

    client, is_http = PatroniClient.for_check(check), check.kind is CheckKind.HTTP
    processes = list(_list_arguments(root))
    try:
        local, settings = client.read_local_state(), client.read_settings()
    except PatroniError as error:
        if is_http and not processes:  # another service may have such a path
            return None
        return PatroniFact(group.display_name, is_http, error=str(error)[:MAX_TEXT_CHARS])
    # The API does not tell the mode, and with several Patronis it is unknown which one has answered.
    modes = {_requires_watchdog(process, arguments) for process, arguments in processes}
    return PatroniFact(
        group.display_name,
        is_http,
        version=local.patroni.version,
        is_synchronous=settings.is_synchronous,
        requires_watchdog=modes.pop() if len(modes) == 1 else None,
        has_watchdog_failed=local.watchdog_failed,
    )


def _list_arguments(root: Path) -> Iterator[tuple[Path, list[str]]]:
    """Yield the directory in /proc and the arguments of each Patroni, which may follow an interpreter and an option."""
    for pid, name in list_processes(root):
        if name == "patroni" or name.startswith("python"):
            process = root / "proc" / str(pid)
            words = read_text(process / "cmdline", 4096).rstrip("\0").split("\0")
            if "patroni" in (names := [os.path.basename(word) for word in words[:3]]):
                yield process, words[names.index("patroni") + 1 :]


def _requires_watchdog(process: Path, arguments: list[str]) -> bool | None:
    """Read `watchdog.mode` as Patroni does: from a file, or a directory of them. None if that fails."""
    name = next((word for word in arguments if not word.startswith("-")), "")
    if not name:
        return None
    path = process / "root" / name.lstrip("/") if name.startswith("/") else process / "cwd" / name
    mode = "automatic"
    try:
        files = sorted(list_directory(path, MAX_CONFIG_FILES)) if path.is_dir() else []
        for file in [item for item in files if item.suffix in (".yml", ".yaml")] or [path]:
            data = yaml.safe_load(read_text(file, MAX_CONFIG_BYTES)) if file.is_file() else None
            if not isinstance(data, dict):
                return None
            if isinstance(watchdog := data.get("watchdog"), dict) and isinstance(watchdog.get("mode"), str | bool):
                mode = str(watchdog["mode"])
    except (OSError, ValueError, RecursionError, yaml.YAMLError):  # the error would quote a file with passwords
        return None
    return mode.lower() in ("require", "required")
