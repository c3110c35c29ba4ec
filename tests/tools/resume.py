"""A pytest plugin that makes a long run resumable. `make test-all` uses it.

The outcome of each test is appended to a journal among the results of the current commit. The next run at that commit
leaves out the tests that have passed. Failed and skipped tests run again. Once the whole suite has passed, the journal
is renamed, so that a further run starts from the beginning.

Tests of one file that share a module-scoped fixture may depend on each other, so they are left out only together.
A run that selects tests (paths, -k, -m) adds to the journal, but only a run of the whole suite writes the summary.
Under xdist the controller owns these files, and tells the workers what has passed.
"""

from __future__ import annotations

import math
import re
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Generator, Iterable
from typing import Any

import pytest
from msgspec import Struct, json

from tests.tools.digest import current_commit, get_results_directory

JOURNAL, FINISHED_JOURNAL, SUMMARY = "test-all.jsonl", "test-all-finished.jsonl", "test-all.txt"
PROGRESS_INTERVAL_S = 60.0
STOP_REASON = "the time of --stop-after is over"


class JournalEntry(Struct):
    """An outcome: "passed", "failed", "skipped", or "repeated" if it must pass again. A test's last one counts."""

    test: str
    outcome: str
    seconds: float = 0.0  # including the setup and teardown


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("resume")
    group.addoption("--fresh", action="store_true", help="discard an unfinished run and start from the beginning")
    group.addoption("--stop-after", type=float, default=math.inf, metavar="MINUTES", help="then begin no further file")


def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):
        selector = Selector(config.workerinput["resume_passed"], config.workerinput["resume_deadline"])
        config.pluginmanager.register(selector)
    elif not (config.option.collectonly or config.option.help):
        recorder = Recorder(config)
        config.pluginmanager.register(recorder)
        config.pluginmanager.register(recorder.selector)


def strip_xdist_group(nodeid: str) -> str:
    """Remove the "@group" that `--dist loadgroup` appends to a test's id."""
    return re.sub(r"@[^\[\]:/]*$", "", nodeid)


# -- Selecting tests ---------------------------------------------------------------------------------------------------


def _shares_module_fixture(item: pytest.Item) -> bool:
    definitions = item._fixtureinfo.name2fixturedefs.values() if isinstance(item, pytest.Function) else ()
    return any(overrides[-1].scope in ("module", "class") for overrides in definitions)


class Selector:
    """Leave out the tests that have passed, and stop at `deadline` (monotonic), in each process that runs tests."""

    def __init__(self, passed: Collection[str], deadline: float) -> None:
        self.passed = frozenset(passed)
        self.deadline = deadline
        self.deselected: list[str] = []

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> Generator[None]:
        yield  # -k and -m apply here
        done = {item for item in items if strip_xdist_group(item.nodeid) in self.passed}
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
    def pytest_runtest_protocol(self, item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, Any, Any]:
        result = yield
        if nextitem is not None and nextitem.path != item.path and time.monotonic() >= self.deadline:
            item.session.shouldstop = STOP_REASON
        return result


# -- Recording ---------------------------------------------------------------------------------------------------------


class Recorder:
    """Keep the journal and write the summary."""

    def __init__(self, config: pytest.Config) -> None:
        self.config = config
        self.started = self.last_printed = time.monotonic()
        self.commit = current_commit(config.rootpath)
        if not self.commit:
            raise pytest.UsageError(f"a resumable run needs a git checkout in {config.rootpath}")
        self.journal = get_results_directory(config.rootpath) / JOURNAL
        if config.option.fresh:
            self.journal.unlink(missing_ok=True)
        self.journal.touch()
        self.entries = json.Decoder(JournalEntry).decode_lines(self.journal.read_bytes())
        outcomes = {entry.test: entry.outcome for entry in self.entries}
        passed = [test for test, outcome in outcomes.items() if outcome == "passed"]
        self.selector = Selector(passed, self.started + 60 * config.option.stop_after)
        self.pending: set[str] = set()
        self.finished: set[str] = set()
        self.not_passed: dict[str, str] = {}  # the outcomes in this invocation, by test
        self.called: set[str] = set()  # tests whose body passed; their teardown may still fail
        self.durations_s = defaultdict[str, float](float)
        self.collection_failed = False
        self.is_time_over = False
        self.summary: list[str] = []

    def _append(self, entry: JournalEntry) -> None:
        self.entries.append(entry)
        with self.journal.open("ab") as journal:
            journal.write(json.encode(entry) + b"\n")

    def _print(self, text: str) -> None:
        terminal = self.config.pluginmanager.get_plugin("terminalreporter")
        assert isinstance(terminal, pytest.TerminalReporter)
        terminal.write(f"\ntest-all: {text}\n", flush=True)

    def pytest_sessionstart(self) -> None:
        self._print(f"{len(self.selector.passed)} tests have passed so far at {self.commit}")

    def _expect_tests(self, ids: Iterable[str]) -> None:
        self.pending = set(map(strip_xdist_group, ids))
        for test in self.pending & self.selector.passed:  # it runs with the other users of its fixture
            self._append(JournalEntry(test, "repeated"))

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self._expect_tests(item.nodeid for item in session.items)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self.collection_failed |= report.failed

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        # A worker that replaces a crashed one must select the same tests as the first ones did.
        node.workerinput["resume_passed"] = sorted(self.selector.passed)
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

    def _record_problem(self, test: str, report: pytest.TestReport) -> None:
        """Record a failure or a skip at once, because the teardown may be interrupted."""
        self.not_passed[test] = report.outcome
        self._append(JournalEntry(test, report.outcome))
        if report.failed:
            # The summary may be an hour away. The sections have the logs of the nodes.
            sections = "".join(f"\n--- {title}\n{text}" for title, text in report.sections)
            self._print(f"FAILED {test}\n{report.longreprtext}{sections}")

    def _finish_test(self, test: str) -> None:
        self.finished.add(test)
        if test not in self.called:
            self.not_passed.setdefault(test, "skipped")  # --setup-only, for example
        outcome = self.not_passed.get(test, "passed")
        self._append(JournalEntry(test, outcome, round(self.durations_s[test], 2)))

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
        (get_results_directory(self.config.rootpath) / SUMMARY).write_text("\n".join([*self.summary, ""]))
        if session.exitstatus == pytest.ExitCode.OK:
            self.journal.replace(self.journal.with_name(FINISHED_JOURNAL))

    def _describe_failures(self) -> list[str]:
        """Name each test that has failed in any invocation, so that a resumed run does not hide an unreliable test."""
        failed = {entry.test for entry in self.entries if entry.outcome == "failed"}
        return [f"failed at least once: {test}" for test in sorted(failed)]

    def _summarize(self, tests: set[str]) -> list[str]:
        counts = Counter(self.not_passed.get(test, "passed") for test in tests)
        return [
            f"commit: {self.commit}",
            f"result: {counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped",
            f"time: {sum(entry.seconds for entry in self.entries) / 60:.0f} min, summed over all workers",
            *(f"{outcome}: {test}" for test, outcome in sorted(self.not_passed.items())),
            *self._describe_failures(),
        ]

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        summary_path = self.journal.with_name(SUMMARY)
        terminalreporter.section(f"saved in {summary_path}" if self.summary else "incomplete: `make test-all` resumes")
        for line in self.summary or self._describe_failures():
            terminalreporter.write_line(line)
