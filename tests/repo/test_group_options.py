"""Every declared group option is in each front end, changes the group's digest, and is refused on Pacemaker."""

from __future__ import annotations

import json
import shlex
import shutil
from pathlib import Path
from xml.etree.ElementTree import Element

import pytest

from hbcore.admin.change.cib import CibDraft
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.groups import cib_editor
from hbcore.admin.groups.file_editor import GroupFileEditor, read_group_definition
from hbcore.api.errors import ControlError
from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings
from hbcore.daemon.api.backend import ABILITIES
from hbcore.group_options import AFTER, GROUP_OPTIONS, GroupOption
from hbcore.messages import CATALOG
from hbtui.widgets.form import Form
from hbtui.wizard import fields
from hbtui.wizard.draft import DELAY_SUFFIX, GroupDraft
from tests.support.config.invalid_configs import BASE, SCRIPTS, write_config
from tests.support.forking import run_module
from tests.support.paths import ROOT

GROUP = "192.168.100.100"
YAML = f"schema: 1\nchecks: {{up: {{link: lo}}}}\ngroups: {{{GROUP}: {{checks: [up]}}}}\n"

pytestmark = pytest.mark.parametrize("option", GROUP_OPTIONS.values(), ids=list(GROUP_OPTIONS))


def write_group(option: GroupOption, directory: Path) -> AdminContext:
    """Write a configuration with one group to which the option applies."""
    disk = "Filesystem::/dev/sdq1::/srv/data::ext4"
    storage = {
        "drbd": "drbddisk::r0",
        "filesystem": disk,
        "exclusive": disk,
        "database": f"{disk} mariadb",
    }.get(option.needs, "")
    resources = f"node1 {GROUP}/24/eth0 {storage}\n"
    path = write_config(directory / "ha.d", {**BASE, "haresources": resources, "hbcore.yaml": YAML})
    shutil.copy(path / "resource.d" / SCRIPTS[0], path / "resource.d/mariadb")  # this host need not have its unit
    return AdminContext(config_dir=path, local_only=True)


def test_option_is_documented(option: GroupOption) -> None:
    reference = ROOT / "docs/reference"
    schema = json.loads((reference / "hbcore.yaml.schema.json").read_text())
    assert option.key in schema["definitions"]["group"]["properties"]
    assert f"\n| `{option.key}` | `{option.choices[0]}`" in (reference / "hbcore.yaml.md").read_text()
    assert f"`--{option.name} {'|'.join(option.forms)}`" in (reference / "hbctl.md").read_text()
    assert option.label_code in CATALOG and option.help_code in CATALOG
    assert all(option.get_effect_code(choice) in CATALOG for choice in option.choices)


def test_each_value_gives_another_digest(option: GroupOption, tmp_path: Path) -> None:
    editor = GroupFileEditor(write_group(option, tmp_path))
    values = [*option.choices, *([f"{AFTER} 1m", f"{AFTER} 2m"] if option.has_delay else [])]
    digests = {}
    for value in ("", *values):
        editor.edit_group(0, EditGroup(group=GROUP, settings=GroupSettings(options={option.key: value})))
        digests[value] = editor.config.groups[0].digest()
    assert len({digests[value] for value in values}) == len(values)
    assert digests[""] == digests[option.default]


def test_wizards_equivalent_command_sets_the_option(option: GroupOption, tmp_path: Path) -> None:
    context = write_group(option, tmp_path)
    draft = GroupDraft.from_config(GROUP, read_group_definition(context, GROUP))
    page = fields.build_policy_fields(draft, [], ABILITIES.options.__contains__)
    *_, word = next(field for field in page if field.key == option.name).options
    entered = draft.options | {option.name: word, option.name + DELAY_SUFFIX: "5m"}
    draft.options |= Form(page, entered).values
    _, *words = shlex.split(draft.build_request().format_command())
    result = run_module("hbcore.cli.hbctl", [*words, "--config", str(context.config_dir), "--json"])
    assert result.returncode == 0, result
    assert read_group_definition(context, GROUP).options == {option.key: f"{AFTER} 5m" if option.has_delay else word}


def test_pacemaker_refuses_the_option(option: GroupOption) -> None:
    request = AddGroup(resources=[GROUP], settings=GroupSettings(options={option.key: option.choices[0]}))
    with pytest.raises(ControlError) as refusal:
        cib_editor.add_group(CibDraft(Element("cib"), [], []), request)
    assert refusal.value.code == "pcmk-option"
