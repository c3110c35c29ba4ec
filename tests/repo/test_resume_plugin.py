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
from tests.tools.digest import current_commit, get_results_directory

pytestmark = pytest.mark.system

SUITE = """
import os, pathlib, signal, pytest

def step(name):
    with open("build/ran", "a") as file:
        file.write(name + " ")
    if os.environ.get("KILL") == name:
        os.killpg(0, signal.SIGKILL)
    if os.environ.get("CRASH") == name:
        os._exit(1)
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
LATER_FILE = """
from test_suite import step

def test_e(): step("e")
def test_f(): step("f")
def test_g(): step("g")
"""
XDIST = ("-p", "xdist.plugin", "-n", "1", "--dist", "loadfile", "--no-loadscope-reorder")


class Project:
    """A git repository with tests."""

    def __init__(self, root: Path) -> None:
        self.root = root

    @property
    def summary(self) -> Path:
        return self.root / "build/measurements" / current_commit(self.root) / resume.SUMMARY

    def git(self, *args: str) -> str:
        argv = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *args]
        return subprocess.run(argv, cwd=self.root, capture_output=True, text=True, check=True).stdout.strip()

    def head(self) -> str:
        return self.git("rev-parse", "--short", "HEAD")

    def commit(self, text: str, name: str = "test_suite.py") -> str:
        """Write a file, commit all changes, and return the commit."""
        (self.root / name).write_text(text)
        self.git("add", "-A")
        self.git("commit", "-m", "change")
        return self.head()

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
    """Return a repository with the four tests of SUITE."""
    project = Project(tmp_path / "project")
    project.root.mkdir()
    (project.root / ".gitignore").write_text("build/\n__pycache__/\n")
    (project.root / "pytest.ini").write_text("[pytest]\naddopts = -p no:cacheprovider\nmarkers = xdist_group\n")
    project.git("init")
    project.commit(SUITE)
    return project


@pytest.mark.parametrize("args", [(), ("-p", "xdist.plugin", "-n", "2", "--dist", "loadgroup")], ids=["plain", "xdist"])
def test_killed_run_resumes_and_keeps_earlier_failures(project: Project, args: tuple[str, ...]) -> None:
    assert project.run(*args, FAIL="teardown") == (1, "a b c d")
    assert "3 passed, 1 failed" in project.summary.read_text()
    assert project.run(*args, KILL="b") == (-signal.SIGKILL, "b")
    assert project.run(*args) == (0, "b")
    summary = project.summary.read_text()
    assert "4 passed, 0 failed" in summary
    assert "failed at least once: test_suite.py::TestAll::test_b" in summary


def test_shared_fixture_tests_resume_together_and_a_passed_run_starts_over(project: Project) -> None:
    assert project.run(KILL="d") == (-signal.SIGKILL, "a b c d")
    assert not project.summary.exists()
    assert project.run(FAIL="c") == (1, "c d")
    assert project.run(FAIL="d") == (1, "c d")
    assert project.run() == (0, "c d")
    assert project.run() == (0, "a b c d")


@pytest.mark.parametrize("args", [(), XDIST], ids=["plain", "xdist"])
def test_run_stops_between_files_and_continues_after_a_commit_of_prose(project: Project, args: tuple[str, ...]) -> None:
    commit = project.commit(LATER_FILE, "test_then.py")
    assert project.run(*args, "--stop-after", "0") == (0, "a b c d")
    assert not project.summary.exists()
    project.commit("New figures\n", "README.md")
    assert project.run(*args) == (0, "e f g")
    assert f"commit: {commit}\nresult: 7 passed" in project.summary.read_text()
    assert project.git("status", "--porcelain") == ""


def test_result_never_combines_different_code(project: Project) -> None:
    assert project.run(FAIL="b") == (1, "a b c d")
    product = project.root / "product.py"
    for text in ("", "CHANGED = True"):
        product.write_text(text)
        assert project.run(FAIL="b") == (1, "a b c d")
    product.unlink()
    assert project.run() == (0, "b")


def test_run_ends_if_the_code_changes_meanwhile(project: Project) -> None:
    get_results_directory(project.root)
    project.commit("", "product.py")
    with pytest.raises(SystemExit):
        get_results_directory(project.root)


def test_crash_of_a_worker_is_a_failure(project: Project) -> None:
    assert project.run(*XDIST, "--max-worker-restart", "0", CRASH="b") == (1, "a b")
    assert project.run(*XDIST) == (0, "b c d")
    assert "test_b" in project.summary.read_text()


def test_partial_runs_write_no_summary_and_fresh_discards_them(project: Project) -> None:
    assert project.run("-x", FAIL="b") == (1, "a b")
    assert project.run("--fresh", "-k", "not test_b") == (0, "a c d")
    assert project.run("test_suite.py") == (0, "b")
    assert not project.summary.exists()
    assert project.run() == (0, "")
    assert "4 passed" in project.summary.read_text()
