"""The runner with real scripts, and with the real address agent where it only looks (changes: test_vip.py)."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from hbcore.agents.output import MAX_FILE_BYTES, OutputRecord, OutputStore, build_path, encode_tail
from hbcore.host import clock
from hbcore.host.netlink.client import NetlinkClient
from hbcore.model.config import SECOND, Address, Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome
from tests.support.agents.runner import RunnerSandbox
from tests.support.wait import async_until

LIMIT = 60 * SECOND


@pytest_asyncio.fixture
async def place(tmp_path: Path) -> AsyncIterator[RunnerSandbox]:
    netlink = NetlinkClient()
    yield RunnerSandbox(tmp_path, netlink)
    netlink.close()


async def test_a_service_from_start_to_stop(place: RunnerSandbox) -> None:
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
    assert (await run(1, httpd, "status", LIMIT)).outcome is OperationOutcome.STOPPED
    started = await run(2, httpd, "start", LIMIT)
    assert (started.op, started.outcome) == (2, OperationOutcome.OK)
    assert started.detail == f"{place.resource_d}/httpd start: Starting httpd: [ OK ]"
    assert 0 < started.duration_ns < LIMIT
    assert (await run(3, httpd, "status", LIMIT)).outcome is OperationOutcome.RUNNING
    assert (await run(4, httpd, "stop", LIMIT)).outcome is OperationOutcome.OK
    assert (await run(5, httpd, "status", LIMIT)).outcome is OperationOutcome.STOPPED


async def test_resource_d_before_init_d_and_each_by_its_own_rules(place: RunnerSandbox) -> None:
    body = "echo running; exit 3"
    both = place.add_script("httpd", body)
    place.add_script("httpd", "exit 0", "init.d")
    only = place.add_script("mysqld", body, "init.d")
    assert (await place.runner.run(1, both, "status", LIMIT)).outcome is OperationOutcome.RUNNING  # by its words
    assert (await place.runner.run(2, only, "status", LIMIT)).outcome is OperationOutcome.STOPPED  # by its exit code


async def test_failure_carries_the_last_words(place: RunnerSandbox) -> None:
    bad = place.add_script("httpd", "echo line one; echo 'no port left' >&2; exit 9")
    done = await place.runner.run(1, bad, "start", LIMIT)
    assert done.outcome is OperationOutcome.FAILED
    assert done.detail.startswith("line one | no port left (") and done.detail.endswith("exit code 9)")


async def test_a_script_that_ends_itself_is_told_how(place: RunnerSandbox) -> None:
    """As `killall httpd` does in a script called httpd. Told before: "exit code -15"."""
    bad = place.add_script("httpd", "[ $1 = start ] && echo starting; kill $$")
    told = {op: await place.runner.run(1, bad, op, LIMIT) for op in ("start", "stop", "status")}
    assert [done.outcome for done in told.values()] == [
        OperationOutcome.FAILED,
        OperationOutcome.FAILED,
        OperationOutcome.UNKNOWN,
    ]
    assert all("143, SIGTERM" in done.detail and "killall" in done.detail for done in told.values())
    assert told["start"].detail.startswith("starting (") and "printed nothing" in told["stop"].detail


async def test_a_status_that_says_nothing_and_fails_is_told_in_a_sentence(place: RunnerSandbox) -> None:
    done = await place.runner.run(1, place.add_script("httpd", "exit 4", "init.d"), "status", LIMIT)
    assert done.outcome is OperationOutcome.UNKNOWN and "status printed nothing, and its exit code 4 " in done.detail


async def test_a_password_that_a_script_prints_is_nowhere_to_be_read(place: RunnerSandbox) -> None:
    bad = place.add_script("mysqld", "echo 'no access with password=SECRET'; exit 1")
    done = await place.runner.run(1, bad, "start", LIMIT, group="db")
    (output,) = place.runner.outputs.find("db", "mysqld")
    assert "no access with password=****" in done.detail and output.text == "no access with password=****"


async def test_missing_script(place: RunnerSandbox) -> None:
    gone = Resource("httpd", "script", "httpd")
    outcomes = [(await place.runner.run(1, gone, op, LIMIT)).outcome for op in ("start", "stop", "status")]
    assert outcomes == [OperationOutcome.FAILED, OperationOutcome.UNKNOWN, OperationOutcome.NOT_READY]


async def test_a_service_starts_although_nothing_can_be_kept_of_it(place: RunnerSandbox) -> None:
    """The runtime folder was emptied, or its disk is full."""
    httpd = place.add_script("httpd", "echo up")
    for folder in (place.output_dir, place.directory / "scripts"):
        folder.rmdir()
    assert (await place.runner.run(1, httpd, "start", LIMIT)).outcome is OperationOutcome.OK


async def test_timeout_is_unknown(place: RunnerSandbox) -> None:
    slow = place.add_script("httpd", "sleep 300")
    done = await place.runner.run(1, slow, "stop", SECOND // 5, group="web")
    assert done.outcome is OperationOutcome.UNKNOWN
    assert "killed after 0.2 s" in done.detail
    assert "`hbctl group edit web --care httpd:stop=SECONDS`" in done.detail, "a database recovers for minutes"


@pytest.mark.parametrize("operation", ["start", "stop"])
async def test_a_status_under_way_gives_way(place: RunnerSandbox, operation: str) -> None:
    """A monitor that hangs holds up no hand-over."""
    asks = place.directory / "asks"
    slow = place.add_script("httpd", f"[ $1 = status ] && touch {asks} && sleep 3600; exit 0")
    asked = asyncio.create_task(place.runner.run(1, slow, "status", 3600 * SECOND))
    await async_until(asks.exists)
    done = await asyncio.wait_for(place.runner.run(2, slow, operation, LIMIT), 60)
    assert done.outcome is OperationOutcome.OK
    assert (await asked).outcome is OperationOutcome.UNKNOWN


async def test_permission_to_start_is_looked_at_just_before(place: RunnerSandbox) -> None:
    mark = place.directory / "mark"
    httpd = place.add_script("httpd", f"sleep 0.3; echo x >> {mark}")
    begun = clock.now_ns()
    first = asyncio.create_task(place.runner.run(1, httpd, "start", LIMIT))
    second = asyncio.create_task(place.runner.run(2, httpd, "start", LIMIT, not_after_ns=begun + SECOND // 10))
    assert (await first).outcome is OperationOutcome.OK
    assert (await second).outcome is OperationOutcome.LATE  # its turn came 0.3 s later
    assert mark.read_text() == "x\n"


async def test_one_resource_in_order_different_ones_side_by_side(place: RunnerSandbox) -> None:
    log = place.directory / "log"
    first = place.add_script("one", f"echo one $1 begin >> {log}; sleep 0.2; echo one $1 end >> {log}")
    there = place.directory / "there"
    meet = f"echo >>{there}; while [ $(wc -l <{there}) -lt 5 ]; do sleep 0.02; done"  # each waits for all
    others = [place.add_script(f"other{n}", meet) for n in range(5)]
    dones = await asyncio.gather(
        place.runner.run(1, first, "start", LIMIT),
        place.runner.run(2, first, "stop", LIMIT),
        *(place.runner.run(10 + n, other, "start", LIMIT) for n, other in enumerate(others)),
    )
    assert {d.outcome for d in dones} == {OperationOutcome.OK}
    assert log.read_text().splitlines() == ["one start begin", "one start end", "one stop begin", "one stop end"]


async def asked(place: RunnerSandbox, vip: Resource, operation: str) -> OperationFinished:
    (done,) = await place.runner.run_addresses([RunOperation(7, "web", vip, operation, LIMIT)], {"web": None})
    assert done.op == 7
    return done


async def test_an_address_nobody_has_is_stopped_and_removing_it_is_fine(place: RunnerSandbox) -> None:
    vip = Resource("192.0.2.1", "address", "IPaddr", address=Address("192.0.2.1"))
    status: OperationFinished = await asked(place, vip, "status")
    assert (status.outcome, status.detail) == (OperationOutcome.STOPPED, "192.0.2.1 is not on this node")
    assert (await asked(place, vip, "stop")).outcome is OperationOutcome.OK


async def test_address_without_a_place_is_refused_with_a_reason(place: RunnerSandbox) -> None:
    vip = Resource("ip", "address", "IPaddr", address=Address("192.0.2.1", 24, "nosuch7"))
    done = await asked(place, vip, "start")
    assert done.outcome is OperationOutcome.NOT_READY, "the device may come, so it is no failure"
    assert "no network device nosuch7" in done.detail


async def test_only_three_operations(place: RunnerSandbox) -> None:
    with pytest.raises(ValueError, match="monitor"):
        await place.runner.run(1, place.add_script("httpd", ""), "monitor", LIMIT)


async def test_trim_cuts_what_services_print_and_nothing_else(place: RunnerSandbox) -> None:
    big, small = place.output_dir / "a.out", place.output_dir / "b.out"
    big.write_bytes(b"x" * (MAX_FILE_BYTES + 1))
    small.write_bytes(b"y")
    place.runner.trim_output_files()
    assert (big.stat().st_size, small.read_bytes()) == (0, b"y")


def test_output_stays_in_its_folder_whatever_a_resource_is_called() -> None:
    for name in ("../../etc/passwd", "/etc/passwd", "a::b", "x" * 500, "é" * 100):
        path = build_path(Path("/run/hbcore/output"), name)
        assert path.parent == Path("/run/hbcore/output")
        assert len(path.name.encode()) <= 255


async def test_the_last_64_kib_of_each_operation_are_kept(place: RunnerSandbox) -> None:
    httpd = place.add_script(
        "httpd",
        """case "$1" in
start) seq 1 20000; echo 'port 80 is taken' >&2; exit 7;;
stop) printf '\\033[31mred\\n\\nend\\n';;
status) echo running;;
esac""",
    )
    run, outputs, begun = place.runner.run, place.runner.outputs, time.time()
    for number, operation in enumerate(("start", "status", "stop")):
        await run(number, httpd, operation, LIMIT, group="web")
    start, status, stop = outputs.find("web", "httpd")
    assert (start.operation, start.outcome, start.exit_code) == ("start", OperationOutcome.FAILED, 7)
    lines = start.text.splitlines()
    assert lines[-2:] == ["20000", "port 80 is taken"] and len(lines) > 10_000
    assert 64_000 < len(start.raw) <= 65_536 and len(start.detail) < 500
    assert (status.operation, status.text) == ("status", "running")
    assert (stop.outcome, stop.exit_code, stop.text) == (OperationOutcome.OK, 0, "red\n\nend")
    assert begun <= stop.finished_s <= time.time() and 0 < stop.duration_ns < LIMIT
    await run(9, place.add_script("httpd", "exit 0"), "start", LIMIT, group="web")
    assert [o.text for o in outputs.find("web", "httpd", "start")] == [""]
    assert outputs.find("web", "httpd", "stop") == [stop] and outputs.find("job", "httpd") == []


def test_outputs_are_bounded_and_the_oldest_go_first() -> None:
    outputs = OutputStore(max_bytes=300_000)
    for number in range(10):
        one = OutputRecord(
            "web", f"r{number}", "start", OperationOutcome.OK, 0, "", 0.0, 0, encode_tail("\N{EURO SIGN}" * 30_000)
        )
        outputs.put(one)
        outputs.put(one)
    assert [n for n in range(10) if outputs.find("web", f"r{n}")] == [6, 7, 8, 9]
    assert set(outputs.find("web", "r9")[0].text) == {"\N{EURO SIGN}"}, "cut, but not within a character"
