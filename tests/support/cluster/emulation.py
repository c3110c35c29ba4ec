"""Run Debian for arm64 on x86-64, under QEMU's user-mode emulator. Requires root."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support.cluster.clean_systems import SYSTEMS_DIR, bootstrap, extract
from tests.support.paths import ROOT

HANDLER = "hbtui-aarch64"


def run_on_arm64(script: str, package: Path) -> None:
    """Run a shell script on a clean Debian 12 with Python, in which `$1` is the path of a copy of `package`.

    Raises:
        CalledProcessError: One of its commands has failed.
    """
    with _emulate_arm64(), TemporaryDirectory(dir=SYSTEMS_DIR) as directory:
        base = bootstrap("bookworm-arm64", "bookworm", "python3", "--architectures=arm64", "--skip=check/qemu")
        tree = Path(directory, "tree")
        subprocess.run(["cp", "--archive", base, tree], check=True)
        subprocess.run(["install", "-D", f"--target-directory={tree}/root/hbtui", package], check=True)
        argv = ["unshare", "--net", str(ROOT / "scripts/clean-debian"), "run", str(tree)]
        subprocess.run([*argv, "sh", "-ec", script, "sh", f"./{package.name}"], stdin=subprocess.DEVNULL, check=True)


@contextmanager
def _emulate_arm64() -> Iterator[None]:
    """Let the kernel run arm64 programs while the context is active (Documentation/admin-guide/binfmt-misc.rst)."""
    qemu = extract("bookworm", "qemu-user-static")
    rule = (qemu / "usr/lib/binfmt.d/qemu-aarch64.conf").read_text().strip().split(":")
    rule[1] = HANDLER
    rule[6] = f"{qemu}{rule[6]}"  # the interpreter, which the flag F opens at once, so that it works in another root
    with TemporaryDirectory() as directory, ExitStack() as cleanup:
        subprocess.run(["mount", "-t", "binfmt_misc", "binfmt_misc", directory], check=True)
        cleanup.callback(subprocess.run, ["umount", directory], check=True)
        handler = Path(directory, HANDLER)
        if not handler.exists():  # a killed run may have left it
            Path(directory, "register").write_text(":".join(rule))
        cleanup.callback(handler.write_text, "-1")
        yield
