"""Run the Pacemaker tests against Debian 13's Pacemaker: `make debian13`.

A Debian 13 tree is bootstrapped once in build/debian13 and becomes the root of a private mount namespace. The summary
goes to build/measurements/debian13.txt. The tests run on the last commit. Arguments for pytest replace `TESTS`.
"""

from __future__ import annotations

import re
import subprocess
import sys

from tests.support.paths import ROOT

CHROOT = ROOT / "build/debian13"
RESULT_FILE = ROOT / "build/measurements/debian13.txt"
MIRROR = "deb http://deb.debian.org/debian trixie main"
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
    "tests/cluster/terminal/test_pacemaker.py",
    "tests/cluster/pacemaker/test_false_success.py",
    "tests/cluster/pacemaker/test_backend.py",
    "tests/cluster/pacemaker/test_groups.py",
)
ENTER_SCRIPT = """
mount --make-rprivate /
mount --bind "$0" "$0"
cd "$0"
mkdir -p old etc/ssl/certs
for file in resolv.conf hosts pip.conf ssl/certs/ca-certificates.crt; do
    [ ! -e "/etc/$file" ] || cp -L "/etc/$file" "etc/$file"
done
mount -t proc proc proc
mount --rbind /sys sys
mount --rbind /dev dev
mount -t tmpfs tmp tmp
mount -t tmpfs run run
pivot_root . old
cd /hbtui
umount -l /old
exec "$@"
"""
TEST_SCRIPT = """
HBTUI_PYTHON=/usr/bin/python3 scripts/setup venv
.venv/bin/pip install -q -r requirements-dev.lock
crm_mon --version | head -1
exec .venv/bin/python -m pytest -v "$@"
"""


def bootstrap() -> None:
    """Create the tree under another name first, so that an interrupted run is not taken for a complete one."""
    staging = CHROOT.with_suffix(".new")
    subprocess.run(["rm", "-rf", "--one-file-system", str(staging)], check=True)
    CHROOT.parent.mkdir(exist_ok=True)
    packages = f"--include={','.join(PACKAGES)}"
    subprocess.run(["mmdebstrap", "--variant=minbase", packages, "trixie", str(staging), MIRROR], check=True)
    staging.rename(CHROOT)


def main() -> int:
    if not CHROOT.exists():
        bootstrap()
    checkout = CHROOT / "hbtui"  # updated in place, which keeps its .venv
    checkout.mkdir(exist_ok=True)
    for words in (("init", "-q"), ("fetch", "-q", str(ROOT), "HEAD"), ("reset", "-q", "--hard", "FETCH_HEAD")):
        subprocess.run(["git", *words], cwd=checkout, check=True)
    enter = "unshare", "--mount", "sh", "-ec", ENTER_SCRIPT, str(CHROOT)
    argv = [*enter, "sh", "-ec", TEST_SCRIPT, "sh", *(sys.argv[1:] or TESTS)]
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
