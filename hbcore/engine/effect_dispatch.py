"""Carries out what the engine wants done: one interpreter for the daemon, the simulator and the model check.

Owns the order of effects, and which of them are one piece of work. Invariant: nothing is left out, nothing overtakes.
Must not know how anything is done: that is for the hands.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Sequence
from typing import Protocol, assert_never

from hbcore.model.effects import Announce, Effect, Fence, Gone, Hold, Note, Persist, Probe, Prove, Run, Say


class Hands(Protocol):
    """What does it. No call waits: what takes time tells the engine of its end by an event."""

    def tell_pulse(self, message: Say | Hold | Prove) -> None: ...

    def run_script(self, run: Run) -> None: ...

    def run_addresses(self, runs: Sequence[Run]) -> None:
        """The same operation on all of them."""

    def probe(self, probes: Sequence[Probe]) -> None:
        """The same questions on one device; each probe has its own answer."""

    def persist(self, persist: Persist) -> None: ...

    def fence(self, fence: Fence) -> None:
        """The answer is an event, Fenced, also where there is no device."""

    def announce(self, device: str, ips: Sequence[str]) -> None: ...

    def note(self, note: Note) -> None: ...

    def leave(self, clean: bool) -> None:
        """All is stopped and released; not `clean`: what could not be."""


def carry_out(effects: Iterable[Effect], hands: Hands) -> None:
    for together in alike(effects):
        match effect := together[0]:
            case Say() | Hold() | Prove():
                hands.tell_pulse(effect)
            case Run() if _is_address(effect):
                hands.run_addresses([one for one in together if isinstance(one, Run)])
            case Run():
                hands.run_script(effect)
            case Probe():
                hands.probe([one for one in together if isinstance(one, Probe)])
            case Persist():
                hands.persist(effect)
            case Fence():
                hands.fence(effect)
            case Announce(device):
                hands.announce(device, [one.ip for one in together if isinstance(one, Announce)])
            case Note():
                hands.note(effect)
            case Gone(clean):
                hands.leave(clean)
            case _:
                assert_never(effect)


def alike(effects: Iterable[Effect]) -> list[list[Effect]]:
    """In the same order, but neighbours that are one piece of work stand together: one operation on many addresses, the
    same questions about them, and what is announced on one device.
    """
    return [list(together) for _, together in itertools.groupby(effects, _work)]


def _work(effect: Effect) -> object:
    match effect:
        case Run(operation=operation, timeout_ns=limit) if _is_address(effect):
            return Run, operation, limit
        case Probe():
            return Probe, effect.device, effect.source, effect.confirm, effect.neighbours, effect.times
        case Announce(device):
            return Announce, device
        case _:
            return object()  # like no other


def _is_address(run: Run) -> bool:
    return run.resource.agent == "address"
