"""Assign each virtual IP address to one group, whose lease then guards it on this host.

While an address moves to another group, the active definitions of both may contain it. It has only one gate, so the
end of the old group's lease would otherwise block it in the new group, and end that group's lease too.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.model.config import GroupDef


class AddressAssignment:
    """The engine's active definitions, with each address in one group only.

    Attributes:
        definitions: The result of the latest `update`.
    """

    def __init__(self, engine: Engine) -> None:
        self.definitions: tuple[GroupDef, ...] = ()
        self._engine = engine
        self.update()

    def update(self) -> bool:
        """Follow the engine, and return True if `definitions` has changed. Call this after each step."""
        active = self._engine.definitions
        if active == self.definitions:
            self.definitions = active  # identical objects compare faster than equal ones
            return False
        counts = Counter(address.ip for group in active for address in group.addresses)
        holders = {ip: self._find_holder(ip) for ip, count in counts.items() if count > 1}
        previous = self.definitions
        self.definitions = tuple(_drop_foreign_addresses(group, holders) for group in active)
        return self.definitions != previous

    def _find_holder(self, ip: str) -> str:
        """Return the old group until it has stopped the address, then the configured one; "" if there is neither."""
        state = self._engine.state
        configured = next((g.name for g in state.config.groups if any(a.ip == ip for a in g.addresses)), "")
        for group in state.groups.values():
            entries = (e for e in group.lifecycle.resources if e.resource.address and e.resource.address.ip == ip)
            if group.name != configured and any(entry.state is not ResourcePhase.STOPPED for entry in entries):
                return group.name
        return configured


def _drop_foreign_addresses(group: GroupDef, holders: Mapping[str, str]) -> GroupDef:
    kept = [r for r in group.resources if r.address is None or holders.get(r.address.ip, group.name) == group.name]
    return replace(group, resources=tuple(kept))
