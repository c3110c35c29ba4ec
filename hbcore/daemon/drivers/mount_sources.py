"""Verify that what is mounted on a resource's directory is that resource (docs/design/storage.md#mounting).

systemd and `mount_helper` take any mount there for their own. A mistake here would stop a healthy service, so only a
mount that hbcored has not made is compared, and every doubt leaves the operation's result.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path

from hbcore.config.mounts import SHARE_PORTS, is_bind_mount, split_share
from hbcore.host.process.run import capture_output
from hbcore.host.procfs import MountEntry, read_text
from hbcore.model.config import Resource, is_network_share

RESOLVE_TIMEOUT_S = 5.0


class AcceptedMounts:
    """The mount that each resource has made or was found to have. Files in `directory` outlive the daemon."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def has(self, resource: Resource, mount: MountEntry) -> bool:
        return read_text(self._directory / resource.instance_name) == _identify(resource, mount)

    def add(self, resource: Resource, mount: MountEntry) -> None:
        with suppress(OSError):  # it is then compared again
            self._directory.parent.mkdir(mode=0o700, exist_ok=True)
            self._directory.mkdir(exist_ok=True)
            (self._directory / resource.instance_name).write_text(_identify(resource, mount))

    def discard(self, resource: Resource) -> None:
        with suppress(OSError):
            (self._directory / resource.instance_name).unlink()


def _identify(resource: Resource, mount: MountEntry) -> str:
    """Return what stays the same if the same thing is mounted again, for the same configured source."""
    return ascii((resource.filesystem, mount.source, mount.root))


async def is_other_directory(resource: Resource, mount: MountEntry) -> bool | None:
    """True if a Filesystem resource is a bind mount or a share, and `mount` is another one. None if that is unknown."""
    source, directory, _ = resource.filesystem or ("", "", "")
    if is_bind_mount(resource):
        if Path(source).is_relative_to(directory):  # the mount hides its source
            return False
        inodes = await capture_output("stat", "--dereference", "--format=%d:%i", "--", source, directory)  # may hang
        return len(set(inodes.split())) > 1 if inodes else None
    if not is_network_share(source) or mount.fstype not in SHARE_PORTS:
        return False
    server, path = split_share(source)
    mounted_server, mounted_path = split_share(mount.source.replace("\\", "/"))
    if path != mounted_path:
        return True
    try:
        return server != mounted_server and (await _resolve(server)).isdisjoint(await _resolve(mounted_server))
    except (OSError, UnicodeError):
        return None


async def _resolve(host: str) -> set[str]:
    async with asyncio.timeout(RESOLVE_TIMEOUT_S):
        results = await asyncio.get_running_loop().getaddrinfo(host.strip("[]"), None)
    return {str(address[0]) for *_, address in results}
