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


def copied(folder: Path) -> Path:
    """Our code and the packages it imports, where everybody may read them, and the nodes of the lab see them."""
    folder.mkdir()
    shutil.copytree(ROOT / "hbcore", folder / "hbcore")  # with what is compiled, which nobody may write there
    for package in (msgspec, yaml, dbus_fast, cryptography):
        source = Path(str(package.__file__)).parent
        shutil.copytree(source, folder / source.name)
    backend = importlib.util.find_spec("_cffi_backend")  # of cryptography
    assert backend is not None and backend.origin is not None
    shutil.copy2(backend.origin, folder)
    return folder
