"""The keys that must wait until every node is upgraded."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore import __version__
from hbcore.admin.change import new_keys
from hbcore.api.errors import ControlError
from hbcore.api.schema.status import ClusterStatus
from hbcore.host.storage.config_versions import FileContents
from tests.support.api.memory_backend import sample_status

SECRETS = "secrets: {TOKEN: secrets/a}"


def build_files(yaml: str) -> FileContents:
    return {"hbcore.yaml": f"schema: 1\n{yaml}\n".encode()}


def build_status(peer_release: str) -> ClusterStatus:
    status = sample_status()
    local, peer, *_ = status.nodes
    return replace(status, nodes=[replace(local, version=__version__), replace(peer, version=peer_release)])


@pytest.mark.parametrize(
    ("yaml", "expected"),
    [
        ("groups: {db: {name: id, unfenced_disk: accept, resources: {app: {params: {id: 1}}}}}", set()),
        ("groups: {db: {id: db, late_mount: refuse}}", {"id", "late_mount"}),
        ("name: shop", {"name"}),
        ("pair_watchdog: off\nvm_pauses: never", {"pair_watchdog", "vm_pauses"}),
        (f"checks: {{up: {{run: /bin/true, {SECRETS}}}}}", {"secrets"}),
        (f"groups: {{db: {{hooks: {{active: [{{run: /bin/true, {SECRETS}}}]}}}}}}", {"secrets"}),
        (f"groups: {{db: {{resources: {{app: {{kill_after: 9, {SECRETS}}}}}}}}}", {"kill_after", "secrets"}),
    ],
)
def test_new_keys_are_recognized_by_their_place(yaml: str, expected: set[str]) -> None:
    assert new_keys.list_new_keys(build_files(yaml)) == expected


def test_new_keys_of_a_load_balancer_are_recognized() -> None:
    text = b"virtual=10.0.0.1:80\n  httpstatus = 200\n  # verifycert=no\n"
    assert new_keys.list_new_keys({"ldirectord.cf": text}) == {"httpstatus"}


def test_new_key_is_refused_only_while_a_node_is_known_to_run_an_older_release() -> None:
    before, after = build_files(""), build_files("groups: {db: {id: db}}")
    for release in (__version__, "", "1.1.0rc1+4321", "1.10.2", "2.0.0"):
        new_keys.require_upgraded(build_status(release), before, after)
    new_keys.require_upgraded(build_status("1.0.0"), after, after)
    with pytest.raises(ControlError) as raised:
        new_keys.require_upgraded(build_status("1.0.0"), before, after)
    assert raised.value.code == "change-needs-upgrade"


@pytest.mark.parametrize(
    ("release", "yaml", "expected"),
    [(__version__, "", True), ("", "", False), ("", "vm_pauses: never", True), ("1.0.0", "vm_pauses: never", False)],
)
def test_optional_key_is_left_out_unless_every_node_is_known_to_understand_it(
    release: str, yaml: str, expected: bool
) -> None:
    assert new_keys.are_understood(build_status(release), build_files(yaml)) is expected
