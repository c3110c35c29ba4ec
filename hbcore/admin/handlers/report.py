"""Collect Pacemaker's configuration and logs for `hbctl report`. Neither Pacemaker nor the service has to run."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from hbcore.admin.dispatch import AdminContext, answer_query
from hbcore.admin.report_masking import ReportMasker
from hbcore.api.client.pacemaker_launcher import COROSYNC_CONF
from hbcore.api.errors import ControlError
from hbcore.api.requests.report import CollectPacemakerFiles
from hbcore.host.procfs import read_text
from hbcore.pacemaker import tools
from hbcore.pacemaker.snapshot import learn_cib_secrets
from hbcore.trusted_paths import open_path

SAVED_CIB = Path("/var/lib/pacemaker/cib/cib.xml")
OPTION_FILES = (Path("/etc/default/pacemaker"), Path("/etc/sysconfig/pacemaker"))
DEFAULT_LOGS = (Path("/var/log/pacemaker/pacemaker.log"), Path("/var/log/pacemaker.log"))
JOURNAL_UNITS = ("corosync", "pacemaker", "sbd", "hbtui-pacemaker")
MAX_JOURNAL_LINES = 4000
MAX_LOG_BYTES = 1 << 20
MAX_CIB_BYTES = 6 << 20  # with the logs, and in base64, the reply stays below the client's MAX_REPLY_BYTES
_LOG_SETTING = re.compile(r"""^[ \t]*(?:PCMK_logfile=|logfile:)[ \t]*["']?(/[^\s"']+)""", re.MULTILINE)


@answer_query.register
def collect_files(request: CollectPacemakerFiles, context: AdminContext) -> dict[str, bytes]:
    if not context.is_pacemaker:
        raise ControlError("only-pacemaker", option="collect-pacemaker-files")
    masker = ReportMasker()
    learn_cib_secrets()
    files = {"cib.xml": masker.mask_cib(_read_cib())[:MAX_CIB_BYTES]}  # first, since it has the secrets to look for
    files[str(COROSYNC_CONF)] = masker.mask_corosync_conf(_read_end(COROSYNC_CONF))
    files |= {str(path): masker.mask_log(_read_end(path)) for path in _list_logs()}
    if Path("/run/systemd/system").is_dir():
        files["journal"] = masker.mask_log(_read_journal(request))
    return {name: text.encode("utf-8", "replace") for name, text in files.items()}


def _read_cib() -> str:
    """Return the live CIB or, if Pacemaker does not respond, the one that it last saved."""
    with contextlib.suppress(ControlError):
        if not (result := asyncio.run(tools.run("cibadmin", "--query"))).exit_code:
            return result.stdout
    return _read_end(SAVED_CIB, tools.MAX_OUTPUT_BYTES)


def _list_logs() -> Iterator[Path]:
    configured = [
        Path(name) for path in (*OPTION_FILES, COROSYNC_CONF) for name in _LOG_SETTING.findall(read_text(path))
    ]
    yield from [*dict.fromkeys([*configured, *filter(os.path.isfile, DEFAULT_LOGS)])][:3]


def _read_end(path: Path, max_bytes: int = MAX_LOG_BYTES) -> str:
    """Return the last complete lines of a file, or why it cannot be read. A partial line could hide a secret's name."""
    try:
        with open(path, "rb", opener=lambda name, flags: open_path(name, flags | os.O_NONBLOCK)) as file:
            start = file.seek(max(0, os.fstat(file.fileno()).st_size - max_bytes))
            data = file.read(max_bytes)
    except OSError as error:
        return ControlError.from_os_error(error).text
    return (data.partition(b"\n")[2] if start else data).decode("utf-8", "replace")


def _read_journal(request: CollectPacemakerFiles) -> str:
    argv = [
        *("journalctl", "--no-pager", "--output=short-iso", f"--lines={MAX_JOURNAL_LINES}"),
        *(f"--since=@{max(0, int(request.since))}", f"--until=@{max(0, int(request.until)) + 1}"),
        *(f"--unit={unit}" for unit in JOURNAL_UNITS),
    ]
    try:
        result = asyncio.run(tools.run(*argv))
    except ControlError as error:
        return error.text
    text = result.error_text if result.exit_code else result.stdout
    return text[-MAX_LOG_BYTES:].partition("\n")[2] if len(text) > MAX_LOG_BYTES else text
