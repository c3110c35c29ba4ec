"""Replay recordings of the engine."""

from __future__ import annotations

from pathlib import Path

from hbcore.admin.dispatch import AdminContext, answer_query
from hbcore.api.requests.replay import ReplayRecordings, ReplayResult


@answer_query.register
def replay_recordings(request: ReplayRecordings, context: AdminContext) -> list[ReplayResult]:
    from hbcore.admin import replay  # the engine is slow to import

    paths = [Path(request.file)] if request.file else replay.require_local_recordings(request.since)
    return [replay.replay_recording(path, request.since) for path in paths]
