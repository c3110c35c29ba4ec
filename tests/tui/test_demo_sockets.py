"""The links through which hbctl reaches the demo's nodes."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbtui.demo_sockets import link_sockets


def read_links(directory: Path) -> dict[str, str]:
    return {path.name: str(path.readlink()) for path in directory.iterdir()}


def test_first_demo_replaces_stale_links_and_keeps_its_own_until_it_exits(tmp_path: Path) -> None:
    directory = tmp_path / "links"
    directory.mkdir(mode=0o700)
    for name in ("node1.sock", "node3.sock"):
        (directory / name).symlink_to("/stale")
    with link_sockets({"node1": "/first"}, directory):
        with pytest.raises(BlockingIOError), link_sockets({"node1": "/second"}, directory):
            pass
        assert read_links(directory) == {"node1.sock": "/first"}
    assert read_links(directory) == {}


@pytest.mark.parametrize(("name", "mode"), [("link", 0o700), ("target", 0o777)])
def test_symlinked_or_shared_directory_is_left_alone(tmp_path: Path, name: str, mode: int) -> None:
    target = tmp_path / "target"
    target.mkdir()
    target.chmod(mode)
    (target / "node1.sock").symlink_to("/other")
    (tmp_path / "link").symlink_to(target)
    with pytest.raises((NotADirectoryError, PermissionError)), link_sockets({"node1": "/demo"}, tmp_path / name):
        pass
    assert read_links(target) == {"node1.sock": "/other"}
