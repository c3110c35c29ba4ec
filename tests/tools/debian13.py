"""Run the Pacemaker tests against Debian 13's Pacemaker: `make debian13`.

A Debian 13 tree is bootstrapped once in build/debian13, and gets a copy of the tracked files for each run. The summary
goes to build/measurements/debian13.txt. Arguments for pytest replace `TESTS`.
"""

from __future__ import annotations

import re
import subprocess
import sys

from tests.support.paths import ROOT

CLEAN_DEBIAN = ROOT / "scripts/clean-debian"
TREE = ROOT / "build/debian13"
RESULT_FILE = ROOT / "build/measurements/debian13.txt"
PACKAGES = (
    "apache2",
    "ca-certificates",
    "corosync",
    "e2fsprogs",
    "iproute2",
    "kmod",
    "libapache2-mod-php",
    "lighttpd",
    "mariadb-server",
    "mount",
    "nftables",
    "pacemaker",
    "pacemaker-cli-utils",
    "php-mysql",
    "procps",
    "python3-venv",
    "resource-agents",
    "tmux",
)
TESTS = (
    "tests/cluster/terminal/test_pacemaker_tasks.py",
    "tests/cluster/pacemaker/test_false_success.py",
    "tests/cluster/pacemaker/test_backend.py",
    "tests/cluster/pacemaker/test_groups.py",
)
TEST_SCRIPT = """
HBTUI_PYTHON=/usr/bin/python3 scripts/setup venv
.venv/bin/pip install -q -r requirements-dev.lock
crm_mon --version | head -1
exec .venv/bin/python -m pytest -v "$@"
"""


def main() -> int:
    if not TREE.exists():
        subprocess.run([CLEAN_DEBIAN, "create", TREE, "trixie", *PACKAGES], check=True)
    subprocess.run([CLEAN_DEBIAN, "copy", TREE], check=True)
    argv = [str(CLEAN_DEBIAN), "run", str(TREE), "sh", "-ec", TEST_SCRIPT, "sh", *(sys.argv[1:] or TESTS)]
    lines = []
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as process:
        for line in process.stdout or ():
            print(line, end="", flush=True)
            lines.append(line)
    summary = [line for line in lines if re.match(r"Pacemaker \S+$|tests/\S+::|=+ \d+ (?:passed|failed)", line)]
    RESULT_FILE.parent.mkdir(parents=True, exist_ok=True)
    RESULT_FILE.write_text("".join(summary))
    return process.returncode


if __name__ == "__main__":
    sys.exit(main())
