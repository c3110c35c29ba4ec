"""Format a simulated run as text, with one line per event in chronological order."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from hbcore.messages import format_message
from hbcore.messages.group_names import name_groups
from hbcore.model.config import SECOND
from hbcore.sim.cluster.world import START_TIME_NS, SimLogEntry
from hbcore.sim.scenario import RunPlan


def format_entries(transcript: Iterable[SimLogEntry], display_names: Mapping[str, str] | None = None) -> Iterator[str]:
    """Yield one line per entry, with the seconds since the start, the node and the message."""
    entries = list(transcript)
    width = max((len(entry.node) for entry in entries), default=0)
    for entry in entries:
        elapsed_s = (entry.at_ns - START_TIME_NS) / SECOND
        yield f"{elapsed_s:9.3f}  {entry.node or '*':{max(6, width)}} {format_entry(entry, display_names or {})}"


def format_entry(entry: SimLogEntry, display_names: Mapping[str, str]) -> str:
    args = {"node": entry.node, **name_groups(entry.code, entry.args, display_names)}
    if "fault" in args and entry.code == "fault-ends":
        args["fault"] = format_message(args["fault"], **args)
    if "why" in args:
        cause = format_message(f"cause-{args['why']}")
        args["why"] = args["why"] if cause.startswith("cause-") else cause
    return format_message(entry.code, **args)


def format_faults(plan: RunPlan) -> Iterator[str]:
    """Yield a line for each fault that a simulation run injects, in the syntax of the simulator's story files."""
    names = sorted(plan.config.nodes)  # the simulator numbers the nodes in this order
    for fault in plan.faults:
        fields = [f"{fault.at_ns / SECOND:.3f}", fault.kind, names[fault.node], fault.device, fault.detail]
        fields += [f"ms {fault.amount}"] if fault.amount else []
        fields += [f"for {fault.duration_ns / SECOND:.3f}"] if fault.duration_ns else []
        yield " ".join(field for field in fields if field)
