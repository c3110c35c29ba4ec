"""Test the parsing of /proc, parts of which unprivileged users control."""

from __future__ import annotations

from pathlib import Path

from hbcore.host.procfs import MountEntry, list_mounts


def test_name_of_a_user_mount_cannot_forge_or_break_an_entry(tmp_path: Path) -> None:
    hostile = "/home/u/a\rb\x0b1\x1f2\x1f3\x1f/\x1f/srv/db"
    (tmp_path / "proc/self").mkdir(parents=True)
    (tmp_path / "proc/self/mountinfo").write_text(
        f"20 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n21 20 0:40 / {hostile} rw - fuse  rw,user_id=1000\n"
    )
    assert list(list_mounts(tmp_path)) == [
        MountEntry("/", "ext4", "/dev/sda1", "8:1"),
        MountEntry(hostile, "fuse", "", "0:40"),
    ]


def test_names_are_decoded_once(tmp_path: Path) -> None:
    (tmp_path / "proc/self").mkdir(parents=True)
    line = r"21 20 0:40 /sub\011dir /srv/my\040db\134040 rw - cifs //nas/a\040-\040b\043 rw"
    (tmp_path / "proc/self/mountinfo").write_text(line)
    assert list(list_mounts(tmp_path)) == [MountEntry(r"/srv/my db\040", "cifs", "//nas/a - b#", "0:40", "/sub\tdir")]
