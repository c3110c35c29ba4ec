"""Boot Debian 12's Linux 6.1 in QEMU and run one Python program from this repository.

The guest gets the repository's Python files and the parts of Debian's Python that the tests import. It has no disk and
no network. The kernel package is unpacked in build/kernel61, never installed, and all other files are written there
too.
"""

from __future__ import annotations

import gzip
import os
import re
import stat
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

from tests.support.paths import ROOT

CACHE = ROOT / "build/kernel61"
PACKAGE = "linux-image-cloud-amd64"
# Init starts before /proc is mounted. A relocatable interpreter may need /proc to locate its libraries.
INIT_PYTHON = "/usr/bin/python3"
# The tests import extension modules, which require the Python version of the virtual environment.
PYTHON = os.path.realpath(sys.executable)
SITE_PACKAGES = os.path.realpath(sysconfig.get_path("platlib"))  # the guest needs msgspec from the virtual environment
MODULES = ("nf_tables", "veth", "bridge", "nft_nat", "nft_chain_nat")
TIMEOUT_S = 400
_BASE_IMPORTS = "ctypes, encodings.ascii, encodings.latin_1, runpy, subprocess, sys"
_PRINT_MODULE_FILES = "print(*{m.__file__ for m in sys.modules.values() if getattr(m, '__file__', None)}, sep='\\n')"


def fetch_kernel() -> Path:
    """Return the directory of the unpacked kernel package, downloading it if necessary.

    Raises:
        subprocess.CalledProcessError: The package could not be found, downloaded or unpacked.
        LookupError: The distribution's kernel is not 6.1, so this is not Debian 12.
    """
    for cached in sorted(CACHE.glob("linux-image-6.1.*")):
        return cached
    if os.geteuid() == 0:  # the package lists may be missing, or name a kernel that the mirror no longer has
        subprocess.run(["apt-get", "-q", "update"], check=False, capture_output=True)
    depends = subprocess.run(["apt-cache", "depends", PACKAGE], check=True, capture_output=True, text=True).stdout
    match = re.search(r"Depends: (linux-image-6\.1\.\S+)", depends)
    if match is None:
        raise LookupError(f"{PACKAGE} does not provide Linux 6.1 on this system")
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as staging:
        subprocess.run(["apt-get", "-q", "download", match[1]], check=True, cwd=staging, capture_output=True)
        (package,) = Path(staging).glob("*.deb")
        subprocess.run(["dpkg-deb", "-x", package, f"{staging}/tree"], check=True)
        return Path(f"{staging}/tree").rename(CACHE / match[1])


def resolve_modules(tree: Path, wanted: Iterable[str]) -> list[Path]:
    """Return the files of the `wanted` kernel modules and their dependencies, in load order."""
    available = {path.stem.replace("-", "_"): path for path in tree.glob("lib/modules/*/kernel/**/*.ko")}
    load_order: dict[str, Path] = {}

    def add(name: str) -> None:
        path = available[name]
        depends = re.search(rb"\0depends=([^\0]*)\0", path.read_bytes())
        for dependency in depends[1].decode().split(",") if depends and depends[1] else ():
            add(dependency.replace("-", "_"))
        load_order[name] = path

    for name in wanted:
        add(name)
    return list(load_order.values())


def list_python_files(python: str, modules: str) -> set[str]:
    """Return the paths of the interpreter, of the libraries that `modules` import, and of their shared objects."""
    command = [python, "-c", f"import {_BASE_IMPORTS}, {modules}\n{_PRINT_MODULE_FILES}"]
    env = {**os.environ, "PYTHONPATH": SITE_PACKAGES}
    loaded = subprocess.run(command, check=True, capture_output=True, text=True, cwd=ROOT, env=env).stdout.splitlines()
    files = {os.path.realpath(name) for name in loaded if not name.startswith((f"{ROOT}/hbcore/", f"{ROOT}/tests/"))}
    return files | {python} | list_libraries({python} | {name for name in files if name.endswith(".so")})


def list_libraries(programs: Collection[str]) -> set[str]:
    if not programs:
        return set()
    output = subprocess.run(["ldd", *programs], check=True, capture_output=True, text=True).stdout
    return set(map(os.path.normpath, re.findall(r"(/\S+) \(0x", output)))


def build_initramfs(tree: Path, arguments: Iterable[str], programs: Collection[str]) -> bytes:
    """Return the guest's initramfs as a gzipped cpio archive in "newc" format."""
    module_paths = resolve_modules(tree, MODULES)
    files = {"init": (ROOT / "tests/tools/kernel61/init.py", 0o755)}
    host_files = list_python_files(PYTHON, "tests.tools.kernel61.suite") | set(programs) | list_libraries(programs)
    host_files |= list_python_files(INIT_PYTHON, "__future__, traceback")
    for name in host_files:
        files[name.lstrip("/")] = (Path(name), 0o755)
    for path in (*ROOT.glob("hbcore/**/*.py"), *ROOT.glob("tests/**/*.py")):
        files[f"hbtui/{path.relative_to(ROOT)}"] = (path, 0o644)
    for path in module_paths:
        files[f"lib/{path.name}"] = (path, 0o644)
    contents = {name: (path.read_bytes(), stat.S_IFREG | mode) for name, (path, mode) in files.items()}
    contents["modules"] = "".join(f"/lib/{path.name}\n" for path in module_paths).encode(), stat.S_IFREG | 0o644
    contents["arguments"] = "\n".join([PYTHON, *arguments]).encode(), stat.S_IFREG | 0o644
    contents["pythonpath"] = f"/hbtui:{SITE_PACKAGES}".encode(), stat.S_IFREG | 0o644
    directories = {str(parent) for name in contents for parent in Path(name).parents} - {"."}
    for name in sorted(directories | {"proc", "sys", "tmp", "dev"}):
        contents[name] = b"", stat.S_IFDIR | 0o755
    return gzip.compress(b"".join(_encode_cpio(contents)), compresslevel=1)


def _encode_cpio(contents: dict[str, tuple[bytes, int]]) -> Iterator[bytes]:
    for number, name in enumerate(sorted(contents), 1):  # a directory sorts before its contents
        yield _encode_cpio_entry(number, name, *contents[name])
    yield _encode_cpio_entry(0, "TRAILER!!!", b"", 0)


def _encode_cpio_entry(number: int, name: str, data: bytes, mode: int) -> bytes:
    """Encode one cpio entry: "070701", 13 fields of 8 hex digits, the name and the data.

    The name and the data are each padded to a 4-byte boundary.
    """
    fields = (number, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name) + 1, 0)
    header = b"070701" + b"".join(b"%08x" % field for field in fields) + name.encode() + b"\0"
    return header + bytes(-len(header) % 4) + data + bytes(-len(data) % 4)


def boot(arguments: Iterable[str], programs: Collection[str] = ()) -> str:
    """Run Python with `arguments` in the guest and return the console output.

    If the guest ran to completion, the output has a line "status N" with Python's exit status.

    Args:
        arguments: The interpreter's command-line arguments.
        programs: Paths of additional host programs to copy into the guest.

    Raises:
        subprocess.TimeoutExpired: The guest was still running after `TIMEOUT_S`.
    """
    tree = fetch_kernel()
    (image,) = tree.glob("boot/vmlinuz-*")
    with tempfile.NamedTemporaryFile(dir=CACHE) as archive:
        archive.write(build_initramfs(tree, arguments, programs))
        archive.flush()
        cmdline = "console=ttyS0 quiet panic=-1 mitigations=off"
        machine = ["-accel", "tcg", "-cpu", "max", "-m", "512", "-nodefaults", "-no-user-config", "-no-reboot"]
        boot_args = [
            "-display",
            "none",
            "-serial",
            "stdio",
            "-kernel",
            str(image),
            "-initrd",
            archive.name,
            "-append",
            cmdline,
        ]
        result = subprocess.run(
            ["qemu-system-x86_64", *machine, *boot_args],
            check=False,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=TIMEOUT_S,
        )
    return result.stdout.decode(errors="replace").replace("\r", "")
