"""Build the container image as an archive in dist/: `python -m scripts.image`. Requires root, mmdebstrap and Buildah.

The image is the Debian package on a minimal Debian. That is bootstrapped instead of pulled, so the build needs no
registry, and every file comes from a signed package or a pinned wheel. See docs/design/processes.md#container-image.
"""

from __future__ import annotations

import argparse
import gzip
import hashlib
import platform
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from tempfile import TemporaryDirectory

from hbcore import __version__
from scripts import package

IMAGE_DIR = package.SOURCE_ROOT / "scripts/image"
NAME = "localhost/hbtui"  # Podman gives an unqualified name this prefix, and Docker does not
SUITE = "trixie"
SOURCES = (
    f"deb http://deb.debian.org/debian {SUITE} main",
    f"deb http://deb.debian.org/debian-security {SUITE}-security main",
)
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"  # which apt on Ubuntu does not trust by itself
PACKAGES = (
    "python3",
    "libstdc++6",
    "passwd",
    "ca-certificates",  # health checks and alerts over TLS
    "nftables",  # hbctl reads the host's firewall with it
    "iproute2",
    "procps",
    "nano",  # `hbctl config edit`
)
DPKG_OPTIONS = (
    "force-unsafe-io",
    # The licenses stay, and so does hbtui's manual, which its messages cite.
    "path-exclude=/usr/share/man/*",
    "path-exclude=/usr/share/locale/*",
    "path-exclude=/usr/share/doc/*",
    "path-include=/usr/share/doc/*/copyright",
    "path-include=/usr/share/doc/hbtui/*",
)
MAX_BYTES = 120_000_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--released", action="store_true", help="add the image to the files of `make dist`")
    source.add_argument("--package", type=Path, help="use this Debian package instead of the working tree")
    source.add_argument("--push", metavar="REPOSITORY", help="build nothing, but upload the image of --released")
    options = parser.parse_args()
    architecture = package.resolve_architecture(platform.machine())
    if options.push:
        push_image(to_archive_path(__version__, architecture), f"{options.push}:{__version__}")
        return
    if options.released:
        deb = package.DIST_DIR / package.to_file_name("deb", architecture, __version__)
    else:
        deb = options.package or package.build_package("deb", architecture, "")
    if not deb.is_file():
        sys.exit(f"{deb} does not exist. `make dist` builds the packages of a release.")
    archive = build_image(deb.absolute(), architecture)
    if options.released:
        add_checksum(archive)
    print(f"{archive.relative_to(package.SOURCE_ROOT)}  {archive.stat().st_size / 1e6:.1f} MB")


def build_image(deb: Path, architecture: str) -> Path:
    """Return the compressed archive of an image with this package, for `podman load` or `docker load`."""
    version = read_version(deb)
    name = f"{NAME}:{version.replace('+', '-')}"  # a tag cannot have a plus sign
    archive = to_archive_path(version, architecture)
    print(f"Building the image {name} ...", file=sys.stderr)
    for directory in (package.DIST_DIR, package.SOURCE_ROOT / "build"):
        directory.mkdir(exist_ok=True)
    with TemporaryDirectory(dir=package.SOURCE_ROOT / "build") as temp_dir:
        context = Path(temp_dir, "context")
        context.mkdir()
        bootstrap_root(deb, context / "root.tar")
        buildah = build_buildah_argv(temp_dir)
        labels = [f"--label=org.opencontainers.image.{key}={value}" for key, value in list_labels(version).items()]
        # The OCI format has no HEALTHCHECK.
        build = ["build", "--quiet", "--format=docker", f"--file={IMAGE_DIR}/Containerfile", f"--tag={name}", *labels]
        subprocess.run([*buildah, *build, context], check=True, stdout=subprocess.DEVNULL)
        subprocess.run([*buildah, "push", "--quiet", name, f"docker-archive:{temp_dir}/image.tar:{name}"], check=True)
        with open(f"{temp_dir}/image.tar", "rb") as source, gzip.GzipFile(archive, "wb", 6, mtime=0) as target:
            shutil.copyfileobj(source, target)
    if (size := archive.stat().st_size) > MAX_BYTES:
        sys.exit(f"{archive} has {size / 1e6:.1f} MB, and the limit is {MAX_BYTES / 1e6:.0f} MB.")
    return archive


def push_image(archive: Path, name: str) -> None:
    """Upload the image in an archive to a registry, under a name that includes the tag."""
    with TemporaryDirectory() as temp_dir:
        # The Buildah and Podman of Debian 12 fail to read a compressed archive: "invalid tar header".
        with gzip.open(archive) as source, open(f"{temp_dir}/image.tar", "wb") as target:
            shutil.copyfileobj(source, target)
        buildah = build_buildah_argv(temp_dir)
        pull = [*buildah, "pull", "--quiet", f"docker-archive:{temp_dir}/image.tar"]
        image_id = subprocess.run(pull, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
        subprocess.run([*buildah, "push", image_id, f"docker://{name}"], check=True)


def build_buildah_argv(directory: str) -> list[str]:
    """Return the command for a Buildah that has its own store, and so leaves nothing in that of the host."""
    return ["buildah", f"--root={directory}/store", f"--runroot={directory}/run", "--storage-driver=vfs"]


def to_archive_path(version: str, architecture: str) -> Path:
    return package.DIST_DIR / f"hbtui-image-{version}-{architecture}.tar.gz"


def read_version(deb: Path) -> str:
    """Return the version of a package, as Python writes it."""
    argv = ["dpkg-deb", "--field", str(deb), "Version"]
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True).stdout.strip().replace("~", "")


def bootstrap_root(deb: Path, tarball: Path) -> None:
    argv = ["mmdebstrap", "--quiet", "--variant=apt", f"--keyring={KEYRING}", f"--include={','.join(PACKAGES)}"]
    argv += [f"--dpkgopt={option}" for option in DPKG_OPTIONS]
    # The hooks are shell commands, so they get the paths from the environment.
    argv.append('--customize-hook=cp "$DEB" "$1/tmp/hbtui.deb" && chroot "$1" sh <"$CUSTOMIZE"')
    environment = ["env", f"DEB={deb}", f"CUSTOMIZE={IMAGE_DIR}/customize"]
    subprocess.run([*environment, *argv, SUITE, tarball, *SOURCES], check=True, stdout=sys.stderr)


def list_labels(version: str) -> dict[str, str]:
    """Return the annotations of the OCI image specification, without their prefix."""
    project = tomllib.loads((package.SOURCE_ROOT / "pyproject.toml").read_text())["project"]
    return {
        "title": project["name"],
        "description": project["description"],
        "source": project["urls"]["Homepage"],
        "version": version,
    }


def add_checksum(archive: Path) -> None:
    """List the archive in SHA256SUMS, whose files `make publish` uploads."""
    checksums = package.DIST_DIR / "SHA256SUMS"
    lines = [line for line in checksums.read_text().splitlines() if not line.endswith(archive.name)]
    lines.append(f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}")
    checksums.write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    main()
