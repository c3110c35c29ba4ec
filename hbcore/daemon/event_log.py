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
from collections.abc import Callable, Iterable
from pathlib import Path

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.schema import ActorInfo, ClusterEvent
from hbcore.host.process import async_writer
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded, remove_subject
from hbcore.model import events as engine_events
from hbcore.model.effects import LogEvent

MOST_REPEATS = 10  # of one code about one thing, in PERIOD_S
MOST_ORDERED_REPEATS = 100  # of those that an operator caused
PERIOD_S = 60.0
KINDS = 1000  # of which they are counted apart; what is about more things than that counts as one

KEPT = 2000
FAILURES = ("start-failed", "resource-failed", "stop-failed")
SEEN = "alarm-seen"  # somebody acknowledged an alarm
MOST_SEEN = 100


class _Run(Struct):
    begun_s: float
    last: LogEvent
    count: int = 0


class Repeats:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._runs: dict[tuple[str, str], _Run] = {}

    def tells(self, note: LogEvent, now_s: float) -> bool:
        """Whether this one is to be told."""
        kind = (note.code, note.about) if note.actor is None else ("ordered", str(note.actor.uid))
        if kind not in self._runs and len(self._runs) >= KINDS:
            kind = (note.code, "")
        run = self._runs.setdefault(kind, _Run(now_s, note))
        run.last, run.count = note, run.count + 1
        return run.count <= _most(note)

    def over(self, now_s: float) -> list[tuple[LogEvent, int]]:
        """Runs that ended: the last note of each, and how many were not told."""
        ended = [kind for kind, run in self._runs.items() if now_s - run.begun_s >= PERIOD_S]
        runs = [self._runs.pop(kind) for kind in ended]
        return [(run.last, run.count - _most(run.last)) for run in runs if run.count > _most(run.last)]


def _most(note: LogEvent) -> int:
    return MOST_REPEATS if note.actor is None else MOST_ORDERED_REPEATS


class Journal:
    """`told` is called with each new event. `failures`: (node, group) -> what failed there last, as a sentence. `seen`:
    by alarm (its code, a space, and what it is about) the event by which somebody acknowledged it last, on any node.
    """

    def __init__(self, node: str, logfile: str | None, told: Callable[[ClusterEvent], None]) -> None:
        self.events: deque[ClusterEvent] = deque(maxlen=KEPT)
        self.failures: dict[tuple[str, str], str] = {}
        self.seen: dict[str, ClusterEvent] = {}
        self._elsewhere: dict[str, deque[ClusterEvent]] = {}  # by node
        self._node = node
        self._path = Path(logfile) if logfile else None
        self._log_file = async_writer.AsyncWriter(self._put, self._lost)
        self._fd = -1
        self._inode = 0
        self._told = told
        self._next = 1
        self._repeats = Repeats()

    def write(self, note: LogEvent) -> None:
        """Make an event of a note, keep it, log it, tell it; what repeats is counted."""
        self.count_repeats()
        if self._repeats.tells(note, time.monotonic()):
            self._write(note)

    def count_repeats(self) -> None:
        """Tell how often something was said again. To be called now and then."""
        for last, count in self._repeats.over(time.monotonic()):
            args = (("count", str(count)), ("seconds", f"{PERIOD_S:g}"), ("last", self._text(last)))
            self._write(replace(last, code="said-again", args=args))

    def _text(self, note: LogEvent) -> str:
        args = {"node": self._node, **dict(note.args)}
        if "why" in args:
            args["why"] = coded(f"cause-{args['why']}")
        return coded(note.code, **args)

    def _keep(self, event: ClusterEvent, events: deque[ClusterEvent]) -> None:
        events.append(event)
        if event.code in FAILURES:
            self.failures[event.node, event.about] = remove_subject(event.coded, event.about)
        elif event.code == SEEN and event.at >= (self.seen[event.about].at if event.about in self.seen else 0.0):
            self.seen.pop(event.about, None)
            self.seen[event.about] = event
            while len(self.seen) > MOST_SEEN:
                del self.seen[next(iter(self.seen))]

    def _write(self, note: LogEvent) -> None:
        now = time.time()
        text = self._text(note)
        actor = shown(note.actor) if note.actor else None
        fields = {
            "id": self._next, "at": now, "node": self._node, "code": note.code, "text": text,
            "severity": note.severity, "kind": note.kind, "about": note.about, "actor": actor,
        }  # fmt: skip
        event = msgspec.convert(fields, ClusterEvent)
        self._next += 1
        self._keep(event, self.events)
        self._log(event)
        self._told(event)

    def leave_to_next(self, path: Path) -> None:
        """For the daemon that comes next. What cannot be kept is still in the log."""
        with contextlib.suppress(OSError):
            path.touch(0o600)
            path.write_bytes(msgspec.json.encode(self._all()))

    def take_over(self, path: Path) -> None:
        """What the former daemon left; once."""
        try:
            data = path.read_bytes()
            path.unlink()
            found = msgspec.json.decode(data, type=list[ClusterEvent])
        except (OSError, msgspec.DecodeError):
            return
        self.remember(found)

    def remember(self, before: Iterable[ClusterEvent]) -> None:
        """Put events from before this daemon among those that are here already, in the order of time."""
        each = {(event.node, event.id, event.at): event for event in (*before, *self._all())}
        self.events.clear()
        self._elsewhere.clear()
        for event in sorted(each.values(), key=lambda event: event.at):
            own = event.node == self._node
            self._keep(event, self.events if own else self._elsewhere.setdefault(event.node, deque(maxlen=KEPT)))
        self._next = max((event.id for event in self.events), default=0) + 1

    def _all(self) -> list[ClusterEvent]:
        return [event for events in (self.events, *self._elsewhere.values()) for event in events]

    def hear(self, event: ClusterEvent) -> None:
        """One of another node: that node logs it. After a load it tells again what the former daemon here heard."""
        heard = self._elsewhere.setdefault(event.node, deque(maxlen=KEPT))
        if not any((one.id, one.at) == (event.id, event.at) for one in heard):
            self._keep(event, heard)
            self._told(event)

    def since(self, since: float | None, limit: int, *, own: bool = False) -> list[ClusterEvent]:
        """The newest `limit` events after unix time `since`, oldest first. `own`: without those of other nodes."""
        each = [self.events, *(() if own else self._elsewhere.values())]
        found = [e for events in each for e in events if since is None or e.at > since]
        return sorted(found, key=lambda e: e.at)[-limit:]

    def _log(self, event: ClusterEvent) -> None:
        by = f" by {event.actor.name or event.actor.uid}" if event.actor else ""
        line = f"{event.severity}: {event.code}: {event.text}{by}"
        print(f"{_LEVEL[event.severity]}hbcored[{os.getpid()}]: {line}", file=sys.stderr, flush=True)
        if self._path is not None:
            self._log_file.put(self._stamped(event.at, line))

    def _stamped(self, at_s: float, line: str) -> bytes:
        stamp = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(at_s))
        return f"{stamp} {self._node} hbcored[{os.getpid()}]: {line}\n".encode()

    def _lost(self, count: int) -> bytes:
        return self._stamped(time.time(), f"warning: lines-lost: {format_message('lines-lost', count=count)}")

    def _put(self, data: bytes) -> None:
        """In the outlet's thread: all of it may wait for a disk."""
        try:
            self._open()
            async_writer.write_all(self._fd, data)
        except OSError as error:
            self._close()
            print(f"<4>hbcored: {self._path}: {error.strerror}", file=sys.stderr, flush=True)

    def _open(self) -> None:
        """Open the log, again where it was moved away (logrotate)."""
        assert self._path is not None
        try:
            same = self._fd >= 0 and os.stat(self._path).st_ino == self._inode
        except FileNotFoundError:
            same = False
        if not same:
            self._close()
            self._fd = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o640)
            self._inode = os.fstat(self._fd).st_ino

    def _close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


_LEVEL = {"info": "<6>", "warning": "<4>", "error": "<3>"}  # sd-daemon(3): the journal's priorities


def shown(actor: engine_events.Actor) -> ActorInfo:
    """The engine's actor as the control API's."""
    return ActorInfo(
        uid=actor.uid if actor.uid >= 0 else None, login=actor.login if actor.login >= 0 else None, name=actor.name,
        ssh=actor.ssh, tool=actor.tool, reason=actor.reason,
    )  # fmt: skip
