"""The one door to all agents: runs an operation on a resource and answers in the engine's terms.

Owns which agent serves a resource, that operations on one resource never overlap, and what of them hangs. Invariant:
every operation is answered with exactly one `Done`; what was not certain is UNKNOWN, and while a process of an
operation hangs in the kernel, nothing is certain.
Must not know how addresses work (they come in through `AddressKeeper`) nor why an operation is wanted.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from hbcore.agents import ocf, orphans, output
from hbcore.agents.exit_status import Kind
from hbcore.agents.lookup import Agent, Missing, Places, find
from hbcore.agents.orphans import Hung
from hbcore.agents.output import Output, Outputs, raw_of
from hbcore.agents.script import Result, Run, environment
from hbcore.model import effects
from hbcore.model.config import Address, Resource
from hbcore.model.events import OperationFinished, OperationOutcome
from hbcore.redact import redact_secrets

if TYPE_CHECKING:
    from hbcore.agents.systemd import Systemd

Finding = tuple[OperationOutcome, str, Mapping[str, str]]  # outcome, code for `words`, its arguments
Say = Callable[..., str]

_IN_WORDS = (Kind.HEARTBEAT, Kind.LSB)  # answer in words, or by codes that many init scripts get wrong
_NOT_BEGUN = ("resource-late", "resource-hangs", "address-late")
_TOLD = {
    OperationOutcome.OK: "script-done",
    OperationOutcome.RUNNING: "script-running",
    OperationOutcome.STOPPED: "script-stopped",
    OperationOutcome.RUNNING_UNVERIFIED: "script-unproved",
}


# Sentences that say what the script printed. Where it printed nothing, the code ends with "-silent".
_ADDING = {"script-failed", "script-unclear", "script-ended", "script-timeout", "script-killed", "script-hung"}
_SENT = {-signal.SIGTERM, -signal.SIGKILL, -signal.SIGINT, -signal.SIGHUP}  # by somebody: killall and pkill send them


class AddressKeeper(Protocol):
    """What the host offers for addresses (hbcore.host.net.vip.Addresses)."""

    async def up(self, wanted: Sequence[tuple[Address, int, int | None]]) -> list[Finding]: ...

    async def down(self, wanted: Sequence[Address]) -> list[Finding]: ...

    async def look(self, wanted: Sequence[Address]) -> list[Finding]: ...


class Runner:
    """One per daemon, in its running loop.

    `say`: words.say, for `Done.detail`. `logs`: see script.environment. `output_dir`: existing folder for what services
    print that scripts leave running. `outputs`: what each operation printed last. `scratch`:
    see ocf.environment.
    """

    def __init__(
        self,
        *,
        node: str,
        places: Places,
        output_dir: Path,
        addresses: AddressKeeper,
        now_ns: Callable[[], int],
        say: Say,
        logs: Mapping[str, str | None] | None = None,
        printed: Callable[..., Awaitable[bytes | None]] | None = None,
        directors: Callable[[Path, str, float], Awaitable[Finding]] | None = None,
        full: Callable[[], Awaitable[list[str]]] | None = None,
    ) -> None:
        """`printed`: as Systemd's. `directors`: does an operation on a load balancer, by its file, within seconds.
        `full`: where this machine's disks are full (hbcore.host.storage.free_space).
        """
        self._directors, self._full = directors, full
        self._printed = printed
        self._addresses = addresses
        self._places = places
        self._now_ns = now_ns
        self._say = say
        self._output_dir = output_dir
        self._orphans = output_dir.with_name("scripts")
        self._orphans.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.scratch = output_dir.with_name("rsctmp")
        self.scratch.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._environment = environment(node, places.config_dir, logs or {})
        self.outputs = Outputs()
        self._hung: dict[tuple[str, ...], list[Hung]] = {}
        self._asking: dict[tuple[str, ...], Run] = {}  # statuses under way
        self._turn: dict[str, asyncio.Lock] = {}
        self._systemd: Systemd | None = None

    async def run(
        self,
        op_id: int,
        resource: Resource,
        operation: str,
        timeout_ns: int,
        not_after_ns: int = 0,
        group: str = "",
    ) -> OperationFinished:
        """`operation`: start | stop | status. Different resources run side by side, one resource's operations in order;
        a status that is under way when its resource is to start or stop is out of date, and ended.

        start and stop give OK, FAILED, UNKNOWN (timeout, killed) or LATE (`not_after_ns`, 0 = none, had passed: nothing
        was done); status gives RUNNING, UNPROVED, STOPPED, UNKNOWN or UNREADY (its script is gone, so nobody can be
        asked). `timeout_ns` counts from when it is its turn. `group`: whose it is, for its output.

        While a process of an earlier operation on the same service hangs, nothing is begun: start gives FAILED, the
        others UNKNOWN.
        """
        if operation not in ("start", "stop", "status"):
            raise ValueError(operation)
        asked, result, sure = self._now_ns(), None, True
        if operation != "status" and (overtaken := self._asking.get(_service(resource))):
            overtaken.kill()
        async with self._turn.setdefault(resource.name, asyncio.Lock()):
            if not_after_ns and self._now_ns() > not_after_ns:
                finding: Finding = (OperationOutcome.LATE, "resource-late", {"resource": resource.name})
            else:
                agent = find(resource, self._places)
                sure = isinstance(agent, Agent) and agent.kind not in _IN_WORDS
                finding, result = await self._agent(agent, resource, operation, timeout_ns)
        return self._done(
            effects.RunOperation(op_id, group, resource, operation, timeout_ns), asked, finding, result, sure=sure
        )

    async def run_addresses(
        self, runs: Sequence[effects.RunOperation], valid_s: Mapping[str, int | None]
    ) -> list[OperationFinished]:
        """One operation on many addresses at once, each with an answer of its own, as from `run`; a start may also give
        UNREADY (an address has no place on this host now: nothing was done).

        `valid_s`, by group: an address started is taken off by the kernel then, unless it is refreshed; None: never.
        """
        asked = self._now_ns()
        async with contextlib.AsyncExitStack() as turns:
            for name in sorted({run.resource.name for run in runs}):  # in one order, or two could wait for each other
                await turns.enter_async_context(self._turn.setdefault(name, asyncio.Lock()))
            findings = await self._addressed(runs, valid_s)
        return [self._done(run, asked, finding) for run, finding in zip(runs, findings, strict=True)]

    async def _addressed(
        self, runs: Sequence[effects.RunOperation], valid_s: Mapping[str, int | None]
    ) -> list[Finding]:
        wanted = [run.resource.address for run in runs if run.resource.address is not None]
        assert len(wanted) == len(runs), "an address resource has an address"
        match runs[0].operation:
            case "start":
                ends = [(run.not_after_ns, valid_s[run.group]) for run in runs]
                doing = self._addresses.up([(one, *end) for one, end in zip(wanted, ends, strict=True)])
            case "stop":
                doing = self._addresses.down(wanted)
            case _:
                doing = self._addresses.look(wanted)
        try:
            return await asyncio.wait_for(doing, min(run.timeout_ns for run in runs) / 1e9)
        except TimeoutError:
            return [(OperationOutcome.UNKNOWN, "address-timeout", {"ip": one.ip}) for one in wanted]
        except OSError as error:  # no netlink socket to ask with
            why = os.strerror(error.errno or 0)
            return [(OperationOutcome.UNKNOWN, "address-unknown", {"ip": one.ip, "why": why}) for one in wanted]

    def _done(
        self,
        run: effects.RunOperation,
        asked_ns: int,
        finding: Finding,
        result: Result | None = None,
        *,
        sure: bool = True,
    ) -> OperationFinished:
        outcome, code, args = finding
        named = {"group": run.group, "resource": run.resource.name}
        said = self._say(code, **{**named, **{name: _mask(text) for name, text in args.items()}})
        took_ns = self._now_ns() - asked_ns
        if code not in _NOT_BEGUN and outcome is not OperationOutcome.NOT_READY:
            exit_code, printed = (result.code, result.output) if result else (None, "")
            self.outputs.put(
                Output(
                    run.group, run.resource.name, run.operation, outcome, exit_code, said, time.time(), took_ns,
                    raw_of(printed),
                )
            )  # fmt: skip
        return OperationFinished(run.op, outcome, said, took_ns, sure)

    def end_orphans(self) -> int:
        """End what a former daemon left running. To be called before anything is asked; how many there were."""
        found = orphans.end(self._orphans)
        for orphan in found:
            if orphan.left and orphan.about:
                operation, *service = orphan.about
                self._hung.setdefault(tuple(service), []).append(Hung(operation, orphan.left))
        return len(found)

    def trim(self) -> None:
        """Cut what services print that were left with our file as their stdout. Call it now and then."""
        with contextlib.suppress(OSError), os.scandir(self._output_dir) as entries:
            for entry in entries:
                if entry.is_file(follow_symlinks=False) and entry.stat(follow_symlinks=False).st_size > output.ROOM:
                    os.truncate(entry.path, 0)

    async def _agent(
        self, agent: Agent | Missing, resource: Resource, operation: str, timeout_ns: int
    ) -> tuple[Finding, Result | None]:
        unsure = OperationOutcome.FAILED if operation == "start" else OperationOutcome.UNKNOWN
        if hangs := self._hanging(_service(resource)):
            args = {"resource": resource.name, "operation": operation, "former": hangs[0], "pids": hangs[1]}
            return (unsure, "resource-hangs", args), None
        if isinstance(agent, Missing):
            outcome = OperationOutcome.NOT_READY if operation == "status" else unsure  # it says nothing of what runs
            return (outcome, "resource-without-script", {"kind": resource.kind, "path": agent.path or "-"}), None
        if agent.kind is Kind.DIRECTOR and self._directors is not None:
            return await self._directors(agent.path, operation, timeout_ns / 1e9), None
        if agent.kind is Kind.SYSTEMD:
            return await self._units().run(agent.name, operation, timeout_ns / 1e9), None
        run = self._prepared(agent, resource, operation, timeout_ns)
        if operation == "status":
            self._asking[_service(resource)] = run
        try:
            result = await run.result(
                timeout_ns, output.path_for(self._output_dir, resource.name), self._orphans,
                (operation, *_service(resource)),
            )  # fmt: skip
        finally:
            self._asking.pop(_service(resource), None)
        if result.hung is not None:
            self._hung.setdefault(_service(resource), []).append(result.hung)
        said = output.last_words(result.output)
        if (
            operation == "start"
            and result.outcome is OperationOutcome.FAILED
            and self._full
            and (places := await self._full())
        ):
            hint = self._say("no-room", places=", ".join(places))
            said = self._say("hint-and-output", hint=hint, output=said) if said else hint
        told = _told(result, agent.path, operation, timeout_ns, said or "-")
        return (result.outcome, *told), result

    def _hanging(self, service: tuple[str, ...]) -> tuple[str, str] | None:
        """The operation of that service that hangs, and the numbers of its processes."""
        still = [(hung, left) for hung in self._hung.pop(service, []) if (left := hung.left())]
        if not still:
            return None
        self._hung[service] = [hung for hung, _ in still]
        hung, left = still[0]
        return hung.operation, ", ".join(map(str, left))

    def _units(self) -> Systemd:
        if self._systemd is None:
            from hbcore.agents.systemd import Systemd  # nobody else is to pay for its import

            self._systemd = Systemd(printed=self._printed)
        return self._systemd

    def _prepared(self, agent: Agent, resource: Resource, operation: str, timeout_ns: int) -> Run:
        if agent.kind is not Kind.OCF:
            return Run(agent.path, agent.kind, agent.args, operation, self._environment)
        told = ocf.environment(
            agent.name, resource.name, agent.args, timeout_ns, self.scratch, self._places.ocf_root
        )  # fmt: skip
        return Run(agent.path, agent.kind, (), operation, {**self._environment, **told})


def _service(resource: Resource) -> tuple[str, ...]:
    """What it is about: names are a group's own."""
    return resource.kind, *resource.args


def _told(result: Result, path: Path, operation: str, timeout_ns: int, said: str) -> tuple[str, dict[str, str]]:
    args = {
        "path": str(path),
        "operation": operation,
        "said": said,
        "exit": _exit(result.code),
        "why": result.why,
        "seconds": f"{timeout_ns / 1e9:g}",
        "pids": ", ".join(map(str, result.hung.left())) if result.hung else "-",
    }
    if result.why in ("timeout", "killed", "hung"):
        code = f"script-{result.why}"
    elif result.why:
        code = "script-not-run"
    elif result.code in _SENT:
        code = "script-ended"
    else:
        unknown = result.outcome is OperationOutcome.UNKNOWN
        code = "script-unclear" if unknown else _TOLD.get(result.outcome, "script-failed")
    return f"{code}-silent" if code in _ADDING and args["said"] == "-" else code, args


def _exit(code: int | None) -> str:
    """As a shell tells it, whose exit code for a signal is 128 and its number."""
    if code is None or code >= 0:
        return "-" if code is None else str(code)
    with contextlib.suppress(ValueError):  # real-time signals have no name
        return f"{128 - code}, {signal.Signals(-code).name}"
    return str(128 - code)


def _mask(text: str) -> str:
    """Hide secrets. A text without any is returned as the same object, so that a nested message keeps its code."""
    safe = redact_secrets(text)
    return text if safe == text else safe
