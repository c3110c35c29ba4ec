"""The code for another user: where the tests run from may be closed to him."""

from __future__ import annotations

import importlib.util
import shutil
from pathlib import Path

import cryptography
import dbus_fast
import msgspec
import yaml

from tests.support.paths import ROOT


def copy_source(directory: Path) -> Path:
    """Our code and the packages it imports, where everybody may read them, and the nodes of the lab see them."""
    directory.mkdir()
    shutil.copytree(ROOT / "hbcore", directory / "hbcore")  # with what is compiled, which nobody may write there
    for package in (msgspec, yaml, dbus_fast, cryptography):
        source = Path(str(package.__file__)).parent
        shutil.copytree(source, directory / source.name)
    backend = importlib.util.find_spec("_cffi_backend")  # of cryptography
    assert backend is not None and backend.origin is not None
    shutil.copy2(backend.origin, directory)
    return directory
