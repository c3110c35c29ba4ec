"""Load a configuration directory into a `ClusterConfig`, a `Keyring` and a list of problems.

This module reads the files, limits their size and checks their permissions. It never raises because of the directory's
content. No configuration is returned if there is any error, so a bad file never replaces a working configuration.
"""

from __future__ import annotations

import functools
import os
import stat
from collections.abc import Mapping
from pathlib import Path

from msgspec import Struct

from hbcore.config import cluster, credentials
from hbcore.config.parsers import authkeys, ha_cf, haresources, hbcore_yaml, tunnel_key
from hbcore.config.syntax.lines import ProblemReport
from hbcore.file_text import decode_text
from hbcore.model.config import AlertTarget, ClusterConfig, Problem, Severity, has_errors
from hbcore.model.keys import Keyring
from hbcore.paths import TUNNEL_KEY, TUNNEL_PEM, is_present
from hbcore.suggestions import find_closest

MAX_FILE_BYTES = 64 * 1024
MAX_LVS_FILE_BYTES = 256 * 1024  # load balancer files are larger; one of 86 KB is known to be in use
MAX_DIR_ENTRIES = 1000
REQUIRED_FILES = ("ha.cf", "authkeys", "haresources")
HBCORE_YAML = "hbcore.yaml"
LDIRECTORD_CF = "ldirectord.cf"  # read by the load balancer, and only if haresources names it
CONFIG_FILES = (*REQUIRED_FILES, HBCORE_YAML, LDIRECTORD_CF)
CLUSTER_YAML = "cluster.yaml"
NODEINFO = "nodeinfo"  # in heartbeat, its first line overrides `uname -n`
UTF16_BOMS = (b"\xff\xfe", b"\xfe\xff")


class LoadResult(Struct, frozen=True):
    """The result of loading a configuration directory.

    Attributes:
        config: The configuration, or None if any file has an error.
        keys: The authentication keys, or None if authkeys has an error.
        problems: Sorted by file and line. File names are relative to the directory.
        draft: As much of the configuration as could be parsed. Use it to look for further problems; never run it.
    """

    config: ClusterConfig | None
    keys: Keyring | None
    problems: tuple[Problem, ...]
    draft: ClusterConfig | None = None


def load_config(
    config_dir: Path, node: str | None = None, committed: Mapping[str, bytes | None] | None = None
) -> LoadResult:
    """Load ha.cf, haresources, authkeys and, if it exists, hbcore.yaml.

    If `node`, the local node's name, is given, it must be listed in ha.cf. The files in `committed` are used instead
    of those in the directory.
    """
    if not (is_present(config_dir) and config_dir.is_dir()):
        report = ProblemReport(str(config_dir))
        report.error(0, "directory-missing")
        return LoadResult(None, None, report.finish())
    problems: list[Problem] = []

    def read_text(name: str) -> str | None:
        if committed is None or name not in committed:
            return read_config_file(config_dir, name, problems)
        data = committed[name]
        if data is None and name == HBCORE_YAML:
            return None
        return decode_text(data)

    ha_text, resources_text, yaml_text = map(read_text, (REQUIRED_FILES[0], REQUIRED_FILES[2], HBCORE_YAML))
    keys = _load_keys(config_dir, problems)
    _check_unsupported_files(config_dir, problems)

    ha, ha_problems = ha_cf.parse(ha_text) if ha_text is not None else (ha_cf.HaCf(), ())
    groups, resources_problems = haresources.parse(resources_text) if resources_text is not None else ((), ())
    yaml, yaml_problems = hbcore_yaml.parse(yaml_text) if yaml_text is not None else (hbcore_yaml.HbcoreYaml(), ())
    parsed = cluster.ParsedFiles(
        ha,
        groups,
        yaml,
        ha_text is None or has_errors(ha_problems),
        resources_text is None or has_errors(resources_problems),
    )
    draft, cluster_problems = cluster.build_draft(parsed, node)
    problems += (*ha_problems, *resources_problems, *yaml_problems, *cluster_problems)
    problems += (*credentials.find_secret_arguments(draft), *credentials.find_forgeable_keys(draft, keys))
    problems.sort(key=lambda p: (p.location.file, p.location.line))
    return LoadResult(draft if cluster.is_valid(draft, problems) else None, keys, tuple(problems), draft)


def load_alert_targets(config_dir: Path) -> tuple[tuple[AlertTarget, ...], Problem | None]:
    """Return the valid alert targets in hbcore.yaml, and the file's first error. No other file needs to exist."""
    problems: list[Problem] = []
    text = read_config_file(config_dir, HBCORE_YAML, problems)
    yaml, yaml_problems = hbcore_yaml.parse(text) if text is not None else (hbcore_yaml.HbcoreYaml(), ())
    return yaml.alerts, next((p for p in (*problems, *yaml_problems) if p.severity is Severity.ERROR), None)


def parse_draft(files: Mapping[str, bytes | None]) -> ClusterConfig:
    """Return as much of a configuration as can be parsed from file contents, given by name. Never run the result."""
    return _parse_draft(*(files.get(name) or b"" for name in cluster.FILE_NAMES))[0]


def parse_valid(files: Mapping[str, bytes | None]) -> ClusterConfig | None:
    """Like `parse_draft`, but return None if the files have an error."""
    draft, is_valid = _parse_draft(*(files.get(name) or b"" for name in cluster.FILE_NAMES))
    return draft if is_valid else None


@functools.lru_cache(maxsize=4)  # a change consults its old and new configuration many times
def _parse_draft(*contents: bytes) -> tuple[ClusterConfig, bool]:
    ha_text, resources_text, yaml_text = (decode_text(data) for data in contents)
    ha, ha_problems = ha_cf.parse(ha_text)
    groups, group_problems = haresources.parse(resources_text)
    options, option_problems = hbcore_yaml.parse(yaml_text)
    draft, problems = cluster.build_draft(cluster.ParsedFiles(ha, groups, options))
    return draft, cluster.is_valid(draft, [*ha_problems, *group_problems, *option_problems, *problems])


def _load_keys(config_dir: Path, problems: list[Problem]) -> Keyring | None:
    start = len(problems)
    text = read_config_file(config_dir, "authkeys", problems, secret=True)
    if text is None:
        return None
    keys, key_problems = authkeys.parse(text)
    problems += key_problems
    return None if has_errors(problems[start:]) else keys


class TunnelCredential(Struct, frozen=True):
    """A server's `keys` or a witness's `bundle`. Both are empty if the file is missing or has `problems`."""

    keys: tuple[bytes, ...] = ()
    bundle: bytes = b""
    problems: tuple[Problem, ...] = ()

    def __repr__(self) -> str:
        return f"TunnelCredential(problems={self.problems!r})"


def load_tunnel_credential(config_dir: Path) -> TunnelCredential:
    """Load tunnel.key, or else tunnel.pem. Neither is part of `load_config`, because a failover does not need them."""
    name = TUNNEL_KEY if os.path.lexists(config_dir / TUNNEL_KEY) else TUNNEL_PEM
    if not os.path.lexists(config_dir / name):
        return TunnelCredential()
    problems: list[Problem] = []
    text = read_config_file(config_dir, name, problems, secret=True)
    if text is None or problems:
        return TunnelCredential(problems=tuple(problems))
    if name == TUNNEL_KEY and (keys := tunnel_key.parse(text)):
        return TunnelCredential(keys=tuple(keys))
    if name == TUNNEL_PEM and text.isascii() and text.count("-----END CERTIFICATE-----") >= 2:
        return TunnelCredential(bundle=text.encode())
    report = ProblemReport(name)
    report.error(0, "tunnel-credential-invalid")
    return TunnelCredential(problems=report.finish())


def _check_unsupported_files(config_dir: Path, problems: list[Problem]) -> None:
    """Report nodeinfo and cluster.yaml, which a user might expect to take effect but which are not read."""
    if (config_dir / NODEINFO).exists():
        nodeinfo_report = ProblemReport(NODEINFO)
        nodeinfo_report.warning(0, "nodeinfo")
        problems += nodeinfo_report.finish()
    if not (config_dir / CLUSTER_YAML).exists():
        return
    report = ProblemReport(CLUSTER_YAML)
    conflicting = [name for name in REQUIRED_FILES if (config_dir / name).exists()]
    report.error(
        0, "cluster-yaml-conflict" if conflicting else "cluster-yaml-unsupported", others=", ".join(conflicting)
    )
    problems += report.finish()


def read_config_file(config_dir: Path, name: str, problems: list[Problem], *, secret: bool = False) -> str | None:
    """Return the text of a configuration file, or None if it is missing or unusable.

    Bytes that are not UTF-8 become lone surrogates, so that the parsers can report their line.

    Args:
        config_dir: The configuration directory.
        name: The file name. A missing file is an error, except for hbcore.yaml.
        problems: Any problems are appended to this list.
        secret: Also report an error if another user owns the file or has access to it.
    """
    report = ProblemReport(name)
    data = _read_bytes(config_dir, name, report, secret=secret)
    if data is not None and data.startswith(UTF16_BOMS):
        report.error(1, "utf16")
        data = None
    problems += report.finish()
    return None if data is None else decode_text(data)


def get_size_limit(name: str) -> int:
    """Return the maximum size in bytes of the file with this name."""
    return MAX_FILE_BYTES if name in (*REQUIRED_FILES, HBCORE_YAML) else MAX_LVS_FILE_BYTES


def _read_bytes(config_dir: Path, name: str, report: ProblemReport, *, secret: bool) -> bytes | None:
    path = config_dir / name
    try:
        # Without O_NONBLOCK, opening a FIFO would block.
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    except FileNotFoundError:
        if path.is_symlink():
            report.error(0, "file-broken-link", target=os.readlink(path))
        elif name != HBCORE_YAML:
            _report_missing(config_dir, name, report)
        return None
    except OSError as error:
        report.error(0, "file-unreadable", reason=error.strerror)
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
            report.error(0, "file-unreadable", reason=error.strerror)
            return None
    if len(data) > limit:
        report.error(0, "file-too-large", limit=limit)
        return None
    return data


def _check_secret_permissions(file_stat: os.stat_result, path: Path, report: ProblemReport) -> None:
    """Require that root or the current user owns the file, and that nobody else has access.

    Anyone who can read authkeys can forge heartbeats.
    """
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
    report.error(0, "file-missing-near" if suggestion else "file-missing", closest=suggestion or "", dir=config_dir)
