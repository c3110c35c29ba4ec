"""The replacements for system calls that portable builds of Python lack behave like the originals."""

from __future__ import annotations

import os
import signal
import subprocess

import pytest

from hbcore import portable_python


def test_pidfd_delivers_a_signal_and_reports_a_missing_process() -> None:
    with subprocess.Popen(["sleep", "60"]) as process:
        pidfd = portable_python.pidfd_open(process.pid)
        try:
            portable_python.pidfd_send_signal(pidfd, signal.SIGTERM)
        finally:
            os.close(pidfd)
    assert process.returncode == -signal.SIGTERM
    with pytest.raises(ProcessLookupError):
        portable_python.pidfd_open(process.pid)


def test_memfd_is_inherited_only_on_request() -> None:
    with open(portable_python.memfd_create("a"), "rb") as default, open(portable_python.memfd_create("b", 0)) as other:
        assert (os.get_inheritable(default.fileno()), os.get_inheritable(other.fileno())) == (False, True)
