"""Build packages in dist/ from this tree and its pinned libraries.

    package.py deb|rpm [VERSION]   one package of the working tree
    package.py dist                a release of the last commit: wheel, sdist, both packages and their checksums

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
import stat
import subprocess
import sys
import zipfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from hbcore import __version__
from hbcore.admin.install.components import render_package_files
from hbcore.cli.install.documentation import render_documentation
from hbcore.model import heartbeat

SOURCE_ROOT = Path(__file__).resolve().parents[1]
DIST_DIR = SOURCE_ROOT / "dist"
PACKAGING_DIR = SOURCE_ROOT / "scripts/package"
# One package supports all of these, which covers Debian 12 and 13, Ubuntu 24.04, and RHEL 9 and 10.
PYTHON_VERSIONS = ("3.11", "3.12", "3.13", "3.14", "3.15")
GLIBC_VERSION = "2.28"  # that of RHEL 8; the upstream wheels for it are used unmodified
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}  # kernel name to Debian name
SOURCE_PACKAGES = ("hbcore", "hbtui", "screens")
PROGRAMS = {
    "hbctl": ("bin", "hbcore.cli.hbctl"),
    "hbcored": ("sbin", "hbcore.cli.hbcored"),
    "hbtui": ("bin", "hbtui.__main__"),
}
STATE_DIR = "var/lib/hbcore"
INSTALL_DIR = "usr/lib/hbtui"


def main(kind: str, version: str = "") -> None:
    artifacts = build_release() if kind == "dist" else [build_package(kind, version)]
    for artifact in artifacts:
        print(f"{artifact.relative_to(SOURCE_ROOT)}  {artifact.stat().st_size / 1e6:.1f} MB")


def build_release() -> list[Path]:
    """Replace the contents of dist/ with the files of a release, and return them. Exits if there are local changes."""
    if changes := run_git("status", "--porcelain"):
        sys.exit(f"A release is built from the last commit. Commit or remove these changes:\n{changes}")
    shutil.rmtree(DIST_DIR, ignore_errors=True)
    artifacts = [build_package("rpm", __version__), build_package("deb", __version__), *build_sdist_and_wheel()]
    checksums = DIST_DIR / "SHA256SUMS"
    checksums.write_text(
        "".join(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in artifacts)
    )
    return [*artifacts, checksums]


def build_sdist_and_wheel() -> tuple[Path, Path]:
    """Archive the last commit, and build the wheel from that archive.

    Unlike setuptools, `git archive` needs no list of files and is reproducible. The wheel's metadata is then added as
    PKG-INFO, which makes the archive a source distribution.
    """
    name = f"hbtui-{__version__}"
    sdist = DIST_DIR / f"{name}.tar.gz"
    archive = ["archive", f"--prefix={name}/", f"--output={sdist}"]
    run_git(*archive, "HEAD")
    __, commit_time = read_commit_info()
    pip = [sys.executable, "-Pm", "pip", "wheel", "-qq", "--disable-pip-version-check", "--no-cache-dir", "--no-deps"]
    environment = {**os.environ, "SOURCE_DATE_EPOCH": str(commit_time)}
    subprocess.run([*pip, "--no-build-isolation", f"--wheel-dir={DIST_DIR}", sdist], check=True, env=environment)
    (wheel,) = DIST_DIR.glob("*.whl")
    with zipfile.ZipFile(wheel) as contents, TemporaryDirectory() as temp_dir:
        missing = set(run_git("ls-files", *SOURCE_PACKAGES, ":!*.po").splitlines()) - set(contents.namelist())
        if missing:
            sys.exit(f"The wheel lacks {', '.join(sorted(missing))}; see package-data in pyproject.toml")
        metadata = Path(temp_dir, "PKG-INFO")
        metadata.write_bytes(contents.read(f"{name}.dist-info/METADATA"))
        run_git(*archive, f"--add-file={metadata}", "HEAD")
    return sdist, wheel


def run_git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], cwd=SOURCE_ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout


def build_package(kind: str, version: str) -> Path:
    """Build the "deb" or "rpm" package of the working tree. An empty `version` numbers it by its commit."""
    program, package = {"deb": ("dpkg-deb", "dpkg"), "rpm": ("rpmbuild", "rpm")}[kind]
    if shutil.which(program) is None:
        sys.exit(f"This takes the program {program}: apt-get install {package}")
    os.umask(0o022)  # dpkg-deb refuses a control directory with another mode
    build_dir = SOURCE_ROOT / "build/package"
    shutil.rmtree(build_dir, ignore_errors=True)
    root = build_dir / "root"
    site_packages = root / INSTALL_DIR / f"lib/python{PYTHON_VERSIONS[0]}/site-packages"
    shutil.copytree(prepare_libraries(), site_packages)
    print(f"Building the {kind} package ...", file=sys.stderr)
    for name in SOURCE_PACKAGES:
        shutil.copytree(SOURCE_ROOT / name, site_packages / name, ignore=shutil.ignore_patterns("__pycache__"))
    for python in PYTHON_VERSIONS[1:]:
        (root / INSTALL_DIR / f"lib/python{python}").symlink_to(f"python{PYTHON_VERSIONS[0]}")
    suffix, commit_time = read_commit_info()
    version = version or __version__ + suffix
    init_file = site_packages / "hbcore/__init__.py"  # `hbctl status` shows which package each node runs
    init_file.write_text(init_file.read_text().replace(f'__version__ = "{__version__}"', f'__version__ = "{version}"'))
    create_launchers(root)
    write_file(root / INSTALL_DIR / "wire-version", f"{heartbeat.VERSION}\n")  # read by the next package's preinst
    for path, text in render_documentation("from the package hbtui", translated=False).items():
        write_file(root / "usr/share" / path, text)
    for path, text in render_package_files(f"/{INSTALL_DIR}/bin").items():
        write_file(root / path.lstrip("/"), text)
    for directory in ("etc/ha.d/resource.d", STATE_DIR):
        (root / directory).mkdir(parents=True)
    DIST_DIR.mkdir(exist_ok=True)
    return {"deb": build_deb, "rpm": build_rpm}[kind](root, build_dir, version, commit_time)


def to_package_version(version: str) -> str:
    """Convert a Python version for dpkg and rpm, which sort 1.0.0~rc1 before 1.0.0, but 1.0.0rc1 after it.

    File names keep the Python version, because download sites replace the tilde, which would break SHA256SUMS.
    """
    return re.sub(r"(?<=\d)(?=(?:a|b|rc)\d)", "~", version, count=1)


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
    print(f"Fetching the libraries for Python {python} ...", file=sys.stderr)
    lock = directory / "lock"
    target = directory / python
    machine = platform.machine()
    lock.write_text("".join(pins.values()))
    pip = [sys.executable, "-Pm", "pip", "install", "-qq", "--disable-pip-version-check", "--no-deps", "--no-compile"]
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
    """Compress the manual pages, as Debian and Red Hat expect, and normalize all file times and modes.

    The modes of a checkout depend on its umask, and could let any user change what root runs.
    """
    for page in iter_files(root / "usr/share/man"):
        Path(f"{page}.gz").write_bytes(gzip.compress(page.read_bytes(), mtime=0))
        page.unlink()
    for path in root.rglob("*"):
        os.utime(path, (commit_time, commit_time), follow_symlinks=False)
        if not path.is_symlink():
            path.chmod(0o755 if path.stat().st_mode & stat.S_IXUSR else 0o644)
    (root / STATE_DIR).chmod(0o750)


def fill_template(name: str, **values: object) -> str:
    substitutions = {
        "FIRST": PYTHON_VERSIONS[0],
        "AFTER": f"3.{int(PYTHON_VERSIONS[-1][2:]) + 1}",
        "LIBC": GLIBC_VERSION,
        "WIRE": heartbeat.VERSION,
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
    control = fill_template("control", VERSION=to_package_version(version), ARCHITECTURE=architecture, SIZE=size)
    write_file(root / "DEBIAN/control", control)
    write_file(root / "DEBIAN/conffiles", "".join(f"/{path.relative_to(root)}\n" for path in iter_files(root / "etc")))
    write_file(root / "DEBIAN/triggers", (PACKAGING_DIR / "triggers").read_text())
    for script in ("preinst", "postinst", "prerm", "postrm"):
        write_file(root / "DEBIAN" / script, fill_template(script), 0o755)
    artifact = DIST_DIR / f"hbtui_{version}_{architecture}.deb"
    argv = ["dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", str(root), str(artifact)]
    subprocess.run(
        argv, check=True, stdout=subprocess.DEVNULL, env={**os.environ, "SOURCE_DATE_EPOCH": str(commit_time)}
    )
    return artifact


def build_rpm(root: Path, build_dir: Path, version: str, commit_time: int) -> Path:
    finalize_tree(root, commit_time)
    spec = build_dir / "hbtui.spec"
    preinst = fill_template("preinst")
    write_file(spec, fill_template("hbtui.spec", VERSION=to_package_version(version), ROOT=root, PREINST=preinst))
    settings = {"_topdir": build_dir / "rpm", "_buildhost": "hbtui", "use_source_date_epoch_as_buildtime": 1}
    argv = ["rpmbuild", "-bb", "--quiet", *(f"--define={name} {value}" for name, value in settings.items()), str(spec)]
    subprocess.run(argv, check=True, env={**os.environ, "SOURCE_DATE_EPOCH": str(commit_time)})
    (artifact,) = (build_dir / "rpm/RPMS").rglob("*.rpm")
    return artifact.rename(DIST_DIR / artifact.name.replace("~", ""))


if __name__ == "__main__":
    main(*sys.argv[1:])
