"""Builds the packages: `package.py deb|rpm [VERSION]` puts one into dist/, of this tree and its pinned libraries.

Owns what lies where in them; scripts/package has their own files (docs/decisions/0028-packages.md says why it is so).
Invariant: the same commit gives the same bytes. Must not know what the programs do.
"""

from __future__ import annotations

import gzip
import hashlib
import os
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from hbcore import __version__
from hbcore.cli.install import service

TREE = Path(__file__).resolve().parents[1]
OURS = TREE / "scripts/package"
PYTHONS = ("3.11", "3.12", "3.13", "3.14")  # one package runs on each: Debian 12 and 13, Ubuntu 24.04, Red Hat 8 to 10
GLIBC = "2.28"  # Red Hat's 8; libraries are taken as their authors built them for it
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}  # the kernel's name and Debian's
ROOMS = ("hbcore", "hbtui", "screens")
PROGRAMS = {
    "hbctl": ("bin", "hbcore.cli.hbctl"),
    "hbcored": ("sbin", "hbcore.cli.hbcored"),
    "hbtui": ("bin", "hbtui.__main__"),
}
HERE = "usr/lib/hbtui"


def main(kind: str, version: str = "") -> None:
    program, package = {"deb": ("dpkg-deb", "dpkg"), "rpm": ("rpmbuild", "rpm")}[kind]
    if shutil.which(program) is None:
        sys.exit(f"This takes the program {program}: apt-get install {package}")
    place = TREE / "build/package"
    shutil.rmtree(place, ignore_errors=True)
    root = place / "root"
    packages = root / HERE / f"lib/python{PYTHONS[0]}/site-packages"
    shutil.copytree(libraries(), packages)
    for room in ROOMS:
        shutil.copytree(TREE / room, packages / room, ignore=shutil.ignore_patterns("__pycache__"))
    for python in PYTHONS[1:]:
        (root / HERE / f"lib/python{python}").symlink_to(f"python{PYTHONS[0]}")
    number, born = commit()
    version = version or __version__ + number
    own = packages / "hbcore/__init__.py"  # `hbctl status` shows which package each node runs
    own.write_text(own.read_text().replace(f'__version__ = "{__version__}"', f'__version__ = "{version}"'))
    programs(root)
    for path, text in service.render_package_files(f"/{HERE}/bin").items():
        write(root / path.lstrip("/"), text)
    for folder, mode in (("etc/ha.d/resource.d", 0o755), ("var/lib/hbcore", 0o750)):
        (root / folder).mkdir(parents=True)
        (root / folder).chmod(mode)
    (TREE / "dist").mkdir(exist_ok=True)
    made = {"deb": deb, "rpm": rpm}[kind](root, place, version, born)
    print(f"{made.relative_to(TREE)}  {made.stat().st_size >> 20} MB")


def libraries() -> Path:
    """One folder for all Pythons: what is compiled for one of them has its name, and the rest is the same for all. Kept
    as long as the lock stays as it is.
    """
    lock = (TREE / "requirements.lock").read_text()
    made = TREE / "build/libraries" / hashlib.sha256(f"{lock}{PYTHONS}".encode()).hexdigest()[:16]
    if made.exists():
        return made
    shutil.rmtree(made.parent, ignore_errors=True)
    pins = {pin.partition("==")[0]: pin for pin in re.findall(r"^\S+==.*\n(?: .*\n)*", lock, re.MULTILINE)}
    del pins["setuptools"]  # only installs a tree
    with TemporaryDirectory(dir=TREE / "build") as folder:
        whole = fetched(Path(folder), PYTHONS[0], pins)
        tag = f"cp{PYTHONS[0].replace('.', '')}"
        wheels = [path for path in whole.glob("*/WHEEL") if f"{tag}-{tag}" in path.read_text()]
        own = [path.parent.name.partition("-")[0].replace("_", "-").lower() for path in wheels]
        for python in PYTHONS[1:]:
            more = fetched(Path(folder), python, {name: pins[name] for name in own})
            for path in files(more):
                there = whole / path.relative_to(more)
                if not there.exists():
                    path.rename(there)
                elif there.read_bytes() != path.read_bytes() and path.parent.suffix != ".dist-info":
                    sys.exit(
                        f"{path.relative_to(more)} is another one for Python {python}: one folder cannot have both"
                    )
        for path in whole.glob("yaml/_yaml.*.so"):  # a copy of libyaml that nobody needs: yaml does without
            path.unlink()
        made.parent.mkdir()
        whole.rename(made)
    return made


def fetched(folder: Path, python: str, pins: Mapping[str, str]) -> Path:
    """These, by their hashes, as their authors built them for that Python."""
    lock, target, machine = folder / "lock", folder / python, platform.machine()
    lock.write_text("".join(pins.values()))
    pip = [sys.executable, "-m", "pip", "install", "-qq", "--disable-pip-version-check", "--no-deps", "--no-compile"]
    built = [f"--platform={tag}_{machine}" for tag in ("manylinux_2_28", "manylinux_2_17", "manylinux2014")]
    chosen = ["--only-binary=:all:", f"--python-version={python}", *built, f"--target={target}"]
    subprocess.run([*pip, *chosen, "--require-hashes", "-r", str(lock)], check=True)
    shutil.rmtree(target / "bin", ignore_errors=True)  # programs of theirs, for the Python that runs this
    return target


def programs(root: Path) -> None:
    """A virtual environment (PEP 405) of the system's Python, which needs no more than these two files."""
    write(root / HERE / "pyvenv.cfg", "home = /usr/bin\ninclude-system-site-packages = false\n")
    (root / HERE / "bin").mkdir()
    (root / HERE / "bin/python").symlink_to("../../../bin/python3")
    for name, (folder, module) in PROGRAMS.items():
        text = f"#!/{HERE}/bin/python -P\nimport sys\n\nfrom {module} import main\n\nsys.exit(main())\n"
        write(root / HERE / "bin" / name, text, 0o755)
        (root / "usr" / folder).mkdir(exist_ok=True)
        (root / "usr" / folder / name).symlink_to(f"../lib/hbtui/bin/{name}")
    shutil.copy(OURS / "steps", root / HERE / "steps")


def write(path: Path, text: str, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def files(folder: Path) -> Iterator[Path]:
    return (path for path in sorted(folder.rglob("*")) if path.is_symlink() or path.is_file())


def commit() -> tuple[str, int]:
    """What stands behind the version, so that a later commit is an upgrade; and when that was, in unix seconds."""
    done = subprocess.run(["git", "log", "--format=%ct"], cwd=TREE, capture_output=True, text=True, check=False)
    if not (lines := done.stdout.splitlines()):
        return "", int((TREE / "pyproject.toml").stat().st_mtime)
    return f"+{len(lines)}", int(lines[0])


def compressed(root: Path, born: int) -> None:
    """The manual as both families want it; and all as old as the commit."""
    for page in files(root / "usr/share/man"):
        Path(f"{page}.gz").write_bytes(gzip.compress(page.read_bytes(), mtime=0))
        page.unlink()
    for path in root.rglob("*"):
        os.utime(path, (born, born), follow_symlinks=False)


def filled(name: str, **values: object) -> str:
    known = {"FIRST": PYTHONS[0], "AFTER": f"3.{int(PYTHONS[-1][2:]) + 1}", "LIBC": GLIBC, **values}
    return re.sub(r"@([A-Z]+)@", lambda found: str(known[found[1]]), (OURS / name).read_text())


def deb(root: Path, place: Path, version: str, born: int) -> Path:
    architecture = ARCHITECTURES[platform.machine()]
    zsh, rotation = root / "usr/share/zsh", root / "etc/logrotate.d/hbtui"
    (zsh / "site-functions").rename(zsh / "vendor-completions")
    # Debian's package heartbeat names the same log files; logrotate would call that an error.
    rotation.write_text(rotation.read_text().replace("    missingok\n", "    missingok\n    ignoreduplicates\n"))
    documents = root / "usr/share/doc/hbtui"
    write(documents / "copyright", (OURS / "copyright").read_text())
    write(root / "usr/share/lintian/overrides/hbtui", (OURS / "overrides").read_text())
    (documents / "changelog.gz").write_bytes(gzip.compress((TREE / "CHANGELOG.md").read_bytes(), mtime=0))
    compressed(root, born)
    inside = [path for path in files(root) if not path.is_symlink()]
    sums = "".join(f"{hashlib.md5(path.read_bytes()).hexdigest()}  {path.relative_to(root)}\n" for path in inside)
    size = sum(path.lstat().st_size + 1023 >> 10 for path in inside)
    write(root / "DEBIAN/md5sums", sums)
    write(root / "DEBIAN/control", filled("control", VERSION=version, ARCHITECTURE=architecture, SIZE=size))
    write(root / "DEBIAN/conffiles", "".join(f"/{path.relative_to(root)}\n" for path in files(root / "etc")))
    write(root / "DEBIAN/triggers", (OURS / "triggers").read_text())
    for script in ("postinst", "prerm", "postrm"):
        write(root / "DEBIAN" / script, (OURS / script).read_text(), 0o755)
    made = TREE / f"dist/hbtui_{version}_{architecture}.deb"
    argv = ["dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", str(root), str(made)]
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, env={**os.environ, "SOURCE_DATE_EPOCH": str(born)})
    return made


def rpm(root: Path, place: Path, version: str, born: int) -> Path:
    compressed(root, born)
    spec = place / "hbtui.spec"
    write(spec, filled("hbtui.spec", VERSION=version, ROOT=root))
    settings = {"_topdir": place / "rpm", "_buildhost": "hbtui", "use_source_date_epoch_as_buildtime": 1}
    argv = ["rpmbuild", "-bb", "--quiet", *(f"--define={name} {value}" for name, value in settings.items()), str(spec)]
    subprocess.run(argv, check=True, env={**os.environ, "SOURCE_DATE_EPOCH": str(born)})
    (made,) = (place / "rpm/RPMS").rglob("*.rpm")
    return made.rename(TREE / "dist" / made.name)


if __name__ == "__main__":
    main(*sys.argv[1:])
