"""The set-up installs exactly what the lock file pins, whatever newer versions the package index has.

The real scripts in a tree of their own, beside a package index on disk: `asks` needs `offers[more]`, of which the index
has a newer version that the lock file does not know. Both pips are tried that a user may meet: Debian 12's own, and the
newest one, which is pinned for the tests.
"""

from __future__ import annotations

import base64
import hashlib
import os
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from pathlib import Path

import pytest

from tests.support.paths import ROOT

OURS = Path(sysconfig.get_path("purelib"))
DEBIANS = "/usr/share/python-wheels/pip-23.0.1-py3-none-any.whl"
BUILDS = ("setuptools*", "_distutils_hack")  # what makes the editable install: nothing else may have to be fetched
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


def wheel(index: Path, name: str, version: str, *more: str) -> str:
    """Puts a package into the index (PEP 427, PEP 503); its line for a lock file. `more`: lines of its METADATA."""
    info = f"{name}-{version}.dist-info"
    files = {
        f"{name}.py": f"version = '{version}'\n",
        f"{info}/METADATA": "\n".join(["Metadata-Version: 2.1", f"Name: {name}", f"Version: {version}", *more, ""]),
        f"{info}/WHEEL": "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    digests = {path: base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest()) for path, text in files.items()}
    record = [f"{path},sha256={digest.decode().rstrip('=')},{len(files[path])}" for path, digest in digests.items()]
    files[f"{info}/RECORD"] = "\n".join([*record, f"{info}/RECORD,,", ""])
    path = index / name / f"{name}-{version}-py3-none-any.whl"
    path.parent.mkdir(parents=True, exist_ok=True)
    with zipfile.ZipFile(path, "w") as archive:
        for place, text in files.items():
            archive.writestr(place, text)
    wheels = sorted(file.name for file in path.parent.glob("*.whl"))
    (path.parent / "index.html").write_text("".join(f'<a href="{one}">{one}</a>' for one in wheels))
    return f"{name}=={version} --hash=sha256:{hashlib.sha256(path.read_bytes()).hexdigest()}"


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    """A project with our set-up, its lock file, and the index that it names."""
    index, made = tmp_path / "index", tmp_path / "tree"
    extra = ("Provides-Extra: more", "Requires-Dist: extra; extra == 'more'")
    pins = [
        wheel(index, "asks", "1.0", "Requires-Dist: offers[more]>=1.0"),
        wheel(index, "offers", "1.0", *extra),
        wheel(index, "extra", "1.0"),
    ]
    wheel(index, "offers", "1.1", *extra)
    shutil.copytree(ROOT / "scripts", made / "scripts")
    (made / "packages.apt").touch()
    (made / "pyproject.toml").write_text(PROJECT)
    (made / "requirements.lock").write_text("\n".join(pins) + "\n")
    return made


def environment(tree: Path, pip: Path) -> None:
    """A virtual environment with this pip: a wheel, or a folder of packages. The set-up keeps it, since it is sound."""
    place = tree / ".venv"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", place], check=True)
    packages = next(place.glob("lib/python*/site-packages"))
    if pip.is_file():
        zipfile.ZipFile(pip).extractall(packages)
    for pattern in BUILDS if pip.is_file() else (*BUILDS, "pip*"):
        for found in OURS.glob(pattern):
            shutil.copytree(found, packages / found.name)


@pytest.mark.parametrize(
    "pip",
    [pytest.param(DEBIANS, marks=pytest.mark.needs(DEBIANS)), pytest.param(str(OURS), marks=pytest.mark.slow)],
    ids=["23", "new"],
)
def test_a_newer_release_of_a_package_changes_nothing(tree: Path, pip: str) -> None:
    environment(tree, Path(pip))
    keep = {key: value for key, value in os.environ.items() if not key.startswith("PIP_")}
    env = {**keep, "PIP_CONFIG_FILE": os.devnull, "PIP_INDEX_URL": (tree.parent / "index").as_uri()}
    done = subprocess.run([tree / "scripts/setup", "venv"], env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert "WARNING" not in done.stdout + done.stderr
    ask = "import asks, offers, extra; print(asks.version, offers.version, extra.version)"
    said = subprocess.run([tree / ".venv/bin/python", "-c", ask], capture_output=True, text=True, check=True)
    assert said.stdout == "1.0 1.0 1.0\n"
