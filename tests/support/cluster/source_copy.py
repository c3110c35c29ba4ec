"""Copy the source for tests that run as another user, who may not have access to the checkout."""

from __future__ import annotations

import importlib.util
import shutil
from pathlib import Path

import click
import cryptography
import dbus_fast
import msgspec
import pyroute2
import yaml

from tests.support.paths import ROOT


def copy_source(directory: Path) -> Path:
    """Copy hbcore and its dependencies to `directory`, which that user and the lab's nodes must be able to read."""
    directory.mkdir()
    shutil.copytree(ROOT / "hbcore", directory / "hbcore")  # including bytecode, which the other user cannot write
    for package in (click, msgspec, yaml, dbus_fast, cryptography, pyroute2):
        source = Path(str(package.__file__)).parent
        shutil.copytree(source, directory / source.name)
    backend = importlib.util.find_spec("_cffi_backend")  # needed by cryptography
    assert backend is not None and backend.origin is not None
    shutil.copy2(backend.origin, directory)
    return directory
