"""A simulated run as text.

Owns their layout. Invariant: one line for one thing that happened, in its order. Must not know worlds.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from hbcore.messages import format_message
from hbcore.model.config import SECOND
from hbcore.sim.cluster.world import START_TIME_NS, SimLogEntry
from hbcore.sim.scenario import RunPlan


def format_entries(transcript: Iterable[SimLogEntry]) -> Iterator[str]:
    """`seconds  who  sentence`."""
    entries = list(transcript)
    width = max((len(entry.node) for entry in entries), default=0)
    for entry in entries:
        yield f"{(entry.at_ns - START_TIME_NS) / SECOND:9.3f}  {entry.node or '*':{max(6, width)}} {format_entry(entry)}"


def format_entry(entry: SimLogEntry) -> str:
    args = dict(entry.args)
    if "what" in args and entry.code == "fault-ends":
        args["what"] = format_message(args["what"], **args)
    if "why" in args:
        cause = format_message(f"cause-{args['why']}")
        args["why"] = args["why"] if cause.startswith("cause-") else cause
    return format_message(entry.code, **args)


def format_faults(plan: RunPlan) -> Iterator[str]:
    """Each fault of a plan, as its story would have it."""
    names = sorted(plan.config.nodes)  # as machines are numbered
    for fault in plan.faults:
        fields = [f"{fault.at_ns / SECOND:.3f}", fault.kind, names[fault.node], fault.device, fault.detail]
        fields += [f"ms {fault.amount}"] if fault.amount else []
        fields += [f"for {fault.duration_ns / SECOND:.3f}"] if fault.duration_ns else []
        yield " ".join(field for field in fields if field)
