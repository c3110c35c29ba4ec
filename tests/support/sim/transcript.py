"""Format a simulated run as text, with one line per event in chronological order."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from hbcore.messages import format_message
from hbcore.messages.group_names import name_groups
from hbcore.model.config import SECOND
from tests.support.sim.cluster.world import START_TIME_NS, SimLogEntry
from tests.support.sim.scenario import RunPlan

# The simulator's own events. Those of the engine are in `hbcore.messages`.
TEMPLATES = {
    "fault-heartbeats-to": "heartbeats from {node} on {device} are dropped",
    "fault-heartbeats-from": "heartbeats to {node} on {device} are dropped",
    "fault-heartbeats-both": "heartbeats on {device} are dropped",
    "fault-all-heartbeats": "heartbeats on all links are dropped",
    "fault-cut-heartbeats": "heartbeats on these paths are dropped: {detail}",
    "fault-partition": "these nodes are cut off from the others: {detail}",
    "fault-firewall": "a firewall on {node} drops all incoming packets",
    "fault-interface-down": "{device} on {node} is unplugged",
    "fault-interface-silent": "{device} on {node} silently drops all frames",
    "fault-interface-no-tx": "{device} on {node} cannot send",
    "fault-interface-no-rx": "{device} on {node} cannot receive",
    "fault-flap": "{device} on {node} flaps every {ms} ms",
    "fault-switch": "the switch for {device} fails",
    "fault-pair": "the nodes cannot reach each other on {device}, but can reach other hosts",
    "fault-replication": "DRBD's replication link is cut",
    "fault-ping": "the ping node is down",
    "fault-ping-one": "only {node} cannot reach the ping node",
    "fault-foreign": "a host outside the cluster claims a virtual IP",
    "fault-noise-loss": "{permille} in 1000 frames are dropped",
    "fault-noise-slow": "heartbeats are delayed by {ms} ms",
    "fault-replay": "old heartbeats are replayed to {node}",
    "fault-freeze": "hbcored on {node} is frozen (SIGSTOP)",
    "fault-hang": "the daemon on {node} hangs",
    "fault-suspend-pulse": "the heartbeat process on {node} stalls; the daemon keeps running",
    "fault-pause": "the hypervisor pauses {node}",
    "fault-renew-pause": "the heartbeat process on {node} stalls for {ms} ms during a lease renewal",
    "fault-clock-step": "the wall clock on {node} jumps by {ms} s",
    "fault-power": "{node} loses power",
    "fault-power-wiped": "{node} loses power and its disk is wiped",
    "fault-power-stale": "{node} loses power and is restored from an old backup",
    "fault-kill-daemon": "the daemon on {node} is killed",
    "fault-kill-pulse": "the heartbeat process on {node} is killed",
    "fault-kill-hbcored": "all hbcored processes on {node} are killed; services keep running",
    "fault-shutdown": "hbcored on {node} is shut down",
    "fault-upgrade": "hbcored on {node} is shut down for an upgrade to an incompatible version",
    "fault-reboot": "{node} is shut down for a reboot",
    "fault-crash-point": "a crash while handling an event is scheduled on {node} ({detail})",
    "fault-disk-slow": "disk writes on {node} take {ms} ms",
    "fault-disk-full": "the disk on {node} is full",
    "fault-flush": "firewall rules on {node} are flushed (nft flush ruleset)",
    "fault-service": "services on {node} crash",
    "fault-address": "virtual IPs are removed from {node}",
    "fault-agent-fails": "scripts on {node} fail ({detail})",
    "fault-agent-hangs": "scripts on {node} hang ({detail})",
    "fault-slow-stop": "services on {node} are slow to stop",
    "fault-command": "operator command on {node}: {detail}",
    "fault-ends": "fault cleared: {fault}",
    "sim-crash-power": "{node} loses power while handling an event",
    "sim-crash-daemon": "the daemon on {node} crashes while handling an event",
    "sim-crash-freeze": "hbcored on {node} freezes while handling an event",
    "sim-crash-hang": "the daemon on {node} hangs while handling an event",
    "sim-crash-pulse": "the heartbeat process on {node} crashes while handling an event",
    "sim-action": "{action} on {node}",
    "sim-healed": "all faults repaired, all nodes powered on",
    "sim-serving": "{node} is serving {group}",
    "sim-not-serving": "{node} stopped serving {group}",
    "sim-split-brain": "split brain: {group} is active on both nodes ({gap})",
    "sim-violation": "VIOLATION {invariant}: {text}",
}


def format_entries(transcript: Iterable[SimLogEntry]) -> Iterator[str]:
    """Yield one line per entry, with the seconds since the start, the node and the message."""
    entries = list(transcript)
    width = max((len(entry.node) for entry in entries), default=0)
    for entry in entries:
        elapsed_s = (entry.at_ns - START_TIME_NS) / SECOND
        yield f"{elapsed_s:9.3f}  {entry.node or '*':{max(6, width)}} {format_entry(entry)}"


def format_entry(entry: SimLogEntry) -> str:
    args = {"node": entry.node, **name_groups(entry.code, entry.args, {})}
    if "fault" in args and entry.code == "fault-ends":
        args["fault"] = TEMPLATES[args["fault"]].format(**args)
    if "why" in args:
        cause = format_message(f"cause-{args['why']}")
        args["why"] = args["why"] if cause.startswith("cause-") else cause
    if entry.code in TEMPLATES:
        return TEMPLATES[entry.code].format(**args)
    return format_message(entry.code, **args)


def format_faults(plan: RunPlan) -> Iterator[str]:
    """Yield a line for each fault that a simulation run injects, in the syntax of the simulator's story files."""
    names = sorted(plan.config.nodes)  # the simulator numbers the nodes in this order
    for fault in plan.faults:
        fields = [f"{fault.at_ns / SECOND:.3f}", fault.kind, names[fault.node], fault.device, fault.detail]
        fields += [f"ms {fault.amount}"] if fault.amount else []
        fields += [f"for {fault.duration_ns / SECOND:.3f}"] if fault.duration_ns else []
        yield " ".join(field for field in fields if field)
