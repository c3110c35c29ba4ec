"""The plugin behind `make test-all`, run by a real pytest on a small git repository."""

from __future__ import annotations

import json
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
        self.summary = root / resume.SUMMARY
        self.progress = root / resume.PROGRESS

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
    assert f"failed at {project.head()}: `test_suite.py::TestAll::test_b`" in summary


def test_shared_fixture_tests_resume_together_and_a_passed_run_starts_over(project: Project) -> None:
    assert project.run(KILL="d") == (-signal.SIGKILL, "a b c d")
    assert not project.summary.exists()
    assert project.run(FAIL="c") == (1, "c d")
    assert project.run(FAIL="d") == (1, "c d")
    assert project.run() == (0, "c d")
    assert project.run() == (0, "a b c d")


@pytest.mark.parametrize("args", [(), XDIST], ids=["plain", "xdist"])
def test_run_stops_between_files_and_continues_in_a_clone(project: Project, args: tuple[str, ...]) -> None:
    commit = project.commit(LATER_FILE, "test_then.py")
    assert project.run(*args, "--stop-after", "0") == (0, "a b c d")
    assert not project.summary.exists()
    assert "test_a" not in project.progress.read_text(), "a complete file has only counts"
    project.commit("New figures\n", "README.md")

    clone = Project(project.root.with_name("clone"))
    project.git("clone", ".", str(clone.root))
    assert clone.run(*args) == (0, "e f g")
    assert f"- commit {commit}: 7 passed\n- result: 7 passed" in clone.summary.read_text()
    assert not clone.progress.exists()
    entries = [json.loads(line) for line in (clone.root / resume.JOURNAL).read_text().splitlines()]
    assert [(entry["commit"], entry["outcome"], "seconds" in entry) for entry in entries] == [
        (commit, "passed", True)
    ] * 3


def test_changed_code_resumes_only_on_request(project: Project) -> None:
    first = project.commit(LATER_FILE, "test_then.py")
    project.run(FAIL="b")
    (project.root / "product.py").write_text("")
    assert project.run() == (pytest.ExitCode.USAGE_ERROR, "")
    assert project.run("--across-commits", FAIL="b") == (1, "b")
    second = project.commit(LATER_FILE.replace("test_g", "test_renamed"), "test_then.py")
    assert project.run("--across-commits") == (0, "b e f g")
    summary = project.summary.read_text()
    assert f"{first}: 3 passed\n- commit {first}-dirty: 0 passed\n- commit {second}: 4 passed\n" in summary
    assert f"failed at {first}, {first}-dirty: `test_suite.py::TestAll::test_b`" in summary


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
