"""Test `ResourceRunner` with real scripts and with address operations that change nothing on the host.

Adding and removing addresses is tested in tests/integration/host/net/test_vip.py.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio
from msgspec.structs import replace

from hbcore.agents.output import (
    MAX_FILE_BYTES,
    TAIL_BYTES,
    OutputCapture,
    OutputRecord,
    OutputStore,
    build_path,
    encode_tail,
    remove_unused_files,
)
from hbcore.agents.runner import OperationResult
from hbcore.host import clock
from hbcore.host.netlink.client import NetlinkClient
from hbcore.host.storage.secret_files import write_secret
from hbcore.model.config import SECOND, Address, Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome
from hbcore.redact import KNOWN_SECRETS
from tests.support.agents.runner import RunnerSandbox
from tests.support.wait import async_until

TIMEOUT_NS = 60 * SECOND


@pytest_asyncio.fixture
async def place(tmp_path: Path) -> AsyncIterator[RunnerSandbox]:
    netlink = NetlinkClient()
    yield RunnerSandbox(tmp_path, netlink)
    netlink.close()


async def test_script_resource_starts_and_stops(place: RunnerSandbox) -> None:
    flag = place.directory / "up"
    httpd = place.add_script(
        "httpd",
        f"""case "$1" in
start) touch {flag}; echo "Starting httpd: [ OK ]";;
stop) rm -f {flag};;
status) if [ -e {flag} ]; then echo "httpd is running"; else echo "httpd is stopped"; fi;;
esac""",
    )
    run = place.runner.run
    assert (await run(1, httpd, "status", TIMEOUT_NS)).outcome is OperationOutcome.STOPPED
    started = await run(2, httpd, "start", TIMEOUT_NS)
    assert (started.op, started.outcome) == (2, OperationOutcome.OK)
    assert started.detail == f"{place.resource_d}/httpd start: Starting httpd: [ OK ]"
    assert 0 < started.duration_ns < TIMEOUT_NS
    assert (await run(3, httpd, "status", TIMEOUT_NS)).outcome is OperationOutcome.RUNNING
    assert (await run(4, httpd, "stop", TIMEOUT_NS)).outcome is OperationOutcome.OK
    assert (await run(5, httpd, "status", TIMEOUT_NS)).outcome is OperationOutcome.STOPPED


async def test_load_balancer_stops_although_its_file_is_gone(place: RunnerSandbox) -> None:
    serving = {place.directory / "ldirectord.cf"}

    async def run_director(file: Path, operation: str, timeout_s: float) -> OperationResult:
        outcome = OperationOutcome.RUNNING if file in serving else OperationOutcome.STOPPED
        if operation == "stop":
            serving.remove(file)
            outcome = OperationOutcome.OK
        return outcome, "director-standby", {"path": str(file)}

    run = place.new_runner(run_director).run
    balancer = Resource("ldirectord", "script", "ldirectord")
    assert (await run(1, balancer, "status", TIMEOUT_NS)).outcome is OperationOutcome.RUNNING
    assert (await run(2, balancer, "stop", TIMEOUT_NS)).outcome is OperationOutcome.OK
    assert (await run(3, balancer, "status", TIMEOUT_NS)).outcome is OperationOutcome.NOT_INSTALLED
    assert (await run(4, balancer, "start", TIMEOUT_NS)).outcome is OperationOutcome.NOT_INSTALLED


async def test_resource_d_takes_precedence_and_each_class_has_its_own_status_rules(place: RunnerSandbox) -> None:
    body = "echo running; exit 3"
    in_both = place.add_script("httpd", body)
    place.add_script("httpd", "exit 0", "init.d")
    in_init_d = place.add_script("mysqld", body, "init.d")
    # judged by its output
    assert (await place.runner.run(1, in_both, "status", TIMEOUT_NS)).outcome is OperationOutcome.RUNNING
    # judged by its exit code
    assert (await place.runner.run(2, in_init_d, "status", TIMEOUT_NS)).outcome is OperationOutcome.STOPPED


async def test_failure_detail_includes_last_output_and_exit_code(place: RunnerSandbox) -> None:
    failing = place.add_script("httpd", "echo line one; echo 'no port left' >&2; exit 9")
    result = await place.runner.run(1, failing, "start", TIMEOUT_NS)
    assert result.outcome is OperationOutcome.FAILED
    assert result.detail.startswith("line one | no port left (") and result.detail.endswith("exit code 9)")


async def test_script_that_kills_itself_is_reported_with_the_signal(place: RunnerSandbox) -> None:
    """This happens when a script named httpd runs `killall httpd`. "exit code -15" would not explain it."""
    failing = place.add_script("httpd", "[ $1 = start ] && echo starting; kill $$")
    results = {op: await place.runner.run(1, failing, op, TIMEOUT_NS) for op in ("start", "stop", "status")}
    assert [result.outcome for result in results.values()] == [
        OperationOutcome.UNKNOWN,
        OperationOutcome.UNKNOWN,
        OperationOutcome.UNKNOWN,
    ]
    assert all("143, SIGTERM" in result.detail and "killall" in result.detail for result in results.values())
    assert results["start"].detail.startswith("starting (") and "no output" in results["stop"].detail


async def test_silent_status_failure_is_explained(place: RunnerSandbox) -> None:
    result = await place.runner.run(1, place.add_script("httpd", "exit 4", "init.d"), "status", TIMEOUT_NS)
    assert result.outcome is OperationOutcome.UNCLEAR and "status returned exit code 4 and no output" in result.detail


async def test_password_in_script_output_is_redacted(place: RunnerSandbox) -> None:
    failing = place.add_script("mysqld", "echo 'no access with password=SECRET'; exit 1")
    result = await place.runner.run(1, failing, "start", TIMEOUT_NS, group="db")
    (output,) = place.runner.outputs.find("db", "mysqld")
    assert "no access with password=****" in result.detail and output.text == "no access with password=****"


async def test_missing_script_is_reported_but_proves_no_stop(place: RunnerSandbox) -> None:
    missing = Resource("httpd", "script", "httpd")
    outcomes = [(await place.runner.run(1, missing, op, TIMEOUT_NS)).outcome for op in ("start", "stop", "status")]
    assert outcomes == [OperationOutcome.NOT_INSTALLED, OperationOutcome.UNKNOWN, OperationOutcome.NOT_INSTALLED]


async def test_script_on_a_failed_disk_is_not_taken_for_a_missing_one(place: RunnerSandbox) -> None:
    """The directory of a process that has exited is unreadable without any privileges, as a failed disk is."""
    process = await asyncio.create_subprocess_exec("cat", stdin=asyncio.subprocess.PIPE)
    directory = os.open(f"/proc/{process.pid}", os.O_RDONLY)
    await process.communicate(b"\n")
    (place.resource_d / "db").symlink_to(f"/proc/self/fd/{directory}/db")
    result = await place.runner.run(1, Resource("db", "script", "db"), "status", TIMEOUT_NS)
    os.close(directory)
    assert result.outcome is OperationOutcome.UNKNOWN


async def test_start_succeeds_when_runtime_files_cannot_be_written(place: RunnerSandbox) -> None:
    """The runtime directory may have been emptied, or its disk may be full."""
    httpd = place.add_script("httpd", "echo up")
    for folder in (place.output_dir, place.directory / "scripts"):
        folder.rmdir()
    assert (await place.runner.run(1, httpd, "start", TIMEOUT_NS)).outcome is OperationOutcome.OK


async def test_timeout_has_unknown_outcome_and_suggests_a_longer_limit(place: RunnerSandbox) -> None:
    slow = place.add_script("httpd", "sleep 300")
    result = await place.runner.run(1, slow, "stop", SECOND // 5, group="web")
    assert result.outcome is OperationOutcome.UNKNOWN
    assert "killed after 0.2 s" in result.detail
    assert "`hbctl resource edit httpd --group web --stop-timeout DURATION`" in result.detail, (
        "database recovery can take minutes"
    )


@pytest.mark.parametrize("operation", ["start", "stop"])
async def test_start_or_stop_preempts_a_running_status(place: RunnerSandbox, operation: str) -> None:
    """A hung monitor must not delay a switchover."""
    status_began = place.directory / "asks"
    slow = place.add_script("httpd", f"[ $1 = status ] && touch {status_began} && sleep 3600; exit 0")
    status_task = asyncio.create_task(place.runner.run(1, slow, "status", 3600 * SECOND))
    await async_until(status_began.exists)
    result = await asyncio.wait_for(place.runner.run(2, slow, operation, TIMEOUT_NS), 60)
    assert result.outcome is OperationOutcome.OK
    assert (await status_task).outcome is OperationOutcome.UNKNOWN


async def test_start_deadline_is_checked_immediately_before_the_start(place: RunnerSandbox) -> None:
    mark = place.directory / "mark"
    httpd = place.add_script("httpd", f"sleep 0.3; echo x >> {mark}")
    start_ns = clock.now_ns()
    first = asyncio.create_task(place.runner.run(1, httpd, "start", TIMEOUT_NS))
    second = asyncio.create_task(place.runner.run(2, httpd, "start", TIMEOUT_NS, not_after_ns=start_ns + SECOND // 10))
    assert (await first).outcome is OperationOutcome.OK
    assert (await second).outcome is OperationOutcome.LATE  # it was queued for 0.3 s
    assert mark.read_text() == "x\n"


async def test_operations_are_serial_per_resource_and_parallel_across_resources(place: RunnerSandbox) -> None:
    log = place.directory / "log"
    first = place.add_script("one", f"echo one $1 begin >> {log}; sleep 0.2; echo one $1 end >> {log}")
    arrivals = place.directory / "there"
    barrier = f"echo >>{arrivals}; while [ $(wc -l <{arrivals}) -lt 5 ]; do sleep 0.02; done"
    # Resources of different groups can have the same name.
    others = [replace(place.add_script("other", barrier), args=(str(n),)) for n in range(5)]
    results = await asyncio.gather(
        place.runner.run(1, first, "start", TIMEOUT_NS, is_exclusive=False),
        place.runner.run(2, first, "stop", TIMEOUT_NS, is_exclusive=False),
        *(place.runner.run(10 + n, other, "start", TIMEOUT_NS) for n, other in enumerate(others)),
    )
    assert {result.outcome for result in results} == {OperationOutcome.OK}
    assert log.read_text().splitlines() == ["one start begin", "one start end", "one stop begin", "one stop end"]


async def run_address_operation(place: RunnerSandbox, vip: Resource, operation: str) -> OperationFinished:
    (result,) = await place.runner.run_addresses([RunOperation(7, "web", vip, operation, TIMEOUT_NS)], {"web": None})
    assert result.op == 7
    return result


async def test_absent_address_is_stopped_and_can_be_stopped_again(place: RunnerSandbox) -> None:
    vip = Resource("192.0.2.1", "address", "IPaddr", address=Address("192.0.2.1"))
    status: OperationFinished = await run_address_operation(place, vip, "status")
    assert (status.outcome, status.detail) == (OperationOutcome.STOPPED, "192.0.2.1 is not present")
    assert (await run_address_operation(place, vip, "stop")).outcome is OperationOutcome.OK


async def test_address_on_missing_interface_is_not_ready(place: RunnerSandbox) -> None:
    vip = Resource("ip", "address", "IPaddr", address=Address("192.0.2.1", 24, "nosuch7"))
    result = await run_address_operation(place, vip, "start")
    assert result.outcome is OperationOutcome.NOT_READY, "the interface may still appear"
    assert "interface nosuch7 does not exist" in result.detail


async def test_unsupported_operation_raises_value_error(place: RunnerSandbox) -> None:
    with pytest.raises(ValueError, match="monitor"):
        await place.runner.run(1, place.add_script("httpd", ""), "monitor", TIMEOUT_NS)


async def test_trim_truncates_only_oversized_output_files(place: RunnerSandbox) -> None:
    big, small = place.output_dir / "a.out", place.output_dir / "b.out"
    big.write_bytes(b"x" * (MAX_FILE_BYTES + 1))
    small.write_bytes(b"y")
    place.runner.trim_output_files()
    assert (big.stat().st_size, small.read_bytes()) == (0, b"y")


def test_output_file_of_a_removed_resource_is_deleted_once_nothing_can_write_to_it(tmp_path: Path) -> None:
    configured, removed, inherited = (build_path(tmp_path, name) for name in ("configured", "removed", "inherited"))
    OutputCapture(configured).close()
    OutputCapture(removed).close()
    writer = OutputCapture(inherited)
    remove_unused_files(tmp_path, ["configured"])
    assert set(tmp_path.iterdir()) == {configured, inherited}
    writer.close()
    remove_unused_files(tmp_path, ["configured"])
    assert set(tmp_path.iterdir()) == {configured}


def test_output_path_is_valid_and_inside_its_directory_for_any_resource_name() -> None:
    for name in ("../../etc/passwd", "/etc/passwd", "a::b", "x" * 500, "é" * 100):
        path = build_path(Path("/run/hbcore/output"), name)
        assert path.parent == Path("/run/hbcore/output")
        assert len(path.name.encode()) <= 255


async def test_last_64_kib_of_each_operations_output_are_kept(place: RunnerSandbox) -> None:
    httpd = place.add_script(
        "httpd",
        """case "$1" in
start) seq 1 20000; echo 'port 80 is taken' >&2; exit 7;;
stop) printf '\\033[31mred\\n\\nend\\n';;
status) echo running;;
esac""",
    )
    run, outputs, start_s = place.runner.run, place.runner.outputs, time.time()
    for number, operation in enumerate(("start", "status", "stop")):
        await run(number, httpd, operation, TIMEOUT_NS, group="web")
    start, status, stop = outputs.find("web", "httpd")
    assert (start.operation, start.outcome, start.exit_code) == ("start", OperationOutcome.FAILED, 7)
    lines = start.text.splitlines()
    assert lines[-2:] == ["20000", "port 80 is taken"] and len(lines) > 10_000
    assert 64_000 < len(start.raw) <= 65_536 and len(start.detail) < 500
    assert (status.operation, status.text) == ("status", "running")
    assert (stop.outcome, stop.exit_code, stop.text) == (OperationOutcome.OK, 0, "red\n\nend")
    assert start_s <= stop.finished_s <= time.time() and 0 < stop.duration_ns < TIMEOUT_NS
    await run(9, place.add_script("httpd", "exit 0"), "start", TIMEOUT_NS, group="web")
    assert [o.text for o in outputs.find("web", "httpd", "start")] == [""]
    assert outputs.find("web", "httpd", "stop") == [stop] and outputs.find("job", "httpd") == []


def test_output_store_is_bounded_and_evicts_oldest_first() -> None:
    outputs = OutputStore(max_bytes=300_000)
    for number in range(10):
        record = OutputRecord(
            "web", f"r{number}", "start", OperationOutcome.OK, 0, "", 0.0, 0, encode_tail("\N{EURO SIGN}" * 30_000)
        )
        outputs.put(record)
        outputs.put(record)
    assert [n for n in range(10) if outputs.find("web", f"r{n}")] == [6, 7, 8, 9]
    assert set(outputs.find("web", "r9")[0].text) == {"\N{EURO SIGN}"}, "truncation must not split a character"


@pytest.mark.parametrize(
    ("status", "outcome"), [("stopped", OperationOutcome.NOT_INSTALLED), ("running", OperationOutcome.NOT_READY)]
)
async def test_script_without_its_secret_counts_as_missing_only_if_stopped(
    place: RunnerSandbox, status: str, outcome: OperationOutcome
) -> None:
    place.add_script("db", f'[ "$2" = status ] && echo {status}')
    resource = Resource("db", "script", "db", ("password=****",), secrets=(("password", "missing"),))
    assert (await place.runner.run(1, resource, "status", TIMEOUT_NS)).outcome is outcome


async def test_status_that_needs_a_secret_is_unknown_without_it(place: RunnerSandbox) -> None:
    script = place.add_script("db", 'echo "${1#*=}"')
    resource = replace(script, args=("password=****",), secrets=(("password", "secrets/db"),))
    assert (await place.runner.run(1, resource, "status", 30 * SECOND)).outcome is OperationOutcome.NOT_READY
    write_secret(place.directory / "secrets/db", b"running\n")  # masking it must not change the status
    assert (await place.runner.run(2, resource, "status", 30 * SECOND)).outcome is OperationOutcome.RUNNING
    assert [record.text for record in place.runner.outputs.find("", "db")] == ["****"]
    (place.directory / "secrets/db").unlink()  # a restart in place must not leave the service stopped
    assert (await place.runner.run(3, resource, "stop", 30 * SECOND)).outcome is OperationOutcome.OK
    assert (await place.runner.run(4, resource, "start", 30 * SECOND)).outcome is OperationOutcome.OK


@pytest.mark.parametrize(
    ("data", "mode", "outcome"),
    [
        (b"running\n", 0o644, OperationOutcome.RUNNING),
        (b"running\n", 0o666, OperationOutcome.NOT_READY),
        (b"", 0o600, OperationOutcome.NOT_READY),
        (b"running \xe9\n", 0o600, OperationOutcome.NOT_READY),
    ],
)
async def test_probe_needs_an_intact_secret_but_tolerates_a_readable_file(
    place: RunnerSandbox, data: bytes, mode: int, outcome: OperationOutcome
) -> None:
    script = place.add_script("db", 'echo "${1#*=}"')
    resource = replace(script, args=("password=****",), secrets=(("password", "secrets/db"),))
    write_secret(place.directory / "secrets/db", data)
    (place.directory / "secrets/db").chmod(mode)
    assert (await place.runner.run(1, resource, "status", 30 * SECOND)).outcome is outcome


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (b"QWERTZUIOP" + b"." * (TAIL_BYTES - 5), b""),
        (b"." * MAX_FILE_BYTES + b"QWERT", b"ZUIOP"),
        (b"QWERT", b"ZUIOP"),
    ],
    ids=["start of the tail", "file emptied", "two writes"],
)
def test_no_part_of_a_split_secret_is_shown(first: bytes, second: bytes) -> None:
    KNOWN_SECRETS.add("QWERTZUIOP")
    capture = OutputCapture()
    for data in (first, second):
        os.write(capture.fd, data)
        capture.enforce_limit()
    text = capture.read_tail()
    capture.close()
    assert set(text) - {"."} == {"*"}
