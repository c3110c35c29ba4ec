"""`hbctl group add | edit | delete | undo` and `hbctl config`, as typed, on real directories.

Invariant: real processes; what they leave is read by `hbctl check`'s own examination.
"""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.admin.check.preflight import has_errors, run_preflight
from hbcore.config.load import load_config
from hbcore.host.storage.config_versions import VERSIONED_FILES, VersionStore
from tests.support.config.invalid_configs import BASE, SCRIPT, write_config
from tests.support.forking import run_module
from tests.support.paths import ROOT

SHOP = ("192.168.100.110/24/eth0", "Filesystem::/dev/sdb1::/srv::ext4", "ocf:heartbeat:mysql::datadir=/srv/mysql")


@pytest.fixture
def place(tmp_path: Path) -> Path:
    directory = write_config(tmp_path / "ha.d", BASE)
    (directory / "resource.d/Filesystem").unlink()  # the OCF agent stands for it, as on a new machine
    return directory


def hbctl(place: Path, *words: str) -> subprocess.CompletedProcess[str]:
    return run_module("hbcore.cli.hbctl", [*words, "--config", str(place)])


def done(place: Path, *words: str) -> str:
    result = hbctl(place, *words)
    assert (result.returncode, result.stderr) == (0, ""), result
    return result.stdout


def texts(place: Path) -> dict[str, str]:
    return {name: (place / name).read_text() for name in VERSIONED_FILES if (place / name).exists()}


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
def test_a_group_comes_changes_and_goes(place: Path) -> None:
    before = texts(place)
    shown = done(place, "group", "add", *SHOP, "--home", "node2", "--note", "the shop", "--dry-run")
    assert "+# the shop" in shown and texts(place) == before
    done(
        place, "group", "add", *SHOP, "--home", "node2", "--note", "the shop", "--name", "shop", "--reason", "ticket 7"
    )
    assert texts(place)["haresources"] == before["haresources"] + (
        "\n# the shop\nnode2 192.168.100.110/24/eth0 \\\n      Filesystem::/dev/sdb1::/srv::ext4 \\\n"
        "      ocf:heartbeat:mysql::datadir=/srv/mysql\n"
    )
    assert texts(place)["hbcore.yaml"] == before["hbcore.yaml"] + (
        "groups:\n  192.168.100.110:\n    name: shop\n    resources:\n      Filesystem: {status: 40}\n"
        "      mysql: {start: 120, stop: 120, status: 30}\n    failback: manual\n"
    )
    assert not has_errors(run_preflight(place).problems)
    more = ("--add", "192.168.100.111", "--set", "Filesystem", SHOP[1] + "::noatime", "--care", "mysql:stop=300")
    done(place, "group", "edit", "shop", *more, "--home", "node1", "--weight", "heavy")
    assert "node1 192.168.100.110/24/eth0 \\\n      192.168.100.111 \\\n" in texts(place)["haresources"]
    assert "{start: 120, stop: 300, status: 30}" in texts(place)["hbcore.yaml"]
    done(place, "group", "edit", "shop", "--drop", "mysql", "--add", SHOP[2], "--after", "192.168.100.111")
    assert f"192.168.100.111 \\\n      {SHOP[2]}" in texts(place)["haresources"]
    assert "{start: 120, stop: 300, status: 30}" in texts(place)["hbcore.yaml"], "it only moved"
    done(place, "group", "delete", "192.168.100.110")
    assert texts(place) == before
    listed = json.loads(done(place, "config", "history", "--json"))
    assert [one["number"] for one in listed] == [5, 4, 3, 2, 1]
    assert listed[3]["reason"] == "ticket 7" and listed[3]["what"].startswith("hbctl group add 192.168.100.110")


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
def test_the_history_keeps_no_password(place: Path) -> None:
    word = f"{SHOP[2]}::test_passwd=hunter2::log=/var/log/mysql.log"
    done(place, "group", "add", "192.168.100.110", word)
    (newest, *_) = json.loads(done(place, "config", "history", "--json"))
    assert "::test_passwd=****::log=/var/log/mysql.log" in newest["what"] and "hunter2" not in newest["what"]
    assert "hunter2" in texts(place)["haresources"]


def test_the_way_back(place: Path) -> None:
    before = texts(place)
    done(place, "group", "delete", "192.168.100.101")
    after = texts(place)
    done(place, "group", "undo")
    assert texts(place) == before
    done(place, "group", "undo")
    assert texts(place) == after
    own = before["ha.cf"] + "# each node has its own\n"
    (place / "ha.cf").write_text(own)
    (place / "haresources").write_text(after["haresources"] + "# by hand\n")
    refused = hbctl(place, "group", "undo")
    assert refused.returncode == 1 and "were changed after version 4" in refused.stderr
    done(place, "config", "rollback", "1")
    assert texts(place) == {**before, "ha.cf": own}
    assert "+node2 192.168.100.101/24/eth0 named" in done(place, "config", "diff", "6")
    assert "==> haresources <==" in done(place, "config", "show", "1")


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
@pytest.mark.parametrize(
    ("words", "told"),
    [
        (("add", "192.168.100.100"), "192.168.100.100"),  # there already
        (("add", "192.168.100.111", "no-such-service"), "there is no script no-such-service"),
        (("add", "192.168.100.111", "ocf:heartbeat:mysql::datadri=/x"), "did you mean datadir?"),
        (("edit", "192.168.100.100", "--drop", "192.168.100.100", "--drop", "httpd"), "hbctl group delete"),
        (("edit", "192.168.100.100", "--care", "httpd"), "RESOURCE:WORD=VALUE"),
        (("edit", "192.168.100.100", "--care", "httpd:stpo=3"), "stop"),
        (("delete", "shop"), "There is no group shop"),
        (("undo",), "no change by hbctl"),
    ],
)
def test_what_would_be_refused_is_not_written(place: Path, words: tuple[str, ...], told: str) -> None:
    before = texts(place)
    refused = hbctl(place, "group", *words)
    assert refused.returncode == 1 and told in refused.stdout + refused.stderr, refused
    assert texts(place) == before


def test_a_file_with_an_error_is_not_edited(place: Path) -> None:
    (place / "haresources").write_text("node1 192.168.100.100/24/eth0 ht!tpd\n")
    refused = hbctl(place, "group", "add", "192.168.100.111")
    assert (
        refused.returncode == 1
        and f"{place}/haresources:1: " in refused.stderr
        and "correct that first" in refused.stderr
    )


def test_a_file_behind_a_link_stays_there_and_keeps_its_mode(place: Path) -> None:
    real = place.parent / "elsewhere"
    (place / "haresources").rename(real)
    (place / "haresources").symlink_to(real)
    real.chmod(0o640)
    done(place, "group", "delete", "192.168.100.101")
    assert (place / "haresources").is_symlink() and "named" not in real.read_text()
    assert real.stat().st_mode & 0o777 == 0o640 and (place / ".versions").stat().st_mode & 0o777 == 0o700


# Ends at once, as by kill -9, before the Nth step that changes the disk. argv: directory, N.
KILLED = """
import os, sys
from pathlib import Path
from hbcore.config.load import load_config
from hbcore.host.storage.config_versions import VersionStore
left = int(sys.argv[2])
def step(event, args):
    global left
    if event in ("os.mkdir", "os.rename", "os.remove") or event == "open" and args[2] & os.O_CREAT:
        left -= 1
        if left < 0:
            os._exit(137)
versions = VersionStore(Path(sys.argv[1]))
before = versions.read_files()
after = {**before, "haresources": b"new", "hbcore.yaml": b"new", "ha.cf": None, "ldirectord.cf": None}
sys.addaudithook(step)
versions.commit(before, after, at=0, by="me", command="change")
"""


def test_a_change_that_is_killed_at_any_step_is_finished_or_never_was(place: Path) -> None:
    (place / "ldirectord.cf").write_text("old")
    before = VersionStore(place).read_files()
    after = {**before, "haresources": b"new", "hbcore.yaml": b"new", "ha.cf": None, "ldirectord.cf": None}
    seen = []
    for steps in range(100):
        for name, data in before.items():
            assert data is not None
            (place / name).write_bytes(data)
        code = subprocess.run([sys.executable, "-c", KILLED, str(place), str(steps)], cwd=ROOT, check=False).returncode
        versions = VersionStore(place)
        versions.complete_pending()
        seen.append(versions.read_files())
        assert seen[-1] in (before, after)
        if code == 0:
            break
        assert code == 137
    assert before in seen and seen.count(after) > 3 and len(seen) > 8


def test_a_file_edited_by_hand_in_the_middle_of_a_change_stays(place: Path) -> None:
    for steps in range(100):
        subprocess.run([sys.executable, "-c", KILLED, str(place), str(steps)], cwd=ROOT, check=False)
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
def test_an_address_comes_before_what_needs_it(place: Path) -> None:
    done(place, "group", "add", "systemd:apache2", "--home", "node1")
    done(place, "group", "edit", "apache2", "--add", "10.0.0.5", "--add", "systemd:mariadb")
    assert texts(place)["haresources"].endswith("node1 10.0.0.5 systemd:apache2 systemd:mariadb\n")


@pytest.mark.parametrize("word", ["a b", "#x", "x\\", "", "10.0.0.1012e", 'a"b'])
def test_a_word_that_is_no_resource_is_refused_in_a_sentence(place: Path, word: str) -> None:
    before = texts(place)
    for act in (("add", "10.0.0.5", word), ("edit", "192.168.100.101", "--add", word)):
        refused = hbctl(place, "group", *act)
        assert refused.returncode == 1 and "Traceback" not in refused.stderr, refused
        assert texts(place) == before


@pytest.mark.parametrize(
    ("words", "automatic"),
    [
        (["httpd"], True),
        (["httpd", "--weight", "heavy"], False),
        (["ledger"], False),
        (["ledger", "--weight", "light"], True),
    ],
)
def test_new_exclusive_group_gets_manual_failback(place: Path, words: list[str], automatic: bool) -> None:
    for name in ("httpd", "ledger"):
        (place / "resource.d" / name).write_text(SCRIPT)
        (place / "resource.d" / name).chmod(0o755)
    done(place, "group", "add", "192.168.100.110/24/eth0", *words)
    config = load_config(place, None).config
    assert config is not None and config.auto_failback
    assert config.has_auto_failback(config.groups[-1]) is automatic
