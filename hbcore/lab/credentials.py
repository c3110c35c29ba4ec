"""Give the lab's nodes the tunnel credentials that `hbctl cluster setup` would install."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from hbcore.config.load import HBCORE_YAML
from hbcore.config.parsers import tunnel_key
from hbcore.host.storage.secret_files import write_secret
from hbcore.paths import TUNNEL_FILES, TUNNEL_KEY, TUNNEL_PEM
from hbcore.tunnel import credentials


def provide_key(config_dirs: Sequence[Path]) -> None:
    """Write a common tunnel.key to each directory that has authkeys but no credential."""
    existing = (path.read_bytes() for directory in config_dirs for path in directory.glob(TUNNEL_KEY))
    data = next(existing, tunnel_key.generate_file().encode())
    for directory in config_dirs:
        if (directory / "authkeys").exists() and not any((directory / name).exists() for name in TUNNEL_FILES):
            write_secret(directory / TUNNEL_KEY, data)


def restrict_witness(config_dir: Path, node: str) -> None:
    """Replace a witness's tunnel.key with its certificate. Call this at boot, as the files may be edited until then."""
    paths = (config_dir / name for name in ("ha.cf", "haresources", HBCORE_YAML, TUNNEL_KEY))
    files = {path.name: path.read_bytes() for path in paths if path.is_file()}
    if bundle := credentials.derive_files(files, node.lower()).get(TUNNEL_PEM):
        write_secret(config_dir / TUNNEL_PEM, bundle)
        (config_dir / TUNNEL_KEY).unlink()
