"""Decide whether a configuration needs a `pair_watchdog`, and which device both nodes can use.

`cluster setup` uses this on the administrator's workstation, so it imports nothing that needs a node.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from hbcore.api.requests.fence import ChooseWatchdog, WatchdogOffer
from hbcore.host.watchdog_devices import LEGACY_DEVICE
from hbcore.messages.coded_text import coded
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.watchdog import compute_pair_timeout_ns, derive_watchdog_policy

KEY = ("pair_watchdog",)


def is_applicable(config: ClusterConfig) -> bool:
    """True if `pair_watchdog` would take effect."""
    return derive_watchdog_policy(replace(config, pair_watchdog=LEGACY_DEVICE)).is_pair_watchdog


def build_request(config: ClusterConfig) -> ChooseWatchdog:
    return ChooseWatchdog(timeout_s=compute_pair_timeout_ns(config) // SECOND)


def select_device(offers: Mapping[str, WatchdogOffer]) -> tuple[str, str]:
    """Return the device that all these nodes offer and "", or "" and the coded reason why there is none."""
    for node, offer in sorted(offers.items()):
        if offer.obstacle == "in-use":
            return "", coded("pair-watchdog-in-use", node=node, program=offer.program or "?")
        if offer.obstacle in ("container", "unsuitable"):
            return "", coded(f"pair-watchdog-{offer.obstacle}", node=node)
        if not offer.device:
            return "", coded("pair-watchdog-unknown", node=node)
    devices = sorted({offer.device for offer in offers.values()})
    return (devices[0], "") if len(devices) == 1 else ("", coded("pair-watchdog-differs", devices=", ".join(devices)))
