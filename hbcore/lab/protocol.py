"""Steers a lab by JSON lines: a command a line on stdin, answers and events a line on stdout.

Owns the protocol. Invariant: every command gets exactly one answer with its id; nothing else but events is written.
Ends at `close` or at the end of stdin, and with it everything the lab made. Must not know how the lab works.

A command is {"id": any, "cmd": NAME, ...}. Answers: {"id": ..., "ok": true, "result": {...}} or
{"id": ..., "ok": false, "error": {"code": "lab-...", "text": SENTENCE}}. NODE is the short name ("node1") or the full
one. Times are CLOCK_MONOTONIC seconds, the same clock as Python's time.monotonic() in any process of this machine.

  start     {"nodes": [NODE...]?}                       powers on these (default: all that are off)
  power_on  {"node"}            power_off {"node"}      -> {"at", "link_ms", "kill_ms", "dead_ms", "gone_ms"}
  freeze    {"node", "whole": false}                    SIGSTOP to all of ours, or to the whole machine, which then
                                                        answers nothing at all -> {"pids": [...]}
  thaw      {"node"}                                    -> {"pids"}
  kill      {"node", "kind": "pulse|daemon|ours|web", "signal": "KILL"}                 -> {"pids"}
  cut       {"what": "beats", "from": NODE?, "to": NODE?}   heartbeats in this direction; both left out: all
            {"what": "link", "node"}                    the cable is out     {"what": "traffic", "node"} frames vanish
  restore_link {"node"}                                 undoes "link" and "traffic" for one node
  impair    {"loss_percent": 0, "pings_per_s": 0}       random loss of all frames; a limit on ICMP echo requests
  heal      {}                                          undoes all cuts and the impairment
  ping_on / ping_off / foreign_on / foreign_off {}      the ping node; a foreign host that has the service's address
  run       {"node", "argv": [...], "timeout": 30, "stdin": ""}      -> {"code", "stdout", "stderr"}; also "client"
  find      {"node", "kind": as for kill, or "all"}     -> {"pids": [...]}, their numbers outside
  wait_served {"by": NODE?, "timeout": 30, "steady": 0.5, "page": true}      -> {"served": bool, "at", "client": {...}}
  report    {"since": t?, "until": t?}                  the client's figures since t (default: the mark), see below
  capture_start {} -> {"file"}   capture_stop {} -> {"file", "frames", "dropped", "owners", "two_owners",
                                                        "conflicts"}: every frame the switch saw, a pcap file
  state     {}                                          -> as the event "lab"
  close     {}                                          answers, then ends

Every fault (power_off, power_on, freeze, thaw, kill, cut, heal, ping_*, foreign_*) sets the mark `at`, which is in its
result, and from which `report` and the event `client` count.

report -> {"since", "until", "echo": GAP|null, "page": GAP|null, "sent", "answered", "lost", "fetches", "pages",
  "pages_lost", "owners": [{"node", "mac", "from", "to", "seen"}], "two_owners": bool,
  "conflicts": [{"t", "nodes", "seen": [[t, node, question]]}]}.
  GAP is the longest time without an answer: {"ms", "from", "to", "before": node, "after": node|null, "open": it lasts,
  "stall_ms": the longest pause of the client itself in it}; null where nothing was ever answered. `echo` is the outage;
  `lost`: not answered in 200 ms.
  `owners`: who spoke for the address by ARP or NDP (asked every 20 ms
  by a machine of its own), in order, a line each time that changed. `two_owners`: two answered the same question.

Events (no id):
  {"event": "ready", "pid", "address", "nodes": {"node1": {"host", "address", "six", "mac", "socket", "config", "state",
   "log"}}, "sockets": {"node1": PATH}}   once, when all is built; nodes are still off. Paths work outside the room.
  {"event": "lab", "nodes": {"node1": {"power": "on|off", "frozen": null|"ours"|"node", "link": "up|down|silent"}},
   "beats_cut": [{"from", "to"}], "ping": bool, "foreign": bool, "capture": bool}      after each change
  {"event": "client", "t", "node": who answers echoes|null, "page": who the page names|null, "answers_per_s",
   "pages_per_s", "owners": [by ARP], "silent_ms": since the last echo's answer|null, "mark", "outage_ms",
   "page_outage_ms", "two_owners", "sent", "answered", "lost"}      four times a second; the last six since the mark
  {"event": "failed", "text", "text_ref"}                   the lab can go on no more
"""

from __future__ import annotations

import asyncio
import json
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from msgspec import Struct
from msgspec.structs import asdict

from hbcore.lab.errors import LabError
from hbcore.lab.lab import Lab
from hbcore.lab.machines import pdu
from hbcore.lab.machines.switch import NetworkImpairment
from hbcore.messages.coded_text import coded, ref_of

STATS_INTERVAL_S = 0.25
OVERLAP_S = 2.0  # a gap or a conflict may reach back so far into what was judged already; longer gaps are kept whole
MAX_LINE_BYTES = 1 << 20
SIGNALS = ("KILL", "TERM", "STOP", "CONT", "HUP", "INT", "USR1", "USR2")

LabCommand = Mapping[str, Any]
LabResult = dict[str, Any]


class WorstOutages(Struct, frozen=True):
    """The worst outages between the mark and `until`."""

    mark: float
    until: float
    outage_ms: float | None = None
    page_outage_ms: float | None = None
    two_owners: bool = False


class LabServer:
    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.mark = time.monotonic()
        self._closing = asyncio.Event()
        self._worst = WorstOutages(self.mark, self.mark)
        self._tasks: set[asyncio.Task[None]] = set()
        fault_handlers: dict[str, Callable[[LabCommand], LabResult | None]] = {
            "start": self._start,
            "power_on": lambda c: lab.power_on(get_string(c, "node")),
            "power_off": lambda c: asdict(lab.power_off(get_string(c, "node"))),
            "freeze": lambda c: {"pids": lab.freeze(get_string(c, "node"), bool(c.get("whole", False)))},
            "thaw": lambda c: {"pids": lab.thaw(get_string(c, "node"))},
            "kill": self._kill,
            "cut": self._cut,
            "restore_link": lambda c: lab.restore_link(get_string(c, "node")),
            "impair": lambda c: lab.impair(
                NetworkImpairment(int(c.get("loss_percent", 0)), int(c.get("pings_per_s", 0)))
            ),
            "heal": lambda c: lab.heal(),
            "ping_on": lambda c: lab.set_ping_node(True),
            "ping_off": lambda c: lab.set_ping_node(False),
            "foreign_on": lambda c: lab.set_foreign_host(True),
            "foreign_off": lambda c: lab.set_foreign_host(False),
        }
        self._fault_handlers = fault_handlers
        self._query_handlers: dict[str, Callable[[LabCommand], Awaitable[LabResult]]] = {
            "run": self._run,
            "find": self._find,
            "wait_served": self._wait_served,
            "report": self._report,
            "capture_start": self._capture_start,
            "capture_stop": self._capture_stop,
            "state": self._state,
            "close": self._close,
        }

    # commands

    def _start(self, command: LabCommand) -> None:
        names = command.get("nodes") or [name for name, node in self.lab.nodes.items() if not node.is_on]
        for name in names:
            self.lab.power_on(str(name))

    def _kill(self, command: LabCommand) -> LabResult:
        name = get_string(command, "signal", "KILL")
        if name not in SIGNALS:
            raise LabError("lab-bad-command", why=f"signal {name!r}")
        return {
            "pids": self.lab.kill(
                get_string(command, "node"), get_string(command, "kind"), signal.Signals[f"SIG{name}"]
            )
        }

    def _cut(self, command: LabCommand) -> None:
        match get_string(command, "what"):
            case "beats":
                self.lab.cut_heartbeats(command.get("from"), command.get("to"))
            case "link":
                self.lab.cut_link(get_string(command, "node"))
            case "traffic":
                self.lab.cut_link(get_string(command, "node"), silent=True)
            case other:
                raise LabError("lab-bad-command", why=f"cut {other!r}")

    async def _run(self, command: LabCommand) -> LabResult:
        argv = [str(a) for a in command.get("argv") or ()]
        if not argv:
            raise LabError("lab-bad-command", why="argv is empty")
        timeout_s = float(command.get("timeout", 30))
        exit_code, out, err = await self.lab.run(
            get_string(command, "node"), argv, timeout_s, str(command.get("stdin", ""))
        )
        return {"code": exit_code, "stdout": out, "stderr": err}

    async def _find(self, command: LabCommand) -> LabResult:
        return {"pids": self.lab.get_node(get_string(command, "node")).find_pids(get_string(command, "kind"))}

    async def _wait_served(self, command: LabCommand) -> LabResult:
        node = self.lab.get_node(str(command["by"])).machine.name if command.get("by") else None
        timeout_s, steady_s = float(command.get("timeout", 30)), float(command.get("steady", 0.5))
        served = await self.lab.client.wait_served(node, timeout_s, steady_s, bool(command.get("page", True)))
        return {"served": served, "at": time.monotonic(), "client": asdict(self.lab.client.take_snapshot())}

    async def _report(self, command: LabCommand) -> LabResult:
        until = float(command.get("until", time.monotonic()))
        await self.lab.client.wait_caught_up(until)
        return self.lab.client.build_report(float(command.get("since", self.mark)), until)

    async def _capture_start(self, command: LabCommand) -> LabResult:
        return {"file": f"{self.lab.sandbox.external_root}{self.lab.start_capture()}"}

    async def _capture_stop(self, command: LabCommand) -> LabResult:
        result = self.lab.stop_capture()
        if result is None:
            raise LabError("lab-no-capture")
        return result

    async def _state(self, command: LabCommand) -> LabResult:
        return self.lab.get_state()

    async def _close(self, command: LabCommand) -> LabResult:
        self._closing.set()
        return {}

    # the wire

    async def handle_line(self, line: bytes) -> None:
        request_id = None
        try:
            command = json.loads(line)
            if not isinstance(command, dict):
                raise LabError("lab-bad-command", why="not an object")
            request_id, name = command.get("id"), command.get("cmd")
            result: LabResult | None
            if name in self._fault_handlers:
                self.mark = time.monotonic()
                result = {"at": self.mark, **(self._fault_handlers[name](command) or {})}
                write_message({"event": "lab", **self.lab.get_state()})
            elif name in self._query_handlers:
                result = await self._query_handlers[name](command)
            else:
                raise LabError("lab-bad-command", why=f"cmd {name!r}")
            write_message({"id": request_id, "ok": True, "result": result})
        except (ValueError, TypeError, KeyError) as error:
            write_message(build_error(request_id, "lab-bad-command", coded("lab-bad-command", why=error)))
        except LabError as error:
            write_message(build_error(request_id, error.code, error.coded))
        except OSError as error:
            write_message(build_error(request_id, "lab-kernel", coded("lab-kernel", why=error)))

    def emit_stats(self) -> None:
        client = self.lab.client
        now = time.monotonic()
        worst = self._update_worst(now)
        counts = client.echo.count_probes(self.mark, now)
        last_reply_at = client.echo.last_reply_at
        write_message(
            {
                "event": "client",
                "t": now,
                **asdict(client.take_snapshot()),
                "silent_ms": None
                if last_reply_at is None
                else round((client.echo.reported_until - last_reply_at) * 1000, 1),
                "mark": self.mark,
                "outage_ms": worst.outage_ms,
                "page_outage_ms": worst.page_outage_ms,
                "two_owners": worst.two_owners,
                "sent": counts.sent,
                "answered": counts.answered,
                "lost": counts.lost,
            }
        )
        if client.error:
            write_message({"event": "failed", **text_fields(coded("lab-client-failed", why=client.error))})
            self._closing.set()

    def _update_worst(self, now: float) -> WorstOutages:
        """The worst since the mark: what was known at the last call, and what came since, for the mark may be old."""
        if self._worst.mark != self.mark:
            self._worst = WorstOutages(self.mark, self.mark)
        previous = self._worst
        report = self.lab.client.build_report(max(self.mark, previous.until - OVERLAP_S), now)
        self._worst = WorstOutages(
            self.mark,
            now,
            max_outage_ms(previous.outage_ms, report["echo"]),
            max_outage_ms(previous.page_outage_ms, report["page"]),
            previous.two_owners or bool(report["two_owners"]),
        )
        return self._worst

    async def serve(self) -> None:
        """Until `close`, the end of stdin, or SIGTERM, SIGINT, SIGHUP."""
        loop = asyncio.get_running_loop()
        for signum in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            loop.add_signal_handler(signum, self._closing.set)
        await self.lab.client.start()
        pdu_server = await pdu.start_server(self.lab.gateway, self._handle_pdu_request)
        self._emit_ready()
        jobs = [asyncio.create_task(self._read_commands()), asyncio.create_task(self._emit_stats_forever())]
        closing = asyncio.create_task(self._closing.wait())
        await asyncio.wait([*jobs, closing], return_when=asyncio.FIRST_COMPLETED)
        await asyncio.sleep(0)  # the answer to `close`
        for job in (*jobs, closing, *self._tasks):
            job.cancel()
        pdu_server.close()
        await self.lab.close()

    def _handle_pdu_request(self, action: str, name: str) -> str:
        """What the power switch is told to do. Raises LabError."""
        if action == "list":
            return " ".join(self.lab.nodes)
        node = self.lab.get_node(name)
        if action in ("on", "off") and node.is_on is not (action == "on"):
            self.mark = time.monotonic()
            self._fault_handlers[f"power_{action}"]({"node": name})
            write_message({"event": "lab", **self.lab.get_state()})
        elif action not in ("on", "off", "status"):
            raise LabError("lab-bad-command", why=action)
        return "on" if node.is_on else "off"

    def _emit_ready(self) -> None:
        lab, root = self.lab, self.lab.sandbox.external_root
        nodes = {
            name: {
                "host": node.machine.hostname,
                "address": node.machine.address,
                "six": node.machine.address6,
                "mac": node.machine.mac,
                "socket": lab.get_socket_path(name),
                "config": f"{root}{node.disk.config}",
                "state": f"{root}{node.disk.state}",
                "log": f"{root}{node.disk.log}",
            }
            for name, node in lab.nodes.items()
        }
        sockets = {name: lab.get_socket_path(name) for name in lab.nodes}
        address = lab.spec.address
        write_message(
            {"event": "ready", "pid": lab.sandbox.pid, "address": address, "nodes": nodes, "sockets": sockets}
        )

    async def _read_commands(self) -> None:
        reader = asyncio.StreamReader(limit=MAX_LINE_BYTES)
        await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
        while line := await reader.readline():
            if line.strip():
                task = asyncio.create_task(self.handle_line(line))
                self._tasks.add(task)
                task.add_done_callback(self._tasks.discard)

    async def _emit_stats_forever(self) -> None:
        while True:
            await asyncio.sleep(STATS_INTERVAL_S)
            self.emit_stats()


def get_string(command: LabCommand, key: str, default: str | None = None) -> str:
    value = command.get(key, default)
    if not isinstance(value, str):
        raise LabError("lab-bad-command", why=f"{key} is missing")
    return value


def build_error(request_id: object, code: str, text: str) -> LabResult:
    return {"id": request_id, "ok": False, "error": {"code": code, **text_fields(text)}}


def text_fields(text: str) -> LabResult:
    """Return the fields of a line that carry a message: its English text, and its code and arguments."""
    return {"text": text, "text_ref": ref_of(text)}


def max_outage_ms(previous_ms: float | None, gap: object) -> float | None:
    """The greater of a known outage and a report's gap, in ms; None where there is neither."""
    gap_ms = gap["ms"] if isinstance(gap, dict) else None
    return max((ms for ms in (previous_ms, gap_ms) if ms is not None), default=None)


def write_message(message: Mapping[str, Any]) -> None:
    """One line, at once. A reader that is gone ends the lab (SIGPIPE is off: BrokenPipeError)."""
    sys.stdout.write(json.dumps(message, separators=(",", ":")) + "\n")
    sys.stdout.flush()
