"""Test against the Pacemaker and the agents of Debian 13 and unstable: `make newer-debian`. Requires root.

Nothing is installed. The packages are unpacked in build/newer-debian, and pytest runs in a mount namespace in which
they cover this machine's. Pacemaker's tools work on CIB files there, without daemons. Each run asks the mirror for the
current versions: the one in `DEBIAN_MIRROR`, or else the one from which apt gets Debian's packages.
"""

from __future__ import annotations

import argparse
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from tests.support.cluster.clean_systems import DEBIAN_KEYRING
from tests.support.paths import ROOT

WORK_DIR = ROOT / "build/newer-debian"
SUITES = ("trixie", "unstable")
# Patterns of apt-patterns(7). Debian divides each of these projects into packages differently in every release.
PACKAGES = (
    '?source-package("^pacemaker$") ?not(?name("^lib|-dev$|-doc$"))',
    '?source-package("^(resource|fence)-agents$")',
)
# These are replaced as a whole: a schema or an agent that the newer release has dropped must not show through.
REPLACED_DIRS = ("usr/share/pacemaker", "usr/lib/pacemaker", "usr/lib/ocf", "usr/share/fence")
TESTS = (
    "tests/integration/pacemaker",
    "tests/integration/admin/export",
    "tests/integration/admin/check/test_dangerous_resources.py",
    "tests/integration/admin/check/test_promotable.py",
    "tests/integration/agents/test_catalog.py",
    "tests/integration/agents/test_ocf.py",
    "tests/integration/cli/configure/test_export.py",
    "tests/integration/daemon/drivers/test_fencing.py",
    "tests/cluster/resources/test_agent_results.py",
    "tests/cluster/resources/test_shared_disk.py",
    # Its oracle is the output of Pacemaker 2.1.5, and Pacemaker 3 no longer reads the oldest of its CIBs.
    "--ignore=tests/integration/pacemaker/test_scheduler_corpus.py",
)
_ELF_MAGIC = b"\x7fELF"


def find_mirror() -> str:
    """Return the URL of the Debian mirror to use."""
    if mirror := os.environ.get("DEBIAN_MIRROR"):
        return mirror
    argv = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian", "Identifier: Packages"]
    if mirrors := subprocess.run(argv, check=True, stdout=subprocess.PIPE, text=True).stdout.split():
        return mirrors[0]
    raise SystemExit("apt knows no Debian mirror. Run `apt-get update`, or set DEBIAN_MIRROR to the URL of one.")


def download(suite: str, mirror: str, folder: Path) -> tuple[list[Path], list[Path]]:
    """Return the files of `PACKAGES`, and those of the libraries that Pacemaker's tools need.

    apt gets its own sources and state, but keeps this machine's other settings, such as a proxy.
    """
    for name in ("lists/partial", "archives/partial", "packages"):
        (folder / name).mkdir(parents=True, exist_ok=True)
    (folder / "sources.list").write_text(f"deb [signed-by={DEBIAN_KEYRING}] {mirror} {suite} main\n")
    (folder / "status").touch()
    settings = {
        "Dir::Etc::SourceList": folder / "sources.list",
        "Dir::Etc::SourceParts": os.devnull,
        "Dir::State": folder,
        "Dir::State::status": folder / "status",
        "Dir::Cache": folder,
        "APT::Sandbox::User": "root",  # apt's own user may not be able to enter the checkout
    }
    # The hooks of this machine would act on its own lists and cache.
    (folder / "apt.conf").write_text("#clear APT::Update;\n#clear DPkg;\n")
    apt = ["apt-get", "-qq", "-c", str(folder / "apt.conf"), *(f"-o{key}={value}" for key, value in settings.items())]
    subprocess.run([*apt, "update", "--error-on=any"], check=True)
    subprocess.run([*apt, "autoclean"], check=True)
    subprocess.run([*apt, "install", "--download-only", "--no-install-recommends", "pacemaker"], check=True)
    for old in (folder / "packages").iterdir():
        old.unlink()
    subprocess.run([*apt, "download", *PACKAGES], cwd=folder / "packages", check=True)
    return sorted(folder.glob("packages/*.deb")), sorted(folder.glob("archives/*lib*.deb"))


def unpack(packages: Sequence[Path], tree: Path) -> None:
    shutil.rmtree(tree, ignore_errors=True)
    for package in packages:
        subprocess.run(["dpkg-deb", "--extract", package, tree], check=True)


def wrap_programs(files: Path, libraries: Path) -> None:
    """Replace each compiled program in `files` by a script that runs it with the C library of its own release."""
    loader = next(libraries.glob("usr/lib/*/ld-linux*.so.*"))
    for path in sorted(files.rglob("*")):
        if path.is_symlink() or not path.is_file() or not os.access(path, os.X_OK):
            continue
        with path.open("rb") as file:
            if file.read(len(_ELF_MAGIC)) != _ELF_MAGIC:
                continue
        program = libraries / path.relative_to(files)
        program.parent.mkdir(parents=True, exist_ok=True)
        path.rename(program)
        command = shlex.join(map(str, [loader, "--library-path", loader.parent, program]))
        path.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        path.chmod(0o755)


def prepare(suite: str) -> Path:
    """Return the tree with the current packages of a suite, and print their versions."""
    folder = WORK_DIR / suite
    packages, libraries = download(suite, find_mirror(), folder)
    unpack(packages, folder / "files")
    unpack(libraries, folder / "libraries")
    wrap_programs(folder / "files", folder / "libraries")
    versions = dict(package.name.replace("%3a", ":").split("_")[:2] for package in packages)
    names = ("pacemaker", "resource-agents", "fence-agents")
    print(f"{suite}: {', '.join(f'{name} {versions[name]}' for name in names)}", flush=True)
    return folder / "files"


def run_with(files: Path, argv: Sequence[str]) -> int:
    """Run a command that sees these files instead of this machine's, and return its exit status."""
    mounts = [["mount", "-t", "overlay", "-o", f"lowerdir={files}/usr:/usr", "overlay", "/usr"]]
    mounts += [["mount", "--bind", str(files / name), f"/{name}"] for name in REPLACED_DIRS]
    script = "\n".join([*map(shlex.join, mounts), 'exec "$@"'])
    return subprocess.run(["unshare", "--mount", "sh", "-ec", script, "sh", *argv], cwd=ROOT, check=False).returncode


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Other arguments go to pytest.", allow_abbrev=False)
    parser.add_argument("--suite", action="append", help=f"the default is {' and '.join(SUITES)}")
    options, arguments = parser.parse_known_args()
    tests = () if any(argument.startswith("tests/") for argument in arguments) else TESTS
    pytest = [sys.executable, "-m", "pytest", "-q", "-n", "2", "--dist", "loadfile", *tests, *arguments]
    failed = [suite for suite in options.suite or SUITES if run_with(prepare(suite), pytest)]
    print(f"Failed with: {', '.join(failed)}" if failed else "Passed with every suite.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
