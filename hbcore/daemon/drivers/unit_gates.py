"""Keep the gates of systemd units in line with the configuration, and their permits with the engine's state."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from hbcore.agents.lookup import AgentPaths, map_units
from hbcore.config.mounts import FSTAB, ZFS_AGENT
from hbcore.config.parsers.constraints import list_primary_chain
from hbcore.daemon.drivers.unit_gate_plan import plan_gates, plan_mount_gates
from hbcore.daemon.monitors.units import UnitWarning, check_units
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.state import EngineState
from hbcore.host import unit_gates
from hbcore.host.procfs import read_text
from hbcore.host.services import has_systemd
from hbcore.host.unit_gates import UnitGate
from hbcore.model.config import GroupDef, Resource
from hbcore.model.effects import RecordStage

POLL_INTERVAL_S = 30.0  # each poll runs systemctl
RECHECK_INTERVAL_S = 5.0  # while there is a warning, so that it ends soon after the fix
INSTALL_TIMEOUT_S = 20.0  # after a change, starts wait this long at most, because the root disk may hang


class UnitGateDriver:
    """The gates and permits of this host's units; see `hbcore.host.unit_gates`.

    Only the host's own hbcored, which has the default runtime directory, changes them. Any other, as in a test, would
    remove the gates of that one. Lab nodes have a private /run, and so see no systemd.

    Attributes:
        warnings: The problems with the units and their gates, as of the last poll.
        unmonitored_groups: See `UnitReport`.
    """

    def __init__(self, state: EngineState, paths: AgentPaths, runtime_dir: Path) -> None:
        self.warnings: list[UnitWarning] = []
        self.unmonitored_groups: frozenset[str] = frozenset()
        self._state = state
        self._paths = paths
        self._owns_gates = has_systemd() and runtime_dir.resolve() == unit_gates.PERMIT_DIR.parent
        self._definitions: Sequence[GroupDef] = ()
        self._groups: list[str] = []  # those with a resource that may have a unit
        self._pool_groups: dict[str, list[str]] = {}  # by group: those of it and its primaries that import a ZFS pool
        self._units: Mapping[Resource, str] = {}
        self._permits: set[str] | None = None  # as last written
        self._changed = asyncio.Event()
        self._installed = asyncio.Event()
        self._install_deadline_s = 0.0  # on the loop's clock

    def set_definitions(self, definitions: Sequence[GroupDef]) -> None:
        """Have the gates installed for the active and the configured definitions of all groups."""
        self._definitions = () if self._state.is_witness else definitions
        self._groups = list({group.name for group in self._definitions if _may_have_units(group)})
        by_name = {group.name: group for group in self._definitions}
        self._pool_groups = {
            name: [member.name for member in list_primary_chain(by_name, name) if _imports_pool(member)]
            for name in self._groups
        }
        self._install_deadline_s = asyncio.get_running_loop().time() + INSTALL_TIMEOUT_S
        self._installed.clear()
        self._changed.set()

    def sync_permits(self) -> None:
        """Grant and revoke permits after a step of the engine, before its operations run."""
        if self._owns_gates and self._list_permits() != self._permits:
            with contextlib.suppress(OSError):  # the next poll reports it
                self._write_permits()

    async def prepare_start(self) -> None:
        """Ensure that no obsolete gate or deleted permit fails the start of a unit. This waits only after a change."""
        if not self._owns_gates:
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout_at(self._install_deadline_s):
                await self._installed.wait()
        with contextlib.suppress(OSError):
            self._write_permits()

    async def run(self) -> None:
        """Install the gates after each change. Periodically repair them, and check the units."""
        while has_systemd():
            self._changed.clear()
            await self._poll(self._definitions)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(RECHECK_INTERVAL_S if self.warnings else POLL_INTERVAL_S):
                    await self._changed.wait()

    async def _poll(self, definitions: Sequence[GroupDef]) -> None:
        self._units = await asyncio.to_thread(map_units, definitions, self._paths)
        fstab = await asyncio.to_thread(read_text, FSTAB)
        gates = plan_gates(definitions, self._units) | await asyncio.to_thread(plan_mount_gates, definitions, fstab)
        warnings = await self._install(gates) if self._owns_gates else []
        if self._changed.is_set():
            return
        self._installed.set()
        report = await asyncio.to_thread(check_units, definitions, self._units, gates)
        self.warnings = warnings + report.warnings
        self.unmonitored_groups = report.unmonitored_groups

    async def _install(self, gates: Mapping[str, UnitGate]) -> list[UnitWarning]:
        try:
            await asyncio.to_thread(unit_gates.install_unit_gates, gates)
            self._write_permits()
        except OSError as error:
            reason = f"{error.filename or unit_gates.UNIT_DIR}: {error.strerror}"
            return [UnitWarning("alarm-unit-gates-failed", "systemd", {"reason": reason})]
        return []

    def _write_permits(self) -> None:
        permits = self._list_permits()
        self._permits = None
        unit_gates.set_permits(permits)
        self._permits = permits

    def _list_permits(self) -> set[str]:
        return {unit for name in self._groups for unit in self._iter_permits(self._state.groups[name])}

    def _iter_permits(self, group: Group) -> Iterator[str]:
        """Yield the units that the cluster has started or adopted and not begun to stop; in maintenance, all units.

        A unit that is starting may pull in later ones of its group, as nfs-server does with nfs-mountd.
        Maintenance permits a mount unit only on the owner, because a package upgrade on a standby may pull it in.
        For the same reason, a standby gets no permit if the data is in a ZFS pool, whose mounts no gate asserts.
        A standby that shuts down gives up its permits, because it could not revoke them when the maintenance ends.
        """
        maintenance = self._state.maintenance_of(group.name)
        is_owner = self._owns_in_maintenance(group.name)
        is_leaving_standby = self._state.membership.leaving and not is_owner and not group.lifecycle.has_run
        if (group.frozen or maintenance is not None) and not is_leaving_standby and not self._lacks_pool(group):
            resources = (*group.definition.resources, *group.definition.disabled)
            units = (unit for resource in resources for unit in (self._get_unit(resource), *resource.package_units))
            yield from (unit for unit in units if unit and (is_owner or not unit.endswith(".mount")))
        follows_starting_unit = False
        for entry in group.lifecycle.resources:
            is_managed = entry.record in (RecordStage.STARTING, RecordStage.STARTED)
            if unit := self._get_unit(entry.resource):
                if is_managed or follows_starting_unit:
                    yield unit
                follows_starting_unit |= entry.state is ResourcePhase.STARTING

    def _lacks_pool(self, group: Group) -> bool:
        """True if the group needs a ZFS pool of a group that this node neither runs nor owns in maintenance."""
        return any(
            not self._owns_in_maintenance(name) and not self._state.groups[name].lifecycle.has_run
            for name in self._pool_groups.get(group.name, ())
        )

    def _owns_in_maintenance(self, name: str) -> bool:
        maintenance = self._state.maintenance_of(name)
        return maintenance is not None and maintenance.owner == self._state.node_name

    def _get_unit(self, resource: Resource) -> str:
        """Return the resource's unit, or "". That of an init script is known only once a poll has found the script."""
        return resource.kind if resource.agent == "systemd" else self._units.get(resource, "")


def _imports_pool(group: GroupDef) -> bool:
    return any(resource.base_kind == ZFS_AGENT for resource in (*group.resources, *group.disabled))


def _may_have_units(group: GroupDef) -> bool:
    resources = (*group.resources, *group.disabled)
    return any(one.agent == "systemd" or one.may_be_script or one.package_units for one in resources)
