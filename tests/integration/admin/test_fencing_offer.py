"""When `group add` offers storage fencing, and what each answer writes. The disks' replies are stand-ins."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin import fence_metadata, fencing_offer
from hbcore.admin.dispatch import AdminContext, apply_change, preview_change
from hbcore.admin.fencing_offer import FencingOffer, inspect_disks, judge_replies
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.fence import InspectReservations, ReservationSupport
from hbcore.api.requests.group import AddGroup
from hbcore.config.load import parse_draft
from tests.support.config.invalid_configs import BASE, SCRIPT, write_config

DISK = "/dev/sdx"
SUPPORT = ReservationSupport(identities={DISK: ["naa.1"]})
REQUEST = AddGroup(resources=["192.168.100.110", f"Filesystem::{DISK}::/srv::ext4"])


@pytest.fixture
def context(tmp_path: Path) -> AdminContext:
    files = {**BASE, "ha.cf": "bcast eth0\nnode node1 node2\n", "haresources": "", "hbcore.yaml": "schema: 1\n"}
    directory = write_config(tmp_path / "ha.d", files)
    (directory / "resource.d/Filesystem").write_text(SCRIPT)
    (directory / "resource.d/Filesystem").chmod(0o755)
    return AdminContext(config_dir=directory, local_only=True)


@pytest.mark.parametrize(
    ("reply", "users", "expected"),
    [
        (SUPPORT, set(), ""),
        (replace(SUPPORT, mounted=[DISK]), {"node2"}, ""),
        (replace(SUPPORT, mounted=[DISK]), {"node1"}, "in use on node1, node2"),
        (replace(SUPPORT, identities={DISK: ["naa.2"]}), set(), "not the same disk"),
        (replace(SUPPORT, errors={DISK: make_message("fencing-offer-missing")}), set(), "node2 is not a block device"),
        (replace(SUPPORT, missing_programs=["fence_scsi"]), set(), "fence-agents"),
        (replace(SUPPORT, missing_programs=["sg_persist"]), set(), "sg3-utils"),
        (ControlError("query-node-down", node="node2"), set(), "node2 could not be asked"),
    ],
)
def test_offer_needs_the_same_usable_disk_on_all_servers(
    reply: ReservationSupport | ControlError, users: set[str], expected: str
) -> None:
    offer = judge_replies((DISK,), {"node1": SUPPORT, "node2": reply}, users)
    assert expected in offer.obstacle if expected else offer == FencingOffer((DISK,), min(users, default=""))


def test_file_that_is_no_disk_is_not_asked() -> None:
    assert inspect_disks(InspectReservations(disks=["/dev/null"])).errors["/dev/null"].code == "fencing-offer-missing"


@pytest.mark.parametrize(
    ("answer", "user", "fenced"),
    [("", "", []), ("no", "", []), ("yes", "", ["node1", "node2"]), ("yes", "node2", ["node2", "node1"])],
)
def test_only_yes_adds_devices_and_the_node_that_uses_a_disk_comes_first(
    context: AdminContext, monkeypatch: pytest.MonkeyPatch, answer: str, user: str, fenced: list[str]
) -> None:
    monkeypatch.setattr(fencing_offer, "make_offer", lambda *_: FencingOffer((DISK,), user))
    monkeypatch.setattr(fence_metadata, "require_valid_device", lambda *_: None)
    request = replace(REQUEST, storage_fencing=answer)
    preview = preview_change(request, context)
    assert (preview.storage_fencing is not None) == (not answer)
    assert ("node1: {agent: fence_scsi}" in str(preview.files)) == (answer == "yes" and not user), preview.files
    assert apply_change(request, context, preview.base, lambda message: None).refusal is None
    devices = parse_draft(context.read_files()).fencing
    assert [(device.node, device.reserved_disks) for device in devices] == [(node, (DISK,)) for node in fenced]


def test_request_for_storage_fencing_is_refused_for_a_share(context: AdminContext) -> None:
    request = AddGroup(resources=["192.168.100.110", "Filesystem::files:/a::/srv::nfs"], storage_fencing="yes")
    refusal = preview_change(request, context).refusal
    assert refusal is not None and "shared disks" in refusal.text
