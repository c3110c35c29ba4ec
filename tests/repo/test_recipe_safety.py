"""A block that is pasted from a recipe does not destroy data that its reader wants to keep."""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.guides import read_recipe
from tests.support.paths import ROOT

PAGES = {page.name: page.read_text() for page in sorted((ROOT / "docs/recipes").glob("*.md"))}
# With an empty PATH, Bash calls this function instead of any program.
PRINT_PROGRAMS = 'command_not_found_handle() { echo "$1"; [[ $1 != mkfs.* ]]; }\n'


def paste(script: str, directory: Path) -> list[str]:
    """Return the programs that a shell would run for a block, if the reader does not let mkfs proceed."""
    bash = shutil.which("bash")
    assert bash is not None
    argv = [bash, "-c", PRINT_PROGRAMS + script]
    result = subprocess.run(argv, env={"PATH": "/nonexistent"}, cwd=directory, capture_output=True, check=False)
    return result.stdout.decode().split()


@pytest.mark.parametrize("page", [page for page, text in PAGES.items() if "mkfs." in text])
def test_nothing_is_written_to_a_disk_that_mkfs_has_left_alone(page: str, tmp_path: Path) -> None:
    (step,) = (step for step in read_recipe(page, "Set it up") if "mkfs." in step.script)
    assert paste(step.script, tmp_path)[-1].startswith("mkfs.")


def test_existing_wireguard_key_is_kept(tmp_path: Path) -> None:
    (step,) = (step for step in read_recipe("wireguard.md", "Set it up") if "wg genkey" in step.script)
    config = tmp_path / "wg0.conf"
    config.write_text("the only copy of a key")
    paste(step.script.replace("/etc/wireguard", str(tmp_path)), tmp_path)
    assert (tmp_path / "server.key").exists(), "the block has run"
    assert config.read_text() == "the only copy of a key"


@pytest.mark.parametrize("page", PAGES)
def test_no_recipe_deletes_data_without_a_question(page: str) -> None:
    assert not re.findall(r"^(?:rm -\w*r|pg_dropcluster|wipefs|dd ).*", PAGES[page], re.MULTILINE)
