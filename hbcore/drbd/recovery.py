"""Read a resource's generation identifiers, and run the commands that resolve a split brain.

`--discard-my-data` stays armed until the next handshake, a promotion or the removal of the connection. A disconnect
removes it in DRBD 8.4, but not in DRBD 9 (CONN_DISCARD_MY_DATA in its drbd_nl.c and drbd_receiver.c). DRBD applies the
flag only to volumes that have diverged, and only if no `after-sb-*` policy has decided first (`drbd_sync_handshake`).

Every function raises `DrbdError` on failure.
"""

from __future__ import annotations

import contextlib
import re

from msgspec import Struct

from hbcore.drbd import config, operations, state, tools
from hbcore.drbd.tools import DrbdError
from hbcore.model.replication import DiskState

COMMAND_TIMEOUT_S = 30.0

# The current, bitmap and two historical UUIDs. The first of the flags that follow is set for consistent data.
_GENERATION = re.compile(r"((?:[0-9A-F]{16}:){4})([01])(?::[01])*")
_KERNEL_REASON = re.compile(r"(?:Failure|State change failed): (\(-?\d+\) [^|]*)")


class Volume(Struct, frozen=True):
    """One volume of a resource on this host. `generation` has the four UUIDs of `drbdadm get-gi`."""

    device: str
    backing_device: str
    generation: tuple[str, ...]
    consistent: bool


async def read_volumes(resource: str) -> list[Volume]:
    """Return the volumes of a resource that is up and has its disks, in the order of the configuration."""
    outputs = [await tools.query("drbdadm", name, resource=resource) for name in ("sh-dev", "sh-ll-dev", "get-gi")]
    return parse_volumes(*outputs)


def parse_volumes(devices: str, backing_devices: str, generations: str) -> list[Volume]:
    """Parse the output of drbdadm's sh-dev, sh-ll-dev and get-gi, which each have a line for every volume."""
    matches = [match for line in generations.split() if (match := _GENERATION.fullmatch(line))]
    columns = devices.split(), backing_devices.splitlines(), matches
    if not matches or {len(column) for column in columns} != {len(generations.split())}:
        raise DrbdError("drbd-config-unparsable", command="drbdadm get-gi")
    return [
        Volume(device, backing_device, tuple(match[1].split(":")[:4]), match[2] == "1")
        for device, backing_device, match in zip(*columns, strict=True)
    ]


async def read_policies(resource: str) -> dict[str, str]:
    """Return the `after-sb-*` options that let DRBD resolve a split brain by itself, in drbd.conf or in the kernel."""
    report = await config.examine_resource(resource)
    if not report.readable:
        problem = report.problems[0]
        raise DrbdError(problem.code, **{key: value for key, value in problem.arguments.items() if key != "name"})
    options = (problem.arguments for problem in report.problems)
    return {item["option"]: item["value"] for item in options if item.get("option", "").startswith("after-sb-")}


async def connect(resource: str) -> None:
    """Make the resource connect to its peer, unless it is connected or already trying to."""
    if await _is_standalone(resource):
        await _run("connect", resource=resource)


async def arm_discard(resource: str) -> None:
    """Make a secondary give up its changes at the next connection.

    The disk is marked as outdated first, so that it cannot be promoted meanwhile, not even after a reboot.
    """
    await _disconnect(resource)
    if (await state.read_state(resource)).state.disk in (DiskState.UP_TO_DATE, DiskState.CONSISTENT):
        await _run("outdate", resource=resource)
    await _run("connect", "--discard-my-data", resource=resource)


async def disarm_discard(resource: str) -> None:
    """Revoke `arm_discard`, except for the outdated mark. A resync to this node that has begun is left to finish."""
    with contextlib.suppress(DrbdError):
        if (await state.read_state(resource)).state.is_peer_in_sync:
            return
    await _disconnect(resource)
    if not tools.is_version_8() and not (await state.read_state(resource)).state.primary:
        await _run("del-peer", resource=resource)
        await _run("adjust", resource=resource)  # creates a connection without the flag, and starts it
        await _disconnect(resource)
    if (await state.read_state(resource)).state.disk is DiskState.INCONSISTENT:  # it began at the last moment
        await connect(resource)


async def _is_standalone(resource: str) -> bool:
    return (await state.read_state(resource)).is_standalone


async def _disconnect(resource: str) -> None:
    """Disconnect the resource. DRBD 8.4 reports an error if it is StandAlone already, so the state decides."""
    result = await operations.run_drbdadm("disconnect", resource=resource, timeout_s=COMMAND_TIMEOUT_S)
    if not await _is_standalone(resource):
        raise _build_error(result)


async def _run(*args: str, resource: str) -> None:
    result = await operations.run_drbdadm(*args, resource=resource, timeout_s=COMMAND_TIMEOUT_S)
    if result.exit_code != 0:
        raise _build_error(result)


def _build_error(result: operations.CommandResult) -> DrbdError:
    """Return an error with only the kernel's reason: drbdadm also prints drbdsetup's options, including the secret."""
    reason = _KERNEL_REASON.search(result.output)
    return DrbdError("drbd-command-failed", command=result.command, output=reason[1].strip() if reason else "-")
