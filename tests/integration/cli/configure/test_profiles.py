"""What commands write for a known service, and which places of its data they refuse. The units are never started."""

from __future__ import annotations

import re
import shlex
import subprocess
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.check import databases
from hbcore.admin.first_config import InitOptions, render_files
from hbcore.agents import lookup
from hbcore.config.load import load_config, parse_draft
from hbcore.model.config import SECOND, GroupDef
from tests.support.config.invalid_configs import BASE, SCRIPT, write_config
from tests.support.config.profiles import parse_valid
from tests.support.forking import run_module

pytestmark = pytest.mark.needs("pg_virtualenv", "mariadbd")

IP = "192.168.100.110"
DISK = "Filesystem::/dev/sdq1::/var/lib/postgresql::ext4"
POSTGRESQL = "systemd:postgresql@15-shop"


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The configuration of three nodes without groups, on a host that has the units."""
    for unit in ("postgresql@", "mariadb", "redis-server", "caddy"):
        (tmp_path / f"{unit}.service").write_text("[Service]\nExecStart=/bin/false\n")
    find_agent = lookup.find_stock_agent
    monkeypatch.setattr(
        lookup, "find_stock_agent", lambda resource, paths: find_agent(resource, replace(paths, unit_dirs=(tmp_path,)))
    )
    files = {**BASE, "ha.cf": BASE["ha.cf"] + "node node3\n", "haresources": "", "hbcore.yaml": "schema: 1\n"}
    directory = write_config(tmp_path / "ha.d", files)
    for name in ("mysqld", "ZFS", "promote"):
        (directory / "resource.d" / name).write_text(SCRIPT)
        (directory / "resource.d" / name).chmod(0o755)
    return directory


def hbctl(place: Path, command: str, *, refusal: str = "") -> None:
    result = run_module("hbcore.cli.hbctl", [*shlex.split(command), "--config", str(place), "--json"])
    assert result.returncode == bool(refusal) and refusal in result.stdout, result


def read_group(place: Path) -> GroupDef:
    config = load_config(place).draft
    assert config is not None
    return config.groups[0]


def test_database_needs_no_options_and_the_command_can_be_repeated(place: Path) -> None:
    for _ in range(2):
        hbctl(place, f"group add {IP} {DISK} {POSTGRESQL}")
    *_, database = read_group(place).resources
    assert database.check is not None and database.policy.kill_after_ns == 30 * SECOND
    assert (database.check.target, database.check.user) == ("pg_isready --cluster 15/shop --timeout 0", "postgres")


@pytest.mark.parametrize(
    ("setting", "expected"), [("''", None), ("run=true", ("true", "", 2)), ("fall=9", ("pg_isready", "postgres", 9))]
)
def test_option_replaces_or_adjusts_the_check(place: Path, setting: str, expected: object) -> None:
    hbctl(place, f"group add {IP} {DISK} {POSTGRESQL} --resource-check 3 {setting}")
    check = read_group(place).resources[-1].check
    assert (check and (check.target.split()[0], check.user, check.fall)) == expected


def test_new_version_gets_its_own_check(place: Path) -> None:
    hbctl(place, f"group add {IP} {DISK} {POSTGRESQL}")
    hbctl(place, f"group edit {IP} --set {POSTGRESQL} systemd:postgresql@17-shop")
    check = read_group(place).resources[-1].check
    assert check is not None and "17/shop" in check.target


@pytest.mark.parametrize(
    ("resources", "is_exclusive"),
    [("systemd:caddy", False), ("systemd:caddy promote", True), ("Filesystem::nas:/a::/a::nfs systemd:caddy", True)],
)
def test_profile_says_that_a_service_may_run_twice(place: Path, resources: str, is_exclusive: bool) -> None:
    hbctl(place, f"group add {IP} {resources}")
    assert read_group(place).exclusive is is_exclusive


def test_first_configuration_has_the_profile() -> None:
    options = InitOptions("node1", ("node2",), (), (("eth0", ()),), None, IP, ("systemd:wg-quick@wg0",))
    (group,) = parse_draft({name: text.encode() for name, text in render_files(options).items()}).groups
    assert not group.exclusive and [check.target for check in group.all_checks] == ["wg show wg0 listen-port"]


@pytest.mark.parametrize("database", [POSTGRESQL, "systemd:redis-server", "mysqld"])
def test_database_without_storage_is_refused_unless_that_is_intended(place: Path, database: str) -> None:
    hbctl(place, f"group add {IP} {database}", refusal="database-without-storage")
    hbctl(place, f"group add {IP} {database} --local-data accept")
    hbctl(place, f"group edit {IP} --local-data refuse", refusal="database-without-storage")


def test_storage_may_be_a_pool_or_in_an_earlier_group_but_cannot_be_dropped(place: Path) -> None:
    hbctl(place, f"group add {IP} {DISK} --name disk")
    hbctl(place, f"group add {POSTGRESQL} --name db --runs-with disk --starts-after disk")
    hbctl(place, "group edit disk --drop Filesystem", refusal="database-without-storage")
    hbctl(place, "group add ZFS::tank systemd:mariadb --name pool")


def test_heartbeats_files_with_a_replicated_database_stay_valid_and_editable(place: Path) -> None:
    (place / "haresources").write_text(f"node1 {IP} mysqld\n")
    problems = [problem for problem in load_config(place).problems if problem.code == "database-without-storage"]
    assert [(problem.severity, problem.is_refusal) for problem in problems] == [("warning", False)]
    hbctl(place, f"group edit {IP} --name galera --prefer node2")


def test_heartbeats_files_with_a_writable_share_keep_their_meaning_and_get_a_warning(place: Path) -> None:
    (place / "haresources").write_text(f"node1 {IP} Filesystem::nas:/a::/a::nfs\n")
    for option, count in (("--name web", 1), ("--exclusive false", 0)):
        hbctl(place, f"group edit {IP} {option}")
        assert [problem.code for problem in load_config(place).problems].count("share-not-exclusive") == count
        assert not read_group(place).exclusive


@pytest.mark.parametrize(("mount_point", "is_refused"), [("/srv", False), ("/srv/my", True), ("/var/lib/mysql", True)])
@pytest.mark.parametrize("section", ["mysqld", "mariadb-{version}"])
def test_database_is_asked_where_its_data_is(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, mount_point: str, is_refused: bool, section: str
) -> None:
    version = re.findall(r"Distrib (\d+\.\d+)", subprocess.check_output(["mariadb-admin", "--version"], text=True))[0]
    (tmp_path / ".my.cnf").write_text(f"[{section.format(version=version)}]\ndatadir = /srv/mysql\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    config = parse_valid("", "", f"node1 {IP} Filesystem::/dev/sdq1::{mount_point}::ext4 systemd:mariadb\n")
    assert bool(databases.find_problems(config, "node1", None)) is is_refused
    assert not databases.find_problems(config, "node1", config), "it must not block an unrelated change"


@pytest.mark.parametrize(
    ("resources", "codes"),
    [
        ("ocf:heartbeat:pgsql::pgdata=/srv/db/15", []),
        ("ocf:heartbeat:pgsql::pgdata=/var/lib/postgresql/15/main", ["database-outside-storage"]),
        ("ocf:heartbeat:mysql", ["database-outside-storage"]),
        ("Filesystem::/srv/db/my::/var/lib/mysql::none::bind ocf:heartbeat:mysql", []),
        ("Filesystem::/home/my::/var/lib/mysql::none::bind ocf:heartbeat:mysql", ["database-outside-storage"]),
        ("Filesystem::none::/var/lib/mysql::tmpfs ocf:heartbeat:mysql", ["database-outside-storage"]),
        ("systemd:redis-server", ["database-location-unknown"]),
        ("Filesystem::/srv/db/redis::/var/lib/redis::none::bind systemd:redis-server", []),
    ],
)
def test_only_storage_that_moves_counts_for_a_database(resources: str, codes: list[str]) -> None:
    config = parse_valid("", "", f"node1 {IP} Filesystem::/dev/sdq1::/srv/db::ext4 {resources}\n")
    assert [problem.code for problem in databases.find_problems(config, "node1", None)] == codes


def test_database_that_cannot_be_asked_is_shown_as_unverified() -> None:
    config = parse_valid("", "", f"node1 {IP} {DISK} systemd:postgresql@15-absent\n")
    assert [problem.code for problem in databases.find_problems(config, "node1", None)] == ["database-location-unknown"]


def test_drbd_device_that_a_script_promotes_is_refused_unless_stale_data_is_allowed(place: Path) -> None:
    command = f"group add {IP} promote Filesystem::/dev/drbd0::/srv/data::ext4 --late-mount accept"
    hbctl(place, command, refusal="drbd-not-promoted")
    hbctl(place, f"{command} --stale-data allow")


def test_kill_after_is_only_for_units(place: Path) -> None:
    hbctl(place, f"group add {IP} promote --policy promote:kill_after=5", refusal="kill-after-not-unit")


@pytest.mark.parametrize(("options", "is_warned"), [("", True), ("--resource-check systemd:new tcp=81", False)])
def test_replacing_a_unit_warns_of_its_dropped_check(place: Path, options: str, is_warned: bool) -> None:
    for unit in ("old", "new"):
        (place.parent / f"{unit}.service").write_text("[Service]\nExecStart=/bin/false\n")
    hbctl(place, f"group add {IP} systemd:old --exclusive true")
    hbctl(place, "resource check systemd:old --tcp 80 --force")
    command = f"group edit {IP} --set systemd:old systemd:new {options} --dry-run --json"
    result = run_module("hbcore.cli.hbctl", [*shlex.split(command), "--config", str(place)])
    assert result.returncode == 0 and ("check-dropped" in result.stdout) == is_warned, result
