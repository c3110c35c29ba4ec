"""The event log: a ring buffer of numbered events from this node and its peers, the log file, and stderr.

The log file is reopened after rotation. A log that cannot be written never stops or delays the daemon. Repeated events
are rate-limited and then summarized, because a host on the network or a crashing service can cause any number of them,
which would fill the disk and displace other events.
"""

from __future__ import annotations

import contextlib
import os
import sys
import time
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from itertools import chain
from pathlib import Path

import msgspec
from msgspec.structs import replace

from hbcore.api.analysis.clocks import CLOCK_CHANGED, CLOCK_CODES, CLOCK_DIFFERS, get_clock_offset_s
from hbcore.api.rate_limit import RATE_LIMIT_PERIOD_S, EventRateLimiter
from hbcore.api.sanitize import sanitize_text
from hbcore.api.schema.base import ActorInfo
from hbcore.api.schema.events import ClusterEvent
from hbcore.host.process import async_writer
from hbcore.messages import CATALOG, format_message
from hbcore.messages.coded_text import coded, get_argument, remove_subject
from hbcore.messages.group_names import name_groups
from hbcore.model import events as engine_events
from hbcore.model.effects import LogEvent
from hbcore.model.keys import RELOAD_RESULT_CODES
from hbcore.trusted_paths import open_path

MAX_EVENTS = 2000
# An outage across a change of the first resource begins and ends with these events, whose subjects then differ.
_IDENTIFIED_CODES = ("group-stopping", "group-stopped", "group-started", "start-failed")
FAILURE_CODES = ("start-failed", "resource-failed", "stop-failed")
ALARM_ACK_CODE = "alarm-acknowledged"  # an operator acknowledged an alarm
MAX_ACKS = 100
CLOCK_TOLERANCE_S = 0.25  # a smaller change in the difference between two clocks is not logged
CLOCK_REPEAT_S = 3600.0  # a difference is logged again after this time, because clients fetch only recent events


class EventLog:
    """The recent events of this node and its peers.

    Attributes:
        node: The name of this node.
        events: This node's events, oldest first.
        failures: The text of the latest resource failure, by (node, group).
        acks: The latest acknowledgment of each alarm on any node, keyed by "CODE SUBJECT".
        display_names: The names by which the text of events refers to groups, by ID.
    """

    def __init__(
        self,
        node: str,
        logfile: str | None,
        on_event: Callable[[ClusterEvent], None],
        display_names: Mapping[str, str] | None = None,
        program: str = "hbcored",
        get_identity: Callable[[str], str | None] = lambda _: None,
    ) -> None:
        """Create an empty log.

        `on_event` is called with every new event, including those of peers. `program` is the name in each log line.
        `get_identity` returns the `id` of a group, which outlasts a change of its first resource.
        """
        self.events: deque[ClusterEvent] = deque(maxlen=MAX_EVENTS)
        self.failures: dict[tuple[str, str], str] = {}
        self.acks: dict[str, ClusterEvent] = {}
        self._peer_events: dict[str, deque[ClusterEvent]] = {}  # by node
        self.node = node
        self._program = program
        self._get_identity = get_identity
        self.display_names = dict(display_names or {})
        self._path = Path(logfile) if logfile else None
        self._log_file = async_writer.AsyncWriter(self._append_to_file, self._format_dropped_line)
        self._fd = -1
        self._inode = 0
        self._on_event = on_event
        self._next_id = 1
        self._compared_clocks: set[str] = set()  # the peers
        self._limiter = EventRateLimiter()

    def set_groups(self, display_names: Mapping[str, str]) -> None:
        """Replace `display_names` in place, and forget the failures of the groups that it no longer has."""
        removed = self.display_names.keys() - display_names.keys()
        for node, group in list(self.failures):
            if group in removed:
                del self.failures[node, group]
        self.display_names.clear()
        self.display_names.update(display_names)

    def write(self, entry: LogEvent) -> None:
        """Store, log and publish a local event, unless the rate limit suppresses it.

        The record of a user's command is never suppressed. The API server limits the commands instead. Nor is the
        result of a reload, which only root can request, and for which a key rotation waits.
        """
        self.flush_suppressed()
        is_requested = entry.actor is not None or entry.code in RELOAD_RESULT_CODES
        if is_requested or self._limiter.admit(entry, time.monotonic()):
            self._emit(entry)

    def flush_suppressed(self) -> None:
        """Log how many repeated events were suppressed in each ended rate limit period. Call this periodically."""
        for last, count in self._limiter.pop_suppressed(time.monotonic()):
            args = (("count", str(count)), ("seconds", f"{RATE_LIMIT_PERIOD_S:g}"), ("last", self._format_text(last)))
            self._emit(replace(last, code="message-repeated", args=args))

    def _format_text(self, entry: LogEvent) -> str:
        args = {"node": self.node, **name_groups(entry.code, entry.args, self.display_names)}
        if f"cause-{args.get('why')}" in CATALOG:  # the engine passes the cause as a code
            args["why"] = coded(f"cause-{args['why']}")
        if entry.code in _IDENTIFIED_CODES and (identity := self._get_identity(entry.about)):
            args["identity"] = identity
        return coded(entry.code, **args)

    def _store(self, event: ClusterEvent, events: deque[ClusterEvent]) -> None:
        events.append(event)
        if event.code in FAILURE_CODES:
            display_name = get_argument(event.coded, "group") or event.subject
            self.failures[event.node, event.subject] = remove_subject(event.coded, display_name)
        elif event.code == ALARM_ACK_CODE and event.at >= (
            self.acks[event.subject].at if event.subject in self.acks else 0.0
        ):
            self.acks.pop(event.subject, None)
            self.acks[event.subject] = event
            while len(self.acks) > MAX_ACKS:
                del self.acks[next(iter(self.acks))]

    def _emit(self, entry: LogEvent) -> None:
        now = time.time()
        text = self._format_text(entry)
        actor = to_api_actor(entry.actor) if entry.actor else None
        fields = {
            "id": self._next_id,
            "at": now,
            "node": self.node,
            "code": entry.code,
            "text": text,
            "severity": entry.severity,
            "kind": entry.kind,
            "subject": entry.about,
            "actor": actor,
        }
        event = msgspec.convert(fields, ClusterEvent)
        self._next_id += 1
        self._store(event, self.events)
        self._write_line(event)
        self._on_event(event)

    def save(self, path: Path) -> None:
        """Save all events for the next daemon. Errors are ignored, because the events have already been logged."""
        with contextlib.suppress(OSError):
            path.touch(0o600)
            path.write_bytes(msgspec.json.encode(self.list_all()))

    def restore(self, path: Path) -> None:
        """Load the events that the previous daemon saved, if any, and delete the file."""
        try:
            data = path.read_bytes()
            path.unlink()
            events = msgspec.json.decode(data, type=list[ClusterEvent])
        except (OSError, msgspec.DecodeError):
            return
        self.merge(events)

    def merge(self, earlier: Iterable[ClusterEvent]) -> None:
        """Merge events from before this daemon started into the log, in time order and without duplicates."""
        unique = {(event.node, event.id, event.at): event for event in (*earlier, *self.list_all())}
        self.events.clear()
        self._peer_events.clear()
        for event in sorted(unique.values(), key=lambda event: event.at):
            is_local = event.node == self.node
            self._store(
                event, self.events if is_local else self._peer_events.setdefault(event.node, deque(maxlen=MAX_EVENTS))
            )
        self._next_id = max((event.id for event in self.events), default=0) + 1

    def list_all(self) -> list[ClusterEvent]:
        """Return the events of all nodes, in no particular order."""
        return [event for events in (self.events, *self._peer_events.values()) for event in events]

    def add_peer_event(self, event: ClusterEvent) -> None:
        """Store and publish a peer's event, without writing it to this node's log file.

        Duplicates are ignored: after a hot restart, the peer resends events that the previous daemon has received.
        Pacemaker's own records are added in the same way, also if they concern this node.
        """
        events = self._peer_events.setdefault(event.node, deque(maxlen=MAX_EVENTS))
        known = chain(events, self.events if event.node == self.node else ())
        if not any(item.id == event.id and item.at == event.at for item in known):
            self._store(event, events)
            self._on_event(event)

    def record_clock_offset(self, peer: str, offset_s: float, error_s: float) -> None:
        """Log that a peer's clock is ahead by `offset_s`, plus or minus `error_s`, unless the log already says so."""
        last = next((e for e in reversed(self.events) if e.code in CLOCK_CODES and e.subject == peer), None)
        is_first = last is None and peer not in self._compared_clocks
        self._compared_clocks.add(peer)
        known_s = get_clock_offset_s(last) if last is not None else 0.0
        is_changed = abs(offset_s - known_s) > CLOCK_TOLERANCE_S + error_s
        is_old = last is not None and abs(known_s) > CLOCK_TOLERANCE_S and time.time() - last.at > CLOCK_REPEAT_S
        if is_changed or is_old:
            code = CLOCK_CHANGED if is_changed and not is_first else CLOCK_DIFFERS
            args = (("peer", peer), ("seconds", f"{offset_s if is_changed else known_s:+.2f}"))
            self.write(LogEvent(code, args, "warning", "node", peer))

    def query(self, since: float | None, limit: int, *, local_only: bool = False) -> list[ClusterEvent]:
        """Return the newest `limit` events after the Unix time `since`, oldest first.

        Events of peers are included unless `local_only` is set.
        """
        buffers = [self.events, *(() if local_only else self._peer_events.values())]
        matches = [e for events in buffers for e in events if since is None or e.at > since]
        return sorted(matches, key=lambda e: (e.at, e.id))[-limit:]

    def _write_line(self, event: ClusterEvent) -> None:
        by = f" by {event.actor.name or event.actor.uid}" if event.actor else ""
        # The text can quote the name of a process or a mount, with which any local user could forge a line.
        line = sanitize_text(f"{event.severity}: {event.code}: {event.text}{by}")
        self._print_line(event.severity, line)
        if self._path is not None:
            self._log_file.put(self._format_line(event.at, line))

    def _print_line(self, severity: str, line: str) -> None:
        """Write to stderr. Only the journal interprets a priority, and it adds the program's name itself."""
        prefix = _PRIORITY_PREFIXES[severity] if _is_journal_stream() else f"{self._program}[{os.getpid()}]: "
        print(f"{prefix}{line}", file=sys.stderr, flush=True)

    def _format_line(self, at_s: float, line: str) -> bytes:
        stamp = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(at_s))
        return f"{stamp} {self.node} {self._program}[{os.getpid()}]: {line}\n".encode()

    def _format_dropped_line(self, count: int) -> bytes:
        return self._format_line(
            time.time(), f"warning: log-lines-dropped: {format_message('log-lines-dropped', count=count)}"
        )

    def _append_to_file(self, data: bytes) -> None:
        """Append to the log file. This runs in the `AsyncWriter` thread, because it may block on the disk."""
        try:
            self._open()
            async_writer.write_all(self._fd, data)
        except OSError as error:
            self._close()
            self._print_line("warning", f"{self._path}: {error.strerror}")

    def _open(self) -> None:
        """Open the log file, or reopen it if it has been rotated."""
        assert self._path is not None
        try:
            is_current = self._fd >= 0 and os.stat(self._path).st_ino == self._inode
        except FileNotFoundError:
            is_current = False
        if not is_current:
            self._close()
            self._fd = open_path(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o640)
            self._inode = os.fstat(self._fd).st_ino

    def _close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


def _is_journal_stream() -> bool:
    """True if stderr is connected to the journal; see $JOURNAL_STREAM in systemd.exec(5)."""
    try:
        status = os.fstat(sys.stderr.fileno())
    except OSError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


_PRIORITY_PREFIXES = {"info": "<6>", "warning": "<4>", "error": "<3>"}  # sd-daemon(3): the journal's priorities


def to_api_actor(actor: engine_events.Actor) -> ActorInfo:
    """Convert the engine's `Actor` to the API's type, in which an unknown ID is None instead of -1."""
    return ActorInfo(
        uid=actor.uid if actor.uid >= 0 else None,
        login=actor.login if actor.login >= 0 else None,
        name=actor.name,
        ssh=actor.ssh,
        tool=actor.tool,
        reason=actor.reason,
    )
