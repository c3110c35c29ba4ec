"""Derive from the configuration which watchdog a node feeds, and how long it waits (docs/design/fencing.md#watchdog).

A watchdog has one of two jobs:

- Other nodes *rely* on it if they start a group after a fixed time: a majority, or a pair with a timed takeover. It
  must then fire in time, even if that resets a node that would have recovered.
- In any other pair, nothing starts without proof. The watchdog only ends a hang, so that the host stops answering and
  its peer may fence it. A late reset costs nothing but time, so it outlasts every stall that the pair survives.

`watchdog` in ha.cf can have either job. `pair_watchdog` in hbcore.yaml has only the second. Commands set it without
being asked, so it must never turn into a proof that nobody chose: the watchdog of a paused machine is paused too. It
therefore applies only to a fenced pair, and no edit of the nodes or the fence devices has to remove it.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.timing import WATCHDOG_NS

FEED_INTERVAL_NS = SECOND
# A stall may begin a whole interval after the last feed, and pulse needs a moment to feed again when it ends.
STALL_MARGIN_NS = 2 * FEED_INTERVAL_NS
SBD_AGENT = "fence_sbd"


class WatchdogPolicy(Struct, frozen=True):
    """How a node uses its watchdog.

    Attributes:
        device: The path of the device; "" for none.
        timeout_ns: The time from the last feed to the reset, in whole seconds.
        is_relied_on: Another node may start a group because the timeout has passed.
        is_pair_watchdog: `pair_watchdog` names the device.
    """

    device: str = ""
    timeout_ns: int = WATCHDOG_NS
    is_relied_on: bool = True
    is_pair_watchdog: bool = False


def derive_watchdog_policy(config: ClusterConfig) -> WatchdogPolicy:
    """Return the policy of every node with this configuration. `watchdog` takes precedence over `pair_watchdog`."""
    if config.uses_majority or any(map(config.presumes_stop, config.groups)):
        return WatchdogPolicy(config.watchdog)
    timeout_ns = compute_pair_timeout_ns(config)
    if config.watchdog or not config.pair_watchdog or not is_fenced_pair(config) or _uses_sbd(config):
        return WatchdogPolicy(config.watchdog, timeout_ns, is_relied_on=False)
    return WatchdogPolicy(config.pair_watchdog, timeout_ns, is_relied_on=False, is_pair_watchdog=True)


def compute_pair_timeout_ns(config: ClusterConfig) -> int:
    """Return a timeout that outlasts a stall of the grace period plus two fence delays."""
    timing = config.timing
    stall_ns = max(timing.grace_ns, timing.deadtime_ns) + 2 * timing.fence_delay_ns
    return max(WATCHDOG_NS, -(-stall_ns // SECOND) * SECOND + STALL_MARGIN_NS)


def is_fenced_pair(config: ClusterConfig) -> bool:
    """True if the cluster runs in two-node mode, and each node has a fence device."""
    return not config.uses_majority and len(config.nodes) == 2 and not config.nodes_without_fencing


def _uses_sbd(config: ClusterConfig) -> bool:
    """True if sbd must run on the nodes. It needs their watchdog for itself."""
    return any(device.agent == SBD_AGENT for device in config.fencing)
