"""The question whether two copies of a service may run at once, judged by the configuration that results."""

from __future__ import annotations

import json
import sys
from pathlib import Path

import pytest

from hbcore.admin.dispatch import AdminContext, apply_change, preview_change
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings, ResourceAddition
from hbcore.api.requests.resource import AddResource, RemoveResource
from hbcore.api.schema.changes import DraftResult
from hbcore.config.load import load_config
from tests.support.config.invalid_configs import BASE, SCRIPT, write_config
from tests.support.forking import run_module
from tests.support.processes.questions import answer_questions

IP = "192.168.100.110"
DISK = "Filesystem::/dev/sdb1::/srv::ext4"
SHARE = "Filesystem::files:/export::/srv::nfs"
ADD_CADDY = ("group", "add", IP, "caddy")


@pytest.fixture
def place(tmp_path: Path) -> Path:
    """The configuration of three nodes without fencing."""
    files = {**BASE, "ha.cf": BASE["ha.cf"] + "node node3\n", "haresources": "", "hbcore.yaml": "schema: 1\n"}
    directory = write_config(tmp_path / "ha.d", files)
    for name in ("caddy", "unbound", "LVM", "docker"):
        (directory / "resource.d" / name).write_text(SCRIPT)
        (directory / "resource.d" / name).chmod(0o755)
    return directory


def apply(place: Path, request: ChangeRequest) -> DraftResult:
    context = AdminContext(config_dir=place, local_only=True)
    preview = preview_change(request, context)
    result = apply_change(request, context, preview.base, lambda message: None)
    assert result.refusal is None, preview
    return preview


def list_warnings(preview: DraftResult) -> list[str]:
    return [finding.code for finding in preview.findings[""] if finding.code.startswith("overlap-")]


def is_exclusive(place: Path) -> bool:
    config = load_config(place).draft
    assert config is not None
    return config.groups[0].exclusive


def add_group(resources: str, exclusive: str = "") -> AddGroup:
    settings = GroupSettings(options={"exclusive": exclusive} if exclusive else {})
    return AddGroup(resources=[IP, *resources.split()], settings=settings)


def test_question_says_what_each_answer_does_to_a_failover(place: Path) -> None:
    preview = apply(place, add_group("caddy"))
    assert preview.overlap is not None and "caddy" in preview.overlap.question.text
    assert (preview.overlap.if_yes.code, preview.overlap.if_no.code) == ("power-loss-timed", "power-loss-confirm")
    assert list_warnings(preview) == ["overlap-assumed"] and is_exclusive(place)
    assert apply(place, add_group("caddy")).overlap is None, "a repeated command adds nothing"


@pytest.mark.parametrize(
    ("resources", "exclusive"),
    [("", ""), ("httpd", ""), (f"{DISK} caddy", ""), (f"{SHARE} caddy", ""), ("caddy", "true"), ("caddy", "false")],
)
def test_nothing_is_asked_if_the_answer_is_known(place: Path, resources: str, exclusive: str) -> None:
    preview = apply(place, add_group(resources, exclusive))
    assert preview.overlap is None and not list_warnings(preview)


@pytest.mark.parametrize(
    "change",
    [
        AddResource(group=IP, resource="unbound"),
        EditGroup(group=IP, add=[ResourceAddition(resource="unbound")]),
        EditGroup(group=IP, set=[("caddy", "unbound")]),
    ],
    ids=["resource-add", "edit-add", "edit-set"],
)
@pytest.mark.parametrize("answer", ["", "true", "false"])
def test_yes_does_not_cover_a_later_service(place: Path, change: ChangeRequest, answer: str) -> None:
    apply(place, add_group("caddy", "false"))
    overlap = preview_change(change, AdminContext(config_dir=place, local_only=True)).overlap
    assert overlap is not None and "unbound" in overlap.question.text
    preview = apply(place, change.with_exclusive(answer) if answer else change)
    assert list_warnings(preview) == ([] if answer else ["overlap-assumed"])
    assert is_exclusive(place) == (answer != "false")


@pytest.mark.parametrize(("arguments", "is_asked"), [("image=postgres::name=a", True), ("image=nginx::name=b", False)])
def test_yes_does_not_cover_another_service_of_a_generic_agent(place: Path, arguments: str, is_asked: bool) -> None:
    apply(place, add_group("docker::image=nginx::name=a", "false"))
    preview = apply(place, EditGroup(group=IP, set=[("docker", f"docker::{arguments}")]))
    assert (preview.overlap is not None) == is_exclusive(place) == is_asked


@pytest.mark.parametrize("storage", [DISK, SHARE, "LVM::data"])
def test_yes_does_not_cover_later_storage(place: Path, storage: str) -> None:
    apply(place, add_group("caddy", "false"))
    preview = apply(place, AddResource(group=IP, resource=storage, after=IP))
    assert preview.overlap is None and list_warnings(preview) == ["overlap-storage"] and is_exclusive(place)


@pytest.mark.parametrize(
    ("share", "exclusive", "expected"), [(SHARE, "", True), (f"{SHARE}::ro", "", False), (SHARE, "false", False)]
)
def test_writable_share_makes_a_new_group_exclusive(place: Path, share: str, exclusive: str, expected: bool) -> None:
    preview = apply(place, add_group(f"{share} httpd", exclusive))
    assert is_exclusive(place) is expected and list_warnings(preview) == ["overlap-share"] * expected
    assert not list_warnings(apply(place, add_group(f"{share} httpd", exclusive))) and is_exclusive(place) is expected


@pytest.mark.parametrize("exclusive", ["", "false"])
def test_later_writable_share_makes_a_group_exclusive(place: Path, exclusive: str) -> None:
    apply(place, add_group("httpd", exclusive))
    preview = apply(place, AddResource(group=IP, resource=SHARE, after=IP))
    assert preview.overlap is None and list_warnings(preview) == ["overlap-share"] and is_exclusive(place)


def test_yes_survives_changes_that_add_nothing_unknown(place: Path) -> None:
    apply(place, add_group("caddy", "false"))
    for change in (
        AddResource(group=IP, resource="httpd"),
        AddResource(group=IP, resource="192.168.100.111"),
        EditGroup(group=IP, start_order=["httpd", "caddy"]),
        RemoveResource(resource="httpd"),
    ):
        assert apply(place, change).overlap is None and not is_exclusive(place)


@pytest.mark.parametrize(
    ("resources", "exclusive", "is_asked"), [("httpd", "", True), ("caddy", "", False), ("httpd", "true", False)]
)
def test_later_service_is_asked_about_unless_the_group_is_exclusive_anyway(
    place: Path, resources: str, exclusive: str, is_asked: bool
) -> None:
    apply(place, add_group(resources, exclusive))
    assert (apply(place, AddResource(group=IP, resource="unbound")).overlap is not None) == is_asked


@pytest.mark.parametrize(
    ("options", "answers", "expected"),
    [
        ([], ["y", "y"], False),
        pytest.param([], ["", "y"], True, marks=pytest.mark.system),
        pytest.param(["--yes"], [], True, marks=pytest.mark.system),
        pytest.param(["--json"], [], True, marks=pytest.mark.system),
    ],
)
def test_only_a_typed_yes_allows_two_copies(
    place: Path, options: list[str], answers: list[str], expected: bool
) -> None:
    argv = [sys.executable, "-m", "hbcore.cli.hbctl", *ADD_CADDY, "--config", str(place), *options]
    dialog = answer_questions(argv, answers)
    assert dialog.code == 0 and is_exclusive(place) == expected, dialog.screen


@pytest.mark.system
def test_dry_run_asks_nothing(place: Path) -> None:
    argv = [sys.executable, "-m", "hbcore.cli.hbctl", *ADD_CADDY, "--config", str(place), "--dry-run"]
    dialog = answer_questions(argv, [])
    assert dialog.code == 0 and "--exclusive" in dialog.screen


def test_script_gets_the_default_with_a_warning(place: Path) -> None:
    result = run_module("hbcore.cli.hbctl", [*ADD_CADDY, "--config", str(place), "--json"])
    findings = {finding["code"]: finding["severity"] for finding in json.loads(result.stdout)["findings"][""]}
    assert findings["overlap-assumed"] == "warning" and is_exclusive(place)
    assert "group-exclusivity-assumed" not in findings, "it repeats the warning"
