"""Messages to people when something is wrong: looked for once a second, and sent by a process of their own.

Owns what was told, and what could not be sent yet, both over a restart of hbcored. Invariant: nothing that decides
waits for it or depends on it, and a fault of ours here ends no daemon. Must not know what an incident is
(incidents.py), nor what a message says (compose.py).
"""

from __future__ import annotations

import asyncio
import contextlib
import time
import traceback
from collections import deque
from collections.abc import Callable
from pathlib import Path

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from hbcore import low_priority_argv
from hbcore.alerts.compose import Errand, Message, Reached, cause_of, written
from hbcore.alerts.incidents import TAKEN, Incident, heard, judge
from hbcore.api.schema import Alarm, ClusterEvent, ClusterStatus
from hbcore.host.process.run import call_helper
from hbcore.host.storage import atomic_file
from hbcore.messages.coded_text import coded, get_argument, with_ref
from hbcore.model.config import AlertTarget
from hbcore.model.effects import LogEvent

SENT, END_SENT = "alert-sent", "alert-end-sent"  # events: the other nodes learn by them what was told
ORDERED_OFF = ("asked-fence", "asked-power-off")
OF_INTEREST = (TAKEN, SENT, END_SENT, *ORDERED_OFF)

LOOK_S = 1.0
REST = 5  # so many looks later, where nothing has changed
LIMIT_S = 40.0  # for the process that sends; it has shorter limits of its own
AGAIN_S = (5.0, 15.0, 60.0, 300.0)  # after a failure
MOST_SENT, PERIOD_S = 10, 600.0  # so many processes within that time; what comes meanwhile goes into the next message
MOST_WAITING, OLDEST_S = 50, 3 * 86400.0
BROKEN_S = 60.0


class Kept(Struct):
    """What the next daemon has to know. `ordered`: by node that was switched off by order, which life of it."""

    book: dict[str, Incident] = field(default_factory=dict)
    waiting: list[Message] = field(default_factory=list)
    dropped: int = 0
    ordered: dict[str, int] = field(default_factory=dict)


class Alerts:
    """One per daemon. `path`: in the runtime folder, which is in memory and never waits for a disk. `generation`: grows
    with each change of what the engine knows. `standby`: whether somebody took that node out of service.
    """

    def __init__(
        self, targets: tuple[AlertTarget, ...], path: Path, *, status: Callable[[], ClusterStatus],
        generation: Callable[[], int], standby: Callable[[str], bool], note: Callable[[LogEvent], None],
    ) -> None:  # fmt: skip
        self._targets, self._path = targets, path
        self._status, self._generation, self._standby, self._note = status, generation, standby, note
        self._events: deque[ClusterEvent] = deque(maxlen=1000)
        self._errors: dict[str, str] = {}  # by place of an address: why it was not reached the last time
        self._wanted = asyncio.Event()
        self._kept = Kept()
        self._saved = b""

    def hear(self, event: ClusterEvent) -> None:
        """Of this node, or of another one."""
        if event.code in OF_INTEREST:
            self._events.append(event)

    async def run(self) -> None:
        """Until it is cancelled."""
        if not self._targets:
            return
        with contextlib.suppress(OSError, msgspec.MsgspecError):
            self._kept = msgspec.json.decode(self._path.read_bytes(), type=Kept)
            now = time.monotonic()  # a folder that outlives the machine's restart has times of another clock
            self._kept.book = {about: one for about, one in self._kept.book.items() if max(one.seen, one.calm) <= now}
        while True:
            try:
                async with asyncio.TaskGroup() as jobs:
                    jobs.create_task(self._watch())
                    jobs.create_task(self._deliver())
            except Exception:
                traceback.print_exc()
                await asyncio.sleep(BROKEN_S)

    # -- what is to be told --------------------------------------------------------------------------------------------

    async def _watch(self) -> None:
        looks, before = 0, -1
        while True:
            await asyncio.sleep(LOOK_S)
            looks, now = looks + 1, self._generation()
            if now != before or self._events or self._kept.book or looks % REST == 0:
                before = now
                self._look(self._status())

    def _look(self, status: ClusterStatus) -> None:
        now, kept = time.monotonic(), self._kept
        taken = [alarm for event in self._drained() if (alarm := self._learn(event, status, now)) is not None]
        lives = {node.name: node.incarnation for node in status.nodes}
        kept.ordered = {node: life for node, life in kept.ordered.items() if lives.get(node) == life}
        planned = {node for node in lives if self._standby(node)} | kept.ordered.keys()
        book, news = judge(kept.book, status, planned, taken, now)
        kept.book = dict(book)
        for one in news:
            self._withdraw(one.about, over=one.over)
            kept.waiting.append(written(one, status))
        young = [one for one in kept.waiting if status.at - one.at < OLDEST_S][-MOST_WAITING:]
        kept.dropped += len(kept.waiting) - len(young)
        kept.waiting = young
        if news:
            self._wanted.set()
        self._save()

    def _drained(self) -> list[ClusterEvent]:
        events = list(self._events)
        self._events.clear()
        return events

    def _learn(self, event: ClusterEvent, status: ClusterStatus, now: float) -> Alarm | None:
        """An event that says what was told, or ordered. That of a takeover here is returned as an alarm."""
        if event.code in ORDERED_OFF:
            self._kept.ordered |= {node.name: node.incarnation for node in status.nodes if node.name == event.about}
        elif event.code == TAKEN:
            alarm = Alarm(code=TAKEN, text=event.coded, since=event.at, about=event.about, severity="critical")
            return alarm if event.node == status.node else None
        elif event.node != status.node:
            over = event.code == END_SENT
            text = get_argument(event.coded, "cause") or event.text
            alarm = Alarm(code=SENT, text=text, since=event.at, about=event.about, severity="critical")
            self._kept.book = dict(heard(self._kept.book, event.about, alarm, event.node, now, over=over))
            self._withdraw(event.about, over=over)
        return None

    def _withdraw(self, about: str, *, over: bool) -> None:
        """Nobody has to get the beginning any more that was told meanwhile, or is over."""
        self._kept.waiting = [one for one in self._kept.waiting if one.about != about or (one.over and not over)]

    def _save(self) -> None:
        data = msgspec.json.encode(self._kept)
        if data == self._saved:
            return
        with contextlib.suppress(OSError):
            atomic_file.replace_unsynced(self._path, data)
            self._saved = data

    # -- sending -------------------------------------------------------------------------------------------------------

    async def _deliver(self) -> None:
        begun: deque[float] = deque(maxlen=MOST_SENT)
        failures = 0
        while True:
            self._wanted.clear()
            if not self._kept.waiting:
                await self._wanted.wait()
                continue
            if len(begun) == MOST_SENT:
                await asyncio.sleep(begun[0] + PERIOD_S - time.monotonic())
            begun.append(time.monotonic())
            if await self._send():
                failures = 0
                continue
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(AGAIN_S[min(failures, len(AGAIN_S) - 1)]):
                    await self._wanted.wait()
            failures += 1

    async def _send(self) -> bool:
        """Whether each address has all messages."""
        errand = Errand(self._targets, tuple(self._kept.waiting), self._kept.dropped)
        try:
            answer = await call_helper(
                low_priority_argv("hbcore.alerts.delivery"), msgspec.json.encode(errand), LIMIT_S
            )
            found = msgspec.json.decode(answer, type=list[Reached])
        except (OSError, TimeoutError, msgspec.MsgspecError) as error:
            found = []
            self._complain("", "alert-broken", why=str(error) or coded("alert-silent", seconds=f"{LIMIT_S:g}"))
        else:
            self._errors.pop("", None)
        for one in found:
            if one.error:
                self._complain(one.place, "alert-failed", target=one.shown, why=with_ref(one.error, one.error_ref))
            else:
                self._errors.pop(one.place, None)
        places = [one.place for one in found if not one.error]
        whole = bool(found) and len(places) == len(found)
        self._kept.waiting = [
            after for one in self._kept.waiting if (after := self._after(one, errand, places, whole)) is not None
        ]
        self._kept.dropped -= errand.dropped if places else 0
        self._save()
        return whole

    def _after(self, one: Message, errand: Errand, places: list[str], whole: bool) -> Message | None:
        """What is left to do of a message; None where all have it. The other nodes learn that somebody has it."""
        if one not in errand.messages:
            return one
        if places and not one.reached:
            cause = next((cause_of(i) for i in self._kept.book.values() if i.about == one.about), one.texts[0])
            self._note(LogEvent(END_SENT if one.over else SENT, (("cause", cause),), about=one.about))
        return None if whole else replace(one, reached=tuple({*one.reached, *places}), late=True)

    def _complain(self, place: str, code: str, **args: str) -> None:
        """Once, until it works again."""
        if place not in self._errors:
            self._note(LogEvent(code, tuple(args.items()), "warning", "failure"))
        self._errors[place] = args["why"]
