"""A shell script that ignores its arguments is refused unless it is declared to have no status."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.check.scripts import ignores_arguments
from hbcore.host.storage.config_versions import VersionStore
from hbcore.model.config import Severity
from tests.support.config.invalid_configs import BASE, write_config


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("killall -9 nfsd; exit 0", True),
        ("#!/bin/bash -e\n# $1 is unused.\n/etc/init.d/nfs restart", True),
        ("#!/usr/bin/env bash\nfor name in a b; do ./restart $name; done", True),
        ('#!/bin/sh\necho $1 >>/run/calls\nlogger "$0 $*"\nservice nfs restart', True),
        ("systemctl restart db # for failover, it's $1", True),
        ("kill $(ps ax | awk '/db/ {print $1}')\ndb", True),
        ('echo "Done. Restarting for takeover"\ndb', True),
        ('echo "it\'s # " $1 "it\'s" | other', False),
        ("true # it's\nother $1 # it's", False),
        ("other ${line%% #*} $#", False),
        ("trap 'other $1' EXIT", False),
        ("other <<END\n'$1'\nEND", False),
        ("#!/bin/sh\ncase ${1:-} in start) run ;; esac", False),
        ('#!/bin/sh\nexec other "$@"', False),
        ('#!/bin/bash\nn=2; other "${!n}"', False),
        ("#!/bin/sh\nfor action; do :; done; other $action", False),
        ("#!/bin/sh\n[ -r /lib/common ] && . /lib/common", False),
        ("#!/bin/bash\nsource /lib/common", False),
        ("#!/bin/sh\necho $1 | other", False),
        ("#!/bin/sh\necho $1 >>/run/queue\nother /run/queue", False),
        ("#!/bin/sh /lib/init/init-d-script\nDAEMON=/usr/sbin/db", False),
        ("#!/usr/bin/env /lib/init/init-d-script\nDAEMON=/usr/sbin/db", False),
        ("#!/usr/bin/python3\nmain()", False),
        ("\x7fELF\0", False),
    ],
)
def test_only_a_script_that_cannot_act_on_its_arguments_is_found(text: str, expected: bool, tmp_path: Path) -> None:
    (tmp_path / "script").write_text(text)
    assert ignores_arguments(tmp_path / "script") is expected


def test_node_does_not_join_after_its_script_began_to_ignore_its_arguments(tmp_path: Path) -> None:
    files = {"ha.cf": "bcast lo\nnode a b\n", "haresources": "a httpd\n", "hbcore.yaml": "schema: 1\n"}
    directory = write_config(tmp_path / "ha.d", {**BASE, **files})
    config = run_preflight(directory, "a").config
    assert config is not None
    (directory / "resource.d/httpd").write_text("#!/bin/sh\napachectl restart\n")
    problems = run_preflight(directory, "a", joining=True, committed=VersionStore(directory).read_files()).problems
    assert [problem.code for problem in problems if problem.severity is Severity.ERROR] == ["script-ignores-arguments"]
