"""Find the edits of ha.cf that a node has not loaded yet (docs/design/configuration.md#links).

A node loads each version together with the ha.cf on its disk. A change would thus put another administrator's
half-finished edit into effect, or leave that node outdated because its reload is refused.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from hbcore.admin.change.rollout import NodeWentDownError, Rollout
from hbcore.api.errors import ControlError
from hbcore.api.schema.replication import ValidateConfigResult


class UnloadedEdit(Struct, frozen=True):
    """A difference between a node's ha.cf and what its hbcored runs.

    Attributes:
        node: That node.
        keywords: The directives that were edited.
        needs_restart: Only a hot restart can load it.
        renames_cluster: No reload can load it.
    """

    node: str
    keywords: list[str]
    needs_restart: bool
    renames_cluster: bool

    def build_refusal(self) -> ControlError:
        return ControlError("change-ha-cf-not-loaded", node=self.node, settings=", ".join(self.keywords) or "ha.cf")


def list_edits(rollout: Rollout, validations: Mapping[str, ValidateConfigResult]) -> list[UnloadedEdit]:
    """Return the unloaded edits on the nodes that have validated a change. Raises ControlError if one cannot answer."""
    edits = []
    for name, validation in validations.items():
        if (edited := validation.edited_ha_cf) is None:
            continue
        try:
            status = rollout.fetch_status(name)
        except NodeWentDownError:  # its next start loads the edit in any case
            continue
        renames_cluster = edited.cluster != status.cluster
        needs_restart = renames_cluster or edited.settings != status.local_settings
        loaded_digest = next(node.config_digest for node in status.nodes if node.name == name)
        if needs_restart or edited.config_digest != loaded_digest:
            edits.append(UnloadedEdit(name, edited.keywords, needs_restart, renames_cluster))
    return edits
