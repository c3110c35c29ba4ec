"""scripts/setup installs exactly the versions in the lock file, even if the package index has newer ones.

The real scripts run in a temporary project with a package index on disk. There, `asks` requires `offers[more]`, which
has a newer version than the pinned one. Both Debian 12's pip and the latest pip, which is pinned for the tests, are
covered. The index has no uv, so the setup must fall back to pip.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import os
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from pathlib import Path

import pytest

from scripts import setup
from tests.support.paths import ROOT

SITE_PACKAGES = Path(sysconfig.get_path("purelib"))
DEBIAN_PIP = "/usr/share/python-wheels/pip-23.0.1-py3-none-any.whl"
BUILD_PACKAGES = ("setuptools*", "_distutils_hack")  # copied in, so that the editable install downloads nothing
PROJECT = """[build-system]
requires = ["setuptools"]
build-backend = "setuptools.build_meta"
[project]
name = "tree"
version = "1"
dependencies = ["asks"]
[tool.setuptools]
py-modules = []
"""


def add_wheel(index: Path, name: str, version: str, *metadata: str) -> str:
    """Add a wheel with extra METADATA lines to the index (PEP 427, PEP 503), and return its lock file line."""
    info = f"{name}-{version}.dist-info"
    files = {
        f"{name}.py": f"version = '{version}'\n",
        f"{info}/METADATA": "\n".join(["Metadata-Version: 2.1", f"Name: {name}", f"Version: {version}", *metadata, ""]),
        f"{info}/WHEEL": "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    digests = {path: base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest()) for path, text in files.items()}
    record = [f"{path},sha256={digest.decode().rstrip('=')},{len(files[path])}" for path, digest in digests.items()]
    files[f"{info}/RECORD"] = "\n".join([*record, f"{info}/RECORD,,", ""])
    path = index / name / f"{name}-{version}-py3-none-any.whl"
    path.parent.mkdir(parents=True, exist_ok=True)
    with zipfile.ZipFile(path, "w") as archive:
        for member, text in files.items():
            archive.writestr(member, text)
    wheels = sorted(file.name for file in path.parent.glob("*.whl"))
    (path.parent / "index.html").write_text("".join(f'<a href="{filename}">{filename}</a>' for filename in wheels))
    return f"{name}=={version} --hash=sha256:{hashlib.sha256(path.read_bytes()).hexdigest()}"


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    """Create a project with the setup scripts and a lock file, next to a package index."""
    index, project = tmp_path / "index", tmp_path / "tree"
    extra = ("Provides-Extra: more", "Requires-Dist: extra; extra == 'more'")
    pins = [
        add_wheel(index, "asks", "1.0", "Requires-Dist: offers[more]>=1.0"),
        add_wheel(index, "offers", "1.0", *extra),
        add_wheel(index, "extra", "1.0"),
    ]
    add_wheel(index, "offers", "1.1", *extra)
    shutil.copytree(ROOT / "scripts", project / "scripts")
    shutil.copy(ROOT / ".python-version", project)
    (project / "packages.apt").touch()
    (project / "pyproject.toml").write_text(PROJECT)
    (project / "requirements.lock").write_text("\n".join(pins) + "\n")
    return project


def create_venv(tree: Path, pip: Path) -> None:
    """Create a virtual environment with `pip`, which is a wheel or a site-packages directory.

    scripts/setup reuses the environment because it is intact.
    """
    venv = tree / ".venv"
    python = "/usr/bin/python3" if pip.is_file() else sys.executable  # Debian's pip does not run on Python 3.15
    subprocess.run([python, "-m", "venv", "--without-pip", venv], check=True)
    packages = next(venv.glob("lib/python*/site-packages"))
    if pip.is_file():
        zipfile.ZipFile(pip).extractall(packages)
    for pattern in BUILD_PACKAGES if pip.is_file() else (*BUILD_PACKAGES, "pip*"):
        for source in SITE_PACKAGES.glob(pattern):
            shutil.copytree(source, packages / source.name)


@pytest.mark.parametrize(
    "pip",
    [
        pytest.param(DEBIAN_PIP, marks=pytest.mark.needs(DEBIAN_PIP)),
        pytest.param(str(SITE_PACKAGES), marks=pytest.mark.slow),
    ],
    ids=["23", "new"],
)
def test_setup_installs_pinned_versions_despite_newer_releases(tree: Path, pip: str) -> None:
    create_venv(tree, Path(pip))
    inherited = {key: value for key, value in os.environ.items() if not key.startswith("PIP_")}
    env = {**inherited, "PIP_CONFIG_FILE": os.devnull, "PIP_INDEX_URL": (tree.parent / "index").as_uri()}
    (tree.parent / "pip.py").write_text("raise SystemExit('imported from the working directory')")
    argv = [str(tree / "scripts/setup"), "venv"]
    result = subprocess.run(argv, cwd=tree.parent, env=env, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    assert "WARNING" not in result.stdout + result.stderr
    program = "import asks, offers, extra; print(asks.version, offers.version, extra.version)"
    versions = subprocess.run([tree / ".venv/bin/python", "-c", program], capture_output=True, text=True, check=True)
    assert versions.stdout == "1.0 1.0 1.0\n"


def test_uv_gets_the_index_and_certificates_that_pip_would_use() -> None:
    config = [":env:.index-url='https://a/?b=c'", "global.index-url='https://other'", "install.cert='/ca.pem'"]
    assert setup.build_uv_environment({"UV_INDEX": "https://other"}, config) == {
        "UV_DEFAULT_INDEX": "https://a/?b=c",
        "SSL_CERT_FILE": "/ca.pem",
        "VIRTUAL_ENV": str(setup.VENV),
    }


def test_uv_is_not_used_if_pip_must_stay_offline() -> None:
    assert setup.build_uv_environment({}, ["global.no-index='true'"]) is None


def test_pcs_is_installed_for_benchmarks_but_not_for_ci() -> None:
    levels = [level for level in setup.LEVELS if any(package.name == "pcs" for package in setup.list_packages(level))]
    assert levels == ["bench", "test-all"]


def test_network_manager_is_masked_before_it_is_installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    targets = []

    def run_step(argv: list[str], *_: object) -> None:
        if "--no-download" in argv:
            targets.append(os.readlink(tmp_path / "NetworkManager.service"))

    monkeypatch.setattr(setup, "UNIT_DIR", tmp_path)
    monkeypatch.setattr(setup, "inhibit_service_start", contextlib.nullcontext)
    monkeypatch.setattr(setup, "run_step", run_step)
    setup.install_apt_packages(["network-manager"], "")
    assert targets == [os.devnull]
