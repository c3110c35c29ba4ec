"""Provide this node's configuration for simulations, which run in the client, and replay recordings."""

from __future__ import annotations

from pathlib import Path

import msgspec

from hbcore.admin.dispatch import AdminContext, answer_query
from hbcore.api.requests.simulation import PrepareDrill, ReplayRecordings, ReplayResult

# Each handler imports its own modules, because the simulator and the engine are slow to import.


@answer_query.register
def prepare_drill(request: PrepareDrill, context: AdminContext) -> bytes:
    from hbcore.admin.drill.scenario import load_drill_setup

    return msgspec.json.encode(load_drill_setup(context.config_dir))


@answer_query.register
def replay_recordings(request: ReplayRecordings, context: AdminContext) -> list[ReplayResult]:
    from hbcore.admin import replay

    paths = [Path(request.file)] if request.file else replay.require_local_recordings(request.since)
    return [replay.replay_recording(path, request.since) for path in paths]
