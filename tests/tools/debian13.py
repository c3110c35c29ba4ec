"""Run the Pacemaker tests against Debian 13's Pacemaker: `make debian13`.

A Debian 13 tree is bootstrapped once in build/debian13 and becomes the root of a private mount namespace. The summary
goes to build/measurements/debian13.txt.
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
TESTS = ("tests/cluster/pacemaker/test_backend.py", "tests/cluster/pacemaker/test_groups.py")
TERMINAL_TEST = "tests/cluster/terminal/test_pacemaker.py"  # builds the tutorial's site through the TUI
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
.venv/bin/python -m pytest -q -m "not slow" "$@" || failed=1
.venv/bin/python -m pytest -q "$0" || failed=1
exit "${failed:-0}"
"""


def main() -> int:
    if not (CHROOT / "usr/sbin/pacemakerd").exists():
        CHROOT.parent.mkdir(exist_ok=True)
        packages = f"--include={','.join(PACKAGES)}"
        subprocess.run(["mmdebstrap", "--variant=minbase", packages, "trixie", str(CHROOT), MIRROR], check=True)
    subprocess.run(["rm", "-rf", str(CHROOT / "hbtui")], check=True)
    subprocess.run(["git", "clone", "-q", str(ROOT), str(CHROOT / "hbtui")], check=True)
    argv = [
        "unshare",
        "--mount",
        "sh",
        "-ec",
        ENTER_SCRIPT,
        str(CHROOT),
        "sh",
        "-ec",
        TEST_SCRIPT,
        TERMINAL_TEST,
        *TESTS,
    ]
    result = subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=False)
    summary_lines = re.findall(r"^(?:Pacemaker \S+|tests/.*|\d+ (?:passed|failed).*|FAILED.*)$", result.stdout, re.M)
    text = "\n".join(summary_lines) + "\n"
    RESULT_FILE.parent.mkdir(parents=True, exist_ok=True)
    RESULT_FILE.write_text(text)
    print(text if result.returncode == 0 else result.stdout)
    return result.returncode


if __name__ == "__main__":
    sys.exit(main())
