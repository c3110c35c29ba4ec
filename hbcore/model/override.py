"""The override record. It has its own module because both heartbeats and the configuration contain it."""

from __future__ import annotations

from msgspec import Struct


class Override(Struct, frozen=True):
    """A setting that overrides automatic placement, usually made by an operator.

    Heartbeats repeat the overrides until all nodes have the same set. An incarnation identifies one run of hbcored.

        kind      subject  value
        mode      node     "standby", or "" for online
        run       group    "stopped", or "" to let it run
        pin       group    the node that it is pinned to, or ""
        moved     group    the version of the pin whose move has been completed (see `hbcore.engine.operator.pins`)
        restart   group    a requested restart and its progress (see `hbcore.engine.operator.restart`)
        clear     group    each new version clears the group's failures; "confirmed" also vouches for a failed stop
        forced    node     the incarnation on which quorum is forced
        off       node     the incarnation that is confirmed to have ended; after "left:", by a clean shutdown
        no-arp    node     the incarnation that an operator has confirmed off despite ARP replies
        fencing   node     the node that is fencing it; nothing starts on it meanwhile
        no-sbd    node     "on" while the node reports that sbd is not running on it
        home      group    the only node that may run it (see `hbcore.engine.policy.home`)
        frozen    group    "on:NODE" during maintenance and "end:NODE" while it ends; NODE is the owner, if any
        maint     node     "on" while the node is in maintenance
        identity  hash     the identity of a group (see `hbcore.model.group_identity`)
        omitted   group    the version under which it must not run (see `hbcore.model.omission`)
        outdate   volume   a request to outdate a DRBD replica, or its answer (see `hbcore.engine.policy.replication`)
    """

    kind: str
    subject: str
    value: str
    version: int  # Lamport clock; ties are broken by `value`, then `by`
    at_s: int = 0  # Unix time when it was set
    expires_s: int = 0  # Unix time; 0 means never
    by: str = ""
    reason: str = ""
