"""The comparison of two DRBD copies that have diverged."""

from __future__ import annotations

from hbcore.api.errors import make_message
from hbcore.api.requests.drbd import CopyComparison, NodeCopy, RecoverSplitBrain, ResourceCopy, VolumeCopy

STARTED_AT = 1_795_330_000.0


def build_comparison(group: str, old: str, promoted: str) -> CopyComparison:
    """Return the comparison after `promoted` was started with stale data, and the old primary has returned."""

    def build_resource(role: str, current: str, changed_bytes: int) -> ResourceCopy:
        generation = [current, "04648E4B713BAD58", "0" * 16, "0" * 16]
        return ResourceCopy(
            resource="r0",
            role=role,
            disk="UpToDate",
            connection="StandAlone",
            changed_bytes=changed_bytes,
            volumes=[VolumeCopy(device="/dev/drbd0", backing_device="/dev/vg0/db", generation=generation)],
        )

    return CopyComparison(
        group=group,
        copies=[
            NodeCopy(
                node=old, started_at=STARTED_AT, resources=[build_resource("Secondary", "3A9F6560D5C1CDF2", 36 << 20)]
            ),
            NodeCopy(
                node=promoted,
                runs_group=True,
                started_at=STARTED_AT + 7200,
                resources=[build_resource("Primary", "355C2FF297C48F05", 192 << 10)],
            ),
        ],
        diverged=["r0"],
        summary=make_message("recover-choose", resources="r0"),
        commands={node: RecoverSplitBrain(group=group, discard=node).format_command() for node in (old, promoted)},
    )
