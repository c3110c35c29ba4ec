"""Pass existing groups through the wizard's forms and both backends' editors: only what was edited may change."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from hbcore.admin.change.cib import CibDraft
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.groups import cib_editor
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.api.errors import ControlError
from hbcore.api.requests.group import EditGroup
from hbcore.api.schema.inventory import GroupConfigInfo
from hbcore.pacemaker import snapshot
from hbcore.pacemaker.tools import parse_xml
from hbtui.widgets.form import Form, FormField
from hbtui.wizard import fields
from hbtui.wizard.catalog import ResourceCatalog
from hbtui.wizard.draft import GroupDraft
from hbtui.wizard.resources import SERVICE_KEY
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.paths import ROOT

Edit = Callable[[EditGroup], GroupConfigInfo]  # applies a request to the original, and returns the resulting group

SAMPLES = sorted(path.parent for path in (ROOT / "tests/data").rglob("haresources"))
FILES = {
    "haresources": """\
# The shop
node1 10.0.0.5/24 Filesystem::/dev/a::/a::ext4 Filesystem::/dev/b::/b::ext4 \\
  ocf:heartbeat:mysql::user=db named named::x=1 httpd
node2 10.0.0.6
""",
    "hbcore.yaml": """\
schema: 1
checks:
  shared: {http: "http://127.0.0.1/", interval: 1500ms}
groups:
  10.0.0.5:
    name: shop  # keep this
    failback: after 5m
    checks: [shared]
    all_fail: keep
    starts_after: 10.0.0.6
    resources:
      "Filesystem::/dev/b": {stop_timeout: 99}
      mysql: {params: {test_passwd: hunter2, socket: "/a b"}, check: shared, on_fail: restart}
      httpd: {disabled: true, restarts: 2, check: {run: "/bin/true", user: nobody, fall: 3}}
""",
}
CIB = """\
<cib><configuration><constraints/><resources><group id="shop" description="Two&#10;lines ">
<primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="a">
  <nvpair id="a1" name="ip" value="10.0.0.5"/><nvpair id="a2" name="cidr_netmask" value="24"/></instance_attributes>
</primitive>
<primitive id="db" class="ocf" provider="heartbeat" type="mysql"><instance_attributes id="b">
  <nvpair id="b1" name="test_passwd" value="hunter2"/><nvpair id="b2" name="additional_parameters" value=" --x "/>
  <nvpair id="b3" name="user" value="db"/></instance_attributes>
  <operations><op id="c" name="monitor" interval="PT30S" timeout="1min"/></operations></primitive>
<primitive id="one" class="systemd" type="cron"/><primitive id="two" class="systemd" type="cron"/>
</group></resources></configuration></cib>"""


def open_pages(config: GroupConfigInfo, *, has_checks: bool = True) -> GroupDraft:
    """Return the draft after each page's form has been shown and stored."""
    draft = GroupDraft.from_config("10.0.0.6", config, has_checks=has_checks)

    def visit(page_fields: list[FormField], stored: dict[str, str]) -> None:
        form = Form(page_fields, {key: value for key, value in stored.items() if value})
        stored |= fields.find_edits(stored, form.values)

    visit(fields.build_basics_fields(draft, ["node1"], [], requires_node=has_checks, can_limit=True), draft.options)
    visit(fields.build_policy_fields(draft, [], lambda option: has_checks), draft.options)
    for resource in draft.resources:
        visit(fields.build_resource_fields(resource, ResourceCatalog([]), has_checks=has_checks), resource.values)
    return draft


def submit(draft: GroupDraft, edit: Edit) -> GroupConfigInfo:
    request = draft.build_request()
    assert isinstance(request, EditGroup)
    return edit(request)


def assert_only_edits_change(config: GroupConfigInfo, edit: Edit, *, has_checks: bool = True) -> None:
    request = open_pages(config, has_checks=has_checks).build_request()
    assert request == EditGroup(group=config.title or "10.0.0.6")
    for index, member in enumerate(config.members):
        draft = GroupDraft.from_config("", config, has_checks=has_checks)
        draft.resources[index].values["policy.start_timeout"] = "77s"
        members = list(config.members)
        members[index] = replace(member, policy=member.policy | {"start_timeout": "77" if has_checks else "77s"})
        assert submit(draft, edit) == replace(config, members=members)


def list_groups(directory: Path) -> Iterator[tuple[GroupFileEditor, GroupConfigInfo, Edit]]:
    editor = GroupFileEditor(AdminContext(config_dir=directory, local_only=True))
    original = editor.files
    for group in range(len(editor.list_groups())):

        def edit(request: EditGroup, group: int = group) -> GroupConfigInfo:
            editor.files = original
            editor.edit_group(group, request)
            return editor.describe_group(group)

        editor.files = original
        yield editor, editor.describe_group(group), edit


def test_sample_configurations() -> None:
    tested = 0
    for directory in SAMPLES:
        try:
            groups = list(list_groups(directory))
        except ControlError as error:
            assert error.code == "group-config-invalid"
            continue
        for __, config, edit in groups:
            assert_only_edits_change(config, edit)
            tested += 1
    assert tested > 25


def test_secrets_shared_checks_and_repeated_agents(tmp_path: Path) -> None:
    (editor, config, edit), (__, plain, edit_plain) = list_groups(write_config(tmp_path, BASE | FILES))
    assert_only_edits_change(config, edit)

    draft = open_pages(config)
    draft.resources[3].values["arg.user"] = "other"
    draft.resources.insert(1, draft.resources.pop(2))
    result = submit(draft, edit)
    assert result.resources == [item.spec for item in draft.resources]
    assert sorted(result.members, key=config.members.index) == config.members
    assert all(text in editor.yaml for text in ("# keep this", "disabled: true", "check: shared"))

    draft = open_pages(config)
    draft.resources[-1].values[SERVICE_KEY] = "nginx"
    assert submit(draft, edit).members[-1].check == config.members[-1].check

    draft = open_pages(plain)
    draft.prepare_check(None)
    assert list(submit(draft, edit_plain).checks.values()) == [{"http": "/"}]


def test_pacemaker_group(monkeypatch: pytest.MonkeyPatch) -> None:
    def edit(request: EditGroup | None) -> GroupConfigInfo:
        cib = parse_xml(CIB)
        assert cib is not None

        async def capture() -> SimpleNamespace:
            return SimpleNamespace(cib=cib)

        if request is not None:
            cib_editor.edit_group(CibDraft(cib, [], []), "shop", request)
        monkeypatch.setattr(snapshot, "capture", capture)
        return asyncio.run(cib_editor.read_group_definition("shop"))

    config = edit(None)
    assert_only_edits_change(config, edit, has_checks=False)
    draft = open_pages(config, has_checks=False)
    draft.resources[1].values["arg.user"] = "other"
    resources = [spec.replace("user=db", "user=other") for spec in config.resources]
    assert submit(draft, edit) == replace(config, resources=resources)
