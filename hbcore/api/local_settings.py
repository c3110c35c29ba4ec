"""Describe the parts of a configuration that decide how a node may switch to another one."""

from __future__ import annotations

from msgspec.structs import asdict

from hbcore.api.schema.status import ConfiguredLink, LocalSettings
from hbcore.model.config import ClusterConfig


def build_local_settings(config: ClusterConfig) -> LocalSettings:
    return LocalSettings(
        digest=f"{config.local_digest():08x}",
        timers=asdict(config.timing),
        links=[
            ConfiguredLink(name=link.name, directive=link.directive, port=link.port, baud=link.baud)
            for link in config.links
        ],
        pings=list(config.pings),
        watchdog=config.watchdog,
    )
