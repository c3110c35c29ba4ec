"""Test `hbctl group add|edit|remove`, `hbctl undo` and `hbctl config` as processes, by the files that they leave."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.groups.file_editor import read_group_definition
from hbcore.config.load import load_config
from hbcore.host.storage.config_versions import MAX_VERSIONS, VERSIONED_FILES, VersionStore
from hbcore.host.storage.secret_files import write_secret
from hbcore.model.config import has_errors
from tests.support.config.invalid_configs import BASE, SCRIPT, write_config
from tests.support.forking import run_forked, run_module

SHOP = ("192.168.100.110/24/eth0", "Filesystem::/dev/sdb1::/srv::ext4", "ocf:heartbeat:mysql::datadir=/srv/mysql")


@pytest.fixture
def place(tmp_path: Path) -> Path:
    directory = write_config(tmp_path / "ha.d", BASE)
    (directory / "resource.d/Filesystem").unlink()  # use the OCF agent instead, as on a fresh install
    return directory


def hbctl(config_dir: Path, *args: str) -> subprocess.CompletedProcess[str]:
    return run_module("hbcore.cli.hbctl", [*args, "--config", str(config_dir)])


def hbctl_ok(config_dir: Path, *args: str) -> str:
    result = hbctl(config_dir, *args)
    assert (result.returncode, result.stderr) == (0, ""), result
    return result.stdout


def read_files(config_dir: Path) -> dict[str, str]:
    return {name: (config_dir / name).read_text() for name in VERSIONED_FILES if (config_dir / name).exists()}


def test_commands_write_an_id_that_follows_the_group_and_is_not_reused(place: Path) -> None:
    def list_ids() -> list[str]:
        config = load_config(place).config
        assert config is not None
        return [group.id for group in config.groups]

    assert list_ids() == ["", ""]
    hbctl_ok(place, "group", "edit", "192.168.100.100", "--set", "192.168.100.100", "192.168.100.110/24", "--yes")
    hbctl_ok(place, "group", "add", "192.168.100.100/24", "--name", "web", "--yes")
    first, untouched, added = list_ids()
    assert (first, untouched) == ("192.168.100.100", "") and added not in ("", first)
    hbctl_ok(place, "group", "edit", "web", "--name", "shop", "--set", "192.168.100.100", "192.168.100.120/24", "--yes")
    assert list_ids() == [first, "", added]
    hbctl_ok(place, "group", "remove", "shop", "--yes")
    with (place / "haresources").open("a") as file:
        file.write(f"{read_files(place)['haresources'].split()[0]} 192.168.100.100/24\n")
    assert "yaml-group-id-duplicate" in [problem.code for problem in load_config(place).problems]


def test_preview_mentions_exclusivity_only_when_it_changes(place: Path) -> None:
    def change(*args: str) -> list[str]:
        findings = json.loads(hbctl_ok(place, *args, "--json"))["findings"][""]
        return [item["code"] for item in findings if item["severity"] == "note"]

    assert change("group", "add", "192.168.100.110", "--name", "shop") == ["power-loss-timed"]
    assert "group-exclusivity" in change("group", "edit", "shop", "--exclusive", "true")
    assert change("group", "edit", "shop", "--name", "store") == ["review-unfenced"]
    assert "power-loss-unfenced" in change("group", "edit", "store", "--unfenced-disk", "accept")
    assert "power-loss-unfenced" in change("config", "set", "deadtime", "4s")  # which depends on it


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
def test_group_add_edit_and_delete_update_files_and_history(place: Path) -> None:
    (place / "hbcore.yaml").write_text("schema: 1\nfencing: {node1: {agent: fence_apc}, node2: {agent: fence_apc}}\n")
    before = read_files(place)
    diff = hbctl_ok(place, "group", "add", *SHOP, "--prefer", "node2", "--note", "the shop", "--dry-run")
    assert "+# the shop" in diff and read_files(place) == before
    hbctl_ok(
        place,
        "group",
        "add",
        *SHOP,
        "--prefer",
        "node2",
        "--note",
        "the shop",
        "--name",
        "shop",
        "--reason",
        "ticket 7",
    )
    assert read_files(place)["haresources"] == before["haresources"] + (
        "\n# the shop\nnode2 192.168.100.110/24/eth0 \\\n      Filesystem::/dev/sdb1::/srv::ext4 \\\n"
        "      ocf:heartbeat:mysql::datadir=/srv/mysql\n"
    )
    assert read_files(place)["hbcore.yaml"] == before["hbcore.yaml"] + (
        "groups:\n  192.168.100.110:\n    name: shop\n    resources:\n      Filesystem: {monitor_timeout: 40}\n"
        "      mysql: {stop_timeout: 120, monitor_timeout: 30}\n    failback: manual\n    id: shop-437297\n"
    )
    assert not has_errors(run_preflight(place).problems)
    edits = (
        "--add",
        "192.168.100.111",
        "--set",
        "Filesystem",
        SHOP[1] + "::noatime",
        "--policy",
        "mysql:stop_timeout=300",
        "--policy",
        "Filesystem:stop_timeout=200",
    )
    hbctl_ok(place, "group", "edit", "shop", *edits, "--prefer", "node1", "--exclusive", "true")
    assert "node1 192.168.100.110/24/eth0 \\\n      192.168.100.111 \\\n" in read_files(place)["haresources"]
    assert "{stop_timeout: 300, monitor_timeout: 30}" in read_files(place)["hbcore.yaml"]
    disk = SHOP[1] + "::noatime"
    hbctl_ok(place, "group", "edit", "shop", "--drop", "Filesystem", "--add", disk, "--after", "192.168.100.110")
    assert f"{disk} \\\n      192.168.100.111" in read_files(place)["haresources"]
    assert "stop_timeout: 200" in read_files(place)["hbcore.yaml"], "reordering a resource keeps its settings"
    hbctl_ok(place, "group", "remove", "192.168.100.110")
    assert read_files(place) == before
    history = json.loads(hbctl_ok(place, "config", "history", "--json"))
    assert [version["number"] for version in history] == [5, 4, 3, 2, 1]
    assert history[3]["reason"] == "ticket 7" and history[3]["command"].startswith("hbctl group add 192.168.100.110")


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
def test_password_is_stored_in_a_private_file_and_survives_other_edits(place: Path) -> None:
    argv = [
        "group",
        "add",
        "192.168.100.110",
        f"{SHOP[2]}::test_passwd=-::additional_parameters=-a -b",
        "--local-data=accept",
    ]
    added = run_module("hbcore.cli.hbctl", [*argv, "--config", str(place)], stdin="hunter2\n")
    assert added.returncode == 0, added
    (secret,) = place.glob("secrets/[!.]*")
    assert (secret.read_text(), secret.stat().st_mode & 0o777) == ("hunter2\n", 0o600)
    assert "secrets/test_passwd.<random>" in added.stdout
    spec = read_group_definition(AdminContext(config_dir=place), "192.168.100.110").resources[1]
    assert spec == f"{SHOP[2]}::test_passwd=****::additional_parameters=-a -b"
    hbctl_ok(place, "group", "edit", "192.168.100.110", "--set", spec, spec.replace("-b", "-c"))
    hbctl_ok(place, "group", "edit", "192.168.100.110", "--drop", "mysql", "--add", SHOP[2])
    config = load_config(place).config
    assert config is not None
    resource = config.groups[-1].resources[1]
    assert resource.args[-1] == "additional_parameters=-a -c"
    assert resource.secrets == (("test_passwd", f"secrets/{secret.name}"),)
    shown = added.stdout + hbctl_ok(place, "config", "history") + "".join(read_files(place).values())
    assert "hunter2" not in shown


def test_password_on_the_command_line_is_refused(place: Path) -> None:
    refused = hbctl(place, "group", "add", "192.168.100.110", "httpd::password=hunter2", "--json")
    assert (refused.returncode, json.loads(refused.stdout)["error"]["code"]) == (2, "password-in-arguments")


def test_committed_plain_password_is_masked_and_can_be_moved_to_a_file(place: Path) -> None:
    with (place / "haresources").open("a") as file:
        file.write("node1 192.168.100.110 httpd::password=hunter2\n")
    assert_refused(place, "secret-in-arguments", "group", "add", "192.168.100.111")
    store = VersionStore(place)
    store.initialize(store.read_committed(), 1.0)
    preview = hbctl_ok(place, "group", "add", "192.168.100.111", "--json")
    for text in (preview, hbctl_ok(place, "config", "show", "2"), hbctl_ok(place, "config", "diff", "2")):
        assert "httpd::password=****" in text and "hunter2" not in text
    hbctl_ok(place, "group", "edit", "192.168.100.110", "--set", "httpd", "httpd::password=****")
    assert [path.read_text() for path in place.glob("secrets/[!.]*")] == ["hunter2\n"]
    assert "hunter2" not in "".join(read_files(place).values())


@pytest.mark.parametrize("label", ["password", "alert-ops"])
def test_generated_secret_is_deleted_with_the_last_version_that_names_it(place: Path, label: str) -> None:
    versions, names = VersionStore(place), (f"secrets/{label}.0123456789ab", "secrets/manual")
    for name in names:
        write_secret(place / name, b"hunter2\n")
    for number in range(MAX_VERSIONS + 1):
        assert (place / names[0]).exists()
        before, text = versions.read_files(), f"# {number or names}\n"
        versions.commit([versions.read_committed().derive({**before, "hbcore.yaml": text.encode()}, 1.0)], before)
    assert [(place / name).exists() for name in names] == [False, True]


def test_undo_and_rollback_restore_earlier_versions(place: Path) -> None:
    before = read_files(place)
    assert "hbctl undo 2" in hbctl_ok(place, "group", "remove", "192.168.100.101")
    after = read_files(place)
    assert hbctl(place, "undo", "1").returncode == 1, "no command has made that version"
    assert "192.168.100.101" in hbctl(place, "undo", "--dry-run").stdout
    hbctl_ok(place, "undo", "2")
    assert read_files(place) == before
    assert hbctl(place, "undo", "2").returncode == 1
    hbctl_ok(place, "undo", "3")
    assert read_files(place) == after
    local_ha_cf = before["ha.cf"] + "# each node has its own\n"
    (place / "ha.cf").write_text(local_ha_cf)
    (place / "haresources").write_text(after["haresources"] + "# by hand\n")
    refused = hbctl(place, "undo", "4")
    assert refused.returncode == 1 and "Version 4 cannot be undone" in refused.stderr
    hbctl_ok(place, "config", "rollback", "1")
    assert read_files(place) == {**before, "ha.cf": local_ha_cf}
    assert "+node2 192.168.100.101/24/eth0 named" in hbctl_ok(place, "config", "diff", "6")
    assert "==> haresources <==" in hbctl_ok(place, "config", "show", "1")


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
@pytest.mark.parametrize(
    ("words", "told"),
    [
        (("add", "192.168.100.100"), "192.168.100.100"),  # already exists
        (("add", "192.168.100.111", "no-such-service"), "script no-such-service not found"),
        (("add", "192.168.100.111", "ocf:heartbeat:mysql::datadri=/x"), "did you mean datadir?"),
        (("edit", "192.168.100.100", "--drop", "192.168.100.100", "--drop", "httpd"), "hbctl group remove"),
        (("edit", "192.168.100.100", "--policy", "httpd"), "RESOURCE:KEY=VALUE"),
        (("edit", "192.168.100.100", "--policy", "httpd:stpo=3"), "stop"),
        (("edit", "192", "--note", "x"), "Unknown group 192"),
    ],
)
def test_invalid_change_is_not_written(place: Path, words: tuple[str, ...], told: str) -> None:
    before = read_files(place)
    refused = hbctl(place, "group", *words)
    assert refused.returncode == 1 and told in refused.stdout + refused.stderr, refused
    assert read_files(place) == before


def test_file_with_an_error_is_not_edited(place: Path) -> None:
    (place / "haresources").write_text("node1 192.168.100.100/24/eth0 ht!tpd\n")
    refused = hbctl(place, "group", "add", "192.168.100.111")
    assert (
        refused.returncode == 1
        and f"{place}/haresources:1: " in refused.stderr
        and "Fix this error before editing" in refused.stderr
    )


def test_symlinked_file_keeps_its_link_and_mode(place: Path) -> None:
    target = place.parent / "elsewhere"
    (place / "haresources").rename(target)
    (place / "haresources").symlink_to(target)
    target.chmod(0o640)
    hbctl_ok(place, "group", "remove", "192.168.100.101")
    assert (place / "haresources").is_symlink() and "named" not in target.read_text()
    assert target.stat().st_mode & 0o777 == 0o640 and (place / ".versions").stat().st_mode & 0o777 == 0o700


# Exits abruptly, as if by SIGKILL, after N steps that change the disk. Arguments: directory, N.


def commit_with_crash(place: Path, steps: int) -> int:
    """Commit in a process that dies after `steps` changes to the file system, and return its exit status."""

    def count_step(event: str, args: tuple[Any, ...]) -> None:
        nonlocal steps
        creates_file = event == "open" and args[2] & os.O_CREAT
        if creates_file or event in ("os.mkdir", "os.rename", "os.remove"):
            steps -= 1
            if steps < 0:
                os._exit(137)

    def commit() -> None:
        versions = VersionStore(place)
        before = versions.read_files()
        after = {**before, "haresources": b"new", "hbcore.yaml": b"new", "ha.cf": None, "ldirectord.cf": None}
        sys.addaudithook(count_step)
        versions.commit([versions.read_committed().derive(after, 1.0)], before)

    return run_forked(commit)


def test_commit_killed_at_any_step_is_atomic(place: Path) -> None:
    (place / "ldirectord.cf").write_text("old")
    before = VersionStore(place).read_files()
    after = {**before, "haresources": b"new", "hbcore.yaml": b"new", "ha.cf": None, "ldirectord.cf": None}
    outcomes = []
    for steps in range(100):
        VersionStore(place).reset()
        for name, data in before.items():
            assert data is not None
            (place / name).write_bytes(data)
        code = commit_with_crash(place, steps)
        versions = VersionStore(place)
        versions.complete_pending()
        outcomes.append(versions.read_files())
        assert outcomes[-1] in (before, after)
        if code == 0:
            break
        assert code == 137
    assert before in outcomes and outcomes.count(after) > 3 and len(outcomes) > 8


def test_manual_edit_during_an_interrupted_commit_is_preserved(place: Path) -> None:
    for steps in range(100):
        commit_with_crash(place, steps)
        if (place / ".versions/next").exists():
            break
    (place / "haresources").write_text("mine")
    versions = VersionStore(place)
    versions.complete_pending()
    assert versions.read_files() == {
        "ha.cf": None,
        "haresources": b"mine",
        "hbcore.yaml": b"new",
        "ldirectord.cf": None,
    }
    assert not (place / ".versions/next").exists()


@pytest.mark.needs("apache2", "mariadbd")
def test_added_address_follows_the_resource_that_identifies_the_group(place: Path) -> None:
    """In front of it, the address would rename the group and thereby restart it."""
    hbctl_ok(place, "group", "add", "systemd:apache2", "--prefer", "node1")
    hbctl_ok(
        place, "group", "edit", "apache2", "--add", "10.0.0.5", "--add", "systemd:mariadb", "--local-data", "accept"
    )
    assert read_files(place)["haresources"].endswith("node1 systemd:apache2 10.0.0.5 systemd:mariadb\n")


@pytest.mark.parametrize("word", ["a b", "#x", "x\\", "", "10.0.0.1012e", 'a"b'])
def test_invalid_resource_is_rejected_without_a_traceback(place: Path, word: str) -> None:
    before = read_files(place)
    for command in (("add", "10.0.0.5", word), ("edit", "192.168.100.101", "--add", word)):
        refused = hbctl(place, "group", *command)
        assert refused.returncode == 1 and "Traceback" not in refused.stderr, refused
        assert read_files(place) == before


@pytest.mark.parametrize(
    ("words", "automatic"),
    [
        ([], True),
        (["--exclusive", "true"], False),
        (["httpd"], False),
        (["httpd", "--failback", "auto"], True),
        (["ledger", "--exclusive", ""], False),
        (["ledger", "--exclusive", "false"], False),
    ],
)
def test_new_group_with_a_service_gets_manual_failback(place: Path, words: list[str], automatic: bool) -> None:
    for name in ("httpd", "ledger"):
        (place / "resource.d" / name).write_text(SCRIPT)
        (place / "resource.d" / name).chmod(0o755)
    hbctl_ok(place, "group", "add", "192.168.100.110/24/eth0", *words)
    config = load_config(place, None).config
    assert config is not None and config.auto_failback
    assert config.has_auto_failback(config.groups[-1]) is automatic


def assert_refused(config_dir: Path, code: str, *args: str) -> None:
    before = read_files(config_dir)
    result = hbctl(config_dir, *args, "--json")
    assert (result.returncode, read_files(config_dir)) == (1, before)
    assert f'"{code}"' in result.stdout, result


def test_script_that_ignores_its_arguments_is_added_only_without_a_status(place: Path) -> None:
    (place / "resource.d/bounce").write_text("#!/bin/sh\nservice nfs restart\n")
    (place / "resource.d/bounce").chmod(0o755)
    add = ("group", "add", "192.168.100.110/24/eth0", "bounce")
    assert_refused(place, "script-ignores-arguments", *add)
    hbctl_ok(place, *add, "--policy", "bounce:has_status=false")
    assert_refused(place, "script-ignores-arguments", "resource", "edit", "bounce", "--has-status", "true")


def test_service_joins_a_second_exclusive_group_only_if_both_declare_it_per_node(place: Path) -> None:
    (place / "resource.d/db").write_text(SCRIPT)
    (place / "resource.d/db").chmod(0o755)
    hbctl_ok(place, "group", "add", "192.168.100.110/24/eth0", "db")
    add = ("group", "add", "192.168.100.111/24/eth0", "db", "--policy", "db:per_node=true")
    assert_refused(place, "service-shared", *add)
    hbctl_ok(place, "resource", "edit", "db", "--per-node", "true")
    hbctl_ok(place, *add)


def test_group_with_a_disk_cannot_be_made_non_exclusive_and_check_does_not_suggest_it(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    hbctl_ok(directory, "group", "add", *SHOP[:2], "--name", "shop", "--failover", "manual")
    assert "group-exclusivity-assumed" not in [problem.code for problem in run_preflight(directory).problems]
    assert_refused(directory, "filesystem-not-exclusive", "group", "edit", "shop", "--exclusive", "false")


def test_virtual_services_follow_their_group(place: Path) -> None:
    hbctl_ok(place, "group", "add", "10.0.0.5", "ldirectord::ldirectord.cf", "--servers", "10.0.0.51", "--name", "lb")
    services = read_files(place)["ldirectord.cf"]
    preview = json.loads(hbctl_ok(place, "group", "edit", "lb", "--set", "10.0.0.5", "10.0.0.6/24", "--json"))
    assert read_files(place)["ldirectord.cf"] == services.replace("virtual=10.0.0.5:", "virtual=10.0.0.6:")
    assert "lvs-set-up-servers" in [item["code"] for item in preview["findings"][""]]
    hbctl_ok(place, "group", "remove", "192.168.100.101", "--yes")
    assert "ldirectord.cf" in read_files(place)
    hbctl_ok(place, "group", "remove", "lb", "--yes")
    assert "ldirectord.cf" not in read_files(place)
