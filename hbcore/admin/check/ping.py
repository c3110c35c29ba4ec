"""Test whether new ping nodes answer this host."""

from __future__ import annotations

import select
import time
from collections.abc import Collection

from hbcore.config.syntax.lines import ProblemReport
from hbcore.host import clock
from hbcore.links.ping import PingerSet
from hbcore.links.sockets import LinkError
from hbcore.model.config import ClusterConfig, Problem

TIMEOUT_S = 3.0  # allows for the retransmission of an ARP request
INTERVAL_S = 0.25


def find_silent_targets(config: ClusterConfig, names: Collection[str]) -> tuple[Problem, ...]:
    """Return an error for each of these ping nodes and ping groups that does not answer.

    The first node to load such a target would consider itself disconnected, and give up its groups.
    """
    silent = set(names)
    report = ProblemReport("ha.cf")
    ipv6 = any(":" in ip for name in names for ip in config.ping_addresses(name))
    pinger = PingerSet({group.name: group.members for group in config.ping_groups}, clock, ipv6=ipv6)
    try:
        pinger.open()
        deadline = time.monotonic() + TIMEOUT_S
        while silent and time.monotonic() < deadline:
            for name in silent:
                pinger.send(name, clock.now_ns())
            select.select([pinger], [], [], INTERVAL_S)
            silent -= {reply.target for reply in pinger.drain()}
    except LinkError:
        return ()  # this user may not ping; the peers' daemons validate the change too
    finally:
        pinger.close()
    for name in sorted(silent):
        report.error(0, "ping-no-reply", value=name)
    return report.finish()
