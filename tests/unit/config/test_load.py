"""Test `load_config` on real directories: missing and special files, permissions, limits and authkeys."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from hbcore.admin.check.preflight import format_problems
from hbcore.config.load import MAX_FILE_BYTES, LoadResult, load_config
from hbcore.config.parsers import authkeys
from hbcore.config.syntax.lines import MAX_PROBLEMS
from hbcore.model.config import Severity
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from tests.support.config.invalid_configs import BASE, write_config

HEX = "0576e27920f46d92"


def errors(loaded: LoadResult) -> list[tuple[str, int, str]]:
    return [(p.location.file, p.location.line, p.code) for p in loaded.problems if p.severity is Severity.ERROR]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return write_config(tmp_path / "ha.d", BASE)


def test_valid_directory_loads(directory: Path) -> None:
    loaded = load_config(directory, "NODE2")
    assert loaded.config is not None
    assert loaded.keys is not None
    assert errors(loaded) == []


def test_local_node_must_be_listed_in_ha_cf(directory: Path) -> None:
    loaded = load_config(directory, "node2.example.com")
    assert errors(loaded) == [("ha.cf", 7, "hostname-not-listed")]
    assert loaded.config is None
    assert loaded.keys is not None


def test_missing_directory_is_an_error(tmp_path: Path) -> None:
    assert errors(load_config(tmp_path / "nowhere")) == [(str(tmp_path / "nowhere"), 0, "directory-missing")]


def test_empty_directory_reports_three_missing_files(tmp_path: Path) -> None:
    assert errors(load_config(tmp_path)) == [(name, 0, "file-missing") for name in ("authkeys", "ha.cf", "haresources")]


def test_missing_file_error_suggests_a_similar_filename(directory: Path) -> None:
    (directory / "haresources").rename(directory / "haresource")
    loaded = load_config(directory)
    assert errors(loaded) == [("haresources", 0, "file-missing-near")]
    assert dict(loaded.problems[0].args)["closest"] == "haresource"


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o620, 0o602, 0o610, 0o644, 0o666, 0o601])
def test_authkeys_accessible_to_group_or_others_is_rejected(directory: Path, mode: int) -> None:
    (directory / "authkeys").chmod(mode)
    loaded = load_config(directory)
    assert errors(loaded) == [("authkeys", 0, "authkeys-mode")]
    assert f"{mode:04o}" in format_problems(loaded.problems)[0]
    assert "chmod 600" in format_problems(loaded.problems)[0]
    assert (loaded.keys, loaded.config) == (None, None)


@pytest.mark.parametrize("mode", [0o600, 0o400, 0o700])
def test_authkeys_accessible_only_to_its_owner_is_accepted(directory: Path, mode: int) -> None:
    (directory / "authkeys").chmod(mode)
    assert load_config(directory).keys is not None


def test_authkeys_owned_by_another_user_is_rejected(directory: Path) -> None:
    """Only root can change the owner. For other users, the test checks only that their own file is accepted."""
    if os.geteuid() != 0:
        assert load_config(directory).keys is not None
        return
    os.chown(directory / "authkeys", 12345, -1)
    assert errors(load_config(directory)) == [("authkeys", 0, "authkeys-owner")]


def test_world_writable_file_gives_a_warning(directory: Path) -> None:
    (directory / "haresources").chmod(0o666)
    assert [(p.location.file, p.code) for p in load_config(directory).problems] == [("haresources", "file-writable")]


def test_fifo_directory_and_bad_symlink_are_rejected_without_blocking(directory: Path) -> None:
    (directory / "ha.cf").unlink()
    os.mkfifo(directory / "ha.cf")
    assert errors(load_config(directory)) == [("ha.cf", 0, "file-not-regular")]
    (directory / "ha.cf").unlink()
    (directory / "ha.cf").mkdir()
    assert errors(load_config(directory)) == [("ha.cf", 0, "file-not-regular")]
    (directory / "ha.cf").rmdir()
    (directory / "ha.cf").symlink_to("gone")
    assert errors(load_config(directory)) == [("ha.cf", 0, "file-broken-link")]
    (directory / "ha.cf").unlink()
    (directory / "ha.cf").symlink_to("ha.cf")
    assert errors(load_config(directory)) == [("ha.cf", 0, "file-unreadable")]


def test_oversized_file_is_rejected(directory: Path) -> None:
    text = BASE["ha.cf"] + "#" * (MAX_FILE_BYTES - len(BASE["ha.cf"])) + "\n"
    (directory / "ha.cf").write_text(text)
    assert errors(load_config(directory)) == [("ha.cf", 0, "file-too-large")]


@pytest.mark.system
def test_number_of_reported_problems_is_limited(directory: Path) -> None:
    (directory / "ha.cf").write_text("x\n" * (MAX_FILE_BYTES // 2))
    problems = [p for p in load_config(directory).problems if p.location.file == "ha.cf"]
    assert len(problems) == MAX_PROBLEMS + 1
    (more,) = [p for p in problems if p.code == "more-problems"]
    assert dict(more.args)["count"] == str(MAX_FILE_BYTES // 2 - MAX_PROBLEMS)


def test_utf16_is_rejected_but_gbk_comments_and_crlf_are_accepted(directory: Path) -> None:
    (directory / "ha.cf").write_bytes(BASE["ha.cf"].encode("utf-16"))
    assert errors(load_config(directory)) == [("ha.cf", 1, "utf16")]
    gbk = BASE["ha.cf"] + "# 心跳\n"
    (directory / "ha.cf").write_bytes(gbk.encode("gbk"))
    loaded = load_config(directory)
    assert not loaded.problems
    assert loaded.config is not None
    (directory / "ha.cf").write_bytes(BASE["ha.cf"].replace("\n", "\r\n").encode())
    assert load_config(directory).config == loaded.config


def test_cluster_yaml_is_rejected_as_unsupported(directory: Path, tmp_path: Path) -> None:
    (directory / "cluster.yaml").write_text("schema: 1\n")
    assert errors(load_config(directory)) == [("cluster.yaml", 0, "cluster-yaml-conflict")]
    alone = tmp_path / "alone"
    alone.mkdir()
    (alone / "cluster.yaml").write_text("schema: 1\n")
    assert ("cluster.yaml", 0, "cluster-yaml-unsupported") in errors(load_config(alone))


def test_hbcore_yaml_is_loaded_from_the_same_directory(directory: Path) -> None:
    (directory / "hbcore.yaml").write_text("schema: 1\ngroups:\n  192.168.100.101: {exclusive: true}\n")
    config = load_config(directory).config
    assert config is not None
    assert [g.exclusive for g in config.groups] == [False, True]


def test_problems_are_sorted_by_file_and_line(directory: Path) -> None:
    (directory / "ha.cf").write_text("x\n" + BASE["ha.cf"] + "y\n")
    (directory / "haresources").write_text("node9 httpd\n")
    (directory / "authkeys").write_text("auth 1\n1 md6 x\n")
    locations = [(p.location.file, p.location.line) for p in load_config(directory).problems]
    assert locations == [("authkeys", 2), ("ha.cf", 1), ("ha.cf", 11), ("haresources", 1)]


# -- authkeys ------------------------------------------------------------------------------------------------------


def test_authkeys_yields_all_keys_and_the_signing_key_id() -> None:
    text = f"# keys\n\n auth  3\r\n1 crc\n  2 md5 a#b # behind it\n3\tsha256\t{HEX}{HEX}\n0 sha1 {HEX}\n"
    keys, _ = authkeys.parse(text)
    assert keys == Keyring(
        3,
        (
            AuthKey(0, AuthMethod.SHA1, HEX.encode()),
            AuthKey(1, AuthMethod.CRC),
            AuthKey(2, AuthMethod.MD5, b"a#b"),
            AuthKey(3, AuthMethod.SHA256, (HEX + HEX).encode()),
        ),
    )


@pytest.mark.parametrize("text", [f"'{HEX}", f"{HEX}'", f'"{HEX}', f"`{HEX}`"])
def test_key_with_a_leading_or_trailing_quote_is_reported(text: str) -> None:
    assert [p.code for p in authkeys.parse(f"auth 1\n1 sha1 {text}\n")[1]] == ["key-quotes"]


@pytest.mark.parametrize("number, taken", [(0, True), (15, True), (16, False)])
def test_key_id_must_be_between_0_and_15(number: int, taken: bool) -> None:
    assert (authkeys.parse(f"auth {number}\n{number} sha1 {HEX}\n")[0] is not None) is taken


def test_key_longer_than_256_characters_is_rejected() -> None:
    assert authkeys.parse("auth 1\n1 sha1 " + "x" * 256 + "\n")[0] is not None
    keys, problems = authkeys.parse("auth 1\n1 sha1 " + "x" * 257 + "\n")
    assert keys is None
    assert [(p.location.line, p.code) for p in problems] == [(2, "key-long")]


def test_weak_keys_give_warnings_on_their_lines() -> None:
    text = f"auth 1\n1 crc\n2 sha1 {HEX}\n3 sha1 {HEX}{HEX}\n4 sha1 {'x' * 22}\n5 md5 {'a' * 31}\n"
    _, problems = authkeys.parse(text)
    assert [(p.location.line, p.code, dict(p.args).get("bits")) for p in problems] == [
        (3, "key-weak", "64"),
        (6, "key-weak", "124"),
    ]


@pytest.mark.parametrize(
    "line",
    [
        "{key}",
        "1 {key}",
        "1 sha1 {key} {key}",
        "1 sha1 '{key}'",
        "1 sha1 #{key}",
        "1 crc {key}",
        "sha1 {key}",
        "key {key}",
        "auth 1 sha1 {key}",
        "auth {key}",
        "1 sha9 {key}",
        "1 {key} sha1",
        "99 sha1 {key}",
        "1 sha1 {key}\u201d",
        "1 sha1 \u00a0{key}",
        "{key} {key}",
        "\\#1 sha1 {key}",
        "//1 sha1 {key}",
        "1 sha1 {key}\x00",
        "auth={key}",
        "1={key}",
    ],
)
@pytest.mark.parametrize("key", [HEX, "correct-horse", "sha1secret", "s3cr3t", "shadow1", "crcodile"])
def test_key_never_appears_in_errors_or_repr(line: str, key: str, directory: Path) -> None:
    (directory / "authkeys").write_text("auth 1\n" + line.format(key=key) + "\n")
    loaded = load_config(directory)
    output = " ".join(format_problems(loaded.problems)) + repr(loaded)
    assert any(p.location.file == "authkeys" and p.code not in ("key-weak", "key-guessable") for p in loaded.problems)
    assert key not in output
    assert key[2:] not in output
