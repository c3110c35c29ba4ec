"""Options, markers and hooks shared by all tests.

The summary at the end of a run counts the skipped tests by reason. As root every test must run, so a skip or an
expected failure (xfail) fails the run. This module imports nothing from the product.
"""

from __future__ import annotations

import fcntl
import gc
import os
import signal
from collections import Counter, defaultdict
from collections.abc import Generator
from pathlib import Path

import hypothesis
import pytest
from _pytest.unraisableexception import collect_unraisable

from hbcore.redact import KNOWN_SECRETS
from tests.support import programs, safety_rules, tiers
from tests.support.exclusive import MachineLock

IS_ROOT = os.geteuid() == 0

gc.set_threshold(100_000)  # at the default, garbage collection takes up to a quarter of a TUI or simulator test

# xdist passes the terminal size on to its workers, but the TUIs under test have their own sizes.
for variable in ("COLUMNS", "LINES"):
    os.environ.pop(variable, None)

os.environ["HBCORE_LANG"] = "en"  # tests of other languages select them explicitly

# A shell starts background jobs with SIGINT ignored, and every process that a test starts would inherit that.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# No deadline or speed check, since they measure the machine's load. `--hypothesis-profile=random` draws new examples.
hypothesis.settings.register_profile(
    "random", deadline=None, derandomize=False, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis.settings.register_profile(
    "repeatable", hypothesis.settings.get_profile("random"), derandomize=True, database=None
)
hypothesis.settings.load_profile("repeatable")

_skip_reasons: Counter[str] = Counter()
_seconds_by_suite: defaultdict[str, float] = defaultdict(float)
_tests_by_suite: Counter[str] = Counter()
_MACHINE_LOCK = pytest.StashKey[MachineLock]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rules", action="store_true", help="list the safety rules with what guards them")
    parser.addoption("--soak", action="store_true", help="run all repetitions in the tests that use the fixture `soak`")


@pytest.fixture
def soak(request: pytest.FixtureRequest) -> bool:
    """Return True if a test should run all its repetitions, as in `make soak`, instead of a sample."""
    return bool(request.config.getoption("--soak"))


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector from scanning the imported modules and collected tests over and over."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, object, object]:
    """Let one worker at a time import a test module, so that the others find its bytecode instead of compiling it."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open("rb") as source:
        fcntl.flock(source, fcntl.LOCK_EX)
        return (yield)


def pytest_itemcollected(item: pytest.Item) -> None:
    tiers.add_tier_markers(item)
    if "soak" in getattr(item, "fixturenames", ()):
        item.add_marker("soak")


def pytest_collection_finish(session: pytest.Session) -> None:
    if session.config.getoption("--rules"):
        print(*safety_rules.format_table(session.items), sep="\n")
        if uncovered := safety_rules.missing_from_first_tier(session.items):
            pytest.exit(f"`make test` has no test for these rules: {', '.join(uncovered)}", 1)
        pytest.exit("no test was run", 0)


def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):  # xdist puts the workers' temporary directories side by side
        lock = config.stash[_MACHINE_LOCK] = MachineLock(Path(config.option.basetemp).parent)
        config.add_cleanup(lock.close)


@pytest.hookimpl(wrapper=True, tryfirst=True)  # outside pytest-timeout's wrapper, so that the wait is not timed
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, object, object]:
    """Hold the machine lock from the first test of a file to its last."""
    if (lock := item.config.stash.get(_MACHINE_LOCK, None)) is None:
        return (yield)
    lock.acquire(exclusive=item.get_closest_marker("exclusive") is not None)
    try:
        return (yield)
    finally:
        if nextitem is None or nextitem.path != item.path:
            lock.release()


def pytest_runtest_setup(item: pytest.Item) -> None:
    needed = tiers.needed_programs(item)
    if unlisted := [program for program in needed if tiers.level_of(program) is None]:
        pytest.fail(f"add {', '.join(unlisted)} to packages.apt: its level decides the tier of this test")
    if missing := [program for program in needed if programs.find_program(program) is None]:
        pytest.skip(f"missing {', '.join(missing)} (packages.apt)")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, None, None]:
    """Collect garbage after each test, so that an unclosed resource fails the test that leaked it, in every run."""
    yield
    if isinstance(item, pytest.Function):
        item.funcargs.clear()
    gc.collect()
    if nextitem is None or nextitem.path != item.path:
        gc.freeze()  # later collections skip the survivors, which keeps them at about a millisecond
    collect_unraisable(item.config)


def _skip_reason(report: pytest.CollectReport | pytest.TestReport) -> str:
    if isinstance(report.longrepr, tuple):  # (file, line, "Skipped: why")
        return report.longrepr[2].removeprefix("Skipped: ")
    return str(getattr(report, "wasxfail", "")) or "no reason given"


def pytest_collectreport(report: pytest.CollectReport) -> None:
    if report.skipped:
        _skip_reasons[_skip_reason(report)] += 1


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    suite = "/".join(report.nodeid.split("/")[:2])
    _seconds_by_suite[suite] += report.duration
    _tests_by_suite[suite] += report.when == "call"
    if report.skipped:
        _skip_reasons[_skip_reason(report)] += 1


def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    if IS_ROOT and _skip_reasons and exitstatus == pytest.ExitCode.OK:
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    write_line = terminalreporter.write_line
    for suite in sorted(_tests_by_suite):
        write_line(f"{suite}: {_tests_by_suite[suite]} tests, {_seconds_by_suite[suite]:.0f} s")
    for reason, count in _skip_reasons.most_common():
        write_line(f"not run: {count}: {reason}", yellow=not IS_ROOT, red=IS_ROOT)
    if IS_ROOT and _skip_reasons:
        write_line("as root every test runs: this run has failed", red=True)


@pytest.fixture(autouse=True, scope="session")
def _isolate_user_state(tmp_path_factory: pytest.TempPathFactory) -> None:
    """Keep tests from replacing what the developer's `hbctl undo` offers, and from connecting to saved clusters."""
    os.environ["XDG_CONFIG_HOME"] = str(tmp_path_factory.mktemp("config"))
    os.environ["XDG_STATE_HOME"] = str(tmp_path_factory.mktemp("state"))


@pytest.fixture(autouse=True)
def _forget_secrets() -> None:
    """Keep the secrets that one test has read from being masked in the output of the next."""
    KNOWN_SECRETS.clear()
