"""Test the edits of directives in ha.cf, and of the settings that may be in either file."""

from __future__ import annotations

import pytest

from hbcore.config.edit import ha_cf_edit
from hbcore.config.edit.settings_edit import SettingsEditor
from hbcore.config.load import parse_draft
from hbcore.model.config import MS, SECOND

TEXT = "# links\nbcast eth0, eth1  # both\nucast eth2 10.0.0.2\n\n  deadtime\t2 # slow\nnode a b\n"


@pytest.mark.parametrize(
    ("remove", "add", "old", "new"),
    [
        (["deadtime"], ["deadtime 3"], "  deadtime\t2 # slow", "  deadtime 3 # slow"),
        (["deadtime"], ["deadtime 2"], "", ""),
        (["deadtime"], [], "  deadtime\t2 # slow\n", ""),
        (["bcast eth1"], [], "bcast eth0, eth1  #", "bcast eth0  #"),
        (["ucast eth", "ucast eth2 10.0.0"], [], "", ""),
        ([], ["serial /dev/ttyS0"], "10.0.0.2\n", "10.0.0.2\nserial /dev/ttyS0\n"),
        ([], ["udpport 700"], "# links\n", "# links\nudpport 700\n"),
        ([], ["ping 10.0.0.9"], "node a b\n", "node a b\nping 10.0.0.9\n"),
    ],
)
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_edit_changes_only_the_matching_lines_and_is_idempotent(
    remove: list[str], add: list[str], old: str, new: str, newline: str
) -> None:
    edited = ha_cf_edit.edit(TEXT.replace("\n", newline), remove, add)
    assert edited == TEXT.replace(old, new).replace("\n", newline)
    assert ha_cf_edit.edit(edited, remove, add) == edited


def test_differences_apply_to_a_file_with_other_local_settings() -> None:
    old, new = "logfile /a\nbcast eth0\nbcast eth1\ndeadtime 1\n", "logfile /b\nbcast eth0\nserial /dev/x\ndeadtime 2\n"
    edit = ha_cf_edit.diff_directives(old, new, ha_cf_edit.is_node_specific)
    assert ha_cf_edit.edit("logfile /c\nbcast ens3 eth1\n", *edit) == "logfile /b\nbcast ens3\nserial /dev/x\n"


def test_profile_and_individual_timers_replace_each_other() -> None:
    editor = SettingsEditor("keepalive 1\nnode a b\n", "schema: 1\ntiming: {deadtime: 9, grace: 20}\n")
    editor.set_values("profile", ["vm"])
    assert (editor.ha_cf, editor.yaml) == ("node a b\n", "schema: 1\ntiming: {grace: 20}\nprofile: vm\n")
    editor.set_values("deadtime", ["3s"])
    assert "profile: vm" in editor.yaml
    editor.set_values("deadtime", ["4.5s"])
    timing = parse_draft({"ha.cf": editor.ha_cf.encode(), "hbcore.yaml": editor.yaml.encode()}).timing
    assert (timing.keepalive_ns, timing.deadtime_ns, timing.grace_ns) == (250 * MS, 4500 * MS, 20 * SECOND)
