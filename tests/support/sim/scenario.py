"""Draw a random two-node run from a seed: the cluster, its parameters and its faults.

Each run uses only a random subset of the fault kinds, so that rare combinations occur often (swarm testing). All values
come from the seed's own random streams.
"""

from __future__ import annotations

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.model.config import (
    DRBD_AGENT,
    MS,
    SECOND,
    Address,
    ClusterConfig,
    GroupDef,
    LinkConfig,
    Media,
    Resource,
    Timing,
)
from hbcore.model.timing import PROFILES
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.network import find_service_interface
from tests.support.sim.cluster.world import NetworkNoise
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.rng import RandomStream
from tests.support.sim.swarm import FULL_MIX, Swarm

NODE_NAMES = ("node1", "node2")
PING_NODE_IP = "192.168.100.254"
RUN_DURATION_NS = 120 * SECOND  # extended if recovery takes longer
REPAIR_AT_NS = 75 * SECOND
FAULTS_END_NS = REPAIR_AT_NS - SECOND
SERVICE_INTERFACE, HEARTBEAT_INTERFACE = "eth0", "eth1"


class RunPlan(Struct, frozen=True):
    """Everything that determines a run. The clock errors, boot times and pairs have one value per machine.

    A run with majority voting ignores `has_neighbors`, `supports_guard`, `disk_latency_ns`, `agent` and
    `check_accuracy`, and has its own `duration_ns` and `repair_ns`.

    Attributes:
        ppm: Clock drift, in parts per million.
        offset_ns: Clock offset from world time.
        has_neighbors: A host outside the cluster responds on the service segment.
        supports_guard: Whether the kernel supports the guard.
        boot_times_ns: When the machine is powered on, relative to the start of the run.
        agent: The initial behavior of all scripts.
        check_accuracy: Check invariant L3. No fault in such a plan justifies declaring a node lost.
        drbd_protected: DRBD has the recommended configuration on both nodes, instead of its default policy.
        time_scale: The factor by which the length of the run is multiplied.
    """

    seed: int
    config: ClusterConfig
    ppm: tuple[float, ...] = (0.0, 0.0)
    offset_ns: tuple[int, ...] = (0, 0)
    noise: NetworkNoise = field(default_factory=NetworkNoise)
    has_neighbors: bool = False
    supports_guard: tuple[bool, ...] = (True, True)
    boot_times_ns: tuple[int, ...] = (0, 0)
    disk_latency_ns: tuple[int, ...] = (MS, MS)
    agent: AgentBehavior = field(default_factory=AgentBehavior)
    faults: tuple[FaultSpec, ...] = ()
    check_accuracy: bool = False
    time_scale: float = 1.0
    drbd_protected: bool = True

    @property
    def duration_ns(self) -> int:
        return int(RUN_DURATION_NS * self.time_scale)

    @property
    def repair_ns(self) -> int:
        """The time at which all faults are repaired, relative to the start of the run."""
        return int(REPAIR_AT_NS * self.time_scale)


class FaultTarget(Struct, frozen=True):
    """The inputs for drawing faults.

    Attributes:
        config: The cluster.
        devices: The network segments that can fail.
        fault_weights: The relative frequency of each kind of fault.
    """

    config: ClusterConfig
    devices: tuple[str, ...]
    fault_weights: dict[str, float]


def draw_plan(seed: int, config: ClusterConfig | None = None, swarm: Swarm = FULL_MIX) -> RunPlan:
    """Draw the plan for a seed.

    Args:
        seed: Determines all random choices.
        config: The cluster, which needs at least one group. If None, a cluster is drawn too.
        swarm: Chooses the kinds of faults. With `FULL_MIX`, a run has about half of them.
    """
    rng = RandomStream(seed, "plan")
    has_config = config is not None
    config = config or _draw_config(RandomStream(seed, "config"))
    if swarm.enables("slow-heartbeats", 0.7):
        config = replace(config, timing=PROFILES["vm"])
    service_interface, fault_weights = (
        (find_service_interface(config), _applicable_fault_weights(config))
        if has_config
        else (SERVICE_INTERFACE, _FAULT_WEIGHTS)
    )
    target = FaultTarget(
        config,
        tuple(dict.fromkeys([*(link.device for link in config.links), service_interface])),
        fault_weights,
    )
    check_accuracy = rng.chance(0.12)
    noisy = rng.chance(0.4)
    # Four lost heartbeats in a row make a deadtime, so checking L3 needs a lower loss rate.
    loss = rng.uniform(0, 0.004 if check_accuracy else 0.05)
    noise = NetworkNoise(loss, rng.uniform(0, 0.05), rng.uniform(0, 5)) if noisy else NetworkNoise()
    boot_delay_ns = rng.duration_ns(200, 30_000) if rng.chance(0.3) and not check_accuracy else rng.duration_ns(0, 300)
    boot_times_ns = (0, boot_delay_ns) if rng.chance(0.5) else (boot_delay_ns, 0)
    no_drift = rng.chance(0.1)
    return RunPlan(
        seed=seed,
        config=config,
        ppm=(0.0, 0.0) if no_drift else (rng.uniform(-500, 500), rng.uniform(-500, 500)),
        offset_ns=(rng.duration_ns(0, 3_600_000), rng.duration_ns(0, 3_600_000)),
        noise=noise,
        has_neighbors=rng.chance(0.5),
        supports_guard=(rng.chance(0.96), rng.chance(0.96)) if not has_config else (True, True),
        boot_times_ns=boot_times_ns,
        disk_latency_ns=(rng.duration_ns(0.2, 20), rng.duration_ns(0.2, 20)),
        agent=AgentBehavior(rng.duration_ns(5, 900), rng.duration_ns(5, 900)),
        faults=_draw_faults(seed, target, swarm, check_accuracy=check_accuracy),
        check_accuracy=check_accuracy,
    )


def _draw_config(rng: RandomStream) -> ClusterConfig:
    kinds = rng.weighted_choice(
        [
            (("non-exclusive",), 5.0),
            (("exclusive",), 2.5),
            (("non-exclusive", "non-exclusive"), 1.0),
            (("non-exclusive", "exclusive"), 1.0),
            (("bare",), 0.8),
            (("plain",), 0.4),
        ]
    )
    groups = tuple(
        build_group(index, kind, tuple(rng.choice((NODE_NAMES, NODE_NAMES[::-1])))) for index, kind in enumerate(kinds)
    )
    devices = rng.weighted_choice(
        [((SERVICE_INTERFACE,), 3.5), ((SERVICE_INTERFACE, HEARTBEAT_INTERFACE), 4.5), ((HEARTBEAT_INTERFACE,), 2.0)]
    )
    links = tuple(LinkConfig(device, Media.MCAST, device, "225.100.0.1", 694) for device in devices)
    timing = rng.weighted_choice(
        [
            (PROFILES["standard"], 7.5),
            (PROFILES["vm"], 1.5),
            (Timing(50 * MS, 150 * MS, 400 * MS, 5 * SECOND, 400 * MS), 1.0),
        ]
    )
    pings = (PING_NODE_IP,) if rng.chance(0.85) else ()
    failback = rng.chance(0.75)
    groups = tuple(replace(group, accepts_unfenced_disk=group.exclusive and rng.chance(0.4)) for group in groups)
    return ClusterConfig("sim", NODE_NAMES, links, pings, groups, timing, failback)


def build_group(index: int, kind: str, prefer: tuple[str, ...]) -> GroupDef:
    """Build a group of one of five kinds.

    "non-exclusive" and "exclusive" have an address and a service. "plain" (non-exclusive) and "bare" (exclusive) have
    only a service. "drbd" is like "exclusive", on a DRBD volume.
    """
    ip = f"192.168.100.{100 + index}"
    exclusive = kind not in ("non-exclusive", "plain")
    script = "mysqld" if exclusive else "httpd"
    service = Resource(script, "script", script)
    vip = Resource(ip, "address", "IPaddr", (), Address(ip, 24, SERVICE_INTERFACE))
    group = GroupDef(f"{kind}{index}", prefer, (service,) if kind in ("bare", "plain") else (vip, service), exclusive)
    return with_drbd(group, f"r{index}") if kind == "drbd" else group


def with_drbd(group: GroupDef, name: str) -> GroupDef:
    """Return the group with the DRBD resource `name` as its first resource."""
    return replace(
        group, resources=(Resource(f"{DRBD_AGENT}::{name}", "script", DRBD_AGENT, (name,)), *group.resources)
    )


# The relative frequency of each kind of fault. A run draws from a random subset of the kinds.
_FAULT_WEIGHTS = {
    "heartbeats": 3.0,
    "all-heartbeats": 1.5,
    "interface": 3.0,
    "flap": 0.8,
    "switch": 1.2,
    "pair": 1.2,
    "ping": 1.5,
    "noise": 0.8,
    "foreign": 0.8,
    "replay": 0.5,
    "freeze": 2.5,
    "hang": 1.0,
    "pause": 0.8,
    "renew-pause": 1.0,
    "clock-step": 0.3,
    "power": 3.0,
    "kill-daemon": 1.6,
    "kill-pulse": 1.0,
    "kill-hbcored": 1.2,
    "shutdown": 1.0,
    "crash-point": 1.5,
    "disk": 0.8,
    "flush": 0.8,
    "address": 0.6,
    "service": 0.8,
    "agent": 0.8,
    "command": 2.0,
}
_FOLLOW_UP_FAULTS = {  # kind -> (probability of a follow-up fault, its possible kinds)
    "foreign": (0.7, ("power", "kill-hbcored")),
    "agent": (0.7, ("power", "shutdown")),
    "disk": (0.7, ("power",)),
    "flush": (0.7, ("freeze",)),
    "ping": (0.7, ("power",)),
    "command": (0.7, ("power",)),
    "power": (0.4, ("fence",)),
}
_BENIGN_FAULTS = (
    "ping",
    "replay",
    "renew-pause",
    "clock-step",
    "kill-daemon",
    "disk",
    "flush",
    "address",
    "service",
    "command",
    "hang",
    "freeze",
)
_CRASH_POINT_EFFECTS = (
    "publish-report",
    "set-leases",
    "persist-state",
    "run-operation",
    "persist-state run-operation",
    "publish-report set-leases persist-state run-operation send-probe",
)


def _applicable_fault_weights(config: ClusterConfig) -> dict[str, float]:
    """Return the relative frequency of each kind of fault that can affect this cluster.

    The other kinds are omitted, because injecting them would count as coverage without testing anything.
    """
    has_addresses = any(group.addresses for group in config.groups)
    gated = any(group.is_gated for group in config.groups)
    has_scripts = any(resource.agent == "script" for group in config.groups for resource in group.resources)
    applicable = {
        "ping": bool(config.pings),
        "foreign": has_addresses,
        "address": has_addresses,
        "agent": has_scripts,
        "service": has_scripts,
        "flush": gated,
        "renew-pause": gated,
    }
    return {kind: weight for kind, weight in _FAULT_WEIGHTS.items() if applicable.get(kind, True)}


def _draw_faults(seed: int, target: FaultTarget, swarm: Swarm, *, check_accuracy: bool) -> tuple[FaultSpec, ...]:
    rng = RandomStream(seed, "faults")
    names = (
        [kind for kind in _BENIGN_FAULTS if kind in target.fault_weights] if check_accuracy else target.fault_weights
    )
    kinds = [(kind, target.fault_weights[kind]) for kind in names if rng.chance(0.45)] or [("power", 1.0)]
    if check_accuracy and kinds == [("power", 1.0)]:
        kinds = [("command", 1.0)]
    kinds = list(swarm.select("faults", dict(kinds), most=4).items())
    count = int(rng.uniform(1, 9))
    start_ns = rng.duration_ns(1_000, 20_000)
    burst = rng.chance(0.5)  # faults close together, so that one hits the consequences of another
    faults = []
    for number in range(count):
        at_ns = start_ns + (rng.duration_ns(0, 4_000) if burst else rng.duration_ns(0, 50_000))
        fault_rng = RandomStream(seed, f"fault {number}")
        fault = _draw_fault(fault_rng, at_ns, rng.weighted_choice(kinds), target, check_accuracy=check_accuracy)
        faults.append(fault)
        probability, follow_ups = _FOLLOW_UP_FAULTS.get(fault.kind, (0.0, ()))
        if follow_ups and not check_accuracy and fault_rng.chance(probability):
            faults.append(_draw_follow_up(fault_rng, fault, fault_rng.choice(follow_ups), target))
    return tuple(sorted(faults, key=lambda drawn: drawn.at_ns))


def _draw_follow_up(rng: RandomStream, fault: FaultSpec, kind: str, target: FaultTarget) -> FaultSpec:
    """Draw a second fault that exposes the first; for example, a broken start script shows only after a failover.

    The kind "fence" is an operator's confirmation, on the other node, that the failed node is off.
    """
    earliest_ns = fault.at_ns + rng.duration_ns(50, 3_000)
    follow_up = _draw_fault(rng, earliest_ns, "command" if kind == "fence" else kind, target, check_accuracy=False)
    if kind == "fence":
        follow_up = replace(follow_up, detail=kind)
    return replace(
        follow_up, at_ns=max(earliest_ns, follow_up.at_ns), node=1 - fault.node if kind != "freeze" else fault.node
    )


def _draw_fault(rng: RandomStream, at_ns: int, kind: str, target: FaultTarget, *, check_accuracy: bool) -> FaultSpec:
    config = target.config
    node = int(rng.random() * 2)
    device = rng.choice(target.devices)
    durations = (
        rng.duration_ns(20, 900),
        rng.duration_ns(600, 4_000),
        rng.duration_ns(3_000, 25_000),
        0,
    )
    duration_ns = rng.weighted_choice(list(zip(durations, (2.0, 3.0, 3.0, 1.0), strict=True)))
    duration_ns = min(duration_ns, max(0, FAULTS_END_NS - at_ns))
    detail, amount = "", 0
    match kind:
        case "heartbeats":
            device = rng.choice([link.device for link in config.links])
            detail = rng.choice(("to", "from", "both"))
        case "interface":
            detail = rng.choice(("down", "silent", "no-tx", "no-rx"))
        case "flap":
            amount = int(rng.uniform(30, 900))
            duration_ns = duration_ns or 5 * SECOND
        case "noise":
            detail = rng.choice(("loss", "slow"))
            amount = int(rng.uniform(50, 500)) if detail == "loss" else int(rng.uniform(20, 900))
        case "foreign":
            duration_ns = max(duration_ns, rng.duration_ns(4_000, 15_000))
        case "ping":
            detail = rng.weighted_choice([("", 3.0), ("one", 1.0)])
        case "renew-pause":
            amount = int(rng.uniform(5, 120) if check_accuracy or rng.chance(0.6) else rng.uniform(40, 9_000))
        case "clock-step":
            amount = int(rng.uniform(-7200, 7200))
        case "freeze" if check_accuracy:
            duration_ns = min(config.timing.deadtime_ns * 2 // 5, max(duration_ns, 5 * MS))
        case "hang" if check_accuracy:
            duration_ns = rng.duration_ns(100, 4_000)
        case "power":
            detail = rng.weighted_choice([("", 8.0), ("wiped", 1.0), ("stale", 1.0)])
        case "crash-point":
            action = rng.weighted_choice(
                [("power", 3.0), ("daemon", 3.0), ("pulse", 3.0), ("freeze", 2.0), ("hang", 1.0)]
            )
            detail, amount = f"{action} {rng.choice(_CRASH_POINT_EFFECTS)}", int(rng.uniform(0, 12))
            duration_ns = duration_ns or 10 * SECOND
        case "disk":
            detail, amount = rng.choice(("slow", "full")), int(rng.uniform(50, 3_000))
        case "agent":
            detail = (
                f"{rng.weighted_choice([('fails', 5.0), ('hangs', 1.0)])} {rng.choice(('start', 'stop', 'status'))}"
            )
            duration_ns = max(duration_ns, rng.duration_ns(5_000, 20_000))
            if detail.startswith("hangs"):
                at_ns, duration_ns = min(at_ns, 9 * SECOND), rng.duration_ns(100, 3_000)
        case "command":
            name = rng.choice(config.groups).name
            detail = rng.choice(
                (
                    "standby",
                    "online",
                    "takeover",
                    "fence",
                    f"group-stop {name}",
                    f"group-start {name}",
                    f"group-move {name}",
                    f"group-unpin {name}",
                    f"cleanup {name}",
                )
            )
    return FaultSpec(at_ns, kind, node, device, duration_ns, amount, detail)
