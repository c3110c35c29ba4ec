"""A simulated run as text.

Owns their layout. Invariant: one line for one thing that happened, in its order. Must not know worlds.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from hbcore.messages import format_message
from hbcore.model.config import SECOND
from hbcore.sim.cluster.world import START_TIME_NS, SimLogEntry
from hbcore.sim.scenario import RunPlan


def lines(happened: Iterable[SimLogEntry]) -> Iterator[str]:
    """`seconds  who  sentence`."""
    listed = list(happened)
    width = max((len(one.node) for one in listed), default=0)
    for one in listed:
        yield f"{(one.at_ns - START_TIME_NS) / SECOND:9.3f}  {one.node or '*':{max(6, width)}} {sentence(one)}"


def sentence(one: SimLogEntry) -> str:
    named = dict(one.args)
    if "what" in named and one.code == "fault-ends":
        named["what"] = format_message(named["what"], **named)
    if "why" in named:
        cause = format_message(f"cause-{named['why']}")
        named["why"] = named["why"] if cause.startswith("cause-") else cause
    return format_message(one.code, **named)


def faults(plan: RunPlan) -> Iterator[str]:
    """Each fault of a plan, as its story would have it."""
    names = sorted(plan.config.nodes)  # as machines are numbered
    for fault in plan.faults:
        words = [f"{fault.at_ns / SECOND:.3f}", fault.kind, names[fault.node], fault.device, fault.detail]
        words += [f"ms {fault.amount}"] if fault.amount else []
        words += [f"for {fault.duration_ns / SECOND:.3f}"] if fault.duration_ns else []
        yield " ".join(word for word in words if word)
