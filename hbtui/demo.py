"""Run the demo lab as a child process, inject faults into it, and render the demo bar.

The lab runs real nodes and a client that measures outages. It is controlled with the JSON lines described in
hbcore/lab/protocol.py, which the TUI may not import. The lab exits when its stdin closes, so it never outlives the TUI,
even after a crash. Its stderr is captured so that it cannot corrupt the screen.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any

import msgspec

from hbcore.messages import format_message
from hbcore.messages.coded_text import MessageRef, localize, with_ref
from hbcore.messages.i18n import _
from hbtui.demo_command import build_lab_command
from hbtui.demo_sockets import link_sockets
from hbtui.views.rows import Cell
from hbtui.views.sparkline import TextRun

MAX_LINE_BYTES = 1 << 20
REPLY_TIMEOUT_S = 15.0
BOOT_TIMEOUT_S = 60.0  # after this the TUI connects anyway, and shows why a daemon does not respond
BOOT_POLL_S = 0.05
CLOSE_TIMEOUT_S = 5.0
OUTAGE_THRESHOLD_MS = 100.0  # the client probes every 2 ms; a longer gap than this is shown as an outage


class DemoNodeState(msgspec.Struct, frozen=True):
    """The power, freeze and link state of one lab node."""

    power: str = "off"
    frozen: str | None = None
    link: str = "up"


class DemoLabState(msgspec.Struct, frozen=True):
    """The faults currently injected into the lab, from its "lab" event."""

    nodes: dict[str, DemoNodeState] = {}
    heartbeats_cut: list[dict[str, str]] = []
    ping: bool = True
    foreign: bool = False


class DemoClientStats(msgspec.Struct, frozen=True):
    """The lab client's measurements, from the "client" event that the lab sends every 250 ms.

    The answering node, the rates and the ARP owners cover the last 350 ms. The outages, `two_owners` and `replies`
    cover the time since the last injected fault. `silent_ms` is the time since the last echo reply.
    """

    node: str | None = None
    page: str | None = None
    replies_per_s: float = 0.0
    pages_per_s: float = 0.0
    owners: list[str] = []
    silent_ms: float | None = None
    outage_ms: float | None = None
    page_outage_ms: float | None = None
    two_owners: bool = False
    replies: int = 0


class LabText(msgspec.Struct, frozen=True):
    """A message from the lab: its English text, and its code and arguments."""

    text: str = ""
    text_ref: MessageRef | None = None

    def translate(self) -> str:
        """Return the message in the current language, safe to print."""
        return sanitize_text(str(localize(with_ref(self.text, self.text_ref))))


class DemoLabMessage(LabText, frozen=True):
    """A line from the lab: a reply to a command (`id` is set) or an event (`event` is set)."""

    id: int | None = None
    ok: bool = False
    error: LabText = LabText()
    event: str = ""
    sockets: dict[str, str] = {}


def sanitize_text(text: str) -> str:
    """Remove unprintable characters and truncate the text to 300 characters."""
    return "".join(char for char in text if char.isprintable())[:300]


class Demo:
    """The lab process and its last reported state.

    Attributes:
        notice: A progress or error message that replaces the client's statistics in the demo bar.
        booted: Whether the nodes have been started.
        on_change: Called after each update.
        on_ready: Called with the paths of the nodes' control sockets once they exist, or after `BOOT_TIMEOUT_S`.
    """

    def __init__(self, command: Sequence[str] = ()) -> None:
        self.lab_state = DemoLabState()
        self.client_stats = DemoClientStats()
        self.notice: TextRun | None = (format_message("tui-demo-starting"), "busy")
        self.booted = False
        self.longest_outage_ms = 0.0
        self._command = command or build_lab_command()
        self._process: asyncio.subprocess.Process | None = None
        self._tasks: list[asyncio.Task[None]] = []
        self._ids = itertools.count(1)
        self._pending: dict[int, asyncio.Future[DemoLabMessage]] = {}
        self._stderr: deque[str] = deque(maxlen=20)
        self._closing = False
        self._socket_links = contextlib.ExitStack()
        self.on_change: Callable[[], None] = lambda: None
        self.on_ready: Callable[[list[str]], None] = lambda sockets: None

    # -- Lab process ---------------------------------------------------------------------------------------------------

    async def start(self) -> None:
        pipe = asyncio.subprocess.PIPE
        self._process = await asyncio.create_subprocess_exec(
            *self._command, stdin=pipe, stdout=pipe, stderr=pipe, limit=MAX_LINE_BYTES, start_new_session=True
        )
        self._tasks = [asyncio.create_task(self._read_stdout()), asyncio.create_task(self._read_stderr())]

    async def _read_stdout(self) -> None:
        process = self._process
        assert process is not None and process.stdout is not None, "started"
        with contextlib.suppress(ValueError, OSError):  # a line over MAX_LINE_BYTES is treated like EOF
            while line := await process.stdout.readline():
                with contextlib.suppress(msgspec.MsgspecError):
                    self._handle_message(line)
                self.on_change()
        if not self._closing:
            await asyncio.wait({self._tasks[1]}, timeout=1.0)
            reason = f": {self._stderr[-1]}" if self._stderr else ""
            self._show_notice(format_message("tui-demo-ended", reason=reason), "bad")

    async def _read_stderr(self) -> None:
        process = self._process
        assert process is not None and process.stderr is not None, "started"
        with contextlib.suppress(ValueError, OSError):
            while line := await process.stderr.readline():
                self._stderr.append(sanitize_text(line.decode("utf-8", "replace")))

    def _handle_message(self, raw: bytes) -> None:
        message = msgspec.json.decode(raw, type=DemoLabMessage)
        match message.event:
            case "":
                future = self._pending.pop(message.id or 0, None)
                if future is not None and not future.done():
                    future.set_result(message)
            case "ready":
                with contextlib.suppress(OSError):  # only hbctl needs the links, and another demo may have them
                    self._socket_links.enter_context(link_sockets(message.sockets))
                self._tasks.append(asyncio.create_task(self._boot(list(message.sockets.values()))))
            case "lab":
                self.lab_state = msgspec.json.decode(raw, type=DemoLabState)
            case "client":
                self.client_stats = msgspec.json.decode(raw, type=DemoClientStats)
                self.longest_outage_ms = max(self.longest_outage_ms, self.client_stats.outage_ms or 0.0)
            case "failed":
                self._show_notice(format_message("tui-demo-ended", reason=f": {message.translate()}"), "bad")

    async def _boot(self, sockets: list[str]) -> None:
        """Power the nodes on and wait for their control sockets: connecting earlier would report a missing daemon."""
        if not await self.send_command("start"):
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(BOOT_TIMEOUT_S):
                while not all(map(os.path.exists, sockets)):  # noqa: ASYNC110 - other processes create them
                    await asyncio.sleep(BOOT_POLL_S)
        if not self._tasks[0].done():  # otherwise the lab has exited, and the notice gives the reason
            self.booted, self.notice = True, None
            self.on_ready(sockets)

    def _show_notice(self, text: str, tone: str) -> None:
        self.notice = (text, tone)
        self.on_change()

    async def send_command(self, command: str, **arguments: Any) -> bool:
        """Send one command to the lab and return whether it succeeded. A failure is shown in the demo bar."""
        process = self._process
        if process is None or process.stdin is None or process.returncode is not None:
            return False
        request_id = next(self._ids)
        future: asyncio.Future[DemoLabMessage] = asyncio.get_running_loop().create_future()
        self._pending[request_id] = future
        try:
            process.stdin.write(msgspec.json.encode({"id": request_id, "cmd": command, **arguments}) + b"\n")
            async with asyncio.timeout(REPLY_TIMEOUT_S):
                reply = await future
            if not reply.ok:
                self._show_notice(format_message("tui-demo-refused", reason=reply.error.translate()), "bad")
            elif self.booted:
                self.notice = None
            return reply.ok
        except (TimeoutError, OSError) as error:
            self._show_notice(format_message("tui-demo-refused", reason=str(error) or _("no response")), "bad")
            return False
        finally:
            self._pending.pop(request_id, None)

    async def close(self) -> None:
        """Stop the lab, and kill it if it has not finished cleaning up within `CLOSE_TIMEOUT_S`."""
        self._closing = True
        process = self._process
        if process is not None:
            with contextlib.suppress(OSError, AttributeError):
                process.stdin.close()  # type: ignore[union-attr]
            try:
                async with asyncio.timeout(CLOSE_TIMEOUT_S):
                    await process.wait()
            except TimeoutError:
                with contextlib.suppress(ProcessLookupError):
                    process.kill()
        for task in self._tasks:
            task.cancel()
        self._socket_links.close()

    # -- Fault injection -----------------------------------------------------------------------------------------------

    @property
    def owner(self) -> str:
        """The node that currently holds the demo's service address, as the lab's client sees it.

        If no node does, this is the first node that is powered on and not frozen, or "".
        """
        healthy = [name for name, node in self.lab_state.nodes.items() if node.power == "on" and not node.frozen]
        return (
            self.client_stats.node
            or (self.client_stats.owners[0] if self.client_stats.owners else "")
            or (healthy[0] if healthy else "")
        )

    def _powered_off_nodes(self) -> list[str]:
        return [name for name, node in self.lab_state.nodes.items() if node.power == "off"]

    def _frozen_nodes(self) -> list[str]:
        return [name for name, node in self.lab_state.nodes.items() if node.frozen]

    def _next_cut(self) -> tuple[str, str] | None:
        """Return the direction, as (from, to), in which the one-way fault should drop heartbeats next, or None.

        Repeated use cycles through first node to second, second to first, and no fault.
        """
        names = list(self.lab_state.nodes)[:2]
        if len(names) < 2:
            return None
        cut = [(pair.get("from"), pair.get("to")) for pair in self.lab_state.heartbeats_cut]
        forward, reverse = (names[0], names[1]), (names[1], names[0])
        return forward if not cut else reverse if cut == [forward] else None

    def key_labels(self, short: bool = False) -> dict[str, str]:
        """Return a label for what each demo key would do now, by binding ID. `short` labels fit in 80 columns."""
        powered_off, frozen, direction = self._powered_off_nodes(), self._frozen_nodes(), self._next_cut()
        restore_label = _("Restore")
        direction_label = f"{direction[0]}>{direction[1]}" if direction else ""
        power_code = ("tui-demo-power-on" if powered_off else "tui-demo-power-off") + ("-short" if short else "")
        ping_label = _("Ping off" if short else "Ping node off")
        if not self.lab_state.ping:
            ping_label = _("Ping on" if short else "Ping node on")
        return {
            "demo.power": format_message(power_code, node=powered_off[0] if powered_off else self.owner),
            "demo.cut": restore_label if self.lab_state.heartbeats_cut else _("Cut" if short else "Cut heartbeats"),
            "demo.oneway": (direction_label if short else format_message("tui-demo-cut", direction=direction_label))
            if direction
            else restore_label,
            "demo.freeze": format_message("tui-demo-thaw", node=frozen[0])
            if frozen
            else format_message("tui-demo-freeze", node=self.owner),
            "demo.ping": ping_label,
            "demo.heal": _("Heal" if short else "Heal all"),
        }

    async def run_action(self, action: str) -> None:
        """Toggle a fault ("power", "cut", "oneway", "freeze" or "ping"), or undo all faults ("heal")."""
        powered_off, frozen, direction = self._powered_off_nodes(), self._frozen_nodes(), self._next_cut()
        match action:
            case "power":
                await (
                    self.send_command("power_on", node=powered_off[0])
                    if powered_off
                    else self.send_command("power_off", node=self.owner)
                )
            case "cut":
                await (
                    self.send_command("heal")
                    if self.lab_state.heartbeats_cut
                    else self.send_command("cut", what="heartbeats")
                )
            case "oneway":
                if self.lab_state.heartbeats_cut:
                    await self.send_command("heal")
                if direction is not None:
                    await self.send_command("cut", what="heartbeats", **{"from": direction[0], "to": direction[1]})
            case "freeze":
                await (
                    self.send_command("thaw", node=frozen[0])
                    if frozen
                    else self.send_command("freeze", node=self.owner)
                )
            case "ping":
                await self.send_command("ping_off" if self.lab_state.ping else "ping_on")
            case "heal":
                await self._heal()

    async def _heal(self) -> None:
        await self.send_command("heal")
        for node in self._frozen_nodes():
            await self.send_command("thaw", node=node)
        if not self.lab_state.ping:
            await self.send_command("ping_on")
        if self.lab_state.foreign:
            await self.send_command("foreign_off")
        for node in self._powered_off_nodes():
            await self.send_command("power_on", node=node)

    # -- Demo bar ------------------------------------------------------------------------------------------------------

    def render_bar(self, width: int) -> list[Cell]:
        """Return the two lines of the demo bar: the client's statistics and the key hints."""
        stats = self.client_stats
        wide = width >= 100
        runs: list[TextRun] = [(f" {_('DEMO')} ", "badge"), (" ", "text")]
        if self.notice is not None:
            runs.append(self.notice)
        elif stats.silent_ms is None:
            runs.append((format_message("tui-demo-no-answer-yet"), "muted"))
        elif stats.silent_ms > OUTAGE_THRESHOLD_MS:
            runs += [(format_message("tui-demo-no-reply", ms=f"{stats.silent_ms:.0f}"), "bad")]
        else:
            replies_label, page_label = _("replies from" if wide else "replies"), _("page from" if wide else "page")
            runs += [
                (f"{replies_label} ", "muted"),
                (stats.node or "?", "ok"),
                (f" {stats.replies_per_s:.0f}/s", "text"),
            ]
            runs += [(f"  {page_label} ", "muted"), (stats.page or "?", "ok" if stats.page else "bad")]
            runs += [(f" {stats.pages_per_s:.0f}/s", "text")]
        if stats.outage_ms is not None and self.notice is None:
            tone = "bad" if stats.outage_ms > 1000 else "warn" if stats.outage_ms > OUTAGE_THRESHOLD_MS else "ok"
            runs += [(f"  {_('outage since last fault' if wide else 'outage')} ", "muted")]
            runs += [(f"{stats.outage_ms:.0f} ms", tone)]
            if stats.page_outage_ms is not None:
                runs += [(f"{_(', page')} ", "muted"), (f"{stats.page_outage_ms:.0f} ms", tone)]
        if stats.two_owners:
            runs += [(f"  {_('TWO OWNERS by ARP')}", "alarm")]
        elif width >= 110 and stats.owners and self.notice is None:
            runs += [("  ARP ", "muted"), (" ".join(stats.owners), "text")]
        keys = () if self.booted else ((" ", "text"),)
        return [tuple(runs), keys]
