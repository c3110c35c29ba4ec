"""Run the demo lab as a child process, and inject faults into it.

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

MAX_LINE_BYTES = 1 << 20
MAX_TEXT_CHARS = 1000
REPLY_TIMEOUT_S = 15.0
BOOT_TIMEOUT_S = 60.0  # after this the TUI connects anyway, and shows why a daemon does not respond
BOOT_POLL_S = 0.05
CLOSE_TIMEOUT_S = 5.0
OUTAGE_THRESHOLD_MS = 100.0  # the client fetches the page every 15 ms; a longer gap than this is shown as an outage
PROXY_GROUP, PROXY_SCRIPT = "proxy", "/etc/init.d/haproxy"  # see hbcore/lab/demo


class DemoNodeState(msgspec.Struct, frozen=True):
    """The power and freeze state of one lab node."""

    power: str = "off"
    frozen: str | None = None


class DemoLabState(msgspec.Struct, frozen=True):
    """The faults currently injected into the lab, from its "lab" event."""

    nodes: dict[str, DemoNodeState] = {}
    heartbeats_cut: list[dict[str, str]] = []
    ping: bool = True


class DemoPageGap(msgspec.Struct, frozen=True):
    """A time in which the lab's client got no page. The client itself was stalled for `stall_ms` of it."""

    ms: float
    open: bool = False
    stall_ms: float = 0.0

    @property
    def is_outage(self) -> bool:
        return self.ms - self.stall_ms > OUTAGE_THRESHOLD_MS


class DemoClientStats(msgspec.Struct, frozen=True):
    """The lab client's measurements, from the "client" event that the lab sends every 250 ms.

    Attributes:
        node: The node that answered at the service address in the last 350 ms.
        page: The node that served the page in that time.
        page_gap: The longest gap between pages in the last two seconds.
        two_owners: Whether two nodes answered the same ARP request since the last injected fault.
    """

    node: str | None = None
    page: str | None = None
    page_gap: DemoPageGap | None = None
    two_owners: bool = False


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
    """Remove unprintable characters and truncate the text to `MAX_TEXT_CHARS`."""
    return "".join(char for char in text if char.isprintable())[:MAX_TEXT_CHARS]


class Demo:
    """The lab process and its last reported state.

    Attributes:
        sockets: The paths of the nodes' control sockets, once the nodes have been started.
        booted: Whether the nodes have been started.
        boot_progress: How many nodes have a control socket, and how many there are; (0, 0) while the lab is built.
        exit_reason: Why the lab has exited, or None while it runs.
        last_outage_ms: How long the client last went without the page.
        hung_node: The node on which the web server was last hung, even if it has been restarted since.
        is_hung: Whether the page has not been served since then.
        on_error: Called with the reason why a command failed.
        on_ready: Called with the paths of the nodes' control sockets once they exist, or after `BOOT_TIMEOUT_S`.
    """

    def __init__(self, command: Sequence[str] = ()) -> None:
        self.lab_state = DemoLabState()
        self.client_stats = DemoClientStats()
        self.sockets: list[str] = []
        self.booted = False
        self.boot_progress = (0, 0)
        self.exit_reason: str | None = None
        self.last_outage_ms: float | None = None
        self.hung_node = ""
        self.is_hung = False
        self._stopped_proxies: set[str] = set()
        self._command = command or build_lab_command()
        self._process: asyncio.subprocess.Process | None = None
        self._tasks: list[asyncio.Task[None]] = []
        self._ids = itertools.count(1)
        self._pending: dict[int, asyncio.Future[DemoLabMessage]] = {}
        self._stderr: deque[str] = deque(maxlen=20)
        self._closing = False
        self._socket_links = contextlib.ExitStack()
        self.on_error: Callable[[str], None] = lambda text: None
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
        if not self._closing:
            await asyncio.wait({self._tasks[1]}, timeout=1.0)
            self.exit_reason = self.exit_reason or (self._stderr[-1] if self._stderr else "")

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
                self._stopped_proxies -= set(self.powered_off_nodes)  # it starts at boot
            case "client":
                self._record_stats(msgspec.json.decode(raw, type=DemoClientStats))
            case "failed":
                self.exit_reason = message.translate()

    def _record_stats(self, stats: DemoClientStats) -> None:
        if stats.page and not self.client_stats.page:
            self.is_hung = False
        self.client_stats = stats
        if stats.page_gap is not None and stats.page_gap.is_outage:
            self.last_outage_ms = stats.page_gap.ms

    async def _boot(self, sockets: list[str]) -> None:
        """Power the nodes on and wait for their control sockets: connecting earlier would report a missing daemon."""
        self.boot_progress = 0, len(sockets)
        if (error := await self._request("start")) is not None:
            self.exit_reason = self.exit_reason or error
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(BOOT_TIMEOUT_S):
                while self.boot_progress[0] < len(sockets):
                    await asyncio.sleep(BOOT_POLL_S)
                    self.boot_progress = sum(map(os.path.exists, sockets)), len(sockets)
        if self.exit_reason is None:
            self.sockets = sockets
            self.booted = True
            self.on_ready(sockets)

    @property
    def is_running(self) -> bool:
        return self.booted and self.exit_reason is None

    async def send_command(self, command: str, **arguments: Any) -> bool:
        """Send one command to the lab and return whether it succeeded. A failure is passed to `on_error`."""
        if (error := await self._request(command, **arguments)) is not None:
            self.on_error(format_message("tui-demo-refused", reason=error))
        return error is None

    async def _request(self, command: str, **arguments: Any) -> str | None:
        """Send one command to the lab. Return the reason why it failed, or None."""
        process = self._process
        if process is None or process.stdin is None or process.returncode is not None:
            return _("no response")
        request_id = next(self._ids)
        future: asyncio.Future[DemoLabMessage] = asyncio.get_running_loop().create_future()
        self._pending[request_id] = future
        try:
            process.stdin.write(msgspec.json.encode({"id": request_id, "cmd": command, **arguments}) + b"\n")
            async with asyncio.timeout(REPLY_TIMEOUT_S):
                reply = await future
            return None if reply.ok else reply.error.translate()
        except (TimeoutError, OSError) as error:
            return str(error) or _("no response")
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
    def web_node(self) -> str:
        """The node that holds the web site's address or, if none does, the first one that is powered on, or ""."""
        return self.client_stats.node or next((n for n, node in self.lab_state.nodes.items() if node.power == "on"), "")

    @property
    def powered_off_nodes(self) -> list[str]:
        return [name for name, node in self.lab_state.nodes.items() if node.power == "off"]

    @property
    def frozen_nodes(self) -> list[str]:
        return [name for name, node in self.lab_state.nodes.items() if node.frozen]

    @property
    def has_faults(self) -> bool:
        network = self.lab_state.heartbeats_cut or not self.lab_state.ping
        return bool(network or self.powered_off_nodes or self.frozen_nodes or self.is_hung or self._stopped_proxies)

    async def cut_heartbeats(self, node: str, *, one_way: bool = False) -> None:
        """Drop the heartbeats that a node sends and, unless `one_way`, those that it receives."""
        for end in ("from",) if one_way else ("from", "to"):
            await self.send_command("cut", what="heartbeats", **{end: node})

    async def hang_web_server(self) -> None:
        """Stop the web server with SIGSTOP. Its process remains, so that its agent still reports it as running."""
        node = self.web_node
        if await self.send_command("kill", node=node, kind="web", signal="STOP"):
            self.hung_node = node
            self.is_hung = True

    async def stop_proxy(self, node: str) -> None:
        if await self.send_command("run", node=node, argv=[PROXY_SCRIPT, "stop"]):
            self._stopped_proxies.add(node)

    async def heal(self) -> None:
        """Undo all faults."""
        await self.send_command("heal")
        for node in self.frozen_nodes:
            await self.send_command("thaw", node=node)
        if not self.lab_state.ping:
            await self.send_command("ping_on")
        if self.is_hung:
            self.is_hung = False
            await self._request("kill", node=self.hung_node, kind="web", signal="CONT")  # it may be gone by now
        while self._stopped_proxies:
            await self.send_command("run", node=self._stopped_proxies.pop(), argv=[PROXY_SCRIPT, "start"])
        await self.send_command("start")
