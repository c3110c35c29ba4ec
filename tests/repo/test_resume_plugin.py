"""The plugin behind `make test-all`, run by a real pytest on a small git repository."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.tools import resume

pytestmark = pytest.mark.system

SUITE = """
import os, pathlib, signal, pytest

def step(name):
    with open("build/ran", "a") as file:
        file.write(name + " ")
    if os.environ.get("KILL") == name:
        os.killpg(0, signal.SIGKILL)
    assert os.environ.get("FAIL") != name

@pytest.fixture(scope="module")
def shared():
    pass

@pytest.fixture
def cleanup():
    yield
    assert os.environ.get("FAIL") != "teardown"

@pytest.mark.xdist_group("all")
class TestAll:
    def test_a(self): step("a")
    def test_b(self, cleanup): step("b")
    def test_c(self, shared): step("c")
    def test_d(self, shared): step("d")
"""


class Project:
    """A git repository with the four tests of SUITE."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.summary = root / resume.SUMMARY
        (root / ".gitignore").write_text("build/\n__pycache__/\n")
        (root / "pytest.ini").write_text("[pytest]\naddopts = -p no:cacheprovider\nmarkers = xdist_group\n")
        self.git("init")
        self.first_commit = self.commit(SUITE)

    def git(self, *args: str) -> str:
        argv = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *args]
        return subprocess.run(argv, cwd=self.root, capture_output=True, text=True, check=True).stdout.strip()

    def commit(self, suite: str) -> str:
        (self.root / "test_suite.py").write_text(suite)
        self.git("add", "-A")
        self.git("commit", "-m", "change")
        return self.git("rev-parse", "--short", "HEAD")

    def run(self, *args: str, **env: str) -> tuple[int, str]:
        """Run pytest; return its exit status and the names of the tests that were started."""
        ran = self.root / "build/ran"
        ran.parent.mkdir(exist_ok=True)
        ran.write_text("")
        env |= {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        argv = [sys.executable, "-m", "pytest", "-p", resume.__name__, *args]
        result = subprocess.run(argv, cwd=self.root, env=env, start_new_session=True, timeout=120, check=False)
        return result.returncode, ran.read_text().strip()


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project(tmp_path)


@pytest.mark.parametrize("args", [(), ("-p", "xdist.plugin", "-n", "2", "--dist", "loadgroup")], ids=["plain", "xdist"])
def test_killed_run_resumes_and_keeps_earlier_failures(project: Project, args: tuple[str, ...]) -> None:
    assert project.run(*args, FAIL="teardown") == (1, "a b c d")
    assert "3 passed, 1 failed" in project.summary.read_text()
    assert project.run(*args, KILL="b") == (-signal.SIGKILL, "b")
    with (project.root / resume.JOURNAL).open("a") as journal:
        journal.write('{"commit": "cut off')
    assert project.run(*args) == (0, "b")
    summary = project.summary.read_text()
    assert "4 passed, 0 failed" in summary and f"commits: {project.first_commit}\n" in summary
    assert f"failed earlier at {project.first_commit}, then passed: `test_suite.py::TestAll::test_b`" in summary


def test_shared_fixture_tests_resume_together_and_a_passed_run_starts_over(project: Project) -> None:
    assert project.run(KILL="d") == (-signal.SIGKILL, "a b c d")
    assert not project.summary.exists()
    assert project.run() == (0, "c d")
    assert project.run() == (0, "a b c d")


def test_changed_tree_resumes_only_on_request(project: Project) -> None:
    project.run(FAIL="b")
    (project.root / "test_suite.py").write_text(SUITE + "# not committed\n")
    assert project.run(FAIL="b") == (1, "a b c d")
    second_commit = project.commit(SUITE.replace("test_b", "test_renamed"))
    assert project.run("--across-commits") == (0, "b")
    summary = project.summary.read_text()
    assert f"commits: {project.first_commit}-dirty, {second_commit}\n" in summary and "4 passed, 0 failed" in summary


def test_partial_runs_write_no_summary_and_fresh_discards_them(project: Project) -> None:
    assert project.run("-x", FAIL="b") == (1, "a b")
    assert project.run("--fresh", "-k", "test_") == (0, "a b c d")
    assert not project.summary.exists()
    assert project.run() == (0, "")
    assert "4 passed" in project.summary.read_text()
