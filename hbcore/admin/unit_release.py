"""Return the cluster's units to systemd, on a host that hbcored no longer manages (docs/design/resources.md#gates)."""

from __future__ import annotations

from pathlib import Path

from hbcore.agents.lookup import AgentPaths, map_units
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.base import Message
from hbcore.config.load import load_config
from hbcore.host import unit_gates
from hbcore.host.services import has_systemd, query_units, reload_systemd
from hbcore.paths import get_local_node_name


def describe_release(config_dir: Path) -> list[Message]:
    """Return the steps of `remove_unit_gates`, and the state in which it leaves each unit that does not start at boot.

    Raises:
        OSError: systemd does not answer.
    """
    gated = unit_gates.read_unit_gates()
    config = load_config(config_dir).draft
    configured = map_units(config.list_groups_of(get_local_node_name()) if config else (), AgentPaths(config_dir))
    steps = [make_message("gates-step-remove", unit=name) for name in gated]
    for name, unit in query_units([*gated, *configured.values()]).items():
        if unit_gates.is_disk_unit(name):  # such a unit usually cannot be enabled, so only its mount matters
            if name.endswith(".mount") and unit.is_active:
                steps.append(make_message("gates-left-mounted", unit=name))
        elif name in gated or not unit.is_enabled:
            steps.append(make_message("gates-left-running" if unit.is_active else "gates-left-stopped", unit=name))
    return steps


def remove_unit_gates(*, is_migration: bool = False) -> list[Message]:
    """Disable the units that have a gate, and remove the gates. hbcored must be stopped. This can be repeated.

    Returns:
        A message for each unit that still cannot start without its file systems, or that systemd skips.

    Raises:
        ControlError: A file could not be changed, or systemd does not answer.
    """
    node = get_local_node_name()
    try:
        kept = unit_gates.release_unit_gates(frees_mount_units=is_migration)
        if has_systemd():
            reload_systemd()
    except OSError as error:
        raise ControlError("gates-not-removed", node=node, reason=error) from None
    messages = []
    for unit, path in kept.items():
        code = "gates-unit-skipped" if unit_gates.skips_unit(path) else "gates-mounts-kept"
        messages.append(make_message(code, unit=unit, node=node, path=path))
    return messages
