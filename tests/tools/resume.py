"""A pytest plugin that makes a long run resumable and records its result. `make test-all` uses it.

The progress is saved after each test, in a file that can be committed. The next run on the same product and tests, in
any clone, leaves out the tests that have passed. Failed and skipped tests run again. The file is removed once the whole
suite has passed. A journal, which is not needed to resume, lists the outcome and duration of each test.

Tests of one file that share a module-scoped fixture may depend on each other, so they are left out only together.
A run that selects tests (paths, -k, -m) adds to the progress, but only a run of the whole suite writes the summary.
Under xdist the controller owns these files, and tells the workers what has passed.
"""

from __future__ import annotations

import hashlib
import math
import re
import time
from collections import Counter, defaultdict
from collections.abc import Generator, Iterable
from typing import Any, Self

import pytest
from msgspec import Struct, json

from tests.tools.digest import current_commit, digest_tree

JOURNAL = "build/test-all/journal.jsonl"
PROGRESS = "docs/internals/verification/test-all.jsonl"
SUMMARY = "docs/internals/verification/test-all.md"
PROGRESS_INTERVAL_S = 60.0
STOP_REASON = "the time of --stop-after is over"


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("resume")
    group.addoption("--fresh", action="store_true", help="discard an unfinished run and start from the beginning")
    group.addoption("--across-commits", action="store_true", help="resume an unfinished run although the code changed")
    group.addoption("--stop-after", type=float, default=math.inf, metavar="MINUTES", help="then begin no further file")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.fresh and config.option.across_commits:
        raise pytest.UsageError("--fresh and --across-commits exclude each other")
    if hasattr(config, "workerinput"):
        progress = Progress.decode(config.workerinput["resume_progress"])
        config.pluginmanager.register(Selector(progress, config.workerinput["resume_deadline"]))
    elif not (config.option.collectonly or config.option.help):
        recorder = Recorder(config)
        config.pluginmanager.register(recorder)
        config.pluginmanager.register(recorder.selector)


def strip_xdist_group(nodeid: str) -> str:
    """Remove the "@group" that `--dist loadgroup` appends to a test's id."""
    return re.sub(r"@[^\[\]:/]*$", "", nodeid)


def get_file(test: str) -> str:
    return test.partition("::")[0]


# -- Progress ----------------------------------------------------------------------------------------------------------


class FileProgress(Struct, omit_defaults=True):
    """The progress of one test file.

    Attributes:
        path: The file, relative to the repository.
        digest: A digest of the ids of its tests. If they change, the file starts again.
        tests: The number of its tests.
        seconds: The time that they have taken.
        passed: The commit at which each test has passed, by id. It is empty once all have.
        complete: The number of tests that have passed at each commit, once all have.
    """

    path: str
    digest: str
    tests: int
    seconds: float = 0.0
    passed: dict[str, str] = {}
    complete: dict[str, int] = {}

    def add_pass(self, test: str, commit: str) -> None:
        self.passed[test] = commit
        if len(self.passed) == self.tests:
            self.complete = self.count_passes()
            self.passed = {}

    def has_passed(self, test: str) -> bool:
        return bool(self.complete) or test in self.passed

    def count_passes(self) -> Counter[str]:
        """Return the number of tests that have passed, by commit."""
        return Counter(self.complete or self.passed.values())


class Run(Struct):
    """What all invocations of one run have in common.

    Attributes:
        commits: The commits that were tested, in order, by the digest of their product and tests.
        invocations: How often pytest was started.
        seconds: The time that those invocations have taken.
        failures: The commit of each failure, by the id of the test.
    """

    commits: dict[str, str] = {}
    invocations: int = 0
    seconds: float = 0.0
    failures: dict[str, list[str]] = {}


class Progress(Struct):
    """An unfinished run. It is stored as JSON lines: the `Run`, and then each file that has begun."""

    run: Run
    files: dict[str, FileProgress] = {}

    @classmethod
    def decode(cls, data: bytes) -> Self:
        header, *lines = data.splitlines()
        files = (json.decode(line, type=FileProgress) for line in lines)
        return cls(json.decode(header, type=Run), {file.path: file for file in files})

    def encode(self) -> bytes:
        return json.Encoder().encode_lines([self.run, *self.files.values()])

    def count_passes(self, paths: Iterable[str]) -> Counter[str]:
        """Return the number of tests of these files that have passed, by commit."""
        return sum((self.files[path].count_passes() for path in paths if path in self.files), Counter[str]())


class JournalEntry(Struct):
    commit: str
    test: str
    outcome: str
    seconds: float  # including the setup and teardown


# -- Selecting tests ---------------------------------------------------------------------------------------------------


def _shares_module_fixture(item: pytest.Item) -> bool:
    definitions = item._fixtureinfo.name2fixturedefs.values() if isinstance(item, pytest.Function) else ()
    return any(overrides[-1].scope in ("module", "class") for overrides in definitions)


def _describe_files(items: Iterable[pytest.Item]) -> dict[str, FileProgress]:
    """Return the files of these tests as if none had run yet, by path."""
    tests = defaultdict[str, list[str]](list)
    for item in items:
        tests[get_file(item.nodeid)].append(strip_xdist_group(item.nodeid))
    return {
        path: FileProgress(path, hashlib.sha256(json.encode(sorted(ids))).hexdigest()[:8], len(ids))
        for path, ids in tests.items()
    }


class Selector:
    """Leave out the tests that have passed, and stop at `deadline` (monotonic), in each process that runs tests."""

    def __init__(self, progress: Progress, deadline: float) -> None:
        self.progress = progress
        self.deadline = deadline
        self.collected: dict[str, FileProgress] = {}
        self.deselected: list[str] = []

    def _has_passed(self, item: pytest.Item) -> bool:
        collected = self.collected[get_file(item.nodeid)]
        saved = self.progress.files.get(collected.path, collected)
        return saved.digest == collected.digest and saved.has_passed(strip_xdist_group(item.nodeid))

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> Generator[None]:
        self.collected = _describe_files(items)
        yield  # -k and -m apply here
        done = set(filter(self._has_passed, items))
        unfinished_files = {item.path for item in items if item not in done and _shares_module_fixture(item)}
        done -= {item for item in done if item.path in unfinished_files and _shares_module_fixture(item)}
        # An exclusive test waits until the other workers have finished their files, so together they waste the least.
        exclusive_files = {item.path for item in items if item.get_closest_marker("exclusive")}
        items[:] = sorted((item for item in items if item not in done), key=lambda item: item.path in exclusive_files)
        self.deselected = [strip_xdist_group(item.nodeid) for item in done]
        config.hook.pytest_deselected(items=list(done))
        if hasattr(config, "workeroutput"):
            config.workeroutput["resume_left_out"] = self.deselected

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, Any, Any]:
        """Describe the test's file in its report, because the controller of xdist collects no tests."""
        report = yield
        report.resume_file = json.encode(self.collected[get_file(item.nodeid)]).decode()
        return report

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, Any, Any]:
        result = yield
        if nextitem is not None and nextitem.path != item.path and time.monotonic() >= self.deadline:
            item.session.shouldstop = STOP_REASON
        return result


# -- Recording ---------------------------------------------------------------------------------------------------------


class Recorder:
    """Save the progress, keep the journal and write the summary."""

    def __init__(self, config: pytest.Config) -> None:
        self.config = config
        self.started = self.last_printed = time.monotonic()
        self.path = config.rootpath / PROGRESS
        self.journal = config.rootpath / JOURNAL
        commit = current_commit(config.rootpath)
        if not commit:
            raise pytest.UsageError(f"a resumable run needs a git checkout in {config.rootpath}")
        tree = digest_tree(config.rootpath)
        self.progress = self._load(tree)
        self.run = self.progress.run
        self.commit = self.run.commits.setdefault(tree, commit)
        self.run.invocations += 1
        self.earlier_s = self.run.seconds
        self.initial_progress = self.progress.encode()
        self.selector = Selector(self.progress, self.started + 60 * config.option.stop_after)
        self.pending: set[str] = set()
        self.finished: set[str] = set()
        self.not_passed: dict[str, str] = {}  # the outcomes in this invocation, by test
        self.called: set[str] = set()  # tests whose body passed; their teardown may still fail
        self.durations_s = defaultdict[str, float](float)
        self.collection_failed = False
        self.is_time_over = False
        self.summary: list[str] = []

    def _load(self, tree: str) -> Progress:
        """Return the run to continue, or a new one. Raises UsageError if it is unclear which is wanted."""
        self.path.parent.mkdir(parents=True, exist_ok=True)
        self.journal.parent.mkdir(parents=True, exist_ok=True)
        if self.config.option.fresh or not self.path.exists():
            self.journal.unlink(missing_ok=True)
            return Progress(Run())
        progress = Progress.decode(self.path.read_bytes())
        if tree not in progress.run.commits and not self.config.option.across_commits:
            raise pytest.UsageError(
                f"the product or its tests have changed since the unfinished run at "
                f"{', '.join(progress.run.commits.values())}; use --fresh or --across-commits"
            )
        return progress

    def _save(self) -> None:
        self.run.seconds = round(self.earlier_s + time.monotonic() - self.started, 1)
        draft = self.journal.with_name("progress.new")  # where `git add` does not find it
        draft.write_bytes(self.progress.encode())
        draft.replace(self.path)

    def _print(self, text: str) -> None:
        terminal = self.config.pluginmanager.get_plugin("terminalreporter")
        assert isinstance(terminal, pytest.TerminalReporter)
        terminal.write(f"\ntest-all: {text}\n", flush=True)

    def pytest_sessionstart(self) -> None:
        passed = self.progress.count_passes(self.progress.files).total()
        self._print(f"invocation {self.run.invocations}, at {self.commit}; {passed} tests have passed so far")

    def _expect_tests(self, ids: Iterable[str]) -> None:
        self.pending = set(map(strip_xdist_group, ids))
        for test in self.pending:
            if file := self.progress.files.get(get_file(test)):
                file.passed.pop(test, None)  # it is repeated with the other users of its fixture, and must pass again

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self._expect_tests(item.nodeid for item in session.items)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self.collection_failed |= report.failed

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        # A worker that replaces a crashed one must select the same tests as the first ones did.
        node.workerinput["resume_progress"] = self.initial_progress
        node.workerinput["resume_deadline"] = self.selector.deadline

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, ids: list[str]) -> None:
        if not self.pending:  # each worker reports the same tests
            self._expect_tests(ids)

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        output = getattr(node, "workeroutput", {})  # a crashed worker has none
        self.selector.deselected = output.get("resume_left_out", self.selector.deselected)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        test = strip_xdist_group(report.nodeid)
        self.durations_s[test] += report.duration
        if hasattr(report, "resume_file"):  # the report of a crashed worker lacks it
            self._begin_file(json.decode(report.resume_file, type=FileProgress))
        if not report.passed:
            self._record_problem(test, report)
        if report.when == "call" and report.passed:
            self.called.add(test)
        if report.when not in ("setup", "call"):  # the teardown, or the crash of a worker
            self._finish_test(test)
        if time.monotonic() - self.last_printed >= PROGRESS_INTERVAL_S:
            self.last_printed = time.monotonic()
            self._print(
                f"{len(self.finished)} of {len(self.pending)} tests after "
                f"{(self.last_printed - self.started) / 60:.0f} min, "
                f"{len(self.not_passed)} failed or skipped; now in {report.location[0]}"
            )

    def _begin_file(self, collected: FileProgress) -> None:
        saved = self.progress.files.get(collected.path)
        if saved is None or saved.digest != collected.digest:
            self.progress.files[collected.path] = collected

    def _record_problem(self, test: str, report: pytest.TestReport) -> None:
        """Record a failure or a skip at once, because the teardown may be interrupted."""
        if report.failed and self.not_passed.get(test) != "failed":
            self.run.failures.setdefault(test, []).append(self.commit)
        self.not_passed[test] = report.outcome
        self._save()
        if report.failed:
            # The summary may be an hour away. The sections have the logs of the nodes.
            sections = "".join(f"\n--- {title}\n{text}" for title, text in report.sections)
            self._print(f"FAILED {test}\n{report.longreprtext}{sections}")

    def _finish_test(self, test: str) -> None:
        self.finished.add(test)
        if test not in self.called:
            self.not_passed.setdefault(test, "skipped")  # --setup-only, for example
        outcome = self.not_passed.get(test, "passed")
        seconds = round(self.durations_s[test], 2)
        if file := self.progress.files.get(get_file(test)):
            file.seconds = round(file.seconds + seconds, 2)
            if outcome == "passed":
                file.add_pass(test, self.commit)
        self._save()
        with self.journal.open("ab") as journal:
            journal.write(json.encode(JournalEntry(self.commit, test, outcome, seconds)) + b"\n")

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        self.is_time_over = str(excinfo.value) == STOP_REASON

    @pytest.hookimpl(trylast=True)  # other plugins may change the exit status
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self.selector.deselected:
            session.exitstatus = pytest.ExitCode.OK
        if self.is_time_over:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED if self.not_passed else pytest.ExitCode.OK
        option = self.config.option
        selected = option.keyword or option.markexpr or option.deselect or option.ignore or option.ignore_glob
        ran_to_end = session.exitstatus in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED)
        if selected or option.file_or_dir or self.collection_failed or not ran_to_end or self.pending - self.finished:
            return
        self.summary = self._summarize(self.pending | set(self.selector.deselected))
        page = self.config.rootpath / SUMMARY
        page.write_text("\n".join(["# Last complete run of `make test-all`", "", *self.summary, ""]))
        if session.exitstatus == pytest.ExitCode.OK:
            self.path.unlink(missing_ok=True)

    def _describe_failures(self) -> list[str]:
        """Describe each test that has failed in any invocation, with the commit of each failure."""
        return [f"- failed at {', '.join(commits)}: `{test}`" for test, commits in sorted(self.run.failures.items())]

    def _summarize(self, tests: set[str]) -> list[str]:
        passes = self.progress.count_passes(set(map(get_file, tests)))
        counts = Counter(self.not_passed.values())
        lines = [
            f"- date: {time.strftime('%Y-%m-%d', time.gmtime())}",
            *(f"- commit {commit}: {passes[commit]} passed" for commit in dict.fromkeys(self.run.commits.values())),
            f"- result: {passes.total()} passed, {counts['failed']} failed, {counts['skipped']} skipped",
            f"- duration: {self.run.seconds / 60:.0f} min; invocations: {self.run.invocations}",
            *(f"- {outcome}: `{test}`" for test, outcome in sorted(self.not_passed.items())),
        ]
        if self.run.failures:
            lines += ["", "All failures along the way:", "", *self._describe_failures()]
        return lines

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        title = f"recorded in {SUMMARY}" if self.summary else f"incomplete run: `make test-all` resumes from {PROGRESS}"
        terminalreporter.section(title)
        for line in self.summary or self._describe_failures():
            terminalreporter.write_line(line)
