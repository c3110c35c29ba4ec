"""A pytest plugin that makes a long run resumable and records its result. `make test-all` uses it.

Each outcome is appended to a journal, one JSON object per line, as soon as it is known. The next run on the same
working tree leaves out the tests that have passed. Failed and skipped tests run again. The journal is closed once the
whole suite has passed; the run after that starts from the beginning.

Tests of one file that share a module-scoped fixture may depend on each other, so they are left out only together.
A run that selects tests (paths, -k, -m) adds to the journal, but only a run of the whole suite writes the summary.
Under xdist the controller owns the journal and tells the workers what has passed.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import subprocess
import time
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

JOURNAL = "build/test-all/journal.jsonl"
SUMMARY = "docs/internals/verification/test-all.md"
PROGRESS_INTERVAL_S = 60.0
Entry = dict[str, Any]


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("resume")
    group.addoption("--fresh", action="store_true", help="discard an unfinished run and start from the beginning")
    group.addoption("--across-commits", action="store_true", help="resume an unfinished run although the tree changed")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.fresh and config.option.across_commits:
        raise pytest.UsageError("--fresh and --across-commits exclude each other")
    if hasattr(config, "workerinput"):
        config.pluginmanager.register(Selector(config.workerinput["resume_passed"]))
    elif not (config.option.collectonly or config.option.help):
        recorder = Recorder(config)
        config.pluginmanager.register(recorder)
        config.pluginmanager.register(recorder.selector)


def strip_xdist_group(nodeid: str) -> str:
    """Remove the "@group" that `--dist loadgroup` appends to a test's id."""
    return re.sub(r"@[^\[\]:/]*$", "", nodeid)


def identify_tree(root: Path) -> tuple[str, str]:
    """Return the commit, with "-dirty" if there are local changes, and a digest of the working tree's files.

    The summary is ignored, because writing it must not prevent the next run from resuming.
    """

    def git(*args: str) -> bytes:
        try:
            return subprocess.run(["git", *args], cwd=root, capture_output=True, check=True).stdout
        except (OSError, subprocess.CalledProcessError) as error:
            raise pytest.UsageError(f"a resumable run needs a git checkout in {root}: {error}") from None

    paths = ("--", ".", f":!{SUMMARY}")
    digest = hashlib.sha256()
    for name in sorted(git("ls-files", "-z", "--cached", "--others", "--exclude-standard", *paths).split(b"\0")):
        if (path := root / os.fsdecode(name)).is_file():
            digest.update(name + b"\0" + hashlib.sha256(path.read_bytes()).digest())
    commit = git("rev-parse", "--short", "HEAD").decode().strip()
    return commit + ("-dirty" if git("status", "--porcelain", *paths) else ""), digest.hexdigest()[:16]


def read_journal(path: Path) -> list[Entry]:
    """Return the journal's entries, without any line that a killed run left incomplete."""
    entries = []
    for line in path.read_text().splitlines() if path.exists() else ():
        with suppress(json.JSONDecodeError):
            entries.append(json.loads(line))
    return entries


def _shares_module_fixture(item: pytest.Item) -> bool:
    definitions = item._fixtureinfo.name2fixturedefs.values() if isinstance(item, pytest.Function) else ()
    return any(overrides[-1].scope in ("module", "class") for overrides in definitions)


class Selector:
    """Deselect the tests that have passed, in each process that collects tests."""

    def __init__(self, passed: Iterable[str]) -> None:
        self.passed = set(passed)
        self.deselected: list[str] = []

    @pytest.hookimpl(trylast=True)  # after -k and -m
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        done = {item for item in items if strip_xdist_group(item.nodeid) in self.passed}
        unfinished_files = {item.path for item in items if item not in done and _shares_module_fixture(item)}
        done -= {item for item in done if item.path in unfinished_files and _shares_module_fixture(item)}
        items[:] = [item for item in items if item not in done]
        self.deselected = [strip_xdist_group(item.nodeid) for item in done]
        config.hook.pytest_deselected(items=list(done))
        if hasattr(config, "workeroutput"):
            config.workeroutput["resume_left_out"] = self.deselected


class Recorder:
    """Keep the journal, print progress and write the summary.

    A journal entry is `{"commit", "tree", "session", "elapsed_s", "test", "outcome"}`. `session` numbers the
    invocations of pytest, and `elapsed_s` counts from the start of that one. `{"closed": true}` ends the journal.
    """

    def __init__(self, config: pytest.Config) -> None:
        self.config = config
        self.started = self.last_progress = time.monotonic()
        self.commit, self.tree = identify_tree(config.rootpath)
        self.path = config.rootpath / JOURNAL
        self.entries, self.start_message = self._load()
        self.session = max((entry["session"] for entry in self.entries), default=0) + 1
        self.selector = Selector(test for test, outcome in self._latest_outcomes().items() if outcome == "passed")
        self.pending: set[str] = set()
        self.finished: set[str] = set()
        self.not_passed: set[str] = set()
        self.called: set[str] = set()  # tests whose body passed; their teardown may still fail
        self.collection_failed = False
        self.summary: list[str] = []

    def _load(self) -> tuple[list[Entry], str]:
        """Return the entries to resume from and a line that explains the choice."""
        entries, option = read_journal(self.path), self.config.option
        self.path.parent.mkdir(parents=True, exist_ok=True)
        message = "starting a new run"
        if entries and "closed" not in entries[-1] and not option.fresh:
            if option.across_commits or entries[-1]["tree"] == self.tree:
                with self.path.open("a") as file:
                    file.write("\n")  # the last line may be incomplete
                return entries, f"resuming the run in {JOURNAL} (--fresh starts a new one)"
            message += f": the tree changed since the unfinished run at {entries[-1]['commit']} (see --across-commits)"
        if entries:
            previous = self.path.replace(self.path.with_name("previous.jsonl"))
            message += f"; the old journal is now {previous.name}"
        return [], message

    def _latest_outcomes(self) -> dict[str, str]:
        """Return the latest outcome of each test."""
        return {entry["test"]: entry["outcome"] for entry in self.entries}

    def _append(self, entry: Entry) -> None:
        with self.path.open("a") as file:
            file.write(json.dumps(entry) + "\n")

    def _record(self, test: str, outcome: str) -> None:
        elapsed_s = round(time.monotonic() - self.started, 2)
        entry = {"commit": self.commit, "tree": self.tree, "session": self.session, "elapsed_s": elapsed_s}
        self.entries.append({**entry, "test": test, "outcome": outcome})
        self._append(self.entries[-1])

    def _print(self, text: str) -> None:
        terminal = self.config.pluginmanager.get_plugin("terminalreporter")
        assert isinstance(terminal, pytest.TerminalReporter)
        terminal.write(f"\ntest-all: {text}\n", flush=True)

    def pytest_sessionstart(self) -> None:
        self._print(f"{self.start_message}; {len(self.selector.passed)} tests have passed so far")

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self.pending = {strip_xdist_group(item.nodeid) for item in session.items}

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self.collection_failed |= report.failed

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        node.workerinput["resume_passed"] = sorted(self.selector.passed)

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, ids: list[str]) -> None:
        self.pending = set(map(strip_xdist_group, ids))

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        output = getattr(node, "workeroutput", {})  # a crashed worker has none
        self.selector.deselected = output.get("resume_left_out", self.selector.deselected)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        test = strip_xdist_group(report.nodeid)
        if not report.passed:
            self.not_passed.add(test)
            self._record(test, report.outcome)
        if report.failed:
            # The summary may be an hour away. The sections have the logs of the nodes.
            sections = "".join(f"\n--- {title}\n{text}" for title, text in report.sections)
            self._print(f"FAILED {test}\n{report.longreprtext}{sections}")
        if report.when == "call" and report.passed:
            self.called.add(test)
        if report.when not in ("setup", "call"):  # the teardown, or the crash of a worker
            self.finished.add(test)
            if test in self.called and test not in self.not_passed:
                self._record(test, "passed")
        if time.monotonic() - self.last_progress >= PROGRESS_INTERVAL_S:
            self.last_progress = time.monotonic()
            self._print(
                f"{len(self.finished)} of {len(self.pending)} tests after "
                f"{(self.last_progress - self.started) / 60:.0f} min, "
                f"{len(self.not_passed)} failed or skipped; now in {report.location[0]}"
            )

    @pytest.hookimpl(trylast=True)  # other plugins may change the exit status
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self.selector.deselected:
            session.exitstatus = pytest.ExitCode.OK
        option = self.config.option
        selected = option.keyword or option.markexpr or option.deselect or option.ignore or option.ignore_glob
        ran_to_end = session.exitstatus in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED)
        if selected or option.file_or_dir or self.collection_failed or not ran_to_end or self.pending - self.finished:
            return
        self.summary = self._summarize(self.pending | set(self.selector.deselected))
        page = self.config.rootpath / SUMMARY
        page.parent.mkdir(parents=True, exist_ok=True)
        page.write_text("\n".join(["# Last complete run of `make test-all`", "", *self.summary, ""]))
        if session.exitstatus == pytest.ExitCode.OK:
            self._append({"closed": True})

    def _describe_earlier_failures(self) -> list[str]:
        """Describe each test that failed in this run and passed later."""
        outcomes = self._latest_outcomes()
        failures = {entry["test"]: entry["commit"] for entry in self.entries if entry["outcome"] == "failed"}
        return [
            f"- failed earlier at {commit}, then passed: `{test}`"
            for test, commit in sorted(failures.items())
            if outcomes[test] == "passed"
        ]

    def _summarize(self, tests: set[str]) -> list[str]:
        outcomes = {test: outcome for test, outcome in self._latest_outcomes().items() if test in tests}
        counts = Counter(outcomes.values())
        durations_s = {entry["session"]: entry["elapsed_s"] for entry in self.entries}
        return [
            f"- date: {time.strftime('%Y-%m-%d', time.gmtime())}",
            f"- commits: {', '.join(dict.fromkeys(entry['commit'] for entry in self.entries))}",
            f"- result: {counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped",
            f"- duration: {sum(durations_s.values()) / 60:.0f} min; invocations: {len(durations_s)}",
            *(f"- {outcome}: `{test}`" for test, outcome in sorted(outcomes.items()) if outcome != "passed"),
            *self._describe_earlier_failures(),
        ]

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        title = f"recorded in {SUMMARY}" if self.summary else "incomplete run: `make test-all` resumes it"
        terminalreporter.section(title)
        for line in self.summary or self._describe_earlier_failures():
            terminalreporter.write_line(line)
