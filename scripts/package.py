"""Build a package in dist/ from this tree and its pinned libraries: `package.py deb|rpm [VERSION]`.

This script defines the file layout; the metadata and maintainer scripts are in scripts/package. Builds are
reproducible: the same commit gives the same bytes. See docs/decisions/0028-packages.md for the design.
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
from hbcore.admin.install.components import render_package_files
from hbcore.cli.install.documentation import render_documentation

SOURCE_ROOT = Path(__file__).resolve().parents[1]
PACKAGING_DIR = SOURCE_ROOT / "scripts/package"
# One package supports all of these, which covers Debian 12 and 13, Ubuntu 24.04, and RHEL 8 to 10.
PYTHON_VERSIONS = ("3.11", "3.12", "3.13", "3.14", "3.15")
GLIBC_VERSION = "2.28"  # that of RHEL 8; the upstream wheels for it are used unmodified
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}  # kernel name to Debian name
SOURCE_PACKAGES = ("hbcore", "hbtui", "screens")
PROGRAMS = {
    "hbctl": ("bin", "hbcore.cli.hbctl"),
    "hbcored": ("sbin", "hbcore.cli.hbcored"),
    "hbtui": ("bin", "hbtui.__main__"),
}
INSTALL_DIR = "usr/lib/hbtui"


def main(kind: str, version: str = "") -> None:
    program, package = {"deb": ("dpkg-deb", "dpkg"), "rpm": ("rpmbuild", "rpm")}[kind]
    if shutil.which(program) is None:
        sys.exit(f"This takes the program {program}: apt-get install {package}")
    build_dir = SOURCE_ROOT / "build/package"
    shutil.rmtree(build_dir, ignore_errors=True)
    root = build_dir / "root"
    site_packages = root / INSTALL_DIR / f"lib/python{PYTHON_VERSIONS[0]}/site-packages"
    shutil.copytree(prepare_libraries(), site_packages)
    for name in SOURCE_PACKAGES:
        shutil.copytree(SOURCE_ROOT / name, site_packages / name, ignore=shutil.ignore_patterns("__pycache__"))
    for python in PYTHON_VERSIONS[1:]:
        (root / INSTALL_DIR / f"lib/python{python}").symlink_to(f"python{PYTHON_VERSIONS[0]}")
    suffix, commit_time = read_commit_info()
    version = version or __version__ + suffix
    init_file = site_packages / "hbcore/__init__.py"  # `hbctl status` shows which package each node runs
    init_file.write_text(init_file.read_text().replace(f'__version__ = "{__version__}"', f'__version__ = "{version}"'))
    create_launchers(root)
    for path, text in render_documentation("from the package hbtui", translated=False).items():
        write_file(root / "usr/share" / path, text)
    for path, text in render_package_files(f"/{INSTALL_DIR}/bin").items():
        write_file(root / path.lstrip("/"), text)
    for directory, mode in (("etc/ha.d/resource.d", 0o755), ("var/lib/hbcore", 0o750)):
        (root / directory).mkdir(parents=True)
        (root / directory).chmod(mode)
    (SOURCE_ROOT / "dist").mkdir(exist_ok=True)
    artifact = {"deb": build_deb, "rpm": build_rpm}[kind](root, build_dir, version, commit_time)
    print(f"{artifact.relative_to(SOURCE_ROOT)}  {artifact.stat().st_size >> 20} MB")


def prepare_libraries() -> Path:
    """Return a directory with the pinned libraries for all supported Python versions.

    One directory is enough, because extension modules have the Python version in their file name and all other files
    are identical. It is cached until requirements.lock or PYTHON_VERSIONS changes.
    """
    lock = (SOURCE_ROOT / "requirements.lock").read_text()
    cache_dir = SOURCE_ROOT / "build/libraries" / hashlib.sha256(f"{lock}{PYTHON_VERSIONS}".encode()).hexdigest()[:16]
    if cache_dir.exists():
        return cache_dir
    shutil.rmtree(cache_dir.parent, ignore_errors=True)
    pins = {pin.partition("==")[0]: pin for pin in re.findall(r"^\S+==.*\n(?: .*\n)*", lock, re.MULTILINE)}
    del pins["setuptools"]  # only needed to install from source
    (SOURCE_ROOT / "build").mkdir(exist_ok=True)
    with TemporaryDirectory(dir=SOURCE_ROOT / "build") as temp_dir:
        merged = fetch_wheels(Path(temp_dir), PYTHON_VERSIONS[0], pins)
        tag = f"cp{PYTHON_VERSIONS[0].replace('.', '')}"
        wheels = [path for path in merged.glob("*/WHEEL") if f"{tag}-{tag}" in path.read_text()]
        version_specific = [path.parent.name.partition("-")[0].replace("_", "-").lower() for path in wheels]
        for python in PYTHON_VERSIONS[1:]:
            extra = fetch_wheels(Path(temp_dir), python, {name: pins[name] for name in version_specific})
            for path in iter_files(extra):
                target = merged / path.relative_to(extra)
                if not target.exists():
                    path.rename(target)
                elif target.read_bytes() != path.read_bytes() and path.parent.suffix != ".dist-info":
                    sys.exit(
                        f"{path.relative_to(extra)} is another one for Python {python}: one folder cannot have both"
                    )
        for path in merged.glob("yaml/_yaml.*.so"):  # PyYAML works without its bundled libyaml
            path.unlink()
        cache_dir.parent.mkdir()
        merged.rename(cache_dir)
    return cache_dir


def fetch_wheels(directory: Path, python: str, pins: Mapping[str, str]) -> Path:
    """Install the pinned wheels for a Python version below `directory`, verifying their hashes, and return the path."""
    lock, target, machine = directory / "lock", directory / python, platform.machine()
    lock.write_text("".join(pins.values()))
    pip = [sys.executable, "-m", "pip", "install", "-qq", "--disable-pip-version-check", "--no-deps", "--no-compile"]
    platforms = [f"--platform={tag}_{machine}" for tag in ("manylinux_2_28", "manylinux_2_17", "manylinux2014")]
    options = ["--only-binary=:all:", f"--python-version={python}", *platforms, f"--target={target}"]
    subprocess.run([*pip, *options, "--require-hashes", "-r", str(lock)], check=True)
    shutil.rmtree(target / "bin", ignore_errors=True)  # these scripts would use the build host's interpreter
    return target


def create_launchers(root: Path) -> None:
    """Create the launchers, and a minimal virtual environment (PEP 405) on top of the system's Python.

    The environment needs only pyvenv.cfg and a link to the interpreter. The `steps` script is installed next to them.
    """
    write_file(root / INSTALL_DIR / "pyvenv.cfg", "home = /usr/bin\ninclude-system-site-packages = false\n")
    (root / INSTALL_DIR / "bin").mkdir()
    (root / INSTALL_DIR / "bin/python").symlink_to("../../../bin/python3")
    for name, (bin_dir, module) in PROGRAMS.items():
        text = f"#!/{INSTALL_DIR}/bin/python -P\nimport sys\n\nfrom {module} import main\n\nsys.exit(main())\n"
        write_file(root / INSTALL_DIR / "bin" / name, text, 0o755)
        (root / "usr" / bin_dir).mkdir(exist_ok=True)
        (root / "usr" / bin_dir / name).symlink_to(f"../lib/hbtui/bin/{name}")
    shutil.copy(PACKAGING_DIR / "steps", root / INSTALL_DIR / "steps")


def write_file(path: Path, text: str, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def iter_files(directory: Path) -> Iterator[Path]:
    return (path for path in sorted(directory.rglob("*")) if path.is_symlink() or path.is_file())


def read_commit_info() -> tuple[str, int]:
    """Return the version suffix and the time of the latest commit, in Unix seconds.

    The suffix is "+N" for N commits, so that a later commit is an upgrade. Outside a Git checkout it is "", and the
    time is that of pyproject.toml.
    """
    result = subprocess.run(
        ["git", "log", "--format=%ct"], cwd=SOURCE_ROOT, capture_output=True, text=True, check=False
    )
    if not (lines := result.stdout.splitlines()):
        return "", int((SOURCE_ROOT / "pyproject.toml").stat().st_mtime)
    return f"+{len(lines)}", int(lines[0])


def finalize_tree(root: Path, commit_time: int) -> None:
    """Compress the manual pages, as Debian and Red Hat expect, and set all file times to the commit time."""
    for page in iter_files(root / "usr/share/man"):
        Path(f"{page}.gz").write_bytes(gzip.compress(page.read_bytes(), mtime=0))
        page.unlink()
    for path in root.rglob("*"):
        os.utime(path, (commit_time, commit_time), follow_symlinks=False)


def fill_template(name: str, **values: object) -> str:
    substitutions = {
        "FIRST": PYTHON_VERSIONS[0],
        "AFTER": f"3.{int(PYTHON_VERSIONS[-1][2:]) + 1}",
        "LIBC": GLIBC_VERSION,
        **values,
    }
    return re.sub(r"@([A-Z]+)@", lambda match: str(substitutions[match[1]]), (PACKAGING_DIR / name).read_text())


def build_deb(root: Path, build_dir: Path, version: str, commit_time: int) -> Path:
    architecture = ARCHITECTURES[platform.machine()]
    zsh, logrotate = root / "usr/share/zsh", root / "etc/logrotate.d/hbtui"
    (zsh / "site-functions").rename(zsh / "vendor-completions")
    # Debian's heartbeat package rotates the same log files, which logrotate would report as an error.
    logrotate.write_text(logrotate.read_text().replace("    missingok\n", "    missingok\n    ignoreduplicates\n"))
    doc_dir = root / "usr/share/doc/hbtui"
    write_file(doc_dir / "copyright", (PACKAGING_DIR / "copyright").read_text())
    write_file(root / "usr/share/lintian/overrides/hbtui", (PACKAGING_DIR / "overrides").read_text())
    (doc_dir / "changelog.gz").write_bytes(gzip.compress((SOURCE_ROOT / "CHANGELOG.md").read_bytes(), mtime=0))
    finalize_tree(root, commit_time)
    regular_files = [path for path in iter_files(root) if not path.is_symlink()]
    sums = "".join(
        f"{hashlib.md5(path.read_bytes()).hexdigest()}  {path.relative_to(root)}\n" for path in regular_files
    )
    size = sum(path.lstat().st_size + 1023 >> 10 for path in regular_files)
    write_file(root / "DEBIAN/md5sums", sums)
    write_file(root / "DEBIAN/control", fill_template("control", VERSION=version, ARCHITECTURE=architecture, SIZE=size))
    write_file(root / "DEBIAN/conffiles", "".join(f"/{path.relative_to(root)}\n" for path in iter_files(root / "etc")))
    write_file(root / "DEBIAN/triggers", (PACKAGING_DIR / "triggers").read_text())
    for script in ("postinst", "prerm", "postrm"):
        write_file(root / "DEBIAN" / script, (PACKAGING_DIR / script).read_text(), 0o755)
    artifact = SOURCE_ROOT / f"dist/hbtui_{version}_{architecture}.deb"
    argv = ["dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", str(root), str(artifact)]
    subprocess.run(
        argv, check=True, stdout=subprocess.DEVNULL, env={**os.environ, "SOURCE_DATE_EPOCH": str(commit_time)}
    )
    return artifact


def build_rpm(root: Path, build_dir: Path, version: str, commit_time: int) -> Path:
    finalize_tree(root, commit_time)
    spec = build_dir / "hbtui.spec"
    write_file(spec, fill_template("hbtui.spec", VERSION=version, ROOT=root))
    settings = {"_topdir": build_dir / "rpm", "_buildhost": "hbtui", "use_source_date_epoch_as_buildtime": 1}
    argv = ["rpmbuild", "-bb", "--quiet", *(f"--define={name} {value}" for name, value in settings.items()), str(spec)]
    subprocess.run(argv, check=True, env={**os.environ, "SOURCE_DATE_EPOCH": str(commit_time)})
    (artifact,) = (build_dir / "rpm/RPMS").rglob("*.rpm")
    return artifact.rename(SOURCE_ROOT / "dist" / artifact.name)


if __name__ == "__main__":
    main(*sys.argv[1:])
