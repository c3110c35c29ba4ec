"""A patch survives updates of the status, and no change of the configuration. Pacemaker's tools apply it to a file."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from hbcore.api.schema.actions import Action
from hbcore.pacemaker import patches, planner
from hbcore.pacemaker.cib import attributes
from tests.support.pacemaker.file_cluster import CibFile, SteppedCluster, parse_xml

pytestmark = pytest.mark.needs("crm_mon", "crm_simulate")
UPDATE_STATUS = "crm_attribute --type status --node a --name load --update 1"
CHANGE_CONFIGURATION = "crm_attribute --name no-quorum-policy --update ignore"


@pytest.mark.parametrize("is_last_moment", [False, True])
@pytest.mark.parametrize(
    ("interference", "refusal", "policy"),
    [(UPDATE_STATUS, None, "freeze"), (CHANGE_CONFIGURATION, "state-changed", "ignore")],
)
async def test_only_a_change_of_the_configuration_invalidates_a_patch(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    interference: str,
    refusal: str | None,
    policy: str,
    *,
    is_last_moment: bool,
) -> None:
    cibadmin = shutil.which("cibadmin")
    c = CibFile(tmp_path, monkeypatch)
    c.write("ab", "", "", "")
    scope = attributes.SettingScope()
    copies = await planner.copy_cib(
        tmp_path,
        lambda cib: attributes.write_value(scope.create_element(cib), "no-quorum-policy", "freeze", scope.set_tag),
    )
    patch = await patches.make_patch(*copies)
    sent = tmp_path / "sent.xml"
    if not is_last_moment:
        c.run(interference)
    c.replace_tool(
        "cibadmin",
        f"""export CIB_file={c.path}
        [ "$1" = --patch ] || exec {cibadmin} "$@"
        text=$(cat)
        case $text in *num_updates*) ;; *) exit 1 ;; esac  # as Pacemaker 3.0.2 does
        [ -e {sent} ] || {interference if is_last_moment else "true"}
        printf %s "$text" | tee {sent} | {cibadmin} "$@" """,
    )
    result = await patches.apply_patch(patch)
    assert (result and result.code) == refusal
    assert attributes.read_property(parse_xml(c.path.read_text()), "no-quorum-policy") == policy
    if refusal is None:  # Pacemaker 2.1 would accept a patch without one of these fields, but 3.0.2 does not
        versions = parse_xml(sent.read_text()).findall("version/*")
        assert [set(item.keys()) for item in versions] == [{"admin_epoch", "epoch", "num_updates"}] * 2


async def test_patch_names_no_count_if_pacemaker_accepts_that(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node that has just joined may have another count than its peers, and would be the only one to apply it."""
    c = CibFile(tmp_path, monkeypatch)
    c.write("ab", "", "", "")
    scope = attributes.SettingScope()
    copies = await planner.copy_cib(
        tmp_path,
        lambda cib: attributes.write_value(scope.create_element(cib), "no-quorum-policy", "freeze", scope.set_tag),
    )
    patch = await patches.make_patch(*copies)
    sent = tmp_path / "sent.xml"
    c.replace_tool("cibadmin", f"cat >{sent}")
    assert await patches.apply_patch(patch) is None
    versions = parse_xml(sent.read_text()).findall("version/*")
    assert [set(item.keys()) for item in versions] == [{"admin_epoch", "epoch"}] * 2


@pytest.mark.parametrize("script", ["echo 'no space left' >&2; exit 74", "echo '<diff><diff-added/></diff>'; exit 1"])
def test_unusable_difference_is_not_taken_for_no_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str
) -> None:
    c = SteppedCluster(tmp_path, monkeypatch)
    c.start("")
    c.replace_tool("crm_diff", script)
    assert c.plan(Action(verb="standby", node="a")).refusal is not None
