"""The door of formats: a configuration directory becomes a ClusterConfig, a Keyring, and all problems.

Owns the reading of files (the only I/O of formats), their bounds, and who may read authkeys.
Invariant: never raises for what stands in a directory; config is None where there is any error, keys where authkeys
has one, so that a bad new file never replaces a good old configuration. Must not know sentences, scripts or devices.
"""

from __future__ import annotations

import os
import stat
from pathlib import Path

from msgspec import Struct

from hbcore.config import cluster
from hbcore.config.parsers import authkeys, ha_cf, haresources, hbcore_yaml
from hbcore.config.syntax.lines import ProblemReport, find_closest
from hbcore.model.config import ClusterConfig, Problem, Severity
from hbcore.model.keys import Keyring

MAX_FILE_BYTES = 64 * 1024
MAX_LVS_FILE_BYTES = 256 * 1024  # a file of a load balancer: one of 86 KB is in use somewhere
MAX_DIR_ENTRIES = 1000
REQUIRED_FILES = ("ha.cf", "authkeys", "haresources")
HBCORE_YAML = "hbcore.yaml"
LDIRECTORD_CF = "ldirectord.cf"  # only read where haresources names it, by the load balancer
CONFIG_FILES = (*REQUIRED_FILES, HBCORE_YAML, LDIRECTORD_CF)
CLUSTER_YAML = "cluster.yaml"
NODEINFO = "nodeinfo"  # its first line overrode `uname -n` in heartbeat
UTF16_BOMS = (b"\xff\xfe", b"\xfe\xff")


class LoadResult(Struct, frozen=True):
    """`problems` are sorted by file and line; their files are names within the directory. `draft`: what the files
    say as far as they can be read, to look for more problems; never to run by.
    """

    config: ClusterConfig | None
    keys: Keyring | None
    problems: tuple[Problem, ...]
    draft: ClusterConfig | None = None


def load_config(config_dir: Path, node: str | None = None) -> LoadResult:
    """Reads the three files, and hbcore.yaml where it is. `node`: my own name; it must then be one of the nodes."""
    if not config_dir.is_dir():
        report = ProblemReport(str(config_dir))
        report.error(0, "directory-missing")
        return LoadResult(None, None, report.finish())
    problems: list[Problem] = []
    ha_text, resources_text, yaml_text = (
        read_config_file(config_dir, name, problems) for name in (REQUIRED_FILES[0], REQUIRED_FILES[2], HBCORE_YAML)
    )
    keys = _load_keys(config_dir, problems)
    _check_unsupported_files(config_dir, problems)

    ha, ha_problems = ha_cf.parse(ha_text) if ha_text is not None else (ha_cf.HaCf(), ())
    groups, resources_problems = haresources.parse(resources_text) if resources_text is not None else ((), ())
    yaml, yaml_problems = hbcore_yaml.parse(yaml_text) if yaml_text is not None else (hbcore_yaml.HbcoreYaml(), ())
    parsed = cluster.ParsedFiles(
        ha,
        groups,
        yaml,
        ha_text is None or _has_errors(ha_problems),
        resources_text is None or _has_errors(resources_problems),
    )
    draft, cluster_problems = cluster.build_draft(parsed, node)
    problems += (*ha_problems, *resources_problems, *yaml_problems, *cluster_problems)
    problems.sort(key=lambda p: (p.location.file, p.location.line))
    return LoadResult(draft if cluster.is_valid(draft, problems) else None, keys, tuple(problems), draft)


def _has_errors(problems: list[Problem] | tuple[Problem, ...]) -> bool:
    return any(p.severity is Severity.ERROR for p in problems)


def _load_keys(config_dir: Path, problems: list[Problem]) -> Keyring | None:
    start = len(problems)
    text = read_config_file(config_dir, "authkeys", problems, secret=True)
    if text is None:
        return None
    keys, key_problems = authkeys.parse(text)
    problems += key_problems
    return None if _has_errors(problems[start:]) else keys


def _check_unsupported_files(config_dir: Path, problems: list[Problem]) -> None:
    """Files that would mean something elsewhere and mean nothing here."""
    if (config_dir / NODEINFO).exists():
        nodeinfo_report = ProblemReport(NODEINFO)
        nodeinfo_report.warning(0, "nodeinfo")
        problems += nodeinfo_report.finish()
    if not (config_dir / CLUSTER_YAML).exists():
        return
    report = ProblemReport(CLUSTER_YAML)
    conflicting = [name for name in REQUIRED_FILES if (config_dir / name).exists()]
    report.error(0, "cluster-yaml-both" if conflicting else "cluster-yaml-later", others=", ".join(conflicting))
    problems += report.finish()


def read_config_file(config_dir: Path, name: str, problems: list[Problem], *, secret: bool = False) -> str | None:
    """A file's text, or None. Bytes that are not UTF-8 stay as lone surrogates: the parsers name their line."""
    report = ProblemReport(name)
    data = _read_bytes(config_dir, name, report, secret=secret)
    if data is not None and data.startswith(UTF16_BOMS):
        report.error(1, "utf16")
        data = None
    problems += report.finish()
    return None if data is None else data.decode("utf-8", "surrogateescape")


def get_size_limit(name: str) -> int:
    """Bytes that a file of this name may have."""
    return MAX_FILE_BYTES if name in (*REQUIRED_FILES, HBCORE_YAML) else MAX_LVS_FILE_BYTES


def _read_bytes(config_dir: Path, name: str, report: ProblemReport, *, secret: bool) -> bytes | None:
    path = config_dir / name
    try:
        # O_NONBLOCK: a FIFO of that name must not hold us up
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    except FileNotFoundError:
        if path.is_symlink():
            report.error(0, "file-broken-link", target=os.readlink(path))
        elif name != HBCORE_YAML:
            _report_missing(config_dir, name, report)
        return None
    except OSError as error:
        report.error(0, "file-unreadable", why=error.strerror)
        return None
    file_stat = os.fstat(fd)
    if not stat.S_ISREG(file_stat.st_mode):
        os.close(fd)
        report.error(0, "file-not-regular")
        return None
    with os.fdopen(fd, "rb") as stream:
        if secret:
            _check_secret_permissions(file_stat, path, report)
        elif file_stat.st_mode & stat.S_IWOTH:
            report.warning(0, "file-writable", path=path)
        limit = get_size_limit(name)
        try:
            data = stream.read(limit + 1)
        except OSError as error:
            report.error(0, "file-unreadable", why=error.strerror)
            return None
    if len(data) > limit:
        report.error(0, "file-too-large", limit=limit)
        return None
    return data


def _check_secret_permissions(file_stat: os.stat_result, path: Path, report: ProblemReport) -> None:
    """Who reads authkeys can forge heartbeats: root or the running user owns it, and nobody else may touch it."""
    if file_stat.st_uid not in (0, os.geteuid()):
        report.error(0, "authkeys-owner", uid=file_stat.st_uid, path=path)
    elif file_stat.st_mode & (stat.S_IRWXG | stat.S_IRWXO):
        report.error(0, "authkeys-mode", mode=f"{stat.S_IMODE(file_stat.st_mode):04o}", path=path)


def _report_missing(config_dir: Path, name: str, report: ProblemReport) -> None:
    try:
        with os.scandir(config_dir) as entries:
            names = [entry.name for entry, _ in zip(entries, range(MAX_DIR_ENTRIES), strict=False) if entry.is_file()]
    except OSError:
        names = []
    suggestion = find_closest(name, [n for n in names if n not in REQUIRED_FILES], 0.7)
    report.error(0, "file-missing-near" if suggestion else "file-missing", near=suggestion or "", dir=config_dir)
