"""Control a lab with JSON lines: commands on stdin, responses and events on stdout.

Every command gets exactly one response with the same id, and nothing but responses and events is written. The lab shuts
down on `close` or at the end of stdin.

A command is {"id": any, "cmd": NAME, ...}. The response is {"id", "ok": true, "result": {...}} or {"id", "ok": false,
"error": {"code": "lab-...", "text", "text_ref"}}. Below, `?` marks an optional field, other values are defaults, and
`->` precedes the result. NODE is a short name ("node1") or a host name. Times are CLOCK_MONOTONIC seconds, comparable
with `time.monotonic()` in any process on this machine. PIDs and paths are valid outside the sandbox.

Fault commands return the current time as "at" and store it as the "mark". By default, `report` measures from the mark.

    start {"nodes": [NODE...]?}
        Power on these nodes; by default, all that are off.
    power_on {"node"}
    power_off {"node"} -> {"at", "link_ms", "kill_ms", "dead_ms", "gone_ms"}
        In the demo, the node then stays off until `power_on` or `start`, even if it is fenced.
    freeze {"node", "whole_node": false} -> {"pids": [...]}
        Send SIGSTOP to the hbcore processes. With "whole_node", stop all processes and drop the node's traffic.
    thaw {"node"} -> {"pids"}
    kill {"node", "kind": "pulse|daemon|hbcore|web|all", "signal": "KILL"} -> {"pids"}
        The kind "hbcore" selects all hbcore processes.
    cut {"what": "heartbeats", "from": NODE?, "to": NODE?}
        Drop heartbeats in one direction. An omitted end means every node.
    cut {"what": "link|traffic", "node"}
        Unplug the node's cable ("link"), or drop its frames while the carrier stays up ("traffic").
    restore_link {"node"}
        Undo the "link" and "traffic" cuts of one node.
    impair {"loss_percent": 0, "pings_per_s": 0}
        Drop a random share of all frames, and rate-limit ICMP echo requests.
    heal {}
        Undo all cuts and the impairment.
    ping_on {}, ping_off {}
        Connect or disconnect the ping node.
    foreign_on {}, foreign_off {}
        Add the service address to a host outside the cluster, or remove it.

Other commands:

    run {"node", "argv": [...], "timeout": 30, "stdin": ""} -> {"code", "stdout", "stderr"}
        Run a program. "node" may also be "client".
    find {"node", "kind"} -> {"pids"}
        List processes. The kinds are those of `kill`.
    wait_served {"by": NODE?, "timeout": 30, "steady": 0.5, "page": true} -> {"served": bool, "at", "client": {...}}
        Wait until one node has served the address, and the page, for "steady" seconds.
    report {"since": t?, "until": t?} -> REPORT
    capture_start {} -> {"file"}
        Capture frames on the switch to a pcap file.
    capture_stop {} -> {"file", "frames", "dropped", "owners", "two_owners", "conflicts"}
    state {} -> the fields of the "lab" event
    close {}
        Respond, then shut down.

REPORT holds the client's measurements:

    "since", "until"
        The interval that it covers.
    "echo", "page"
        The longest GAP in UDP echo replies, which is the outage, and in page fetches; null if there was never a reply.
    "sent", "replies", "lost"
        Counts of echo requests. A request is lost after 200 ms without a reply.
    "fetches", "pages", "pages_lost"
        The same counts for HTTP requests.
    "owners": [{"node", "mac", "from", "to", "seen"}]
        The successive owners of the address according to ARP or NDP, which a separate machine probes every 20 ms.
    "two_owners": bool, "conflicts": [{"t", "nodes", "seen": [[t, node, probe_seq]]}]
        Whether, and when, two machines answered the same probe.

GAP is {"ms", "from", "to", "before": node, "after": node|null, "open": bool, "stall_ms"}. "open" means that the gap has
not ended yet, and "stall_ms" is the longest stall of the client itself during the gap.

Events have no id:

    {"event": "ready", "pid", "address", "sockets": {"node1": PATH},
     "nodes": {"node1": {"host", "address", "address6", "mac", "socket", "config", "state", "log"}}}
        Sent once, when the lab is built. The nodes are still off. "address6" is the node's IPv6 address.
    {"event": "lab", "heartbeats_cut": [{"from", "to"}], "ping": bool, "foreign": bool, "capture": bool,
     "nodes": {"node1": {"power": "on|off", "frozen": null|"hbcore"|"node", "link": "up|down|silent"}}}
        Sent after each fault command, and when the power switch turns a node on or off.
    {"event": "client", "t", "node", "page", "replies_per_s", "pages_per_s", "owners", "silent_ms", "page_gap", "mark",
     "outage_ms", "page_outage_ms", "two_owners", "sent", "replies", "lost"}
        Sent four times a second. The fields from "node" through "owners" cover the last 350 ms (`ServiceSnapshot`).
        "silent_ms" is the time since the last echo reply, or null. "page_gap" is the longest GAP in page fetches during
        the last two seconds, or null. The last six fields cover the time since the mark.
    {"event": "failed", "text", "text_ref"}
        The lab has hit a fatal error and shuts down.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from msgspec import Struct
from msgspec.structs import asdict

from hbcore.lab.demo import webhook
from hbcore.lab.errors import LabError
from hbcore.lab.lab import Lab
from hbcore.lab.machines import pdu
from hbcore.lab.machines.switch import NetworkImpairment
from hbcore.lab.probes.client import gap_to_json
from hbcore.messages.coded_text import coded, ref_of

STATS_INTERVAL_S = 0.25
STOP_TIMEOUT_S = 330  # as in hbcored.service
RESTART_S = 2.0  # how long a node that reboots is off
DEMO_ECHO_INTERVAL_S = 0.05  # saves CPU time; the TUI shows only the outages of the web page
# Successive evaluations overlap by this much, because a gap or a conflict may span both. A longer gap is still reported
# whole.
OVERLAP_S = 2.0
MAX_LINE_BYTES = 1 << 20
SIGNALS = ("KILL", "TERM", "STOP", "CONT", "HUP", "INT", "USR1", "USR2")

LabCommand = Mapping[str, Any]
LabResult = dict[str, Any]


class WorstOutages(Struct, frozen=True):
    """The longest echo and web page outages between `mark`, normally the time of the last fault, and `until`."""

    mark: float
    until: float
    outage_ms: float | None = None
    page_outage_ms: float | None = None
    two_owners: bool = False


class LabServer:
    """The server side of the protocol, which executes commands on one lab and emits its events."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.mark = time.monotonic()
        self._closing = asyncio.Event()
        self._worst = WorstOutages(self.mark, self.mark)
        self._fenced: set[str] = set()  # the nodes that the power switch has turned off
        self._tasks: set[asyncio.Task[None]] = set()
        fault_handlers: dict[str, Callable[[LabCommand], LabResult | None]] = {
            "start": self._start,
            "power_on": lambda c: lab.power_on(get_string(c, "node")),
            "power_off": lambda c: asdict(lab.power_off(get_string(c, "node"))),
            "freeze": lambda c: {"pids": lab.freeze(get_string(c, "node"), bool(c.get("whole_node", False)))},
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

    # -- Command handlers ----------------------------------------------------------------------------------------------

    def _start(self, command: LabCommand) -> None:
        names = command.get("nodes") or [name for name, node in self.lab.nodes.items() if not node.is_on]
        for name in names:
            self.lab.power_on(str(name))

    def _kill(self, command: LabCommand) -> LabResult:
        name = get_string(command, "signal", "KILL")
        if name not in SIGNALS:
            raise LabError("lab-bad-command", reason=f"signal {name!r}")
        return {
            "pids": self.lab.kill(
                get_string(command, "node"), get_string(command, "kind"), signal.Signals[f"SIG{name}"]
            )
        }

    def _cut(self, command: LabCommand) -> None:
        match get_string(command, "what"):
            case "heartbeats":
                self.lab.cut_heartbeats(command.get("from"), command.get("to"))
            case "link":
                self.lab.cut_link(get_string(command, "node"))
            case "traffic":
                self.lab.cut_link(get_string(command, "node"), silent=True)
            case other:
                raise LabError("lab-bad-command", reason=f"cut {other!r}")

    async def _run(self, command: LabCommand) -> LabResult:
        argv = [str(a) for a in command.get("argv") or ()]
        if not argv:
            raise LabError("lab-bad-command", reason="argv is empty")
        timeout_s = float(command.get("timeout", 30))
        exit_code, out, err = await self.lab.run(
            get_string(command, "node"), argv, timeout_s, str(command.get("stdin", ""))
        )
        return {"code": exit_code, "stdout": out, "stderr": err}

    async def _find(self, command: LabCommand) -> LabResult:
        return {"pids": self.lab.get_node(get_string(command, "node")).find_pids(get_string(command, "kind"))}

    async def _wait_served(self, command: LabCommand) -> LabResult:
        node = self.lab.get_node(str(command["by"])).machine.name if command.get("by") else None
        timeout_s = float(command.get("timeout", 30))
        steady_s = float(command.get("steady", 0.5))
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

    # -- Input and output ----------------------------------------------------------------------------------------------

    async def handle_line(self, line: bytes) -> None:
        """Execute one command and write its response."""
        request_id = None
        try:
            command = json.loads(line)
            if not isinstance(command, dict):
                raise LabError("lab-bad-command", reason="not an object")
            request_id, name = command.get("id"), command.get("cmd")
            result: LabResult | None
            if name in self._fault_handlers:
                self.mark = time.monotonic()
                result = {"at": self.mark, **(self._fault_handlers[name](command) or {})}
                write_message({"event": "lab", **self.lab.get_state()})
            elif name in self._query_handlers:
                result = await self._query_handlers[name](command)
            else:
                raise LabError("lab-bad-command", reason=f"cmd {name!r}")
            write_message({"id": request_id, "ok": True, "result": result})
        except (ValueError, TypeError, KeyError) as error:
            write_message(build_error(request_id, "lab-bad-command", coded("lab-bad-command", reason=error)))
        except LabError as error:
            write_message(build_error(request_id, error.code, error.coded))
        except OSError as error:
            write_message(build_error(request_id, "lab-kernel", coded("lab-kernel", reason=error)))

    def emit_stats(self) -> None:
        """Write the client's current measurements as a "client" event. Shut the lab down if a probe has failed."""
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
                "page_gap": gap_to_json(client.page.find_longest_gap(now - OVERLAP_S, now)),
                "mark": self.mark,
                "outage_ms": worst.outage_ms,
                "page_outage_ms": worst.page_outage_ms,
                "two_owners": worst.two_owners,
                "sent": counts.sent,
                "replies": counts.replies,
                "lost": counts.lost,
            }
        )
        if client.error:
            write_message({"event": "failed", **text_fields(coded("lab-client-failed", reason=client.error))})
            self._closing.set()

    def _update_worst(self, now: float) -> WorstOutages:
        """Update and return the longest outages since `mark`, normally the time of the last injected fault.

        That may be long ago, so only the time since the previous call is evaluated and merged with the previous result.
        """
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
        """Serve commands until `close`, the end of stdin, SIGTERM, SIGINT or SIGHUP."""
        loop = asyncio.get_running_loop()
        for signum in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            loop.add_signal_handler(signum, self._closing.set)
        await (self.lab.client.start(DEMO_ECHO_INTERVAL_S) if self.lab.spec.demo else self.lab.client.start())
        servers = [await pdu.start_server(self.lab.gateway, self._handle_pdu_request)]
        if self.lab.spec.demo:
            servers.append(await webhook.start_server(self.lab.gateway))
        self._emit_ready()
        jobs = [asyncio.create_task(self._read_commands()), asyncio.create_task(self._emit_stats_forever())]
        closing = asyncio.create_task(self._closing.wait())
        await asyncio.wait([*jobs, closing], return_when=asyncio.FIRST_COMPLETED)
        await asyncio.sleep(0)  # let the response to `close` be written
        for job in (*jobs, closing, *self._tasks):
            job.cancel()
        for server in servers:
            server.close()
        await self.lab.close()

    def _handle_pdu_request(self, action: str, name: str) -> str:
        """Execute a power switch request and return the reply. Raises `LabError` on failure."""
        if action == "list":
            return " ".join(self.lab.nodes)
        node = self.lab.get_node(name)
        if action == "restart":
            task = asyncio.create_task(self._restart(name))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
            return "on"
        if action == "on" and self.lab.spec.demo and name not in self._fenced:
            return "on"  # the outlet has power, but the user has turned the machine off
        if action in ("on", "off") and node.is_on is not (action == "on"):
            (self._fenced.add if action == "off" else self._fenced.discard)(name)
            self.mark = time.monotonic()
            self._fault_handlers[f"power_{action}"]({"node": name})
            write_message({"event": "lab", **self.lab.get_state()})
        elif action not in ("on", "off", "status"):
            raise LabError("lab-bad-command", reason=action)
        return "on" if node.is_on else "off"

    async def _restart(self, name: str) -> None:
        """Reboot a node as its init system would: stop hbcored, and then power the node off and on."""
        node = self.lab.get_node(name)
        with contextlib.suppress(LabError):  # the user may switch it off or on meanwhile
            node.signal_processes("pulse", signal.SIGTERM)
            for _ in range(STOP_TIMEOUT_S):
                await asyncio.sleep(1)
                if not node.find_pids("pulse"):
                    break
            self._handle_pdu_request("off", name)
            await asyncio.sleep(RESTART_S)
            self._handle_pdu_request("on", name)

    def _emit_ready(self) -> None:
        lab = self.lab
        root = self.lab.sandbox.external_root
        nodes = {
            name: {
                "host": node.machine.hostname,
                "address": node.machine.address,
                "address6": node.machine.address6,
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
        raise LabError("lab-bad-command", reason=f"{key} is missing")
    return value


def build_error(request_id: object, code: str, text: str) -> LabResult:
    return {"id": request_id, "ok": False, "error": {"code": code, **text_fields(text)}}


def text_fields(text: str) -> LabResult:
    """Return the JSON fields for a message: "text" in English, and "text_ref" with its code and arguments."""
    return {"text": text, "text_ref": ref_of(text)}


def max_outage_ms(previous_ms: float | None, gap: object) -> float | None:
    """Return the larger of `previous_ms` and the duration of `gap`, or None if both are missing.

    `gap` is an outage from `LabClient.build_report`: a dict with the key "ms", or None.
    """
    gap_ms = gap["ms"] if isinstance(gap, dict) else None
    return max((ms for ms in (previous_ms, gap_ms) if ms is not None), default=None)


def write_message(message: Mapping[str, Any]) -> None:
    """Write one JSON line to stdout and flush it.

    Raises:
        BrokenPipeError: The reader is gone (SIGPIPE is ignored). This ends the lab.
    """
    sys.stdout.write(json.dumps(message, separators=(",", ":")) + "\n")
    sys.stdout.flush()
