"""Read and write per-interface sysctls.

Only net.ipv4.conf and net.ipv6.conf of the current network namespace are accessed. Pulse imports this module, so keep
its imports small.
"""

from __future__ import annotations

_IPV4_CONF_DIR = "/proc/sys/net/ipv4/conf"
_IPV6_CONF_DIR = "/proc/sys/net/ipv6/conf"


def get_effective(device: str, key: str) -> int:
    """Return the effective value of an IPv4 sysctl, or 0 if it cannot be read.

    Like the kernel, this takes the greater of the values for the interface and for `all`.
    """
    return max(_read(device, key), _read("all", key))


def is_router(device: str) -> bool:
    """True if IPv6 forwarding is enabled on the interface.

    Neighbor advertisements must then carry the router flag, or clients would stop using this host as a router.
    """
    return _read(device, "forwarding", _IPV6_CONF_DIR) > 0


def write(device: str, key: str, value: int) -> bool:
    """Set an IPv4 sysctl of the interface. Return False if the kernel refuses or /proc is read-only."""
    try:
        with open(f"{_IPV4_CONF_DIR}/{device}/{key}", "w", encoding="ascii") as file:
            file.write(str(value))
    except OSError:
        return False
    return True


def ensure_promote_secondaries(device: str) -> bool:
    """Enable `promote_secondaries` on the interface if necessary. Return False if that fails.

    Without it, deleting a primary address also deletes all secondary addresses in its subnet. A virtual IP is the
    primary address if the interface has no base address in that subnet. The setting is left enabled, because later
    deletions, including those by pulse, need it too. systemd also enables it by default.
    """
    return get_effective(device, "promote_secondaries") > 0 or write(device, "promote_secondaries", 1)


def _read(device: str, key: str, conf_dir: str = _IPV4_CONF_DIR) -> int:
    try:
        with open(f"{conf_dir}/{device}/{key}", encoding="ascii") as file:
            return int(file.read())
    except (OSError, ValueError):
        return 0
