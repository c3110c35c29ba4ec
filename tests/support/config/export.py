"""Configurations for the tests of `hbctl config export pacemaker`."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from pathlib import Path

from hbcore.admin.export.conversion import Handover
from hbcore.admin.export.convert import PacemakerExport, export_pacemaker
from hbcore.admin.export.source import load_source
from hbcore.agents.lookup import AgentPaths
from tests.support.config.invalid_configs import BASE, write_config

PASSWORD = "correct horse"


def render_fencing(nodes: Sequence[str]) -> str:
    """Return the section of hbcore.yaml that gives each of these nodes a fence device."""
    devices = (f"  {node}: {{agent: fence_ipmilan, ip: 10.9.0.{n}}}\n" for n, node in enumerate(nodes, 1))
    return "fencing:\n" + "".join(devices)


def write_cluster(directory: Path, groups: str, yaml: str = "", *, ha_cf: str = "", nodes: int = 2) -> Path:
    """Write a configuration, with `PASSWORD` in secrets/key. `yaml` begins on line 2, and `ha_cf` on line 4."""
    names = " ".join(f"node{number}" for number in range(1, nodes + 1))
    files = {
        "ha.cf": f"node {names}\nmcast eth0 225.0.0.1 694 1 0\nping 10.0.0.254\n{ha_cf}\n",
        "authkeys": BASE["authkeys"],
        "haresources": f"{groups}\n",
        "hbcore.yaml": f"schema: 1\n{yaml}\n",
    }
    config_dir = write_config(directory / "ha.d", files)
    (config_dir / "resource.d/Filesystem").unlink()
    (config_dir / "secrets").mkdir()
    (config_dir / "secrets/key").touch(0o600)
    (config_dir / "secrets/key").write_text(f"{PASSWORD}\n")
    return config_dir


def export(
    config_dir: Path,
    handover: Handover | None = None,
    known_properties: Collection[str] = (),
    trusts_witnesses: bool = True,
) -> PacemakerExport:
    """Export with one link. Instead of this host's agents, those in `config_dir`/ocf are installed."""
    source = load_source(config_dir)
    addresses = {node: [f"10.8.0.{number}"] for number, node in enumerate(source.config.nodes, 1)}
    return export_pacemaker(
        source,
        addresses,
        handover,
        AgentPaths(config_dir, None, (), config_dir / "ocf"),
        known_properties,
        trusts_witnesses=trusts_witnesses,
    )


def install_agent(config_dir: Path, name: str, text: str = "") -> None:
    """Install ocf:heartbeat:`name` for `export`."""
    path = config_dir / "ocf/resource.d/heartbeat" / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
