"""Tell the refusals that a change adds from those that this node already runs with (`hbcore.config.refusals`)."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from hbcore.admin.check import members
from hbcore.admin.check.preflight import run_preflight
from hbcore.config.refusals import enforce_refusals, select_refusals
from hbcore.host.storage.config_versions import VersionStore
from hbcore.model.config import Problem


def list_refusals(config_dir: Path, node: str | None) -> tuple[Problem, ...]:
    """Return the refusals of the configuration that hbcored would start with; none if it has never started."""
    store = VersionStore(config_dir)
    if (head := store.read_head()) is None:
        return ()
    return select_refusals(run_preflight(config_dir, node, committed=members.select_committed(store, head)).problems)


def enforce_new_refusals(problems: Sequence[Problem], config_dir: Path, node: str | None) -> list[Problem]:
    """Return the problems of new files, with an error in place of each refusal that is not committed."""
    return enforce_refusals(problems, list_refusals(config_dir, node) if select_refusals(problems) else ())
