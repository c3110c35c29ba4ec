"""Build packages in dist/ from this tree and its pinned libraries: `python -m scripts.package`.

This script defines the file layout; the metadata and maintainer scripts are in scripts/package. Builds are
reproducible: the same commit gives the same bytes. See docs/design/processes.md#packages for the design.
"""

from __future__ import annotations

import argparse
import gzip
import hashlib
import os
import platform
import re
import shutil
import stat
import subprocess
import sys
import time
import tomllib
import zipfile
from collections.abc import Iterator, Mapping
from email.utils import formatdate
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from hbcore import __version__
from hbcore.admin.install.components import render_package_files
from hbcore.cli.install.documentation import render_documentation
from hbcore.messages.packages import PackageNames
from hbcore.model import heartbeat
from scripts import package_docs

SOURCE_ROOT = Path(__file__).resolve().parents[1]
DIST_DIR = SOURCE_ROOT / "dist"
PACKAGING_DIR = SOURCE_ROOT / "scripts/package"
# One package supports all of these, which covers Debian 12 and 13, Ubuntu 24.04, and RHEL 9 and 10.
PYTHON_VERSIONS = ("3.11", "3.12", "3.13", "3.14", "3.15")
GLIBC_VERSION = "2.28"  # that of RHEL 8; the upstream wheels for it are used unmodified
ARCHITECTURES = {"amd64": "x86_64", "arm64": "aarch64"}  # Debian's name to that of the kernel, RPM and wheels
BUILD_TOOLS = {
    "deb": ("dpkg-deb", PackageNames("dpkg", "dpkg", "dpkg, from EPEL")),
    "rpm": ("rpmbuild", PackageNames("rpm", "rpm", "rpm-build")),
}
SOURCE_PACKAGES = ("hbcore", "hbtui", "screens")
PROGRAMS = {
    "hbctl": ("bin", "hbcore.cli.hbctl"),
    "hbcored": ("sbin", "hbcore.cli.hbcored"),
    "hbtui": ("bin", "hbtui.__main__"),
}
STATE_DIR = "var/lib/hbcore"
INSTALL_DIR = "usr/lib/hbtui"


class Build(NamedTuple):
    """The files of a package, and what describes them.

    Attributes:
        root: The tree to pack. Its parent is a directory for other temporary files.
        version: The version, as Python writes it.
        architecture: A key of `ARCHITECTURES`.
        commit_time: The time of all files, in Unix seconds.
        libraries: The bundled libraries.
    """

    root: Path
    version: str
    architecture: str
    commit_time: int
    libraries: list[package_docs.Library]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    for kind in BUILD_TOOLS:
        command = commands.add_parser(kind, help="build one package of the working tree")
        command.add_argument("--architecture", default=platform.machine(), help="amd64 or arm64 (default: this host's)")
        command.add_argument("--version", default="", help="default: numbered by the commit")
    commands.add_parser("dist", help="build a release of the last commit")
    commands.add_parser("check-tag", help="fail unless a tag names this version and commit").add_argument("tag")
    options = parser.parse_args()
    if options.command == "check-tag":
        check_tag(options.tag)
        return
    if options.command == "dist":
        artifacts = build_release()
    else:
        artifacts = [build_package(options.command, resolve_architecture(options.architecture), options.version)]
    for artifact in artifacts:
        print(f"{artifact.relative_to(SOURCE_ROOT)}  {artifact.stat().st_size / 1e6:.1f} MB")


def resolve_architecture(name: str) -> str:
    """Return Debian's name of an architecture, given either name. Exits if there are no packages for it."""
    for architecture, machine in ARCHITECTURES.items():
        if name in (architecture, machine):
            return architecture
    sys.exit(
        f"There is no package for the architecture {name}. To build for another machine, add "
        f"ARGS=--architecture=NAME, with {' or '.join(ARCHITECTURES)}. Other 64-bit systems can install from source."
    )


def check_tag(tag: str) -> None:
    """Exit unless `tag` is "v" followed by the version, and is a tag of the last commit."""
    if tag != f"v{__version__}":
        sys.exit(f"The tag is '{tag}', but the version in hbcore/__init__.py needs TAG=v{__version__}.")
    if tag not in run_git("tag", "--points-at=HEAD").split():
        sys.exit(f"The last commit does not have the tag {tag}.")


def build_release() -> list[Path]:
    """Replace the contents of dist/ with the files of a release, and return them. Exits if there are local changes."""
    if changes := run_git("status", "--porcelain"):
        sys.exit(f"A release is built from the last commit. Commit or remove these changes:\n{changes}")
    shutil.rmtree(DIST_DIR, ignore_errors=True)
    artifacts = [
        build_package(kind, architecture, __version__) for architecture in ARCHITECTURES for kind in BUILD_TOOLS
    ]
    artifacts += build_sdist_and_wheel()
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


def build_package(kind: str, architecture: str, version: str) -> Path:
    """Build the "deb" or "rpm" package of the working tree. An empty `version` numbers it by its commit."""
    program, packages = BUILD_TOOLS[kind]
    if shutil.which(program) is None:
        sys.exit(f"{program} is missing. Install its package ({packages}).")
    os.umask(0o022)  # dpkg-deb refuses a control directory with another mode
    build_dir = SOURCE_ROOT / "build/package"
    shutil.rmtree(build_dir, ignore_errors=True)
    root = build_dir / "root"
    site_packages = root / INSTALL_DIR / f"lib/python{PYTHON_VERSIONS[0]}/site-packages"
    shutil.copytree(prepare_libraries(architecture), site_packages)
    print(f"Building the {kind} package for {architecture} ...", file=sys.stderr)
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
    documentation = render_documentation("from the package hbtui", translated=False)
    for path, text in (documentation | package_docs.render_manual_pages()).items():
        write_file(root / "usr/share" / path, text)
    package_docs.copy_guides(root)
    libraries = package_docs.list_libraries(site_packages)
    package_docs.copy_licenses(libraries, root)
    for path, text in render_package_files(f"/{INSTALL_DIR}/bin").items():
        write_file(root / path.lstrip("/"), text)
    for directory in ("etc/ha.d/resource.d", STATE_DIR):
        (root / directory).mkdir(parents=True)
    DIST_DIR.mkdir(exist_ok=True)
    build = Build(root, version, architecture, commit_time, libraries)
    return build_deb(build) if kind == "deb" else build_rpm(build)


def to_file_name(kind: str, architecture: str, version: str) -> str:
    """Return the name of a "deb" or "rpm" package in dist/.

    It keeps the Python version, because download sites replace a tilde, which would break SHA256SUMS.
    """
    if kind == "deb":
        return f"hbtui_{version}_{architecture}.deb"
    return f"hbtui-{version}-1.{ARCHITECTURES[architecture]}.rpm"


def to_package_version(version: str) -> str:
    """Convert a Python version for dpkg and rpm, which sort 1.0.0~rc1 before 1.0.0, but 1.0.0rc1 after it."""
    return re.sub(r"(?<=\d)(?=(?:a|b|rc)\d)", "~", version, count=1)


def prepare_libraries(architecture: str) -> Path:
    """Return a directory with the pinned libraries for all supported Python versions.

    One directory is enough, because extension modules have the Python version in their file name and all other files
    are identical. It is cached until requirements.lock or PYTHON_VERSIONS changes.
    """
    lock = (SOURCE_ROOT / "requirements.lock").read_text()
    digest = hashlib.sha256(f"{lock}{PYTHON_VERSIONS}".encode()).hexdigest()[:16]
    cache_dir = SOURCE_ROOT / "build/libraries" / architecture / digest
    if cache_dir.exists():
        return cache_dir
    shutil.rmtree(cache_dir.parent, ignore_errors=True)
    pins = {pin.partition("==")[0]: pin for pin in re.findall(r"^\S+==.*\n(?: .*\n)*", lock, re.MULTILINE)}
    del pins["setuptools"]  # only needed to install from source
    (SOURCE_ROOT / "build").mkdir(exist_ok=True)
    with TemporaryDirectory(dir=SOURCE_ROOT / "build") as temp_dir:
        merged = fetch_wheels(Path(temp_dir), architecture, PYTHON_VERSIONS[0], pins)
        tag = f"cp{PYTHON_VERSIONS[0].replace('.', '')}"
        wheels = [path for path in merged.glob("*/WHEEL") if f"{tag}-{tag}" in path.read_text()]
        version_specific = [path.parent.name.partition("-")[0].replace("_", "-").lower() for path in wheels]
        for python in PYTHON_VERSIONS[1:]:
            extra = fetch_wheels(Path(temp_dir), architecture, python, {name: pins[name] for name in version_specific})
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
        cache_dir.parent.mkdir(parents=True)
        merged.rename(cache_dir)
    return cache_dir


def fetch_wheels(directory: Path, architecture: str, python: str, pins: Mapping[str, str]) -> Path:
    """Install the pinned wheels for a Python version below `directory`, verifying their hashes, and return the path."""
    print(f"Fetching the libraries for Python {python} on {architecture} ...", file=sys.stderr)
    lock = directory / "lock"
    target = directory / python
    machine = ARCHITECTURES[architecture]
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
    """Return a file of scripts/package with each @NAME@ filled in. The owner's details come from pyproject.toml."""
    project = tomllib.loads((SOURCE_ROOT / "pyproject.toml").read_text())["project"]
    substitutions = {
        "URL": project["urls"]["Homepage"],
        "MAINTAINER": "{name} <{email}>".format_map(project["maintainers"][0]),
        "AUTHORS": ", ".join(author["name"] for author in project["authors"]),
        "FIRST": PYTHON_VERSIONS[0],
        "AFTER": f"3.{int(PYTHON_VERSIONS[-1][2:]) + 1}",
        "LIBC": GLIBC_VERSION,
        "WIRE": heartbeat.VERSION,
        **values,
    }
    return re.sub(r"@([A-Z]+)@", lambda match: str(substitutions[match[1]]), (PACKAGING_DIR / name).read_text())


def build_deb(build: Build) -> Path:
    root = build.root
    zsh = root / "usr/share/zsh"
    (zsh / "site-functions").rename(zsh / "vendor-completions")
    # Debian's heartbeat package rotates the same log files, which logrotate would report as an error.
    logrotate = root / "etc/logrotate.d/hbtui"
    logrotate.write_text(logrotate.read_text().replace("    missingok\n", "    missingok\n    ignoreduplicates\n"))
    doc_dir = root / package_docs.DOC_DIR
    stanzas = [package_docs.render_copyright(library, root) for library in build.libraries]
    header = fill_template("copyright", YEAR=time.gmtime(build.commit_time).tm_year)
    write_file(doc_dir / "copyright", "\n".join([header, *stanzas]))
    write_file(root / "usr/share/lintian/overrides/hbtui", (PACKAGING_DIR / "overrides").read_text())
    version = to_package_version(build.version)
    changelog = fill_template("changelog", VERSION=version, DATE=formatdate(build.commit_time))
    (doc_dir / "changelog.gz").write_bytes(gzip.compress(changelog.encode(), mtime=0))
    finalize_tree(root, build.commit_time)
    regular_files = [path for path in iter_files(root) if not path.is_symlink()]
    sums = "".join(
        f"{hashlib.md5(path.read_bytes()).hexdigest()}  {path.relative_to(root)}\n" for path in regular_files
    )
    size = sum(path.lstat().st_size + 1023 >> 10 for path in regular_files)
    write_file(root / "DEBIAN/md5sums", sums)
    control = fill_template("control", VERSION=version, ARCHITECTURE=build.architecture, SIZE=size)
    write_file(root / "DEBIAN/control", control)
    write_file(root / "DEBIAN/conffiles", "".join(f"/{path.relative_to(root)}\n" for path in iter_files(root / "etc")))
    write_file(root / "DEBIAN/triggers", (PACKAGING_DIR / "triggers").read_text())
    for script in ("preinst", "postinst", "prerm", "postrm"):
        write_file(root / "DEBIAN" / script, fill_template(script), 0o755)
    artifact = DIST_DIR / to_file_name("deb", build.architecture, build.version)
    argv = ["dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", str(root), str(artifact)]
    environment = {**os.environ, "SOURCE_DATE_EPOCH": str(build.commit_time)}
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, env=environment)
    return artifact


def build_rpm(build: Build) -> Path:
    finalize_tree(build.root, build.commit_time)
    build_dir = build.root.parent
    spec = build_dir / "hbtui.spec"
    text = fill_template(
        "hbtui.spec",
        VERSION=to_package_version(build.version),
        LICENSES=package_docs.join_licenses(library.license for library in build.libraries),
        ROOT=build.root,
        PREINST=fill_template("preinst"),
    )
    write_file(spec, text)
    settings = {"_topdir": build_dir / "rpm", "_buildhost": "hbtui", "use_source_date_epoch_as_buildtime": 1}
    argv = ["rpmbuild", "-bb", "--quiet", f"--target={ARCHITECTURES[build.architecture]}-linux", str(spec)]
    argv += [f"--define={name} {value}" for name, value in settings.items()]
    environment = {**os.environ, "SOURCE_DATE_EPOCH": str(build.commit_time)}
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, env=environment)
    (artifact,) = (build_dir / "rpm/RPMS").rglob("*.rpm")
    return artifact.rename(DIST_DIR / to_file_name("rpm", build.architecture, build.version))


if __name__ == "__main__":
    main()
