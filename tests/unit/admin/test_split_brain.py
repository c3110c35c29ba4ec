"""Which copies count as diverged, and when one of them may be discarded."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.admin import split_brain
from hbcore.api.errors import ControlError
from hbcore.api.requests.drbd import NodeCopy, ResourceCopy, VolumeCopy
from hbcore.drbd.recovery import parse_volumes
from hbcore.drbd.tools import DrbdError

# The output of `drbdadm get-gi` with DRBD 8.4.11.
COMMON = "04648E4B713BAD58:0000000000000000:0000000000000000:0000000000000000:1:1:0:1:0:0:0"
WRITTEN_1 = "3A9F6560D5C1CDF2:04648E4B713BAD58:0000000000000000:0000000000000000:1:0:0:0:0:0:0"
WRITTEN_2 = "355C2FF297C48F04:04648E4B713BAD58:0000000000000000:0000000000000000:1:0:0:0:0:0:0"
RESYNCED = "355C2FF297C48F04:0000000000000000:04658E4B713BAD58:04648E4B713BAD58:1:1:0:1:0:0:0"
PRIMARY_2 = WRITTEN_2.replace("8F04", "8F05")
INVALIDATED_1 = WRITTEN_1.replace(":1:0:0:0", ":0:0:0:0")


def build_copy(node: str, *generations: str, runs_group: bool = False, **fields: Any) -> NodeCopy:
    devices = "".join(f"/dev/drbd{number}\n" for number in range(len(generations)))
    volumes = [
        VolumeCopy(device=one.device, backing_device="", generation=list(one.generation), consistent=one.consistent)
        for one in (parse_volumes(devices, devices, "\n".join(generations)) if generations else ())
    ]
    resource = ResourceCopy(resource="r0", role="Secondary", disk="UpToDate", connection="StandAlone", volumes=volumes)
    return NodeCopy(node=node, runs_group=runs_group, resources=[replace(resource, **{"changed_bytes": 4096} | fields)])


def victim(*generations: str, **fields: Any) -> NodeCopy:
    return build_copy("node1", *generations or (WRITTEN_1,), **fields)


def survivor(*generations: str, **fields: Any) -> NodeCopy:
    return build_copy("node2", *generations or (WRITTEN_2,), **fields)


CASES = {
    "both secondary": (victim(), survivor(), ""),
    "survivor in use": (victim(), survivor(PRIMARY_2, role="Primary", runs_group=True), ""),
    "survivor outdated": (victim(connection="WFConnection"), survivor(disk="Outdated"), ""),
    "survivor inconsistent": (victim(), survivor(disk="Inconsistent"), "recover-unusable"),
    "survivor down": (victim(), build_copy("node2", disk="Diskless"), "recover-no-disk"),
    "victim primary": (victim(role="Primary"), survivor(), "recover-primary"),
    "victim runs the group": (victim(runs_group=True), survivor(), "recover-runs-group"),
    "victim only behind": (victim(COMMON), survivor(), "recover-no-split-brain"),
    "victim has the only changes": (victim(), survivor(COMMON), "recover-no-split-brain"),
    "same data in other roles": (victim(RESYNCED), survivor(PRIMARY_2), "recover-no-split-brain"),
    "second volume behind": (victim(WRITTEN_1, COMMON), survivor(WRITTEN_2, WRITTEN_2), ""),
    "second volume ahead": (victim(WRITTEN_1, WRITTEN_1), survivor(WRITTEN_2, COMMON), "recover-mixed"),
    "second volume invalidated": (victim(WRITTEN_1, INVALIDATED_1), survivor(WRITTEN_2, COMMON), ""),
    "second volume missing": (victim(WRITTEN_1, COMMON), survivor(), "recover-volumes-differ"),
    "policy decides": (victim(policies={"after-sb-0pri": "discard-least-changes"}), survivor(), "recover-policy"),
}


@pytest.mark.parametrize(("lost", "kept", "expected"), CASES.values(), ids=CASES)
def test_recovery_is_allowed_only_if_it_leaves_the_chosen_copy(lost: NodeCopy, kept: NodeCopy, expected: str) -> None:
    try:
        split_brain.require_recoverable("db", lost, kept)
    except ControlError as error:
        code = error.code
    else:
        code = ""
    assert code == expected


def test_digest_ignores_only_the_use_of_the_copy_that_is_kept() -> None:
    def differs(one: NodeCopy, other: NodeCopy, *, is_discarded: bool) -> bool:
        return len({split_brain.compute_digest(copy, is_discarded=is_discarded) for copy in (one, other)}) > 1

    assert not differs(survivor(), survivor(PRIMARY_2, changed_bytes=8192), is_discarded=False)
    assert not differs(survivor(), survivor(RESYNCED), is_discarded=False)
    assert differs(survivor(), survivor(WRITTEN_1), is_discarded=False)
    assert differs(victim(), victim(changed_bytes=8192), is_discarded=True)


@pytest.mark.parametrize("output", ["", "no such device", COMMON[:40], f"{COMMON}\n{COMMON}", f"{COMMON}\nerror"])
def test_unexpected_generation_identifiers_are_an_error(output: str) -> None:
    with pytest.raises(DrbdError):
        parse_volumes("/dev/drbd0\n", "/dev/ubda\n", output)
